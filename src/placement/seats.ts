/**
 * Assigns seats: a seat pairs a node with the group whose preferred leader it is. A node that stays keeps its group's id, a new
 * node gets the next id, and the group of a node that has left is removed.
 */
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { SLOT_COUNT } from '../base/slots.js';
import type { PlacedGroup, PlacedNode, PreviousPlacement } from './placement.js';

export interface Seat {
  readonly node: PlacedNode;
  readonly group: number;
  /** Previous members of its group, beginning with the node itself; undefined for a new node. */
  readonly members: readonly string[] | undefined;
}

export interface Seats {
  /** In the order of the nodes' ids. */
  readonly seats: readonly Seat[];
  readonly nextGroup: number;
}

/** Owner of slots whose group has been removed. */
export const VACANT = 0;

export function placementError(message: string): QuoinError {
  return new QuoinError('PLACEMENT_INVALID', message);
}

export function seatNodes(nodes: readonly PlacedNode[], previous: PreviousPlacement | undefined): Seats {
  const sorted = checkedNodes(nodes);
  const groups = new Map<string, PlacedGroup>();
  for (const group of byGroupId(previous?.groups ?? [])) {
    const preferred = group.members[0];
    if (group.id !== 0 && preferred !== undefined && !groups.has(preferred)) groups.set(preferred, group);
  }
  const highest = Math.max(0, ...(previous?.groups ?? []).map(({ id }) => id));
  let nextGroup = Math.max(previous?.nextGroup ?? 1, highest + 1);
  const seats = sorted.map((node) => {
    const group = groups.get(node.id);
    return { node, group: group?.id ?? nextGroup++, members: group?.members };
  });
  if (nextGroup - 1 > LIMITS.maxGroupId)
    throw placementError(
      `all group ids up to ${LIMITS.maxGroupId} have been used; no further node can store data`,
    );
  return { seats, nextGroup };
}

function byGroupId(groups: readonly PlacedGroup[]): PlacedGroup[] {
  return [...groups].sort((left, right) => left.id - right.id);
}

/** The groups of all seats; `members` are in the same order. */
export function buildGroups(
  seats: readonly Seat[],
  members: readonly (readonly PlacedNode[])[],
): readonly PlacedGroup[] {
  return byGroupId(
    seats.map(({ group }, position) => ({ id: group, members: members[position]!.map(({ id }) => id) })),
  );
}

/** The previous owners, with `VACANT` where the group has been removed. */
export function survivingOwners(previous: PreviousPlacement, seats: readonly Seat[]): Uint16Array {
  const standing = new Set(seats.filter(({ members }) => members !== undefined).map(({ group }) => group));
  return previous.slotOwners.map((owner) => (standing.has(owner) ? owner : VACANT));
}

function checkedNodes(nodes: readonly PlacedNode[]): PlacedNode[] {
  if (nodes.length === 0) throw placementError('there is no node that stores data');
  if (nodes.length > LIMITS.maxStorageNodes)
    throw placementError(`${nodes.length} nodes would store data; at most ${LIMITS.maxStorageNodes} can`);
  const ids = new Set<string>();
  for (const { id, weight } of nodes) {
    if (ids.has(id)) throw placementError(`two nodes have the id '${id}'`);
    ids.add(id);
    if (!(weight > 0 && weight <= LIMITS.maxNodeWeight))
      throw placementError(
        `node '${id}' has weight ${weight}; it must be greater than 0 and at most ${LIMITS.maxNodeWeight}`,
      );
  }
  return [...nodes].sort((left, right) => (left.id < right.id ? -1 : 1));
}

/** The first map of placements that begin evenly: one run of slots for each seat, in order, sized by weight. */
export function equalRuns(seats: readonly Seat[]): Uint16Array {
  const owners = new Uint16Array(SLOT_COUNT);
  const total = seats.reduce((sum, { node }) => sum + node.weight, 0);
  let start = 0;
  let weightSoFar = 0;
  for (const [position, { node, group }] of seats.entries()) {
    weightSoFar += node.weight;
    const end = position === seats.length - 1 ? SLOT_COUNT : Math.round((SLOT_COUNT * weightSoFar) / total);
    owners.fill(group, start, end);
    start = end;
  }
  return owners;
}
