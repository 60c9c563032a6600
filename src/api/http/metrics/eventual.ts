/** Metrics of this node's part in eventual buckets. They are 0 until the cluster is known. */
import type { EventualStatistics } from '../../../replication/quorum/statistics.js';
import type { Metric, MetricDescription } from './metric.js';

function eventualMetric(
  type: MetricDescription['type'],
  name: string,
  help: string,
  value: (statistics: EventualStatistics) => number,
): Metric {
  return {
    name,
    type,
    help,
    read: ({ node }) => {
      const statistics = node.status.eventual.statistics();
      return statistics === undefined ? 0 : value(statistics);
    },
  };
}

export const EVENTUAL_METRICS: readonly Metric[] = [
  eventualMetric(
    'counter',
    'quoin_eventual_writes_total',
    'Writes of eventual buckets coordinated',
    ({ quorum }) => quorum.writes,
  ),
  eventualMetric(
    'counter',
    'quoin_eventual_reads_total',
    'Reads of eventual buckets coordinated',
    ({ quorum }) => quorum.reads,
  ),
  eventualMetric(
    'counter',
    'quoin_eventual_timeouts_total',
    'Reads that timed out waiting for a quorum, and writes that failed with an unknown outcome',
    ({ quorum }) => quorum.timeouts,
  ),
  eventualMetric(
    'counter',
    'quoin_eventual_batches_shed_total',
    'Batches of mutations from peers refused because too much waits for the disk, or it is full',
    ({ batchesShed }) => batchesShed,
  ),
  eventualMetric(
    'counter',
    'quoin_read_repairs_total',
    'Repairs of stale replicas that reads have started',
    ({ quorum }) => quorum.readRepairs,
  ),
  eventualMetric(
    'counter',
    'quoin_speculative_reads_total',
    'Additional replicas queried because a reply was late',
    ({ quorum }) => quorum.speculativeReads,
  ),
  eventualMetric(
    'counter',
    'quoin_hints_kept_total',
    'Mutations stored for unreachable nodes',
    ({ handoff }) => handoff.kept,
  ),
  eventualMetric(
    'counter',
    'quoin_hints_replayed_total',
    'Stored mutations that were delivered',
    ({ handoff }) => handoff.replayed,
  ),
  eventualMetric(
    'counter',
    'quoin_hints_dropped_total',
    'Stored mutations dropped because of their age or lack of space',
    ({ handoff }) => handoff.expired + handoff.overflowed,
  ),
  eventualMetric(
    'counter',
    'quoin_repair_sessions_total',
    'Comparisons of replicas started by this node',
    ({ repair }) => repair.sessions,
  ),
  eventualMetric(
    'counter',
    'quoin_repair_bytes_total',
    'Bytes sent and received in comparisons started by this node',
    ({ repair }) => repair.bytesMoved,
  ),
  eventualMetric(
    'counter',
    'quoin_repair_keys_total',
    'Records sent and received in comparisons started by this node',
    ({ repair }) => repair.keysMoved,
  ),
  eventualMetric(
    'counter',
    'quoin_repair_purged_total',
    'Deleted and expired records that were purged',
    ({ repair }) => repair.purged,
  ),
  eventualMetric(
    'gauge',
    'quoin_hint_bytes',
    'Bytes of keys and values stored for unreachable nodes',
    ({ hintBytes }) => hintBytes,
  ),
  eventualMetric(
    'gauge',
    'quoin_eventual_filling',
    '1 while this node, after it lost its disk, does not answer reads of eventual buckets',
    ({ filling }) => (filling ? 1 : 0),
  ),
];
