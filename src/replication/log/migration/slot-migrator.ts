/**
 * Migrates slots as the cluster map plans it. This part runs on the leader of each group. It imports the slots that this group is
 * to have, and hands over the slots that other groups request.
 *
 * The steps of a migration:
 * - the target's members fetch the slots (`slot-importer.ts`), while the source keeps serving them;
 * - when most members have nearly all data, the source freezes the slots in its log, and rejects requests for them from then on;
 * - the source sends the slots' metadata, and the target's members fetch the rest;
 * - when most members have everything on disk, the target imports the slots in its log;
 * - the target reports to group 0, the map names the new owner, and the source forgets the slots in its log.
 *
 * No records are in the logs. So a slot can be of any size, and only recent changes are left to fetch while requests wait.
 *
 * A group does this in each of its logs, one after the other (`migration-order.ts`). The map and the logs determine the next step at
 * any time. So a new leader can continue, and steps can be repeated without harm.
 *
 * Invariants:
 * - a group imports a slot only when its leader and most members with data have all of it on disk, and keep up with the
 *   log. A member that lacks it then fetches it from its own group;
 * - a leader sends and reports only what the next leader is certain to know (`isSettled`);
 * - while migrations are paused, no group requests slots, and no slot is frozen. Slots that are already frozen still arrive,
 *   because requests wait for them.
 *
 * Where operators appoint the leaders, slots are forgotten later (`migrated-slots.ts`).
 */
import { ByteReader, ByteWriter, DecodeError } from '../../../base/encoding/bytes.js';
import { decode, encode } from '../../../base/encoding/codec.js';
import { LIMITS } from '../../../base/limits.js';
import { findActiveMoves } from '../../../cluster/active-slots.js';
import { loggedReplications } from '../../../cluster/logs.js';
import type { ClusterMap, SlotMigration } from '../../../cluster/map.js';
import type { ArrivedSlots } from '../../../cluster/map-change.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { GroupStateMachine } from '../../../store/machine/group-state-machine.js';
import {
  encodeDrop,
  encodeForget,
  encodeFreeze,
  type Freeze,
  readMigratingSlots,
  readSlotImport,
  writeMigratingSlots,
} from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import { type IncomingSlot, MigratedSlots, mayLoseFreeze } from './migrated-slots.js';
import {
  PROGRESS,
  SLOT_FETCH_ORDER,
  SLOT_REPORT,
  type SlotFetchOrder,
  type SlotImportProgress,
} from './slot-import-codec.js';
import type { SlotWitnesses } from './slot-witnesses.js';
import type { SlotMigratorHost } from './types.js';

/** Kinds of messages about moving slots, between the leaders of two groups or between a leader and its members. */
export const SLOT_MIGRATION_KINDS: readonly MessageKind[] = [
  MESSAGE.slotsRequest,
  MESSAGE.slotsReply,
  MESSAGE.keptSlotsRequest,
  MESSAGE.keptSlots,
  MESSAGE.incomingSlots,
  MESSAGE.slotsHeld,
];

/** The source group's metadata for slots that it has frozen: everything except their records. */
interface Offer {
  /** The entry with which this group imports them. */
  readonly entry: Buffer;
  readonly slots: readonly IncomingSlot[];
  readonly freeze: Freeze;
}

/** Time after which a request, a proposal or a report is repeated. */
const REPEAT_MS = 300;
/** Time after which frozen slots are offered without a request: the plan may have changed, or migrations may be paused. */
const OFFER_MS = 1000;
/** Interval at which a leader looks for slots that an earlier leader has migrated away. */
const CHECK_INTERVAL_MS = 1000;
/** Pause between two batches. It gives requests to all groups a moment in which every slot is where the map says. */
const PAUSE_MS = 60;
/** The longest time for which ready slots wait for the others of their batch, which may be large. */
const WAIT_MS = 500;

export class SlotMigrator {
  readonly #replica: SlotReplica;
  readonly #witnesses: SlotWitnesses;
  readonly #group: number;
  readonly #machine: GroupStateMachine;
  readonly #host: SlotMigratorHost;
  #map: ClusterMap | undefined;
  /** Slots that should come here according to the map and have not been reported as arrived, or were lost here. */
  #incoming: readonly IncomingSlot[] = [];
  #nextStepMs = 0;
  /** The target leader that gets a response once these slots are frozen. */
  #freezeRequest:
    | { readonly node: NodeId; readonly group: number; readonly slots: readonly MigratingSlot[] }
    | undefined;
  #nextForgetMs = 0;
  #nextOfferMs = 0;
  #nextCheckMs = 0;
  #nextArrivalMs = 0;
  readonly #migrated: MigratedSlots | undefined;
  /** The slots that members are fetching now. */
  #order: SlotFetchOrder | undefined;
  #offer: Offer | undefined;
  /** The applied index when enough members first had all of the offered slots. */
  #heldAtIndex: number | undefined;
  /** When the source is asked to confirm the freeze of the offer. */
  #nextConfirmMs = 0;
  /** The slots of the last import that this leader has proposed. */
  #proposed: readonly MigratingSlot[] = [];
  /** Imported slots that the source group keeps until all members here have them. */
  #unconfirmed: readonly MigratingSlot[] = [];
  /** What members have reported of each slot. */
  readonly #reports = new Map<NodeId, ReadonlyMap<number, SlotImportProgress>>();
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
    if (witnesses.hasManualFailover)
      this.#migrated = new MigratedSlots({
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
    if (this.#incoming.length + this.#unconfirmed.length > 0 && nowMs >= this.#nextStepMs)
      this.#step(map, nowMs);
    if (this.#incoming.length > 0) this.#advance(map, nowMs);
    this.#endArrival(nowMs);
    if (this.#migrated !== undefined && nowMs >= this.#nextCheckMs) {
      this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
      const overlooked = this.#migrated.overlooked(map);
      if (overlooked.length > 0) this.#propose(encodeFreeze(overlooked));
    }
    if (!this.#machine.slotTable.hasLeaving) this.#nextOfferMs = nowMs + OFFER_MS;
    else {
      if (nowMs >= this.#nextForgetMs) this.#forget(map, nowMs);
      if (nowMs >= this.#nextOfferMs) this.#offerAgain(map, nowMs);
    }
  }

  /** Called while this node does not lead. */
  reset(): void {
    this.#order = undefined;
    this.#offer = undefined;
    this.#heldAtIndex = undefined;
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
    if (kind === MESSAGE.slotsRequest) this.#receiveFreezeRequest(from, body);
    else if (kind === MESSAGE.slotsReply) this.#receiveOffer(body, nowMs);
    else if (kind === MESSAGE.slotsHeld) this.#receiveReport(from, body, nowMs);
    else if (kind === MESSAGE.keptSlotsRequest) this.#receiveConfirmationRequest(from, body, nowMs);
    else this.#propose(encodeForget(readMigratingSlots(new ByteReader(body))));
  }

  /** Called when an entry about slots has been applied. */
  applied(isLeading: boolean): void {
    const freezeRequest = this.#freezeRequest;
    if (!isLeading) {
      this.#freezeRequest = undefined;
      return;
    }
    const { slotTable } = this.#machine;
    // Entries about other slots may be applied before the one that freezes these.
    if (freezeRequest?.slots.every(({ slot, move }) => slotTable.getLatestMigration(slot) >= move) === true) {
      this.#freezeRequest = undefined;
      this.#sendOffer(freezeRequest.slots, (body) =>
        this.#host.toNode(freezeRequest.node, freezeRequest.group, MESSAGE.slotsReply, body),
      );
    }
    this.#nextArrivalMs = 0;
    // Arrived slots are reported at once.
    if (!this.#incoming.some((slot) => this.#hasArrived(slot))) return;
    this.#nextStepMs = 0;
    this.#busyUntilMs = 0;
  }

  // Target side

  #follow(map: ClusterMap, nowMs: number): void {
    const hadSome = this.#incoming.length > 0;
    this.#map = map;
    const moves = map.moves?.filter(({ to }) => to === this.#group) ?? [];
    const active = moves.length === 0 ? [] : [...findActiveMoves({ ...map, moves })];
    this.#incoming = active.map(([slot, { movement, from }]) => ({ slot, move: movement, from }));
    this.#busyUntilMs = 0;
    this.#nextStepMs = nowMs;
    if (hadSome && this.#host.order.isFirst(map)) this.#pauseUntilMs = nowMs + PAUSE_MS;
  }

  #hasArrived({ slot, move }: MigratingSlot): boolean {
    return this.#machine.slotTable.getLatestMigration(slot) >= move;
  }

  #step(map: ClusterMap, nowMs: number): void {
    const { order } = this.#host;
    const { slotTable } = this.#machine;
    this.#nextStepMs = nowMs + REPEAT_MS;
    // The map already names this group as the owner of slots that came a second time.
    this.#incoming = this.#incoming.filter(
      (slot) => map.slotOwners[slot.slot] !== this.#group || !this.#hasArrived(slot),
    );
    const arrived = this.#incoming.filter((slot) => this.#hasArrived(slot));
    if (arrived.length > 0) {
      if (order.isLast(map) && this.#witnesses.isSettled) this.#reportArrived(map, arrived);
      return;
    }
    if (this.#offer?.slots.some((slot) => !slotTable.mayImport(slot)) === true) {
      this.#offer = undefined;
      this.#heldAtIndex = undefined;
    }
    // Slots that the previous log has imported go first, because requests are waiting for them. Members can fetch the others
    // meanwhile.
    const eligible = order.selectEligible(map, this.#group, this.#incoming);
    this.#sendFetchOrder(this.#mayBegin(map, nowMs) ? [...new Set([...eligible, ...this.#incoming])] : []);
  }

  #reportArrived(map: ClusterMap, arrived: readonly MigratingSlot[]): void {
    const committed = this.#host.order.committedEarlier(map, this.#group, arrived);
    if (committed.length > 0) this.#host.report(toRanges(committed), loggedReplications(map));
  }

  /** Returns whether slots may start to migrate. */
  #mayBegin(map: ClusterMap, nowMs: number): boolean {
    const { order, rounds } = this.#host;
    return !order.isFirst(map) || (map.movesPausedSince === undefined && rounds.mayBegin(map, nowMs));
  }

  /** Tells the members to fetch the offered slots, and up to `LIMITS.maxMigratingSlots` of the next ones. */
  #sendFetchOrder(next: readonly IncomingSlot[]): void {
    const offer = this.#offer;
    const from = offer?.freeze.from ?? next[0]?.from ?? 0;
    if (from === 0 && this.#unconfirmed.length === 0) return;
    const offered = new Set(offer?.slots.map(({ slot }) => slot));
    const slots = [
      ...(offer?.slots ?? []).map(({ slot, move }) => ({ slot, move, isFrozen: true })),
      ...next
        .filter((incoming) => incoming.from === from && !offered.has(incoming.slot))
        .slice(0, LIMITS.maxMigratingSlots)
        .map(({ slot, move }) => ({ slot, move, isFrozen: false })),
      // Their freeze is the one in the entry that imported them, not that of the offer.
      ...this.#unconfirmed.map(({ slot, move }) => ({ slot, move, isFrozen: false })),
    ];
    this.#order = { freeze: offer?.freeze ?? { from, index: 0, term: 0 }, slots };
    const body = encode(SLOT_FETCH_ORDER, this.#order);
    for (const node of this.#members) this.#host.toNode(node, this.#group, MESSAGE.incomingSlots, body);
  }

  /** Takes the next step once the members have made enough progress. */
  #advance(map: ClusterMap, nowMs: number): void {
    const order = this.#order;
    if (order === undefined || nowMs < this.#busyUntilMs) return;
    const offer = this.#offer;
    if (offer !== undefined) {
      this.#proposeImport(map, offer, nowMs);
      return;
    }
    const isPausing = nowMs < this.#pauseUntilMs || this.#incoming.some((slot) => this.#hasArrived(slot));
    if (isPausing || !this.#mayBegin(map, nowMs)) return;
    const open = order.slots.filter((slot) => this.#machine.slotTable.mayImport(slot));
    const eligible = this.#host.order
      .selectEligible(map, this.#group, open)
      .slice(0, LIMITS.maxMigratingSlots);
    const ready = eligible.filter((slot) => this.#isHeld(slot, PROGRESS.nearlyAll));
    if (ready.length === 0) return;
    this.#readySinceMs ??= nowMs;
    if (ready.length < eligible.length && nowMs - this.#readySinceMs < WAIT_MS) return;
    this.#readySinceMs = undefined;
    this.#busyUntilMs = nowMs + REPEAT_MS;
    this.#requestFreeze(order.freeze.from, ready);
  }

  #requestFreeze(source: number, slots: readonly MigratingSlot[]): void {
    const writer = new ByteWriter(256);
    writer.varint(this.#group);
    writeMigratingSlots(writer, slots);
    this.#host.toLeader(source, MESSAGE.slotsRequest, writer.take());
  }

  /** Proposes the import once enough members have the offered slots. */
  #proposeImport(map: ClusterMap, { entry, slots, freeze }: Offer, nowMs: number): void {
    const isReady = (moved: MigratingSlot): boolean =>
      this.#isHeld(moved, PROGRESS.all) && !this.#machine.incomingSlots.isOutdated(moved.slot, freeze.term);
    this.#heldAtIndex = slots.every(isReady) ? (this.#heldAtIndex ?? this.#replica.appliedIndex) : undefined;
    if (this.#heldAtIndex !== undefined) {
      if (!this.#doHoldersKeepUp(slots, this.#heldAtIndex) || !this.#propose(entry)) return;
      this.#offer = undefined;
      this.#heldAtIndex = undefined;
      this.#proposed = mayLoseFreeze(map, freeze.from) ? slots : [];
      this.#busyUntilMs = nowMs + REPEAT_MS;
      this.#nextStepMs = this.#busyUntilMs;
    } else if (nowMs >= this.#nextConfirmMs && mayLoseFreeze(map, freeze.from)) {
      // A primary that lacks the freeze would never complete the transfers.
      this.#nextConfirmMs = nowMs + OFFER_MS;
      this.#requestFreeze(freeze.from, slots);
    }
  }

  /**
   * Returns whether enough of the members with these slots have the log up to this index. One that is far behind would need a
   * snapshot, and lose its copy if the next leader lacked the slots. Where operators appoint the leader, the source keeps its copy
   * instead.
   */
  #doHoldersKeepUp(slots: readonly MigratingSlot[], index: number): boolean {
    if (this.#witnesses.hasManualFailover) return true;
    const current = [...this.#reports.keys()].filter((node) => this.#replica.hasLogUpTo(node, index));
    return slots.every((moved) => this.#isHeld(moved, PROGRESS.all, current));
  }

  #isHeld(moved: MigratingSlot, least: number, among = [...this.#reports.keys()]): boolean {
    return this.#replica.keepsSafe(new Set(among.filter((node) => this.#hasReported(node, moved, least))));
  }

  #hasReported(node: NodeId, { slot, move }: MigratingSlot, least: number): boolean {
    const report = this.#reports.get(node)?.get(slot);
    return report?.move === move && report.progress >= least;
  }

  #receiveReport(from: NodeId, body: Buffer, nowMs: number): void {
    this.#reports.set(from, new Map(decode(SLOT_REPORT, body).map((report) => [report.slot, report])));
    if (this.#map !== undefined) this.#advance(this.#map, nowMs);
  }

  /** Handles the source group's offer, which carries the metadata of slots that it has frozen. */
  #receiveOffer(entry: Buffer, nowMs: number): void {
    const slotImport = readSlotImport(entry);
    if (slotImport === undefined) throw new DecodeError('an offer of slots is not an import entry');
    const { slotTable } = this.#machine;
    // A later freeze would make the members drop the records that the proposed import needs.
    if (this.#proposed.some((moved) => slotTable.getLatestMigration(moved.slot) < moved.move)) return;
    const wanted = new Map(this.#incoming.map((incoming) => [incoming.slot, incoming]));
    const slots = slotImport.slots.flatMap((moved) => {
      const incoming = wanted.get(moved.slot);
      return incoming?.move === moved.move && slotTable.mayImport(moved) ? [incoming] : [];
    });
    if (slots.length === 0) return;
    const ownEntry = this.#machine.migrationApplier.withoutKnownScripts(entry);
    this.#offer = { entry: ownEntry, slots, freeze: slotImport.freeze };
    this.#nextConfirmMs = nowMs + OFFER_MS;
    this.#busyUntilMs = 0;
    this.#nextStepMs = nowMs;
    if (this.#map !== undefined) this.#step(this.#map, nowMs);
  }

  /** Handles the source group's request to confirm that these slots are safe here. */
  #receiveConfirmationRequest(from: NodeId, body: Buffer, nowMs: number): void {
    if (this.#migrated === undefined || this.#map === undefined) return;
    const known = new Set(this.#incoming.map(({ slot }) => slot));
    const { lost: all, unconfirmed } = this.#migrated.handleConfirmationRequest(this.#map, from, body);
    this.#unconfirmed = unconfirmed;
    const lost = all.filter(({ slot }) => !known.has(slot));
    if (lost.length === 0) return;
    this.#incoming = [...this.#incoming, ...lost];
    this.#nextStepMs = Math.min(this.#nextStepMs, nowMs);
  }

  // Source side

  /** Handles a target leader's request to freeze slots, which it sends once its members have nearly all of their data. */
  #receiveFreezeRequest(from: NodeId, body: Buffer): void {
    const reader = new ByteReader(body);
    const group = reader.varint();
    const wanted = readMigratingSlots(reader);
    const { slotTable } = this.#machine;
    const leaving = wanted.filter((moved) => slotTable.isLeaving(moved));
    if (leaving.length > 0) {
      this.#sendOffer(leaving, (offer) => this.#host.toNode(from, group, MESSAGE.slotsReply, offer));
      return;
    }
    if (!this.#maySend()) return;
    const slots = wanted.filter(
      ({ slot, move }) => slotTable.slots.owns(slot) && slotTable.getLatestMigration(slot) < move,
    );
    if (slots.length > 0 && this.#propose(encodeFreeze(slots)))
      this.#freezeRequest = { node: from, group, slots };
  }

  /** Returns whether slots that are not frozen yet may be handed over. */
  #maySend(): boolean {
    const map = this.#host.map();
    return map !== undefined && (!this.#host.order.isFirst(map) || map.movesPausedSince === undefined);
  }

  #sendOffer(slots: readonly MigratingSlot[], send: (body: Buffer) => void): void {
    if (!this.#witnesses.isSettled) return;
    const frozen = slots.filter((moved) => this.#machine.slotTable.isLeaving(moved));
    if (frozen.length === 0) return;
    const { appliedIndex: index } = this.#replica;
    const freeze = { from: this.#group, index, term: this.#replica.getTerm(index) };
    send(this.#machine.migrationApplier.encodeImportFetched(frozen, freeze));
  }

  /** Offers frozen slots again to their target group according to the map. */
  #offerAgain(map: ClusterMap, nowMs: number): void {
    const leaving = this.#machine.slotTable.leaving();
    this.#nextOfferMs = nowMs + OFFER_MS;
    const getTargetGroup = (moved: MigratingSlot): number | undefined => findMigration(map, moved)?.to;
    const to = leaving.map(getTargetGroup).find((group) => group !== undefined);
    if (to === undefined) return;
    this.#sendOffer(
      leaving.filter((moved) => getTargetGroup(moved) === to).slice(0, LIMITS.maxMigratingSlots),
      (body) => this.#host.toLeader(to, MESSAGE.slotsReply, body),
    );
  }

  /** Forgets the slots that have arrived at their new owner according to the map. */
  #forget(map: ClusterMap, nowMs: number): void {
    const arrived = this.#machine.slotTable
      .leaving()
      .filter((moved) => map.epoch >= moved.move && findMigration(map, moved) === undefined);
    if (arrived.length === 0) return;
    this.#nextForgetMs = nowMs + REPEAT_MS;
    const forgotten =
      this.#migrated === undefined ? arrived : this.#migrated.requestConfirmation(map, arrived);
    if (forgotten.length > 0) this.#propose(encodeForget(forgotten));
  }
}

/** Finds a migration in the map. Returns undefined if it has ended. */
function findMigration({ moves }: ClusterMap, { slot, move }: MigratingSlot): SlotMigration | undefined {
  return moves?.find(({ first, last, movement }) => movement === move && slot >= first && slot <= last);
}

function toRanges(slots: readonly MigratingSlot[]): ArrivedSlots[] {
  const ranges: { first: number; last: number; movement: number }[] = [];
  for (const { slot, move } of slots) {
    const last = ranges.at(-1);
    if (last !== undefined && last.last === slot - 1 && last.movement === move) last.last = slot;
    else ranges.push({ first: slot, last: slot, movement: move });
  }
  return ranges;
}
