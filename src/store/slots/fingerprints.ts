/**
 * Fingerprints tell the contents of slots apart without sending them. A fingerprint consists of a 32-bit digest and, above it,
 * the number of keys. An empty slot has the fingerprint 0. Two different contents have the same fingerprint with a probability of
 * about one in a billion.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { mix32 } from '../../base/slots.js';
import { unlessDamaged } from '../../engine/repair/damage.js';
import type { Engine } from '../../engine/types.js';

export type Fingerprints = ReadonlyMap<number, number>;

/** Used instead of the fingerprint when the slot is missing at a replica, or reflects later entries there. */
export const UNKNOWN_CONTENT = 1;

const DIGEST_END = 2 ** 32;
/** The counter wraps here, so that a fingerprint stays an exact number. */
const COUNT_END = 2 ** 20;

export function toSlotFingerprint(digest: number, keyCount: number): number {
  return digest + (keyCount % COUNT_END) * DIGEST_END;
}

/**
 * Returns the fingerprint of a range of key hashes over all these buckets, or 0 if the range is empty or partly unreadable. It
 * scans the keys, without their values.
 */
export function computeRangeFingerprint(
  engines: Iterable<readonly [bucketId: number, engine: Engine]>,
  fromKeyHash: number,
  toKeyHash: number,
): number {
  let digest = 0;
  let keyCount = 0;
  for (const [bucketId, engine] of engines) {
    const isWhole = unlessDamaged(() => {
      engine.damage.requireIntact(fromKeyHash, toKeyHash);
      return true;
    });
    if (isWhole === undefined) return 0;
    const part = engine.digestOfRange(fromKeyHash, toKeyHash);
    digest ^= digestInBucket(bucketId, part.digest);
    keyCount += part.count;
  }
  return keyCount === 0 ? 0 : toSlotFingerprint(digest >>> 0, keyCount);
}

/** Mixes in the bucket, so that equal records of two buckets do not cancel each other out. */
export function digestInBucket(bucketId: number, digest: number): number {
  return digest === 0 ? 0 : mix32(digest + Math.imul(bucketId + 1, 0x9e3779b1));
}

export function writeFingerprints(writer: ByteWriter, fingerprints: Fingerprints): void {
  writer.u32(fingerprints.size);
  for (const [slot, fingerprint] of fingerprints) {
    writer.u16(slot);
    writer.varint(fingerprint);
  }
}

export function readFingerprints(reader: ByteReader): Fingerprints {
  const fingerprints = new Map<number, number>();
  for (let left = reader.u32(); left > 0; left--) fingerprints.set(reader.u16(), reader.varint());
  return fingerprints;
}
