/** A node's records of all eventual buckets for anti-entropy: see `ReplicaContents`. */

import type { RepairedBucket } from '../../protocol/anti-entropy/repair-groups.js';
import type {
  RemovalContents,
  RemovingBucket,
  RepairMergeResult,
  RepairRecordVisitor,
  RepairVersionVisitor,
  ReplicaContents,
  ReplicaKnowledge,
} from '../../protocol/anti-entropy/types.js';
import type { StoredBucket } from './stored-bucket.js';

export class RepairContents implements ReplicaContents, RemovalContents {
  readonly #stored: ReadonlyMap<number, StoredBucket>;

  constructor(stored: ReadonlyMap<number, StoredBucket>) {
    this.#stored = stored;
  }

  buckets(): readonly RepairedBucket[] {
    const buckets: RepairedBucket[] = [];
    for (const [bucketId, { description, flushed }] of this.#stored) {
      const { quorum } = description;
      if (quorum === undefined) continue;
      buckets.push({
        bucketId,
        n: quorum.n,
        antiEntropy: quorum.antiEntropy,
        flushedThrough: flushed.through,
      });
    }
    return buckets.sort((left, right) => left.bucketId - right.bucketId);
  }

  digestOfSlot(bucketId: number, slot: number): number {
    return this.#stored.get(bucketId)?.engine.digestOfSlot(slot) ?? 0;
  }

  keyCountInSlot(bucketId: number, slot: number): number {
    return this.#stored.get(bucketId)?.engine.keyCountInSlot(slot) ?? 0;
  }

  scanVersions(
    bucketId: number,
    fromKeyHash: number,
    toKeyHash: number,
    visitor: RepairVersionVisitor,
  ): void {
    const bucket = this.#stored.get(bucketId);
    bucket?.engine.scanVersions(
      fromKeyHash,
      toKeyHash,
      (keyHash, key, version, expiresAtMs, digest) =>
        bucket.flushed.covers(version) || visitor(keyHash, key, version, expiresAtMs, digest),
    );
  }

  scanRange(bucketId: number, fromKeyHash: number, toKeyHash: number, visitor: RepairRecordVisitor): void {
    const bucket = this.#stored.get(bucketId);
    bucket?.engine.scan(
      fromKeyHash,
      toKeyHash,
      (keyHash, key, record) => bucket.flushed.covers(record.version) || visitor(keyHash, key, record),
    );
  }

  mergeRepaired(
    bucketId: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    seenMs: number,
  ): RepairMergeResult {
    const bucket = this.#stored.get(bucketId);
    if (bucket === undefined) return 'refused';
    return bucket.mergeRepaired(key, value, version, expiresAtMs, nowMs, seenMs);
  }

  deadInSlot(bucketId: number, slot: number): boolean {
    return this.#stored.get(bucketId)?.mayHoldDead(slot) ?? false;
  }

  deadBefore(bucketId: number, slot: number, throughMs: number): boolean {
    return this.#stored.get(bucketId)?.holdsDeadThrough(slot, throughMs) ?? false;
  }

  purge(bucketId: number, slot: number, digest: number | undefined, throughMs: number): number {
    return this.#stored.get(bucketId)?.purge(slot, digest, throughMs) ?? 0;
  }

  purgedThroughMs(bucketId: number, slot: number): number {
    return this.#stored.get(bucketId)?.purgedThroughMs(slot) ?? 0;
  }

  removingBuckets(): readonly RemovingBucket[] {
    const buckets: RemovingBucket[] = [];
    for (const [bucketId, { description, removals }] of this.#stored) {
      const { quorum } = description;
      if (removals !== undefined && quorum !== undefined)
        buckets.push({ bucketId, n: quorum.n, w: quorum.w });
    }
    return buckets;
  }

  highestVersion(bucketId: number): number {
    return this.#stored.get(bucketId)?.highestVersion ?? 0;
  }

  removedUsedMs(bucketId: number, slot: number): number {
    return this.#stored.get(bucketId)?.removals?.usedMs(slot) ?? 0;
  }

  takenLateMs(bucketId: number): number {
    return this.#stored.get(bucketId)?.removals?.takenLateMs ?? Number.NEGATIVE_INFINITY;
  }

  noteKnowledge(bucketId: number, knowledge: ReplicaKnowledge): void {
    const removals = this.#stored.get(bucketId)?.removals;
    if (removals !== undefined) removals.knowledge = knowledge;
  }

  dropRecord(bucketId: number, key: Buffer, version: number): void {
    this.#stored.get(bucketId)?.evict(key, version);
  }
}
