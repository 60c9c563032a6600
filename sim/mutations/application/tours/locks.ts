/** Planted bugs that the tours of locks and scheduled jobs find. */
import { BucketHandle } from '../../../../src/client/bucket/bucket-handle.js';
import { hasErrorCode } from '../../../../src/client/bucket/key-errors.js';
import { CronTimes } from '../../../../src/client/locks/cron-times.js';
import type { LockQueueRequest } from '../../../../src/client/locks/lock-queue.js';
import { Schedule } from '../../../../src/client/locks/schedule.js';
import { WorkerTransport } from '../../../../src/embed/worker-transport.js';
import { patchHidden, patchMethod } from '../../../patch.js';
import { changeOptions } from '../focus.js';
import { aimAtTours, ignoreOption } from './focus.js';

const BUCKET = BucketHandle.prototype;

/** Replaces the LOCK_LOST of a request for a queue entry, if it is that of a holder, or that of a waiter. */
function replaceLoss(of: 'holder' | 'waiter', replace: (request: LockQueueRequest) => unknown): () => void {
  return patchHidden(WorkerTransport.prototype, 'joinLockQueue', (_transport, args, next) =>
    (next(args) as Promise<unknown>).catch((error: unknown) => {
      const request = args[1] as LockQueueRequest;
      if (!hasErrorCode(error, 'LOCK_LOST') || (request.waitMs === 0) !== (of === 'holder')) throw error;
      return replace(request);
    }),
  );
}

export const LOCK_TOUR_MUTATIONS = [
  ...aimAtTours(
    { lockCallers: 1 },
    {
      'taken locks': [
        [
          'set-drops-its-token',
          'A plain write does not pass its fencing token to the store.',
          () => ignoreOption(BUCKET, 'set', 2, 'token'),
        ],
        [
          'collection-drops-its-token',
          'A write to a collection does not pass its fencing token to the store.',
          () => ignoreOption(BUCKET, 'runCommand', 1, 'token'),
        ],
        [
          'release-hides-its-loss',
          'A release succeeds although its lock was deleted since the last renewal.',
          () =>
            patchHidden(WorkerTransport.prototype, 'leaveLockQueue', (_transport, args, next) =>
              (next(args) as Promise<unknown>).catch(() => undefined),
            ),
        ],
        [
          'taken-lock-keeps-its-signal',
          'A holder ignores a renewal that is rejected.',
          () => replaceLoss('holder', ({ token }) => ({ token, isHeld: true })),
        ],
        [
          'waiter-does-not-queue-again',
          'A waiter gives up when the key of its lock is deleted.',
          () => replaceLoss('waiter', () => Promise.reject(new Error('the queue is gone'))),
        ],
      ],
      'lock leases': [
        [
          'lock-has-a-long-lease',
          'The lease of a lock lasts 30 s by default.',
          () =>
            patchHidden(BUCKET, 'lock', (_bucket, args, next) =>
              next(args.length > 1 ? args : [...args, { ttlMs: 30_000 }]),
            ),
        ],
        [
          'lock-drops-its-result',
          'A call of lock does not resolve to the result of its work.',
          () =>
            patchHidden(BUCKET, 'lock', (_bucket, args, next) =>
              (next(args) as Promise<unknown>).then(() => undefined),
            ),
        ],
      ],
    },
  ),
  ...aimAtTours(
    { scheduleCallers: 1 },
    {
      'missed runs': [
        [
          'late-run-is-not-skipped',
          'A scheduled job ignores maxDelayMs.',
          () => ignoreOption(BUCKET, 'once', 3, 'maxDelayMs'),
        ],
        [
          'schedule-ignores-its-zone',
          'A scheduled job reads its expression as UTC.',
          () => ignoreOption(BUCKET, 'once', 3, 'timeZone'),
        ],
        [
          'missed-runs-are-not-merged',
          'A scheduled job makes up for the first missed run instead of the latest.',
          () =>
            patchMethod(
              CronTimes.prototype,
              'latestBetween',
              (original) =>
                function (this: CronTimes, afterMs, nowMs) {
                  return original.call(this, afterMs, nowMs) && this.nextAfter(afterMs);
                },
            ),
        ],
      ],
      'schedule stops': [
        [
          'schedule-has-a-local-zone',
          'A scheduled job does not use UTC by default.',
          () => changeOptions(BUCKET, 'once', 3, { timeZone: 'Asia/Tokyo' }),
        ],
        [
          'failed-run-is-silent',
          'What a scheduled job throws causes no warning.',
          () => changeOptions(BUCKET, 'once', 3, { onError: () => {} }),
        ],
        [
          'stop-leaves-the-run-behind',
          'The stop of a scheduled job does not wait for its run.',
          () =>
            patchHidden(Schedule.prototype, 'stop', (_job, args, next) => Promise.resolve(void next(args))),
        ],
        [
          'schedule-ignores-its-signal',
          'A scheduled job goes on after its signal is aborted.',
          () => ignoreOption(BUCKET, 'once', 3, 'signal'),
        ],
      ],
    },
  ),
];
