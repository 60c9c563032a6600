/**
 * Finds out what a migration would do to the rows of a table: for the report of a dry run, and for the check with which `prepare` and
 * `rewrite` begin. It writes nothing.
 *
 * Invariant: the check encodes each row with the same call and arguments as the rewrite that follows it.
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { InvalidValueError } from '../json/invalid-value-error.js';
import { InvalidValues } from '../json/invalid-values.js';
import { findDifferingPath } from '../json/values.js';
import { walkRows } from './batches.js';
import { inspectRows, RowTally } from './check.js';
import { parseStoredFields } from './layout.js';
import { compareFields, FieldMoves } from './lost-fields.js';
import { readStoredCatalog, type TableParts } from './parts.js';
import { type EncodedRow, toRowBytes } from './row-format.js';
import { HiddenFieldTally, listHiddenFields } from './row-repair.js';
import { ignoreUnindexable, quoteTuple } from './tuples.js';
import type { MigrationPreview } from './types.js';

/** Rows that use their fields as a map would otherwise make the report as large as the table. */
const MAX_LOST_FIELDS = 100;
/** The error names this many fields, and a dry run the others. */
const MAX_NAMED_FIELDS = 10;

function fitsIndexes({ layout }: TableParts, { id, stored }: EncodedRow): boolean {
  try {
    return layout.indexes
      .flatMap((index) => layout.listEntries(index, id, stored))
      .every(({ key }) => Buffer.byteLength(key) <= LIMITS.maxKeyBytes);
  } catch (error) {
    ignoreUnindexable(error);
    return false;
  }
}

/** Has no `migrated` for a row that cannot be migrated, and an `error` if it cannot even be encoded. */
async function previewRow(table: TableParts, id: string, bytes: Buffer, keepsNestedFields: boolean) {
  let row: EncodedRow;
  try {
    row = await table.format.encodeAgain(id, bytes, keepsNestedFields);
  } catch (error) {
    return { id, error };
  }
  if (row.id !== id || !fitsIndexes(table, row)) return { id };
  // Dates are compared as the text that is stored.
  const migrated = { ...row, stored: parseStoredFields(toRowBytes(row.stored)) };
  return { id, migrated, changes: await compareFields(table.format, bytes, migrated) };
}

function previewRows(
  table: TableParts,
  keepsNestedFields: boolean,
  signal: AbortSignal | undefined,
  visit: (row: Awaited<ReturnType<typeof previewRow>>) => Promise<void> | void,
): Promise<void> {
  return walkRows(
    table,
    { signal },
    (_writer, rows) =>
      Promise.all([...rows].map(([id, { value }]) => previewRow(table, id, value, keepsNestedFields))),
    async (rows) => {
      for (const row of rows) await visit(row);
    },
  );
}

/** Only the last row settles where a field moves, so it takes a second walk to count the rows that lose it. */
async function listLostFields(
  table: TableParts,
  moves: FieldMoves,
  keepsNestedFields: boolean,
  signal: AbortSignal | undefined,
): Promise<MigrationPreview['lostFields']> {
  const { targets: chosen, hasLosses } = moves.chooseTargets();
  if (!hasLosses) return [];
  const losses = new Map<string, RowTally>();
  await previewRows(table, keepsNestedFields, signal, ({ id, changes }) => {
    const lost = changes?.displaced.filter(({ source, targets }) => !targets.has(chosen.get(source) ?? ''));
    for (const field of new Set(lost?.map(({ name }) => name))) {
      if (!losses.has(field) && losses.size < MAX_LOST_FIELDS) losses.set(field, new RowTally());
      losses.get(field)?.add(id);
    }
  });
  return [...losses].map(([field, { count, samples }]) => ({ field, rows: count, samples }));
}

/** Resolves to undefined for a row that cannot be migrated. */
async function examineRow(table: TableParts, id: string, bytes: Buffer) {
  const { migrated, changes } = await previewRow(table, id, bytes, true);
  if (migrated === undefined) return undefined;
  const before = parseStoredFields(bytes);
  return {
    ...changes,
    isChanged: findDifferingPath(before, migrated.stored) !== undefined,
    hiddenFields: await listHiddenFields(table.format, before, migrated.stored, migrated),
  };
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
    (id, bytes) => examineRow(table, id, bytes),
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
    lostFields: await listLostFields(table, moves, true, signal),
    hiddenFields: hiddenFields.list(),
    samples: { changed: changed.samples, invalid: invalid.samples, duplicates: duplicates.samples },
  };
}

/**
 * Rejects with CONDITION_FAILED if a rewrite of the rows would lose the value of a field that the table has not dropped, and with
 * WRONG_ARGUMENTS if it would refuse a row, as for a new secret. A migration to a new version also rejects for an invalid row that no
 * `onInvalid` takes, because it could not finish.
 */
export async function checkMigration(table: TableParts, signal: AbortSignal | undefined): Promise<void> {
  const { layout, format } = table;
  const catalog = layout.parseCatalog(await readStoredCatalog(table, signal));
  const keepsNestedFields = catalog.version !== layout.version;
  const needsValidRows = layout.needsRewrite(catalog) && format.options.onInvalid === undefined;
  const [moves, invalid] = [new FieldMoves(), new InvalidValues(undefined)];
  await previewRows(table, keepsNestedFields, signal, async ({ id, changes, error }) => {
    if (changes !== undefined) moves.add(changes);
    else if (error instanceof InvalidValueError && needsValidRows) await invalid.add(error);
    else if (hasErrorCode(error, 'WRONG_ARGUMENTS')) {
      const { message, remedy, issues } = error;
      const cause = format.options.upgrade === undefined ? '' : ' (after upgrade)';
      throw new QuoinError('WRONG_ARGUMENTS', `row ${quoteTuple(id)}: ${message}${cause}`, {
        cause: error,
        remedy,
        issues,
      });
    }
  });
  invalid.throwIfAny();
  const lost = await listLostFields(table, moves, keepsNestedFields, signal);
  if (lost.length === 0) return;
  const named = lost.slice(0, MAX_NAMED_FIELDS);
  const losses = named.map(
    ({ field, rows, samples }) =>
      `${JSON.stringify(field)} in ${rows} ${rows === 1 ? 'row' : 'rows'} (first ${JSON.stringify(samples[0])})`,
  );
  throw new QuoinError(
    'CONDITION_FAILED',
    `rewriting table '${layout.name}' would lose the values of ${losses.join(', ')}${lost.length > named.length ? ' and more' : ''}; no row has changed`,
    {
      remedy: `Correct upgrade or the schema. If these values are meant to be erased or replaced, declare the table with dropped: ${JSON.stringify([...format.dropped, ...named.map(({ field }) => field)])}.`,
    },
  );
}
