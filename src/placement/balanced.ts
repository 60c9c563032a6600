/**
 * `balanced` placement: slots in proportion to weight. A first map has one run of slots for each node. Later maps move only
 * enough slots to bring the nodes' shares within 1 % of each other, and choose them so that there are few runs.
 */
import { LIMITS } from '../base/limits.js';
import { SLOT_COUNT } from '../base/slots.js';
import { steadyMembers } from './members.js';
import type { Placement } from './placement.js';
import { buildGroups, equalRuns, type Seat, seatNodes, survivingOwners, VACANT } from './seats.js';
import { reassignSlots } from './slot-transfer.js';

/** Slots are moved only when the numbers of slots for each unit of weight differ by more than this. */
const TOLERANCE = 0.01;

export const balanced: Placement = (nodes, replicas, previous) => {
  const { seats, nextGroup } = seatNodes(nodes, previous);
  const groups = buildGroups(seats, steadyMembers(seats, replicas));
  if (previous === undefined) return { groups, slotOwners: equalRuns(seats), nextGroup };
  const slotOwners = survivingOwners(previous, seats);
  reassignSlots(slotOwners, computeSlotDeltas(seats, slotOwners));
  return { groups, slotOwners, nextGroup };
};

/**
 * Returns the number of slots that each group gains (positive) or loses (negative). No group goes past its exact share in either
 * direction, so no slot moves needlessly. Vacant slots go one by one to the node with the fewest for its weight. Then slots move
 * from the node with the most to the one with the fewest, only until all are within the tolerance.
 */
function computeSlotDeltas(seats: readonly Seat[], owners: Uint16Array): Map<number, number> {
  const before = new Int32Array(LIMITS.maxGroupId + 1);
  for (const owner of owners) before[owner]!++;
  const totalWeight = seats.reduce((sum, { node }) => sum + node.weight, 0);
  const shares = seats.map(({ node }) => (SLOT_COUNT * node.weight) / totalWeight);
  const counts = seats.map(({ group }) => before[group]!);
  const goals = wholeShares(shares, counts);
  for (let vacant = before[VACANT]!; vacant > 0; vacant--) counts[neediest(counts, goals, shares)]!++;
  while (!isBalanced(counts, shares)) {
    const source = richest(counts, goals, shares);
    if (source === NO_SEAT) break;
    const target = neediest(counts, goals, shares);
    counts[source]!--;
    counts[target]!++;
  }
  return new Map(seats.map(({ group }, seat) => [group, counts[seat]! - before[group]!]));
}

/** Rounds the shares to integers that add up to the number of slots, rounding up where that avoids a move. */
function wholeShares(shares: readonly number[], counts: readonly number[]): number[] {
  const goals = shares.map(Math.floor);
  const missing = SLOT_COUNT - goals.reduce((sum, goal) => sum + goal, 0);
  const getFraction = (seat: number): number => shares[seat]! - goals[seat]!;
  const hasMore = (seat: number): number => (counts[seat]! > goals[seat]! && getFraction(seat) > 0 ? 1 : 0);
  const order = [...goals.keys()].sort(
    (left, right) => hasMore(right) - hasMore(left) || getFraction(right) - getFraction(left),
  );
  for (const seat of order.slice(0, missing)) goals[seat]!++;
  return goals;
}

const NO_SEAT = -1;

/** The node below its goal with the fewest slots for its share. */
function neediest(counts: readonly number[], goals: readonly number[], shares: readonly number[]): number {
  let chosen = NO_SEAT;
  let least = Number.POSITIVE_INFINITY;
  for (let seat = 0; seat < counts.length; seat++) {
    const filled = counts[seat]! / shares[seat]!;
    if (counts[seat]! >= goals[seat]! || filled >= least) continue;
    least = filled;
    chosen = seat;
  }
  return chosen;
}

/** The node above its goal with the most slots for its share. */
function richest(counts: readonly number[], goals: readonly number[], shares: readonly number[]): number {
  let chosen = NO_SEAT;
  let most = 0;
  for (let seat = 0; seat < counts.length; seat++) {
    const filled = counts[seat]! / shares[seat]!;
    if (counts[seat]! <= goals[seat]! || filled <= most) continue;
    most = filled;
    chosen = seat;
  }
  return chosen;
}

/** Returns whether all nodes are within the tolerance of each other, or within one slot of their shares. */
function isBalanced(counts: readonly number[], shares: readonly number[]): boolean {
  let least = Number.POSITIVE_INFINITY;
  let most = 0;
  let farthest = 0;
  for (let seat = 0; seat < counts.length; seat++) {
    const filled = counts[seat]! / shares[seat]!;
    least = Math.min(least, filled);
    most = Math.max(most, filled);
    farthest = Math.max(farthest, Math.abs(counts[seat]! - shares[seat]!));
  }
  return most <= least * (1 + TOLERANCE) || farthest < 1;
}
