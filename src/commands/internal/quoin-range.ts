/** quoin.range: the first of this group's keys in a range, in order (see `range-query.ts`) */
import { isInRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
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

interface FoundKeys {
  /** The key hash at which the scan over all keys continues. */
  readonly keyHash: number;
  readonly page: RangePage<RangeEntry>;
}

function createPage({ isReverse, limit }: RangeQuery): RangePage<RangeEntry> {
  return new RangePage({ isReverse, maxEntries: limit, maxBytes: LIMITS.maxKeyPageBytes });
}

function toEntry(key: Buffer, version: number): RangeEntry {
  return { key, version, value: undefined, sizeBytes: key.length };
}

/** Reads the keys from an ordered index. Returns undefined if the bucket has none. */
function readInOrder(keyspace: KeySpace, query: RangeQuery): FoundKeys | undefined {
  const page = createPage(query);
  let left = LIMITS.maxScanKeys;
  const isKnown = keyspace.scanInOrder?.(query.range, query.isReverse, (key, version) => {
    if (--left < 0) page.endBefore(key);
    else if (version > 0) page.add(toEntry(key, version));
    return page.next === undefined;
  });
  return isKnown === true ? { keyHash: KEY_HASH_END, page } : undefined;
}

/** Scans a few thousand keys in hash order, and collects those in the range. */
function search(context: ExecutionContext, query: RangeQuery): FoundKeys {
  const page = createPage(query);
  const keyHash = scanFromCursor(context, query.keyHash, LIMITS.maxScanKeys, (key, version) => {
    if (isInRange(query.range, key)) page.add(toEntry(key, version));
    return true;
  });
  return { keyHash, page };
}

/** Reads the values of the keys that were found, up to the size limit of a page. */
function readValues(keyspace: KeySpace, { page }: FoundKeys): Pick<RangeResponse, 'next' | 'entries'> {
  const entries: RangeEntry[] = [];
  let totalBytes = 0;
  for (const { key } of page.entries()) {
    const record = keyspace.find(key);
    if (record === undefined) continue;
    const { version } = record;
    const value = readDisplayValue(keyspace, key, record);
    const sizeBytes = key.length + value.length;
    totalBytes += sizeBytes;
    if (totalBytes > LIMITS.maxKeyPageBytes && entries.length > 0) return { next: key, entries };
    entries.push({ key, value, version, sizeBytes });
  }
  return { next: page.next, entries };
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
    const found = readInOrder(keyspace, query) ?? search(context, query);
    const { keyHash, page } = found;
    if (query.withValues) return rangeReply({ keyHash, ...readValues(keyspace, found) });
    return rangeReply({ keyHash, next: page.next, entries: page.entries() });
  },
});
