/** Planted bugs that the tours of queues and workers find. */
import { BucketHandle } from '../../../../src/client/bucket/bucket-handle.js';
import { emitProcessWarning } from '../../../../src/client/known-options.js';
import { JobDeliveries } from '../../../../src/client/queues/deliveries.js';
import { JobExecution } from '../../../../src/client/queues/execution.js';
import { JobStore } from '../../../../src/client/queues/job-store.js';
import { BucketQueue } from '../../../../src/client/queues/queue.js';
import { TakeJobsCommand } from '../../../../src/client/queues/take-command.js';
import { JobWorker } from '../../../../src/client/queues/worker.js';
import { WorkerTransport } from '../../../../src/embed/worker-transport.js';
import { hang } from '../../../application/tours/tour.js';
import { changeLimits } from '../../../limits.js';
import { patchHidden, patchMethod } from '../../../patch.js';
import { changeOptions } from '../focus.js';
import { aimAtTours, changeResult, ignoreOption } from './focus.js';

const STORE = JobStore.prototype;
const WORKER = JobWorker.prototype;

function changeDefaults(defaults: object): () => void {
  return patchHidden(BucketHandle.prototype, 'queue', (_bucket, [name, schema, options], next) =>
    next([name, schema, { ...defaults, ...(options as object) }]),
  );
}

/** Makes a worker without `onError` warn of each error. */
function warnEachTime(): () => void {
  return patchHidden(BucketQueue.prototype, 'work', (queue, [handler, options], next) => {
    const onError = (): void =>
      emitProcessWarning(`queue '${(queue as { name: string }).name}' has an error`);
    return next([handler, { onError, ...(options as object) }]);
  });
}

export const JOB_TOUR_MUTATIONS = aimAtTours(
  { jobCallers: 1 },
  {
    'job states': [
      [
        'idle-does-not-wait',
        'A worker counts as idle while jobs are due.',
        () => patchMethod(WORKER, 'idle', () => async () => {}),
      ],
      [
        'dead-job-is-not-counted',
        'The counts of a queue leave out its dead jobs.',
        () => changeResult(BucketQueue.prototype, 'counts', { dead: 0 }),
      ],
      [
        'job-failure-is-not-reported',
        'The failure of a job does not reach onError.',
        () => ignoreOption(BucketQueue.prototype, 'work', 1, 'onError'),
      ],
      [
        'retry-leaves-the-job-dead',
        'A retry reports success without a change.',
        () => patchMethod(STORE, 'retry', () => async () => true),
      ],
      [
        'deleted-job-stays',
        'The deletion of a job reports success without a change.',
        () => patchMethod(STORE, 'delete', () => async () => true),
      ],
      [
        'added-job-is-dropped',
        'A job whose id is taken is dropped without an error.',
        () =>
          patchHidden(BucketQueue.prototype, 'add', (_queue, [value, options], next) =>
            next([value, { replace: false, ...(options as object) }]),
          ),
      ],
      [
        'job-id-exceeds-its-limit',
        'The id of a job may have one byte more than its limit.',
        () => changeLimits({ maxJobIdBytes: 257 }),
      ],
    ],
    'dead letters': [
      [
        'dead-letter-has-no-details',
        'A dead letter lacks the details of its failure.',
        () => ignoreOption(STORE, 'markDead', 1, 'details'),
      ],
      [
        'invalid-job-waits',
        'An invalid job waits although its queue asks for a dead letter.',
        () => ignoreOption(BucketHandle.prototype, 'queue', 2, 'whenInvalid'),
      ],
    ],
    'job values': [
      [
        'queue-ignores-its-codec',
        'A queue stores plain JSON despite its codec.',
        () => ignoreOption(BucketHandle.prototype, 'queue', 2, 'codec'),
      ],
      [
        'queue-ignores-upgrade',
        'A worker gets an old job as it is stored.',
        () => ignoreOption(BucketHandle.prototype, 'queue', 2, 'upgrade'),
      ],
    ],
    'job writes': [
      [
        'job-starts-with-a-write-of-its-own',
        'A worker takes, starts and completes a job with three writes.',
        () => patchMethod(TakeJobsCommand.prototype, 'take', () => async () => undefined),
      ],
    ],
    'queue limits': [
      [
        'queue-uses-a-foreign-key',
        'A queue wakes its workers through a key outside its own.',
        () =>
          patchHidden(STORE, 'toKey', (_jobs, args, next) =>
            args[0] === 'wake' ? 'queues:wake' : next(args),
          ),
      ],
      [
        'queue-accepts-a-ttl',
        'A job is added in a bucket whose keys expire.',
        () => changeResult(WorkerTransport.prototype, 'readTraits', { ttlMs: 0 }),
      ],
    ],
    'job retries': [
      ['job-has-four-attempts', 'A job has four attempts by default.', () => changeDefaults({ attempts: 4 })],
      [
        'backoff-does-not-double',
        'Each pause of a job is that after its first failure.',
        () =>
          patchHidden(STORE, 'schedule', (jobs, [buffer, id, job, delayMs, notes], next) =>
            next([buffer, id, job, delayMs && (jobs as JobStore).policy.backoffMs, notes]),
          ),
      ],
      [
        'failed-completion-ends-the-attempt',
        'A job does not fail with its complete.',
        () =>
          patchHidden(STORE, 'complete', (_jobs, args, next) =>
            (next(args) as Promise<unknown>).catch(() => undefined),
          ),
      ],
      [
        'job-failure-is-silent',
        'The failure of a job causes no warning.',
        () => changeOptions(BucketQueue.prototype, 'work', 1, { onError: () => {} }),
      ],
    ],
    'waiting jobs': [
      [
        'waiting-job-is-offered-late',
        'The pause of a job that waits for a newer worker is twice as long.',
        () =>
          patchHidden(STORE, 'refuse', (_jobs, [attempt, pauseMs], next) =>
            next([attempt, 2 * Number(pauseMs)]),
          ),
      ],
      [
        'waiting-job-does-not-age',
        'A job that waits for a newer worker is offered every 5 s forever.',
        () => patchMethod(STORE, 'readRefusedSinceMs', () => async () => undefined),
      ],
      [
        'newer-worker-awaits-the-pause',
        'A worker that starts leaves the waiting jobs that it accepts in their pause.',
        () => patchMethod(STORE, 'reofferRefused', () => async () => {}),
      ],
      ['waiting-job-warns-each-time', 'Each offer of a waiting job causes a warning.', warnEachTime],
    ],
    'worker stops': [
      [
        'stop-waits-too-briefly',
        'A worker that stops waits for 10 s by default.',
        () =>
          patchHidden(WORKER, 'stop', (_worker, [options], next) => next([options ?? { waitMs: 10_000 }])),
      ],
      [
        'stop-waits-for-the-store',
        'A worker does not stop before the store has taken its jobs back.',
        () =>
          patchHidden(WORKER, 'stop', async (worker, args, next) => {
            await next(args);
            await (worker as JobWorker<unknown>).idle();
          }),
      ],
    ],
    'worker outages': [
      ['outage-warns-each-time', 'Each failed call of a worker causes a warning.', warnEachTime],
      [
        'lease-is-too-short',
        'The lease of a job lasts 20 s by default.',
        () => changeDefaults({ leaseMs: 20_000 }),
      ],
      [
        'outage-keeps-the-signal',
        'A worker does not abort a job whose lease it cannot renew.',
        () => patchMethod(JobExecution.prototype, 'lose', () => () => {}),
      ],
      [
        'outage-ends-the-worker',
        'A worker takes no more jobs after a call has failed.',
        () =>
          patchHidden(JobDeliveries.prototype, 'fetch', (_deliveries, args, next) =>
            (next(args) as Promise<unknown>).catch(hang),
          ),
      ],
    ],
    'ignored timeouts': [
      [
        'timed-out-handler-keeps-its-slot',
        'The next job waits for a handler that ignores its timeout.',
        () =>
          patchHidden(BucketQueue.prototype, 'work', (_queue, [handler, options], next) => {
            let last: Promise<unknown> = Promise.resolve();
            const runInSequence = (job: unknown): Promise<unknown> => {
              last = last.then(() => (handler as (job: unknown) => unknown)(job));
              return last;
            };
            return next([runInSequence, options]);
          }),
      ],
    ],
    'late completions': [
      [
        'timeout-ends-the-commit',
        'The timeout fails a job whose complete is already committing.',
        () =>
          patchHidden(STORE, 'complete', (jobs, args, next) => {
            const { bucket, policy } = jobs as JobStore;
            const timeout = new Promise((_resolve, reject) =>
              bucket.clock.startTimer(policy.timeoutMs!, () => reject(new Error('too late'))),
            );
            return Promise.race([next(args), timeout]);
          }),
      ],
    ],
  },
);
