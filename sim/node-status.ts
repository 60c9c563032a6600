/** What the phases of a run read from the status of the nodes. */

import { describeReadinessReasons } from '../src/replication/readiness-reason.js';
import type { SimulatedCluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';

/** Returns the node's state in the logs of all groups. */
function listLogs({ server }: Pick<ClusterNode, 'server'>) {
  return (server?.status.groupStatus() ?? []).flatMap(({ group, leader, local, furtherLogs = [] }) => [
    { group, name: String(group), leader, local },
    ...furtherLogs.map(({ replication, ...log }) => ({ group, name: `${group} ${replication}`, ...log })),
  ]);
}

export function knowsLeaders({ server }: ClusterNode): boolean {
  return (
    server?.status.state().phase === 'serving' &&
    server.status.lifecycle.readinessReasons().every(({ isLeaderless }) => isLeaderless !== true)
  );
}

/** Returns whether all live replicas of each group have applied the same entries, and no entries are pending. */
export function areLogsApplied(cluster: SimulatedCluster): boolean {
  const applied = new Map<string, number>();
  for (const node of cluster.running()) {
    for (const { group, name, local } of listLogs(node)) {
      if (local === undefined) continue;
      if (local.appliedIndex !== local.lastIndex) return false;
      // A node that only keeps logs must have handed over its leadership.
      if (group !== 0 && local.role === 'leader' && node.server?.status.self().roles.includes('log'))
        return false;
      const other = applied.get(name);
      if (other === undefined) applied.set(name, local.appliedIndex);
      else if (other !== local.appliedIndex) return false;
    }
  }
  return true;
}

export function describeNodes(cluster: SimulatedCluster): string {
  return cluster.nodes
    .map(({ id, state, server, retired }) => {
      const groups = listLogs({ server })
        .map(({ name, leader, local }) =>
          local === undefined
            ? `${name}: leader ${leader ?? '?'}`
            : `${name}: ${local.role} t${local.term} c${local.commitIndex} a${local.appliedIndex} l${local.lastIndex} of ${local.voters.join(' ')} leader ${leader ?? '?'}`,
        )
        .join('; ');
      const phase = server?.status.state();
      const reasons = describeReadinessReasons(server?.status.lifecycle.readinessReasons() ?? []);
      const reason = reasons.length > 0 ? `(${reasons.join('; ')})` : (phase?.reason ?? '');
      return `${id} ${retired ? 'retired' : state} ${phase?.phase ?? ''} ${reason} {${groups}}`;
    })
    .join(' | ');
}
