/**
 * Protects slots that have migrated to another group, in a sharded store, which has no group 0. An appointed primary continues
 * alone while its replicas are away. If it is then lost, the next primary may not know which slots have arrived or left since.
 *
 * The source group asks the target group which slots it can forget. The target responds with the slots that all its members have
 * on disk, and requests again the slots that it has lost.
 *
 * Invariants:
 * - the source group keeps a frozen slot until all members of the target group have it, and its leader's checkpoint has the import;
 * - a lost slot is sent again by the group that had it last, and by no earlier one.
 */

import { ByteReader, ByteWriter } from '../../../base/encoding/bytes.js';
import { type ClusterMap, getFounders, getShardCounts, hasManualFailover } from '../../../cluster/map.js';
import { MESSAGE } from '../../../peers/frame.js';
import { computeShard, listShardMoves, movementTo, type ShardMove } from '../../../placement/modulo.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { readMigratingSlots, writeMigratingSlots } from '../../../store/slots/slot-entries.js';
import type { MigratingSlot, SlotTable } from '../../../store/slots/slot-table.js';
import type { SlotMigratorHost } from './types.js';

export interface MigratedSlotsOptions {
  readonly group: number;
  readonly table: SlotTable;
  readonly host: Pick<SlotMigratorHost, 'toLeader' | 'toNode'>;
  /** Returns whether all members of this group have on disk a slot that the log here has imported. */
  readonly isHeldByAll: (moved: MigratingSlot) => boolean;
}

/** A slot and the group that has it. */
export interface IncomingSlot extends MigratingSlot {
  readonly from: number;
}

/** Returns the number of the latest completed migration of a slot from or to this group. */
function findLatestMigration(
  map: ClusterMap,
  slot: number,
  end: keyof Pick<ShardMove, 'from' | 'to'>,
  group: number | undefined,
): number | undefined {
  const moves = listShardMoves(slot, getShardCounts(map));
  return moves.find((move) => map.groups[move[end]]?.id === group)?.movement;
}

/** Returns whether the slot is one of a shard that is being removed. That shard stays until all members of the target have the slot. */
export function isOfLeavingShard({ groups, shardCounts }: ClusterMap, slot: number): boolean {
  return computeShard(slot, groups.length) >= (shardCounts?.at(-1) ?? groups.length);
}

/** Returns whether the group's next primary may lack a freeze that the current one has announced, and serve the slots again. */
export function mayLoseFreeze(map: ClusterMap | undefined, group: number): boolean {
  const source = map?.groups.find(({ id }) => id === group);
  return source !== undefined && hasManualFailover(source);
}

/** Returns whether the group forgets slots only when their target has confirmed them to it. */
export function asksTarget(map: ClusterMap, group: number): boolean {
  const isShard = map.groups.find(({ id }) => id === group)?.name !== undefined;
  return mayLoseFreeze(map, group) || isShard;
}

export class MigratedSlots {
  readonly #options: MigratedSlotsOptions;

  constructor(options: MigratedSlotsOptions) {
    this.#options = options;
  }

  /**
   * Returns the slots that belong to this group according to its log, but to another group according to the map. An earlier
   * primary, which was lost, has migrated them away. That includes the slots that it has since taken back from a leaving shard:
   * their records here are outdated, and once they are frozen they count as lost and come again.
   */
  overlooked(map: ClusterMap): MigratingSlot[] {
    const { group, table } = this.#options;
    const mayHaveReturned = this.#predatesHalving(map);
    return table.ownedHere().flatMap((slot) => {
      if (map.slotOwners[slot] === group && !(mayHaveReturned && isOfLeavingShard(map, slot))) return [];
      const move = findLatestMigration(map, slot, 'from', group);
      return move === undefined || move <= table.getLatestMigration(slot) ? [] : [{ slot, move }];
    });
  }

  /**
   * Returns whether slots are coming back to this group, and its log is known to be older than that plan. A shard that has begun
   * again without its disks also owns slots that its log has never imported, but its records are the newer ones.
   */
  #predatesHalving(map: ClusterMap): boolean {
    const { group, table } = this.#options;
    const counts = getShardCounts(map);
    const remaining = map.groups.slice(0, counts.at(-1));
    const shard = remaining.find(({ id }) => id === group);
    if (shard === undefined || remaining.length === map.groups.length) return false;
    // Beginning again counts as a renewal of every member, and clears `forgot`.
    const hasFirstLog = map.nodes.some(
      ({ id, renewals = 0, forgot }) => getFounders(shard).includes(id) && renewals === (forgot ? 1 : 0),
    );
    // Quoin 0.8 lets a single node begin again with its first slots, so a new log can have freezes of earlier migrations too.
    if (hasFirstLog || getFounders(shard).length === 1) return hasFirstLog;
    const halving = movementTo(counts);
    const isEarlier = (move: number): boolean => move > 0 && move < halving;
    return map.slotOwners.some((_, slot) => isEarlier(table.getLatestMigration(slot)));
  }

  /**
   * Called for slots that have arrived. Returns the slots that can be forgotten at once, because they have moved on. Asks the new
   * owners about the others.
   */
  requestConfirmation(map: ClusterMap, arrived: readonly MigratingSlot[]): MigratingSlot[] {
    const { group, host } = this.#options;
    const movedOn: MigratingSlot[] = [];
    const byOwner = new Map<number, MigratingSlot[]>();
    for (const moved of arrived) {
      const owner = map.slotOwners[moved.slot]!;
      const ofOwner = byOwner.get(owner);
      if (findLatestMigration(map, moved.slot, 'to', owner) !== moved.move) movedOn.push(moved);
      else if (ofOwner === undefined) byOwner.set(owner, [moved]);
      else ofOwner.push(moved);
    }
    for (const [owner, slots] of byOwner) {
      const writer = new ByteWriter(1024);
      writer.varint(group);
      writeMigratingSlots(writer, slots);
      host.toLeader(owner, MESSAGE.keptSlotsRequest, writer.take());
    }
    return movedOn;
  }

  /**
   * Returns whether a slot that should return still has its records from before it left. A fetch would overwrite them, although
   * the group that has the slot now can lose it in a failover, until it has confirmed it.
   */
  keepsForSource(map: ClusterMap, { slot, from }: IncomingSlot): boolean {
    const { table } = this.#options;
    const isKept = table.slots.owns(slot) || table.isLeaving({ slot, move: table.getLatestMigration(slot) });
    return isKept && mayLoseFreeze(map, from);
  }

  /** A leaving shard that was admitted without its data owns its slots without an import, and will never ask for their old keys. */
  #hasGivenUp(map: ClusterMap, slot: number): boolean {
    const { group, table } = this.#options;
    const isOwn = map.groups[computeShard(slot, map.groups.length)]?.id === group;
    return (
      isOwn && isOfLeavingShard(map, slot) && table.slots.owns(slot) && table.getLatestMigration(slot) === 0
    );
  }

  /** Answers the leader of the source group. Returns the slots that are lost here, and those that some members may not have yet. */
  handleConfirmationRequest(
    map: ClusterMap,
    from: NodeId,
    body: Buffer,
  ): { lost: IncomingSlot[]; unconfirmed: MigratingSlot[] } {
    const { group, table, host, isHeldByAll } = this.#options;
    const reader = new ByteReader(body);
    const source = reader.varint();
    const slots = readMigratingSlots(reader);
    const kept = slots.filter((moved) =>
      table.getLatestMigration(moved.slot) >= moved.move
        ? isHeldByAll(moved)
        : this.#hasGivenUp(map, moved.slot),
    );
    if (kept.length > 0) {
      const writer = new ByteWriter(1024);
      writeMigratingSlots(writer, kept);
      host.toNode(from, source, MESSAGE.keptSlots, writer.take());
    }
    const lost = slots
      .filter((moved) => map.slotOwners[moved.slot] === group && table.mayImport(moved))
      // A fetch would overwrite frozen records, which may have to be set aside before they are forgotten.
      .filter(({ slot }) => !table.isLeaving({ slot, move: table.getLatestMigration(slot) }))
      .map((moved) => ({ ...moved, from: source }));
    const isKept = new Set(kept);
    const unconfirmed = slots.filter(
      (moved) => table.getLatestMigration(moved.slot) >= moved.move && !isKept.has(moved),
    );
    return { lost, unconfirmed };
  }
}
