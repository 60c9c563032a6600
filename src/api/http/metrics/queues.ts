/** The metrics of job queues. Each replica of a bucket reports them, so their series outlast a change of the leader. */
import type { QueueReport } from '../../../node/statistics/queue-statistics.js';
import type { Metric, MetricSources } from './metric.js';

const reports = new WeakMap<MetricSources, QueueReport>();

/** A scrape reads all metrics without yielding, so those of one scrape share a report. */
function readReport(sources: MetricSources): QueueReport {
  const report = reports.get(sources) ?? sources.node.status.measureQueues();
  reports.set(sources, report);
  queueMicrotask(() => reports.delete(sources));
  return report;
}

export const QUEUE_METRICS: readonly Metric[] = [
  {
    name: 'quoin_queue_jobs',
    type: 'gauge',
    help: "Jobs of a queue that are ready, running, delayed or dead, in this node's replica",
    labels: ['bucket', 'queue', 'state'],
    read: (sources) =>
      readReport(sources).queues.flatMap(({ bucket, queue, jobs }) =>
        Object.entries(jobs).map(([state, value]) => ({ labels: { bucket, queue, state }, value })),
      ),
  },
  {
    name: 'quoin_queue_oldest_ready_seconds',
    type: 'gauge',
    help: 'Time for which the oldest ready or overdue job of a queue has waited for a worker, or 0 if there is none',
    labels: ['bucket', 'queue'],
    read: (sources) =>
      readReport(sources).queues.map(({ bucket, queue, oldestReadyMs }) => ({
        labels: { bucket, queue },
        value: oldestReadyMs / 1000,
      })),
  },
  {
    name: 'quoin_queue_oldest_refused_seconds',
    type: 'gauge',
    help: "Time for which the oldest job of a queue that misses its workers' schema has been refused, or 0 if there is none",
    labels: ['bucket', 'queue'],
    read: (sources) =>
      readReport(sources).queues.map(({ bucket, queue, oldestRefusedMs }) => ({
        labels: { bucket, queue },
        value: oldestRefusedMs / 1000,
      })),
  },
  {
    name: 'quoin_queue_metrics_truncated',
    type: 'gauge',
    help: '1 if the search for queues has reached its limit, so that some may have no metrics',
    read: (sources) => Number(readReport(sources).isTruncated),
  },
];
