/** Finds out what `prepare` would do to the rows of a table, with the walk of `check.ts`. It writes nothing. */
import { LIMITS } from '../../base/limits.js';
import { findDifferingPath, getOwnField, hasFields } from '../json/values.js';
import { inspectRows, RowTally } from './check.js';
import { parseStoredFields } from './layout.js';
import type { EncodedRow } from './row-format.js';
import type { MigrationPreview } from './types.js';
import { ignoreUnindexable, type TableParts } from './writer.js';

/** Rows that use their fields as a map would otherwise make the report as large as the table. */
const MAX_LOST_FIELDS = 100;

const isContainer = (value: unknown): value is object => hasFields(value) || Array.isArray(value);

function listScalars(value: unknown): unknown[] {
  if (isContainer(value)) return Object.values(value).flatMap(listScalars);
  return value === null ? [] : [value];
}

/** Returns the fields of `before` whose values are in no field of `after`, without positions in arrays. */
function findLostFields(before: object, after: object): Set<string> {
  const kept = new Set(listScalars(after));
  const lost = new Set<string>();
  const visit = (old: unknown, current: unknown, path: string): void => {
    if (isContainer(old) && isContainer(current))
      for (const [name, part] of Object.entries(old))
        visit(part, getOwnField(current, name), Array.isArray(old) ? path : `${path}.${name}`);
    else if (listScalars(old).some((scalar) => !kept.has(scalar))) lost.add(path.slice(1));
  };
  visit(before, after, '');
  return lost;
}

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

export async function previewMigration(
  table: TableParts,
  signal: AbortSignal | undefined,
): Promise<MigrationPreview> {
  const tallies = { changed: new RowTally(), invalid: new RowTally(), duplicates: new RowTally() };
  const losses = new Map<string, RowTally>();
  const rows = await inspectRows(
    table,
    signal,
    async (id, bytes) => {
      const row = await table.format.encodeAgain(id, bytes, true).catch(() => undefined);
      if (row?.id !== id || !fitsIndexes(table, row)) return undefined;
      const before = parseStoredFields(bytes);
      // Dates are compared as the text that is stored.
      const after = JSON.parse(JSON.stringify(row.stored)) as object;
      return {
        isChanged: findDifferingPath(before, after) !== undefined,
        lost: findLostFields(before, after),
      };
    },
    (id, faults, migrated) => {
      if (migrated === undefined) tallies.invalid.add(id);
      if (migrated?.isChanged === true) tallies.changed.add(id);
      if (faults.has('duplicates')) tallies.duplicates.add(id);
      for (const field of migrated?.lost ?? []) {
        if (!losses.has(field) && losses.size < MAX_LOST_FIELDS) losses.set(field, new RowTally());
        losses.get(field)?.add(id);
      }
    },
  );
  const { changed, invalid, duplicates } = tallies;
  return {
    rows,
    changed: changed.count,
    invalid: invalid.count,
    duplicates: duplicates.count,
    lostFields: [...losses].map(([field, { count, samples }]) => ({ field, rows: count, samples })),
    samples: { changed: changed.samples, invalid: invalid.samples, duplicates: duplicates.samples },
  };
}
