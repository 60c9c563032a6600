/** The ring of the cluster map for display: the start of each node's range, and its share. */
import { SLOT_COUNT } from '../../base/slots.js';
import { storesData } from '../../cluster/arrangement.js';
import type { ClusterMap } from '../../cluster/map.js';
import { computeRingPosition, RING_POSITIONS } from '../../placement/ring.js';

export interface RingNode {
  readonly id: string;
  /** The slot with the node's first virtual node. */
  readonly slot: number;
  /** The share of all slots, 0 to 1, for which the node is responsible. */
  readonly share: number;
}

/** Returns the nodes in ring order. */
export function describeRing({ nodes, groups, slotOwners }: ClusterMap): RingNode[] {
  const owned = new Map<number, number>();
  for (const group of slotOwners) owned.set(group, (owned.get(group) ?? 0) + 1);
  return nodes
    .filter(storesData)
    .map(({ id }) => ({ id, position: computeRingPosition(id) }))
    .sort((left, right) => left.position - right.position)
    .map(({ id, position }) => {
      const group = groups.find(({ members }) => members[0] === id);
      return {
        id,
        slot: Math.floor((position / RING_POSITIONS) * SLOT_COUNT),
        share: (owned.get(group?.id ?? 0) ?? 0) / SLOT_COUNT,
      };
    });
}
