/** The rules that depend on the number of nodes in a managed cluster. */
import { hasManyNodes } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { LIMITS } from '../base/limits.js';
import { MAX_ORDINALS } from '../protocol/time/hybrid-clock.js';
import type { ClusterMap } from './map.js';

/**
 * Nodes switch to wide ordinals long before the first ordinal needs them, so that a node whose map is out of date does not
 * assign the versions of a node that has just joined.
 */
const WIDE_ORDINALS_ABOVE_NODES = 96;

export function getMaxNodes(map: Pick<ClusterMap, 'level'>): number {
  return hasManyNodes(getLevel(map)) ? LIMITS.maxNodes : MAX_ORDINALS;
}

/** Returns whether versions of eventual buckets have nine bits for the node instead of seven (`hybrid-clock.ts`). */
export function hasWideOrdinals(map: ClusterMap): boolean {
  if (map.nodes.some(({ ordinal }, position) => (ordinal ?? position) >= MAX_ORDINALS)) return true;
  return (
    hasManyNodes(getLevel(map)) && map.history === undefined && map.nodes.length > WIDE_ORDINALS_ABOVE_NODES
  );
}

/** Returns whether the nodes of a managed cluster keep links only to their neighbours. */
export function usesOverlay(map: ClusterMap): boolean {
  return map.history === undefined && map.nodes.length > LIMITS.maxFullMeshNodes;
}
