/** Planted bugs that the tours find (`sim/application/tours`). A tour follows the audit, so the runs are as short as possible. */
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { JobStore } from '../../../src/client/queues/job-store.js';
import { BucketQueue } from '../../../src/client/queues/queue.js';
import { JobWorker } from '../../../src/client/queues/worker.js';
import { TableReader } from '../../../src/client/tables/reader.js';
import { RowFormat } from '../../../src/client/tables/row-format.js';
import { BucketTable } from '../../../src/client/tables/table.js';
import { TableWriter } from '../../../src/client/tables/writer.js';
import { TransactionBuffer } from '../../../src/client/transactions/buffer.js';
import { TrackedRun } from '../../../src/client/transactions/outer-writes.js';
import { changeLimits } from '../../limits.js';
import { patchHidden, patchMethod } from '../../patch.js';
import type { Mutation } from '../mutation.js';
import { aimBugs } from './focus.js';

const RUN_MS = 100;

/** Makes a method ignore one of the options in its argument at this position. */
function ignoreOption(target: object, method: string, position: number, option: string): () => void {
  return patchHidden(target, method, (_receiver, args, next) => {
    const omit = (options: unknown) =>
      Object.fromEntries(Object.entries(options ?? {}).filter(([name]) => name !== option));
    return next(args.map((value, at) => (at === position ? omit(value) : value)));
  });
}

export const TOUR_MUTATIONS: readonly Mutation[] = [
  ...aimBugs({ tableCallers: 1 }, RUN_MS, [
    {
      name: 'row-range-has-no-end',
      sentence: 'A loop over rows ignores the end of its range.',
      checker: 'table ranges',
      apply: () => ignoreOption(TableReader.prototype, 'entries', 1, 'to'),
    },
    {
      name: 'last-page-has-a-next',
      sentence: 'The last page of rows has a position for a next one.',
      checker: 'table ranges',
      apply: () =>
        patchMethod(
          TableReader.prototype,
          'page',
          (original) =>
            async function (this: TableReader, ...args) {
              const { rows, next = 'ff' } = await original.apply(this, args);
              return { rows, next };
            },
        ),
    },
    {
      name: 'batch-writes-before-it-validates',
      sentence: 'A setMany writes its first row before it has validated the others.',
      checker: 'rejected rows',
      apply: () =>
        patchHidden(BucketTable.prototype, 'setMany', async (_table, [rows], next) => {
          await next([(rows as unknown[]).slice(0, 1)]);
          await next([rows]);
        }),
    },
    {
      name: 'update-drops-other-fields',
      sentence: 'An update with fields drops a field that it does not name.',
      checker: 'table updates',
      apply: () =>
        patchHidden(RowFormat.prototype, 'encodeFields', (_format, [id, bytes, fields], next) =>
          next([id, bytes, { code: null, ...(fields as object) }]),
        ),
    },
    {
      name: 'table-watch-ignores-its-prefix',
      sentence: 'The watch of a table yields the changes of all rows.',
      checker: 'table watches',
      apply: () => ignoreOption(BucketTable.prototype, 'watch', 0, 'prefix'),
    },
    {
      name: 'dry-run-rewrites-rows',
      sentence: 'The preview of a migration stores the upgraded rows.',
      checker: 'failed migrations',
      apply: () =>
        patchHidden(BucketTable.prototype, 'prepare', async (table, args, next) => {
          const preview = await next(args);
          if (preview !== undefined) await (table as { rewrite(): Promise<number> }).rewrite().catch(() => 0);
          return preview;
        }),
    },
    {
      name: 'failed-build-keeps-its-index',
      sentence: 'A migration that fails leaves its new indexes in the catalog.',
      checker: 'failed migrations',
      apply: () =>
        patchMethod(TableWriter.prototype, 'saveCatalog', (original) => {
          let listed = 0;
          return function (this: TableWriter, catalog) {
            const isUndo = catalog.targetVersion !== undefined && catalog.indexes.length < listed;
            listed = catalog.indexes.length;
            if (isUndo) throw new Error('the index stays');
            original.call(this, catalog);
          };
        }),
    },
    {
      name: 'clear-ignores-its-start',
      sentence: 'A clear deletes the rows before its range too.',
      checker: 'table removals',
      apply: () => ignoreOption(TableReader.prototype, 'listIds', 0, 'from'),
    },
    {
      name: 'dropped-index-stays',
      sentence: 'A dropIndex reports success without removing the index.',
      checker: 'table removals',
      apply: () => patchHidden(BucketTable.prototype, 'dropIndex', () => Promise.resolve(true)),
    },
    {
      name: 'drop-keeps-the-version',
      sentence: 'A drop deletes only the rows.',
      checker: 'table removals',
      apply: () =>
        patchHidden(BucketTable.prototype, 'drop', (table) =>
          (table as { clear(): Promise<number> }).clear().then(() => true),
        ),
    },
  ]),
  ...aimBugs({ transactionCallers: 1 }, RUN_MS, [
    {
      name: 'transaction-exceeds-its-limit',
      sentence: 'A transaction takes one key more than its limit.',
      checker: 'rejected transactions',
      apply: () => changeLimits({ maxPostedOperations: 10_001 }),
    },
    {
      name: 'outer-write-goes-unnoticed',
      sentence: 'A transaction that conflicts with its own outer write runs again and again.',
      checker: 'outer writes',
      apply: () => patchMethod(TrackedRun.prototype, 'findOverwrittenKey', () => async () => undefined),
    },
    {
      name: 'transaction-drops-the-expiry',
      sentence: 'A write of a transaction ignores keepTtl.',
      checker: 'transaction expiries',
      apply: () =>
        patchHidden(TransactionBuffer.prototype, 'set', (_buffer, [key, value, ttlMs], next) =>
          next([key, value, ttlMs === 'keep' ? undefined : ttlMs]),
        ),
    },
  ]),
  ...aimBugs({ jobCallers: 1 }, RUN_MS, [
    {
      name: 'idle-does-not-wait',
      sentence: 'A worker counts as idle while jobs are due.',
      checker: 'job states',
      apply: () => patchMethod(JobWorker.prototype, 'idle', () => async () => {}),
    },
    {
      name: 'dead-job-is-not-counted',
      sentence: 'The counts of a queue leave out its dead jobs.',
      checker: 'job states',
      apply: () =>
        patchHidden(JobStore.prototype, 'count', async (_jobs, args, next) => ({
          ...((await next(args)) as object),
          dead: 0,
        })),
    },
    {
      name: 'job-failure-is-not-reported',
      sentence: 'The failure of a job does not reach onError.',
      checker: 'job states',
      apply: () => ignoreOption(BucketQueue.prototype, 'work', 1, 'onError'),
    },
  ]),
  ...aimBugs({ lockCallers: 1 }, RUN_MS, [
    {
      name: 'set-drops-its-token',
      sentence: 'A plain write does not pass its fencing token to the store.',
      checker: 'taken locks',
      apply: () => ignoreOption(BucketHandle.prototype, 'set', 2, 'token'),
    },
  ]),
  ...aimBugs({ scheduleCallers: 1 }, RUN_MS, [
    {
      name: 'late-run-is-not-skipped',
      sentence: 'A scheduled job ignores maxDelayMs.',
      checker: 'missed runs',
      apply: () => ignoreOption(BucketHandle.prototype, 'once', 3, 'maxDelayMs'),
    },
    {
      name: 'schedule-ignores-its-zone',
      sentence: 'A scheduled job reads its expression as UTC.',
      checker: 'missed runs',
      apply: () => ignoreOption(BucketHandle.prototype, 'once', 3, 'timeZone'),
    },
  ]),
];
