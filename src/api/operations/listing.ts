/**
 * Reads one page of a bucket: keys in the order of their slots (list), or entries in the order of their keys (range).
 * These functions return all keys. A listing for a user goes through `visible-listing.ts`.
 */

import {
  parseRangeResponse,
  type RangeQuery,
  type RangeResponse,
  rangeArguments,
} from '../../commands/internal/range-query.js';
import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ReadConsistency } from '../../replication/request.js';
import { type Gateway, type SubmitOptions, submit, unexpectedReply } from './gateway.js';

/** The store's cursor before the first page and after the last one. */
const NO_CURSOR = '0';

export interface ListQuery {
  /** The request for the first page has no cursor. */
  readonly cursor: string | undefined;
  readonly prefix: Buffer;
  readonly limit: number;
}

/** A page may be short or empty. The last page has no cursor. */
export interface KeyPage {
  readonly keys: readonly Buffer[];
  readonly cursor: string | undefined;
}

export const isListCursor = (text: string): boolean => /^\d{1,16}$/.test(text);

export function encodeListArguments(cursor: string, prefix: Buffer, limit: number): Buffer[] {
  return [Buffer.from(cursor), prefix, Buffer.from(String(limit))];
}

/** Decodes the reply of `quoin.list`. */
export function decodeKeyPage(reply: Reply): KeyPage {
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
): Promise<KeyPage> {
  const args = encodeListArguments(cursor, prefix, limit);
  return decodeKeyPage(await submit(gateway, 'quoin.list', bucket, args, options));
}

export async function readRangePage(
  gateway: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  query: Omit<RangeQuery, 'keyHash'>,
  consistency: ReadConsistency,
): Promise<RangeResponse> {
  const args = rangeArguments({ ...query, keyHash: 0 });
  const page = parseRangeResponse(await submit(gateway, 'quoin.range', bucket, args, { consistency }));
  if (page === undefined) throw unexpectedReply('quoin.range');
  return page;
}
