/**
 * The source's side of a slot migration, on its leader (`slot-migrator.ts`): it freezes slots on request, offers them, and
 * forgets them.
 *
 * Invariants:
 * - only a freeze that the next leader is certain to know is offered;
 * - with manual failover, no slot is frozen on request until every member has stored the plan;
 * - a slot is forgotten only after it has arrived, and only when every member of the target has it. The map says
 *   so (`cluster/kept-moves.ts`), or in a sharded store the target's leader (`migrated-slots.ts`).
 */
import { ByteReader } from '../../../base/encoding/bytes.js';
import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { ClusterMap } from '../../../cluster/map.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import { encodeForget, encodeFreeze, readMigratingSlots } from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import type { UnsentSlots } from '../set-aside/unsent-slots.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import { asksTarget, type MigratedSlots } from './migrated-slots.js';
import { indexRanges } from './migration-ranges.js';
import { type FenceMessage, OfferFence } from './offer-fence.js';
import type { SlotWitnesses } from './slot-witnesses.js';

/** Time after which a request or a proposal is repeated. */
const REPEAT_MS = 300;
/** Time after which frozen slots are offered without a request: the plan may have changed, or migrations may be paused. */
export const OFFER_MS = 1000;
/** Interval at which a leader looks for slots that an earlier leader has migrated away. */
const CHECK_INTERVAL_MS = 1000;

type ExportingReplica = Pick<
  SlotReplica<MigrationMachine>,
  | 'group'
  | 'host'
  | 'machine'
  | 'appliedIndex'
  | 'getTerm'
  | 'proposeSlots'
  | 'isReady'
  | 'olderCopies'
  | 'mayDiverge'
>;

export class SlotExporter {
  readonly #replica: ExportingReplica;
  readonly #witnesses: SlotWitnesses;
  readonly #migrated: MigratedSlots;
  readonly #unsent: UnsentSlots;
  /** The target leader that gets a response once these slots are frozen. */
  #freezeRequest:
    | { readonly node: NodeId; readonly group: number; readonly slots: readonly MigratingSlot[] }
    | undefined;
  #fence: OfferFence | undefined;
  #nextForgetMs = 0;
  #nextOfferMs = 0;
  #nextCheckMs = 0;

  constructor(
    replica: ExportingReplica,
    witnesses: SlotWitnesses,
    migrated: MigratedSlots,
    unsent: UnsentSlots,
  ) {
    this.#replica = replica;
    this.#witnesses = witnesses;
    this.#migrated = migrated;
    this.#unsent = unsent;
  }

  get fence(): OfferFence | undefined {
    return this.#fence;
  }

  beginLeading(term: number, lastIndex: number): void {
    if (!this.#witnesses.hasManualFailover || !this.#replica.mayDiverge) return;
    this.#unsent.beginLeading(term, this.#replica.getTerm(lastIndex - 1));
    this.#fence = new OfferFence(this.#replica, this.#witnesses, this.#migrated, term);
  }

  lead(map: ClusterMap, nowMs: number): void {
    if (this.#fence?.advance(map, nowMs) === true) this.#fence = undefined;
    if (this.#witnesses.hasManualFailover && nowMs >= this.#nextCheckMs) {
      this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
      const overlooked = this.#migrated.overlooked(map);
      if (overlooked.length > 0) this.#replica.proposeSlots(encodeFreeze(overlooked));
    }
    if (!this.#replica.machine.slotTable.hasLeaving) this.#nextOfferMs = nowMs + OFFER_MS;
    else {
      if (nowMs >= this.#nextForgetMs) this.#forget(map, nowMs);
      if (nowMs >= this.#nextOfferMs) this.#offerAgain(map, nowMs);
    }
  }

  /** Called when an entry about slots has been applied. */
  applied(isLeading: boolean): void {
    if (!isLeading) this.#freezeRequest = undefined;
    const request = this.#freezeRequest;
    const { machine, host } = this.#replica;
    // Entries about other slots may be applied before the one that freezes these.
    if (request?.slots.every(({ slot, move }) => machine.slotTable.getLatestMigration(slot) >= move) !== true)
      return;
    this.#freezeRequest = undefined;
    this.#sendOffer(request.slots, (body) =>
      host.slots.toNode(request.node, request.group, MESSAGE.slotsReply, body),
    );
  }

  receiveFenceResponse(from: NodeId, response: FenceMessage): void {
    this.#unsent.noteTargetPrimary(from);
    this.#fence?.receiveResponse(response);
  }

  /** Handles a target leader's request to freeze slots, which it sends once its members have nearly all of their data. */
  receiveFreezeRequest(from: NodeId, body: Buffer): void {
    this.#unsent.noteTargetPrimary(from);
    const reader = new ByteReader(body);
    const group = reader.varint();
    const wanted = readMigratingSlots(reader);
    const { machine, host } = this.#replica;
    const { slotTable } = machine;
    const leaving = wanted.filter((moved) => slotTable.isLeaving(moved));
    if (leaving.length > 0) {
      this.#sendOffer(leaving, (offer) => host.slots.toNode(from, group, MESSAGE.slotsReply, offer));
      return;
    }
    const map = host.slots.map();
    if (map === undefined || !this.#mayFreeze(map, group)) return;
    const slots = wanted.filter(
      ({ slot, move }) =>
        slotTable.slots.owns(slot) &&
        slotTable.getLatestMigration(slot) < move &&
        this.#replica.olderCopies.mayMigrate(slot),
    );
    if (slots.length === 0 || !this.#replica.proposeSlots(encodeFreeze(slots))) return;
    this.#unsent.release(slots);
    this.#freezeRequest = { node: from, group, slots };
  }

  /** Only the first log can wait, because requests for a slot that it has frozen wait for the later logs. */
  #mayFreeze(map: ClusterMap, target: number): boolean {
    const { group, host } = this.#replica;
    if (!host.slots.order.isFirst(map)) return true;
    return map.movesPausedSince === undefined && host.slots.mayMigrate(map, group, target);
  }

  /** Handles a target leader's confirmation that all its members have these slots. */
  receiveConfirmation(from: NodeId, body: Buffer): void {
    this.#unsent.noteTargetPrimary(from);
    this.#proposeForget(readMigratingSlots(new ByteReader(body)));
  }

  #sendOffer(slots: readonly MigratingSlot[], send: (body: Buffer) => void): void {
    const { group, machine, appliedIndex: index, isReady } = this.#replica;
    if (!isReady || !this.#witnesses.isSettled) return;
    const frozen = slots.filter((moved) => machine.slotTable.isLeaving(moved));
    if (frozen.length === 0) return;
    invariant(index > 0, 'an offer names the entry as of which its slots are frozen');
    const freeze = { from: group, index, term: this.#replica.getTerm(index) };
    send(machine.migrationApplier.encodeImportFetched(frozen, freeze));
  }

  /** Offers frozen slots again to their target group according to the map. */
  #offerAgain(map: ClusterMap, nowMs: number): void {
    const { group, machine, host } = this.#replica;
    this.#nextOfferMs = nowMs + OFFER_MS;
    const leaving = machine.slotTable.leaving();
    const findMigration = indexRanges(map.moves?.filter(({ from }) => from === group) ?? []);
    const to = leaving.map(findMigration).find((migration) => migration !== undefined)?.to;
    if (to === undefined) return;
    const limit =
      LIMITS.maxMigratingSlots + (map.emptySlots === undefined ? 0 : LIMITS.maxEmptyMigratingSlots);
    this.#sendOffer(leaving.filter((moved) => findMigration(moved)?.to === to).slice(0, limit), (body) =>
      host.slots.toLeader(to, MESSAGE.slotsReply, body),
    );
  }

  #forget(map: ClusterMap, nowMs: number): void {
    const { group, machine } = this.#replica;
    const { moves = [], keptMoves = [], epoch } = map;
    this.#nextForgetMs = nowMs + REPEAT_MS;
    const findMigration = indexRanges([...moves, ...keptMoves].filter(({ from }) => from === group));
    const ended = machine.slotTable
      .leaving()
      .filter((moved) => epoch >= moved.move && findMigration(moved) === undefined);
    this.#proposeForget(asksTarget(map, group) ? this.#migrated.requestConfirmation(map, ended) : ended);
  }

  #proposeForget(slots: readonly MigratingSlot[]): void {
    const forgotten = this.#unsent.selectForgettable(slots);
    if (forgotten.length > 0) this.#replica.proposeSlots(encodeForget(forgotten));
  }
}
