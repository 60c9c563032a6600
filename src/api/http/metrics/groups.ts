/**
 * Metrics of this node's replicas of each group's logs. Logs other than Raft carry the name of their replication in the `log`
 * label.
 */

import type { NodeServer } from '../../../node/types.js';
import type { GroupStatus } from '../../../replication/log/group-status.js';
import type { Metric, Sample } from './metric.js';

type LocalStatus = NonNullable<GroupStatus['local']>;

interface LocalLog {
  readonly labels: { readonly group: number; readonly log?: string };
  readonly local: LocalStatus;
}

function localLogs(node: NodeServer): LocalLog[] {
  return node.status.groupStatus().flatMap(({ group, local, furtherLogs = [] }) => {
    const logs = furtherLogs.map((log) => ({
      labels: { group, log: log.replication },
      local: log.local,
    }));
    return [{ labels: { group }, local }, ...logs].flatMap(({ labels, local: part }) =>
      part === undefined ? [] : [{ labels, local: part }],
    );
  });
}

function logMetric(name: string, help: string, value: (local: LocalStatus) => number): Metric {
  return {
    name,
    type: 'gauge',
    help,
    labels: ['group', 'log'],
    read: ({ node }) => localLogs(node).map(({ labels, local }) => ({ labels, value: value(local) })),
  };
}

/** Returns the lag of each follower. The list is empty unless this node leads the log. */
function lagOfFollowers(node: NodeServer, { labels, local }: LocalLog): readonly Sample[] {
  if (local.role !== 'leader') return [];
  return Object.entries(local.matchIndexes)
    .filter(([follower]) => follower !== node.id)
    .map(([follower, matchIndex]) => ({
      labels: { ...labels, follower },
      value: Math.max(0, local.lastIndex - matchIndex),
    }));
}

export const GROUP_METRICS: readonly Metric[] = [
  logMetric('quoin_group_leads', '1 when this node leads the group', ({ role }) =>
    role === 'leader' ? 1 : 0,
  ),
  logMetric('quoin_group_term', 'Current term of the log', ({ term }) => term),
  logMetric('quoin_group_last_index', 'Last index in the log', ({ lastIndex }) => lastIndex),
  logMetric(
    'quoin_group_durable_index',
    'Last index that a checkpoint of this node reflects; the log is synced further',
    ({ durableIndex }) => durableIndex,
  ),
  logMetric('quoin_group_commit_index', 'Last committed index', ({ commitIndex }) => commitIndex),
  logMetric('quoin_group_applied_index', 'Last applied index', ({ appliedIndex }) => appliedIndex),
  logMetric(
    'quoin_group_pending_requests',
    'Requests that wait at this replica to be proposed or applied',
    ({ pendingRequests }) => pendingRequests,
  ),
  {
    name: 'quoin_leader_transfers_total',
    type: 'counter',
    help: 'Transfers of leadership from this node; for the reason shutdown, those to this node',
    labels: ['reason'],
    read: ({ node }) =>
      [...node.status.transfers.counts].map(([reason, value]) => ({ labels: { reason }, value })),
  },
  {
    name: 'quoin_group_follower_lag_entries',
    type: 'gauge',
    help: 'Entries by which a follower is behind this node, its leader',
    labels: ['group', 'log', 'follower'],
    read: ({ node }) => localLogs(node).flatMap((log) => lagOfFollowers(node, log)),
  },
];
