/**
 * Migrates slots as the cluster map plans it. This part runs on the leader of each group. It imports the slots that this group is
 * to have, and hands over the slots that other groups request.
 *
 * The steps of a migration:
 * - the target's members fetch the slots (`slot-intake.ts`), while the source keeps serving them;
 * - when most members have nearly all data, the source freezes the slots in its log, and rejects requests for them from then on;
 * - the source sends the slots' metadata, and the target's members fetch the rest;
 * - when most members have everything on disk, the target imports the slots in its log;
 * - the target reports to group 0, the map names the new owner, and the source forgets the slots in its log.
 *
 * No records are in the logs. So a slot can be of any size, and only recent changes are left to fetch while requests wait.
 *
 * A group does this in each of its logs, one after the other (`move-order.ts`). The map and the logs determine the next step at
 * any time. So a new leader can continue, and steps can be repeated without harm.
 *
 * Invariants:
 * - a group imports a slot only when its leader and most members with data have all of it on disk. A member that lacks it then
 *   fetches it from its own group;
 * - a leader sends and reports only what the next leader is certain to know (`isSettled`);
 * - while migrations are paused, no group requests slots, and no slot is frozen. Slots that are already frozen still arrive,
 *   because requests wait for them.
 *
 * Where operators appoint the leaders, slots are forgotten later (`given-slots.ts`).
 */
import { ByteReader, ByteWriter, DecodeError } from '../../../base/bytes.js';
import { decode, encode } from '../../../base/codec.js';
import { LIMITS } from '../../../base/limits.js';
import { findActiveMoves } from '../../../cluster/active-slots.js';
import { loggedReplications } from '../../../cluster/logs.js';
import type { ClusterMap, SlotMovement } from '../../../cluster/map.js';
import type { ArrivedSlots } from '../../../cluster/map-change.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { GroupStateMachine } from '../../../store/group-state-machine.js';
import {
  encodeDrop,
  encodeForget,
  encodeFreeze,
  type Freeze,
  readAdoption,
  readSlotMoves,
  writeSlotMoves,
} from '../../../store/slots/slot-entries.js';
import type { SlotMove } from '../../../store/slots/slot-table.js';
import type { SlotReplica } from '../slot-replica.js';
import { type ComingSlot, GivenSlots, mayLoseFreeze } from './given-slots.js';
import { PROGRESS, SLOT_ORDER, SLOT_REPORT, type SlotOrder, type SlotProgress } from './slot-intake-codec.js';
import type { SlotWitnesses } from './slot-witnesses.js';
import type { SlotMoverHost } from './types.js';

/** Kinds of messages about moving slots, between the leaders of two groups or between a leader and its members. */
export const SLOT_MOVE_KINDS: readonly MessageKind[] = [
  MESSAGE.slotsWanted,
  MESSAGE.slotsGiven,
  MESSAGE.keptSlotsWanted,
  MESSAGE.keptSlots,
  MESSAGE.slotsComing,
  MESSAGE.slotsHeld,
];

/** The source group's metadata for slots that it has frozen: everything except their records. */
interface Offer {
  /** The entry with which this group imports them. */
  readonly entry: Buffer;
  readonly slots: readonly ComingSlot[];
  readonly freeze: Freeze;
}

/** Time after which a request, a proposal or a report is repeated. */
const REPEAT_MS = 300;
/** Time after which frozen slots are offered without a request: the plan may have changed, or migrations may be paused. */
const OFFER_MS = 1000;
/** Interval at which a leader looks for slots that an earlier leader has migrated away. */
const LOOK_MS = 1000;
/** Pause between two batches. It gives requests to all groups a moment in which every slot is where the map says. */
const PAUSE_MS = 60;
/** The longest time for which ready slots wait for the others of their batch, which may be large. */
const WAIT_MS = 500;

export class SlotMover {
  readonly #replica: SlotReplica;
  readonly #witnesses: SlotWitnesses;
  readonly #group: number;
  readonly #machine: GroupStateMachine;
  readonly #host: SlotMoverHost;
  #map: ClusterMap | undefined;
  /** Slots that should come here according to the map and have not been reported as arrived, or were lost here. */
  #coming: readonly ComingSlot[] = [];
  #nextStepMs = 0;
  /** The target leader that gets a response once these slots are frozen. */
  #asked: { readonly node: NodeId; readonly group: number; readonly slots: readonly SlotMove[] } | undefined;
  #nextForgetMs = 0;
  #nextOfferMs = 0;
  #nextLookMs = 0;
  #nextArrivalMs = 0;
  readonly #given: GivenSlots | undefined;
  /** The slots that members are fetching now. */
  #order: SlotOrder | undefined;
  #offer: Offer | undefined;
  /** When the source is asked to confirm the freeze of the offer. */
  #nextConfirmMs = 0;
  /** The slots of the last import that this leader has proposed. */
  #proposed: readonly SlotMove[] = [];
  /** Imported slots that the source group keeps until all members here have them. */
  #unconfirmed: readonly SlotMove[] = [];
  /** What members have reported of each slot. */
  readonly #reports = new Map<NodeId, ReadonlyMap<number, SlotProgress>>();
  /** When the first of the ordered slots was ready. */
  #readySinceMs: number | undefined;
  /** Until this time a request or a proposal counts as in flight. */
  #busyUntilMs = 0;
  /** No slot is frozen before this time. */
  #pauseUntilMs = 0;

  constructor(replica: SlotReplica, witnesses: SlotWitnesses) {
    this.#replica = replica;
    this.#witnesses = witnesses;
    const { group, machine, host } = replica;
    this.#group = group;
    this.#machine = machine;
    this.#host = host.slots;
    if (witnesses.isDecidedByHand)
      this.#given = new GivenSlots({
        group,
        table: machine.slotTable,
        host: host.slots,
        isHeldByAll: (moved) =>
          witnesses.isHeldByAll &&
          this.#members.every((node) => this.#hasReported(node, moved, PROGRESS.all)),
      });
  }

  /** The members with data, this one included. */
  get #members(): NodeId[] {
    return [this.#replica.host.self, ...this.#replica.otherMembers()];
  }

  #propose(payload: Buffer): boolean {
    return this.#replica.proposeSlots(payload);
  }

  /** Called regularly on the leader. */
  lead(nowMs: number): void {
    const map = this.#host.map();
    if (map === undefined) return;
    if (map !== this.#map) this.#follow(map, nowMs);
    if (this.#coming.length + this.#unconfirmed.length > 0 && nowMs >= this.#nextStepMs)
      this.#step(map, nowMs);
    if (this.#coming.length > 0) this.#goOn(map, nowMs);
    this.#endArrival(nowMs);
    if (this.#given !== undefined && nowMs >= this.#nextLookMs) {
      this.#nextLookMs = nowMs + LOOK_MS;
      const overlooked = this.#given.overlooked(map);
      if (overlooked.length > 0) this.#propose(encodeFreeze(overlooked));
    }
    if (!this.#machine.slotTable.hasLeaving) this.#nextOfferMs = nowMs + OFFER_MS;
    else {
      if (nowMs >= this.#nextForgetMs) this.#forget(map, nowMs);
      if (nowMs >= this.#nextOfferMs) this.#offerAgain(map, nowMs);
    }
  }

  /** Called while this node does not lead. */
  rest(): void {
    this.#order = undefined;
    this.#offer = undefined;
    this.#proposed = [];
    this.#unconfirmed = [];
    this.#reports.clear();
  }

  /** Finishes or drops a slot that was arriving through the log when an earlier version of Quoin stopped. */
  #endArrival(nowMs: number): void {
    const { slotArrivals } = this.#machine;
    const arrival = slotArrivals.current;
    if (arrival === undefined || nowMs < this.#nextArrivalMs) return;
    this.#nextArrivalMs = nowMs + REPEAT_MS;
    this.#propose(slotArrivals.encodeNext() ?? encodeDrop([arrival]));
  }

  receive(from: NodeId, kind: MessageKind, body: Buffer, nowMs: number): void {
    if (kind === MESSAGE.slotsWanted) this.#receiveWanted(from, body);
    else if (kind === MESSAGE.slotsGiven) this.#receiveOffer(body, nowMs);
    else if (kind === MESSAGE.slotsHeld) this.#receiveReport(from, body, nowMs);
    else if (kind === MESSAGE.keptSlotsWanted) this.#receiveQuestion(from, body, nowMs);
    else this.#propose(encodeForget(readSlotMoves(new ByteReader(body))));
  }

  /** Called when an entry about slots has been applied. */
  applied(isLeading: boolean): void {
    const asked = this.#asked;
    if (!isLeading) {
      this.#asked = undefined;
      return;
    }
    const { slotTable } = this.#machine;
    // Entries about other slots may be applied before the one that freezes these.
    if (asked?.slots.every(({ slot, move }) => slotTable.moveOf(slot) >= move) === true) {
      this.#asked = undefined;
      this.#give(asked.slots, (body) => this.#host.toNode(asked.node, asked.group, MESSAGE.slotsGiven, body));
    }
    this.#nextArrivalMs = 0;
    // Arrived slots are reported at once.
    if (!this.#coming.some((slot) => this.#hasArrived(slot))) return;
    this.#nextStepMs = 0;
    this.#busyUntilMs = 0;
  }

  // Target side

  #follow(map: ClusterMap, nowMs: number): void {
    const hadSome = this.#coming.length > 0;
    this.#map = map;
    const moves = map.moves?.filter(({ to }) => to === this.#group) ?? [];
    const active = moves.length === 0 ? [] : [...findActiveMoves({ ...map, moves })];
    this.#coming = active.map(([slot, { movement, from }]) => ({ slot, move: movement, from }));
    this.#busyUntilMs = 0;
    this.#nextStepMs = nowMs;
    if (hadSome && this.#host.order.isFirst(map)) this.#pauseUntilMs = nowMs + PAUSE_MS;
  }

  #hasArrived({ slot, move }: SlotMove): boolean {
    return this.#machine.slotTable.moveOf(slot) >= move;
  }

  #step(map: ClusterMap, nowMs: number): void {
    const { order } = this.#host;
    const { slotTable } = this.#machine;
    this.#nextStepMs = nowMs + REPEAT_MS;
    // The map already names this group as the owner of slots that came a second time.
    this.#coming = this.#coming.filter(
      (slot) => map.slotOwners[slot.slot] !== this.#group || !this.#hasArrived(slot),
    );
    const arrived = this.#coming.filter((slot) => this.#hasArrived(slot));
    if (arrived.length > 0) {
      if (order.isLast(map) && this.#witnesses.isSettled) this.#reportArrived(map, arrived);
      return;
    }
    if (this.#offer?.slots.some((slot) => !slotTable.mayAdopt(slot)) === true) this.#offer = undefined;
    // Slots that the previous log has imported go first, because requests are waiting for them. Members can fetch the others
    // meanwhile.
    const inTurn = order.inTurn(map, this.#group, this.#coming);
    this.#command(this.#mayBegin(map, nowMs) ? [...new Set([...inTurn, ...this.#coming])] : []);
  }

  #reportArrived(map: ClusterMap, arrived: readonly SlotMove[]): void {
    const committed = this.#host.order.committedEarlier(map, this.#group, arrived);
    if (committed.length > 0) this.#host.report(rangesOf(committed), loggedReplications(map));
  }

  /** Returns whether slots may start to migrate. */
  #mayBegin(map: ClusterMap, nowMs: number): boolean {
    const { order, rounds } = this.#host;
    return !order.isFirst(map) || (map.movesPausedSince === undefined && rounds.mayBegin(map, nowMs));
  }

  /** Tells the members to fetch the offered slots, and up to `LIMITS.maxMovingSlots` of the next ones. */
  #command(next: readonly ComingSlot[]): void {
    const offer = this.#offer;
    const from = offer?.freeze.from ?? next[0]?.from ?? 0;
    if (from === 0 && this.#unconfirmed.length === 0) return;
    const offered = new Set(offer?.slots.map(({ slot }) => slot));
    const slots = [
      ...(offer?.slots ?? []).map(({ slot, move }) => ({ slot, move, isFrozen: true })),
      ...next
        .filter((coming) => coming.from === from && !offered.has(coming.slot))
        .slice(0, LIMITS.maxMovingSlots)
        .map(({ slot, move }) => ({ slot, move, isFrozen: false })),
      // Their freeze is the one in the entry that imported them, not that of the offer.
      ...this.#unconfirmed.map(({ slot, move }) => ({ slot, move, isFrozen: false })),
    ];
    this.#order = { freeze: offer?.freeze ?? { from, index: 0, term: 0 }, slots };
    const body = encode(SLOT_ORDER, this.#order);
    for (const node of this.#members) this.#host.toNode(node, this.#group, MESSAGE.slotsComing, body);
  }

  /** Takes the next step once the members have made enough progress. */
  #goOn(map: ClusterMap, nowMs: number): void {
    const order = this.#order;
    if (order === undefined || nowMs < this.#busyUntilMs) return;
    const offer = this.#offer;
    if (offer !== undefined) {
      this.#adopt(map, offer, nowMs);
      return;
    }
    const isPausing = nowMs < this.#pauseUntilMs || this.#coming.some((slot) => this.#hasArrived(slot));
    if (isPausing || !this.#mayBegin(map, nowMs)) return;
    const open = order.slots.filter((slot) => this.#machine.slotTable.mayAdopt(slot));
    const inTurn = this.#host.order.inTurn(map, this.#group, open).slice(0, LIMITS.maxMovingSlots);
    const ready = inTurn.filter((slot) => this.#isHeld(slot, PROGRESS.nearlyAll));
    if (ready.length === 0) return;
    this.#readySinceMs ??= nowMs;
    if (ready.length < inTurn.length && nowMs - this.#readySinceMs < WAIT_MS) return;
    this.#readySinceMs = undefined;
    this.#busyUntilMs = nowMs + REPEAT_MS;
    this.#requestFreeze(order.freeze.from, ready);
  }

  #requestFreeze(source: number, slots: readonly SlotMove[]): void {
    const writer = new ByteWriter(256);
    writer.varint(this.#group);
    writeSlotMoves(writer, slots);
    this.#host.toLeader(source, MESSAGE.slotsWanted, writer.take());
  }

  /** Proposes the import once enough members have the offered slots. */
  #adopt(map: ClusterMap, { entry, slots, freeze }: Offer, nowMs: number): void {
    const isReady = (moved: SlotMove): boolean =>
      this.#isHeld(moved, PROGRESS.all) && !this.#machine.incomingSlots.isOutdated(moved.slot, freeze.term);
    if (slots.every(isReady)) {
      if (!this.#propose(entry)) return;
      this.#offer = undefined;
      this.#proposed = mayLoseFreeze(map, freeze.from) ? slots : [];
      this.#busyUntilMs = nowMs + REPEAT_MS;
      this.#nextStepMs = this.#busyUntilMs;
    } else if (nowMs >= this.#nextConfirmMs && mayLoseFreeze(map, freeze.from)) {
      // A primary that lacks the freeze would never complete the transfers.
      this.#nextConfirmMs = nowMs + OFFER_MS;
      this.#requestFreeze(freeze.from, slots);
    }
  }

  #isHeld(moved: SlotMove, least: number): boolean {
    const nodes = [...this.#reports.keys()].filter((node) => this.#hasReported(node, moved, least));
    return this.#replica.keepsSafe(new Set(nodes));
  }

  #hasReported(node: NodeId, { slot, move }: SlotMove, least: number): boolean {
    const report = this.#reports.get(node)?.get(slot);
    return report?.move === move && report.progress >= least;
  }

  #receiveReport(from: NodeId, body: Buffer, nowMs: number): void {
    this.#reports.set(from, new Map(decode(SLOT_REPORT, body).map((report) => [report.slot, report])));
    if (this.#map !== undefined) this.#goOn(this.#map, nowMs);
  }

  /** Handles the source group's offer, which carries the metadata of slots that it has frozen. */
  #receiveOffer(entry: Buffer, nowMs: number): void {
    const adoption = readAdoption(entry);
    if (adoption === undefined) throw new DecodeError('an offer of slots is not an import entry');
    const { slotTable } = this.#machine;
    // A later freeze would make the members drop the records that the proposed import needs.
    if (this.#proposed.some((moved) => slotTable.moveOf(moved.slot) < moved.move)) return;
    const wanted = new Map(this.#coming.map((coming) => [coming.slot, coming]));
    const slots = adoption.slots.flatMap((moved) => {
      const coming = wanted.get(moved.slot);
      return coming?.move === moved.move && slotTable.mayAdopt(moved) ? [coming] : [];
    });
    if (slots.length === 0) return;
    const ownEntry = this.#machine.slotMoves.withoutKnownScripts(entry);
    this.#offer = { entry: ownEntry, slots, freeze: adoption.freeze };
    this.#nextConfirmMs = nowMs + OFFER_MS;
    this.#busyUntilMs = 0;
    this.#nextStepMs = nowMs;
    if (this.#map !== undefined) this.#step(this.#map, nowMs);
  }

  /** Handles the source group's request to confirm that these slots are safe here. */
  #receiveQuestion(from: NodeId, body: Buffer, nowMs: number): void {
    if (this.#given === undefined || this.#map === undefined) return;
    const known = new Set(this.#coming.map(({ slot }) => slot));
    const { lost: all, unconfirmed } = this.#given.answer(this.#map, from, body);
    this.#unconfirmed = unconfirmed;
    const lost = all.filter(({ slot }) => !known.has(slot));
    if (lost.length === 0) return;
    this.#coming = [...this.#coming, ...lost];
    this.#nextStepMs = Math.min(this.#nextStepMs, nowMs);
  }

  // Source side

  /** Handles a target leader's request to freeze slots, which it sends once its members have nearly all of their data. */
  #receiveWanted(from: NodeId, body: Buffer): void {
    const reader = new ByteReader(body);
    const group = reader.varint();
    const wanted = readSlotMoves(reader);
    const { slotTable } = this.#machine;
    const leaving = wanted.filter((moved) => slotTable.isLeaving(moved));
    if (leaving.length > 0) {
      this.#give(leaving, (answer) => this.#host.toNode(from, group, MESSAGE.slotsGiven, answer));
      return;
    }
    if (!this.#mayGive()) return;
    const slots = wanted.filter(
      ({ slot, move }) => slotTable.slots.owns(slot) && slotTable.moveOf(slot) < move,
    );
    if (slots.length > 0 && this.#propose(encodeFreeze(slots))) this.#asked = { node: from, group, slots };
  }

  /** Returns whether slots that are not frozen yet may be handed over. */
  #mayGive(): boolean {
    const map = this.#host.map();
    return map !== undefined && (!this.#host.order.isFirst(map) || map.movesPausedSince === undefined);
  }

  #give(slots: readonly SlotMove[], send: (body: Buffer) => void): void {
    if (!this.#witnesses.isSettled) return;
    const frozen = slots.filter((moved) => this.#machine.slotTable.isLeaving(moved));
    if (frozen.length === 0) return;
    const { appliedIndex: index } = this.#replica;
    const freeze = { from: this.#group, index, term: this.#replica.termOf(index) };
    send(this.#machine.slotMoves.encodeAdoptFetched(frozen, freeze));
  }

  /** Offers frozen slots again to their target group according to the map. */
  #offerAgain(map: ClusterMap, nowMs: number): void {
    const leaving = this.#machine.slotTable.leaving();
    this.#nextOfferMs = nowMs + OFFER_MS;
    const receiverOf = (moved: SlotMove): number | undefined => movementOf(map, moved)?.to;
    const to = leaving.map(receiverOf).find((group) => group !== undefined);
    if (to === undefined) return;
    this.#give(leaving.filter((moved) => receiverOf(moved) === to).slice(0, LIMITS.maxMovingSlots), (body) =>
      this.#host.toLeader(to, MESSAGE.slotsGiven, body),
    );
  }

  /** Forgets the slots that have arrived at their new owner according to the map. */
  #forget(map: ClusterMap, nowMs: number): void {
    const arrived = this.#machine.slotTable
      .leaving()
      .filter((moved) => map.epoch >= moved.move && movementOf(map, moved) === undefined);
    if (arrived.length === 0) return;
    this.#nextForgetMs = nowMs + REPEAT_MS;
    const forgotten = this.#given === undefined ? arrived : this.#given.ask(map, arrived);
    if (forgotten.length > 0) this.#propose(encodeForget(forgotten));
  }
}

/** Finds a migration in the map. Returns undefined if it has ended. */
function movementOf({ moves }: ClusterMap, { slot, move }: SlotMove): SlotMovement | undefined {
  return moves?.find(({ first, last, movement }) => movement === move && slot >= first && slot <= last);
}

function rangesOf(slots: readonly SlotMove[]): ArrivedSlots[] {
  const ranges: { first: number; last: number; movement: number }[] = [];
  for (const { slot, move } of slots) {
    const last = ranges.at(-1);
    if (last !== undefined && last.last === slot - 1 && last.movement === move) last.last = slot;
    else ranges.push({ first: slot, last: slot, movement: move });
  }
  return ranges;
}
