/**
 * Reads rows by their key or through an index, inside or outside a transaction.
 *
 * Invariant: an entry of an index counts only if its row has the entry's values. An entry can outlive a row that has expired.
 */
import { QuoinError } from '../../base/errors.js';
import { rangeBefore, toKeyRange } from '../../base/key-range.js';
import { checkBucketOptions, checkLimit, DEFAULT_PAGE_SIZE, parseFlag } from '../bucket/arguments.js';
import type { CallOptions } from '../bucket/inputs.js';
import { decodePages } from '../json/invalid-values.js';
import type { FindLinkedKey } from '../transactions/ranges.js';
import type {
  TransactionEntry,
  TransactionKeyedEntry,
  TransactionRangeOptions,
} from '../transactions/types.js';
import { type IndexDefinition, parseIndexEntry, parseStoredFields, type TableLayout } from './layout.js';
import type { RowFormat } from './row-format.js';
import { decodeTuple, encodeLeadingTuple, encodeWholeTuple } from './tuples.js';
import type { RowEntry, RowRangeOptions } from './types.js';

export interface RowSource {
  /** How many rows of an index are read concurrently. */
  readonly batchSize: number;
  read(key: string, signal: AbortSignal | undefined): Promise<TransactionEntry | undefined>;
  list(
    range: TransactionRangeOptions & { readonly keysOnly?: boolean },
    signal: AbortSignal | undefined,
    findRowKey?: FindLinkedKey,
  ): AsyncIterable<TransactionKeyedEntry>;
}

export type UncheckedRowRange = Omit<RowRangeOptions<never>, 'prefix' | 'from' | 'to'> &
  Partial<Record<'prefix' | 'from' | 'to', unknown>>;

interface FoundRow {
  /** The key under which the row was found: its own, or that of an entry. */
  readonly key: string;
  readonly id: string;
  readonly bytes: Buffer;
}

const POSITION = /^([0-9a-f]{2})+$/;

export async function* groupIntoBatches<Item>(
  items: AsyncIterable<Item>,
  size: number,
): AsyncIterable<Item[]> {
  const batch: Item[] = [];
  for await (const item of items) if (batch.push(item) === size) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}

/** A position only narrows the range, so a forged one cannot reach rows outside it. */
function parseRange(
  base: string,
  fields: readonly string[],
  options: UncheckedRowRange,
): TransactionRangeOptions {
  const prefix = encodeLeadingTuple('prefix', fields, options.prefix);
  const rest = fields.slice(decodeTuple(prefix).length);
  const from = encodeLeadingTuple('from', rest, options.from);
  const to = encodeLeadingTuple('to', rest, options.to);
  const toKey = (bound: string): Buffer => Buffer.from(base + prefix + bound);
  const range = toKeyRange({ prefix: toKey(''), from: toKey(from), to: to === '' ? undefined : toKey(to) });
  const reverse = parseFlag('reverse', options.reverse);
  const { after } = options;
  if (after !== undefined && (typeof after !== 'string' || !POSITION.test(after)))
    throw new QuoinError('WRONG_ARGUMENTS', 'after must be the position of a row');
  const left =
    after === undefined
      ? range
      : rangeBefore(range, Buffer.concat([Buffer.from(base), Buffer.from(after, 'hex')]), !reverse);
  return { from: left.from, to: left.to ?? '', reverse };
}

export class TableReader {
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #source: RowSource;
  /** The catalog's version never falls, so a lookup that finds a row checks it only once. */
  #isPrepared = false;

  constructor(layout: TableLayout, format: RowFormat, source: RowSource) {
    this.#layout = layout;
    this.#format = format;
    this.#source = source;
  }

  async get(key: unknown, options: CallOptions | undefined): Promise<object | undefined> {
    checkBucketOptions('a table', options);
    const id = encodeWholeTuple(this.#layout.key, key);
    const row = await this.#source.read(this.#layout.rowPrefix + id, options?.signal);
    return row && (await this.#format.read(id, row.value));
  }

  async getByIndex(
    index: IndexDefinition,
    values: unknown,
    options: CallOptions | undefined,
  ): Promise<object | undefined> {
    checkBucketOptions('a table', options);
    if (!index.isUnique)
      throw new QuoinError('WRONG_ARGUMENTS', `index '${index.name}' is not unique; read it with entries`);
    const signal = options?.signal;
    const key = this.#layout.toIndexPrefix(index.name) + encodeWholeTuple(index.fields, values);
    if (this.#layout.version !== undefined && !this.#isPrepared) await this.#requireReady(index, signal);
    let entry = await this.#source.read(key, signal);
    for (;;) {
      const found = entry && (await this.#follow(index, key, entry.value, signal));
      if (found !== undefined) return await this.#format.read(found.id, found.bytes);
      // A miss counts only if the index is complete, and the value has not just passed to another row.
      await this.#requireReady(index, signal);
      const missed = entry;
      entry = await this.#source.read(key, signal);
      if (entry?.version === missed?.version) return undefined;
    }
  }

  /** Without an index, the rows come in the order of their primary keys. */
  async *entries(
    index: IndexDefinition | undefined,
    options: UncheckedRowRange = {},
  ): AsyncIterable<RowEntry<object>> {
    const { pages, base, limit } = this.#findRows(index, options, false);
    yield* decodePages(
      pages,
      async ({ key, id, bytes }) => ({
        value: await this.#format.read(id, bytes),
        position: Buffer.from(key.slice(base.length)).toString('hex'),
      }),
      this.#format.options.onInvalid,
      options.signal,
      limit,
    );
  }

  /** Walks the range, because clients of 0.6 would not maintain a counter. */
  async count(index: IndexDefinition | undefined, options: UncheckedRowRange = {}): Promise<number> {
    const { pages, limit } = this.#findRows(index, options, index === undefined);
    let count = 0;
    for await (const page of pages) {
      count += page.length;
      if (count >= limit) return limit;
    }
    return count;
  }

  #findRows(index: IndexDefinition | undefined, options: UncheckedRowRange, keysOnly: boolean) {
    checkBucketOptions('table.entries', options);
    const { signal } = options;
    const limit = checkLimit(options.limit);
    const base = index === undefined ? this.#layout.rowPrefix : this.#layout.toIndexPrefix(index.name);
    const range = parseRange(base, index?.fields ?? this.#layout.key, options);
    const listed = this.#source.list(
      { ...range, keysOnly, pageSize: Math.min(limit, DEFAULT_PAGE_SIZE) },
      signal,
      index && ((entry) => this.#layout.rowPrefix + parseIndexEntry(entry)),
    );
    const pages =
      index === undefined ? this.#listRows(listed) : this.#followAll(index, listed, limit, signal);
    return { pages, base, limit };
  }

  async *#listRows(rows: AsyncIterable<TransactionKeyedEntry>): AsyncIterable<FoundRow[]> {
    for await (const { key, value } of rows)
      yield [{ key, id: key.slice(this.#layout.rowPrefix.length), bytes: value }];
  }

  async *#followAll(
    index: IndexDefinition,
    entries: AsyncIterable<TransactionKeyedEntry>,
    limit: number,
    signal: AbortSignal | undefined,
  ): AsyncIterable<FoundRow[]> {
    await this.#requireReady(index, signal);
    for await (const batch of groupIntoBatches(entries, Math.min(limit, this.#source.batchSize))) {
      const rows = await Promise.all(batch.map(({ key, value }) => this.#follow(index, key, value, signal)));
      yield rows.filter((row) => row !== undefined);
    }
    // An index that was dropped meanwhile has ended early.
    await this.#requireReady(index, signal);
  }

  async #follow(
    index: IndexDefinition,
    key: string,
    entry: Buffer,
    signal: AbortSignal | undefined,
  ): Promise<FoundRow | undefined> {
    const id = parseIndexEntry(entry);
    const bytes = (await this.#source.read(this.#layout.rowPrefix + id, signal))?.value;
    return bytes && this.#layout.toEntryKey(index, id, parseStoredFields(bytes)) === key
      ? { key, id, bytes }
      : undefined;
  }

  async #requireReady(index: IndexDefinition, signal: AbortSignal | undefined): Promise<void> {
    const layout = this.#layout;
    const catalog = layout.parseCatalog((await this.#source.read(layout.catalogKey, signal))?.value);
    layout.checkPrepared(catalog);
    this.#isPrepared = true;
    if (layout.findListed(catalog, index)?.isReady !== true)
      throw new QuoinError('NOT_SUPPORTED', `index '${index.name}' of table '${layout.name}' is not built`, {
        remedy: 'Await prepare() of the table first.',
      });
  }
}
