/**
 * Builds and drops indexes, and rewrites rows, while others use the table.
 *
 * An index is listed in the catalog before the walk over the rows begins. A write that has read the earlier catalog cannot commit
 * after that, so each row gets its entry from the walk or from its writer. A lock with its fencing token keeps builds and drops apart.
 */
import { QuoinError } from '../../base/errors.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { InvalidValueError } from '../json/invalid-value-error.js';
import { InvalidValues } from '../json/invalid-values.js';
import { checkStructureBucket, transactOnBuffer } from '../transactions/structures.js';
import type { TransactionEntry } from '../transactions/types.js';
import type { ListedIndex, TableCatalog } from './layout.js';
import { groupIntoBatches } from './reader.js';
import { quoteTuple } from './tuples.js';
import { isUnindexable, type TableParts, TableWriter } from './writer.js';

type BatchWork<Result> = (
  writer: TableWriter,
  rows: ReadonlyMap<string, TransactionEntry>,
) => Promise<Result>;

const BATCH_ROWS = 100;
const CONTENDED = new QuoinError('CONDITION_FAILED', 'a row of the batch has changed');

/** Splits a batch that is too large or conflicts, because among many rows some may change all the time. That also finds a row that is refused. */
async function* runBatch<Result>(
  table: TableParts,
  ids: readonly string[],
  work: BatchWork<Result>,
  options: ChangeOptions,
): AsyncIterable<Result> {
  let runs = 0;
  try {
    yield await transactOnBuffer(
      table.bucket,
      async (buffer) => {
        if (++runs > 1 && ids.length > 1) throw CONTENDED;
        const writer = new TableWriter(table, buffer);
        const rows = await Promise.all(ids.map((id) => writer.readRow(id)));
        return await work(
          writer,
          new Map(rows.flatMap((row, at) => (row === undefined ? [] : [[ids[at]!, row]]))),
        );
      },
      options,
    );
  } catch (error) {
    if (ids.length === 1 && isUnindexable(error))
      throw new QuoinError(
        error.code,
        `row ${quoteTuple(ids[0]!)} of table '${table.layout.name}': ${error.message}`,
        { cause: error, remedy: 'Correct or delete the row, and repeat the call.' },
      );
    const maySplit = error === CONTENDED || isUnindexable(error) || hasErrorCode(error, 'REQUEST_TOO_LARGE');
    if (ids.length === 1 || !maySplit) throw error;
    yield* runBatch(table, ids.slice(0, ids.length >> 1), work, options);
    yield* runBatch(table, ids.slice(ids.length >> 1), work, options);
  }
}

/** Passes all rows to `work`, in one transaction for each batch. */
async function walkRows<Result>(
  table: TableParts,
  options: ChangeOptions,
  work: BatchWork<Result>,
  onCommit?: (result: Result) => Promise<void>,
): Promise<void> {
  const prefix = table.layout.rowPrefix;
  const rows = table.bucket.entries({ prefix, keysOnly: true, signal: options.signal });
  for await (const batch of groupIntoBatches(rows, BATCH_ROWS)) {
    const ids = batch.map(({ key }) => key.slice(prefix.length));
    for await (const result of runBatch(table, ids, work, options)) await onCommit?.(result);
  }
}

/** Returns the catalog as it was before. */
function changeIndexes(
  table: TableParts,
  options: ChangeOptions,
  change: (catalog: TableCatalog) => ListedIndex[],
): Promise<TableCatalog> {
  return transactOnBuffer(
    table.bucket,
    async (buffer) => {
      const writer = new TableWriter(table, buffer);
      const catalog = await writer.openCatalog();
      writer.saveCatalog({ ...catalog, indexes: change(catalog) });
      return catalog;
    },
    options,
  );
}

export async function prepareTable(table: TableParts, signal: AbortSignal | undefined): Promise<void> {
  const { bucket, layout } = table;
  const listUnready = async (): Promise<ListedIndex[]> => {
    const catalog = await transactOnBuffer(bucket, (buffer) => new TableWriter(table, buffer).openCatalog(), {
      signal,
    });
    return layout.indexes
      .filter((index) => layout.findListed(catalog, index)?.isReady !== true)
      .map((index) => ({ ...index, isReady: false }));
  };
  await checkStructureBucket(bucket, 'table', signal);
  if ((await listUnready()).length === 0) return;
  await bucket.lock(
    layout.catalogKey,
    async (held) => {
      for (const index of await listUnready()) {
        const list = (isReady: boolean) =>
          changeIndexes(table, held, ({ indexes }) => [
            ...indexes.filter(({ name }) => name !== index.name),
            { ...index, isReady },
          ]);
        await list(false);
        await walkRows(table, held, (writer, rows) => writer.fillIndex(index, rows));
        await list(true);
      }
    },
    { signal },
  );
}

export function dropTableIndex(
  table: TableParts,
  name: string,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { bucket, layout } = table;
  return bucket.lock(
    layout.catalogKey,
    async (held) => {
      const before = await changeIndexes(table, held, ({ indexes }) =>
        indexes.filter((index) => index.name !== name),
      );
      const entries = bucket.entries({
        prefix: layout.toIndexPrefix(name),
        keysOnly: true,
        signal: held.signal,
      });
      for await (const batch of groupIntoBatches(entries, BATCH_ROWS))
        await bucket.transaction((tx) => {
          for (const { keyBytes } of batch) tx.delete(keyBytes);
        }, held);
      return before.indexes.some((index) => index.name === name);
    },
    { signal },
  );
}

/** An invalid row does not hold back the others. Without `onInvalid`, the call rejects after them. */
export async function rewriteTable(table: TableParts, signal: AbortSignal | undefined): Promise<number> {
  const invalid = new InvalidValues(table.format.options.onInvalid);
  let changedRows = 0;
  const rewriteAll: BatchWork<(boolean | InvalidValueError)[]> = async (writer, rows) => {
    const outcomes = [];
    for (const [id, row] of rows) {
      try {
        outcomes.push(await writer.rewrite(id, row));
      } catch (error) {
        if (!(error instanceof InvalidValueError)) throw error;
        outcomes.push(error);
      }
    }
    return outcomes;
  };
  await walkRows(table, { signal }, rewriteAll, async (outcomes) => {
    for (const outcome of outcomes) {
      if (typeof outcome === 'boolean') changedRows += Number(outcome);
      else await invalid.add(outcome);
    }
  });
  invalid.throwIfAny();
  return changedRows;
}
