/** Planted bugs in queues of jobs. */
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import { CollectionKey } from '../../../src/client/collections/collection-key.js';
import { JobDeliveries } from '../../../src/client/queues/deliveries.js';
import { JobExecution } from '../../../src/client/queues/execution.js';
import { JobOrder } from '../../../src/client/queues/job-order.js';
import { JobStore } from '../../../src/client/queues/job-store.js';
import { BucketQueue } from '../../../src/client/queues/queue.js';
import { JobWorker } from '../../../src/client/queues/worker.js';
import { TransactionBuffer } from '../../../src/client/transactions/buffer.js';
import { runOutside } from '../../../src/client/transactions/outer-calls.js';
import { JOIN_TRANSACTION, transactOnBuffer } from '../../../src/client/transactions/structures.js';
import type { Transaction } from '../../../src/client/transactions/types.js';
import { patchHidden, patchMethod } from '../../patch.js';
import type { Mutation } from '../mutation.js';
import { aimBugs, changeOptions } from './focus.js';

function changeQueueOptions(changed: object): () => void {
  return changeOptions(BucketHandle.prototype, 'queue', 2, changed);
}

export const JOB_MUTATIONS: readonly Mutation[] = [
  // The audit finds these bugs, so a short run is cheaper.
  ...aimBugs({ jobCallers: 2, thinkMeanMs: 20 }, 400, [
    {
      name: 'job-outlives-its-rollback',
      sentence: 'A job that a transaction adds exists although the transaction does not commit.',
      checker: 'definite errors',
      apply: () =>
        patchMethod(
          BucketQueue.prototype,
          JOIN_TRANSACTION,
          () =>
            function (this: BucketQueue<unknown, unknown>) {
              return {
                add: (value, options) => runOutside(() => this.add(value, options)),
                delete: (id) => runOutside(() => this.delete(id)),
              };
            },
        ),
    },
    {
      name: 'failed-job-is-dropped',
      sentence: 'A job whose handler throws is deleted.',
      checker: 'job loss',
      apply: () =>
        patchMethod(
          JobStore.prototype,
          'fail',
          () =>
            function (this: JobStore, attempt) {
              return this.complete(attempt, () => undefined);
            },
        ),
    },
    {
      name: 'job-dies-early',
      sentence: 'A job is dead after its first failure.',
      checker: 'job attempts',
      apply: () => changeQueueOptions({ attempts: 1 }),
    },
  ]),
  ...aimBugs({ jobCallers: 4, thinkMeanMs: 100 }, 4000, [
    {
      name: 'job-id-is-taken-twice',
      sentence: 'A job replaces the waiting one that has its id.',
      checker: 'job ids',
      apply: () => patchMethod(TransactionBuffer.prototype, 'has', () => async () => false),
    },
    {
      name: 'lost-attempt-completes',
      sentence: 'The writes of complete commit although the attempt has lost its job.',
      checker: 'job completion',
      apply: () =>
        patchHidden(JobStore.prototype, 'complete', (jobs, args, next) =>
          (next(args) as Promise<unknown>).catch((error: unknown) => {
            if (!hasErrorCode(error, 'LOCK_LOST')) throw error;
            return (jobs as JobStore).bucket.transaction(args[1] as (tx: Transaction) => unknown);
          }),
        ),
    },
    {
      name: 'newer-job-dies',
      sentence: "A job that misses the worker's schema is dead although it should wait.",
      checker: 'job attempts',
      apply: () => changeQueueOptions({ whenInvalid: 'dead' }),
    },
    {
      name: 'stop-counts-the-attempt',
      sentence: 'A worker that stops counts the attempts that it returns.',
      checker: 'job attempts',
      apply: () =>
        patchMethod(
          JobStore.prototype,
          'release',
          (original) =>
            function (this: JobStore, attempt) {
              return original.call(this, { ...attempt, attempts: attempt.attempts + 1 });
            },
        ),
    },
    {
      name: 'stop-does-not-wait',
      sentence: 'A worker that stops aborts its jobs at once.',
      checker: 'job times',
      apply: () => patchHidden(JobWorker.prototype, 'stop', (_worker, _args, next) => next([{ waitMs: 0 }])),
    },
    {
      name: 'delayed-job-starts-early',
      sentence: 'A delayed job is due after half of its delay.',
      checker: 'job times',
      apply: () =>
        patchMethod(
          JobStore.prototype,
          'schedule',
          (original) =>
            function (this: JobStore, buffer, id, job, delayMs, notes) {
              original.call(this, buffer, id, job, job.attempts === 0 ? delayMs >> 1 : delayMs, notes);
            },
        ),
    },
    {
      name: 'failed-job-has-no-backoff',
      sentence: 'A job runs again at once after a failure.',
      checker: 'job times',
      apply: () => changeQueueOptions({ backoffMs: 0 }),
    },
    {
      name: 'worker-does-not-renew',
      sentence: 'A worker does not renew the leases of its jobs.',
      checker: 'job leases',
      apply: () => patchMethod(JobDeliveries.prototype, 'renew', () => async () => {}),
    },
    {
      name: 'lost-job-keeps-its-signal',
      sentence: 'A worker does not abort the signal of a job that it has lost.',
      checker: 'job signals',
      apply: () => patchMethod(JobExecution.prototype, 'lose', () => () => {}),
    },
    {
      name: 'job-has-no-timeout',
      sentence: 'A handler may run beyond timeoutMs.',
      checker: 'job signals',
      apply: () => changeQueueOptions({ timeoutMs: undefined }),
    },
    {
      name: 'worker-exceeds-its-concurrency',
      sentence: 'A worker runs more handlers than its concurrency allows.',
      checker: 'job slots',
      apply: () =>
        patchHidden(BucketQueue.prototype, 'work', (_queue, [handler, options], next) =>
          next([handler, { ...(options as object), concurrency: 100 }]),
        ),
    },
  ]),
  ...aimBugs({ orderedJobCallers: 4, thinkMeanMs: 20 }, 600, [
    {
      name: 'ordered-job-is-not-blocked',
      sentence: 'An ordered job is delivered although an earlier one of its key has not ended.',
      checker: 'job order',
      apply: () => patchMethod(JobOrder.prototype, 'join', () => async () => undefined),
    },
    {
      name: 'dead-job-frees-its-key',
      sentence: 'The later jobs of a key overtake a dead one.',
      checker: 'job order',
      apply: () =>
        patchMethod(
          JobStore.prototype,
          'markDead',
          (original) =>
            async function (this: JobStore, attempt, failure) {
              await transactOnBuffer(this.bucket, (buffer) => new JobOrder(this).leave(buffer, attempt.id));
              await original.call(this, attempt, failure);
            },
        ),
    },
  ]),
  ...aimBugs({ jobCallers: 2, thinkMeanMs: 200, crashLoopRate: 0.1 }, 7000, [
    {
      name: 'cut-job-is-never-claimed',
      sentence: 'The jobs of a dead worker pass to no other.',
      checker: 'job progress',
      apply: () =>
        patchHidden(CollectionKey.prototype, 'read', (_key, args, next) =>
          args[0] === 'XPENDING' ? Promise.resolve([]) : next(args),
        ),
    },
    {
      name: 'crash-costs-no-attempt',
      sentence: 'A job that is taken from a dead worker keeps its attempt.',
      checker: 'job attempts',
      apply: () =>
        patchMethod(
          JobStore.prototype,
          'start',
          (original) =>
            async function (this: JobStore, delivery) {
              const attempt = await original.call(this, delivery);
              return attempt?.claimedVersion === undefined ? attempt : { ...attempt, attempts: 1 };
            },
        ),
    },
    {
      name: 'suspect-runs-beside-others',
      sentence: 'A job that was cut twice does not run alone.',
      checker: 'job suspects',
      apply: () =>
        patchMethod(
          JobDeliveries.prototype,
          'fetch',
          (original) =>
            async function (this: JobDeliveries, ...args) {
              return (await original.apply(this, args)).map((delivery) => ({
                ...delivery,
                isSuspect: false,
              }));
            },
        ),
    },
    {
      name: 'cut-jobs-hold-up-the-queue',
      sentence: 'New jobs wait until all jobs that were cut have run alone.',
      checker: 'job progress',
      apply: () =>
        patchHidden(JobDeliveries.prototype, 'fetch', (_deliveries, [limit, order], next) =>
          next([limit, { ...(order as object), isNewFirst: false }]),
        ),
    },
  ]),
];
