/** The response to `READ_TO_KEEP`: a reply, and the terms on which the application's thread may answer reads of its bucket. */
import type { ReadValidity } from '../../replication/read-position.js';
import type { CallResult } from '../packet.js';

export interface LeaseGrant extends ReadValidity {
  readonly bucketId: number;
  /** The slot of all keys, if the bucket keeps them together. */
  readonly slot: number | undefined;
  /** Identifies the node's data file. It is 0 if the application must not read that. */
  readonly fileId: number;
  /** The counter of the bucket's local reads. */
  readonly counter: number;
  /** The share of the node's memory budget for the kept replies of all buckets. */
  readonly maxKeptBytes: number;
}

/** A bucket that is `unsuitable` gets no lease in this epoch. After `undefined`, the next read may get one. */
export type LeaseOffer = LeaseGrant | 'unsuitable' | undefined;

type GrantFields = readonly [number, number, number, number, number | null, number, number, number];

export function encodeLeasedReply(reply: CallResult, offer: LeaseOffer): CallResult {
  if (offer === undefined) return [reply];
  if (offer === 'unsuitable') return [reply, null];
  const { timeMs, nextExpiryMs, aheadMs, bucketId, slot = null, fileId, counter, maxKeptBytes } = offer;
  const fields: GrantFields = [timeMs, nextExpiryMs, aheadMs, bucketId, slot, fileId, counter, maxKeptBytes];
  return [reply, fields];
}

export function decodeLeasedReply(response: CallResult): [reply: CallResult, offer: LeaseOffer] {
  const [reply, fields] = response as readonly [CallResult, (GrantFields | null)?];
  if (fields === undefined) return [reply, undefined];
  if (fields === null) return [reply, 'unsuitable'];
  const [timeMs, nextExpiryMs, aheadMs, bucketId, slot, fileId, counter, maxKeptBytes] = fields;
  return [
    reply,
    { timeMs, nextExpiryMs, aheadMs, bucketId, slot: slot ?? undefined, fileId, counter, maxKeptBytes },
  ];
}
