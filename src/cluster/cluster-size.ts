/** The rules that depend on the number of nodes in a managed cluster. */
import { getLevel } from '../base/levels.js';
import { LIMITS } from '../base/limits.js';
import type { ClusterMap } from './map.js';

/** Returns whether the nodes of a managed cluster keep links only to their neighbours. Nodes of level 1 expect a full mesh. */
export function usesOverlay(map: ClusterMap): boolean {
  return getLevel(map) >= 2 && map.history === undefined && map.nodes.length > LIMITS.maxFullMeshNodes;
}
