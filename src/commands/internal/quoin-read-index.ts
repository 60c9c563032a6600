/**
 * quoin.read-index key [from to up|down limit] -> [page, aheadMs], or null
 *
 * Follows a table's index to its rows (`client/tables/layout.ts`, `base/encoding/index-page.ts`). `key` is one entry, or the prefix
 * of the entries in a range. After a null the client reads key by key: the bucket spreads its keys, their order is not built yet,
 * or another program has put something else under the table's keys.
 *
 * Invariant: whatever the range and the entries say, it reads only the catalog, keys that begin with `key`, and the table's rows.
 * The check of the caller's rights relies on that.
 */
import { encodeIndexPage, type FollowedEntry, type IndexPage } from '../../base/encoding/index-page.js';
import { isEmptyRange, type KeyRange, toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { NOT_AN_INTEGER, parseCount, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, isArrayReply, type Reply } from '../../keyspace/reply.js';
import { isMarked } from '../../types/collections/stored-value.js';
import { type CommandDefinition, defineCommand, type PreloadView } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export interface IndexQuery {
  readonly key: Buffer;
  readonly catalogKey: Buffer;
  readonly rowPrefix: string;
  /** A query for one entry has no range. */
  readonly range: KeyRange | undefined;
  readonly isReverse: boolean;
  readonly limit: number;
}

const TABLE_PREFIX = /^table:[\w.-]{1,64}:(?=index:)/;
const NOT_AN_INDEX = ErrorReply.of('WRONG_ARGUMENTS', 'the key does not belong to an index of a table');

export function parseIndexQuery(args: readonly Buffer[]): IndexQuery | ErrorReply {
  const [key, from, to, order, count] = args;
  const table = key && TABLE_PREFIX.exec(key.toString('latin1'))?.[0];
  if (key === undefined || table === undefined) return NOT_AN_INDEX;
  const [catalogKey, rowPrefix] = [Buffer.from(`${table}catalog`), `${table}row:`];
  if (args.length === 1) return { key, catalogKey, rowPrefix, range: undefined, isReverse: false, limit: 1 };
  const direction = order?.toString('latin1');
  if (args.length !== 5 || (direction !== 'up' && direction !== 'down')) return SYNTAX_ERROR;
  const limit = Math.min(parseCount(count) ?? 0, LIMITS.maxIndexPageRows);
  if (limit === 0) return NOT_AN_INTEGER;
  const range = toKeyRange({ prefix: key, from, to });
  return { key, catalogKey, rowPrefix, range, isReverse: direction === 'down', limit };
}

/** Returns one key more than the limit if the range goes on, and undefined if the order of the keys is not available. */
export function listEntryKeys(
  view: PreloadView,
  { key, range, isReverse, limit }: IndexQuery,
): Buffer[] | undefined {
  if (range === undefined) return [key];
  const keys: Buffer[] = [];
  if (isEmptyRange(range)) return keys;
  return view.walkOrder?.(range, isReverse, (found) => keys.push(found) <= limit) === true ? keys : undefined;
}

/** A long value would hold up the other replies on its connection. */
export function isShortString(stored: Buffer): boolean {
  return stored.length <= LIMITS.maxPipelinedValueBytes && !isMarked(stored);
}

/** Returns undefined for a malformed entry. */
export function parseEntryId(entry: Buffer): string | undefined {
  if (!isShortString(entry)) return undefined;
  try {
    const id: unknown = JSON.parse(entry.toString('utf8'));
    return typeof id === 'string' ? id : undefined;
  } catch {
    return undefined;
  }
}

export function toIndexedRowKey(rowPrefix: string, entry: Buffer): Buffer | undefined {
  const id = parseEntryId(entry);
  return id === undefined ? undefined : Buffer.from(rowPrefix + id);
}

export function* listIndexStages(
  view: PreloadView,
  query: IndexQuery,
  listed = listEntryKeys(view, query),
): Generator<readonly Buffer[]> {
  const keys = listed?.slice(0, query.limit) ?? [];
  yield [query.catalogKey, ...keys];
  yield keys.flatMap((key) => {
    const entry = view.find(key);
    return (entry && toIndexedRowKey(query.rowPrefix, entry.value)) ?? [];
  });
}

/** `keys` has one key more than the limit if the range goes on. */
export function readIndexPage(
  keyspace: KeySpace,
  query: IndexQuery,
  keys: readonly Buffer[],
): IndexPage | undefined {
  const catalog = keyspace.find(query.catalogKey);
  if (catalog !== undefined && !isShortString(catalog.value)) return undefined;
  const entries: FollowedEntry[] = [];
  let at = 0;
  for (
    let readBytes = 0;
    at < Math.min(keys.length, query.limit) && readBytes < LIMITS.maxKeyPageBytes;
    at++
  ) {
    const key = keys[at]!;
    const entry = keyspace.find(key);
    if (entry === undefined) continue;
    const rowKey = toIndexedRowKey(query.rowPrefix, entry.value);
    if (rowKey === undefined) return undefined;
    const row = keyspace.find(rowKey);
    readBytes += key.length + entry.value.length + (row?.value.length ?? 0);
    entries.push({ key, entry, row: row === undefined || isShortString(row.value) ? row : 'omitted' });
  }
  return { catalog, next: keys[at], entries };
}

export function addClockOffset(reply: Reply, aheadMs: number): Reply {
  const [page = null, earlierMs, ...rest] = isArrayReply(reply) ? reply : [];
  return typeof earlierMs === 'number' ? [page, earlierMs + aheadMs, ...rest] : reply;
}

export const quoinReadIndex: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.read-index',
  id: 195,
  level: 5,
  arity: -2,
  flags: ['readonly'],
  category: 'generic',
  summary: 'Returns entries of an index with their rows.',
  inEventualBuckets: 'joint-read',
  validate(args) {
    const query = parseIndexQuery(args);
    return query instanceof ErrorReply ? query : undefined;
  },
  onOtherClock(args, aheadMs) {
    return { definition: quoinReadIndex, args, restore: (reply) => addClockOffset(reply, aheadMs) };
  },
  *listPreloadStages(view, args) {
    const query = parseIndexQuery(args);
    if (!(query instanceof ErrorReply)) yield* listIndexStages(view, query);
  },
  execute({ keyspace }, args) {
    const query = parseIndexQuery(args);
    if (query instanceof ErrorReply) return query;
    const keys = keyspace.keyMapping?.areTogether === true ? listEntryKeys(keyspace, query) : undefined;
    const page = keys && readIndexPage(keyspace, query, keys);
    return page === undefined ? null : [encodeIndexPage(page), 0];
  },
});
