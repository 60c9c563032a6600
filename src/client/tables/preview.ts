/** Finds out what `prepare` would do to the rows of a table, with the walk of `check.ts`. It writes nothing. */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { findDifferingPath } from '../json/values.js';
import { walkRows } from './batches.js';
import { inspectRows, RowTally } from './check.js';
import { parseStoredFields } from './layout.js';
import { compareFields, FieldMoves } from './lost-fields.js';
import { type EncodedRow, toRowBytes } from './row-format.js';
import { HiddenFieldTally, listHiddenFields } from './row-repair.js';
import type { MigrationPreview } from './types.js';
import { ignoreUnindexable, type TableParts } from './writer.js';

/** Rows that use their fields as a map would otherwise make the report as large as the table. */
const MAX_LOST_FIELDS = 100;

function fitsIndexes({ layout }: TableParts, { id, stored }: EncodedRow): boolean {
  try {
    return layout.indexes.every(
      (index) => Buffer.from(layout.toEntryKey(index, id, stored) ?? '').length <= LIMITS.maxKeyBytes,
    );
  } catch (error) {
    ignoreUnindexable(error);
    return false;
  }
}

/** Resolves to undefined for a row that cannot be migrated. */
async function previewRow(table: TableParts, id: string, bytes: Buffer) {
  const row = await table.format.encodeAgain(id, bytes, true).catch(() => undefined);
  if (row?.id !== id || !fitsIndexes(table, row)) return undefined;
  // Dates are compared as the text that is stored.
  const stored = parseStoredFields(toRowBytes(row.stored));
  const [before, migrated] = [parseStoredFields(bytes), { ...row, stored }];
  return {
    id,
    isChanged: findDifferingPath(before, stored) !== undefined,
    hiddenFields: await listHiddenFields(table.format, before, stored, migrated),
    ...(await compareFields(table.format, bytes, migrated)),
  };
}

/** Only the last row settles where a field moves, so it takes a second walk to count the rows that lose it. */
async function listLostFields(
  table: TableParts,
  moves: FieldMoves,
  signal: AbortSignal | undefined,
): Promise<MigrationPreview['lostFields']> {
  const { targets: chosen, hasLosses } = moves.chooseTargets();
  if (!hasLosses) return [];
  const losses = new Map<string, RowTally>();
  await walkRows(
    table,
    { signal },
    (_writer, rows) => Promise.all([...rows].map(([id, { value }]) => previewRow(table, id, value))),
    (rows) => {
      for (const { id, displaced } of rows.filter((row) => row !== undefined)) {
        const lost = displaced.filter(({ source, targets }) => !targets.has(chosen.get(source) ?? ''));
        for (const field of new Set(lost.map(({ name }) => name))) {
          if (!losses.has(field) && losses.size < MAX_LOST_FIELDS) losses.set(field, new RowTally());
          losses.get(field)?.add(id);
        }
      }
    },
  );
  return [...losses].map(([field, { count, samples }]) => ({ field, rows: count, samples }));
}

export async function previewMigration(
  table: TableParts,
  signal: AbortSignal | undefined,
): Promise<MigrationPreview> {
  const tallies = { changed: new RowTally(), invalid: new RowTally(), duplicates: new RowTally() };
  const moves = new FieldMoves();
  const hiddenFields = new HiddenFieldTally();
  const rows = await inspectRows(
    table,
    signal,
    (id, bytes) => previewRow(table, id, bytes),
    (id, faults, migrated) => {
      if (migrated === undefined) tallies.invalid.add(id);
      else moves.add(migrated);
      hiddenFields.add(migrated?.hiddenFields ?? []);
      if (migrated?.isChanged === true) tallies.changed.add(id);
      if (faults.has('duplicates')) tallies.duplicates.add(id);
    },
  );
  const { changed, invalid, duplicates } = tallies;
  return {
    rows,
    changed: changed.count,
    invalid: invalid.count,
    duplicates: duplicates.count,
    lostFields: await listLostFields(table, moves, signal),
    hiddenFields: hiddenFields.list(),
    samples: { changed: changed.samples, invalid: invalid.samples, duplicates: duplicates.samples },
  };
}

/** Rejects with CONDITION_FAILED if a rewrite of the rows would lose the value of a field that the table has not dropped. */
export async function checkMigration(table: TableParts, signal: AbortSignal | undefined): Promise<void> {
  const { lostFields } = await previewMigration(table, signal);
  const lost = lostFields.map(({ field }) => field).filter((field) => !table.format.dropped.includes(field));
  if (lost.length > 0)
    throw new QuoinError('CONDITION_FAILED', `table '${table.layout.name}' would lose ${lost.join(', ')}`, {
      remedy: 'Correct upgrade or the schema, or name these fields in the option dropped.',
    });
}
