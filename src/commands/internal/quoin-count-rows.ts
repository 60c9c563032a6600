/**
 * quoin.count-rows key from to [index] -> [page, aheadMs, count], or null
 *
 * Counts the next rows in a range of a table, or of the index that the JSON `index` describes. `key` is the prefix of the range. The
 * page (`base/encoding/index-page.ts`) has what is left to the client, and is not in `count`: the first row, which shows the types of
 * the bounds, and each entry that the node cannot confirm. After a null the client walks the range, as for `quoin.read-index`.
 *
 * Invariants:
 * - it reads only the catalog, keys that begin with `key`, and the table's rows. The check of the caller's rights relies on that;
 * - one request visits a bounded number of records, so other clients do not wait for a count.
 */
import { encodeIndexPage, type FollowedEntry, type IndexPage } from '../../base/encoding/index-page.js';
import { type KeyRange, toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import type { EngineRecord } from '../../engine/record.js';
import { SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { createEntryCheck, type EntryCheck } from './entry-check.js';
import {
  type IndexQuery,
  isShortString,
  listEntryKeys,
  listIndexStages,
  parseEntryId,
} from './quoin-read-index.js';

interface CountQuery extends IndexQuery {
  readonly range: KeyRange;
  /** A count by the primary key has none. */
  readonly check: EntryCheck | undefined;
}

interface CountedPage extends IndexPage {
  readonly count: number;
}

const RANGE_PREFIX = /^(table:[\w.-]{1,64}:)(?:row:|(index:[\w.-]{1,64}:))/;
const NOT_A_TABLE = ErrorReply.of('WRONG_ARGUMENTS', 'the key belongs to no rows or index of a table');
const NOTHING = Buffer.alloc(0);

export function parseCountQuery([key, from, to, index, ...rest]: readonly Buffer[]): CountQuery | ErrorReply {
  const [base, table, indexPart] = RANGE_PREFIX.exec(key?.toString('latin1') ?? '') ?? [];
  if (key === undefined || base === undefined) return NOT_A_TABLE;
  const check = index && createEntryCheck(base, index);
  if (rest.length > 0 || (indexPart === undefined ? index !== undefined : check === undefined))
    return SYNTAX_ERROR;
  return {
    key,
    catalogKey: Buffer.from(`${table}catalog`),
    rowPrefix: `${table}row:`,
    range: toKeyRange({ prefix: key, from, to }),
    isReverse: false,
    limit: LIMITS.maxIndexPageRows,
    check,
  };
}

function countByKey(keyspace: KeySpace, { range, limit }: CountQuery): CountedPage | undefined {
  const { to } = range;
  const entries: FollowedEntry[] = [];
  let [count, visitedKeys] = [0, 0];
  let next: Buffer | undefined = range.from;
  // Ranks that are ready count all but the first row. Only a long range prepares them.
  for (const maxKeys of [1, LIMITS.minRankedKeys, limit]) {
    const rest: KeyRange = { from: next, to };
    const ranked = entries.length > 0 ? keyspace.countRange?.(rest, maxKeys === limit) : undefined;
    if (ranked !== undefined) return { catalog: undefined, next: undefined, entries, count: count + ranked };
    next = undefined as Buffer | undefined;
    const isWalked = keyspace.scanInOrder?.(rest, false, (key, version) => {
      if (visitedKeys >= maxKeys) next = key;
      else visitedKeys++;
      if (next !== undefined || version === 0) return next === undefined;
      if (entries.length > 0) count++;
      else entries.push({ key, entry: { value: NOTHING, version, expiresAtMs: 0 }, row: undefined });
      return true;
    });
    if (isWalked !== true) return undefined;
    if (next === undefined) break;
  }
  return { catalog: undefined, next, entries, count };
}

/** An entry can outlive its row, so each row is read. Where ranks prove that all entries are live, most of them are not. */
function countByIndex(keyspace: KeySpace, query: CountQuery, check: EntryCheck): CountedPage | undefined {
  const keys = listEntryKeys(keyspace, query);
  const catalog = keyspace.find(query.catalogKey);
  if (keys === undefined || (catalog !== undefined && !isShortString(catalog.value))) return undefined;
  const areLive = keyspace.countRange?.(query.range, keys.length > LIMITS.minRankedKeys) !== undefined;
  const entries: FollowedEntry[] = [];
  let [at, readBytes, confirmed] = [0, 0, 0];
  const readRow = (id: string): EngineRecord | undefined => {
    const row = keyspace.find(Buffer.from(query.rowPrefix + id));
    readBytes += row?.value.length ?? 0;
    return row;
  };
  const confirms = (text: string, id: string, row: EngineRecord | undefined): boolean =>
    row !== undefined && row.value.length <= LIMITS.maxKeyPageBytes && check.confirms(text, id, row.value);
  for (; at < Math.min(keys.length, query.limit) && readBytes < LIMITS.maxKeyPageBytes; at++) {
    const key = keys[at]!;
    const text = key.toString('utf8');
    readBytes += key.length;
    const ownId = areLive && confirmed > 0 ? check.parseId(text) : '';
    if (ownId !== '' && confirms(text, ownId, readRow(ownId))) {
      confirmed++;
      continue;
    }
    const entry = keyspace.find(key);
    if (entry === undefined) continue;
    const id = parseEntryId(entry.value);
    if (id === undefined) return undefined;
    readBytes += entry.value.length;
    const row = readRow(id);
    if (row !== undefined && (!confirms(text, id, row) || ++confirmed === 1))
      entries.push({ key, entry, row: isShortString(row.value) ? row : 'omitted' });
  }
  return { catalog, next: keys[at], entries, count: Math.max(0, confirmed - 1) };
}

export const quoinCountRows: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.count-rows',
  id: 196,
  level: 6,
  arity: -4,
  flags: ['readonly'],
  category: 'generic',
  summary: 'Counts the rows in a range of a table or an index.',
  inEventualBuckets: 'joint-read',
  peeks: true,
  validate(args) {
    const query = parseCountQuery(args);
    return query instanceof ErrorReply ? query : undefined;
  },
  *listPreloadStages(view, args) {
    const query = parseCountQuery(args);
    if (!(query instanceof ErrorReply) && query.check !== undefined) yield* listIndexStages(view, query);
  },
  execute({ keyspace }, args) {
    const query = parseCountQuery(args);
    if (query instanceof ErrorReply) return query;
    if (keyspace.keyMapping?.areTogether !== true) return null;
    const { check } = query;
    const page = check === undefined ? countByKey(keyspace, query) : countByIndex(keyspace, query, check);
    // A count uses no expiry of its page, so the clocks need no translation.
    return page === undefined ? null : [encodeIndexPage(page), 0, page.count];
  },
});
