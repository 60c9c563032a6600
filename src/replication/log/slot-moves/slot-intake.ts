/**
 * Fetches slots that migrate to this replica's group, before the group owns them. Every member with data does so when its leader
 * tells it to (`slot-mover.ts`), and reports how much it has on disk.
 *
 * If this node also has a replica of the source group, the records are here already: when that replica has frozen the slot, it
 * leaves them to this one. Otherwise this replica fetches them from any member of the source group, one transfer for each slot.
 * The transfer continues while the slot is served, and ends when it is frozen.
 *
 * A member applies the import of a slot even if it has not received the slot yet, and then fetches it from its own group. Where
 * operators appoint the leader, the only member that has the slot may be lost before that. So there a member fetches the slots
 * first, and its log waits (`mustWaitFor`).
 *
 * Invariants:
 * - a freeze counts only if the leader of the source group has confirmed its index and term: in some protocols an applied entry
 *   can be lost. Where operators appoint the leader a confirmed one can be lost too, so a freeze of another term restarts the
 *   transfer;
 * - a report says what a checkpoint has made durable. So after a restart of all members most of them still have the slots that
 *   the group imports.
 */
import { ByteReader } from '../../../base/bytes.js';
import { decode, encode } from '../../../base/codec.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { Adoption, Freeze } from '../../../store/slots/slot-entries.js';
import type { SlotMove } from '../../../store/slots/slot-table.js';
import { SlotReceiver, type SlotTarget } from '../slot-receiver.js';
import type { SlotReplica } from '../slot-replica.js';
import { decodeSlotChunk, SLOT_PROGRESS, SLOT_QUESTION, type SlotChunk } from '../slot-transfer-codec.js';
import { mayLoseFreeze } from './given-slots.js';
import { PROGRESS, SLOT_REPORT, type SlotOrder } from './slot-intake-codec.js';
import type { GiverHere } from './types.js';

/** Pause before another member is asked for a slot. */
const RETRY_MS = 100;
/** The interval at which a request is repeated, so that the sender keeps the transfer alive. */
const REPEAT_MS = 1000;
/** After this time without a message the sender counts as gone. */
const SILENCE_MS = 4000;
/** How long slots are collected so that one checkpoint makes them all durable. */
const GATHER_MS = 200;

/** The log stops waiting for slots when none of their data has arrived for this long. */
const GIVE_UP_MS = 10_000;

const NO_CHANGE = { version: 0, timeMs: 0 };

interface ComingSlot extends SlotMove {
  /** An `index` of 0 means that the slot is not frozen yet. */
  freeze: Freeze;
  /** The last reported progress. */
  progress: number;
  transfer: SlotReceiver | undefined;
  /** Position of the member to ask next. */
  turn: number;
  nextQuestionMs: number;
}

export class SlotIntake implements SlotTarget {
  readonly keepsOldContent = false;
  readonly #replica: SlotReplica;
  readonly #coming = new Map<number, ComingSlot>();
  /** The slots that are being fetched, by the number of their transfer. */
  readonly #fetched = new Map<number, ComingSlot>();
  /** Slots that have made progress since the last checkpoint began. */
  readonly #reached = new Map<ComingSlot, number>();
  /** The number of slots that should make progress before the next checkpoint, as of the last tick. */
  #openCount = 0;
  /** The slots of the entry for which the log waits, and when the last part of any of them came. */
  #awaited: { readonly slots: ReadonlySet<number>; heardAtMs: number } | undefined;
  #leader: NodeId | undefined;
  #isWriting = false;
  #gatheringSinceMs: number | undefined;

  constructor(replica: SlotReplica) {
    this.#replica = replica;
  }

  get isBusy(): boolean {
    for (const { progress } of this.#coming.values()) if (progress !== PROGRESS.all) return true;
    return false;
  }

  /** Handles the leader's message that names the slots to fetch next. */
  ordered(leader: NodeId, { freeze, slots }: SlotOrder): void {
    this.#leader = leader;
    const wanted = new Map(slots.map((ordered) => [ordered.slot, ordered]));
    for (const coming of this.#coming.values())
      if (wanted.get(coming.slot)?.move !== coming.move && this.#awaited?.slots.has(coming.slot) !== true)
        this.#forget(coming);
    for (const ordered of slots) this.#add(ordered, ordered.isFrozen ? freeze : { ...freeze, index: 0 });
    this.tick(this.#nowMs);
    this.#report();
  }

  #forget(coming: ComingSlot): void {
    this.#endTransfer(coming);
    this.#reached.delete(coming);
    this.#coming.delete(coming.slot);
  }

  #endTransfer(coming: ComingSlot): void {
    if (coming.transfer !== undefined) this.#fetched.delete(coming.transfer.transferId);
    coming.transfer = undefined;
  }

  #add({ slot, move }: SlotMove, freeze: Freeze): void {
    const present = this.#coming.get(slot);
    if (present?.move !== move) {
      if (present !== undefined) this.#forget(present);
      const begun = { progress: PROGRESS.little, transfer: undefined, turn: slot, nextQuestionMs: 0 };
      this.#coming.set(slot, { slot, move, freeze, ...begun });
    } else if (freeze.index > 0) {
      if (present.freeze.index === 0) present.nextQuestionMs = 0;
      else if (present.freeze.term !== freeze.term && this.#mayLose(freeze)) this.#endTransfer(present);
      present.freeze = freeze;
    }
    if (freeze.index > 0) this.#discardOutdated({ slot, move }, freeze);
  }

  #mayLose({ from }: Freeze): boolean {
    return mayLoseFreeze(this.#replica.host.slots.map(), from);
  }

  #discardOutdated(moved: SlotMove, { term }: Freeze): void {
    const { incomingSlots } = this.#replica.machine;
    if (incomingSlots.isOutdated(moved.slot, term)) incomingSlots.begin(moved);
  }

  /** Imports a slot from the source's replica on this node, if that replica has applied exactly this freeze. */
  #importLocally(moved: SlotMove, { from, index, term }: Freeze): void {
    const source = this.#replica.host.slots.replicaHere(from);
    if (index === 0 || source?.hasApplied(index, term) !== true) return;
    if (source.machine.slotTable.hasFrozen(moved.slot, moved.move))
      this.#replica.machine.incomingSlots.takeOver(moved);
  }

  /** Called before an import entry is applied. Afterwards the only complete incoming slots are those that reflect its freeze. */
  prepareAdoption({ slots, freeze }: Adoption): void {
    for (const moved of slots) {
      if (!this.#replica.machine.slotTable.mayAdopt(moved)) continue;
      this.#discardOutdated(moved, freeze);
      this.#importLocally(moved, freeze);
    }
  }

  /**
   * Returns whether this replica must fetch slots before it applies the entry that imports them. The source group keeps them
   * until every member here has them. If no member of that group can be reached, the slots have to come from this group after
   * all.
   */
  mustWaitFor({ slots, freeze }: Adoption): boolean {
    const { slotTable, incomingSlots } = this.#replica.machine;
    const lacking = slots.filter(
      (moved) => slotTable.mayAdopt(moved) && !incomingSlots.hasFrozen(moved.slot, moved.move),
    );
    const nowMs = this.#nowMs;
    const heardAtMs = this.#awaited?.heardAtMs ?? nowMs;
    if (lacking.length === 0 || nowMs - heardAtMs >= GIVE_UP_MS) {
      this.#awaited = undefined;
      return false;
    }
    this.#awaited = { slots: new Set(lacking.map(({ slot }) => slot)), heardAtMs };
    for (const moved of lacking) this.#add(moved, freeze);
    return true;
  }

  /** The number of slots for which the log waits. */
  get awaitedCount(): number {
    return this.#awaited?.slots.size ?? 0;
  }

  get #nowMs(): number {
    return this.#replica.host.env.clock.monotonicMs();
  }

  /**
   * Returns the source group's replica on this node, if it has the slot or will get it. A replica whose state came from another
   * member may never have had a slot that has been frozen since. One that was created after this group had requested the slot
   * leaves it to this group.
   */
  #giverOf(coming: ComingSlot): GiverHere | undefined {
    const giver = this.#replica.host.slots.replicaHere(coming.freeze.from);
    if (giver?.isReady !== true) return giver;
    const { slotTable } = giver.machine;
    const isHere = this.#replica.machine.incomingSlots.has(coming.slot) && !slotTable.isHeld(coming.slot);
    return isHere || slotTable.hasLeft(coming) ? undefined : giver;
  }

  tick(nowMs: number): void {
    if (!this.#replica.isReady) return;
    this.#openCount = 0;
    for (const coming of this.#coming.values()) {
      this.#goOn(coming, nowMs);
      this.#note(coming);
      const target = coming.freeze.index > 0 ? PROGRESS.all : PROGRESS.nearlyAll;
      if (coming.progress < target) this.#openCount++;
    }
    this.#makeDurable(nowMs);
  }

  #goOn(coming: ComingSlot, nowMs: number): void {
    const giver = this.#giverOf(coming);
    // Once a slot is imported, whatever this replica still lacks of it comes from its own group.
    const isAdopted = this.#replica.machine.slotTable.moveOf(coming.slot) >= coming.move;
    const isOver = isAdopted || this.#progressOf(coming) === PROGRESS.all;
    if (isOver || giver !== undefined) this.#endTransfer(coming);
    if (isOver) return;
    if (giver !== undefined) {
      this.#importLocally(coming, coming.freeze);
      return;
    }
    const { transfer } = coming;
    if (transfer !== undefined) {
      transfer.tick(nowMs);
      if (transfer.isOver || nowMs - transfer.lastHeardMs >= SILENCE_MS) {
        this.#endTransfer(coming);
        coming.nextQuestionMs = nowMs + RETRY_MS;
      }
    }
    if (nowMs >= coming.nextQuestionMs) this.#ask(coming, nowMs);
  }

  #ask(coming: ComingSlot, nowMs: number): void {
    const { from, index, term } = coming.freeze;
    const { group, host, machine } = this.#replica;
    const node = host.slots;
    const isRepeated = coming.transfer !== undefined;
    if (coming.transfer === undefined) {
      const members = node.map()?.groups.find(({ id }) => id === from)?.members ?? [];
      const connected = members.filter((member) => host.peers.connected(member));
      const member = connected[coming.turn++ % Math.max(1, connected.length)];
      if (member === undefined) return;
      machine.incomingSlots.begin(coming);
      coming.transfer = new SlotReceiver(node.logOf(from), host, member, this);
      this.#fetched.set(coming.transfer.transferId, coming);
    }
    coming.nextQuestionMs = nowMs + REPEAT_MS;
    const { transfer, slot, move } = coming;
    const question = encode(SLOT_QUESTION, {
      transferId: transfer.transferId,
      since: index,
      lastChange: NO_CHANGE,
      takesRemains: false,
      slots: [{ slot, move, fingerprint: 0, sections: [] }],
      movement: { logNumber: node.logOf(group), term, isRepeated },
    });
    host.peers.sendMessage(transfer.from, MESSAGE.slotQuestion, node.logOf(from), question);
    host.pump.schedule();
  }

  /** How much of the slot is here now, durable or not. */
  #progressOf(coming: ComingSlot): number {
    const { slot, move, transfer } = coming;
    const { slotTable, missingSlots, incomingSlots } = this.#replica.machine;
    if (slotTable.moveOf(slot) >= move) return missingSlots.has(slot) ? PROGRESS.little : PROGRESS.all;
    if (incomingSlots.hasFrozen(slot, move)) return PROGRESS.all;
    const giver = this.#giverOf(coming);
    const hasNearlyAll =
      giver === undefined
        ? transfer?.hasNearlyAll === true
        : giver.isReady && giver.machine.slotTable.isHeld(slot) && !giver.machine.missingSlots.has(slot);
    return hasNearlyAll ? PROGRESS.nearlyAll : PROGRESS.little;
  }

  #note(coming: ComingSlot): void {
    const progress = this.#progressOf(coming);
    // A slot that was dropped needs another checkpoint once it is complete again.
    if (coming.progress === PROGRESS.all) coming.progress = progress;
    if (progress > coming.progress) this.#reached.set(coming, progress);
  }

  /**
   * Requests one checkpoint for as many slots as possible. The checkpoint before the freeze leaves little work for the one after
   * it.
   */
  #makeDurable(nowMs: number): void {
    if (this.#isWriting || this.#reached.size === 0) return;
    this.#gatheringSinceMs ??= nowMs;
    if (this.#reached.size < this.#openCount && nowMs - this.#gatheringSinceMs < GATHER_MS) return;
    this.#gatheringSinceMs = undefined;
    this.#isWriting = true;
    const reached = [...this.#reached];
    this.#reached.clear();
    this.#replica.host.checkpointer.request(() => {
      this.#isWriting = false;
      for (const [coming, progress] of reached) coming.progress = progress;
      this.#report();
    });
  }

  #report(): void {
    const { group, host, machine, isReady, areMigrationsCommitted } = this.#replica;
    if (this.#leader === undefined || this.#coming.size === 0) return;
    // If the group loses the import entry, the imported records are dropped together with the state.
    const mayBeDropped = (moved: SlotMove): boolean =>
      !isReady || (!areMigrationsCommitted && !machine.slotTable.mayAdopt(moved));
    const report = [...this.#coming.values()].map((coming) => ({
      slot: coming.slot,
      move: coming.move,
      // Another group of this node may have taken the slot over since the checkpoint.
      progress: mayBeDropped(coming) ? PROGRESS.little : Math.min(coming.progress, this.#progressOf(coming)),
    }));
    host.slots.toNode(this.#leader, group, MESSAGE.slotsHeld, encode(SLOT_REPORT, report));
  }

  // Transfers from members of the source group

  chunkCame(from: NodeId, body: Buffer): void {
    if (this.#fetched.size === 0) return;
    const chunk = decodeSlotChunk(body);
    const coming = this.#fetched.get(chunk.transferId);
    if (coming?.transfer?.from !== from) return;
    coming.transfer.receive(chunk);
    this.#note(coming);
    this.#makeDurable(this.#nowMs);
  }

  /** Handles the sender's keepalive, which says that the transfer is still in progress. */
  reassured(from: NodeId, body: Buffer): void {
    const transfer = this.#fetched.get(decode(SLOT_PROGRESS, body).transferId)?.transfer;
    if (transfer?.from === from) transfer.lastHeardMs = this.#nowMs;
  }

  mayPlace(): boolean {
    return true;
  }

  placing({ buckets }: SlotChunk): boolean {
    for (const bucket of buckets) this.#replica.machine.installBucket(bucket);
    return true;
  }

  placePart(slot: number, part: Buffer): void {
    const { machine } = this.#replica;
    if (this.#awaited?.slots.has(slot) === true) this.#awaited.heardAtMs = this.#nowMs;
    if (machine.incomingSlots.has(slot)) machine.installSlotPart(slot, new ByteReader(part));
  }

  placed(slot: number): void {
    const coming = this.#coming.get(slot);
    if (coming === undefined) return;
    const { freeze } = coming;
    this.#replica.machine.incomingSlots.complete(coming, this.#mayLose(freeze) ? freeze.term : 0);
  }

  slotLeft(): void {}
  chunkPlaced(): void {}
  placeRemains(): void {}
}
