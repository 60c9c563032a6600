/** Reads rows by their key or through an index, inside or outside a transaction. */
import type { IndexPage } from '../../base/encoding/index-page.js';
import { QuoinError } from '../../base/errors.js';
import { findRangePrefix, isEmptyRange, isInRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { checkBucketOptions, checkCallback, checkLimit } from '../bucket/arguments.js';
import type { CallOptions } from '../bucket/inputs.js';
import { toCheckedArray } from '../collections/command-arguments.js';
import { decodePages, InvalidValues } from '../json/invalid-values.js';
import { isThenable } from '../json/values.js';
import { getIndexFields } from './indexes/fields.js';
import { type FoundRow, IndexFollower } from './indexes/follower.js';
import { IndexLoop } from './indexes/open-loops.js';
import { type DeclaredIndex, type TableLayout, tryParseFields } from './layout.js';
import { mergeRanges } from './lookups/merge.js';
import { RowSelection, type SelectedRange } from './lookups/selection.js';
import type { TableParts } from './parts.js';
import { parseOffset, type RowRange, type UncheckedRowRange } from './range.js';
import type { RowFormat } from './row-format.js';
import type { RowSource } from './row-sources.js';
import { type ParsedKey, parseLookupKey } from './tuples.js';
import type { RowEntry, RowPage } from './types.js';
import { requireAllKeys } from './visibility.js';

interface RowQuery {
  readonly index: DeclaredIndex | undefined;
  readonly selection: RowSelection;
  readonly purpose: 'read' | 'count' | 'clear';
}

const DEFAULT_PAGE_ROWS = 100;
/** Bounds the reads that one `getMany` has in flight. */
const CONCURRENT_READS = 1000;
/** A loop over the elements of arrays remembers an entry of this many rows. */
const REMEMBERED_ROWS = 10_000;

/** Ends the pages after `limit` rows. */
async function* limitPages(pages: AsyncIterable<FoundRow[]>, limit: number): AsyncIterable<FoundRow[]> {
  let left = limit;
  for await (const page of pages) {
    yield page.slice(0, left);
    left -= page.length;
    if (left <= 0) return;
  }
}

function parseFilter({ filter }: UncheckedRowRange): ((row: object) => unknown) | undefined {
  if (filter !== undefined) checkCallback('filter', filter);
  return filter as ((row: object) => unknown) | undefined;
}

/** The names of tables and indexes are ASCII, so `base` has as many bytes as characters. */
function toPosition(key: Buffer, base: string): string {
  return key.toString('hex', base.length);
}

/** Returns whether several elements of one row's array can be selected. */
function mayRepeatRows(index: DeclaredIndex, { isMerged, first }: RowSelection): boolean {
  const at = getIndexFields(index).findIndex(({ isArray }) => isArray);
  return at >= 0 && (isMerged || at >= first.bounded.from);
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
    const fields = getIndexFields(index);
    const indexed = fields.map((field) => field.summarize(stored));
    const check = (row: object): object | Promise<object> =>
      fields.every((field, at) => indexed[at] === field.summarize(row))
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
      checkBucketOptions('table.entries', options);
      const [filter, limit] = [parseFilter(options), checkLimit(options.limit)];
      const widens = filter !== undefined && limit < DEFAULT_PAGE_ROWS;
      const { pages, base } = this.#findRows(
        index,
        widens ? { ...options, limit: DEFAULT_PAGE_ROWS } : options,
        'read',
      );
      const decode = (found: FoundRow): RowEntry<object> | Promise<RowEntry<object>> => {
        const position = toPosition(found.key, base);
        const row = this.#decode(index, found, options.signal);
        return isThenable(row)
          ? row.then((value: object) => ({ value, position }))
          : { value: row, position };
      };
      const select = filter && (({ value }: RowEntry<object>) => filter(value));
      return {
        pages,
        decode,
        select,
        onInvalid: this.#format.options.onInvalid,
        signal: options.signal,
        limit,
      };
    });
  }

  /** One more row than the limit is looked for, but not decoded, so that the last page is known to be the last. */
  async page(index: DeclaredIndex | undefined, options: UncheckedRowRange = {}): Promise<RowPage<object>> {
    checkBucketOptions('table.page', options);
    const limit = checkLimit(options.limit ?? DEFAULT_PAGE_ROWS);
    const filter = parseFilter(options);
    let skippedRows = parseOffset(options);
    const readAhead = Math.max(skippedRows + limit, filter === undefined ? 0 : DEFAULT_PAGE_ROWS);
    const range = { ...options, limit: Math.min(readAhead + 1, Number.MAX_SAFE_INTEGER) };
    const { pages, base } = this.#findRows(index, range, 'read');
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
        if (filter === undefined && skippedRows-- > 0) continue;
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
        if (filter === undefined || ((await filter(row)) && skippedRows-- <= 0)) rows.push(row);
      }
    return finish(undefined);
  }

  async count(index: DeclaredIndex | undefined, options: UncheckedRowRange = {}): Promise<number> {
    checkBucketOptions('table.count', options);
    if (options.filter !== undefined) {
      let count = 0;
      for await (const _ of this.entries(index, options)) count++;
      return count;
    }
    // A transaction's commit checks each key, and only the client can tell that two entries lead to one row.
    const mayRepeat =
      index?.paths === true &&
      mayRepeatRows(index, new RowSelection(this.#layout.toIndexPrefix(index.name), index.fields, options));
    if (this.#source.isTransaction || mayRepeat) return await this.#countListed(index, options);
    const source = this.#parts.counter.tally(this.#source, index);
    const limit = checkLimit(options.limit);
    const listedRows = await new TableReader(this.#parts, source).#countListed(index, options);
    return Math.min(listedRows + source.tally.rows, limit);
  }

  async #countListed(index: DeclaredIndex | undefined, options: UncheckedRowRange): Promise<number> {
    const { pages, limit } = this.#findRows(index, options, 'count');
    let count = 0;
    for await (const page of limitPages(pages, limit)) count += page.length;
    return count;
  }

  /** Lists the rows that `clear` deletes. It rejects a bound of the wrong type before the first id. */
  listIds(index: DeclaredIndex | undefined, options: UncheckedRowRange) {
    checkBucketOptions('table.clear', options);
    const { pages, limit, selection } = this.#findRows(index, options, 'clear');
    const { staleRows } = this.#parts;
    async function* listIds(): AsyncIterable<string> {
      for await (const page of limitPages(pages, limit))
        for (const { id, bytes } of page) {
          // The application reads a stale row with another value than the one that it asks to delete.
          if (index !== undefined && (await staleRows.findStaleField(id, bytes, getIndexFields(index))))
            await staleRows.checkFound(index, id, options.signal);
          yield id;
        }
    }
    return { ids: listIds(), selection };
  }

  #findRows(index: DeclaredIndex | undefined, options: UncheckedRowRange, purpose: RowQuery['purpose']) {
    const { name, key, rowPrefix } = this.#layout;
    const base = index === undefined ? rowPrefix : this.#layout.toIndexPrefix(index.name);
    const selection = new RowSelection(base, index?.fields ?? key, options);
    const { nullField, scan } = selection.first;
    if (index === undefined && nullField !== undefined)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `isNull() needs an index, because the field ${nullField} of the primary key of table '${name}' is never null`,
      );
    const query = { index, selection, purpose };
    let pages = selection.isMerged ? this.#listMerged(query) : this.#listRange(query, selection.ranges[0]!);
    if (selection.isMerged && this.#source.isTransaction) pages = this.#refreshRows(index, pages);
    if (index !== undefined) pages = this.#omitRepeats(index, selection, pages);
    return { pages, base, selection, limit: scan.limit };
  }

  #listRange(query: RowQuery, { range, options }: SelectedRange): AsyncIterable<FoundRow[]> {
    return range.bounds.length === 0
      ? this.#listPages(query, range)
      : this.#listChecked(query, range, options);
  }

  /** A node merges the first page, which saves a read for each range. */
  async *#listMerged(query: RowQuery): AsyncIterable<FoundRow[]> {
    const { index, selection } = query;
    let { ranges } = selection;
    const page = await this.#fetchMergedPage(query);
    if (index !== undefined && page !== undefined) {
      const { first } = selection;
      await this.#parts.staleRows.checkFirstUse(index, first.scan.signal);
      for await (const rows of this.#follower.matchPage(index, page, first))
        yield first.nullField === undefined ? rows : await this.#omitStaleNulls(index, first, rows);
      if (page.next === undefined) return;
      const last = page.entries.at(-1);
      if (last !== undefined) ranges = selection.listRest(last.key);
    }
    yield* mergeRanges(
      selection,
      ranges.map((range) => this.#listRange(query, range)),
    );
  }

  /** It makes the checks of `#listChecked`, and resolves to undefined also if the schema would convert a value. */
  async #fetchMergedPage({ index, selection, purpose }: RowQuery): Promise<IndexPage | undefined> {
    const { base, ranges, first } = selection;
    const { limit, signal } = first.scan;
    if (index === undefined || purpose !== 'read' || ranges.length < 2 || limit > LIMITS.maxMergedPageRows)
      return undefined;
    const merged = await this.#source.followMerged?.(
      base,
      ranges.map(({ range }) => range.scan),
    );
    if (merged === undefined) return undefined;
    const { boundTypes, misses } = this.#parts;
    const toLookup = ({ range }: SelectedRange) => ({ base, bounds: range.bounds, signal });
    const key = merged.page.entries[0]?.key;
    const found = key && ranges.find(({ range }) => isInRange(range.whole, key));
    if (found !== undefined) await boundTypes.rejectMismatch(toLookup(found), key);
    const conversions = await Promise.all(merged.empty.map((at) => misses.resolve(toLookup(ranges[at]!))));
    return conversions.every((converted) => converted === undefined) ? merged.page : undefined;
  }

  /** A merge reads ahead in each range, and the loop may have written those rows since. */
  async *#refreshRows(
    index: DeclaredIndex | undefined,
    pages: AsyncIterable<FoundRow[]>,
  ): AsyncIterable<FoundRow[]> {
    const [source, layout] = [this.#source, this.#layout];
    const { lastWrite } = source;
    for await (const page of pages)
      for (const found of page) {
        const { key, id } = found;
        if (source.lastWrite === lastWrite) {
          yield [found];
          continue;
        }
        const bytes = (await source.read(layout.rowPrefix + id, undefined))?.value;
        if (bytes === undefined) continue;
        const stored = tryParseFields(bytes);
        if (index === undefined) yield [{ key, id, bytes }];
        else if (stored !== undefined && layout.hasEntry(index, id, stored, key.toString('utf8')))
          yield [{ key, id, bytes, stored }];
      }
  }

  /** A row may move ahead during the loop, and an array may give it several of the selected entries. */
  async *#omitRepeats(
    index: DeclaredIndex,
    selection: RowSelection,
    pages: AsyncIterable<FoundRow[]>,
  ): AsyncIterable<FoundRow[]> {
    const { isTransaction } = this.#source;
    const mayRepeat = mayRepeatRows(index, selection);
    // The loop of a transaction does not see the entries that it adds, but it may remove the one that was a row's first.
    const seenIds = isTransaction && mayRepeat ? new Set<string>() : undefined;
    const loop = isTransaction ? undefined : new IndexLoop(this.#parts.bucket, selection);
    // Listing all entries of a row for each of them would take quadratic time, so one that was selected is tried first.
    const selectedKeys = new Map<string, string>();
    const isFirst = ({ key, id, stored }: FoundRow): boolean => {
      const rank = selection.rank(key);
      const isEarlier = (text: string): boolean => {
        const other = Buffer.from(text);
        return selection.precedes(selection.rank(other), rank) && selection.has(other, 'whole');
      };
      const known = selectedKeys.get(id);
      if (known !== undefined && isEarlier(known) && this.#layout.hasEntry(index, id, stored, known))
        return false;
      const earlier = this.#layout.listEntries(index, id, stored).find((entry) => isEarlier(entry.key));
      if (selectedKeys.size >= REMEMBERED_ROWS) selectedKeys.clear();
      selectedKeys.set(id, earlier?.key ?? key.toString('utf8'));
      if (earlier !== undefined || seenIds?.has(id) === true) return false;
      seenIds?.add(id);
      return true;
    };
    try {
      for await (const page of pages) {
        const rows = mayRepeat ? page.filter(isFirst) : page;
        yield loop?.admit(rows) ?? rows;
      }
    } finally {
      loop?.close();
    }
  }

  /** Checks the types of the bounds before the first row. If there is none, it tries the values as the schema would store them. */
  async *#listChecked(
    query: RowQuery,
    range: RowRange,
    options: UncheckedRowRange | undefined,
  ): AsyncIterable<FoundRow[]> {
    const { selection, purpose } = query;
    const lookup = { base: selection.base, bounds: range.bounds, signal: range.scan.signal };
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
    const other = converted && selection.open(options, converted);
    if (other !== undefined) yield* this.#listChecked(query, other, undefined);
  }

  #listPages({ index, purpose }: RowQuery, range: RowRange): AsyncIterable<FoundRow[]> {
    return index === undefined ? this.#listRows(range, purpose) : this.#listIndexed(index, range, purpose);
  }

  /** The commit of a transaction checks the right to its ranges itself. */
  async #requireAllKeys({ range, signal }: RowRange['scan']): Promise<void> {
    if (!this.#source.isTransaction && !isEmptyRange(range))
      await requireAllKeys(this.#parts.bucket, this.#layout.name, findRangePrefix(range), signal);
  }

  async *#listRows({ scan }: RowRange, purpose: RowQuery['purpose']): AsyncIterable<FoundRow[]> {
    const { length } = this.#layout.rowPrefix;
    if (purpose === 'clear') await this.#requireAllKeys(scan);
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
    const fields = getIndexFields(index).slice(0, bounded.from);
    const rows: FoundRow[] = [];
    for (const row of page) {
      const nulls = fields.filter((field) => field.getScalar(row.stored) === undefined);
      if ((await staleRows.findStaleField(row.id, row.bytes, nulls)) === undefined) rows.push(row);
      else await staleRows.checkFound(index, row.id, scan.signal);
    }
    return rows;
  }

  async *#listIndexed(
    index: DeclaredIndex,
    range: RowRange,
    purpose: RowQuery['purpose'],
  ): AsyncIterable<FoundRow[]> {
    const { staleRows } = this.#parts;
    if (purpose === 'clear') await this.#requireAllKeys(range.scan);
    for await (const page of this.#follower.followRange(index, range)) {
      const sampling = staleRows.checkFirstUse(index, range.scan.signal);
      if (sampling !== undefined) await sampling;
      yield range.nullField === undefined ? page : await this.#omitStaleNulls(index, range, page);
    }
    await staleRows.checkFirstUse(index, range.scan.signal);
  }
}
