/**
 * The requests and responses of `quoin.range`, as exchanged by the API servers, nodes and embedded buckets.
 *
 *   request  = cursor, from, to (empty: no end), `up` or `down`, limit, `keys` or `values`
 *   response = [cursor, next or null, [[key, version, value or null], ...]]
 *
 * The cursor is the position of a scan over all keys (`commands/cursor.ts`). It is 0 in a request for a whole bucket, and in the response
 * to it.
 */
import type { KeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import { NOT_AN_INTEGER, parseCount, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, isArrayReply, type Reply } from '../../keyspace/reply.js';
import { formatCursor, parseCursor } from '../cursor.js';
import type { PageEntry } from './range-page.js';

export interface RangeQuery {
  /** The key hash at which the scan begins. */
  readonly keyHash: number;
  readonly range: KeyRange;
  readonly isReverse: boolean;
  /** The maximum number of entries. */
  readonly limit: number;
  readonly withValues: boolean;
}

export interface RangeEntry extends PageEntry {
  readonly version: number;
  /** Undefined if only keys were requested. */
  readonly value: Buffer | undefined;
}

export interface RangeResponse {
  /** The key hash at which the scan continues. */
  readonly keyHash: number;
  /** The first key of the range that was seen but is not among the entries, or undefined if there is none. */
  readonly next: Buffer | undefined;
  /** The entries in the requested order. */
  readonly entries: readonly RangeEntry[];
}

const NOTHING = Buffer.alloc(0);
const [UP, DOWN] = [Buffer.from('up'), Buffer.from('down')];
const [KEYS, VALUES] = [Buffer.from('keys'), Buffer.from('values')];
const INVALID_CURSOR = ErrorReply.of('WRONG_ARGUMENTS', 'invalid cursor');

export function rangeArguments({ keyHash, range, isReverse, limit, withValues }: RangeQuery): Buffer[] {
  return [
    formatCursor(keyHash),
    range.from,
    range.to ?? NOTHING,
    isReverse ? DOWN : UP,
    Buffer.from(String(limit)),
    withValues ? VALUES : KEYS,
  ];
}

export function parseRangeQuery(args: readonly Buffer[]): RangeQuery | ErrorReply {
  const [cursor = NOTHING, from = NOTHING, to = NOTHING, order = NOTHING, count, content = NOTHING] = args;
  const keyHash = parseCursor(cursor);
  if (keyHash === undefined) return INVALID_CURSOR;
  const limit = parseCount(count);
  if (limit === undefined || limit === 0) return NOT_AN_INTEGER;
  const [isReverse, withValues] = [order.equals(DOWN), content.equals(VALUES)];
  if (!(isReverse || order.equals(UP)) || !(withValues || content.equals(KEYS))) return SYNTAX_ERROR;
  return {
    keyHash,
    range: { from, to: to.length === 0 ? undefined : to },
    isReverse,
    limit: Math.min(limit, LIMITS.maxListedKeys),
    withValues,
  };
}

export function rangeReply({ keyHash, next, entries }: RangeResponse): Reply {
  return [
    formatCursor(keyHash),
    next ?? null,
    entries.map(({ key, version, value }) => [key, version, value ?? null]),
  ];
}

/** Parses a reply. Returns undefined if it is an error, or is not a range response. */
export function parseRangeResponse(reply: Reply): RangeResponse | undefined {
  const [cursor, next, members] = isArrayReply(reply) ? reply : [];
  if (!Buffer.isBuffer(cursor) || members === undefined || !isArrayReply(members)) return undefined;
  const entries: RangeEntry[] = [];
  for (const member of members) {
    const [key, version, stored] = isArrayReply(member) ? member : [];
    if (!Buffer.isBuffer(key) || typeof version !== 'number') return undefined;
    const value = Buffer.isBuffer(stored) ? stored : undefined;
    entries.push({ key, version, value, sizeBytes: key.length + (value?.length ?? 0) });
  }
  // A cursor of 0 means the end in a response, and the beginning in a request.
  const keyHash = parseCursor(cursor) || KEY_HASH_END;
  return { keyHash, next: Buffer.isBuffer(next) ? next : undefined, entries };
}
