/** Reads one page of a bucket: keys in the order of their slots (list), or entries in the order of their keys (range). */

import {
  parseRangeResponse,
  type RangeQuery,
  type RangeResponse,
  rangeArguments,
} from '../../commands/internal/range-query.js';
import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ReadConsistency } from '../../replication/request.js';
import type { RequiredRight } from '../auth/access-control.js';
import type { RightsGuard } from '../auth/rights-guard.js';
import { type Gateway, type SubmitOptions, submit, unexpectedReply } from './gateway.js';

/** The store's cursor before the first page and after the last one. */
const NO_CURSOR = '0';

interface ListQuery {
  /** The request for the first page has no cursor. */
  readonly cursor: string | undefined;
  readonly prefix: Buffer;
  readonly limit: number;
}

interface RangeOptions {
  readonly consistency: ReadConsistency;
  /** Throws unless the caller has the right. */
  readonly authorize: (need: RequiredRight) => void;
  /** Fails the read if the caller of a stream has lost the right to list keys. */
  readonly guard?: RightsGuard;
}

export const isListCursor = (text: string): boolean => /^\d{1,16}$/.test(text);

export function encodeListArguments(cursor: string, prefix: Buffer, limit: number): Buffer[] {
  return [Buffer.from(cursor), prefix, Buffer.from(String(limit))];
}

/** Decodes the reply of `quoin.list`. A page may be short or empty. The last page has no cursor. */
export function decodeKeyPage(reply: Reply): { keys: readonly Buffer[]; cursor: string | undefined } {
  const [next, keys = null] = isArrayReply(reply) ? reply : [];
  if (!Buffer.isBuffer(next) || !isArrayReply(keys) || !keys.every((key) => Buffer.isBuffer(key)))
    throw unexpectedReply('quoin.list');
  const text = next.toString();
  return { keys, cursor: text === NO_CURSOR ? undefined : text };
}

export async function readKeyPage(
  gateway: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  { cursor = NO_CURSOR, prefix, limit }: ListQuery,
  options?: SubmitOptions,
): Promise<ReturnType<typeof decodeKeyPage>> {
  const args = encodeListArguments(cursor, prefix, limit);
  return decodeKeyPage(await submit(gateway, 'quoin.list', bucket, args, options));
}

/** A page with values needs the right to read each of its keys. */
export async function readRangePage(
  gateway: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  query: Omit<RangeQuery, 'keyHash'>,
  { consistency, authorize, guard }: RangeOptions,
): Promise<RangeResponse> {
  const args = rangeArguments({ ...query, keyHash: 0 });
  const page = parseRangeResponse(await submit(gateway, 'quoin.range', bucket, args, { consistency }));
  if (page === undefined) throw unexpectedReply('quoin.range');
  guard?.check();
  if (query.withValues)
    for (const { key } of page.entries) authorize({ right: 'get', bucket: bucket.name, key });
  return page;
}
