/**
 * Reads rows by their key or through an index, inside or outside a transaction.
 *
 * Invariant: an entry of an index counts only if its row has the entry's values. An entry can outlive a row that has expired.
 */
import type { IndexPage } from '../../base/encoding/index-page.js';
import { QuoinError } from '../../base/errors.js';
import { checkBucketOptions, checkCallback, checkLimit } from '../bucket/arguments.js';
import type { CallOptions } from '../bucket/inputs.js';
import { toCheckedArray } from '../collections/command-arguments.js';
import { decodePages, InvalidValues } from '../json/invalid-values.js';
import { isThenable } from '../json/values.js';
import type { TransactionKeyedEntry } from '../transactions/types.js';
import type { BoundTypeChecker } from './bound-types.js';
import { INDEX_BATCH_ROWS, type TableScan } from './index-pages.js';
import {
  type IndexDefinition,
  parseIndexEntry,
  parseStoredFields,
  type StoredFields,
  type TableLayout,
} from './layout.js';
import { parseRowRange, type UncheckedRowRange } from './range.js';
import type { RowFormat } from './row-format.js';
import type { RowSource } from './row-sources.js';
import { encodeWholeTuple } from './tuples.js';
import type { RowEntry, RowPage } from './types.js';
import type { TableParts } from './writer.js';

interface FoundRow {
  /** The key under which the row was found: its own, or that of an entry. */
  readonly key: Buffer;
  readonly id: string;
  readonly bytes: Buffer;
  readonly stored?: StoredFields;
}

const DEFAULT_PAGE_ROWS = 100;
/** Bounds the reads that one `getMany` has in flight. */
const CONCURRENT_READS = 1000;

export async function* groupIntoBatches<Item>(
  items: AsyncIterable<Item>,
  size: number,
): AsyncIterable<Item[]> {
  const batch: Item[] = [];
  for await (const item of items) if (batch.push(item) === size) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}

/** Passes the first key of the pages to `check` before it yields any row, or undefined if they have none. */
async function* checkFirstKey(
  pages: AsyncIterable<FoundRow[]>,
  check: (key: Buffer | undefined) => Promise<void>,
): AsyncIterable<FoundRow[]> {
  let isEmpty = true;
  for await (const page of pages) {
    if (isEmpty && page.length > 0) await check(page[0]!.key);
    isEmpty &&= page.length === 0;
    yield page;
  }
  if (isEmpty) await check(undefined);
}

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
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #boundTypes: BoundTypeChecker;
  readonly #source: RowSource;
  /** The catalog's version never falls, so a lookup that finds a row checks it only once. */
  #isPrepared = false;
  /** The stored catalog with which an index has last passed the check. It comes with each page, and seldom changes. */
  readonly #readyCatalogs = new Map<IndexDefinition, Buffer>();

  constructor({ layout, format, boundTypes }: TableParts, source: RowSource) {
    this.#boundTypes = boundTypes;
    this.#layout = layout;
    this.#format = format;
    this.#source = source;
  }

  async get(key: unknown, options: CallOptions | undefined): Promise<object | undefined> {
    checkBucketOptions('table.get', options);
    return await this.#readRow(encodeWholeTuple(this.#layout.key, key), options?.signal);
  }

  /** All keys are checked before the first is read. */
  async getMany(keys: Iterable<unknown>, options: CallOptions | undefined): Promise<(object | undefined)[]> {
    checkBucketOptions('table.getMany', options);
    const ids = toCheckedArray(keys).map((key) => encodeWholeTuple(this.#layout.key, key));
    const rows: (object | undefined)[] = [];
    while (rows.length < ids.length) {
      const batch = ids.slice(rows.length, rows.length + CONCURRENT_READS);
      rows.push(...(await Promise.all(batch.map((id) => this.#readRow(id, options?.signal)))));
    }
    return rows;
  }

  async #readRow(id: string, signal: AbortSignal | undefined): Promise<object | undefined> {
    const row = await this.#source.read(this.#layout.rowPrefix + id, signal);
    return row && (await this.#format.read(id, row.value));
  }

  async getByIndex(
    index: IndexDefinition,
    values: unknown,
    options: CallOptions | undefined,
  ): Promise<object | undefined> {
    checkBucketOptions('table.get', options);
    if (!index.isUnique)
      throw new QuoinError('WRONG_ARGUMENTS', `index '${index.name}' is not unique; read it with entries`);
    const signal = options?.signal;
    const key = this.#layout.toIndexPrefix(index.name) + encodeWholeTuple(index.fields, values);
    const page = await this.#source.followEntry(key, signal);
    const [followed] = page?.entries ?? [];
    let found: FoundRow | undefined;
    if (page === undefined || followed?.row === 'omitted')
      found = await this.#findByReads(index, key, signal);
    else {
      found = followed && this.#matchRow(index, followed.key, followed.entry.value, followed.row?.value);
      // A miss counts only if the index is complete.
      if (found === undefined || this.#mayBeUnprepared) this.#checkReady(index, page.catalog?.value);
    }
    return found && (await this.#format.read(found.id, found.bytes, found.stored));
  }

  get #mayBeUnprepared(): boolean {
    return this.#layout.version !== undefined && !this.#isPrepared;
  }

  async #findByReads(
    index: IndexDefinition,
    key: string,
    signal: AbortSignal | undefined,
  ): Promise<FoundRow | undefined> {
    let entry = await this.#source.read(key, signal);
    if (this.#mayBeUnprepared) await this.#requireReady(index, signal);
    for (;;) {
      const found = entry && (await this.#follow(index, Buffer.from(key), entry.value, signal));
      if (found !== undefined) return found;
      // A miss counts only if the index is complete, and the value has not just passed to another row.
      await this.#requireReady(index, signal);
      const missed = entry;
      entry = await this.#source.read(key, signal);
      if (entry?.version === missed?.version) return undefined;
    }
  }

  /** Without an index, the rows come in the order of their primary keys. */
  entries(
    index: IndexDefinition | undefined,
    options: UncheckedRowRange = {},
  ): AsyncIterable<RowEntry<object>> {
    return decodePages(() => {
      const { pages, base, limit } = this.#findRows(index, options, 'read');
      const decode = ({ key, id, bytes, stored }: FoundRow): RowEntry<object> | Promise<RowEntry<object>> => {
        const position = toPosition(key, base);
        const row = this.#format.read(id, bytes, stored);
        return isThenable(row)
          ? row.then((value: object) => ({ value, position }))
          : { value: row, position };
      };
      return { pages, decode, onInvalid: this.#format.options.onInvalid, signal: options.signal, limit };
    });
  }

  /** One more row than the limit is looked for, but not decoded, so that the last page is known to be the last. */
  async page(index: IndexDefinition | undefined, options: UncheckedRowRange = {}): Promise<RowPage<object>> {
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
      for (const { key, id, bytes, stored } of page) {
        if ((filter === undefined ? seenRows++ : rows.length) === limit)
          return finish(toPosition(lastKey!, base));
        lastKey = key;
        let row: object;
        try {
          const reading = this.#format.read(id, bytes, stored);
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
  async count(index: IndexDefinition | undefined, options: UncheckedRowRange = {}): Promise<number> {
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

  #findRows(
    index: IndexDefinition | undefined,
    options: UncheckedRowRange,
    purpose: 'read' | 'count' | 'clear',
  ) {
    checkBucketOptions(purpose === 'read' ? 'table.entries' : `table.${purpose}`, options);
    const base = index === undefined ? this.#layout.rowPrefix : this.#layout.toIndexPrefix(index.name);
    const { scan, bounds } = parseRowRange(base, index?.fields ?? this.#layout.key, options);
    let pages =
      index === undefined
        ? this.#listRows(this.#source.listRows(scan, purpose !== 'read'))
        : this.#followRange(index, scan);
    const [types, range] = [this.#boundTypes, { base, bounds, signal: scan.signal }];
    if (purpose === 'clear') pages = checkFirstKey(pages, (key) => types.rejectMismatch(range, key));
    else if (!types.hasChecked(range))
      pages = checkFirstKey(pages, (key) => types.warnOfMismatch(range, key));
    return { pages, base, limit: scan.limit };
  }

  async *#listRows(pages: AsyncIterable<readonly TransactionKeyedEntry[]>): AsyncIterable<FoundRow[]> {
    const { length } = this.#layout.rowPrefix;
    for await (const page of pages)
      yield page.map(({ key, keyBytes, value }) => ({ key: keyBytes, id: key.slice(length), bytes: value }));
  }

  async *#followRange(index: IndexDefinition, scan: TableScan): AsyncIterable<FoundRow[]> {
    for await (const part of this.#source.followRange(scan))
      if ('entries' in part) yield* this.#matchPage(index, part, scan.signal);
      else if (this.#source.isTransaction) yield* this.#followEach(index, part, scan);
      else yield* this.#followInBatches(index, part, scan);
  }

  async *#matchPage(
    index: IndexDefinition,
    { catalog, entries }: IndexPage,
    signal: AbortSignal | undefined,
  ): AsyncIterable<FoundRow[]> {
    this.#checkReady(index, catalog?.value);
    const rows: FoundRow[] = [];
    for (const { key, entry, row } of entries) {
      // An omitted row is long, so the loop holds only one at a time.
      if (row === 'omitted') yield rows.splice(0);
      const found =
        row === 'omitted'
          ? await this.#follow(index, key, entry.value, signal)
          : this.#matchRow(index, key, entry.value, row?.value);
      if (found !== undefined) rows.push(found);
    }
    yield rows;
  }

  /** A transaction reads a row only when its loop gets there, or it would miss the loop's own writes and conflict needlessly. */
  async *#followEach(
    index: IndexDefinition,
    entries: AsyncIterable<TransactionKeyedEntry>,
    { signal }: TableScan,
  ): AsyncIterable<FoundRow[]> {
    let count = 0;
    for await (const { keyBytes, value } of entries) {
      // The catalog arrives with the first page, and the commit checks that it has not changed.
      if (count++ === 0) await this.#requireReady(index, signal);
      const row = await this.#follow(index, keyBytes, value, signal);
      if (row !== undefined) yield [row];
    }
    if (count === 0) await this.#requireReady(index, signal);
  }

  async *#followInBatches(
    index: IndexDefinition,
    entries: AsyncIterable<TransactionKeyedEntry>,
    { limit, signal }: TableScan,
  ): AsyncIterable<FoundRow[]> {
    await this.#requireReady(index, signal);
    for await (const batch of groupIntoBatches(entries, Math.min(limit, INDEX_BATCH_ROWS))) {
      const rows = await Promise.all(
        batch.map(({ keyBytes, value }) => this.#follow(index, keyBytes, value, signal)),
      );
      yield rows.filter((row) => row !== undefined);
    }
    // Check again: a concurrent dropIndex would truncate the scan.
    await this.#requireReady(index, signal);
  }

  async #follow(
    index: IndexDefinition,
    key: Buffer,
    entry: Buffer,
    signal: AbortSignal | undefined,
  ): Promise<FoundRow | undefined> {
    const row = await this.#source.read(this.#layout.rowPrefix + parseIndexEntry(entry), signal);
    return this.#matchRow(index, key, entry, row?.value);
  }

  /** Returns the row if it has the entry's values. */
  #matchRow(
    index: IndexDefinition,
    key: Buffer,
    entry: Buffer,
    bytes: Buffer | undefined,
  ): FoundRow | undefined {
    if (bytes === undefined) return undefined;
    const id = parseIndexEntry(entry);
    const stored = parseStoredFields(bytes);
    return this.#layout.toEntryKey(index, id, stored) === key.toString('utf8')
      ? { key, id, bytes, stored }
      : undefined;
  }

  async #requireReady(index: IndexDefinition, signal: AbortSignal | undefined): Promise<void> {
    this.#checkReady(index, (await this.#source.read(this.#layout.catalogKey, signal))?.value);
  }

  #checkReady(index: IndexDefinition, storedCatalog: Buffer | undefined): void {
    if (storedCatalog !== undefined && this.#readyCatalogs.get(index)?.equals(storedCatalog) === true) return;
    const layout = this.#layout;
    const catalog = layout.parseCatalog(storedCatalog);
    layout.checkPrepared(catalog);
    this.#isPrepared = true;
    if (layout.findListed(catalog, index)?.isReady !== true)
      throw new QuoinError('NOT_SUPPORTED', `index '${index.name}' of table '${layout.name}' is not built`, {
        remedy: 'Await prepare() of the table first.',
      });
    // The bytes are a view of the whole page.
    if (storedCatalog !== undefined) this.#readyCatalogs.set(index, Buffer.from(storedCatalog));
  }
}
