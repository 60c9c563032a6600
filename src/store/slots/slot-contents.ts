/**
 * Describes the content of a group's slots on this node, so that replicas can compare it: digests and fingerprints of whole
 * slots, and the versions of single keys.
 */
import { slotToFirstKeyHash } from '../../base/slots.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import { digestInBucket, type Fingerprints, toSlotFingerprint, UNKNOWN_CONTENT } from './fingerprints.js';
import type { MissingSlots } from './missing-slots.js';
import type { SlotTable } from './slot-table.js';

export interface SlotContentsParts {
  readonly table: SlotTable;
  readonly buckets: OpenBuckets;
  readonly missing: MissingSlots;
}

export class SlotContents {
  readonly #parts: SlotContentsParts;

  constructor(parts: SlotContentsParts) {
    this.#parts = parts;
  }

  /** Fingerprints of all slots that are not empty. Comparable between replicas that have applied the same entry last. */
  fingerprints(appliedIndex: number): Fingerprints {
    const { table, missing } = this.#parts;
    const fingerprints = new Map<number, number>();
    table.slots.forEachSlot((slot) => {
      const isKnown =
        table.isOwnedHere(slot) &&
        !missing.has(slot) &&
        !table.held.reflects(slot, appliedIndex + 1) &&
        !this.#isCounting(slot);
      const fingerprint = isKnown ? this.getFingerprint(slot) : UNKNOWN_CONTENT;
      if (fingerprint !== 0) fingerprints.set(slot, fingerprint);
    });
    return fingerprints;
  }

  #isCounting(slot: number): boolean {
    for (const { keyspace } of this.#parts.buckets.values())
      if (keyspace.engine.isCounting?.(slot) === true) return true;
    return false;
  }

  /** Returns the fingerprint of one slot, or 0 if the slot is empty. */
  getFingerprint(slot: number): number {
    let keyCount = 0;
    for (const { keyspace } of this.#parts.buckets.values()) keyCount += keyspace.engine.keyCountInSlot(slot);
    return keyCount === 0 ? 0 : toSlotFingerprint(this.getDigest(slot), keyCount);
  }

  /** Digest of a slot over all buckets. Comparable between replicas that have applied the same entry last. */
  getDigest(slot: number): number {
    let digest = 0;
    for (const [bucketId, { keyspace }] of this.#parts.buckets.entries())
      digest ^= digestInBucket(bucketId, keyspace.engine.digestOfSlot(slot));
    return digest >>> 0;
  }

  /**
   * Visits the keys of these slots in all buckets, without their values. `digest` is the digest of the record. The visitor
   * returns false to stop.
   */
  scanVersions(
    slots: readonly number[],
    visitor: (bucketId: number, key: Buffer, version: number, digest: number) => boolean,
  ): void {
    const { table, buckets, missing } = this.#parts;
    let shouldContinue = true;
    for (const slot of slots)
      for (const [bucketId, { keyspace }] of buckets.entries()) {
        if (!shouldContinue || !table.isOwnedHere(slot) || missing.has(slot)) continue;
        keyspace.engine.scanVersions(
          slotToFirstKeyHash(slot),
          slotToFirstKeyHash(slot + 1),
          (_keyHash, key, version, _expiresAtMs, digest) => {
            shouldContinue = visitor(bucketId, key, version, digest);
            return shouldContinue;
          },
        );
      }
  }
}
