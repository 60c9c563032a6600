/**
 * A node's records of all eventual buckets, over the engines: used by the quorum core, anti-entropy and scans.
 *
 * All calls are synchronous and change the engines at once. The caller makes the changes durable: merged batches are journaled as
 * they arrived, and a checkpoint writes the engines back together with the store's metadata (`encodeMetadata`). After a crash the
 * caller restores the metadata, opens the buckets and replays the journal from the checkpoint on; messages from peers may be
 * merged before or after that, because merging is idempotent.
 *
 * A replay refuses the same records as `merge`, except for lack of memory. So it refuses some records from anti-entropy that were
 * accepted at the time (live ones of absent keys in purged slots), and anti-entropy brings them again. Accepting refused records
 * would be worse: a record that a purged tombstone hid would reappear.
 *
 * Invariant: `highestVersion` is at or above every version stored here and every one that this node has merged.
 */

import { computeKeyHash, KEY_HASH_END } from '../../base/slots.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { BucketDescription, EngineProvider, JoinedBucket } from '../../keyspace/types.js';
import { forEachMutation } from '../../protocol/quorum/codec.js';
import {
  type MergeResult,
  type QuorumRecord,
  UNREADABLE,
  type VersionedRecords,
} from '../../protocol/quorum/types.js';
import type { DamagedRecord } from '../machine/damaged-records.js';
import type { SlotSet } from '../slots/slot-ranges.js';
import type { BucketBounds } from './bucket-bounds.js';
import { JoinedBuckets } from './joined-buckets.js';
import {
  decodeRemovals,
  decodeStoreMetadata,
  encodeRemovals,
  encodeStoreMetadata,
} from './metadata-codec.js';
import { QuorumKeySpace } from './quorum-key-space.js';
import type { SlotVersions } from './removal-bounds.js';
import { RepairContents } from './repair-contents.js';
import { type BucketMetadata, StoredBucket } from './stored-bucket.js';

/** A bucket, and the number under which this node has stored it so far. */
export interface RenumberedBucket {
  readonly from: number;
  readonly bucket: BucketDescription;
}

export class QuorumStore implements VersionedRecords {
  readonly #engines: EngineProvider;
  readonly #stored = new Map<number, StoredBucket>();
  readonly #descriptions = new Map<number, BucketDescription>();
  readonly #bounded = new Map<number, BucketBounds>();
  readonly #joined = new JoinedBuckets();
  /** The restored metadata of buckets that have not been opened since the restart. */
  readonly #restored = new Map<number, BucketMetadata>();
  #highestVersion = 0;
  /** The last requested bucket, cached because consecutive calls mostly use the same one. */
  #lastId = -1;
  #last: StoredBucket | undefined;
  /** The view of these records that anti-entropy uses. */
  readonly contents: RepairContents;
  previousVersion = 0;
  previousLive = false;
  /**
   * Whether this node has been filled again from the others after losing its disk (`protocol/anti-entropy/filling.ts`). Stored in
   * the checkpoint metadata.
   */
  filled = false;
  /** The step of the replica change at which this node cleared its new slots. Stored in the checkpoint metadata. */
  replicasSince = 0;

  constructor(options: { readonly engines: EngineProvider }) {
    this.#engines = options.engines;
    this.contents = new RepairContents(this.#stored);
  }

  /** The open buckets. */
  get buckets(): ReadonlyMap<number, BucketDescription> {
    return this.#descriptions;
  }

  /** The `BucketBounds` of each open bucket that has bounds, by bucket id. */
  get bounded(): ReadonlyMap<number, BucketBounds> {
    return this.#bounded;
  }

  #noteBounds(id: number, bounds: BucketBounds | undefined): void {
    if (bounds === undefined) this.#bounded.delete(id);
    else this.#bounded.set(id, bounds);
  }

  /** Opens a bucket; if it is already open its description is updated as by `updateBucket`. */
  openBucket(description: BucketDescription): void {
    const { id } = description;
    if (this.#stored.has(id)) {
      this.updateBucket(description);
      return;
    }
    const bucket = this.#openStored(description);
    this.#stored.set(id, bucket);
    this.#descriptions.set(id, description);
    this.#noteBounds(id, bucket.bounds);
    this.#forgetLast();
    this.#highestVersion = Math.max(this.#highestVersion, bucket.highestVersion);
  }

  #openStored(description: BucketDescription): StoredBucket {
    const { id } = description;
    const engine = this.#engines.open({ ...description, mergesRecords: true });
    const bucket = new StoredBucket(description, engine, this.#restored.get(id));
    this.#restored.delete(id);
    return bucket;
  }

  /**
   * Sets the buckets that have been merged into others (`joined-buckets.ts`). Must be called with every new map, and before the
   * journal is replayed.
   */
  followJoined(joined: readonly JoinedBucket[]): void {
    for (const { description } of this.#joined.keep(joined)) this.#engines.drop(description);
    for (const one of joined) {
      const { bucket } = one;
      if (this.#joined.has(bucket.id)) continue;
      const source = this.#stored.get(bucket.id) ?? this.#openStored(bucket);
      this.#forget(bucket.id);
      this.#joined.add(one, source);
    }
  }

  /**
   * Moves buckets to other ids, holding all their records in memory meanwhile. This happens only once, for a ring that was split
   * when it was stopped under version 0.2.0 or earlier.
   */
  renumber(buckets: readonly RenumberedBucket[], nowMs: number): void {
    const moved = buckets.map(({ from, bucket }) => ({ from, bucket, records: this.#listRecords(from) }));
    for (const { from } of moved) this.dropBucket(from);
    for (const { bucket, records } of moved) {
      this.openBucket(bucket);
      const target = this.#stored.get(bucket.id)!;
      for (const { key, value, version, expiresAtMs } of records)
        target.mergeRepaired(key, value, version, expiresAtMs, nowMs, Number.POSITIVE_INFINITY);
    }
  }

  #listRecords(bucketId: number): (QuorumRecord & { readonly key: Buffer })[] {
    const records: (QuorumRecord & { readonly key: Buffer })[] = [];
    this.contents.scanRange(bucketId, 0, KEY_HASH_END, (_keyHash, key, { value, version, expiresAtMs }) => {
      records.push({ key: Buffer.from(key), value: Buffer.from(value), version, expiresAtMs });
      return true;
    });
    return records;
  }

  get hasJoined(): boolean {
    return this.#joined.isDone;
  }

  /** Moves a batch of records from joined buckets into the buckets that they were merged into. */
  moveJoinedRecords(nowMs: number): void {
    for (const { description } of this.#joined.moveRecords(this.#stored, nowMs))
      this.#engines.drop(description);
  }

  /** Applies a newer policy of an open bucket. Records that it declares as flushed are absent at once, and refused from then on. */
  updateBucket(description: BucketDescription): void {
    const bucket = this.#stored.get(description.id);
    if (bucket === undefined) return;
    bucket.update(description);
    this.#descriptions.set(description.id, description);
    this.#noteBounds(description.id, bucket.bounds);
  }

  /** Whether flushed records wait for their removal. */
  get isSweeping(): boolean {
    for (const { flushed } of this.#stored.values()) if (flushed.isSweeping) return true;
    return false;
  }

  /** Removes flushed records for as long as `mayContinue` allows. */
  sweepFlushed(mayContinue: () => boolean): void {
    for (const { flushed } of this.#stored.values())
      while (flushed.isSweeping && mayContinue()) flushed.sweep();
  }

  /** Drops a bucket and its records. */
  dropBucket(bucketId: number): void {
    this.#restored.delete(bucketId);
    const bucket = this.#stored.get(bucketId);
    if (bucket === undefined) return;
    this.#forget(bucketId);
    this.#engines.drop(bucket.description);
  }

  #forget(bucketId: number): void {
    this.#stored.delete(bucketId);
    this.#descriptions.delete(bucketId);
    this.#bounded.delete(bucketId);
    this.#forgetLast();
  }

  /** Returns whether the bucket is open, or is part of one that is. */
  knows(bucketId: number): boolean {
    return this.#stored.has(this.#joined.resolveId(bucketId));
  }

  #forgetLast(): void {
    this.#lastId = -1;
    this.#last = undefined;
  }

  #bucket(bucketId: number): StoredBucket | undefined {
    if (bucketId !== this.#lastId) {
      this.#last = this.#stored.get(this.#joined.resolveId(bucketId));
      this.#lastId = bucketId;
    }
    return this.#last;
  }

  prefetch(bucketId: number, keyHashes: Float64Array, from: number, to: number): void {
    this.#bucket(bucketId)?.engine.prefetch(keyHashes, from, to);
  }

  /**
   * The record under a key, dead or alive. In a bucket with bounds the read counts as a use, and a key that was idle for too long
   * is not found.
   */
  read(bucketId: number, key: Buffer, keyHash?: number): QuorumRecord | typeof UNREADABLE | undefined {
    try {
      const record = this.#bucket(bucketId)?.read(key, keyHash);
      return record;
    } catch (error) {
      if (error instanceof RecordDamaged) return UNREADABLE;
      throw error;
    }
  }

  /** Yields the unreadable parts of the open buckets, with only a sample of the lost ranges. */
  *damaged(): Generator<DamagedRecord> {
    for (const [bucketId, { engine }] of this.#stored) {
      if (engine.damage.size === 0) continue;
      for (const part of engine.damage.listForRepair()) yield { bucketId, part };
    }
  }

  /** Returns the damaged ranges that other replicas may still fill. */
  listGaps(): DamagedRecord[] {
    return [...this.damaged()].filter(({ part }) => part.key === undefined && !part.isLost);
  }

  /** See `StoredBucket.repair`. */
  repair({ bucketId, part }: DamagedRecord, record: QuorumRecord | undefined): void {
    const { key } = part;
    if (key !== undefined) this.#stored.get(bucketId)?.repair(part, key, record);
  }

  /** Clears the damage of a range once all records that other replicas have in it have arrived. */
  closeGap({ bucketId, part }: DamagedRecord): void {
    const damage = this.#stored.get(bucketId)?.engine.damage;
    if (part.isDoubt) damage?.clearDoubts(part.fromKeyHash, part.toKeyHash);
    else damage?.clearDamage(part.fromKeyHash, part.toKeyHash);
  }

  /** Marks a damaged part as lost, because no replica has it. */
  markLost({ bucketId, part }: DamagedRecord): void {
    this.#stored.get(bucketId)?.engine.damage.markLost(part);
  }

  readVersion(bucketId: number, key: Buffer, keyHash = computeKeyHash(key)): number {
    return this.#bucket(bucketId)?.readVersion(key, keyHash) ?? 0;
  }

  isSuperseded(bucketId: number, key: Buffer, version: number, keyHash?: number): boolean {
    return this.#bucket(bucketId)?.isSuperseded(key, version, keyHash) ?? false;
  }

  hiddenBelow(bucketId: number, key: Buffer, keyHash?: number): number {
    return this.#bucket(bucketId)?.hiddenBelow(key, keyHash) ?? 0;
  }

  merge(
    bucketId: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    keyHash?: number,
  ): MergeResult {
    if (version > this.#highestVersion) this.#highestVersion = version;
    const bucket = this.#bucket(bucketId);
    if (bucket === undefined) {
      this.previousVersion = 0;
      this.previousLive = false;
      return 'refused';
    }
    const result = bucket.merge(key, value, version, expiresAtMs, nowMs, keyHash);
    const { previousVersion, previousExpiresAtMs, previousIdle } = bucket;
    this.previousVersion = previousVersion;
    this.previousLive =
      previousVersion !== 0 && !previousIdle && (previousExpiresAtMs === 0 || previousExpiresAtMs > nowMs);
    return result;
  }

  /** Returns the lowest version that was merged or replayed since the last call, or infinity. */
  takeOldestChange(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const bucket of this.#stored.values()) {
      oldest = Math.min(oldest, bucket.oldestChange);
      bucket.oldestChange = Number.POSITIVE_INFINITY;
    }
    return oldest;
  }

  /** Merges a batch of mutations from the journal. Malformed bytes throw `DecodeError`. */
  replay(batch: Buffer, nowMs: number): void {
    forEachMutation(batch, (bucketId, key, value, version, expiresAtMs) => {
      if (version > this.#highestVersion) this.#highestVersion = version;
      this.#bucket(bucketId)?.replay(key, value, version, expiresAtMs, nowMs);
    });
  }

  /** Returns journal data about the records removed without a tombstone since the last call, or undefined if there were none. */
  takeRemovals(): Buffer | undefined {
    let raised: Map<number, SlotVersions> | undefined;
    for (const id of this.#bounded.keys()) {
      const removals = this.#stored.get(id)?.removals;
      if (removals?.isRaised !== true) continue;
      raised ??= new Map<number, SlotVersions>();
      raised.set(id, removals.takeRaised());
    }
    return raised === undefined ? undefined : encodeRemovals(raised);
  }

  /** Restores the result of `takeRemovals`. Malformed bytes throw `DecodeError`. */
  replayRemovals(bytes: Buffer): void {
    for (const [id, bounds] of decodeRemovals(bytes)) this.#stored.get(id)?.restoreRemovals(bounds);
  }

  /**
   * Removes a record without a tombstone, as eviction does, unless it is newer than `version`. Returns false if there is no such
   * record, or it marks a deletion.
   */
  evict(bucketId: number, key: Buffer, version: number): boolean {
    return this.#bucket(bucketId)?.evict(key, version) ?? false;
  }

  /** The highest version that is stored here or was merged. */
  get highestVersion(): number {
    let highest = this.#highestVersion;
    for (const { highestVersion } of this.#restored.values()) highest = Math.max(highest, highestVersion);
    for (const { highestVersion } of this.#stored.values()) highest = Math.max(highest, highestVersion);
    for (const [, { highestVersion }] of this.#joined.stored()) highest = Math.max(highest, highestVersion);
    return highest;
  }

  /** Digest of a slot, including dead records; 0 when it is empty. */
  digestOfSlot(bucketId: number, slot: number): number {
    return this.#bucket(bucketId)?.engine.digestOfSlot(slot) ?? 0;
  }

  /** Number of records in a slot, including dead ones; the call is cheap. */
  keyCountInSlot(bucketId: number, slot: number): number {
    return this.#stored.get(bucketId)?.engine.keyCountInSlot(slot) ?? 0;
  }

  /** Clears a slot, and forgets that it was ever purged. */
  clearSlot(bucketId: number, slot: number): void {
    this.#stored.get(bucketId)?.clearSlot(slot);
  }

  /** Number of records in a bucket, including dead ones. */
  keyCount(bucketId: number): number {
    return this.#bucket(bucketId)?.engine.keyCount() ?? 0;
  }

  liveCountInSlot(bucketId: number, slot: number, nowMs: number): number {
    return this.#bucket(bucketId)?.liveCountInSlot(slot, nowMs) ?? 0;
  }

  /** The live keys in some slots of a bucket, for commands that read many keys. */
  keySpace(bucketId: number, slots: SlotSet, nowMs: number): KeySpace {
    return new QuorumKeySpace(this.#bucket(bucketId), slots, nowMs);
  }

  /** Data that a checkpoint must store in addition to the engines, as of the same instant. */
  encodeMetadata(): Buffer {
    const buckets = new Map(this.#restored);
    for (const [id, bucket] of [...this.#stored, ...this.#joined.stored()])
      buckets.set(id, bucket.metadata());
    return encodeStoreMetadata({
      highestVersion: this.highestVersion,
      filled: this.filled,
      replicasSince: this.replicasSince,
      buckets,
    });
  }

  /** Restores the result of `encodeMetadata`, before any bucket is opened. Malformed bytes throw `DecodeError`. */
  restoreMetadata(bytes: Buffer): void {
    const metadata = decodeStoreMetadata(bytes);
    this.#highestVersion = Math.max(this.#highestVersion, metadata.highestVersion);
    this.filled = metadata.filled;
    this.replicasSince = metadata.replicasSince;
    for (const [id, bucket] of metadata.buckets) if (!this.#stored.has(id)) this.#restored.set(id, bucket);
  }
}
