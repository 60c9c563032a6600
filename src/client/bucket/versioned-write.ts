/** What `compareAndSet` needs beyond one conditional write: the check of the key's expiry, and the write that keeps it. */
import type { TransactionalBucket } from '../transactions/run.js';
import type { ChangeOptions } from './bucket.js';
import type { BucketTransport } from './bucket-transport.js';
import { hasBucketTtl, LostExpiryError } from './expiry.js';
import { addKeyToError, hasErrorCode } from './key-errors.js';

/** Its reads use the transport, and so pass by any near cache. */
type VersionedBucket = TransactionalBucket & { readonly transport: BucketTransport };

/** Rejects if replacing this version would remove an expiry. A new expiry gives the key a new version, so the write cannot miss one. */
export async function checkVersionExpiry(
  bucket: VersionedBucket,
  key: Buffer,
  version: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  try {
    const entry = await bucket.transport.call('getEntry', key, {}, signal);
    if (entry?.version !== version || entry.expiresAt === undefined) return;
  } catch (error) {
    // The caller cannot have read such a key either, so its write replaces the value instead of changing it.
    if (hasErrorCode(error, 'WRONG_TYPE', 'NOT_PERMITTED')) return;
    throw addKeyToError(error, key, signal);
  }
  if (!(await hasBucketTtl(bucket, signal))) throw new LostExpiryError(key);
}

/**
 * Only a commit keeps an expiry exactly, and its reply has no version, so a read follows it. If that finds another value or fails,
 * the result is the lowest version that the write can have got. No later write has that one, so no later call can overwrite a
 * value that its caller has not seen.
 */
export async function setKeepingExpiry(
  bucket: VersionedBucket,
  key: Buffer,
  expected: number,
  value: Buffer,
  options: ChangeOptions,
): Promise<number | undefined> {
  if (!(await bucket.commit([{ key, expected, write: { value, ttlMs: 'keep' }, commands: [] }], options)))
    return undefined;
  try {
    const entry = await bucket.transport.call('getEntry', key, {}, options.signal);
    if (entry?.value.equals(value) === true) return entry.version;
  } catch {
    // The write has taken effect, so the call must not reject.
  }
  return expected + 1;
}
