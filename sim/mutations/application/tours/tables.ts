/** Planted bugs that the tours of tables find. */
import { QuoinError } from '../../../../src/base/errors.js';
import { BucketHandle } from '../../../../src/client/bucket/bucket-handle.js';
import { JsonFormat } from '../../../../src/client/json/json-format.js';
import { IndexField } from '../../../../src/client/tables/indexes/fields.js';
import { TableLayout } from '../../../../src/client/tables/layout.js';
import { RowSelection } from '../../../../src/client/tables/lookups/selection.js';
import { TableReader } from '../../../../src/client/tables/reader.js';
import { RowFormat } from '../../../../src/client/tables/row-format.js';
import { BucketRowSource } from '../../../../src/client/tables/row-sources.js';
import { BucketTable } from '../../../../src/client/tables/table.js';
import { TableWriter } from '../../../../src/client/tables/writer.js';
import { TransactionBuffer } from '../../../../src/client/transactions/buffer.js';
import { WorkerTransport } from '../../../../src/embed/worker-transport.js';
import { HOUR_MS } from '../../../application/tours/tour.js';
import { patchHidden, patchMethod, undoAll } from '../../../patch.js';
import { changeOptions } from '../focus.js';
import { aimAtTours, changeResult, ignoreOption } from './focus.js';

const TABLE = BucketTable.prototype;
const READER = TableReader.prototype;

/** Changes the fields from which the keys of index entries are made. */
function changeIndexedValues(change: (value: unknown) => unknown): () => void {
  return patchHidden(TableLayout.prototype, 'listEntries', (_layout, [index, id, row], next) =>
    next([
      index,
      id,
      row && Object.fromEntries(Object.entries(row).map(([name, value]) => [name, change(value)])),
    ]),
  );
}

/** Makes `insert` reject with an error that lacks this field. */
function dropErrorField(field: 'issues' | 'duplicate'): () => void {
  return patchHidden(TABLE, 'insert', (_table, args, next) =>
    (next(args) as Promise<unknown>).catch((error: unknown) => {
      throw error instanceof QuoinError && error[field] ? new QuoinError(error.code, error.message) : error;
    }),
  );
}

export const TABLE_TOUR_MUTATIONS = aimAtTours(
  { tableCallers: 1 },
  {
    'table ranges': [
      [
        'row-range-has-no-end',
        'A loop over rows ignores the end of its range.',
        () => ignoreOption(READER, 'entries', 1, 'to'),
      ],
      [
        'page-ignores-its-direction',
        'A page of rows ignores reverse.',
        () => ignoreOption(READER, 'page', 1, 'reverse'),
      ],
      [
        'count-ignores-its-prefix',
        'A count of rows ignores its prefix.',
        () => ignoreOption(READER, 'count', 1, 'prefix'),
      ],
      [
        'last-page-has-a-next',
        'The last page of rows has a position for a next one.',
        () => changeResult(READER, 'page', { next: 'ff' }),
      ],
      [
        'index-lists-null',
        'An index takes null for empty text.',
        () => changeIndexedValues((value) => value ?? ''),
      ],
      [
        'missing-rows-are-left-out',
        'A getMany has no element for a missing row.',
        () =>
          patchHidden(READER, 'getMany', async (_reader, args, next) =>
            ((await next(args)) as unknown[]).filter(Boolean),
          ),
      ],
    ],
    'key order': [
      [
        'numbers-sort-as-text',
        'An index orders numbers by their digits.',
        () => changeIndexedValues((value) => (typeof value === 'number' ? String(value) : value)),
      ],
      [
        'text-sorts-without-case',
        'An index orders text without regard to case.',
        () => changeIndexedValues((value) => (typeof value === 'string' ? value.toLowerCase() : value)),
      ],
    ],
    'rejected rows': [
      [
        'batch-writes-before-it-validates',
        'A setMany writes its first row before it has validated the others.',
        () =>
          patchHidden(TABLE, 'setMany', async (_table, [rows], next) => {
            await next([(rows as unknown[]).slice(0, 1)]);
            await next([rows]);
          }),
      ],
      [
        'invalid-row-has-no-issues',
        "The error of an invalid row lacks the schema's issues.",
        () => dropErrorField('issues'),
      ],
      [
        'duplicate-looks-like-contention',
        'The error of a duplicate does not name its index.',
        () => dropErrorField('duplicate'),
      ],
    ],
    'stored rows': [
      [
        'insert-returns-its-input',
        'An insert resolves to its row without the defaults.',
        () =>
          patchHidden(TABLE, 'insert', (_table, args, next) =>
            (next(args) as Promise<unknown>).then(() => args[0]),
          ),
      ],
      [
        'callback-cannot-remove-a-field',
        'An update keeps the fields that its callback leaves out.',
        () =>
          patchMethod(
            RowFormat.prototype,
            'encodeUpdate',
            (original) =>
              function (this: RowFormat, id, bytes, change) {
                return original.call(this, id, bytes, (row) => ({ ...row, ...(change(row) as object) }));
              },
          ),
      ],
    ],
    'converted rows': [
      [
        'row-is-stored-as-output',
        'A row is stored as the output of its schema.',
        () =>
          patchMethod(
            RowFormat.prototype,
            'encode',
            (original) =>
              async function (this: RowFormat, ...args) {
                const row = await original.apply(this, args);
                return { ...row, stored: { ...row.value } };
              },
          ),
      ],
      [
        'conversion-goes-unnoticed',
        'A schema that converts its own output may write a row.',
        () => patchHidden(JsonFormat.prototype, 'rejectConversion', () => []),
      ],
    ],
    'row expiries': [
      [
        'set-drops-the-expiry',
        'A set of a row ignores keepTtl.',
        () => ignoreOption(TABLE, 'set', 1, 'keepTtl'),
      ],
      [
        'entry-expires-before-its-row',
        "The expiry of an index entry has no margin for the application's clock.",
        () =>
          patchHidden(TransactionBuffer.prototype, 'set', (_buffer, [key, value, ttlMs], next) =>
            next([key, value, String(key).includes(':index:') && ttlMs ? Number(ttlMs) - HOUR_MS : ttlMs]),
          ),
      ],
    ],
    'table updates': [
      [
        'update-drops-other-fields',
        'An update with fields drops a field that it does not name.',
        () =>
          patchHidden(RowFormat.prototype, 'encodeFields', (_format, [id, bytes, fields], next) =>
            next([id, bytes, { code: null, ...(fields as object) }]),
          ),
      ],
    ],
    'watched prefixes': [
      [
        'table-watch-ignores-its-prefix',
        'The watch of a table yields the changes of all rows.',
        () => ignoreOption(TABLE, 'watch', 0, 'prefix'),
      ],
    ],
    'failed migrations': [
      [
        'dry-run-rewrites-rows',
        'The preview of a migration stores the upgraded rows.',
        () =>
          patchHidden(TABLE, 'prepare', async (table, args, next) => {
            const preview = await next(args);
            if (preview !== undefined)
              await (table as { rewrite(): Promise<number> }).rewrite().catch(() => 0);
            return preview;
          }),
      ],
      [
        'failed-build-keeps-its-index',
        'A migration that fails leaves its new indexes in the catalog.',
        () =>
          patchMethod(TableWriter.prototype, 'saveCatalog', (original) => {
            let listed = 0;
            return function (this: TableWriter, catalog) {
              const isUndo = catalog.targetVersion !== undefined && catalog.indexes.length < listed;
              listed = catalog.indexes.length;
              if (isUndo) throw new Error('the index stays');
              original.call(this, catalog);
            };
          }),
      ],
    ],
    'table declarations': [
      [
        'index-changes-its-fields',
        'An index with other fields passes for the one that has its name.',
        () =>
          patchMethod(
            TableLayout.prototype,
            'findListed',
            () =>
              ({ indexes }, { name }) =>
                indexes.find((index) => index.name === name),
          ),
      ],
      [
        'migration-ignores-upgrade',
        'A migration keeps the field that upgrade removes.',
        () => ignoreOption(BucketHandle.prototype, 'table', 2, 'upgrade'),
      ],
    ],
    'indexed paths': [
      [
        'index-takes-one-element',
        'An index has only the first element of an array.',
        () =>
          patchHidden(IndexField.prototype, 'listValues', (_field, args, next) =>
            (next(args) as unknown[]).slice(0, 1),
          ),
      ],
      [
        'array-repeats-its-row',
        'A range yields a row once for each of its elements.',
        () => patchHidden(RowSelection.prototype, 'has', () => false),
      ],
    ],
    'merged ranges': [
      [
        'merge-orders-by-its-list',
        'The rows of oneOf come in the order of its values.',
        () => patchHidden(RowSelection.prototype, 'rank', (_selection, [key]) => String(key)),
      ],
      ['page-ignores-its-offset', 'A page ignores offset.', () => ignoreOption(READER, 'page', 1, 'offset')],
    ],
    'table removals': [
      [
        'clear-ignores-its-start',
        'A clear deletes the rows before its range too.',
        () => ignoreOption(READER, 'listIds', 1, 'from'),
      ],
      [
        'clear-takes-an-undefined-bound',
        'A clear whose prefix is undefined deletes all rows.',
        () => changeOptions(TABLE, 'clear', 0, { prefix: [] }),
      ],
      [
        'dropped-index-stays',
        'A dropIndex reports success without removing the index.',
        () => patchHidden(TABLE, 'dropIndex', () => Promise.resolve(true)),
      ],
      [
        'drop-keeps-the-version',
        'A drop deletes only the rows.',
        () =>
          patchHidden(TABLE, 'drop', (table) =>
            (table as { clear(): Promise<number> }).clear().then(() => true),
          ),
      ],
    ],
    'round trips': [
      [
        'insert-reads-first',
        'An insert reads its keys before it commits.',
        () => patchMethod(TransactionBuffer.prototype, 'setUnread', () => () => false),
      ],
    ],
    'table batches': [
      [
        'import-reads-each-batch',
        'A setMany reads each batch before it writes it, however many rows were new.',
        () => patchMethod(TableWriter.prototype, 'insertUnread', () => async () => false),
      ],
      [
        'batch-sets-in-reverse',
        'Of two rows of a setMany with one key, the first one stays.',
        () =>
          patchHidden(TABLE, 'setMany', (_table, [rows], next) => next([(rows as unknown[]).toReversed()])),
      ],
    ],
    'prepared tables': [
      [
        'prepare-needs-a-version',
        'A prepare builds no index of a table without a version.',
        () => patchMethod(TableLayout.prototype, 'listUnbuilt', () => () => []),
      ],
      [
        'each-prepare-rewrites',
        'A prepare rewrites the rows although the table has its version.',
        () =>
          patchHidden(TABLE, 'prepare', async (table, args, next) => {
            await next(args);
            const rows = table as Pick<BucketTable<never>, 'page' | 'setMany'>;
            await rows.setMany((await rows.page()).rows);
          }),
      ],
    ],
    'tables in transactions': [
      [
        'table-reads-outside-its-transaction',
        "The reads of a table in a transaction miss the transaction's writes.",
        () =>
          undoAll([
            patchHidden(BucketRowSource.prototype, 'join', (source) => source),
            patchHidden(BucketHandle.prototype, 'rejectOuterCall', () => undefined),
          ]),
      ],
    ],
    'table limits': [
      [
        'table-locks-a-foreign-name',
        "The lock of a migration has a name outside the table's keys.",
        () =>
          patchHidden(BucketHandle.prototype, 'lock', (_bucket, [name, ...rest], next) =>
            next([`migrate:${String(name)}`, ...rest]),
          ),
      ],
      [
        'table-accepts-eviction',
        'A table is prepared in a bucket that evicts keys.',
        () => changeResult(WorkerTransport.prototype, 'readTraits', { evicts: false }),
      ],
    ],
  },
);
