/**
 * `modulo` placement: each of the N groups owns one range of slots, all of the same length. Every client can compute the range's
 * number from a slot and N, and from it the group (`computeShard`). When N doubles, each range is cut in two, and one half moves to a
 * fixed new group: exactly half of the slots move. Any other change moves about half of them too. All nodes have the same share.
 *
 * `slot % N` would do the same, but with neighbouring slots in different groups (docs/internals/decisions/replication/modulo-by-ranges.md).
 */
import { SLOT_COUNT } from '../base/slots.js';
import { steadyMembers } from './members.js';
import type { Placement } from './placement.js';
import { buildGroups, placementError, seatNodes } from './seats.js';

export const modulo: Placement = (nodes, replicas, previous) => {
  const { seats, nextGroup } = seatNodes(nodes, previous);
  const [first] = seats;
  const other = seats.find(({ node }) => node.weight !== first!.node.weight);
  if (other !== undefined)
    throw placementError(
      `nodes '${first!.node.id}' and '${other.node.id}' have different weights, and modulo placement gives all nodes the same share; use balanced or ring`,
    );
  const groups = buildGroups(seats, steadyMembers(seats, replicas));
  const slotOwners = Uint16Array.from(
    { length: SLOT_COUNT },
    (_, slot) => groups[computeShard(slot, groups.length)]!.id,
  );
  return { groups, slotOwners, nextGroup };
};

/**
 * The group of a slot among `count`, as its position in the order of their ids.
 *
 * Ranges are numbered so that the ranges of twice as many groups are within them: range q of N consists of ranges 2q and 2q + 1
 * of 2N. The first half keeps the group, the second goes to the group N positions later, as with a remainder modulo 2N.
 */
export function computeShard(slot: number, count: number): number {
  let range = Math.floor((slot * count) / SLOT_COUNT);
  let groups = count;
  let shard = 0;
  while (groups % 2 === 0) {
    groups /= 2;
    shard += (range % 2) * groups;
    range = Math.floor(range / 2);
  }
  return shard + range;
}

/** The move of a slot to another group when the number of groups changes. Groups are positions as in `computeShard`. */
export interface ShardMove {
  /** The number of this movement, which is greater than those of all earlier ones. */
  readonly movement: number;
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the `movement` number of the change to the last of these group counts. As long as the count only doubles, it is the
 * count itself.
 */
export function movementTo(counts: readonly number[]): number {
  return counts.reduce((movement, count) => Math.max(count, movement + 1), 0);
}

/**
 * Returns the moves that brought a slot to its current group, latest first. `counts` lists the successive numbers of groups; the
 * first was reached by doubling.
 */
export function listShardMoves(slot: number, counts: readonly number[]): ShardMove[] {
  const moves: ShardMove[] = [];
  const add = (before: number, after: number, movement: number): void => {
    const [from, to] = [computeShard(slot, before), computeShard(slot, after)];
    if (from !== to) moves.push({ movement, from, to });
  };
  for (let last = counts.length - 1; last > 0; last--)
    add(counts[last - 1]!, counts[last]!, movementTo(counts.slice(0, last + 1)));
  for (let count = counts[0]!; count % 2 === 0; count /= 2) add(count / 2, count, count);
  return moves;
}
