/**
 * Reads tables without the application's code, for the command line and the dashboard. A table is declared from its catalog, so rows
 * appear as they are stored: without defaults and upgrades. Nothing here writes, and only `countRows` takes a scan.
 */
import { QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import type { InvalidValueError } from '../json/invalid-value-error.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { getIndexFields } from '../tables/indexes/fields.js';
import {
  type ListedIndex,
  parseStoredFields,
  removeKeyGuard,
  type StoredFields,
  type TableCatalog,
} from '../tables/layout.js';
import { checkStructureName } from '../transactions/structures.js';
import { resolveBounds, type TypedBounds } from './bounds.js';
import { type InspectedPage, listStructures, type StructurePage } from './names.js';
import { toReadableKey } from './structure-keys.js';

/** Rows that use their fields as a map would otherwise make a grid grow with the square of its page. */
const MAX_COLUMNS = 40;

export interface InspectedTable extends TableCatalog {
  readonly name: string;
}

/** The bounds are as a user types them: `2`, `"2"`, `open`, or `["open", 2]` for several fields. */
export interface RowRangeQuery extends TypedBounds {
  readonly index?: string | undefined;
}

export interface RowQuery extends RowRangeQuery {
  readonly reverse?: boolean;
  readonly after?: string | undefined;
  readonly limit: number;
}

export interface InspectedRows extends InspectedPage<StoredFields> {
  /** The fields of the key come first, then those of the index. */
  readonly columns: readonly string[];
  readonly omittedColumnCount: number;
  /** The rows of this page that other code has overwritten with something that is no JSON object. */
  readonly invalid: readonly { readonly key: string; readonly readableKey: string }[];
}

/** The compiler accepts any field of this type in a key. */
type AnyRow = Record<string, string>;

const ANY_ROW: StandardSchema<AnyRow> = {
  '~standard': {
    version: 1,
    vendor: 'quoin',
    validate: (value) =>
      typeof value === 'object' && value !== null
        ? { value: value as AnyRow }
        : { issues: [{ message: 'it is no object' }] },
  },
};

function isFieldList(value: unknown): value is string[] {
  return Array.isArray(value) && value.length > 0 && value.every((field) => typeof field === 'string');
}

function isListedIndex(value: unknown): value is ListedIndex {
  const { name, fields } = (value ?? {}) as StoredFields;
  return typeof name === 'string' && isFieldList(fields);
}

/** Rejects with NOT_FOUND if the table has no valid catalog. */
export async function inspectTable(bucket: Bucket, name: string): Promise<InspectedTable> {
  const stored = await bucket.get(`table:${checkStructureName('a table', name)}:catalog`);
  const { key, indexes, version } = stored === undefined ? ({} as StoredFields) : parseStoredFields(stored);
  if (isFieldList(key) && Array.isArray(indexes) && indexes.every(isListedIndex))
    return { name, key: removeKeyGuard(key), indexes, ...(typeof version === 'number' && { version }) };
  throw new QuoinError('NOT_FOUND', `bucket '${bucket.name}' has no table '${name}'`, {
    remedy: 'See `quoin table list`. A table exists from its first write on.',
  });
}

export function listTables(bucket: Bucket, after?: string): Promise<StructurePage<InspectedTable>> {
  return listStructures(bucket, { kind: 'table', markers: ['catalog'] }, after, (name) =>
    inspectTable(bucket, name),
  );
}

function findIndex({ name, indexes }: InspectedTable, wanted: string): ListedIndex {
  const index = indexes.find((listed) => listed.name === wanted);
  if (index !== undefined) return index;
  throw new QuoinError('NOT_FOUND', `table '${name}' has no index '${wanted}'`, {
    remedy: `Its indexes: ${indexes.map((listed) => listed.name).join(', ') || 'none'}.`,
  });
}

function openRows(
  bucket: Bucket,
  { name, key }: InspectedTable,
  index: ListedIndex | undefined,
  onInvalid: (error: InvalidValueError) => void,
) {
  type Fields = readonly [string, ...string[]];
  const fields = index?.fields as Fields;
  const declared = index === undefined ? {} : { [index.name]: index.paths === true ? { fields } : fields };
  const unique = index?.isUnique === true ? declared : {};
  const indexes = index?.isUnique === true ? {} : declared;
  const table = bucket.table(name, ANY_ROW, { key: key as Fields, unique, indexes, onInvalid });
  return index === undefined ? table : table.index(index.name);
}

/** The declaration takes any field for text, so the bounds must pass as that. */
async function findRanges(
  bucket: Bucket,
  { name, key }: InspectedTable,
  index: ListedIndex | undefined,
  query: TypedBounds,
) {
  const base = index === undefined ? `table:${name}:row:` : `table:${name}:index:${index.name}:`;
  return (await resolveBounds(bucket, base, index?.fields ?? key, query)) as {
    prefix: [];
    from: string[];
    to: string[];
  }[];
}

export async function countRows(
  bucket: Bucket,
  table: InspectedTable,
  query: RowRangeQuery,
): Promise<number> {
  const index = query.index === undefined ? undefined : findIndex(table, query.index);
  const rows = openRows(bucket, table, index, () => undefined);
  let count = 0;
  for (const range of await findRanges(bucket, table, index, query)) count += await rows.count(range);
  return count;
}

export async function readRowPage(
  bucket: Bucket,
  table: InspectedTable,
  query: RowQuery,
): Promise<InspectedRows> {
  const { limit, after, reverse = false } = query;
  const index = query.index === undefined ? undefined : findIndex(table, query.index);
  const found: { readonly position: string; readonly value?: StoredFields; readonly key?: string }[] = [];
  // Invalid rows do not count for the limit of `entries`, so the signal ends a page that has some.
  const full = new AbortController();
  const add = (row: (typeof found)[number]): void => {
    if (found.push(row) > limit) full.abort();
  };
  // An index leads to no invalid row, so the position is that of the primary key.
  const rows = openRows(bucket, table, index, ({ key }) =>
    add({ key, position: Buffer.from(key.slice(`table:${table.name}:row:`.length)).toString('hex') }),
  );
  const ranges = await findRanges(bucket, table, index, query);
  try {
    for (const range of reverse ? ranges.toReversed() : ranges)
      for await (const row of rows.entries({
        ...range,
        reverse,
        after,
        limit: limit + 1,
        signal: full.signal,
      }))
        add(row);
  } catch (error) {
    if (!full.signal.aborted) throw error;
  }
  const page = found.slice(0, limit);
  const items = page.map(({ value }) => value).filter((value) => value !== undefined);
  const fields = new Set([
    ...table.key,
    ...(index === undefined ? [] : getIndexFields(index).map(({ names }) => names[0]!)),
    ...items.flatMap((row) => Object.keys(row)),
  ]);
  return {
    items,
    columns: [...fields].slice(0, MAX_COLUMNS),
    omittedColumnCount: Math.max(0, fields.size - MAX_COLUMNS),
    invalid: page.flatMap(({ key }) => (key === undefined ? [] : { key, readableKey: toReadableKey(key) })),
    next: found.length > limit ? page.at(-1)?.position : undefined,
  };
}

const AMBIGUOUS_TEXT = /^(?:true|false|null|-?\d+(?:\.\d+)?(?:e[+-]?\d+)?|)$|^[\s"[{]|\s$/i;

/** Text has quotes only where it could be taken for another value, so that a cell can be typed as a bound. A missing field is empty. */
export function formatRowCell(row: StoredFields, field: string): string {
  if (!Object.hasOwn(row, field)) return '';
  const value = row[field];
  return typeof value === 'string' && !AMBIGUOUS_TEXT.test(value) ? value : JSON.stringify(value);
}

export function formatTableIndex({ name, fields, isUnique, isReady }: ListedIndex): string {
  return `${name} (${fields.join(', ')})${isUnique ? ' unique' : ''}${isReady ? '' : ' not built'}`;
}
