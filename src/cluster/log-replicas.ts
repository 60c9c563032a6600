/**
 * Decides which groups have log replicas: nodes with the role `log`, which vote and keep a group's log, but hold no data.
 *
 * Invariants:
 * - every majority of a group includes a data node: there are fewer log replicas than data nodes;
 * - a log replica never makes the number of voters even, because an even number survives no more failures than one voter fewer.
 */
import { LIMITS } from '../base/limits.js';
import type { NodeId } from '../protocol/log-core.js';
import type { GroupDescription, NodeDescription } from './map.js';

/** Returns whether the node has the role `log`: it votes and keeps logs, but holds no data. */
export function isLogNode({ roles }: Pick<NodeDescription, 'roles'>): boolean {
  return roles.includes('log');
}

/** Returns whether the node is eligible as a log replica. */
export function keepsLogs(node: NodeDescription): boolean {
  return isLogNode(node) && node.leaving !== true && node.spare !== true;
}

/** Number of log replicas beside `dataNodes`, when `replicas` voters are wanted and `available` nodes have the role. */
export function logReplicaCount(dataNodes: number, replicas: number, available: number): number {
  const most = Math.min(dataNodes - 1, available, LIMITS.maxReplicas - dataNodes);
  if (most <= 0) return 0;
  const count = Math.min(Math.max(0, replicas - dataNodes), most);
  if ((dataNodes + count) % 2 === 1) return count;
  return count < most ? count + 1 : Math.max(0, count - 1);
}

/** Chooses the log replicas of each group from these nodes. Existing ones are kept as long as no node exceeds its fair share. */
export function withLogReplicas(
  groups: readonly GroupDescription[],
  nodes: readonly NodeDescription[],
  replicas: number,
): Map<number, readonly NodeId[]> {
  const available = nodes.filter(keepsLogs);
  const counts = groups.map(({ id, members }) =>
    id === 0 ? 0 : logReplicaCount(members.length, replicas, available.length),
  );
  const share = Math.ceil(counts.reduce((sum, count) => sum + count, 0) / Math.max(1, available.length));
  const zones = new Map(nodes.map(({ id, zone }) => [id, zone]));
  const loads = new Map(available.map(({ id }) => [id, 0]));
  const chosen = new Map<number, readonly NodeId[]>();
  for (const [position, { id: group, members, loggers = [] }] of groups.entries()) {
    const taken: NodeId[] = [];
    const memberZones = new Set(members.map((member) => zones.get(member)));
    // The lowest rank comes first: current log replicas, then nodes that fail independently of the data nodes and keep the fewest
    // logs.
    const computeRank = ({ id, zone }: NodeDescription): readonly number[] => [
      loads.get(id)! < share ? 0 : 1,
      loggers.includes(id) ? 0 : 1,
      memberZones.has(zone) ? 1 : 0,
      loads.get(id)!,
    ];
    while (taken.length < counts[position]!) {
      const free = available.filter(({ id }) => !taken.includes(id));
      const [{ id }] = free.toSorted((left, right) => compare(computeRank(left), computeRank(right))) as [
        NodeDescription,
      ];
      taken.push(id);
      loads.set(id, loads.get(id)! + 1);
    }
    // Keeps the current order, so that nothing changes when no log replica does.
    const staying = loggers.filter((id) => taken.includes(id));
    chosen.set(group, [...staying, ...taken.filter((id) => !staying.includes(id))]);
  }
  return chosen;
}

function compare(left: readonly number[], right: readonly number[]): number {
  for (const [position, value] of left.entries())
    if (value !== right[position]) return value - right[position]!;
  return 0;
}
