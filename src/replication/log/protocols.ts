/**
 * The registry of log protocols. Each one replicates the buckets of its replication kind, in a separate log for every group of the
 * cluster map. All of them run side by side on each node (`replicated-logs.ts`).
 */
import { getMapReplication, keepsLogsFor } from '../../cluster/logs.js';
import type { ClusterMap } from '../../cluster/map.js';
import { type LogProtocol, toLogNumber } from './log-protocol.js';
import { MENCIUS } from './mencius-protocol.js';
import { PRIMARY } from './primary/primary-protocol.js';
import { RAFT } from './raft-protocol.js';

export const LOG_PROTOCOLS: readonly LogProtocol[] = [RAFT, PRIMARY, MENCIUS];

/** Returns the numbers of a group's logs. */
export function listGroupLogs(
  map: Pick<ClusterMap, 'logs' | 'decidedBy'>,
  group: number,
  protocols: readonly LogProtocol[],
): number[] {
  const isKept = ({ replication }: LogProtocol): boolean =>
    group === 0 ? getMapReplication(map) === replication : keepsLogsFor(map, replication);
  return protocols.filter(isKept).map((protocol) => toLogNumber(protocol, group));
}
