/**
 * Tells whether the jobs of a queue advance. Its counts do not: the jobs of a worker that has died still count as running.
 * `node/statistics/queue-statistics.ts` has the same figures for the metrics.
 *
 * Invariant: a queue takes a bounded number of reads, whatever it holds.
 */
import { parseJobLeaseMs, WORKER_GROUP } from '../../base/job-record.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { CollectionKey } from '../collections/collection-key.js';
import { decodeIntegerReply, decodeListReply, decodeTextReply } from '../collections/command.js';
import { listLanes, readGroup } from '../queues/job-listing.js';
import { isCurrentDelivery, type JobStore } from '../queues/job-store.js';
import { toJobDelivery } from '../queues/outdated-deliveries.js';
import type { JobCounts } from '../queues/types.js';

/** This many deliveries, and as many refused ids, are checked for a job that is gone. Those after them count as they are. */
const CHECKED_JOBS = 20;
const COUNTED_LEASES = 10_000;
/** An idle worker starts a job at once, so without a running job a much shorter wait shows that there is none. */
const MAX_WAIT_MS = { idle: 60_000, busy: 600_000 };

export interface QueueProgress {
  /** For how long the oldest job that may start has waited for a worker, or 0 if there is none. */
  readonly oldestDueMs: number;
  /** The running jobs whose worker has been silent for longer than its lease. */
  readonly expiredLeases: number;
  /** The jobs that miss the schema of each worker that has taken them. */
  readonly refused: number;
}

export type QueueProblem = 'stalled' | 'expired leases' | 'backlog' | 'refused jobs' | 'dead jobs';

/** Returns the time for which each expired lease has been over. */
async function listExpiredMs(jobs: JobStore, leaseMs: number): Promise<number[]> {
  const args = [WORKER_GROUP, 'IDLE', String(leaseMs), '-', '+', String(COUNTED_LEASES)];
  const ready = new CollectionKey(jobs.bucket, jobs.toKey('ready'));
  const rows = decodeListReply(await readGroup(ready.read('XPENDING', args, undefined), []));
  return rows.map((row) => decodeIntegerReply(decodeListReply(row)[2]) - leaseMs);
}

async function findFirstReadyMs(jobs: JobStore): Promise<number> {
  const ready = new CollectionKey(jobs.bucket, jobs.toKey('ready'));
  // A delivery leaves the stream when its job ends, so all that follow the last pending one wait for a worker.
  const [, , last] = decodeListReply(await readGroup(ready.read('XPENDING', [WORKER_GROUP], undefined), []));
  const from = last === undefined || last === null ? '0-0' : decodeTextReply(last);
  let checked = 0;
  for await (const entry of jobs.bucket.stream(ready.bytes).entries({ from, limit: CHECKED_JOBS + 2 })) {
    if (entry.id === from) continue;
    const delivery = toJobDelivery(entry);
    if (checked++ === CHECKED_JOBS || isCurrentDelivery(delivery, (await jobs.read(delivery.id)).job))
      return Number.parseInt(entry.id, 10);
  }
  return Number.POSITIVE_INFINITY;
}

/** An id stays in the set for a while after a worker has accepted its job. */
async function countRefused(jobs: JobStore): Promise<number> {
  const refused = jobs.bucket.sortedSet(jobs.toKey('refused'));
  const size = await refused.size();
  if (size === 0) return 0;
  const first = await refused.slice(0, CHECKED_JOBS);
  const records = await Promise.all(first.map(({ member }) => jobs.read(member)));
  return Math.max(0, size - records.filter(({ job }) => job?.isRefused !== true).length);
}

async function readLeaseMs(jobs: JobStore): Promise<number> {
  const lease = await jobs.readLease().catch((error: unknown) => {
    if (hasErrorCode(error, 'WRONG_TYPE')) return undefined;
    throw error;
  });
  return parseJobLeaseMs(lease);
}

async function measureLane(jobs: JobStore, counts: JobCounts): Promise<QueueProgress> {
  const [expiredMs, readyMs, [firstDelayed], refused] = await Promise.all([
    counts.running === 0 ? [] : readLeaseMs(jobs).then((leaseMs) => listExpiredMs(jobs, leaseMs)),
    counts.ready === 0 ? Number.POSITIVE_INFINITY : findFirstReadyMs(jobs),
    counts.delayed === 0 ? [] : jobs.bucket.sortedSet(jobs.toKey('delayed')).slice(0, 1),
    counts.ready + counts.delayed === 0 ? 0 : countRefused(jobs),
  ]);
  // Only workers promote delayed jobs, so an overdue one counts as ready.
  const sinceMs = Math.min(readyMs, firstDelayed?.score ?? Number.POSITIVE_INFINITY);
  const oldestDueMs = Math.round(Math.max(0, jobs.bucket.clock.wallMs() - sinceMs, ...expiredMs));
  return { oldestDueMs, expiredLeases: expiredMs.length, refused };
}

export async function measureQueueProgress(jobs: JobStore, counts: JobCounts): Promise<QueueProgress> {
  const isEmpty = counts.ready + counts.running + counts.delayed === 0;
  const lanes = isEmpty
    ? []
    : await Promise.all((await listLanes(jobs)).map((lane) => measureLane(lane, counts)));
  return {
    oldestDueMs: Math.max(0, ...lanes.map(({ oldestDueMs }) => oldestDueMs)),
    expiredLeases: lanes.reduce((sum, { expiredLeases }) => sum + expiredLeases, 0),
    refused: lanes.reduce((sum, { refused }) => sum + refused, 0),
  };
}

/** Returns what an operator must look at, the worst first. A queue without a problem is healthy. */
export function listQueueProblems(queue: JobCounts & QueueProgress): QueueProblem[] {
  const { running, dead, oldestDueMs, expiredLeases, refused } = queue;
  const isBusy = running > expiredLeases;
  const problems: QueueProblem[] = [];
  if (!isBusy && oldestDueMs > MAX_WAIT_MS.idle) problems.push('stalled');
  if (expiredLeases > 0) problems.push('expired leases');
  if (isBusy && oldestDueMs > MAX_WAIT_MS.busy) problems.push('backlog');
  if (refused > 0) problems.push('refused jobs');
  if (dead > 0) problems.push('dead jobs');
  return problems;
}
