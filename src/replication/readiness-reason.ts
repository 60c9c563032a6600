/**
 * A reason why a node is not ready. A node is ready when the cluster has regained the fault tolerance that it had before this
 * node was away. Until then `/readyz`, `quoin cluster status` and the node's log show the reasons.
 */
import type { ReplicationName } from '../keyspace/replication-kinds/index.js';

export interface ReadinessReason {
  /** The reason in words, such as `no leader known`, or what the node `waits for`. With a group, "of group 1" is appended. */
  readonly text: string;
  /** Absent if the reason concerns the node as a whole. */
  readonly group?: number;
  /** The replication kind whose log is concerned. */
  readonly replication?: ReplicationName | undefined;
  readonly isLeaderless?: boolean;
  /** Explains why the problem will not disappear by itself, and what the operator can do. */
  readonly advice?: string | undefined;
  /** Other nodes answer for this one in the meantime, so clients are not affected. */
  readonly isCovered?: boolean;
}

/** Returns one phrase for each kind of reason, for users. */
export function describeReadinessReasons(readinessReasons: readonly ReadinessReason[]): string[] {
  const kinds = new Map<string, { readonly first: ReadinessReason; readonly groups: number[] }>();
  for (const readinessReason of readinessReasons) {
    const { text, group, replication, advice = '' } = readinessReason;
    const name = `${text}/${replication}/${advice}`;
    const kind = kinds.get(name) ?? { first: readinessReason, groups: [] };
    if (group !== undefined) kind.groups.push(group);
    kinds.set(name, kind);
  }
  return [...kinds.values()].map(({ first: { text, replication, advice }, groups }) => {
    const where = groups.length === 0 ? '' : ` of group ${groups.join(', ')}`;
    const whose = replication === undefined ? '' : ` (${replication})`;
    return `${text}${where}${whose}${advice === undefined ? '' : `: ${advice}`}`;
  });
}
