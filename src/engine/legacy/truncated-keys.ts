/**
 * Engines kept only the first `length % KEY_LENGTH_END` bytes of a key that was too long, with the key hash and the checksum of
 * the whole one. No client can read such a record, but it is not damage of the disk, so it must not stop a node or a backup.
 * It has two origins:
 *
 * - scripts of Quoin 0.3 could write keys of any length, though no such elements;
 * - backups of Quoin 0.4 padded long keys of clustered elements, and its restores wrote them with the padding.
 *
 * Legacy: this file can go when no data directory or backup that Quoin 0.3 or 0.4 has written is read any more.
 */
import { getKeyMapping, isClusteredKey, isElementsBucket, SPREAD } from '../../base/key-mapping.js';
import { keyHashToSlot } from '../../base/slots.js';

/** The length of a key in memory has 17 bits. */
export const KEY_LENGTH_END = 2 ** 17;
/** Disk engines store a hash of keys from this length on. Without it a truncated key cannot be told from a damaged one. */
const HASHED_KEY_BYTES = 1901;

/** Returns whether an undamaged key of a bucket is only the beginning of the key that has this key hash. */
export function isTruncatedKey(bucketId: number, keyHash: number, key: Buffer): boolean {
  if (key.length < HASHED_KEY_BYTES) return false;
  if (isElementsBucket(bucketId)) {
    const keyMapping = getKeyMapping({ id: bucketId });
    return keyMapping.computeKeyHash(key) !== keyHash && keyMapping.computeKeyHash(padKey(key)) === keyHash;
  }
  // The hash of another key differs in nearly all bytes, so a single different byte is damage.
  return [SPREAD, getKeyMapping({ slot: keyHashToSlot(keyHash) })].every(
    (keyMapping) => countDifferentBytes(keyMapping.computeKeyHash(key), keyHash) > 1,
  );
}

function countDifferentBytes(left: number, right: number): number {
  let count = 0;
  for (let bits = BigInt(left) ^ BigInt(right); bits > 0n; bits >>= 8n) if ((bits & 0xffn) > 0n) count++;
  return count;
}

/** Appends zeros to a truncated key, up to the least length that the whole key had. */
export function padKey(key: Buffer): Buffer {
  return Buffer.concat([key], key.length + KEY_LENGTH_END);
}

/**
 * Removes the padding from the key of a sound element in a backup. No version has accepted a name as long as the padding. Restored
 * collections are never clustered, and their padded elements have lost their values.
 */
export function unpadElementKey(bucketId: number, key: Buffer): Buffer {
  if (key.length < KEY_LENGTH_END || !isElementsBucket(bucketId) || !isClusteredKey(key)) return key;
  return key.subarray(0, key.length % KEY_LENGTH_END);
}
