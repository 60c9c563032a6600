/**
 * `midpoint` placement: the nodes are on a ring of the slots, each at the start of its range. A new node is inserted in the
 * middle of the widest range, so that it exchanges data only with its neighbours; a node that leaves gives its range to the one
 * before it. So shares are even only when the number of nodes has doubled. A first map, when there is no data to move, is even.
 *
 * With weights, the width of a range is relative to its node's weight, and a range is divided in proportion to both weights. A
 * changed weight moves nothing. A group's members are the node and its successors on the ring.
 */
import { SLOT_COUNT } from '../base/slots.js';
import { successors } from './members.js';
import type { PlacedNode, Placement, PreviousPlacement } from './placement.js';
import { findRuns, type Run } from './runs.js';
import { buildGroups, equalRuns, type Seat, seatNodes, survivingOwners, VACANT } from './seats.js';

export const midpoint: Placement = (nodes, replicas, previous) => {
  const { seats, nextGroup } = seatNodes(nodes, previous);
  const slotOwners = computeOwners(seats, previous);
  const byFirst = new Map(successors(aroundRing(seats, slotOwners), replicas).map((all) => [all[0]!, all]));
  const groups = buildGroups(
    seats,
    seats.map(({ node }) => byFirst.get(node)!),
  );
  return { groups, slotOwners, nextGroup };
};

function computeOwners(seats: readonly Seat[], previous: PreviousPlacement | undefined): Uint16Array {
  const owners = previous === undefined ? undefined : survivingOwners(previous, seats);
  if (owners === undefined || owners.every((owner) => owner === VACANT)) return equalRuns(seats);
  closeGaps(owners);
  const weights = new Map(seats.map(({ node, group }) => [group, node.weight]));
  const ranges = findRingRuns(owners);
  const seated = new Set(owners);
  for (const { node, group } of seats) {
    if (seated.has(group)) continue;
    const widest = findWidest(ranges, weights);
    const { first, length, owner } = ranges[widest]!;
    if (length < 2) break;
    const share = node.weight / (node.weight + weights.get(owner)!);
    const taken = Math.min(length - 1, Math.max(1, Math.floor(length * share)));
    const start = first + length - taken;
    for (let slot = start; slot < start + taken; slot++) owners[slot % SLOT_COUNT] = group;
    ranges.splice(
      widest,
      1,
      { first, length: length - taken, owner },
      { first: start % SLOT_COUNT, length: taken, owner: group },
    );
  }
  return owners;
}

/** Vacant slots go to the range before them. */
function closeGaps(owners: Uint16Array): void {
  let owner = owners.findLast((each) => each !== VACANT)!;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (owners[slot] === VACANT) owners[slot] = owner;
    else owner = owners[slot]!;
  }
}

/** The runs of the ring: one of them may continue from the last slot to the first. */
function findRingRuns(owners: Uint16Array): Run[] {
  const runs = findRuns(owners);
  const [firstRun, last] = [runs[0]!, runs.at(-1)!];
  if (runs.length === 1 || firstRun.owner !== last.owner) return runs;
  return [...runs.slice(1, -1), { ...last, length: last.length + firstRun.length }];
}

/** The index of the widest range; the first of several. */
function findWidest(ranges: readonly Run[], weights: ReadonlyMap<number, number>): number {
  let widest = 0;
  let width = 0;
  for (const [index, { length, owner }] of ranges.entries()) {
    const each = length / weights.get(owner)!;
    // A single slot cannot be divided, whatever its node's weight.
    if (length < 2 || each <= width) continue;
    widest = index;
    width = each;
  }
  return widest;
}

/** The nodes in the order of their first slots, followed by nodes without slots. */
function aroundRing(seats: readonly Seat[], owners: Uint16Array): PlacedNode[] {
  const order = [...new Set(owners)];
  const positionByGroup = new Map(order.map((group, position) => [group, position]));
  return [...seats]
    .sort(
      (left, right) =>
        (positionByGroup.get(left.group) ?? order.length) -
        (positionByGroup.get(right.group) ?? order.length),
    )
    .map(({ node }) => node);
}
