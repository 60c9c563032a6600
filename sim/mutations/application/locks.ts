/** Planted bugs in the client's locks, elections and scheduled jobs. */
import { QuoinError } from '../../../src/base/errors.js';
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import { CronTimes } from '../../../src/client/locks/cron-times.js';
import { LastRun } from '../../../src/client/locks/last-run.js';
import type { Work } from '../../../src/client/locks/lock.js';
import type { LockQueueRequest, LockTicket } from '../../../src/client/locks/lock-queue.js';
import type { ElectionOptions, ScheduleOptions } from '../../../src/client/locks/options.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { patchHidden, patchMethod } from '../../patch.js';
import type { Mutation } from '../mutation.js';
import { aimBugs, changeOptions } from './focus.js';

/** Changes the renewals of tokens that have been granted the lock. */
function changeRenewals(
  change: (renew: () => Promise<LockTicket>, request: LockQueueRequest) => Promise<LockTicket>,
): () => void {
  const granted = new WeakMap<WorkerTransport, Set<number>>();
  return patchMethod(
    WorkerTransport.prototype,
    'joinLockQueue',
    (original) =>
      async function (this: WorkerTransport, name, request, signal) {
        const send = (): Promise<LockTicket> => original.call(this, name, request, signal);
        if (granted.get(this)?.has(request.token) === true) return await change(send, request);
        const ticket = await send();
        if (ticket.isHeld) granted.set(this, (granted.get(this) ?? new Set<number>()).add(ticket.token));
        return ticket;
      },
  );
}

function forceRuns(runs: ScheduleOptions['runs']): () => void {
  return changeOptions(BucketHandle.prototype, 'once', 3, { runs });
}

export const HELD_LOCK_MUTATIONS: readonly Mutation[] = [
  ...aimBugs({ lockCallers: 4, instanceFaultEveryMs: 10_000 }, 22_000, [
    {
      name: 'failed-renewal-extends-the-lease',
      sentence: 'A holder counts a renewal that has failed as one that has succeeded.',
      checker: 'lock exclusion',
      apply: () => changeRenewals((renew, { token }) => renew().catch(() => ({ token, isHeld: true }))),
    },
    {
      name: 'commit-drops-its-token',
      sentence: 'A transaction does not pass its fencing token to the store.',
      checker: 'fencing tokens',
      apply: () =>
        patchHidden(WorkerTransport.prototype, 'commit', (_transport, [steps], next) => next([steps])),
    },
    {
      name: 'lock-hides-its-loss',
      sentence: 'A call of lock succeeds although its lock was lost.',
      checker: 'lock loss',
      apply: () =>
        patchHidden(BucketHandle.prototype, 'lock', (_bucket, args, next) =>
          (next(args) as Promise<unknown>).catch((error: unknown) => {
            if (typeof args[1] !== 'function' || !hasErrorCode(error, 'LOCK_LOST')) throw error;
          }),
        ),
    },
    {
      name: 'dead-holder-keeps-its-lock',
      sentence: 'The lease of a holder that is gone lasts three times ttlMs.',
      checker: 'lock progress',
      apply: () =>
        patchHidden(
          WorkerTransport.prototype,
          'joinLockQueue',
          (_transport, [name, request, signal], next) => {
            const { ttlMs } = request as LockQueueRequest;
            return next([name, { ...(request as object), ttlMs: 3 * ttlMs }, signal]);
          },
        ),
    },
    {
      name: 'former-leader-gives-up',
      sentence: 'A leader that has lost its lock does not campaign again.',
      checker: 'lock loss',
      apply: () =>
        patchHidden(BucketHandle.prototype, 'elect', (bucket, [name, work, options]) =>
          (bucket as BucketHandle).lock(name as string, work as Work<unknown>, options as ElectionOptions),
        ),
    },
  ]),
  ...aimBugs({ lockCallers: 4, thinkMeanMs: 300 }, 10_000, [
    {
      name: 'holder-does-not-renew',
      sentence: 'A holder sends no renewals.',
      checker: 'lock renewals',
      apply: () => changeRenewals(() => new Promise(() => {})),
    },
    {
      name: 'lock-is-not-released',
      sentence: 'A lock passes on only when its lease has ended.',
      checker: 'lock progress',
      apply: () => patchMethod(WorkerTransport.prototype, 'leaveLockQueue', () => async () => {}),
    },
    {
      name: 'lock-ignores-its-wait',
      sentence: 'A call of lock waits beyond waitMs.',
      checker: 'lock progress',
      apply: () =>
        patchHidden(BucketHandle.prototype, 'lock', (_bucket, args, next) =>
          next([...args.slice(0, -1), { ...(args.at(-1) as object), waitMs: undefined }]),
        ),
    },
    {
      name: 'lock-ignores-its-signal',
      sentence: 'A call of lock waits on, or lets its work go on, after its signal is aborted.',
      checker: 'lock signals',
      apply: () =>
        patchHidden(BucketHandle.prototype, 'lock', (_bucket, args, next) =>
          next([...args.slice(0, -1), { ...(args.at(-1) as object), signal: undefined }]),
        ),
    },
    {
      name: 'election-ignores-its-signal',
      sentence: 'A call of elect waits on, or lets its work go on, after its signal is aborted.',
      checker: 'lock signals',
      apply: () => changeOptions(BucketHandle.prototype, 'elect', 2, { signal: undefined }),
    },
    {
      name: 'waiter-loses-its-place',
      sentence: 'A waiter goes to the end of the queue whenever its request times out.',
      checker: 'lock order',
      apply: () =>
        patchMethod(
          WorkerTransport.prototype,
          'joinLockQueue',
          (original) =>
            async function (this: WorkerTransport, name, request, signal) {
              const ticket = await original.call(this, name, request, signal);
              if (ticket.isHeld || request.waitMs === 0) return ticket;
              await this.leaveLockQueue(name, ticket.token);
              throw new QuoinError('LOCK_LOST', 'the wait has ended');
            },
        ),
    },
  ]),
  ...aimBugs({ scheduleCallers: 4, crashLoopRate: 0.1 }, 8000, [
    {
      name: 'scheduled-run-is-not-recorded',
      sentence: 'A scheduled job runs in each process.',
      checker: 'schedules',
      apply: () =>
        patchMethod(
          LastRun.prototype,
          'write',
          (original) =>
            async function (this: LastRun, record, timeMs) {
              return record.version !== 'absent' || (await original.call(this, record, timeMs));
            },
        ),
    },
    {
      name: 'at-most-once-runs-again',
      sentence: 'A run that crashes is repeated despite at-most-once.',
      checker: 'schedules',
      apply: () => forceRuns('at-least-once'),
    },
    {
      name: 'at-least-once-is-not-repeated',
      sentence: 'A run that crashes is not repeated despite at-least-once.',
      checker: 'schedules',
      apply: () => forceRuns('at-most-once'),
    },
    {
      name: 'schedule-never-runs',
      sentence: 'A scheduled job finds no time at which it is due.',
      checker: 'schedules',
      apply: () => patchMethod(CronTimes.prototype, 'nextAfter', () => () => undefined),
    },
  ]),
];
