/**
 * Keeps the entries of rows with null right. Clients of 0.9 neither write nor remove them, and leave no trace of that, so only a
 * walk finds what they have left.
 *
 * Invariants:
 * - a stored index gains such rows only if it lacks none, or is declared with `sparse: false`, because a program may use it as a filter;
 * - the walks read outside transactions, and each change is checked again in the transaction that makes it.
 */
import { QuoinError } from '../../../base/errors.js';
import type { KeyedEntry } from '../../bucket/bucket.js';
import type { ChangeOptions } from '../../bucket/inputs.js';
import { transactOnBuffer } from '../../transactions/structures.js';
import { BATCH_ROWS, visitRows } from '../batches.js';
import { groupIntoBatches } from '../index-pages.js';
import {
  areIndexesEqual,
  type DeclaredIndex,
  hasNull,
  type ListedIndex,
  parseIndexEntry,
  type StoredFields,
  type TableCatalog,
  tryParseFields,
} from '../layout.js';
import { ignoreDenial, peekEntry } from '../lookups/peek.js';
import type { TableParts } from '../parts.js';
import { hasNullAt, ignoreUnindexable, NULL_PART, quoteTuple } from '../tuples.js';
import { TableWriter } from '../writer.js';
import { looksLikePath } from './fields.js';

export interface StoredRow {
  readonly id: string;
  readonly bytes: Buffer;
  readonly stored: StoredFields | undefined;
}

/** A larger page would outlive collections of V8's young generation, which then grows to its maximum for good. */
export async function* listRowBatches(
  { bucket, layout }: TableParts,
  signal: AbortSignal | undefined,
): AsyncIterable<StoredRow[]> {
  const prefix = layout.rowPrefix;
  const rows = bucket.entries({ prefix, pageSize: BATCH_ROWS, signal });
  for await (const batch of groupIntoBatches(rows, BATCH_ROWS))
    yield batch.map(({ key, value }) => ({
      id: key.slice(prefix.length),
      bytes: value,
      stored: tryParseFields(value),
    }));
}

/** Returns the declared indexes that are built, but not yet for the rows with null. */
export function listIncomplete({ layout }: TableParts, catalog: TableCatalog): DeclaredIndex[] {
  return layout.indexes.filter((index) => {
    const listed = layout.findListed(catalog, index);
    return index.sparse !== true && listed?.isReady === true && listed.nulls !== 'indexed';
  });
}

/** Rejects with NOT_SUPPORTED if an index lacks a row, and its declaration does not say whether that is meant. */
export async function checkSparseDeclared(
  table: TableParts,
  catalog: TableCatalog,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { layout, format } = table;
  const undecided = listIncomplete(table, catalog).filter(
    (index) => index.sparse === undefined && layout.findListed(catalog, index)?.nulls === undefined,
  );
  if (undecided.length === 0) return;
  const lacking = new Map<DeclaredIndex, string>();
  for await (const batch of listRowBatches(table, signal)) {
    for (const { id, bytes, stored } of batch) {
      // A migration that is due stores the row as it is read.
      const migrated =
        layout.needsRewrite(catalog) && (await format.decode(id, bytes).catch(() => undefined));
      const row = (migrated as StoredFields | false | undefined) || stored;
      for (const index of undecided) if (!lacking.has(index) && hasNull(index, row)) lacking.set(index, id);
    }
    if (lacking.size === undecided.length) break;
  }
  if (lacking.size === 0) return;
  const names = [...lacking].map(([{ name }, id]) => `index '${name}' lacks row ${quoteTuple(id)}`);
  const [{ name, fields, paths }] = [...lacking.keys()] as [DeclaredIndex];
  const literal = paths === undefined && fields.some(looksLikePath) ? ', paths: false' : '';
  throw new QuoinError(
    'NOT_SUPPORTED',
    `table '${layout.name}': ${names.join(', and ')}, in which an indexed field is null or missing; declare sparse: true or sparse: false`,
    {
      remedy: `Declare ${name}: { fields: ${JSON.stringify(fields)}${literal}, sparse: true } to go on leaving such rows out, or sparse: false to add them. Before you add them, check the code that uses the index as a filter.`,
    },
  );
}

function findCurrent({ indexes }: TableCatalog, index: ListedIndex): ListedIndex | undefined {
  return indexes.find((listed) => areIndexesEqual(listed, index) && listed.nulls !== undefined);
}

/** A client of 0.9 may also have made the row outlive its entry. */
async function lacksEntry(
  { bucket, layout }: TableParts,
  index: ListedIndex,
  { id, stored }: StoredRow,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  try {
    for (const { key } of layout.listEntries(index, id, stored)) {
      const entry = await peekEntry(bucket, key, signal);
      if (entry === undefined) return true;
      if (entry.expiresAt === undefined) continue;
      const row = await peekEntry(bucket, layout.rowPrefix + id, signal);
      if (row !== undefined && (row.expiresAt === undefined || row.expiresAt > entry.expiresAt)) return true;
    }
    return false;
  } catch (error) {
    // The attempt to write the entry names the row.
    ignoreUnindexable(error);
    return true;
  }
}

export async function addNullEntries(
  table: TableParts,
  index: ListedIndex,
  rows: readonly StoredRow[],
  options: ChangeOptions,
): Promise<void> {
  const withNull = rows.filter(({ stored }) => hasNull(index, stored));
  const lacks = await Promise.all(withNull.map((row) => lacksEntry(table, index, row, options.signal)));
  const ids = withNull.filter((_, at) => lacks[at]).map(({ id }) => id);
  if (ids.length === 0) return;
  await visitRows(table, ids, options, async (writer, current) => {
    const listed = findCurrent(await writer.readCatalog(), index);
    if (listed !== undefined) await writer.fillIndex(listed, current);
  });
}

/** Readers skip an entry whose row is gone or has a value now, but it takes space, and holds values of that row. */
export async function removeOutdatedNullEntries(
  table: TableParts,
  index: ListedIndex,
  options: ChangeOptions,
): Promise<void> {
  const { bucket, layout } = table;
  const { signal } = options;
  const base = layout.toIndexPrefix(index.name);
  const isOutdated = ({ key, value }: KeyedEntry, row: { readonly value: Buffer } | undefined): boolean => {
    const stored = row && tryParseFields(row.value);
    return !hasNull(index, stored) || !layout.hasEntry(index, parseIndexEntry(value), stored, key);
  };
  const toRowKey = ({ value }: KeyedEntry): string => layout.rowPrefix + parseIndexEntry(value);
  const entries = bucket.entries({ prefix: index.fields.length === 1 ? base + NULL_PART : base, signal });
  for await (const batch of groupIntoBatches(entries, BATCH_ROWS)) {
    const nulls = batch.filter(({ key }) => hasNullAt(key.slice(base.length), 0, index.fields.length));
    // The entry of a row that the user may not read is left to a user who may.
    const verdicts = await Promise.all(
      nulls.map((entry) =>
        peekEntry(bucket, toRowKey(entry), signal).then((row) => isOutdated(entry, row), ignoreDenial),
      ),
    );
    const outdated = nulls.filter((_, at) => verdicts[at] === true);
    if (outdated.length === 0) continue;
    await transactOnBuffer(
      bucket,
      async (buffer) => {
        if (findCurrent(await new TableWriter(table, buffer).openCatalog(), index) === undefined) return;
        const current = await Promise.all(outdated.map((entry) => buffer.read(toRowKey(entry))));
        for (const [at, entry] of outdated.entries())
          if (isOutdated(entry, current[at])) buffer.delete(entry.keyBytes);
      },
      options,
    );
  }
}
