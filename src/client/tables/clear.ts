/**
 * Deletes the rows of a range of the primary key or of an index.
 *
 * Invariant: a row of an index is deleted only by a commit that finds it in the range, because it may have moved since the listing.
 */
import type { ChangeOptions } from '../bucket/inputs.js';
import type { TransactionEntry } from '../transactions/types.js';
import { walkRows } from './batches.js';
import { type DeclaredIndex, tryParseFields } from './layout.js';
import type { RowSelection } from './lookups/selection.js';
import { removeMarksIfEmpty } from './maintenance.js';
import type { TableParts } from './parts.js';
import type { UncheckedRowRange } from './range.js';
import type { TableReader } from './reader.js';
import type { TableWriter } from './writer.js';

type StoredRows = ReadonlyMap<string, TransactionEntry>;

export interface ClearRequest {
  readonly index: DeclaredIndex | undefined;
  readonly options: UncheckedRowRange & ChangeOptions;
}

async function keepSelected(
  { layout }: TableParts,
  writer: TableWriter,
  { index, selection }: { readonly index: DeclaredIndex | undefined; readonly selection: RowSelection },
  rows: StoredRows,
): Promise<StoredRows> {
  if (index === undefined) return rows;
  const listed = layout.requireBuilt(await writer.readCatalog(), index);
  const hasNulls = index.sparse !== true && listed.nulls === 'indexed';
  return new Map(
    [...rows].filter(([id, { value }]) =>
      layout
        .listEntries(listed, id, tryParseFields(value))
        .some(({ key, hasNull }) => (hasNulls || !hasNull) && selection.has(Buffer.from(key), 'remaining')),
    ),
  );
}

/** Commits a transaction for each batch. */
export async function clearInBatches(
  table: TableParts,
  reader: TableReader,
  { index, options }: ClearRequest,
): Promise<number> {
  table.bucket.rejectOuterCall();
  const { ids, selection } = reader.listIds(index, options);
  let deletedRows = 0;
  await walkRows(
    table,
    options,
    async (writer, rows) =>
      await writer.deleteRows(await keepSelected(table, writer, { index, selection }, rows)),
    (count) => {
      deletedRows += count;
    },
    ids,
  );
  await removeMarksIfEmpty(table, options);
  return deletedRows;
}

/** The reader and the writer belong to one transaction, so no row moves between the listing and the deletes. */
export async function clearInTransaction(
  reader: TableReader,
  writer: TableWriter,
  { index, options }: ClearRequest,
): Promise<number> {
  const ids = await Array.fromAsync(reader.listIds(index, options).ids);
  const rows = await Promise.all(ids.map((id) => writer.readRow(id)));
  const found = new Map(rows.flatMap((row, at) => (row === undefined ? [] : [[ids[at]!, row]])));
  return await writer.deleteRows(found, false);
}
