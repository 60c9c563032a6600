/**
 * From level 3 on, the source of a migration keeps its frozen slots until every member of the target has them on disk. The map lists
 * these migrations as *kept* from their arrival until the target confirms them.
 *
 * Invariants:
 * - the source of a kept migration stays in the map (`pruneMap`);
 * - a kept slot does not migrate again (`active-slots.ts`), because that could overwrite the frozen copy.
 */
import type { NodeId } from '../protocol/log-core.js';
import { pruneMap, storesData } from './arrangement.js';
import type { ClusterMap } from './map.js';

/** Returns the members that must have the slots. Removing a dead node ends the wait for it, even in a group that is being dissolved. */
export function listConfirmingMembers({ groups, nodes }: ClusterMap, group: number): NodeId[] {
  const members = groups.find(({ id }) => id === group)?.members ?? [];
  return nodes.filter((node) => storesData(node) && members.includes(node.id)).map(({ id }) => id);
}

/** Returns the groups that leave the map as soon as their migrations are confirmed. */
export function listEmptiedGroups(map: ClusterMap): number[] {
  const staying = new Set(pruneMap({ ...map, keptMoves: undefined }).groups);
  return map.groups.filter((group) => !staying.has(group)).map(({ id }) => id);
}

export function countKeptSlots({ keptMoves = [] }: ClusterMap): number {
  return keptMoves.reduce((sum, { first, last }) => sum + last - first + 1, 0);
}
