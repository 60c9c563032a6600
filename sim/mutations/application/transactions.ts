/** Planted bugs in the client's transactions. */
import { QuoinError } from '../../../src/base/errors.js';
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import { TransactionBuffer } from '../../../src/client/transactions/buffer.js';
import { ConflictQueue } from '../../../src/client/transactions/conflict-queue.js';
import { RangeQueue } from '../../../src/client/transactions/range-queue.js';
import type { TransactionWork } from '../../../src/client/transactions/run.js';
import { isWritingStep } from '../../../src/client/transactions/step.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { DeliberateError } from '../../application/write-outcomes.js';
import { changeLimits } from '../../limits.js';
import { patchHidden, patchMethod } from '../../patch.js';
import type { Mutation } from '../mutation.js';
import { aimBugs, changeCommits } from './focus.js';

export const TRANSACTION_MUTATIONS: readonly Mutation[] = [
  // The audit finds these bugs, so a short run is cheaper.
  ...aimBugs({ transactionCallers: 2, thinkMeanMs: 5 }, 400, [
    {
      name: 'failed-write-keeps-the-others',
      sentence: 'A write that fails at the commit does not roll back the others.',
      checker: 'definite errors',
      apply: () =>
        patchMethod(
          WorkerTransport.prototype,
          'commit',
          (original) =>
            function (this: WorkerTransport, steps) {
              return original.call(this, steps).catch(async (error: unknown) => {
                if (hasErrorCode(error, 'WRONG_TYPE')) await original.call(this, steps.slice(0, -1));
                throw error;
              });
            },
        ),
    },
    {
      name: 'rollback-commits',
      sentence: 'The writes of a callback that throws are committed.',
      checker: 'definite errors',
      apply: () =>
        patchMethod(
          BucketHandle.prototype,
          'transaction',
          (original) =>
            async function <Result>(this: BucketHandle, work: TransactionWork<Result>) {
              const outcome = await original.call(this, async (tx) => {
                try {
                  return await work(tx);
                } catch (error) {
                  if (error instanceof DeliberateError) return error;
                  throw error;
                }
              });
              if (outcome instanceof DeliberateError) throw outcome;
              return outcome as Result;
            },
        ),
    },
  ]),
  ...aimBugs({ transactionCallers: 4, thinkMeanMs: 10, instanceFaultEveryMs: 100 }, 6000, [
    {
      name: 'lost-reply-is-a-definite-error',
      sentence: 'A commit whose reply is lost rejects with TIMEOUT, which says that nothing was written.',
      checker: 'definite errors',
      apply: () =>
        patchHidden(WorkerTransport.prototype, 'commit', (_transport, args, next) =>
          (next(args) as Promise<unknown>).catch((error: unknown) => {
            throw hasErrorCode(error, 'OUTCOME_UNKNOWN')
              ? new QuoinError('TIMEOUT', 'no reply has come')
              : error;
          }),
        ),
    },
    {
      name: 'lost-reply-reruns-the-transaction',
      sentence: 'A transaction whose commit got no reply runs again.',
      checker: 'atomic commits',
      apply: () =>
        patchHidden(BucketHandle.prototype, 'transaction', (_bucket, args, next) =>
          (next(args) as Promise<unknown>).catch(async (error: unknown) => {
            if (hasErrorCode(error, 'OUTCOME_UNKNOWN')) await Promise.allSettled([next(args)]);
            throw error;
          }),
        ),
    },
  ]),
  ...aimBugs({ transactionCallers: 4, thinkMeanMs: 5, limits: { maxReservationMs: 200 } }, 2000, [
    {
      name: 'commit-allows-write-skew',
      sentence: 'A commit that writes does not check the keys that it has only read.',
      checker: 'serializability',
      apply: () =>
        changeCommits((steps) =>
          steps.some(isWritingStep)
            ? steps.filter((step) => isWritingStep(step) || step.range !== undefined)
            : steps,
        ),
    },
    {
      name: 'commit-allows-phantoms',
      sentence: 'A commit does not count the keys of a range that it has read.',
      checker: 'serializability',
      apply: () =>
        changeCommits((steps) =>
          steps.some(isWritingStep) ? steps.filter(({ range }) => range === undefined) : steps,
        ),
    },
    {
      name: 'commit-ignores-collections',
      sentence: 'A commit does not check a collection that it has read.',
      checker: 'serializability',
      apply: () =>
        patchMethod(
          TransactionBuffer.prototype,
          'readCollection',
          () =>
            function (this: TransactionBuffer, command) {
              return this.source.runCommand(command, {});
            },
        ),
    },
    {
      name: 'stale-run-reaches-the-caller',
      sentence: 'The result or error of a run that writes nothing is returned without a check of its reads.',
      checker: 'consistent reads',
      apply: () =>
        patchMethod(
          WorkerTransport.prototype,
          'commit',
          (original) =>
            async function (this: WorkerTransport, steps, ...rest) {
              return !steps.some(isWritingStep) || (await original.call(this, steps, ...rest));
            },
        ),
    },
    {
      name: 'transaction-misses-its-write',
      sentence: 'A read does not see an earlier deletion of its own transaction.',
      checker: 'consistent reads',
      apply: () =>
        patchMethod(
          TransactionBuffer.prototype,
          'read',
          (original) =>
            async function (this: TransactionBuffer, key) {
              return (await original.call(this, key)) ?? (await this.source.getEntry(key));
            },
        ),
    },
    {
      name: 'rerun-reserves-unread-keys',
      sentence: 'A rerun holds up writes beyond the part of a range that it has read.',
      checker: 'transaction waits',
      apply: () =>
        patchMethod(
          RangeQueue.prototype,
          'reserve',
          (original) =>
            function (this: RangeQueue, bucketName, ranges, writes, hasRead) {
              return original.call(
                this,
                bucketName,
                ranges.map(({ from }) => ({ from, to: undefined })),
                writes,
                hasRead,
              );
            },
        ),
    },
    {
      name: 'reservation-never-ends',
      sentence: 'A slow rerun holds up other transactions for as long as it runs.',
      checker: 'transaction waits',
      apply: () =>
        patchMethod(
          ConflictQueue.prototype,
          'reserve',
          (original) =>
            function (this: ConflictQueue, keys) {
              const restore = changeLimits({ maxReservationMs: 3_600_000 });
              const reservation = original.call(this, keys);
              restore();
              return reservation;
            },
        ),
    },
  ]),
];
