/**
 * Builds and drops indexes, and rewrites and deletes rows, while others use the table.
 *
 * An index is listed in the catalog before the walk over the rows begins. A write that has read the earlier catalog cannot commit
 * after that, so each row gets its entry from the walk or from its writer. A lock with its fencing token keeps builds and drops apart.
 *
 * Invariants:
 * - a version is recorded only after its rows are rewritten and its indexes built, and never falls;
 * - the target version is recorded before its walk, so older code marks the rows that it writes behind the walk;
 * - an index is marked as having its rows with null only after a walk that began when writers already added them;
 * - the catalog is deleted only by a commit that finds no rows.
 */
import { invariant, isError, QuoinError } from '../../base/errors.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { InvalidValues } from '../json/invalid-values.js';
import { isTransientError } from '../locks/lease.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { readTransactionRange } from '../transactions/ranges.js';
import { checkStructureBucket, transactOnBuffer } from '../transactions/structures.js';
import { BATCH_ROWS, walkRows } from './batches.js';
import { CatalogCache } from './catalog-cache.js';
import { groupIntoBatches } from './index-pages.js';
import { getIndexFields } from './indexes/fields.js';
import {
  addNullEntries,
  checkSparseDeclared,
  listIncomplete,
  listRowBatches,
  removeOutdatedNullEntries,
} from './indexes/null-entries.js';
import {
  type DeclaredIndex,
  type ListedIndex,
  parseStoredFields,
  removeKeyGuard,
  type StoredFields,
  type TableCatalog,
  TableLayout,
  toListedIndex,
} from './layout.js';
import { readStoredCatalog, type TableParts } from './parts.js';
import { checkMigration } from './preview.js';
import { MarkRepair } from './repair.js';
import { requireAllKeys } from './visibility.js';
import { TableWriter } from './writer.js';

/** `drop` gives up on a table that has new rows after each of this many walks. */
const MAX_CLEARS = 10;

/** `prepare` gives up after this many attempts, each of which has lost its lock or the outcome of a write. */
const MAX_PREPARE_ATTEMPTS = 10;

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

async function removeIndex(table: TableParts, name: string, held: ChangeOptions): Promise<boolean> {
  const { bucket, layout } = table;
  const before = await changeCatalog(table, held, ({ indexes }) => ({
    indexes: indexes.filter((index) => index.name !== name),
  }));
  const entries = bucket.entries({ prefix: layout.toIndexPrefix(name), keysOnly: true, signal: held.signal });
  for await (const batch of groupIntoBatches(entries, BATCH_ROWS))
    await bucket.transaction((tx) => {
      for (const { keyBytes } of batch) tx.delete(keyBytes);
    }, held);
  return before.indexes.some((index) => index.name === name);
}

/** A value that no key can hold is an error only if a read shows it. `.catch` may hide one on purpose. */
async function checkStoredRow(
  { layout, format }: TableParts,
  index: DeclaredIndex,
  id: string,
  bytes: Buffer,
): Promise<void> {
  try {
    layout.checkIndexable(index, parseStoredFields(bytes));
  } catch {
    const value = await format.decode(id, bytes).catch(() => undefined);
    if (value !== undefined) layout.checkIndexable(index, value as StoredFields);
  }
}

/** `added` receives the indexes that are of no use if the migration fails. */
async function migrateTable(table: TableParts, held: ChangeOptions, added: Set<string>): Promise<void> {
  const { layout } = table;
  const catalog = await changeCatalog(table, held, (latest) =>
    layout.needsRewrite(latest) && !layout.isOutdated(latest) ? { targetVersion: layout.version } : {},
  );
  if (layout.needsRewrite(catalog)) await rewriteRows(table, held);
  for (const index of layout.listUnbuilt(catalog)) {
    const list = (isReady: boolean) =>
      changeCatalog(table, held, ({ indexes }) => ({
        indexes: [...indexes.filter(({ name }) => name !== index.name), toListedIndex(index, isReady)],
      }));
    added.add(index.name);
    await list(false);
    await walkRows(table, held, async (writer, rows) => {
      // After a rewrite, only older code leaves stale rows, and it marks them.
      for (const [id, { value }] of layout.needsRewrite(catalog) ? [] : rows) {
        const field = await table.staleRows.findStaleField(id, value, getIndexFields(index));
        if (field !== undefined) throw table.staleRows.explain(id, field, catalog);
      }
      for (const [id, { value }] of rows) await checkStoredRow(table, index, id, value);
      await writer.fillIndex(toListedIndex(index, false), rows);
    });
    await list(true);
    // Without a version, an index can be read as soon as it is built.
    if (layout.version === undefined) added.delete(index.name);
  }
  if (layout.needsRewrite(catalog))
    await changeCatalog(table, held, (latest) =>
      layout.needsRewrite(latest) ? { ...endTarget(table, latest), version: layout.version } : {},
    );
}

function endTarget({ layout }: TableParts, { targetVersion }: TableCatalog): Partial<TableCatalog> {
  return targetVersion === layout.version ? { targetVersion: undefined } : {};
}

/** An unfinished unique index would reject writes of the code that goes on running. */
async function migrateOrUndo(table: TableParts, held: ChangeOptions): Promise<void> {
  const { layout } = table;
  // The check writes nothing, so its rejection leaves nothing to undo.
  if (layout.needsRewrite(layout.parseCatalog(await readStoredCatalog(table, held.signal))))
    await checkMigration(table, held.signal);
  const added = new Set<string>();
  try {
    await migrateTable(table, held, added);
  } catch (error) {
    if (held.signal?.aborted === true || isTransientError(error) || hasErrorCode(error, 'LOCK_LOST'))
      throw error;
    const undo = async (): Promise<void> => {
      for (const name of added) await removeIndex(table, name, held);
      await changeCatalog(table, held, (latest) => endTarget(table, latest));
    };
    // The caller needs the cause. If this fails too, the next `prepare` tries again.
    await undo().catch(() => undefined);
    throw error;
  }
}

/** Repairs the entries that clients of 0.9 have left wrong, and then rejects if the schema has changed without a migration. */
async function reviewRows(table: TableParts, catalog: TableCatalog, options: ChangeOptions): Promise<void> {
  const { layout, staleRows } = table;
  const { signal } = options;
  const indexes = catalog.indexes.filter(({ isReady, nulls }) => isReady && nulls !== undefined);
  let staleId: string | undefined;
  for await (const rows of listRowBatches(table, signal)) {
    for (const index of indexes) await addNullEntries(table, index, rows, options);
    for (const { id, bytes } of rows)
      if (
        staleId === undefined &&
        (await staleRows.findStaleField(id, bytes, layout.indexedFields)) !== undefined
      )
        staleId = id;
    // Without an index nothing needs a repair, so a sample is enough.
    if (catalog.indexes.length === 0) break;
  }
  for (const index of indexes) await removeOutdatedNullEntries(table, index, options);
  if (staleId !== undefined) await staleRows.rejectIfStale(staleId, layout.indexedFields, signal);
  staleRows.passAll();
}

/** Gives built indexes their rows with null. Readers ignore these entries until the walk has ended. */
async function completeIndexes(table: TableParts, held: ChangeOptions): Promise<void> {
  const advance = (nulls: ListedIndex['nulls']) =>
    changeCatalog(table, held, (latest) => {
      const names = listIncomplete(table, latest).map(({ name }) => name);
      return {
        indexes: latest.indexes.map((index) => (names.includes(index.name) ? { ...index, nulls } : index)),
      };
    });
  const incomplete = listIncomplete(table, await advance('adding'));
  if (incomplete.length === 0) return;
  for await (const rows of listRowBatches(table, held.signal))
    for (const index of incomplete) await addNullEntries(table, toListedIndex(index, true), rows, held);
  await advance('indexed');
}

export async function prepareTable(table: TableParts, signal: AbortSignal | undefined): Promise<void> {
  const { bucket, layout } = table;
  const openCatalog = () =>
    transactOnBuffer(bucket, (buffer) => new TableWriter(table, buffer).openCatalog(), { signal });
  await checkStructureBucket(bucket, 'table', signal);
  let catalog: TableCatalog;
  // A catalog that was just written has a new version. With that in the cache, the first insert reads nothing.
  for (let attempts = 1, isDone = false; ; attempts++)
    try {
      catalog = await openCatalog();
      if (isDone) break;
      const mustMigrate = layout.listUnbuilt(catalog).length > 0 || layout.needsRewrite(catalog);
      const mustComplete = listIncomplete(table, catalog).length > 0;
      if (mustMigrate || mustComplete) await requireAllKeys(bucket, layout.name, layout.rowPrefix, signal);
      await checkSparseDeclared(table, catalog, signal);
      if (mustMigrate) await bucket.lock(layout.catalogKey, (held) => migrateOrUndo(table, held), { signal });
      if (mustComplete)
        await bucket.lock(layout.catalogKey, (held) => completeIndexes(table, held), { signal });
      isDone = true;
    } catch (error) {
      if (attempts >= MAX_PREPARE_ATTEMPTS || !hasErrorCode(error, 'LOCK_LOST', 'OUTCOME_UNKNOWN'))
        throw error;
    }
  const repair = new MarkRepair(table, { signal });
  if (layout.version !== undefined) await repair.run(catalog.markOfAll);
  if (layout.isOutdated(catalog)) await removeMarksIfEmpty(table, { signal });
  await reviewRows(table, catalog, { signal });
  repair.throwIfFailed();
}

export async function dropTableIndex(
  table: TableParts,
  name: string,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { bucket, layout } = table;
  await requireAllKeys(bucket, layout.name, layout.toIndexPrefix(name), signal);
  return await bucket.lock(layout.catalogKey, (held) => removeIndex(table, name, held), { signal });
}

/** An invalid row does not hold back the others. Without `onInvalid`, the call rejects after them. */
async function rewriteRows(table: TableParts, options: ChangeOptions): Promise<number> {
  const invalid = new InvalidValues(table.format.options.onInvalid);
  let changedRows = 0;
  await walkRows(
    table,
    options,
    (writer, rows) => writer.rewrite(rows),
    async (outcomes) => {
      for (const outcome of outcomes.values()) {
        if (isError(outcome)) await invalid.add(outcome);
        else changedRows += Number(outcome.isChanged);
      }
    },
  );
  invalid.throwIfAny();
  return changedRows;
}

export async function rewriteTable(table: TableParts, signal: AbortSignal | undefined): Promise<number> {
  const { markOfAll } = table.layout.parseCatalog(await readStoredCatalog(table, signal));
  await checkMigration(table, signal);
  const changedRows = await rewriteRows(table, { signal });
  const repair = new MarkRepair(table, { signal });
  if (table.layout.version !== undefined) await repair.run(markOfAll, true);
  return changedRows + repair.changedRows;
}

async function listFirstKeys(buffer: TransactionBuffer, prefix: string, limit: number): Promise<Buffer[]> {
  const keys: Buffer[] = [];
  for await (const { keyBytes } of readTransactionRange(buffer, { prefix, limit }))
    if (keys.push(keyBytes) === limit) break;
  return keys;
}

/** After a rollback no newer code removes the marks. They only take space, so a failure here is left to the next call. */
export async function removeMarksIfEmpty(
  { bucket, layout }: TableParts,
  options: ChangeOptions,
): Promise<void> {
  const marks = bucket.entries({ prefix: layout.markPrefix, keysOnly: true, signal: options.signal });
  try {
    for await (const batch of groupIntoBatches(marks, BATCH_ROWS)) {
      await requireAllKeys(bucket, layout.name, layout.rowPrefix, options.signal);
      const removeBatch = async (buffer: TransactionBuffer): Promise<boolean> => {
        if ((await listFirstKeys(buffer, layout.rowPrefix, 1)).length > 0) return false;
        for (const { keyBytes } of batch) buffer.delete(keyBytes);
        return true;
      };
      if (!(await transactOnBuffer(bucket, removeBatch, options))) return;
    }
  } catch {
    options.signal?.throwIfAborted();
  }
}

/** Deletes a batch of the entries and marks that have outlived their rows, and the catalog with the last batch. */
async function dropIfEmpty({ layout }: TableParts, buffer: TransactionBuffer) {
  const catalog = await buffer.read(layout.catalogKey);
  if (catalog !== undefined) layout.checkFeatures(parseStoredFields(catalog.value));
  if ((await listFirstKeys(buffer, layout.rowPrefix, 1)).length > 0) return 'has rows';
  for (const prefix of [layout.entryPrefix, layout.markPrefix]) {
    const keys = await listFirstKeys(buffer, prefix, BATCH_ROWS);
    for (const key of keys) buffer.delete(key);
    if (keys.length === BATCH_ROWS) return 'has entries';
  }
  buffer.delete(layout.catalogKey);
  return catalog === undefined ? 'absent' : 'dropped';
}

/** Returns the table with the primary key that it has in the store, which a changed declaration would contradict. */
async function withStoredKey(table: TableParts, signal: AbortSignal | undefined): Promise<TableParts> {
  const stored = await readStoredCatalog(table, signal);
  if (stored === undefined) return table;
  const layout = new TableLayout(table.layout.name, {
    key: removeKeyGuard(parseStoredFields(stored).key as string[]),
  });
  return { ...table, layout, catalogs: new CatalogCache(layout) };
}

export async function dropTable(table: TableParts, signal: AbortSignal | undefined): Promise<boolean> {
  const { bucket, layout } = table;
  await checkStructureBucket(bucket, 'table', signal);
  for (const prefix of [layout.rowPrefix, layout.entryPrefix, layout.markPrefix])
    await requireAllKeys(bucket, layout.name, prefix, signal);
  return await bucket.lock(
    layout.catalogKey,
    async (held) => {
      for (let clears = 0; ;) {
        const state = await transactOnBuffer(bucket, (buffer) => dropIfEmpty(table, buffer), held);
        if (state === 'has entries') continue;
        if (state !== 'has rows') return state === 'dropped';
        if (++clears > MAX_CLEARS)
          throw new QuoinError('CONDITION_FAILED', `others keep adding rows to table '${layout.name}'`, {
            remedy: 'Stop the writers of the table, and repeat the call.',
            hasTakenEffect: true,
          });
        await walkRows(await withStoredKey(table, held.signal), held, (writer, rows) =>
          writer.deleteRows(rows),
        );
      }
    },
    { signal },
  );
}
