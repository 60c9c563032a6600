/** Reads rows by their key or through an index, inside or outside a transaction. */
import { QuoinError } from '../../base/errors.js';
import { findRangePrefix, isEmptyRange } from '../../base/key-range.js';
import { checkBucketOptions, checkCallback, checkLimit } from '../bucket/arguments.js';
import type { CallOptions } from '../bucket/inputs.js';
import { toCheckedArray } from '../collections/command-arguments.js';
import { decodePages, InvalidValues } from '../json/invalid-values.js';
import { isThenable } from '../json/values.js';
import { type FoundRow, IndexFollower } from './indexes/follower.js';
import { IndexLoop } from './indexes/open-loops.js';
import type { DeclaredIndex, StoredFields, TableLayout } from './layout.js';
import type { TableParts } from './parts.js';
import { captureValues, parseRowRange, type RowRange, type UncheckedRowRange } from './range.js';
import type { RowFormat } from './row-format.js';
import type { RowSource } from './row-sources.js';
import { type ParsedKey, parseLookupKey, toKeyScalar } from './tuples.js';
import type { RowEntry, RowPage } from './types.js';
import { requireAllKeys } from './visibility.js';

interface RowQuery {
  readonly index: DeclaredIndex | undefined;
  /** What the keys of the rows, or of the index, begin with. */
  readonly base: string;
  readonly fields: readonly string[];
  readonly purpose: 'read' | 'count' | 'clear';
}

const DEFAULT_PAGE_ROWS = 100;
/** Bounds the reads that one `getMany` has in flight. */
const CONCURRENT_READS = 1000;

/** Ends the pages after `limit` rows. */
async function* limitPages(pages: AsyncIterable<FoundRow[]>, limit: number): AsyncIterable<FoundRow[]> {
  let left = limit;
  for await (const page of pages) {
    yield page.slice(0, left);
    left -= page.length;
    if (left <= 0) return;
  }
}

/** The names of tables and indexes are ASCII, so `base` has as many bytes as characters. */
function toPosition(key: Buffer, base: string): string {
  return key.toString('hex', base.length);
}

export class TableReader {
  readonly #parts: TableParts;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #source: RowSource;
  readonly #follower: IndexFollower;

  constructor(parts: TableParts, source: RowSource) {
    this.#parts = parts;
    this.#layout = parts.layout;
    this.#format = parts.format;
    this.#source = source;
    this.#follower = new IndexFollower(parts.layout, source);
  }

  async get(key: unknown, options: CallOptions | undefined): Promise<object | undefined> {
    checkBucketOptions('table.get', options);
    return await this.#readRow(parseLookupKey(this.#layout.key, key), options?.signal);
  }

  /** All keys are checked before the first is read. */
  async getMany(keys: Iterable<unknown>, options: CallOptions | undefined): Promise<(object | undefined)[]> {
    checkBucketOptions('table.getMany', options);
    const parsed = toCheckedArray(keys).map((key) => parseLookupKey(this.#layout.key, key));
    const rows: (object | undefined)[] = [];
    while (rows.length < parsed.length) {
      const batch = parsed.slice(rows.length, rows.length + CONCURRENT_READS);
      rows.push(...(await Promise.all(batch.map((key) => this.#readRow(key, options?.signal)))));
    }
    return rows;
  }

  async #readRow(
    { values, encoded }: ParsedKey,
    signal: AbortSignal | undefined,
  ): Promise<object | undefined> {
    const { rowPrefix, key } = this.#layout;
    const row = await this.#source.read(rowPrefix + encoded, signal);
    if (row !== undefined) return await this.#format.read(encoded, row.value);
    const id = await this.#parts.misses.resolveKey(rowPrefix, key, values, signal);
    if (id === undefined) return undefined;
    const converted = await this.#source.read(rowPrefix + id, signal);
    return converted && (await this.#format.read(id, converted.value));
  }

  async getByIndex(
    index: DeclaredIndex,
    key: unknown,
    options: CallOptions | undefined,
  ): Promise<object | undefined> {
    checkBucketOptions('table.get', options);
    if (!index.isUnique)
      throw new QuoinError('WRONG_ARGUMENTS', `index '${index.name}' is not unique; read it with entries`);
    const [{ misses, staleRows }, signal] = [this.#parts, options?.signal];
    const base = this.#layout.toIndexPrefix(index.name);
    const { values, encoded } = parseLookupKey(index.fields, key);
    let found = await this.#follower.findRow(index, base + encoded, signal);
    if (found === undefined) {
      // Only a miss can be the fault of a stale row.
      await staleRows.checkFirstUse(index, signal);
      const converted = await misses.resolveKey(base, index.fields, values, signal);
      if (converted !== undefined) found = await this.#follower.findRow(index, base + converted, signal);
    }
    return found && (await this.#decode(index, found, signal));
  }

  /** Rejects if an index has led to a stale row, because that shows another value than was asked for. */
  #decode(
    index: DeclaredIndex | undefined,
    { id, bytes, stored }: FoundRow,
    signal: AbortSignal | undefined,
  ): object | Promise<object> {
    if (index === undefined) return this.#format.read(id, bytes, stored);
    // The schema and `upgrade` may change their input.
    const indexed = index.fields.map((field) => toKeyScalar(stored?.[field]));
    const check = (row: object): object | Promise<object> =>
      index.fields.every((field, at) => indexed[at] === toKeyScalar((row as StoredFields)[field]))
        ? row
        : this.#parts.staleRows.checkFound(index, id, signal).then(() => row);
    const row = this.#format.read(id, bytes, stored);
    return isThenable(row) ? row.then(check) : check(row);
  }

  /** Without an index, the rows come in the order of their primary keys. */
  entries(
    index: DeclaredIndex | undefined,
    options: UncheckedRowRange = {},
  ): AsyncIterable<RowEntry<object>> {
    return decodePages(() => {
      const { pages, base, limit } = this.#findRows(index, options, 'read');
      const decode = (found: FoundRow): RowEntry<object> | Promise<RowEntry<object>> => {
        const position = toPosition(found.key, base);
        const row = this.#decode(index, found, options.signal);
        return isThenable(row)
          ? row.then((value: object) => ({ value, position }))
          : { value: row, position };
      };
      return { pages, decode, onInvalid: this.#format.options.onInvalid, signal: options.signal, limit };
    });
  }

  /** One more row than the limit is looked for, but not decoded, so that the last page is known to be the last. */
  async page(index: DeclaredIndex | undefined, options: UncheckedRowRange = {}): Promise<RowPage<object>> {
    checkBucketOptions('table.page', options);
    const limit = checkLimit(options.limit ?? DEFAULT_PAGE_ROWS);
    const { filter, ...range } = options as UncheckedRowRange & { filter?: (row: object) => unknown };
    if (filter !== undefined) checkCallback('filter', filter);
    const readAhead = filter === undefined ? limit : Math.max(limit, DEFAULT_PAGE_ROWS);
    const { pages, base } = this.#findRows(index, { ...range, limit: readAhead + 1 }, 'read');
    const invalid = new InvalidValues(this.#format.options.onInvalid);
    const rows: object[] = [];
    const finish = (next: string | undefined): RowPage<object> => {
      invalid.throwIfAny();
      return { rows, next };
    };
    let seenRows = 0;
    let lastKey: Buffer | undefined;
    for await (const page of pages)
      for (const found of page) {
        if ((filter === undefined ? seenRows++ : rows.length) === limit)
          return finish(toPosition(lastKey!, base));
        lastKey = found.key;
        let row: object;
        try {
          const reading = this.#decode(index, found, options.signal);
          row = isThenable(reading) ? await reading : reading;
        } catch (error) {
          await invalid.add(error);
          continue;
        }
        if (filter === undefined || (await filter(row))) rows.push(row);
      }
    return finish(undefined);
  }

  /** Walks the range, because clients of 0.6 would not maintain a counter. */
  async count(index: DeclaredIndex | undefined, options: UncheckedRowRange = {}): Promise<number> {
    const { pages, limit } = this.#findRows(index, options, 'count');
    let count = 0;
    for await (const page of limitPages(pages, limit)) count += page.length;
    return count;
  }

  /** Yields the ids of a range of the primary key. It rejects a bound of the wrong type before the first id. */
  async *listIds(options: UncheckedRowRange): AsyncIterable<string> {
    const { pages, limit } = this.#findRows(undefined, options, 'clear');
    for await (const page of limitPages(pages, limit)) for (const { id } of page) yield id;
  }

  #findRows(index: DeclaredIndex | undefined, options: UncheckedRowRange, purpose: RowQuery['purpose']) {
    checkBucketOptions(purpose === 'read' ? 'table.entries' : `table.${purpose}`, options);
    const { name, key, rowPrefix } = this.#layout;
    const base = index === undefined ? rowPrefix : this.#layout.toIndexPrefix(index.name);
    const query = { index, base, fields: index?.fields ?? key, purpose };
    const range = parseRowRange(base, query.fields, options);
    if (index === undefined && range.nullField !== undefined)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `isNull() needs an index, because the field ${range.nullField} of the primary key of table '${name}' is never null`,
      );
    const pages =
      range.bounds.length === 0
        ? this.#listPages(query, range)
        : this.#listChecked(query, range, captureValues(options));
    return { pages, base, limit: range.scan.limit };
  }

  /** Checks the types of the bounds before the first row. If there is none, it tries the values as the schema would store them. */
  async *#listChecked(
    query: RowQuery,
    range: RowRange,
    options: UncheckedRowRange | undefined,
  ): AsyncIterable<FoundRow[]> {
    const { base, fields, purpose } = query;
    const lookup = { base, bounds: range.bounds, signal: range.scan.signal };
    let isEmpty = true;
    for await (const page of this.#listPages(query, range)) {
      if (isEmpty && page.length > 0) {
        await this.#parts.boundTypes.rejectMismatch(lookup, page[0]!.key, purpose === 'clear');
        isEmpty = false;
      }
      yield page;
    }
    if (!isEmpty || options === undefined) return;
    const converted = await this.#parts.misses.resolve(lookup);
    if (converted !== undefined)
      yield* this.#listChecked(query, parseRowRange(base, fields, options, converted), undefined);
  }

  #listPages({ index, base, purpose }: RowQuery, range: RowRange): AsyncIterable<FoundRow[]> {
    return index === undefined ? this.#listRows(range, purpose) : this.#listIndexed(index, base, range);
  }

  async *#listRows({ scan }: RowRange, purpose: RowQuery['purpose']): AsyncIterable<FoundRow[]> {
    const { name, rowPrefix } = this.#layout;
    const { length } = rowPrefix;
    if (purpose === 'clear' && !isEmptyRange(scan.range))
      await requireAllKeys(this.#parts.bucket, name, findRangePrefix(scan.range), scan.signal);
    for await (const page of this.#source.listRows(scan, purpose !== 'read'))
      yield page.map(({ key, keyBytes, value }) => ({ key: keyBytes, id: key.slice(length), bytes: value }));
  }

  /** During a deploy, older code leaves out a field that this code reads with a default. `isNull()` must not select such a row. */
  async #omitStaleNulls(
    index: DeclaredIndex,
    { bounded, scan }: RowRange,
    page: FoundRow[],
  ): Promise<FoundRow[]> {
    const { staleRows } = this.#parts;
    const fields = index.fields.slice(0, bounded.from);
    const rows: FoundRow[] = [];
    for (const row of page) {
      const nulls = fields.filter((field) => toKeyScalar(row.stored?.[field]) === undefined);
      if ((await staleRows.findStaleField(row.id, row.bytes, nulls)) === undefined) rows.push(row);
      else await staleRows.checkFound(index, row.id, scan.signal);
    }
    return rows;
  }

  async *#listIndexed(index: DeclaredIndex, base: string, range: RowRange): AsyncIterable<FoundRow[]> {
    const { bucket, staleRows } = this.#parts;
    // The loop of a transaction does not see the entries that it adds.
    const loop = this.#source.isTransaction ? undefined : new IndexLoop(bucket, base, range.scan);
    try {
      for await (const page of this.#follower.followRange(index, range)) {
        const sampling = staleRows.checkFirstUse(index, range.scan.signal);
        if (sampling !== undefined) await sampling;
        const rows = range.nullField === undefined ? page : await this.#omitStaleNulls(index, range, page);
        yield loop?.admit(rows) ?? rows;
      }
      await staleRows.checkFirstUse(index, range.scan.signal);
    } finally {
      loop?.close();
    }
  }
}
