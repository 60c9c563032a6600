/**
 * Fetches the content of one snapshot: its slots, and in a `primary` log the entries that they reflect. Over a whole state the
 * slots go to a spool. A member without one installs them at once, since it has nothing to lose.
 *
 * Invariants:
 * - a kept state is not changed before `finish`;
 * - a download with a spool is ready only when the spool is synced and has been read back;
 * - a slot that is whole here is not given up for a snapshot that lacks it, while a member that may have it is away. When all
 *   are present it is set aside first (`set-aside/last-copy.ts`).
 */
import { encode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { isDiskFull } from '../../../env/system-errors.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { TransferMachine } from '../../../store/machine/roles.js';
import { LARGE_WRITE_BYTES } from '../../disk-space-status.js';
import type { DecidedSpool } from '../../group-note.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { EntryFetch, RevocableLog } from '../policy/revocable-log.js';
import { LastCopy, type ReplacedState } from '../set-aside/last-copy.js';
import type { KeptCopy } from '../set-aside/types.js';
import type { SlotFetcher } from './slot-fetcher.js';
import type { WantedSlot } from './slot-transfer-codec.js';
import type { SnapshotMetadata, SnapshotProgress } from './snapshot-codec.js';
import {
  declareLacked,
  installSlotChange,
  LOG_ENTRIES,
  SLOT_CHANGES,
  type SlotChange,
} from './snapshot-records.js';
import { SnapshotSlots } from './snapshot-slots.js';
import type { SpaceShortage } from './space-wait.js';
import type { Spool } from './spool.js';

const NO_ENTRIES: EntryFetch = { areComplete: true, request: () => {}, receive: () => undefined };

/** The parts of a replica with data that a snapshot replaces or uses. */
export interface SnapshotTarget {
  readonly logNumber: number;
  readonly host: Pick<DataReplicaHost, 'env' | 'log' | 'checkpointer' | 'spools' | 'peers' | 'driver'>;
  readonly machine: TransferMachine;
  readonly replaced: ReplacedState;
  readonly fetcher: Pick<SlotFetcher, 'fetchSnapshot' | 'hasFetchedSnapshot'>;
  /** Present if applied entries can be lost. */
  readonly revocable: Pick<RevocableLog, 'fetchEntries'> | undefined;
}

export interface SnapshotDownloadOptions {
  readonly from: NodeId;
  readonly snapshot: SnapshotMetadata;
  /** Returns the other members with data, according to the snapshot. */
  readonly listMembers: () => readonly NodeId[];
  /** Returns the members in the cluster map, from which an operator can remove one that never returns. */
  readonly listMapMembers: () => readonly NodeId[];
  readonly keepsState: boolean;
  readonly replaceState: (metadata: Buffer) => void;
  /** Makes the next loop iteration call `advance`. */
  readonly wake: () => void;
}

export class SnapshotDownload {
  readonly #target: SnapshotTarget;
  readonly #options: SnapshotDownloadOptions;
  /** The fingerprint of each wanted slot's old content. Equal content is not sent. */
  readonly #fingerprints: ReadonlyMap<number, number>;
  /** Slots that are here as the snapshot has frozen them. */
  readonly #frozenHere: ReadonlySet<number>;
  readonly #slots: SnapshotSlots;
  readonly #spool: Spool | undefined;
  readonly #lastCopy: LastCopy;
  /** Is set when the last slot is in the spool. */
  #entries: EntryFetch | undefined;
  #entriesPosition = 0;
  #verifiedBytes = 0;
  /** Is set when the spool has run out of disk space. */
  shortage: SpaceShortage | undefined;

  constructor(target: SnapshotTarget, options: SnapshotDownloadOptions) {
    this.#target = target;
    this.#options = options;
    const { host, machine } = target;
    const mayDiverge = target.revocable !== undefined;
    const { from, snapshot, keepsState } = options;
    if (!keepsState) options.replaceState(snapshot.metadata);
    if (keepsState || mayDiverge) this.#spool = host.spools.create(target.logNumber);
    const held = machine.transfers.listSnapshotSlots(snapshot.metadata);
    const wanted = held.map(({ slot, arrival }): WantedSlot => {
      return { slot, move: arrival, fingerprint: this.#getFingerprint(slot), sections: [] };
    });
    this.#fingerprints = new Map(wanted.map(({ slot, fingerprint }) => [slot, fingerprint]));
    const frozen =
      keepsState && !mayDiverge
        ? held.filter(({ slot, move }) => machine.slotTable.hasFrozen(slot, move))
        : [];
    this.#frozenHere = new Set(frozen.map(({ slot }) => slot));
    this.#slots = new SnapshotSlots({
      from,
      listMembers: options.listMembers,
      baseIndex: snapshot.baseIndex,
      wanted,
      mayStore: () => this.#spool?.isBehind !== true,
      store: (changes) => this.#store(changes),
      keepsState,
      beginSlot: (slot) => this.#beginSlot(slot),
    });
    this.#lastCopy = new LastCopy({
      state: target.replaced,
      slots: this.#slots,
      keepsState,
      wake: options.wake,
    });
    target.fetcher.fetchSnapshot(this.#slots);
  }

  /** Returns 0 if the slot has no usable records here. */
  #getFingerprint(slot: number): number {
    const { slotTable, missingSlots, contents } = this.#target.machine;
    return slotTable.isHeld(slot) && !missingSlots.has(slot) ? contents.getFingerprint(slot) : 0;
  }

  #store(changes: readonly SlotChange[]): void {
    invariant(this.#entries === undefined, 'the slots of a spool precede its entries');
    if (this.#options.keepsState) {
      const { transfers } = this.#target.machine;
      for (const change of changes)
        if (change.kind === 'part' && transfers.hasNewLosses(change.slot, change.part))
          this.#lastCopy.noteLosses(change.slot);
      // The target of a migration may have taken the sender's copy of a frozen slot, and still need this one.
      const needed = changes.filter((change) => change.kind !== 'left' || !this.#keepsFrozen(change.slot));
      this.#append(encode(SLOT_CHANGES, needed));
    } else for (const change of changes) installSlotChange(this.#target.machine, change);
    this.#options.wake();
  }

  #beginSlot(slot: number): () => void {
    const spool = this.#spool;
    if (spool === undefined || !this.#options.keepsState)
      return () => this.#target.machine.transfers.clearSlot(slot);
    const { sizeBytes } = spool;
    return () => {
      spool.rewind(sizeBytes);
      this.#options.wake();
    };
  }

  #keepsFrozen(slot: number): boolean {
    return this.#frozenHere.has(slot) && !this.#slots.isOverwritten(slot);
  }

  #append(payload: Buffer): void {
    const spool = this.#spool;
    invariant(spool !== undefined, 'only a download with a spool appends to it');
    if (this.hasFailed) return;
    const sizeBytes = spool.sizeBytes + payload.length;
    if (this.#target.host.spools.hasSpace(spool.sizeBytes, payload.length)) spool.append(payload);
    else this.shortage = { sizeBytes, isMeasured: true };
    // A small spool costs little, so it is tried again without a pause.
    if (isDiskFull(spool.failure) && sizeBytes >= LARGE_WRITE_BYTES)
      this.shortage = { sizeBytes, isMeasured: false };
  }

  /** Handles the sender's response to a request for entries. */
  receiveEntries(body: Buffer): void {
    const entries = this.#entries?.receive(body);
    if (entries === undefined) return;
    this.#append(encode(LOG_ENTRIES, entries));
    this.#options.wake();
  }

  /** Called when this member's own log is written from this index on. */
  noteAppend(firstIndex: number): void {
    if (firstIndex <= this.#slots.baseIndex) this.#lastCopy.noteCoveredEntries();
  }

  /** Does the work of one loop iteration. */
  advance(nowMs: number): void {
    if (this.#spool !== undefined && !this.hasFailed) this.#advanceSpool(this.#spool, nowMs);
    if (this.#isFetched) this.#lastCopy.advance(this.#spool?.sizeBytes ?? 0);
  }

  /** Is set when records could not be set aside, so that the state must stay. */
  get keptCopy(): KeptCopy | undefined {
    return this.#lastCopy.keptCopy;
  }

  /** Whether the state has changed for being set aside, so that the download must begin again. */
  get mustRestart(): boolean {
    return this.#lastCopy.isOutdated;
  }

  get isApplyingLog(): boolean {
    return this.#lastCopy.isApplyingLog;
  }

  #advanceSpool(spool: Spool, nowMs: number): void {
    if (spool.trimStep()) {
      this.#options.wake();
      return;
    }
    if (this.#entries === undefined) {
      if (!this.#target.fetcher.hasFetchedSnapshot || this.awaitedMembers.length > 0) return;
      this.#entries = this.#beginEntries(spool);
    }
    if (!this.#entries.areComplete) {
      if (!spool.isBehind) this.#entries.request(nowMs);
    } else if (!spool.isSynced) spool.sync();
    else if (this.#verifiedBytes < spool.sizeBytes) {
      this.#verifiedBytes = spool.readStep(this.#verifiedBytes, spool.sizeBytes, () => {});
      this.#options.wake();
    }
  }

  #beginEntries(spool: Spool): EntryFetch {
    const { fetcher, host, logNumber, revocable } = this.#target;
    const { from, snapshot } = this.#options;
    fetcher.fetchSnapshot(undefined);
    this.#slots.dropIncomplete();
    this.#entriesPosition = spool.sizeBytes;
    if (revocable === undefined) return NO_ENTRIES;
    const span = { first: snapshot.baseIndex + 1, last: this.#lastIndex, term: snapshot.baseTerm };
    return revocable.fetchEntries(span, host.env.clock, (request) => {
      host.peers.sendMessage(from, MESSAGE.logRequest, logNumber, request);
      host.driver.schedule();
    });
  }

  /** In other logs every later leader has the entries that the slots reflect. */
  get #lastIndex(): number {
    return this.#target.revocable === undefined ? this.#slots.baseIndex : this.#slots.reflectsIndex;
  }

  /** The members that are away and may have a slot that is whole here, but that no other member could send. */
  get awaitedMembers(): NodeId[] {
    const { host, machine, fetcher } = this.#target;
    if (!this.#options.keepsState || !fetcher.hasFetchedSnapshot) return [];
    const isWholeHere = ({ slot, move }: WantedSlot): boolean =>
      this.#fingerprints.get(slot) !== 0 || machine.slotTable.isFrozenOnNode(slot, move);
    if (![...this.#slots.wanted.values()].some(isWholeHere)) return [];
    const inMap = this.#options.listMapMembers();
    return this.#slots.members.filter((node) => inMap.includes(node) && !host.peers.connected(node));
  }

  get hasFailed(): boolean {
    return this.shortage !== undefined || this.#spool?.failure !== undefined || this.keptCopy !== undefined;
  }

  get #isFetched(): boolean {
    const spool = this.#spool;
    const isComplete =
      spool === undefined
        ? this.#target.fetcher.hasFetchedSnapshot
        : this.#entries?.areComplete === true && spool.isSynced && this.#verifiedBytes === spool.sizeBytes;
    return isComplete && !this.hasFailed && !this.mustRestart;
  }

  /** The result, once the download is ready. */
  get progress(): SnapshotProgress | undefined {
    const { reflectsIndex, wanted } = this.#slots;
    return this.#isFetched && this.#lastCopy.isSafe ? { reflectsIndex, lackedSlots: wanted.size } : undefined;
  }

  /** Whether the spool no longer fits the kept state, because another group of this node has taken or released a slot. */
  get isOutdated(): boolean {
    if (!this.#options.keepsState) return false;
    return this.#target.machine.transfers
      .listSnapshotSlots(this.#options.snapshot.metadata)
      .some(({ slot }) => {
        const before = this.#fingerprints.get(slot);
        return before !== 0 && before !== this.#getFingerprint(slot);
      });
  }

  /** Gives up a kept state. The next checkpoint must record the returned spool, which has the rest of the new one. */
  finish(): DecidedSpool | undefined {
    invariant(this.progress !== undefined, 'a state is given up only for a snapshot that is ready');
    const { machine, fetcher } = this.#target;
    fetcher.fetchSnapshot(undefined);
    this.#slots.dropIncomplete();
    this.#lastCopy.finish();
    if (this.#options.keepsState) this.#options.replaceState(this.#options.snapshot.metadata);
    declareLacked(machine, [...this.#slots.wanted.keys()]);
    machine.slotRepairs.erasable.markSetAside(this.#slots.wanted.keys());
    if (this.#spool === undefined) return undefined;
    const { name, sizeBytes } = this.#spool;
    this.#spool.close();
    return { name, entriesPosition: this.#entriesPosition, sizeBytes, lastIndex: this.#lastIndex };
  }

  cancel(): void {
    this.#target.fetcher.fetchSnapshot(undefined);
    this.#spool?.remove();
    this.#lastCopy.cancel();
  }
}
