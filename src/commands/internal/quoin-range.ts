/** quoin.range: the first of this group's keys in a range, in order (see `range-query.ts`) */
import { isInRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { EngineRecord } from '../../engine/record.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { readDisplayValue } from '../../types/large-strings/chunked-string.js';
import { parseCursor, scanFromCursor } from '../cursor.js';
import { defineCommand, type ExecutionContext } from '../definition.js';
import { AT_CURSOR } from '../shapes.js';
import { RangePage } from './range-page.js';
import {
  parseRangeQuery,
  type RangeEntry,
  type RangeQuery,
  type RangeResponse,
  rangeReply,
} from './range-query.js';

type Page = Omit<RangeResponse, 'keyHash'>;

/** Takes entries in their order, up to the limits of a page. */
class OrderedPage<Found> {
  readonly entries: RangeEntry[] = [];
  next: Buffer | undefined;
  readonly #limit: number;
  readonly #toEntry: (key: Buffer, found: Found) => RangeEntry;
  #sizeBytes = 0;
  #visitedKeys = 0;

  constructor(limit: number, toEntry: (key: Buffer, found: Found) => RangeEntry) {
    this.#toEntry = toEntry;
    this.#limit = limit;
  }

  /** `found` is undefined for a key that has expired. Returns false if the page has ended before this key. */
  visit(key: Buffer, found: Found | undefined): boolean {
    const { length } = this.entries;
    if (++this.#visitedKeys > LIMITS.maxScanKeys || (found !== undefined && length === this.#limit))
      this.next = key;
    else if (found !== undefined) {
      const entry = this.#toEntry(key, found);
      this.#sizeBytes += entry.sizeBytes;
      if (length > 0 && this.#sizeBytes > LIMITS.maxKeyPageBytes) this.next = key;
      else this.entries.push(entry);
    }
    return this.next === undefined;
  }
}

function toEntry(key: Buffer, version: number): RangeEntry {
  return { key, version, value: undefined, sizeBytes: key.length };
}

function createValuePage(keyspace: KeySpace, limit: number): OrderedPage<EngineRecord> {
  return new OrderedPage(limit, (key, record) => {
    const value = readDisplayValue(keyspace, key, record);
    return { key, version: record.version, value, sizeBytes: key.length + value.length };
  });
}

/** Reads the values of the keys that were found, up to the size limit of a page. */
function readValues(keyspace: KeySpace, keys: Page): Page {
  const page = createValuePage(keyspace, keys.entries.length);
  for (const { key } of keys.entries) if (!page.visit(key, keyspace.find(key))) break;
  return { next: page.next ?? keys.next, entries: page.entries };
}

/** Reads from an ordered index, with one look-up for each key. Returns undefined if the bucket has none. */
function readInOrder(keyspace: KeySpace, query: RangeQuery): Page | undefined {
  const { range, isReverse, limit, withValues } = query;
  // With damage the headers come first: a page omits a destroyed record, and must not fail at a lost value behind its end.
  if (withValues && keyspace.hasDamage !== true) {
    const page = createValuePage(keyspace, limit);
    return keyspace.readInOrder?.(range, isReverse, (key, record) => page.visit(key, record)) === true
      ? page
      : undefined;
  }
  const page = new OrderedPage(limit, toEntry);
  const isKnown = keyspace.scanInOrder?.(range, isReverse, (key, version) =>
    page.visit(key, version > 0 ? version : undefined),
  );
  if (isKnown !== true) return undefined;
  return withValues ? readValues(keyspace, page) : page;
}

/** Scans a few thousand keys in hash order, and collects those in the range. */
function search(context: ExecutionContext, query: RangeQuery): RangeResponse {
  const { keyspace } = context;
  const { isReverse, limit } = query;
  const keys = new RangePage<RangeEntry>({ isReverse, maxEntries: limit, maxBytes: LIMITS.maxKeyPageBytes });
  const keyHash = scanFromCursor(context, query.keyHash, LIMITS.maxScanKeys, (key, version) => {
    if (isInRange(query.range, key)) keys.add(toEntry(key, version));
    return true;
  });
  const page = { next: keys.next, entries: keys.entries() };
  return { keyHash, ...(query.withValues ? readValues(keyspace, page) : page) };
}

export const quoinRange = defineCommand({
  ...AT_CURSOR,
  name: 'quoin.range',
  id: 116,
  arity: 7,
  flags: ['readonly'],
  category: 'generic',
  summary: 'Returns the first keys of a range, in order.',
  inEventualBuckets: 'scan',
  peeks: true,
  validate(args) {
    const query = parseRangeQuery(args);
    return query instanceof ErrorReply ? query : undefined;
  },
  cursorKeyHash(args) {
    return parseCursor(args[0]!) ?? 0;
  },
  execute(context, args) {
    const { keyspace } = context;
    const query = parseRangeQuery(args);
    if (query instanceof ErrorReply) return query;
    const page = readInOrder(keyspace, query);
    if (page === undefined) return rangeReply(search(context, query));
    return rangeReply({ keyHash: KEY_HASH_END, next: page.next, entries: page.entries });
  },
});
