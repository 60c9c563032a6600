/** The metrics of job queues. Each replica of a bucket reports them, so their series outlast a change of the leader. */
import type { Rights } from '../../../access/rights.js';
import type { QueueReport } from '../../../node/statistics/queue-statistics.js';
import type { Metric } from './metric.js';

/** A queue's name is part of its keys, so a user sees only the queues whose keys it may read. */
export function filterQueues(report: QueueReport, rights: Rights): QueueReport {
  const queues = report.queues.filter(({ bucket, queue }) =>
    rights.mayRead(bucket, Buffer.from(`queue:${queue}:ready`)),
  );
  return { ...report, queues };
}

export const QUEUE_METRICS: readonly Metric<QueueReport>[] = [
  {
    name: 'quoin_queue_jobs',
    type: 'gauge',
    help: "Jobs of a queue that are ready, running, delayed, blocked or dead, in this node's replica",
    labels: ['bucket', 'queue', 'state'],
    read: ({ queues }) =>
      queues.flatMap(({ bucket, queue, jobs }) =>
        Object.entries(jobs).map(([state, value]) => ({ labels: { bucket, queue, state }, value })),
      ),
  },
  {
    name: 'quoin_queue_expired_leases',
    type: 'gauge',
    help: 'Running jobs of a queue whose worker has been silent for longer than its lease',
    labels: ['bucket', 'queue'],
    read: ({ queues }) =>
      queues.map(({ bucket, queue, expiredLeases }) => ({ labels: { bucket, queue }, value: expiredLeases })),
  },
  {
    name: 'quoin_queue_oldest_ready_seconds',
    type: 'gauge',
    help: 'Time for which the oldest job of a queue that is ready, overdue or past its lease has waited for a worker, or 0 if there is none',
    labels: ['bucket', 'queue'],
    read: ({ queues }) =>
      queues.map(({ bucket, queue, oldestReadyMs }) => ({
        labels: { bucket, queue },
        value: oldestReadyMs / 1000,
      })),
  },
  {
    name: 'quoin_queue_oldest_refused_seconds',
    type: 'gauge',
    help: "Time for which the oldest job of a queue that misses its workers' schema has been refused, or 0 if there is none",
    labels: ['bucket', 'queue'],
    read: ({ queues }) =>
      queues.map(({ bucket, queue, oldestRefusedMs }) => ({
        labels: { bucket, queue },
        value: oldestRefusedMs / 1000,
      })),
  },
  {
    name: 'quoin_queue_metrics_truncated',
    type: 'gauge',
    help: '1 if the number of queues exceeds a limit, so that one with jobs may have no metrics',
    read: ({ isTruncated }) => Number(isTruncated),
  },
];
