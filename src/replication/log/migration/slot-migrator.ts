/**
 * Migrates slots as the cluster map plans it. This part runs on the leader of each group. It imports the slots that this group is
 * to have, and hands over the slots that other groups request (`slot-exporter.ts`).
 *
 * The steps of a migration:
 * - the target's members fetch the slots (`slot-importer.ts`), while the source keeps serving them;
 * - when the members have nearly all data, the source freezes the slots in its log, and rejects requests for them from then on;
 * - the source sends the slots' metadata, and the target's members fetch the rest;
 * - when most members have everything on disk, the target imports the slots in its log;
 * - the target reports to group 0, and the map names the new owner;
 * - when all members have the slots (`slot-confirmations.ts`), the source forgets them in its log.
 *
 * No records are in the logs. So a slot can be of any size, and only recent changes are left to fetch while requests wait.
 *
 * A group does this in each of its logs, one after the other (`migration-order.ts`). The map and the logs determine the next step at
 * any time. So a new leader can continue, and steps can be repeated without harm.
 *
 * Invariants:
 * - a group imports a slot only when its leader and most members with data have all of it on disk. The log of a member
 *   that lacks it waits (`import-wait.ts`). Where log replicas make a majority, or failover is manual, a member that keeps requests
 *   waiting counts as absent;
 * - a leader sends and reports only what the next leader is certain to know (`isSettled`);
 * - after its response to a fence (`offer-fence.ts`), a leader imports no offer of the source's earlier primaries;
 * - while migrations are paused, no group requests slots, and no slot is frozen. Slots that are already frozen still arrive,
 *   because requests wait for them.
 */
import { ByteWriter, DecodeError } from '../../../base/encoding/bytes.js';
import { decode, encode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { getLevel } from '../../../base/levels.js';
import { LIMITS } from '../../../base/limits.js';
import { decodeSlots, findActiveMoves } from '../../../cluster/active-slots.js';
import { loggedReplications } from '../../../cluster/logs.js';
import type { ClusterMap } from '../../../cluster/map.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { isLaterAppointment } from '../../../protocol/primary/appointment.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import {
  encodeDrop,
  type Freeze,
  readSlotImport,
  writeMigratingSlots,
} from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { UnsentSlots } from '../set-aside/unsent-slots.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import { type IncomingSlot, MigratedSlots, mayLoseFreeze } from './migrated-slots.js';
import { toRanges, toSlots } from './migration-ranges.js';
import { decodeFenceMessage, encodeFenceMessage, type FenceMessage } from './offer-fence.js';
import { OFFER_MS, SlotExporter } from './slot-exporter.js';
import {
  PROGRESS,
  SLOT_FETCH_ORDER,
  SLOT_REPORT,
  type SlotFetchOrder,
  type SlotImportProgress,
} from './slot-import-codec.js';
import type { SlotWitnesses } from './slot-witnesses.js';
import type { SlotMigratorHost } from './types.js';

type MigratorReplica = Pick<
  SlotReplica<MigrationMachine>,
  | 'group'
  | 'host'
  | 'machine'
  | 'appliedIndex'
  | 'isReady'
  | 'olderCopies'
  | 'mayDiverge'
  | 'getTerm'
  | 'otherMembers'
  | 'keepsSafe'
  | 'hasLogUpTo'
  | 'proposeSlots'
>;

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
  /** Whether a later primary of the source may serve the slots, so that it has to freeze them again. */
  isRevoked: boolean;
}

/** Time after which a request, a proposal or a report is repeated. */
const REPEAT_MS = 300;
/** Ends a request for a freeze, and tells a source of Quoin 0.9 that this node responds to fences. */
const SUPPORTS_FENCES = 1;
/** Pause between two batches. It gives requests to all groups a moment in which every slot is where the map says. */
const PAUSE_MS = 60;
/** The longest time for which ready slots wait for the others of their batch, which may be large. */
const WAIT_MS = 500;
/** The longest time for which a freeze waits for connected members beyond the needed ones. */
const MEMBERS_WAIT_MS = 5000;
/** The same for the requests to frozen slots, in election timeouts. A member whose disk hangs stays connected. */
const FROZEN_WAIT_ELECTION_TIMEOUTS = 2;

export class SlotMigrator {
  readonly #replica: MigratorReplica;
  readonly #witnesses: SlotWitnesses;
  readonly #group: number;
  readonly #machine: MigrationMachine;
  readonly #host: SlotMigratorHost;
  #map: ClusterMap | undefined;
  /** Slots that should come here according to the map and have not been reported as arrived, or were lost here. */
  #incoming: readonly IncomingSlot[] = [];
  #nextStepMs = 0;
  /** A flag for each slot that is frozen without being copied first (`empty-slots.ts`). */
  #empty = decodeSlots();
  #nextArrivalMs = 0;
  readonly #migrated: MigratedSlots;
  /** The migration of each slot whose import is in a checkpoint. The cut of a damaged log can undo any other import. */
  readonly #checkpointed = new Map<number, number>();
  #isCheckpointing = false;
  readonly exporter: SlotExporter;
  /** The slots that members are fetching now. */
  #order: SlotFetchOrder | undefined;
  #offer: Offer | undefined;
  /** Since when requests have been waiting for this log to import slots. */
  #frozenSinceMs: number | undefined;
  /** When the source is asked to confirm the freeze of the offer. */
  #nextConfirmMs = 0;
  /** The slots of the last import that this leader has proposed. */
  #proposed: readonly MigratingSlot[] = [];
  /** Imported slots that the source group keeps until all members here have them. */
  #unconfirmed: readonly MigratingSlot[] = [];
  /** What members have reported of each slot. */
  readonly #reports = new Map<MemberId, ReadonlyMap<number, SlotImportProgress>>();
  /** Members that were not ready for the last freeze. The next one does not wait for them. */
  #lateMembers: readonly NodeId[] = [];
  /** Replicas of a manual shard that have kept requests waiting, each with a log index at which it shows that its disk works. */
  readonly #overdueMembers = new Map<NodeId, number>();
  /** When the first of the ordered slots was ready. */
  #readySinceMs: number | undefined;
  /** Until this time a request or a proposal counts as in flight. */
  #busyUntilMs = 0;
  /** No slot is frozen before this time. */
  #pauseUntilMs = 0;

  constructor(replica: MigratorReplica, witnesses: SlotWitnesses, unsent: UnsentSlots) {
    this.#replica = replica;
    this.#witnesses = witnesses;
    const { group, machine, host } = replica;
    this.#group = group;
    this.#machine = machine;
    this.#host = host.slots;
    this.#migrated = new MigratedSlots({
      group,
      table: machine.slotTable,
      host: host.slots,
      isHeldByAll: (moved) =>
        this.#checkpointed.get(moved.slot) === moved.move &&
        witnesses.isHeldByAll &&
        this.#members.every((node) => this.#hasReported(node, moved, PROGRESS.all)),
    });
    this.exporter = new SlotExporter(replica, witnesses, this.#migrated, unsent);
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
    invariant(this.#replica.isReady, 'only a leader with a state continues migrations');
    const map = this.#host.map();
    // An earlier map would not make the source keep its copy. It is raised within moments (`services/levels/cluster-level.ts`).
    if (map === undefined || getLevel(map) < this.#replica.host.level.release.lowestLevel) return;
    if (map !== this.#map) this.#follow(map, nowMs);
    if (this.#incoming.length + this.#unconfirmed.length > 0 && nowMs >= this.#nextStepMs)
      this.#step(map, nowMs);
    if (this.#incoming.length > 0) this.#advance(map, nowMs);
    this.#endArrival(nowMs);
    this.exporter.lead(map, nowMs);
  }

  /** Called while this node does not lead. */
  reset(): void {
    if (this.#checkpointed.size > 0) this.#checkpointed.clear();
    this.#order = undefined;
    this.#dropOffer();
    this.#proposed = [];
    this.#unconfirmed = [];
    this.#reports.clear();
    this.#overdueMembers.clear();
  }

  #dropOffer(): void {
    this.#offer = undefined;
    this.#frozenSinceMs = undefined;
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
    const fence = kind === MESSAGE.keptSlotsRequest ? decodeFenceMessage(body) : undefined;
    if (fence?.target === this.#group) this.#receiveFence(from, fence);
    else if (fence !== undefined) this.exporter.receiveFenceResponse(from, fence);
    else if (kind === MESSAGE.slotsRequest) this.exporter.receiveFreezeRequest(from, body);
    else if (kind === MESSAGE.slotsReply) this.#receiveOffer(body, nowMs);
    else if (kind === MESSAGE.slotsHeld) this.#receiveReport(from, body, nowMs);
    else if (kind === MESSAGE.keptSlotsRequest) this.#receiveConfirmationRequest(from, body, nowMs);
    else this.exporter.receiveConfirmation(from, body);
  }

  /** Called when an entry about slots has been applied. */
  applied(isLeading: boolean): void {
    this.exporter.applied(isLeading);
    if (!isLeading) return;
    this.#nextArrivalMs = 0;
    // Arrived slots are reported at once.
    if (!this.#incoming.some((slot) => this.#hasArrived(slot))) return;
    this.#nextStepMs = 0;
    this.#busyUntilMs = 0;
    this.#frozenSinceMs = undefined;
  }

  #follow(map: ClusterMap, nowMs: number): void {
    const haveSomeArrived = this.#incoming.some(({ slot }) => map.slotOwners[slot] === this.#group);
    this.#map = map;
    this.#empty = decodeSlots(map.emptySlots);
    const moves = map.moves?.filter(({ to }) => to === this.#group) ?? [];
    const active = moves.length === 0 ? [] : [...findActiveMoves({ ...map, moves })];
    this.#incoming = active.map(([slot, { movement, from }]) => ({ slot, move: movement, from }));
    this.#busyUntilMs = 0;
    this.#nextStepMs = nowMs;
    if (haveSomeArrived && this.#host.order.isFirst(map)) this.#pauseUntilMs = nowMs + PAUSE_MS;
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
    if (this.#offer?.slots.some((slot) => !slotTable.mayImport(slot)) === true) this.#dropOffer();
    // Slots that the previous log has imported go first, because requests are waiting for them. Members can fetch the others
    // meanwhile.
    const eligible = order.selectEligible(map, this.#group, this.#incoming);
    const next = this.#mayBegin(map, nowMs) ? [...new Set([...eligible, ...this.#incoming])] : [];
    this.#sendFetchOrder(next.filter((incoming) => !this.#migrated.keepsForSource(map, incoming)));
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
        .filter(
          (incoming) =>
            incoming.from === from && !offered.has(incoming.slot) && this.#empty[incoming.slot] === 0,
        )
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
    const ready = this.#selectReady(map, order, nowMs);
    if (ready.length === 0) return;
    this.#busyUntilMs = nowMs + REPEAT_MS;
    this.#requestFreeze(order.freeze.from, ready);
  }

  /** Selects the slots that should be frozen now. */
  #selectReady(map: ClusterMap, order: SlotFetchOrder, nowMs: number): readonly MigratingSlot[] {
    const selectEligible = (slots: readonly MigratingSlot[]): readonly MigratingSlot[] =>
      this.#host.order.selectEligible(
        map,
        this.#group,
        slots.filter((slot) => this.#machine.slotTable.mayImport(slot)),
      );
    const empty = selectEligible(
      this.#incoming.filter(({ slot, from }) => from === order.freeze.from && this.#empty[slot] === 1),
    );
    if (empty.length > 0) return empty;
    const eligible = selectEligible(order.slots).slice(0, LIMITS.maxMigratingSlots);
    if (eligible.length > 0 && !this.#host.order.isFirst(map)) this.#frozenSinceMs ??= nowMs;
    const members = this.#members;
    const ready = eligible.filter((slot) => this.#areHeld([slot], members, PROGRESS.nearlyAll));
    if (ready.length === 0) return [];
    this.#readySinceMs ??= nowMs;
    const waitedMs = nowMs - this.#readySinceMs;
    if (ready.length < eligible.length && waitedMs < WAIT_MS) return [];
    // The log of a member that is late would wait at the import. In later logs requests are waiting already.
    const late = members.filter(
      (node) => !ready.every((moved) => this.#hasReported(node, moved, PROGRESS.nearlyAll)),
    );
    const isAwaited = (node: NodeId): boolean =>
      this.#isResponsive(node) && (this.#mayImportAlone || !this.#lateMembers.includes(node));
    if (this.#host.order.isFirst(map) && late.some(isAwaited) && waitedMs < MEMBERS_WAIT_MS) return [];
    this.#lateMembers = late;
    this.#readySinceMs = undefined;
    return ready;
  }

  #requestFreeze(source: number, slots: readonly MigratingSlot[]): void {
    invariant(slots.length > 0, 'a freeze is requested for at least one slot');
    const writer = new ByteWriter(256);
    writer.varint(this.#group);
    writeMigratingSlots(writer, slots);
    writer.u8(SUPPORTS_FENCES);
    this.#host.toLeader(source, MESSAGE.slotsRequest, writer.take());
  }

  /** Proposes the import once enough members have the offered slots. */
  #proposeImport(map: ClusterMap, { entry, slots, freeze, isRevoked }: Offer, nowMs: number): void {
    const { incomingSlots } = this.#machine;
    this.#frozenSinceMs ??= nowMs;
    const areReady =
      this.#areHeld(slots, this.#members) &&
      !slots.some(({ slot }) => incomingSlots.isOutdated(slot, freeze.term));
    // A successor that has not heard of the migration sends no fence.
    if (isRevoked || this.#isOfReplacedPrimary(freeze)) {
      this.#busyUntilMs = nowMs + REPEAT_MS;
      this.#requestFreeze(freeze.from, slots);
    } else if (areReady) {
      if (!this.#propose(entry)) return;
      invariant(
        slots.every((moved) => this.#hasReported(this.#replica.host.self, moved, PROGRESS.all)),
        'a leader imports only slots that it has on disk',
      );
      if (this.#mayImportAlone && this.#isOverdue)
        for (const node of this.#members)
          if (!this.#hasAll(node, slots)) this.#overdueMembers.set(node, this.#replica.appliedIndex + 1);
      this.#dropOffer();
      this.#proposed = mayLoseFreeze(map, freeze.from) ? slots : [];
      this.#busyUntilMs = nowMs + REPEAT_MS;
      this.#nextStepMs = this.#busyUntilMs;
    } else if (nowMs >= this.#nextConfirmMs && mayLoseFreeze(map, freeze.from)) {
      // A primary that lacks the freeze would never complete the transfers.
      this.#nextConfirmMs = nowMs + OFFER_MS;
      this.#requestFreeze(freeze.from, slots);
    }
  }

  /** Returns whether enough of these members have all of these slots. */
  #areHeld(slots: readonly MigratingSlot[], among: readonly NodeId[], least: number = PROGRESS.all): boolean {
    const holders = among.filter((node) => this.#hasAll(node, slots, least));
    const isAwaited = (node: NodeId): boolean => !holders.includes(node) && this.#isResponsive(node);
    // Before the freeze, `#selectReady` does the waiting for replicas.
    const waitsForNone = this.#mayImportAlone && (least < PROGRESS.all || !among.some(isAwaited));
    return this.#replica.keepsSafe(new Set(holders), { ignoresOthers: waitsForNone || this.#isOverdue });
  }

  #hasAll(node: NodeId, slots: readonly MigratingSlot[], least: number = PROGRESS.all): boolean {
    return slots.every((moved) => this.#hasReported(node, moved, least));
  }

  /** An appointed primary goes on without late replicas as it does without absent ones. */
  get #mayImportAlone(): boolean {
    return this.#witnesses.hasManualFailover;
  }

  #isResponsive(node: NodeId): boolean {
    const index = this.#overdueMembers.get(node);
    const isWriting = index === undefined || this.#replica.hasLogUpTo(node, index);
    return isWriting && this.#replica.host.peers.connected(node);
  }

  /** Whether requests have waited too long for late members. These can fetch the slots later, since the source keeps its copy. */
  get #isOverdue(): boolean {
    const { env, timing } = this.#replica.host;
    if (this.#frozenSinceMs === undefined) return false;
    const waitedMs = env.clock.monotonicMs() - this.#frozenSinceMs;
    return waitedMs >= FROZEN_WAIT_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
  }

  #hasReported(node: NodeId, { slot, move }: MigratingSlot, least: number): boolean {
    const report = this.#reports.get(this.#replica.host.memberIds.getMemberId(node))?.get(slot);
    return report?.move === move && report.progress >= least;
  }

  #receiveReport(from: NodeId, body: Buffer, nowMs: number): void {
    this.#reports.set(
      this.#replica.host.memberIds.getMemberId(from),
      new Map(decode(SLOT_REPORT, body).map((report) => [report.slot, report])),
    );
    if (this.#map !== undefined) this.#advance(this.#map, nowMs);
  }

  /** Handles the source group's offer, which carries the metadata of slots that it has frozen. */
  #receiveOffer(entry: Buffer, nowMs: number): void {
    const slotImport = readSlotImport(entry);
    if (slotImport === undefined) throw new DecodeError('an offer of slots is not an import entry');
    if (this.#isOfReplacedPrimary(slotImport.freeze)) return;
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
    this.#offer = { entry: ownEntry, slots, freeze: slotImport.freeze, isRevoked: false };
    this.#nextConfirmMs = nowMs + OFFER_MS;
    this.#busyUntilMs = 0;
    this.#nextStepMs = nowMs;
    if (this.#map !== undefined) this.#step(this.#map, nowMs);
  }

  #isOfReplacedPrimary({ from, term }: Freeze): boolean {
    const { host, mayDiverge } = this.#replica;
    return mayDiverge && isLaterAppointment(host.epochs?.find(from)?.epoch ?? 0, term);
  }

  /** Revokes the offer of an earlier primary of the source, and tells the new one which slots it must not serve. */
  #receiveFence(from: NodeId, request: FenceMessage): void {
    const { source, term } = request;
    const { epochs } = this.#replica.host;
    if (this.#offer?.freeze.from === source && this.#offer.freeze.term < term) this.#offer.isRevoked = true;
    // A replaced primary may repeat its offer after this node has restarted.
    if (epochs !== undefined && isLaterAppointment(term, epochs.findStored(source)?.epoch ?? 0)) return;
    const proposed = new Map(this.#proposed.map(({ slot, move }) => [slot, move]));
    const imported = request.slots
      .flatMap(toSlots)
      .filter((moved) => this.#hasArrived(moved) || proposed.get(moved.slot) === moved.move);
    const response = encodeFenceMessage({ ...request, slots: toRanges(imported) });
    this.#host.toNode(from, source, MESSAGE.keptSlotsRequest, response);
  }

  /** Handles the source group's request to confirm that these slots are safe here. */
  #receiveConfirmationRequest(from: NodeId, body: Buffer, nowMs: number): void {
    if (this.#map === undefined) return;
    const known = new Set(this.#incoming.map(({ slot }) => slot));
    const { lost: all, unconfirmed } = this.#migrated.handleConfirmationRequest(this.#map, from, body);
    this.#unconfirmed = unconfirmed;
    if (unconfirmed.some(({ slot, move }) => this.#checkpointed.get(slot) !== move))
      this.#checkpoint(unconfirmed);
    const lost = all.filter(({ slot }) => !known.has(slot));
    if (lost.length === 0) return;
    this.#incoming = [...this.#incoming, ...lost];
    this.#nextStepMs = Math.min(this.#nextStepMs, nowMs);
  }

  #checkpoint(imported: readonly MigratingSlot[]): void {
    if (this.#isCheckpointing) return;
    this.#isCheckpointing = true;
    const onDurable = (): void => {
      this.#isCheckpointing = false;
      for (const { slot, move } of imported) this.#checkpointed.set(slot, move);
    };
    // No peer could refill a shard's only member, so its mirror needs the slots too.
    this.#replica.host.checkpointer.request(onDurable, { includesMirror: this.#members.length < 2 });
  }
}
