/**
 * Confirms migrations whose source still keeps the slots (`cluster/kept-moves.ts`). Each member of the target tells the group's
 * leader which of them it has, and the leader reports those that all have to group 0.
 *
 * Invariants:
 * - a member reports a slot only when all its logs have imported it with the data, and a checkpoint has followed;
 * - reports count by member id, so that of a node which has since lost its disk does not.
 */
import { type Codec, decode, encode, listOf, record, u16, varint } from '../../../base/encoding/codec.js';
import { LIMITS } from '../../../base/limits.js';
import { listConfirmingMembers, listEmptiedGroups } from '../../../cluster/kept-moves.js';
import { loggedReplications } from '../../../cluster/logs.js';
import type { ClusterMap, KeptMigration } from '../../../cluster/map.js';
import type { ArrivedSlots } from '../../../cluster/map-change.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import type { Checkpointer } from '../../checkpointer.js';
import type { MemberId, MemberIds } from '../leadership/member-ids.js';
import type { FindReplica } from './migration-order.js';
import { indexRanges, toRanges, toSlots } from './migration-ranges.js';

/** Each round may cost a checkpoint and an epoch of the map. */
const ROUND_MS = 500;
/**
 * A group takes its history of changes along when it leaves the map. It therefore stays until even idle watchers have been sent a
 * position after its last migration.
 */
const EMPTIED_GROUP_GRACE_MS = LIMITS.watchProgressMs + 3000;

/** @level 3 */
const DURABLE_SLOTS: Codec<readonly ArrivedSlots[]> = listOf(
  record<ArrivedSlots>({ first: u16, last: u16, movement: varint }),
);

export interface SlotConfirmationsOptions {
  readonly memberIds: Pick<MemberIds, 'getMemberId'>;
  readonly checkpointer: Pick<Checkpointer, 'request'>;
  readonly map: () => ClusterMap | undefined;
  readonly findReplica: FindReplica;
  /** Sends a report to the group's leader, which may be this node. */
  readonly toLeader: (group: number, body: Buffer) => void;
  /** Changes the map. The promise never rejects. */
  readonly confirm: (slots: readonly ArrivedSlots[]) => Promise<void>;
}

export class SlotConfirmations {
  readonly #options: SlotConfirmationsOptions;
  /** The slots that this node had at its last checkpoint for them. */
  #findDurable = indexRanges<ArrivedSlots>([]);
  #isCheckpointing = false;
  #nextRoundMs = 0;
  /** The last report of each member, by group. */
  readonly #reports = new Map<number, Map<MemberId, readonly ArrivedSlots[]>>();
  /** The groups whose confirmation is on its way to group 0. */
  readonly #confirming = new Set<number>();
  /** When the grace period of each emptied group ends. */
  readonly #graceEndsMs = new Map<number, number>();
  #nowMs = 0;

  constructor(options: SlotConfirmationsOptions) {
    this.#options = options;
  }

  tick(nowMs: number): void {
    const map = this.#options.map();
    this.#nowMs = nowMs;
    if (map?.keptMoves === undefined) {
      this.#reports.clear();
      this.#graceEndsMs.clear();
    } else if (nowMs >= this.#nextRoundMs && !this.#isCheckpointing) {
      this.#nextRoundMs = nowMs + ROUND_MS;
      this.#beginRound(map, map.keptMoves);
    }
  }

  #beginRound(map: ClusterMap, keptMoves: readonly KeptMigration[]): void {
    const { checkpointer, toLeader } = this.#options;
    const held = [...new Set(keptMoves.map(({ to }) => to))].map((group) => ({
      group,
      slots: keptMoves.flatMap((kept) => (kept.to === group ? this.#selectHeld(map, kept) : [])),
    }));
    const report = (): void => {
      for (const { group, slots } of held)
        if (slots.length > 0) toLeader(group, encode(DURABLE_SLOTS, toRanges(slots)));
    };
    const all = held.flatMap(({ slots }) => slots);
    if (all.every((moved) => this.#findDurable(moved) !== undefined)) {
      report();
      return;
    }
    this.#isCheckpointing = true;
    const onDurable = (): void => {
      this.#isCheckpointing = false;
      this.#findDurable = indexRanges(toRanges(all));
      report();
    };
    // No peer could refill a group's only member, so its mirror needs the slots too.
    const isAlone = held.some(
      ({ group, slots }) => slots.length > 0 && listConfirmingMembers(map, group).length < 2,
    );
    checkpointer.request(onDurable, { includesMirror: isAlone });
  }

  #selectHeld(map: ClusterMap, kept: KeptMigration): MigratingSlot[] {
    let slots = toSlots(kept);
    for (const replication of loggedReplications(map).slice(0, kept.logCount)) {
      const replica = this.#options.findReplica(replication, kept.to);
      if (replica?.areMigrationsCommitted !== true) return [];
      const { slotTable, missingSlots } = replica.machine;
      slots = slots.filter(
        ({ slot, move }) => slotTable.getLatestMigration(slot) >= move && !missingSlots.has(slot),
      );
    }
    return slots;
  }

  #listGroupsInGrace(map: ClusterMap): number[] {
    return listEmptiedGroups(map).filter((group) => {
      const endMs = this.#graceEndsMs.get(group) ?? this.#nowMs + EMPTIED_GROUP_GRACE_MS;
      this.#graceEndsMs.set(group, endMs);
      return this.#nowMs < endMs;
    });
  }

  /** Handles a member's report. Reports are repeated, so a new leader or a failed change of the map needs no special care. */
  receive(from: NodeId, group: number, body: Buffer): void {
    const { memberIds, confirm } = this.#options;
    const reports = this.#reports.get(group) ?? new Map<MemberId, readonly ArrivedSlots[]>();
    this.#reports.set(group, reports.set(memberIds.getMemberId(from), decode(DURABLE_SLOTS, body)));
    const map = this.#options.map();
    if (map?.keptMoves === undefined || this.#confirming.has(group)) return;
    const inGrace = this.#listGroupsInGrace(map);
    let slots = map.keptMoves
      .filter((kept) => kept.to === group && !inGrace.includes(kept.from))
      .flatMap(toSlots);
    // If all members are leaving, the sender's copy must do.
    for (const node of new Set([from, ...listConfirmingMembers(map, group)])) {
      const findReported = indexRanges(reports.get(memberIds.getMemberId(node)) ?? []);
      slots = slots.filter((moved) => findReported(moved) !== undefined);
    }
    if (slots.length === 0) return;
    this.#confirming.add(group);
    void confirm(toRanges(slots)).then(() => this.#confirming.delete(group));
  }
}
