/**
 * Where a table's reader gets its keys: from the bucket, or through a transaction.
 *
 * Invariant: a transaction takes the page of an index only as keys that were read ahead. So it sees its own writes, and its commit
 * checks exactly the keys and ranges that it has used.
 */
import type { IndexPage, IndexPageRecord } from '../../base/encoding/index-page.js';
import { toExpiryDate } from '../../base/expiry-date.js';
import { DEFAULT_PAGE_SIZE, toEntriesRequest } from '../bucket/arguments.js';
import type { Entry, KeyedEntry } from '../bucket/bucket.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { readTransactionRange } from '../transactions/ranges.js';
import type { StructureBucket } from '../transactions/structures.js';
import type { TransactionEntry, TransactionKeyedEntry } from '../transactions/types.js';
import { INDEX_BATCH_ROWS, IndexPageFetcher, type MergedPage, type TableScan } from './index-pages.js';
import { parseIndexEntry, type TableLayout } from './layout.js';

/** A loop may end after a few entries, so it reads further ahead as it goes on. */
const FIRST_READ_AHEAD = 10;

type ListedEntries = AsyncIterable<TransactionKeyedEntry>;
type ListedPages = AsyncIterable<readonly TransactionKeyedEntry[]>;

export interface RowSource {
  readonly isTransaction: boolean;
  /** Changes its identity with each write of a table in the transaction. */
  readonly lastWrite: unknown;
  read(key: string, signal: AbortSignal | undefined): Promise<TransactionEntry | undefined>;
  listRows(scan: TableScan, keysOnly: boolean): ListedPages;
  /** Resolves to undefined if the caller has to `read` the entry and its row. */
  followEntry(key: string, signal: AbortSignal | undefined): Promise<IndexPage | undefined>;
  /** Yields pages with their rows, or entries whose rows the caller has to `read`. A count needs `bounded` to judge nulls. */
  followRange(scan: TableScan, bounded?: { readonly to: number }): AsyncIterable<IndexPage | ListedEntries>;
  /** Only the bucket has this. It resolves to undefined if the caller has to follow each range. */
  followMerged?(base: string, scans: readonly TableScan[]): Promise<MergedPage | undefined>;
}

function toListing({ range, isReverse, limit, pageRows, signal }: TableScan) {
  const pageSize = Math.min(pageRows?.max ?? limit, DEFAULT_PAGE_SIZE);
  return { from: range.from, to: range.to ?? '', reverse: isReverse, pageSize, signal };
}

function toEntry(record: IndexPageRecord | undefined): Entry | undefined {
  return (
    record && { value: record.value, version: record.version, expiresAt: toExpiryDate(record.expiresAtMs) }
  );
}

export class BucketRowSource implements RowSource {
  readonly isTransaction = false;
  readonly lastWrite = undefined;
  readonly #bucket: StructureBucket;
  readonly #pages = new IndexPageFetcher();

  constructor(bucket: StructureBucket) {
    this.#bucket = bucket;
  }

  /** Reads wait for the transaction's earlier writes, unless they are part of one, which they would wait for forever. */
  join(buffer: TransactionBuffer, layout: TableLayout, isPartOfWrite = false): RowSource {
    return new TransactionRowSource(buffer, layout, this.#pages, isPartOfWrite);
  }

  read(key: string, signal: AbortSignal | undefined): Promise<Entry | undefined> {
    this.#bucket.rejectOuterCall();
    // A near cache could hide a row from its index, so reads pass it by.
    return this.#bucket.transport.call('getEntry', key, {}, signal);
  }

  async *listRows(scan: TableScan, keysOnly: boolean): ListedPages {
    this.#bucket.rejectOuterCall();
    const query = toEntriesRequest({ ...toListing(scan), keysOnly });
    let cursor: string | undefined;
    do {
      const page = await this.#bucket.transport.listEntries(query, query.pageSize, cursor, scan.signal);
      yield page.items;
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined);
  }

  followEntry(key: string, signal: AbortSignal | undefined): Promise<IndexPage | undefined> {
    this.#bucket.rejectOuterCall();
    return this.#pages.fetchEntry(this.#bucket, key, signal);
  }

  followMerged(base: string, scans: readonly TableScan[]): Promise<MergedPage | undefined> {
    this.#bucket.rejectOuterCall();
    return this.#pages.fetchMerged(this.#bucket, base, scans);
  }

  async *followRange(scan: TableScan): AsyncIterable<IndexPage | ListedEntries> {
    this.#bucket.rejectOuterCall();
    for await (const part of this.#pages.fetchRange(this.#bucket, scan))
      yield 'entries' in part ? part : this.#bucket.entries(toListing(part));
  }
}

class TransactionRowSource implements RowSource {
  readonly isTransaction = true;
  readonly #buffer: TransactionBuffer;
  readonly #layout: TableLayout;
  readonly #pages: IndexPageFetcher;
  readonly #isPartOfWrite: boolean;

  constructor(
    buffer: TransactionBuffer,
    layout: TableLayout,
    pages: IndexPageFetcher,
    isPartOfWrite: boolean,
  ) {
    this.#buffer = buffer;
    this.#layout = layout;
    this.#pages = pages;
    this.#isPartOfWrite = isPartOfWrite;
  }

  get lastWrite(): Promise<unknown> | undefined {
    return this.#isPartOfWrite ? undefined : this.#buffer.lastInSequence;
  }

  async read(key: string): Promise<TransactionEntry | undefined> {
    const buffer = this.#buffer;
    await this.lastWrite;
    return await (key === this.#layout.catalogKey ? buffer.readShared(key) : buffer.read(key));
  }

  /** Each row is a page of its own, because the loop may write the rows that follow it. */
  async *listRows(scan: TableScan): ListedPages {
    await this.lastWrite;
    for await (const row of readTransactionRange(this.#buffer, toListing(scan))) yield [row];
  }

  async followEntry(key: string): Promise<undefined> {
    const { source, signal } = this.#buffer;
    await this.lastWrite;
    this.#buffer.readAhead(Buffer.from(key), async () => {
      const page = await this.#pages.fetchEntry(source, key, signal);
      if (page === undefined) return await source.getEntry(key, { signal });
      this.#keepAhead(page);
      return toEntry(page.entries[0]?.entry);
    });
  }

  async *followRange(scan: TableScan): AsyncIterable<ListedEntries> {
    const buffer = this.#buffer;
    await this.lastWrite;
    yield readTransactionRange(buffer, toListing(scan), this.#listStored({ ...scan, signal: buffer.signal }));
  }

  async *#listStored(scan: TableScan): AsyncIterable<KeyedEntry> {
    for await (const part of this.#pages.fetchRange(this.#buffer.source, scan))
      if ('entries' in part) {
        this.#keepAhead(part);
        for (const { key, entry } of part.entries)
          yield { key: key.toString('utf8'), keyBytes: key, value: entry.value, version: entry.version };
      } else yield* this.#listAndReadAhead(part);
  }

  #keepAhead({ catalog, entries }: IndexPage): void {
    this.#buffer.readAhead(Buffer.from(this.#layout.catalogKey), async () => toEntry(catalog));
    for (const { entry, row } of entries)
      if (row !== 'omitted') this.#buffer.readAhead(this.#toRowKey(entry.value), async () => toEntry(row));
  }

  async *#listAndReadAhead(scan: TableScan): AsyncIterable<KeyedEntry> {
    const listing = toListing(scan);
    const batch: KeyedEntry[] = [];
    let batchSize = FIRST_READ_AHEAD;
    let count = 0;
    for await (const entry of this.#buffer.source.entries(listing)) {
      try {
        this.#buffer.readAhead(this.#toRowKey(entry.value));
      } catch {
        // The caller meets a malformed entry itself, if it reads that far.
      }
      batch.push(entry);
      // A batch ends with its page, since the loop may not need the next one.
      if (++count % listing.pageSize !== 0 && batch.length < batchSize) continue;
      yield* batch.splice(0);
      batchSize = Math.min(2 * batchSize, INDEX_BATCH_ROWS);
    }
    yield* batch;
  }

  #toRowKey(entry: Buffer): Buffer {
    return Buffer.from(this.#layout.rowPrefix + parseIndexEntry(entry));
  }
}
