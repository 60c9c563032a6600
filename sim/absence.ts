/** Whether the cluster can be expected to serve without one of its nodes, or without what that node has promised. */
import { getVoters } from '../src/cluster/map.js';
import { MenciusCore } from '../src/protocol/mencius/core.js';
import { decodeState } from '../src/protocol/mencius/durable-state.js';
import type { Forgotten } from '../src/protocol/mencius/promises.js';
import { GroupState } from '../src/wal/group-state.js';
import type { SimulatedCluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';
import type { Swarm } from './swarm.js';

/** What has happened to the disks during a run. */
export interface DiskLosses {
  /** Whether an empty disk is not refilled yet. */
  readonly isAnyWiped: boolean;
  /** Faults that may have damaged a log. */
  readonly logFaults: number;
}

export function canSpareNode(
  { replication, secondReplication }: Pick<Swarm, 'replication' | 'secondReplication'>,
  { isAnyWiped, logFaults }: DiskLosses,
): boolean {
  // Until an empty disk is refilled, its groups need all other members.
  if (isAnyWiped) return false;
  // A Mencius member with a damaged log starts at once, so its damage cannot be undone when faults end. It needs the others to
  // recover (`src/protocol/mencius/promise-recovery.ts`): an entry that it has forgotten may be on the absent node alone.
  return logFaults === 0 || (replication !== 'mencius' && secondReplication !== 'mencius');
}

/** Lists the Mencius members that still lack something after damage. Their nodes are ready before those instances are decided. */
function listRecovering({ monitor }: SimulatedCluster): { node: ClusterNode; forgotten: Forgotten }[] {
  return monitor.replicas.flatMap(({ node, replica: { core, groupLog } }) => {
    if (!(core instanceof MenciusCore && groupLog instanceof GroupState)) return [];
    const { forgotten } = decodeState(groupLog.hardState);
    return forgotten === undefined ? [] : [{ node, forgotten }];
  });
}

/** Returns whether each Mencius entry keeps a copy. Nodes never lose the same single entries, but lost segments can have any. */
export function mayDamageLog(
  cluster: SimulatedCluster,
  victim: ClusterNode,
  losesSegments: boolean,
): boolean {
  return listRecovering(cluster).every(
    ({ node, forgotten }) => node === victim || (!losesSegments && forgotten.damaged !== undefined),
  );
}

/**
 * Returns whether this node's log may lose its end. If no member of a `primary` group has an intact log, it goes on with the longest
 * one before the simulator can undo the damage.
 */
export function mayCutLog(
  { nodes }: SimulatedCluster,
  { replication, secondReplication }: Swarm,
  victim: ClusterNode,
): boolean {
  if (replication !== 'primary' && secondReplication !== 'primary') return true;
  return nodes.every((node) => node === victim || node.undoFlip === undefined);
}

/**
 * Returns whether Mencius logs survive any loss in this node's log, or that of its disk. Random damage can take a member's last hard
 * state, or an entry whose other copy was on the lost disk. A Raft node then waits before its start, where the simulator undoes the
 * damage. A Mencius member has rewritten its log by then (`sim/checkers/README.md`).
 */
export function mayForgetPromises(
  cluster: SimulatedCluster,
  victim: ClusterNode,
  what: 'log' | 'disk',
): boolean {
  const { nodes, damage, monitor } = cluster;
  const hasMencius = monitor.replicas.some(({ replica }) => replica.core instanceof MenciusCore);
  if (!hasMencius || (what === 'log' && !nodes.some((node) => damage.has(node, 'disk')))) return true;
  const recovering = listRecovering(cluster).map(({ node }) => node);
  const forgetful = nodes.filter(
    (node) =>
      node === victim || damage.has(node, 'log') || damage.has(node, 'disk') || recovering.includes(node),
  );
  return cluster.layout.groups.every((group) => forgetful.length * 2 < getVoters(group).length);
}
