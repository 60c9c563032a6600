/**
 * Verifies a copy against the count and the digest that each bucket had at the cut. Engines update both with every write, so they
 * do not depend on the scan that makes the copy. A count alone would let a foreign record hide a lost one.
 */
import { toOwnerBucketId } from '../../base/key-mapping.js';
import { keyHashToSlot } from '../../base/slots.js';
import { recordChecksum, recordDigest } from '../../engine/checksum.js';
import type { EngineRecord } from '../../engine/record.js';
import { type SlotTotals, sumSlots } from '../../engine/repair/slot-totals.js';
import type { Engine } from '../../engine/types.js';

interface BucketTotals {
  readonly expected: SlotTotals;
  count: number;
  digest: number;
  hasTruncatedKey: boolean;
}

export class CopyTotals {
  /** A bucket that is dropped during the copy keeps its entry. */
  readonly #buckets = new Map<number, BucketTotals>();

  constructor(engines: ReadonlyMap<number, Engine>, slots: readonly number[]) {
    for (const [id, engine] of engines)
      this.#buckets.set(id, {
        expected: sumSlots(engine, slots),
        count: 0,
        digest: 0,
        hasTruncatedKey: false,
      });
  }

  /** Counts a record of the cut, also if the copy omits it as expired. */
  add(bucketId: number, keyHash: number, key: Buffer, { value, version, expiresAtMs }: EngineRecord): void {
    const totals = this.#buckets.get(bucketId)!;
    if (totals.expected.damagedSlots.has(keyHashToSlot(keyHash))) return;
    totals.count++;
    totals.digest =
      (totals.digest + recordDigest(recordChecksum(key, value), key.length, version, expiresAtMs)) >>> 0;
  }

  /** The totals of such a bucket include the whole key, which is lost (`engine/legacy/truncated-keys.ts`). */
  noteTruncatedKey(bucketId: number): void {
    this.#buckets.get(bucketId)!.hasTruncatedKey = true;
  }

  /** Returns the ids of the buckets that have no exact totals for some of their records. */
  listDamagedBuckets(): number[] {
    return [...this.#buckets]
      .filter(([, { expected, hasTruncatedKey }]) => hasTruncatedKey || expected.damagedSlots.size > 0)
      .map(([id]) => toOwnerBucketId(id));
  }

  /** Describes how the finished copy differs from its cut, or returns undefined if it does not. */
  findMismatch(): string | undefined {
    for (const [id, { expected, count, digest, hasTruncatedKey }] of this.#buckets) {
      if (hasTruncatedKey) continue;
      const copy = `the copy of bucket ${toOwnerBucketId(id)}`;
      if (count !== expected.count) return `${copy} has ${count} records instead of ${expected.count}`;
      if (digest !== expected.digest) return `${copy} does not match the digest of its records`;
    }
    return undefined;
  }
}
