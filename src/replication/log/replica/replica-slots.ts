/**
 * Owns the components that migrate, fetch, send, compare and repair the slots of one replica, and passes messages, entries and
 * ticks on to them. They know the replica only through a `SlotView`.
 */

import { decode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import type { Clock } from '../../../env/env.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import type { LogEntry, NodeId } from '../../../protocol/log-core.js';
import type { MigrationMachine, TransferMachine } from '../../../store/machine/roles.js';
import { isComparison, readSlotEntry, readSlotImport } from '../../../store/slots/slot-entries.js';
import { ImportWait } from '../migration/import-wait.js';
import type { OfferFence } from '../migration/offer-fence.js';
import { SLOT_FETCH_ORDER } from '../migration/slot-import-codec.js';
import { SlotImporter } from '../migration/slot-importer.js';
import { SLOT_MIGRATION_KINDS, SlotMigrator } from '../migration/slot-migrator.js';
import type { SlotWitnesses } from '../migration/slot-witnesses.js';
import type { ImportedCopies } from '../policy/revocable-log.js';
import type { ErasedSlots } from '../set-aside/erased-slots.js';
import type { UnsentSlots } from '../set-aside/unsent-slots.js';
import { RecordRepair } from '../transfer/record-repair.js';
import { SlotComparison } from '../transfer/slot-comparison.js';
import { SlotFetcher } from '../transfer/slot-fetcher.js';
import { SlotServer } from '../transfer/slot-server.js';
import { SLOT_TRANSFER_KINDS } from '../transfer/slot-transfer-codec.js';
import type { ReplicaView } from './replica-view.js';
import { SlotView } from './slot-view.js';
import type { ControlEntries } from './writes/control-entries.js';

/** The kinds of messages that `ReplicaSlots.receive` handles. */
export const SLOT_MESSAGE_KINDS: ReadonlySet<MessageKind> = new Set([
  ...SLOT_MIGRATION_KINDS,
  ...SLOT_TRANSFER_KINDS,
  MESSAGE.slotDigests,
  MESSAGE.recordsRequest,
  MESSAGE.recordsReply,
]);

export class ReplicaSlots {
  readonly view: SlotView;
  readonly fetcher: SlotFetcher;
  readonly comparison: SlotComparison;
  readonly recordRepair: RecordRepair;
  readonly copies: ImportedCopies | undefined;
  readonly unsent: UnsentSlots;
  readonly erased: ErasedSlots;
  readonly #replica: ReplicaView<TransferMachine & MigrationMachine>;
  readonly #machine: TransferMachine & MigrationMachine;
  readonly #clock: Clock;
  readonly #entries: ControlEntries;
  readonly #witnesses: SlotWitnesses;
  readonly #migrator: SlotMigrator;
  readonly #importer: SlotImporter;
  readonly importWait: ImportWait;
  readonly #server: SlotServer;
  /** Whether an entry about a migration has been applied, and the migration has not been continued since. */
  #haveChanged = false;
  #needsCheckpoint = false;

  constructor(
    replica: ReplicaView<TransferMachine & MigrationMachine>,
    entries: ControlEntries,
    unsent: UnsentSlots,
    erased: ErasedSlots,
  ) {
    this.erased = erased;
    this.unsent = unsent;
    this.#replica = replica;
    this.#machine = replica.machine;
    this.#clock = replica.host.env.clock;
    this.#entries = entries;
    this.#witnesses = replica.policy.createSlotWitnesses(this.#clock);
    const view = new SlotView(replica, this.#witnesses, entries);
    this.view = view;
    this.copies = replica.policy.revocable?.createImportedCopies(replica);
    this.#migrator = new SlotMigrator(view, this.#witnesses, unsent);
    this.#importer = new SlotImporter(view);
    this.#server = new SlotServer(view);
    this.fetcher = new SlotFetcher(view, erased);
    this.importWait = new ImportWait(
      view,
      this.#importer,
      (index) => !replica.policy.slotRules.handsOverWhenIncomplete && this.fetcher.waitsForEntry(index),
    );
    this.comparison = new SlotComparison(view, this.fetcher);
    this.recordRepair = new RecordRepair(view, this.fetcher);
  }

  get isComplete(): boolean {
    return this.#machine.missingSlots.size === 0;
  }

  /** This replica has all slots that the group has imported up to this index. */
  get completeIndex(): number {
    const { isReady, appliedIndex } = this.#replica;
    if (!isReady || !this.isComplete) return 0;
    return Math.min(appliedIndex, this.copies?.settledIndex ?? appliedIndex);
  }

  /** Whether no other member has more of the state. */
  get hasNoBetterSource(): boolean {
    return this.awaitedCount === 0;
  }

  /** The number of slots that are expected from other nodes. */
  get awaitedCount(): number {
    return (
      this.#importer.awaitedCount +
      (this.isComplete || this.fetcher.hasNoBetterSource ? 0 : this.#machine.missingSlots.size)
    );
  }

  get isBusy(): boolean {
    return this.fetcher.isBusy || this.#importer.isBusy || this.#server.isBusy || this.recordRepair.isBusy;
  }

  hasAllDataFor(node: NodeId): boolean {
    return this.fetcher.hasAllDataFor(node) && this.recordRepair.hasNothingFor(node);
  }

  /**
   * Requests copies from other members of slots that are unreadable or have wrong content here. Until they arrive, requests for
   * them are served elsewhere, or wait. Returns false when this replica is the only one.
   */
  repair(slots: Iterable<number>): boolean {
    return this.fetcher.repair(slots);
  }

  receive(from: NodeId, kind: MessageKind, body: Buffer): void {
    const replica = this.#replica;
    if (replica.failed) return;
    if (kind === MESSAGE.incomingSlots)
      replica.guard(() => this.#importer.ordered(from, decode(SLOT_FETCH_ORDER, body)));
    else if (SLOT_TRANSFER_KINDS.includes(kind)) replica.guard(() => this.#receiveTransfer(from, kind, body));
    else if (kind === MESSAGE.slotDigests) this.comparison.receive(from, body, replica.leading);
    else if (kind === MESSAGE.recordsRequest || kind === MESSAGE.recordsReply)
      replica.guard(() => this.recordRepair.receive(from, kind, body));
    // Messages of a migration that arrive too early are ignored, because they are repeated.
    else if (replica.isReady && this.view.leadsSlots)
      this.#migrator.receive(from, kind, body, this.#clock.monotonicMs());
  }

  #receiveTransfer(from: NodeId, kind: MessageKind, body: Buffer): void {
    if (kind === MESSAGE.slotRequest) this.#server.handleRequest(from, body);
    else if (kind === MESSAGE.slotChunk) {
      this.fetcher.onChunk(from, body);
      this.#importer.onChunk(from, body);
    } else {
      this.#server.acknowledged(from, body);
      this.fetcher.onKeepalive(from, body);
      this.#importer.onKeepalive(from, body);
    }
  }

  /** Returns whether an entry about slots may be applied now. */
  mayApply(entry: LogEntry): boolean {
    const slotImport = readSlotImport(entry.payload);
    if (slotImport === undefined) return true;
    if (!this.#replica.isReady) return false;
    const hasEffect = slotImport.slots.some((moved) => this.#machine.slotTable.mayImport(moved));
    if (hasEffect && !this.#isFinal(entry.index)) return false;
    this.#importer.prepareSlotImport(slotImport);
    return !this.importWait.holds(entry.index, slotImport);
  }

  /** If the group lost an applied import, this node would drop its copy of the slots, which the source group shares. */
  #isFinal(importIndex: number): boolean {
    if (this.#witnesses.survivesElections(importIndex)) return true;
    const { leading, unsettledImport } = this.#replica;
    return leading && unsettledImport.mayApply(this.#machine);
  }

  /** Called before any entry is applied. */
  beforeEntry({ index, payload }: LogEntry): void {
    invariant(this.#importer.awaitedCount === 0, 'no entry is applied while an import waits for its slots');
    this.copies?.note(index, readSlotImport(payload) !== undefined);
  }

  /** Called when the state machine has applied an entry about slots. */
  afterSlotEntry(entry: LogEntry): void {
    if (isComparison(entry.payload))
      this.comparison.applied(
        entry.index,
        readSlotEntry(entry.payload).slots.map(({ slot }) => slot),
      );
    else {
      this.#witnesses.note(entry.index);
      this.#haveChanged = true;
      // The cut of a damaged log would undo the entry, and only shards with manual failover make up for that.
      if (this.view.mayDiverge && !this.#witnesses.hasManualFailover && this.view.otherMembers().length === 0)
        this.#needsCheckpoint = true;
    }
  }

  /** Called when the entries of one loop iteration have been applied. */
  afterEntries(): void {
    if (this.#haveChanged) this.#slotsChanged();
    this.#replica.guard(() => {
      if (this.fetcher.staging.advance()) this.#replica.markDirty();
      this.fetcher.applied();
      this.unsent.advance();
      this.erased.advance();
    });
  }

  /** A leader continues to move slots only when the next leader is certain to know what has happened to them. */
  #slotsChanged(): void {
    if (this.#replica.leading && !this.#witnesses.isSettled) return;
    this.#haveChanged = false;
    this.#replica.guard(() => this.#migrator.applied(this.#replica.leading));
    // Members learn with the next entry that this one is committed, and requests are waiting for them.
    if (this.#replica.leading && (this.#machine.slotTable.hasLeaving || this.view.mayDiverge))
      this.#entries.proposeTick();
    this.#replica.host.slots.slotsChanged();
  }

  /** Called when a replica of this node has applied an entry about slots, which may be migrating to this group. */
  follow(): void {
    if (this.#importer.awaitedCount > 0) this.#replica.markDirty();
    if (this.#replica.isReady) this.#replica.guard(() => this.#importer.tick(this.#clock.monotonicMs()));
  }

  beginLeading(lastIndex: number): void {
    this.#witnesses.beginLeading(lastIndex);
    this.#migrator.exporter.beginLeading(this.#replica.core.status().term, lastIndex);
  }

  /** It is defined while this primary does not know which slots its predecessors have given away. */
  get fence(): OfferFence | undefined {
    return this.#replica.leading ? this.#migrator.exporter.fence : undefined;
  }

  onStateDiscarded(): void {
    this.#server.endAll();
    this.unsent.cancel();
    this.erased.cancel();
    this.importWait.end();
    this.#witnesses.onStateDiscarded();
    this.copies?.onStateDiscarded();
  }

  /** Returns whether this leader lacks slots, and another member should lead. */
  shouldHandOver(nowMs: number): boolean {
    return (
      (this.fetcher.shouldHandOver(nowMs) || this.importWait.isStalled) &&
      this.#replica.policy.slotRules.handsOverWhenIncomplete
    );
  }

  lead(nowMs: number): void {
    if (this.view.leadsSlots) this.#migrator.lead(nowMs);
    this.comparison.lead(nowMs);
  }

  tick(nowMs: number): void {
    if (this.#needsCheckpoint) this.#replica.host.checkpointer.request(() => {});
    this.#needsCheckpoint = false;
    if (this.#importer.awaitedCount > 0 || this.fetcher.staging.isInstalling) this.#replica.markDirty();
    if (!this.#replica.leading) this.#migrator.reset();
    this.#replica.guard(() => {
      this.recordRepair.tick(nowMs);
      this.erased.advance();
      this.fetcher.tick(nowMs);
      this.#server.tick(nowMs);
      this.#importer.tick(nowMs);
      if (this.importWait.needsSnapshot) this.#replica.requestSnapshot(nowMs);
    });
  }
}
