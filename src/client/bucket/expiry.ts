/**
 * Protects the expiry of a value that a program reads, changes and writes back. A write that would make such a value permanent
 * must say so. It never keeps the expiry unasked, because that would delete values which a program makes permanent this way.
 */

import { QuoinError } from '../../base/errors.js';
import type { ApplicationClock } from '../timers.js';
import type { BucketTransport } from './bucket-transport.js';
import type { BucketIdentity } from './identity.js';
import type { Bytes } from './inputs.js';
import { quoteKeyText, toKeyText } from './key-errors.js';

/** In a bucket with a TTL every key expires, so without this each change would cost a request for the bucket's policy. */
const POLICY_CACHE_MS = 10_000;
/** For each store, the times until which its buckets are known to have a TTL. */
const KNOWN_UNTIL_MS = new WeakMap<object, Map<string, number>>();

export interface ExpiringBucket extends BucketIdentity {
  readonly clock: ApplicationClock;
  readonly transport: Pick<BucketTransport, 'readTraits'>;
}

export class LostExpiryError extends QuoinError {
  constructor(key: Bytes, subject = `key ${quoteKeyText(key)}`) {
    super('WRONG_ARGUMENTS', `${subject} expires, and this write would make it permanent`, {
      key: toKeyText(key),
      remedy: 'Pass keepTtl: true to keep the expiry, a ttlMs to renew it, or ttlMs: Infinity to remove it.',
    });
  }
}

export function namesExpiry(
  options: { readonly ttlMs?: number; readonly keepTtl?: boolean } | undefined,
): boolean {
  return options?.ttlMs !== undefined || options?.keepTtl !== undefined;
}

/** Returns whether a write that names no expiry gets one from its bucket. */
export async function hasBucketTtl(
  bucket: ExpiringBucket,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { name, storeIdentity, clock, transport } = bucket;
  const known = KNOWN_UNTIL_MS.get(storeIdentity) ?? new Map<string, number>();
  if (clock.monotonicMs() < (known.get(name) ?? Number.NEGATIVE_INFINITY)) return true;
  if ((await transport.readTraits(signal)).ttlMs === 0) return false;
  KNOWN_UNTIL_MS.set(storeIdentity, known.set(name, clock.monotonicMs() + POLICY_CACHE_MS));
  return true;
}
