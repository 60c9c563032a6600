/**
 * Protects slots that have migrated to another group, in stores where operators appoint the primaries. There a primary continues
 * alone while its replicas are away. If it is then lost, the next primary may not know which slots have arrived or left since.
 *
 * The source group asks the target group which slots it can forget. The target responds with the slots that all its members have
 * on disk, and requests again the slots that it has lost.
 *
 * Invariants:
 * - the source group keeps a frozen slot until all members of the target group have it;
 * - a lost slot is sent again by the group that had it last, and by no earlier one.
 */
import { ByteReader, ByteWriter } from '../../../base/bytes.js';
import { type ClusterMap, isDecidedByHand, shardCountsOf } from '../../../cluster/map.js';
import { MESSAGE } from '../../../peers/frame.js';
import { type ShardMove, shardMovesOf } from '../../../placement/modulo.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { readSlotMoves, writeSlotMoves } from '../../../store/slots/slot-entries.js';
import type { SlotMove, SlotTable } from '../../../store/slots/slot-table.js';
import type { SlotMoverHost } from './types.js';

export interface GivenSlotsOptions {
  readonly group: number;
  readonly table: SlotTable;
  readonly host: Pick<SlotMoverHost, 'toLeader' | 'toNode'>;
  /** Returns whether all members of this group have on disk a slot that the log here has imported. */
  readonly isHeldByAll: (moved: SlotMove) => boolean;
}

/** A slot and the group that has it. */
export interface ComingSlot extends SlotMove {
  readonly from: number;
}

/** Returns the number of the latest completed migration of a slot from or to this group. */
function movementOf(
  map: ClusterMap,
  slot: number,
  end: keyof Pick<ShardMove, 'from' | 'to'>,
  group: number | undefined,
): number | undefined {
  const moves = shardMovesOf(slot, shardCountsOf(map));
  return moves.find((move) => map.groups[move[end]]?.id === group)?.movement;
}

/** Returns whether the group's next primary may lack a freeze that the current one has announced, and serve the slots again. */
export function mayLoseFreeze(map: ClusterMap | undefined, group: number): boolean {
  const source = map?.groups.find(({ id }) => id === group);
  return source !== undefined && isDecidedByHand(source);
}

export class GivenSlots {
  readonly #options: GivenSlotsOptions;

  constructor(options: GivenSlotsOptions) {
    this.#options = options;
  }

  /**
   * Returns the slots that belong to this group according to its log, but to another group according to the map. An earlier
   * primary, which was lost, has migrated them away.
   */
  overlooked(map: ClusterMap): SlotMove[] {
    const { group, table } = this.#options;
    return table.ownedHere().flatMap((slot) => {
      if (map.slotOwners[slot] === group) return [];
      const move = movementOf(map, slot, 'from', group);
      return move === undefined || move <= table.moveOf(slot) ? [] : [{ slot, move }];
    });
  }

  /**
   * Called for slots that have arrived. Returns the slots that can be forgotten at once, because they have moved on. Asks the new
   * owners about the others.
   */
  ask(map: ClusterMap, arrived: readonly SlotMove[]): SlotMove[] {
    const { group, host } = this.#options;
    const movedOn: SlotMove[] = [];
    const byOwner = new Map<number, SlotMove[]>();
    for (const moved of arrived) {
      const owner = map.slotOwners[moved.slot]!;
      const ofOwner = byOwner.get(owner);
      if (movementOf(map, moved.slot, 'to', owner) !== moved.move) movedOn.push(moved);
      else if (ofOwner === undefined) byOwner.set(owner, [moved]);
      else ofOwner.push(moved);
    }
    for (const [owner, slots] of byOwner) {
      const writer = new ByteWriter(1024);
      writer.varint(group);
      writeSlotMoves(writer, slots);
      host.toLeader(owner, MESSAGE.keptSlotsWanted, writer.take());
    }
    return movedOn;
  }

  /** Answers the leader of the source group. Returns the slots that are lost here, and those that some members may not have yet. */
  answer(map: ClusterMap, from: NodeId, body: Buffer): { lost: ComingSlot[]; unconfirmed: SlotMove[] } {
    const { group, table, host, isHeldByAll } = this.#options;
    const reader = new ByteReader(body);
    const giver = reader.varint();
    const slots = readSlotMoves(reader);
    const kept = slots.filter((moved) => table.moveOf(moved.slot) >= moved.move && isHeldByAll(moved));
    if (kept.length > 0) {
      const writer = new ByteWriter(1024);
      writeSlotMoves(writer, kept);
      host.toNode(from, giver, MESSAGE.keptSlots, writer.take());
    }
    const lost = slots
      .filter((moved) => map.slotOwners[moved.slot] === group && table.mayAdopt(moved))
      .map((moved) => ({ ...moved, from: giver }));
    const isKept = new Set(kept);
    const unconfirmed = slots.filter((moved) => table.moveOf(moved.slot) >= moved.move && !isKept.has(moved));
    return { lost, unconfirmed };
  }
}
