/**
 * Fetches slots that migrate to this replica's group, before the group owns them. Every member with data does so when its leader
 * tells it to (`slot-migrator.ts`), and reports how much it has on disk.
 *
 * If this node also has a replica of the source group, the records are here already: when that replica has frozen the slot, it
 * leaves them to this one. Otherwise this replica fetches them from any member of the source group, one transfer for each slot.
 * The transfer continues while the slot is served, and ends when it is frozen. Slots that are frozen before their transfers begin
 * share one.
 *
 * Invariants:
 * - a freeze counts only if the leader of the source group has confirmed its index and term: in some protocols an applied entry
 *   can be lost. Where operators appoint the leader a confirmed one can be lost too, so a freeze of another term restarts the
 *   transfer;
 * - a report says what a checkpoint has made durable. So after a restart of all members most of them still have the slots that
 *   the group imports.
 */

import { ByteReader } from '../../../base/encoding/bytes.js';
import { decode, encode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { MESSAGE } from '../../../peers/frame.js';
import { PeerRequests } from '../../../peers/peer-requests.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import type { FetchedImport, Freeze } from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import { SlotReceiver, type SlotTarget } from '../transfer/slot-receiver.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import {
  decodeSlotChunk,
  SLOT_PROGRESS,
  SLOT_REQUEST,
  type SlotChunk,
} from '../transfer/slot-transfer-codec.js';
import { mayLoseFreeze } from './migrated-slots.js';
import { PROGRESS, SLOT_REPORT, type SlotFetchOrder } from './slot-import-codec.js';
import type { LocalSourceReplica } from './types.js';

type ImporterReplica = Pick<
  SlotReplica<MigrationMachine>,
  'group' | 'host' | 'machine' | 'isReady' | 'areMigrationsCommitted'
>;

/** Pause before another member is asked for a slot. */
const RETRY_MS = 100;
/** The interval at which a request is repeated, so that the sender keeps the transfer alive. */
const REPEAT_MS = 1000;
/** After this time without a message the sender counts as gone. */
const SILENCE_MS = 4000;
/** How long slots are collected so that one checkpoint makes them all durable. */
const BATCH_DELAY_MS = 200;

/** A member may repair the damaged record at which it has broken off, so the parts of its next attempt still count as progress. */
const MAX_BROKEN_TRANSFERS = 2;

const NO_CHANGE = { version: 0, timeMs: 0 };

interface IncomingSlot extends MigratingSlot {
  /** An `index` of 0 means that the slot is not frozen yet. */
  freeze: Freeze;
  /** The last reported progress. */
  progress: number;
  transfer: ImportTransfer | undefined;
  /** Position of the member to ask next. */
  nextMemberIndex: number;
  nextRequestMs: number;
  /** The members of the source that have said that they do not have the slot. */
  goneAt: readonly NodeId[];
  /** The transfer that has last brought a part of the slot. */
  partsFrom?: ImportTransfer;
  /** How often each member has ended a transfer after some parts, without the end of the slot. */
  readonly brokenTransfers: Map<NodeId, number>;
}

interface ImportTransfer {
  readonly receiver: SlotReceiver;
  /** The slots that still expect their content from this transfer. */
  readonly slots: Set<IncomingSlot>;
  readonly isShared: boolean;
}

export class SlotImporter implements SlotTarget {
  readonly #replica: ImporterReplica;
  readonly #incoming = new Map<number, IncomingSlot>();
  /** A request has no deadline, because its transfer may take any time as long as it is not silent. */
  readonly #requests: PeerRequests<ImportTransfer>;
  /** The transfer whose chunk is being installed. */
  #receiving: ImportTransfer | undefined;
  /** Slots that have made progress since the last checkpoint began. */
  readonly #reached = new Map<IncomingSlot, number>();
  /** The number of slots that should make progress before the next checkpoint, as of the last tick. */
  #openCount = 0;
  /** The slots for which the log waits (`import-wait.ts`). */
  #awaited: ReadonlySet<number> = new Set();
  /** When the latest part of an awaited slot came, from a member that does not keep breaking off. */
  awaitedDataAtMs = 0;
  #leader: NodeId | undefined;
  #isWriting = false;
  #batchingSinceMs: number | undefined;

  constructor(replica: ImporterReplica) {
    this.#replica = replica;
    this.#requests = new PeerRequests({
      clock: replica.host.env.clock,
      nextId: ({ receiver }) => receiver.transferId,
      send: (_id, transfer) => {
        this.#sendRequest(transfer, false);
        return true;
      },
    });
  }

  get isBusy(): boolean {
    for (const { progress } of this.#incoming.values()) if (progress !== PROGRESS.all) return true;
    return false;
  }

  /** Handles the leader's message that names the slots to fetch next. */
  ordered(leader: NodeId, { freeze, slots }: SlotFetchOrder): void {
    this.#leader = leader;
    const wanted = new Map(slots.map((ordered) => [ordered.slot, ordered]));
    for (const incoming of this.#incoming.values())
      if (wanted.get(incoming.slot)?.move !== incoming.move && !this.#awaited.has(incoming.slot))
        this.#forget(incoming);
    for (const ordered of slots)
      if (!this.#awaited.has(ordered.slot))
        this.#add(ordered, ordered.isFrozen ? freeze : { ...freeze, index: 0 });
    this.tick(this.#nowMs);
    this.#report();
  }

  #forget(incoming: IncomingSlot): void {
    this.#endTransfer(incoming);
    this.#reached.delete(incoming);
    this.#incoming.delete(incoming.slot);
  }

  #endTransfer(incoming: IncomingSlot): void {
    if (incoming.transfer === undefined) return;
    const { receiver, slots } = incoming.transfer;
    slots.delete(incoming);
    if (slots.size === 0) this.#requests.take(receiver.transferId);
    incoming.transfer = undefined;
  }

  #add({ slot, move }: MigratingSlot, freeze: Freeze): void {
    const current = this.#incoming.get(slot);
    if (current?.move !== move) {
      if (current !== undefined) this.#forget(current);
      const begun = {
        progress: PROGRESS.little,
        transfer: undefined,
        nextMemberIndex: slot,
        nextRequestMs: 0,
        goneAt: [],
        brokenTransfers: new Map<NodeId, number>(),
      };
      this.#incoming.set(slot, { slot, move, freeze, ...begun });
    } else if (freeze.index > 0) {
      if (current.freeze.index === 0) current.nextRequestMs = 0;
      else if (current.freeze.term !== freeze.term && this.#mayLose(freeze)) this.#endTransfer(current);
      current.freeze = freeze;
    }
    if (freeze.index > 0) this.#discardOutdated({ slot, move }, freeze);
  }

  #mayLose({ from }: Freeze): boolean {
    return mayLoseFreeze(this.#replica.host.slots.map(), from);
  }

  #discardOutdated(moved: MigratingSlot, { term }: Freeze): void {
    const { incomingSlots } = this.#replica.machine;
    if (incomingSlots.isOutdated(moved.slot, term)) incomingSlots.begin(moved);
  }

  /** Imports a slot from the source's replica on this node, if that replica has applied exactly this freeze. */
  #importLocally(moved: MigratingSlot, { from, index, term }: Freeze): void {
    const source = this.#replica.host.slots.findLocalReplica(from);
    if (index === 0 || source?.hasApplied(index, term) !== true) return;
    if (source.machine.slotTable.hasFrozen(moved.slot, moved.move))
      this.#replica.machine.incomingSlots.takeOver(moved);
  }

  /** Called before an import entry is applied. Afterwards the only complete incoming slots are those that reflect its freeze. */
  prepareSlotImport({ slots, freeze }: FetchedImport): void {
    for (const moved of slots) {
      if (!this.#replica.machine.slotTable.mayImport(moved)) continue;
      this.#discardOutdated(moved, freeze);
      this.#importLocally(moved, freeze);
    }
  }

  /** Fetches the slots that this replica lacks for an import entry. Returns whether there are any. */
  awaitImport({ slots, freeze }: FetchedImport): boolean {
    const { slotTable, incomingSlots } = this.#replica.machine;
    const lacking = slots.filter(
      (moved) =>
        slotTable.mayImport(moved) &&
        !incomingSlots.hasFrozen(moved.slot, moved.move) &&
        !incomingSlots.isSuperseded(moved),
    );
    this.#awaited = new Set(lacking.map(({ slot }) => slot));
    for (const moved of lacking) this.#add(moved, freeze);
    return lacking.length > 0;
  }

  endAwait(): void {
    this.#awaited = new Set();
  }

  /** The number of slots for which the log waits. */
  get awaitedCount(): number {
    return this.#awaited.size;
  }

  /** Whether every member of the source is known to lack the slots for which the log waits. */
  get hasSourceLostAwaited(): boolean {
    const { self } = this.#replica.host;
    return [...this.#awaited].every((slot) => {
      const incoming = this.#incoming.get(slot);
      invariant(incoming !== undefined, 'an awaited slot is being fetched');
      const isGone = (node: NodeId): boolean => node === self || incoming.goneAt.includes(node);
      return this.#findLocalSource(incoming) === undefined && this.#listSources(incoming).every(isGone);
    });
  }

  /** A member that leaves the source may have a frozen slot that its successor has not got. */
  #listSources({ freeze }: IncomingSlot): NodeId[] {
    const { slots, memberIds } = this.#replica.host;
    const { members = [], departing = [] } = slots.map()?.groups.find(({ id }) => id === freeze.from) ?? {};
    return [...members, ...departing.filter((node) => !memberIds.isLogNode(node))];
  }

  get #nowMs(): number {
    return this.#replica.host.env.clock.monotonicMs();
  }

  /**
   * Returns the source group's replica on this node, if it has the slot or will get it. A replica whose state came from another
   * member may never have had a slot that has been frozen since. One that was created after this group had requested the slot
   * leaves it to this group.
   */
  #findLocalSource(incoming: IncomingSlot): LocalSourceReplica | undefined {
    const source = this.#replica.host.slots.findLocalReplica(incoming.freeze.from);
    if (source?.isReady !== true) return source;
    const { slotTable } = source.machine;
    const isHere = this.#replica.machine.incomingSlots.has(incoming.slot) && !slotTable.isHeld(incoming.slot);
    return isHere || slotTable.hasLeft(incoming) ? undefined : source;
  }

  tick(nowMs: number): void {
    if (!this.#replica.isReady) return;
    this.#openCount = 0;
    const due: IncomingSlot[] = [];
    for (const incoming of this.#incoming.values()) {
      if (this.#advance(incoming, nowMs)) due.push(incoming);
      this.#note(incoming);
      const target = incoming.freeze.index > 0 ? PROGRESS.all : PROGRESS.nearlyAll;
      if (incoming.progress < target) this.#openCount++;
    }
    for (const slots of this.#groupRequests(due)) this.#requestSlots(slots, nowMs);
    this.#makeDurable(nowMs);
  }

  /** Returns whether a request for the slot is due. */
  #advance(incoming: IncomingSlot, nowMs: number): boolean {
    const source = this.#findLocalSource(incoming);
    const { slotTable, incomingSlots } = this.#replica.machine;
    // Once a slot is imported, whatever this replica still lacks of it comes from its own group.
    const isImported = slotTable.getLatestMigration(incoming.slot) >= incoming.move;
    const isOver =
      isImported || incomingSlots.isSuperseded(incoming) || this.#getProgress(incoming) === PROGRESS.all;
    if (isOver || source !== undefined) this.#endTransfer(incoming);
    if (isOver) return false;
    if (source !== undefined) {
      this.#importLocally(incoming, incoming.freeze);
      return false;
    }
    const receiver = incoming.transfer?.receiver;
    if (receiver !== undefined) {
      receiver.tick(nowMs);
      const { brokenTransfers } = incoming;
      if (receiver.isOver && incoming.partsFrom === incoming.transfer)
        brokenTransfers.set(receiver.from, (brokenTransfers.get(receiver.from) ?? 0) + 1);
      if (receiver.isOver || nowMs - receiver.lastHeardMs >= SILENCE_MS) {
        this.#endTransfer(incoming);
        incoming.nextRequestMs = nowMs + RETRY_MS;
      }
    }
    // A shared transfer waits for no freeze, so its request need not be repeated.
    return nowMs >= incoming.nextRequestMs && incoming.transfer?.isShared !== true;
  }

  /** Groups the slots that one freeze has frozen for good. */
  #groupRequests(due: readonly IncomingSlot[]): Iterable<readonly IncomingSlot[]> {
    const requests = new Map<string | number, IncomingSlot[]>();
    for (const incoming of due) {
      const { slot, freeze, transfer } = incoming;
      const mayShare = transfer === undefined && freeze.index > 0 && !this.#mayLose(freeze);
      const key = mayShare ? `${freeze.from}/${freeze.index}` : slot;
      if (requests.get(key)?.push(incoming) === undefined) requests.set(key, [incoming]);
    }
    return requests.values();
  }

  #requestSlots(slots: readonly IncomingSlot[], nowMs: number): void {
    const incoming = slots[0]!;
    if (incoming.transfer === undefined) this.#beginTransfer(slots);
    else this.#sendRequest(incoming.transfer, true);
    if (incoming.transfer !== undefined) incoming.nextRequestMs = nowMs + REPEAT_MS;
  }

  #beginTransfer(slots: readonly IncomingSlot[]): void {
    const first = slots[0]!;
    const { host, machine } = this.#replica;
    const connected = this.#listSources(first).filter((member) => host.peers.connected(member));
    const member = connected[first.nextMemberIndex++ % Math.max(1, connected.length)];
    if (member === undefined) return;
    const receiver = new SlotReceiver(host.slots.getLogNumber(first.freeze.from), host, member, this);
    // Ids are random, so this one may be in use. The next tick draws another.
    if (this.#requests.find(receiver.transferId) !== undefined) return;
    const transfer = { receiver, slots: new Set(slots), isShared: slots.length > 1 };
    for (const each of slots) {
      invariant(!machine.incomingSlots.hasFrozen(each.slot, each.move), 'a whole slot is not fetched again');
      machine.incomingSlots.begin(each);
      each.transfer = transfer;
    }
    this.#requests.start(transfer, Number.POSITIVE_INFINITY, member);
  }

  #sendRequest({ receiver, slots: [...slots] }: ImportTransfer, isRepeated: boolean): void {
    const { from, index, term } = slots[0]!.freeze;
    const { group, host } = this.#replica;
    const node = host.slots;
    const request = encode(SLOT_REQUEST, {
      transferId: receiver.transferId,
      since: index,
      lastChange: NO_CHANGE,
      wantsSalvage: false,
      slots: slots.map(({ slot, move }) => ({ slot, move, fingerprint: 0, sections: [] })),
      movement: { logNumber: node.getLogNumber(group), term, isRepeated },
    });
    node.toNode(receiver.from, from, MESSAGE.slotRequest, request);
  }

  /** How much of the slot is here now, durable or not. */
  #getProgress(incoming: IncomingSlot): number {
    const { slot, move, transfer } = incoming;
    const { slotTable, missingSlots, incomingSlots } = this.#replica.machine;
    if (slotTable.getLatestMigration(slot) >= move)
      return missingSlots.has(slot) ? PROGRESS.little : PROGRESS.all;
    if (incomingSlots.hasFrozen(slot, move)) return PROGRESS.all;
    const source = this.#findLocalSource(incoming);
    const hasNearlyAll =
      source === undefined
        ? transfer?.receiver.hasNearlyAll === true && !transfer.isShared
        : source.isReady && source.machine.slotTable.isHeld(slot) && !source.machine.missingSlots.has(slot);
    return hasNearlyAll ? PROGRESS.nearlyAll : PROGRESS.little;
  }

  #note(incoming: IncomingSlot): void {
    const progress = this.#getProgress(incoming);
    // A slot that was dropped needs another checkpoint once it is complete again.
    if (incoming.progress === PROGRESS.all) incoming.progress = progress;
    if (progress > incoming.progress) this.#reached.set(incoming, progress);
  }

  /**
   * Requests one checkpoint for as many slots as possible. The checkpoint before the freeze leaves little work for the one after
   * it.
   */
  #makeDurable(nowMs: number): void {
    if (this.#isWriting || this.#reached.size === 0) return;
    this.#batchingSinceMs ??= nowMs;
    if (this.#reached.size < this.#openCount && nowMs - this.#batchingSinceMs < BATCH_DELAY_MS) return;
    this.#batchingSinceMs = undefined;
    this.#isWriting = true;
    const reached = [...this.#reached];
    this.#reached.clear();
    this.#replica.host.checkpointer.request(() => {
      this.#isWriting = false;
      for (const [incoming, progress] of reached) incoming.progress = progress;
      this.#report();
    });
  }

  #report(): void {
    const { group, host, machine, isReady, areMigrationsCommitted } = this.#replica;
    if (this.#leader === undefined || this.#incoming.size === 0) return;
    // If the group loses the import entry, the imported records are dropped together with the state.
    const mayBeDropped = (moved: MigratingSlot): boolean =>
      !isReady || (!areMigrationsCommitted && !machine.slotTable.mayImport(moved));
    const report = [...this.#incoming.values()].map((incoming) => ({
      slot: incoming.slot,
      move: incoming.move,
      // Another group of this node may have taken the slot over since the checkpoint.
      progress: mayBeDropped(incoming)
        ? PROGRESS.little
        : Math.min(incoming.progress, this.#getProgress(incoming)),
    }));
    host.slots.toNode(this.#leader, group, MESSAGE.slotsHeld, encode(SLOT_REPORT, report));
  }

  // Transfers from members of the source group

  onChunk(from: NodeId, body: Buffer): void {
    if (this.#requests.size === 0) return;
    const chunk = decodeSlotChunk(body);
    const transfer = this.#requests.find(chunk.transferId, from);
    if (transfer === undefined) return;
    this.#receiving = transfer;
    transfer.receiver.receive(chunk);
    for (const incoming of transfer.slots) this.#note(incoming);
    this.#makeDurable(this.#nowMs);
  }

  /** Handles the sender's keepalive, which says that the transfer is still in progress. */
  onKeepalive(from: NodeId, body: Buffer): void {
    const transfer = this.#requests.find(decode(SLOT_PROGRESS, body).transferId, from);
    if (transfer !== undefined) transfer.receiver.lastHeardMs = this.#nowMs;
  }

  mayInstall(): boolean {
    return true;
  }

  beforeInstall({ buckets }: SlotChunk): boolean {
    for (const bucket of buckets) this.#replica.machine.transfers.installBucket(bucket, 'migration');
    return true;
  }

  /** A shared transfer also brings slots that have left it. */
  #findReceiving(slot: number): IncomingSlot | undefined {
    const incoming = this.#incoming.get(slot);
    return incoming?.transfer === this.#receiving ? incoming : undefined;
  }

  installPart(slot: number, part: Buffer): void {
    const { machine } = this.#replica;
    const incoming = this.#findReceiving(slot);
    if (incoming?.transfer === undefined) return;
    incoming.partsFrom = incoming.transfer;
    const brokenCount = incoming.brokenTransfers.get(incoming.transfer.receiver.from) ?? 0;
    if (this.#awaited.has(slot) && brokenCount < MAX_BROKEN_TRANSFERS) this.awaitedDataAtMs = this.#nowMs;
    if (machine.incomingSlots.has(slot)) machine.transfers.installSlotPart(slot, new ByteReader(part));
  }

  onSlotInstalled(slot: number): void {
    const incoming = this.#findReceiving(slot);
    if (incoming === undefined) return;
    const { freeze } = incoming;
    this.#replica.machine.incomingSlots.complete(incoming, this.#mayLose(freeze) ? freeze.term : 0);
  }

  slotLeft(slot: number): void {
    const incoming = this.#findReceiving(slot);
    if (incoming?.transfer !== undefined)
      incoming.goneAt = [...new Set([...incoming.goneAt, incoming.transfer.receiver.from])];
  }

  onChunkInstalled(): void {}
  installSalvage(): void {}
}
