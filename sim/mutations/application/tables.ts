/** Planted bugs in tables. */
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import { parseStoredFields, TableLayout } from '../../../src/client/tables/layout.js';
import { TableReader } from '../../../src/client/tables/reader.js';
import { RowFormat } from '../../../src/client/tables/row-format.js';
import { BucketTable } from '../../../src/client/tables/table.js';
import { UpdateQueue } from '../../../src/client/tables/update-queue.js';
import { TableWriter } from '../../../src/client/tables/writer.js';
import { TransactionBuffer } from '../../../src/client/transactions/buffer.js';
import { isWritingStep } from '../../../src/client/transactions/step.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { patchHidden, patchMethod } from '../../patch.js';
import type { Mutation } from '../mutation.js';
import { aimBugs, changeCommits, changeOptions } from './focus.js';

/** Makes `insert` overwrite the keys that contain this text. */
function insertBlindly(part: string): () => void {
  return patchMethod(
    TransactionBuffer.prototype,
    'setUnread',
    (original) =>
      function (this: TransactionBuffer, writes, ttlMs) {
        const changed = writes.map((write) =>
          write.key.includes(part) ? { ...write, mustBeAbsent: false } : write,
        );
        return original.call(this, changed, ttlMs);
      },
  );
}

export const TABLE_MUTATIONS: readonly Mutation[] = [
  // The audit finds these bugs, so a short run is cheaper.
  ...aimBugs({ tableCallers: 2, thinkMeanMs: 10 }, 300, [
    {
      name: 'update-drops-the-expiry',
      sentence: 'A row no longer expires after an update.',
      checker: 'table rows',
      apply: () =>
        patchHidden(TableWriter.prototype, 'update', (_writer, [id, change], next) => next([id, change, 0])),
    },
    {
      name: 'old-index-entry-stays',
      sentence: 'A write does not remove the former entries of its row.',
      checker: 'indexes',
      apply: () =>
        patchHidden(TransactionBuffer.prototype, 'delete', (_buffer, args, next) =>
          String(args[0]).includes(':index:') ? undefined : next(args),
        ),
    },
  ]),
  ...aimBugs({ tableCallers: 4, instanceFaultEveryMs: 200 }, 4000, [
    {
      name: 'update-repeats-after-lost-reply',
      sentence: 'An update whose commit got no reply runs again.',
      checker: 'table rows',
      apply: () =>
        patchMethod(
          UpdateQueue.prototype,
          'run',
          (original) =>
            function (this: UpdateQueue, ...args) {
              return original.apply(this, args).catch((error: unknown) => {
                if (!hasErrorCode(error, 'OUTCOME_UNKNOWN')) throw error;
                return original.apply(this, args);
              });
            },
        ),
    },
    {
      name: 'table-watch-ignores-its-position',
      sentence: 'The watch of a table begins at the present instead of after its position.',
      checker: 'table watches',
      apply: () => changeOptions(BucketTable.prototype, 'watch', 0, { after: undefined }),
    },
    {
      name: 'table-watch-ends-at-a-fault',
      sentence: 'A watch ends when a request gets no reply.',
      checker: 'table watches',
      apply: () =>
        patchHidden(WorkerTransport.prototype, 'readChanges', (_transport, args, next) =>
          (next(args) as Promise<unknown>).catch((cause: unknown) => {
            throw new Error('the watch has failed', { cause });
          }),
        ),
    },
    {
      name: 'table-watch-repeats-after-a-fault',
      sentence: 'After a request without a reply, a watch resumes at the position of the one before.',
      checker: 'table watches',
      apply: () => {
        let [answered, hasFailed]: [unknown, boolean] = ['0', false];
        return patchHidden(
          WorkerTransport.prototype,
          'readChanges',
          async (_transport, [prefix, after, signal], next) => {
            const position = hasFailed && after !== '0' ? answered : after;
            hasFailed = true;
            const page = await next([prefix, position, signal]);
            [answered, hasFailed] = [position, false];
            return page;
          },
        );
      },
    },
  ]),
  ...aimBugs({ tableCallers: 4, thinkMeanMs: 10 }, 1200, [
    {
      name: 'insert-takes-a-unique-value',
      sentence: 'An insert does not check that its unique value is free.',
      checker: 'unique values',
      apply: () => insertBlindly(':index:'),
    },
    {
      name: 'insert-replaces-a-row',
      sentence: 'An insert does not check that its primary key is free.',
      checker: 'table rows',
      apply: () => insertBlindly(':row:'),
    },
    {
      name: 'update-is-lost',
      sentence: 'An update does not check that its row is unchanged.',
      checker: 'table rows',
      apply: () =>
        changeCommits((steps) =>
          steps.map((step) =>
            isWritingStep(step) && step.key.includes(':row:') && step.expected !== 'absent'
              ? { ...step, expected: undefined }
              : step,
          ),
        ),
    },
    {
      name: 'batch-hides-its-written-rows',
      sentence: 'The error of a setMany that has written its first rows says that nothing was written.',
      checker: 'definite errors',
      apply: () =>
        patchHidden(BucketTable.prototype, 'setMany', async (_table, [rows], next) => {
          for (const row of rows as unknown[]) await next([[row]]);
        }),
    },
    {
      name: 'page-ignores-its-position',
      sentence: 'The next page of an index begins at its start again.',
      checker: 'table rows',
      apply: () =>
        patchHidden(TableReader.prototype, 'entries', (_reader, [index, range], next) =>
          next([index, { ...(range as object), after: undefined }]),
        ),
    },
    {
      name: 'old-code-skips-new-indexes',
      sentence: 'A writer maintains only the indexes that it declares.',
      checker: 'indexes',
      apply: () =>
        patchMethod(
          TableLayout.prototype,
          'parseCatalog',
          (original) =>
            function (this: TableLayout, value) {
              const catalog = original.call(this, value);
              const indexes = catalog.indexes.filter(({ name }) =>
                this.indexes.some((own) => own.name === name),
              );
              return { ...catalog, indexes };
            },
        ),
    },
    {
      name: 'old-code-erases-new-fields',
      sentence: 'A write drops the fields that its schema does not know.',
      checker: 'migrations',
      apply: () => patchMethod(RowFormat.prototype, 'keepUnknownFields', () => async (row) => row.stored),
    },
    {
      name: 'old-name-undoes-a-write',
      sentence: 'A write keeps the fields that upgrade has renamed.',
      checker: 'migrations',
      apply: () =>
        patchMethod(RowFormat.prototype, 'keepUnknownFields', () => async (row, replaced) => ({
          ...parseStoredFields(replaced),
          ...row.stored,
        })),
    },
    {
      name: 'new-code-writes-unprepared',
      sentence: 'A new version writes before prepare() has run.',
      checker: 'migrations',
      apply: () => patchMethod(TableLayout.prototype, 'checkPrepared', () => () => {}),
    },
    {
      name: 'migration-skips-rows',
      sentence: 'A migration records its version without rewriting the rows.',
      checker: 'migrations',
      apply: () => patchMethod(TableWriter.prototype, 'rewrite', () => async () => new Map()),
    },
    {
      name: 'old-code-leaves-no-marks',
      sentence: 'Older code does not mark the rows that it writes after a migration.',
      checker: 'migrations',
      apply: () => patchMethod(TransactionBuffer.prototype, 'addLastWrite', () => () => {}),
    },
  ]),
];
