/**
 * Builds and drops indexes, and rewrites and deletes rows, while others use the table.
 *
 * An index is listed in the catalog before the walk over the rows begins. A write that has read the earlier catalog cannot commit
 * after that, so each row gets its entry from the walk or from its writer. A lock with its fencing token keeps builds and drops apart.
 *
 * Invariants:
 * - a version is recorded only after its rows are rewritten and its indexes built, and never falls;
 * - the catalog is deleted only by a commit that finds no rows.
 */
import { invariant, QuoinError } from '../../base/errors.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { InvalidValues } from '../json/invalid-values.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { readTransactionRange } from '../transactions/ranges.js';
import { checkStructureBucket, transactOnBuffer } from '../transactions/structures.js';
import { BATCH_ROWS, walkRows } from './batches.js';
import type { TableCatalog } from './layout.js';
import { groupIntoBatches } from './reader.js';
import { type TableParts, TableWriter } from './writer.js';

/** `drop` gives up on a table that has new rows after each of this many walks. */
const MAX_CLEARS = 10;

/** Returns the catalog as it was before. */
function changeCatalog(
  table: TableParts,
  options: ChangeOptions,
  change: (catalog: TableCatalog) => Partial<TableCatalog>,
): Promise<TableCatalog> {
  return transactOnBuffer(
    table.bucket,
    async (buffer) => {
      const writer = new TableWriter(table, buffer);
      const catalog = await writer.openCatalog();
      const changed = { ...catalog, ...change(catalog) };
      invariant((changed.version ?? -1) >= (catalog.version ?? -1), 'the version of a table never falls');
      writer.saveCatalog(changed);
      return catalog;
    },
    options,
  );
}

/** Reading a stale row warns of it. A row that cannot be read is left to the calls that need it. */
async function warnIfStale({ format }: TableParts, row: Buffer): Promise<void> {
  await format.read('', row).catch(() => undefined);
}

async function sampleRows(table: TableParts, signal: AbortSignal | undefined): Promise<void> {
  const rows = table.bucket.entries({ prefix: table.layout.rowPrefix, limit: BATCH_ROWS, signal });
  for await (const { value } of rows) await warnIfStale(table, value);
}

async function migrateTable(table: TableParts, catalog: TableCatalog, held: ChangeOptions): Promise<void> {
  const { layout } = table;
  if (layout.needsRewrite(catalog)) await rewriteTable(table, held);
  for (const index of layout.listUnbuilt(catalog)) {
    const list = (isReady: boolean) =>
      changeCatalog(table, held, ({ indexes }) => ({
        indexes: [...indexes.filter(({ name }) => name !== index.name), { ...index, isReady }],
      }));
    await list(false);
    await walkRows(table, held, async (writer, rows) => {
      for (const { value } of rows.values()) await warnIfStale(table, value);
      await writer.fillIndex({ ...index, isReady: false }, rows);
    });
    await list(true);
  }
  if (layout.needsRewrite(catalog))
    await changeCatalog(table, held, (latest) =>
      layout.needsRewrite(latest) ? { version: layout.version } : {},
    );
}

export async function prepareTable(table: TableParts, signal: AbortSignal | undefined): Promise<void> {
  const { bucket, layout } = table;
  const openCatalog = () =>
    transactOnBuffer(bucket, (buffer) => new TableWriter(table, buffer).openCatalog(), { signal });
  await checkStructureBucket(bucket, 'table', signal);
  const catalog = await openCatalog();
  if (layout.listUnbuilt(catalog).length > 0 || layout.needsRewrite(catalog))
    await bucket.lock(
      layout.catalogKey,
      async (held) => await migrateTable(table, await openCatalog(), held),
      { signal },
    );
  // A catalog that was just written has a new version. With that in the cache, the first insert reads nothing.
  await openCatalog();
  // The sample only warns, so a user who may not list keys can still prepare.
  await sampleRows(table, signal).catch(() => undefined);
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
      const before = await changeCatalog(table, held, ({ indexes }) => ({
        indexes: indexes.filter((index) => index.name !== name),
      }));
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
export async function rewriteTable(table: TableParts, options: ChangeOptions): Promise<number> {
  const invalid = new InvalidValues(table.format.options.onInvalid);
  let changedRows = 0;
  await walkRows(
    table,
    options,
    (writer, rows) => writer.rewrite(rows),
    async (outcomes) => {
      for (const outcome of outcomes) {
        if (typeof outcome === 'boolean') changedRows += Number(outcome);
        else await invalid.add(outcome);
      }
    },
  );
  invalid.throwIfAny();
  return changedRows;
}

export async function clearTable(table: TableParts, options: ChangeOptions): Promise<number> {
  let deletedRows = 0;
  await walkRows(
    table,
    options,
    (writer, rows) => writer.deleteRows(rows),
    (count) => {
      deletedRows += count;
    },
  );
  return deletedRows;
}

async function listFirstKeys(buffer: TransactionBuffer, prefix: string, limit: number): Promise<Buffer[]> {
  const keys: Buffer[] = [];
  for await (const { keyBytes } of readTransactionRange(buffer, { prefix, limit }))
    if (keys.push(keyBytes) === limit) break;
  return keys;
}

/** Deletes a batch of the entries that have outlived their rows, and the catalog with the last batch. */
async function dropIfEmpty({ layout }: TableParts, buffer: TransactionBuffer) {
  const catalog = await buffer.read(layout.catalogKey);
  if ((await listFirstKeys(buffer, layout.rowPrefix, 1)).length > 0) return 'has rows';
  const entries = await listFirstKeys(buffer, layout.entryPrefix, BATCH_ROWS);
  for (const key of entries) buffer.delete(key);
  if (entries.length === BATCH_ROWS) return 'has entries';
  buffer.delete(layout.catalogKey);
  return catalog === undefined ? 'absent' : 'dropped';
}

export async function dropTable(table: TableParts, signal: AbortSignal | undefined): Promise<boolean> {
  const { bucket, layout } = table;
  await checkStructureBucket(bucket, 'table', signal);
  return await bucket.lock(
    layout.catalogKey,
    async (held) => {
      for (let clears = 0; ; ) {
        const state = await transactOnBuffer(bucket, (buffer) => dropIfEmpty(table, buffer), held);
        if (state === 'has entries') continue;
        if (state !== 'has rows') return state === 'dropped';
        if (++clears > MAX_CLEARS)
          throw new QuoinError('CONDITION_FAILED', `others keep adding rows to table '${layout.name}'`, {
            remedy: 'Stop the writers of the table, and repeat the call.',
            hasTakenEffect: true,
          });
        await clearTable(table, held);
      }
    },
    { signal },
  );
}
