/**
 * Scripts of Quoin 0.3 could write keys of any length. Engines kept only the first `length % KEY_LENGTH_END` bytes of such a
 * key, with the token and the checksum of the whole one. No client can read the record, but it is not damage of the disk, so it must
 * not stop a node or a backup.
 *
 * Legacy: this file can go when no data directory that Quoin 0.3 has written to is read any more.
 */
import { getKeyMapping, SPREAD } from '../../base/key-mapping.js';
import { keyHashToSlot } from '../../base/slots.js';

/** The length of a key in memory has 17 bits. */
export const KEY_LENGTH_END = 2 ** 17;
/** Disk engines store a hash of keys from this length on. Without it a truncated key cannot be told from a damaged one. */
const HASHED_KEY_BYTES = 1901;

/** Returns whether an undamaged key of a bucket is only the beginning of the key that has this key hash. */
export function isTruncatedKey(keyHash: number, key: Buffer): boolean {
  if (key.length < HASHED_KEY_BYTES) return false;
  return [SPREAD, getKeyMapping({ slot: keyHashToSlot(keyHash) })].every(
    (keyMapping) => keyMapping.computeKeyHash(key) !== keyHash,
  );
}
