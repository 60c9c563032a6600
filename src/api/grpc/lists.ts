/**
 * Streams of keys: `Scan` in no particular order, `Range` in key order. The next page is read only when the client can accept it,
 * so at most one page is buffered for a slow client.
 */
import type { ServerWritableStream } from '@grpc/grpc-js';
import { QuoinError } from '../../base/errors.js';
import { restOfRange, toKeyRange } from '../../base/key-range.js';
import { toQuoinError } from '../operations/gateway.js';
import { isListCursor, type ListQuery } from '../operations/listing.js';
import { readVisibleKeys, readVisibleRange } from '../operations/visible-listing.js';
import type { GrpcGateway } from './gateway.js';
import type { RangeReply, RangeRequest, ScanReply, ScanRequest } from './messages.js';
import { fieldToBuffer, parseGrpcConsistency, resolveBucket, wholeNumber } from './operations.js';
import { checkReplyBytes, sendReply } from './replies.js';

/** Greatest number of keys in one reply; there are fewer when they are large (`LIMITS.maxKeyPageBytes`). */
const PAGE_KEYS = 1000;

export async function streamScan(
  gateway: GrpcGateway,
  call: ServerWritableStream<ScanRequest, ScanReply>,
): Promise<void> {
  const { request } = call;
  const bucket = resolveBucket(gateway, request.bucket);
  const { viewer } = gateway;
  const consistency = parseGrpcConsistency(request.consistency, bucket);
  const prefix = fieldToBuffer(request.prefix);
  let cursor = request.cursor || undefined;
  if (cursor !== undefined && !isListCursor(cursor))
    throw new QuoinError('WRONG_ARGUMENTS', 'cursor must come from a previous Scan reply');
  do {
    const query: ListQuery = { cursor, prefix, limit: PAGE_KEYS };
    const page = await readVisibleKeys(gateway, bucket, query, viewer, { consistency });
    cursor = page.cursor;
    if (page.keys.length === 0 && cursor !== undefined) continue;
    await sendReply(call, { keys: page.keys, cursor: cursor ?? '' });
  } while (cursor !== undefined && !call.cancelled);
}

export async function streamRange(
  gateway: GrpcGateway,
  call: ServerWritableStream<RangeRequest, RangeReply>,
): Promise<void> {
  const { request } = call;
  const { reverse: isReverse, keysOnly } = request;
  const bucket = resolveBucket(gateway, request.bucket);
  const { viewer } = gateway;
  const consistency = parseGrpcConsistency(request.consistency, bucket);
  const [from, to, prefix] = [
    fieldToBuffer(request.from),
    fieldToBuffer(request.to),
    fieldToBuffer(request.prefix),
  ];
  let left = wholeNumber('limit', request.limit) || Number.POSITIVE_INFINITY;
  let rest = toKeyRange({ from, to, prefix });
  for (;;) {
    const query = { range: rest, isReverse, limit: Math.min(left, PAGE_KEYS), withValues: !keysOnly };
    const { entries, next } = await readVisibleRange(gateway, bucket, query, viewer, {
      consistency,
      hasLeft: () => call.cancelled,
    });
    left -= entries.length;
    const error = checkReplyBytes(entries.reduce((sum, { value }) => sum + (value?.length ?? 0), 0));
    if (error !== undefined) throw toQuoinError(error);
    if (entries.length > 0) await sendReply(call, { entries });
    if (next === undefined || left === 0 || call.cancelled) return;
    rest = restOfRange(rest, next, isReverse);
  }
}
