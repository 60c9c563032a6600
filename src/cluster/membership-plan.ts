/** Computes what would move if nodes were added or removed. This is a dry run: the cluster map does not change. */
import { QuoinError } from '../base/errors.js';
import { describeMoves, type PlacementMoves } from '../placement/moves.js';
import type { PreviousPlacement } from '../placement/placement.js';
import { runPlacement, storesData } from './arrangement.js';
import type { ClusterMap, NodeRole } from './map.js';
import type { ChangeResult } from './map-change.js';
import { applyAddNode, applyRemoveNode } from './node-changes.js';

export interface PlannedNode {
  readonly id: string;
  readonly zone: string;
  readonly weight: number;
}

export interface PlannedChanges {
  readonly add: readonly PlannedNode[];
  /** Nodes with only the role `log`. */
  readonly addLog: readonly PlannedNode[];
  readonly remove: readonly string[];
}

/** The moves, and the nodes that begin or stop keeping the logs of groups. */
export interface MembershipPlan extends PlacementMoves {
  readonly loggers: PlacementMoves['members'];
}

/** Returns the map after a change, or throws the error with which the cluster would reject it. */
function after(map: ClusterMap, { answer: response, changed }: ChangeResult): ClusterMap {
  if (!response.ok) throw new QuoinError(response.code, response.message);
  return { ...map, ...changed };
}

/** Throws the error with which the cluster would reject the change. */
export function planMembership(map: ClusterMap, { add, addLog, remove }: PlannedChanges): MembershipPlan {
  let next = map;
  const join = (nodes: readonly PlannedNode[], roles: readonly NodeRole[]): void => {
    for (const { id, zone, weight } of nodes) {
      const addresses = { resp: `${id}:0`, http: `${id}:0`, grpc: `${id}:0` };
      next = after(next, applyAddNode(next, { id, zone, weight, roles, incarnation: '', ...addresses }));
    }
  };
  join(add, ['storage', 'coordinator']);
  join(addLog, ['log']);
  for (const id of remove) next = after(next, applyRemoveNode(next, id));
  const dataNodes = ({ nodes }: ClusterMap): string =>
    nodes
      .filter(storesData)
      .map(({ id }) => id)
      .join();
  const moves = describeMoves(map, dataNodes(map) === dataNodes(next) ? map : runPlacement(map, next.nodes));
  const toLogPlacement = ({ groups }: ClusterMap): PreviousPlacement => ({
    groups: groups.map(({ id, loggers = [] }) => ({ id, members: loggers })),
    slotOwners: map.slotOwners,
  });
  return { ...moves, loggers: describeMoves(toLogPlacement(map), toLogPlacement(next)).members };
}
