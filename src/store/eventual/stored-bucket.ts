/**
 * The records of one eventual bucket on one node: its engine, and the rules for refusing records.
 *
 * The bucket refuses flushed records (`flushed-records.ts`); writes of absent keys in a purged slot that are not newer
 * than the purge, since a tombstone that hid them may have been purged; records of absent keys that may have been replaced by one
 * that was removed without a tombstone (`removal-bounds.ts`); and records that do not fit into the bucket's memory limit
 * (`bucket-bounds.ts`).
 *
 * Invariants:
 * - no flushed record is accepted or returned;
 * - `purgedThroughMs` of a slot never goes back;
 * - only a purge, on which all replicas have agreed, and a flush remove tombstones.
 */
import {
  computeKeyHash,
  KEY_HASH_END,
  keyHashToSlot,
  SLOT_COUNT,
  slotToFirstKeyHash,
} from '../../base/slots.js';
import { type DamagedPart, getIntactRecord } from '../../engine/repair/damage.js';
import type { Engine } from '../../engine/types.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { RepairMergeResult } from '../../protocol/anti-entropy/types.js';
import { DELETED_MS, isDead, type MergeResult, type QuorumRecord } from '../../protocol/quorum/types.js';
import { composeVersion, versionMs } from '../../protocol/time/hybrid-clock.js';
import { isBounded, removesByItself } from '../expiry/retention.js';
import { BucketBounds } from './bucket-bounds.js';
import { DeadRecords, deadSinceMs } from './dead-records.js';
import { FlushedRecords } from './flushed-records.js';
import { RemovalBounds, type SlotVersions } from './removal-bounds.js';

/** The metadata that a checkpoint stores for a bucket, in addition to its records. */
export interface BucketMetadata {
  /** No record up to this version is stored. */
  readonly flushedThrough: number;
  readonly highestVersion: number;
  /** Purged slots, with the time up to which they were purged. */
  readonly purges: readonly (readonly [slot: number, throughMs: number])[];
  /** The highest versions removed without a tombstone. */
  readonly removals: SlotVersions;
}

/** Returns whether the record was already dead when it was written. Other records die as time passes, on every replica. */
function isDeletion(version: number, expiresAtMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= versionMs(version);
}

export class StoredBucket {
  /** The lowest version that was merged since the store last took this value. */
  oldestChange = Number.POSITIVE_INFINITY;
  readonly engine: Engine;
  readonly flushed: FlushedRecords;
  readonly #dead = new DeadRecords();
  #description: BucketDescription;
  #highestVersion: number;
  /** The time up to which each slot has been purged. Allocated with the first purge. */
  #purgedThroughMs: Float64Array | undefined;
  #bounds: BucketBounds | undefined;
  /** Set once the bucket may remove records by itself, or has done so. */
  #removals: RemovalBounds | undefined;
  /** The version and expiry of the record before the last merge, and whether it had been idle for too long. */
  previousVersion = 0;
  previousExpiresAtMs = 0;
  previousIdle = false;

  constructor(description: BucketDescription, engine: Engine, metadata: BucketMetadata | undefined) {
    this.engine = engine;
    this.#description = description;
    this.flushed = new FlushedRecords(engine, this.#dead, metadata?.flushedThrough ?? 0);
    // Without checkpoint metadata, the engine may hold any version.
    const unknown = engine.keyCount() === 0 ? 0 : Number.POSITIVE_INFINITY;
    this.#highestVersion = metadata?.highestVersion ?? unknown;
    for (const [slot, throughMs] of metadata?.purges ?? []) this.#notePurge(slot, throughMs);
    if (metadata !== undefined && metadata.removals.length > 0) this.restoreRemovals(metadata.removals);
    if (engine.kind === 'memory') this.#scanAll();
    else if (engine.keyCount() > 0)
      for (let slot = 0; slot < SLOT_COUNT; slot++)
        if (engine.keyCountInSlot(slot) > 0) this.#dead.forget(slot);
    this.#applyPolicy(description);
  }

  get description(): BucketDescription {
    return this.#description;
  }

  /** The highest version that was ever stored here, as far as is known; 0: none. */
  get highestVersion(): number {
    return this.#highestVersion === Number.POSITIVE_INFINITY ? 0 : this.#highestVersion;
  }

  /**
   * Scans all records for the highest version and for dead ones, because records in memory may be newer than the checkpoint
   * metadata (`engine/ledger/memory-changes.ts`).
   */
  #scanAll(): void {
    let highest = this.#highestVersion === Number.POSITIVE_INFINITY ? 0 : this.#highestVersion;
    this.engine.scanVersions(0, KEY_HASH_END, (keyHash, _key, version, expiresAtMs) => {
      if (version > highest) highest = version;
      this.#dead.written(keyHashToSlot(keyHash), 0, version, expiresAtMs);
      return true;
    });
    this.#highestVersion = highest;
  }

  /** Applies a newer policy. */
  update(description: BucketDescription): void {
    this.#description = description;
    this.#applyPolicy(description);
  }

  #applyPolicy({ quorum, retention }: BucketDescription): void {
    if (retention === undefined || !isBounded(retention)) this.#bounds = undefined;
    else if (this.#bounds !== undefined) this.#bounds.setPolicy(retention);
    else this.#bounds = BucketBounds.of({ engine: this.engine, policy: retention, remove: this.#dropRecord });
    if (this.#bounds !== undefined && retention !== undefined && removesByItself(retention))
      this.#removals ??= new RemovalBounds();
    this.flushed.flush(quorum?.flushedThrough ?? 0, this.#highestVersion);
  }

  /** Clears a slot: this node is no longer a replica of it, or becomes one again from the beginning. */
  clearSlot(slot: number): void {
    this.engine.clearSlot(slot);
    this.#dead.cleared(slot);
    if (this.#purgedThroughMs !== undefined) this.#purgedThroughMs[slot] = 0;
  }

  /** The object that enforces the bucket's bounds, or undefined if it has none. */
  get bounds(): BucketBounds | undefined {
    return this.#bounds;
  }

  /** What is known about records removed without a tombstone, or undefined if there never were any. */
  get removals(): RemovalBounds | undefined {
    return this.#removals;
  }

  /** Restores bounds of an earlier process. */
  restoreRemovals(bounds: SlotVersions): void {
    this.#removals ??= new RemovalBounds();
    this.#removals.restore(bounds);
  }

  /** Returns the version of a key's record, or 0 if it has none. */
  getVersion(keyHash: number, key: Buffer): number {
    const version = this.engine.getVersion(keyHash, key);
    return this.flushed.covers(version) ? 0 : version;
  }

  /** See `VersionedRecords.hiddenBelow` in the contract of the quorum core. */
  hiddenBelow(key: Buffer, keyHash = computeKeyHash(key)): number {
    if (this.#removals === undefined) return 0;
    // A record that was idle for too long is hidden before it is removed.
    return Math.max(this.#removals.hiddenBelow(keyHashToSlot(keyHash)), this.getVersion(keyHash, key));
  }

  /** The record for a reader, dead or alive: it counts as used now. A live record that was idle for too long is not returned. */
  read(key: Buffer, keyHash = computeKeyHash(key)): QuorumRecord | undefined {
    const record = this.engine.get(keyHash, key);
    if (record === undefined || this.flushed.covers(record.version)) return undefined;
    const bounds = this.#bounds;
    if (bounds === undefined) return record;
    if (!isDead(record, bounds.clusterTimeMs)) return bounds.use(keyHash, key) ? record : undefined;
    return record.version < (this.#removals?.hiddenBelow(keyHashToSlot(keyHash)) ?? 0) ? undefined : record;
  }

  /** Returns the stored version, or 0 for a dead record that `read` hides. */
  readVersion(key: Buffer, keyHash: number): number {
    const hiddenBelow = this.#removals?.hiddenBelow(keyHashToSlot(keyHash)) ?? 0;
    return hiddenBelow > 0 && this.#mayHaveRemoved(keyHash, key, hiddenBelow)
      ? 0
      : this.getVersion(keyHash, key);
  }

  /**
   * Returns whether the key may have had a record of this version or a newer one, which was removed. Anti-entropy brings dead records
   * however old they are, so an older one does not prove the opposite.
   */
  #mayHaveRemoved(keyHash: number, key: Buffer, version: number): boolean {
    const storedVersion = this.getVersion(keyHash, key);
    if (storedVersion === 0 || storedVersion >= version) return storedVersion === 0;
    const stored = getIntactRecord(this.engine, keyHash, key);
    return stored !== undefined && isDead(stored, this.#bounds?.clusterTimeMs ?? 0);
  }

  /** Returns a live record without counting it as used, for callers that read many. */
  peek(key: Buffer, nowMs: number): QuorumRecord | undefined {
    const keyHash = computeKeyHash(key);
    const record = this.engine.get(keyHash, key);
    return record !== undefined && this.isVisible(keyHash, key, record.version, record.expiresAtMs, nowMs)
      ? record
      : undefined;
  }

  /** Returns whether a stored record with this version and expiry is visible to readers. */
  isVisible(keyHash: number, key: Buffer, version: number, expiresAtMs: number, nowMs: number): boolean {
    if (this.flushed.covers(version)) return false;
    return !isDead({ expiresAtMs }, nowMs) && !(this.#bounds?.isIdle(keyHash, key) ?? false);
  }

  /** See `VersionedRecords.merge` in the contract of the quorum core. */
  merge(
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    keyHash = computeKeyHash(key),
  ): MergeResult {
    this.#sweepBeforeMerge(keyHash, key, value);
    // Only this path checks whether the engine is full: records from repair or the journal were acknowledged before, and are
    // accepted.
    const isFull = this.engine.access?.isFull === true;
    if (isFull && !isDead({ expiresAtMs }, nowMs) && this.engine.getVersion(keyHash, key) < version) {
      this.#forgetPrevious();
      return 'refused';
    }
    const removals = this.#removals;
    if (removals === undefined)
      return this.#mergeWithin(this.#bounds, keyHash, key, value, version, expiresAtMs, nowMs);
    // A deletion needs a higher version too, because another replica may still have the removed value.
    const refusedBelow = removals.refusedBelow(keyHashToSlot(keyHash));
    if (version < refusedBelow && this.#mayHaveRemoved(keyHash, key, version)) {
      this.#forgetPrevious();
      return this.#rejectThrough(refusedBelow);
    }
    const result = this.#mergeWithin(this.#bounds, keyHash, key, value, version, expiresAtMs, nowMs);
    if (result === 'applied' && this.previousVersion === 0 && !isDead({ expiresAtMs }, nowMs))
      this.#noteTaken(version);
    return result;
  }

  /** Removes a flushed record of the key, and as many others as take the space of the new one. */
  #sweepBeforeMerge(keyHash: number, key: Buffer, value: Buffer): void {
    const { flushed, engine } = this;
    if (!flushed.isSweeping) return;
    flushed.sweepKey(keyHash, key);
    const dataBytes = key.length + value.length;
    while (
      flushed.isSweeping &&
      (engine.access?.isFull === true || this.#bounds?.lacksSpaceFor(dataBytes) === true)
    )
      flushed.sweep();
  }

  /** See `VersionedRecords.isSuperseded` in the contract of the quorum core. */
  isSuperseded(key: Buffer, version: number, keyHash = computeKeyHash(key)): boolean {
    const learnedVersion = this.#removals?.knowledge.learnedVersion ?? 0;
    return version < learnedVersion && this.#mayHaveRemoved(keyHash, key, version);
  }

  #noteTaken(version: number): void {
    this.#removals?.noteTaken(version, this.highestVersion, this.engine.access?.timeMs ?? 0);
  }

  /**
   * Merges a record that was already merged before the restart. Bounds do not apply: a checkpoint may have written back records
   * that are newer than the journal's beginning, so that there seems to be no free space for older ones that were replaced by
   * them, and were acknowledged.
   */
  replay(key: Buffer, value: Buffer, version: number, expiresAtMs: number, nowMs: number): MergeResult {
    const keyHash = computeKeyHash(key);
    this.flushed.sweepKey(keyHash, key);
    return this.#mergeWithin(undefined, keyHash, key, value, version, expiresAtMs, nowMs);
  }

  #mergeWithin(
    bounds: BucketBounds | undefined,
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
  ): MergeResult {
    this.#forgetPrevious();
    if (this.flushed.covers(version)) return this.#rejectThrough(this.flushed.through);
    if (this.#purgedThroughMs !== undefined) {
      const throughMs = this.#purgedThroughMs[keyHashToSlot(keyHash)]!;
      if (versionMs(version) <= throughMs && this.engine.getVersion(keyHash, key) === 0)
        return this.#rejectThrough(composeVersion(throughMs + 1, 0, 0) - 1);
    }
    return this.#merge(bounds, keyHash, key, value, version, expiresAtMs, nowMs);
  }

  /** See `ReplicaContents.mergeRepaired`. */
  mergeRepaired(
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    seenMs: number,
  ): RepairMergeResult {
    this.#forgetPrevious();
    if (this.flushed.covers(version)) return 'refused';
    const keyHash = computeKeyHash(key);
    this.#sweepBeforeMerge(keyHash, key, value);
    const slot = keyHashToSlot(keyHash);
    const isAbsent = this.engine.getVersion(keyHash, key) === 0;
    const dead = isDead({ expiresAtMs }, nowMs);
    if (isAbsent && dead && this.#purgedThroughMs !== undefined) {
      const throughMs = this.#purgedThroughMs[slot]!;
      if (deadSinceMs(version, expiresAtMs) <= throughMs) return 'purged';
    }
    const mayBeReplaced = !dead && this.#removals?.mayReplace(slot, version, seenMs) === true;
    if (mayBeReplaced && this.#mayHaveRemoved(keyHash, key, version)) return 'replaced';
    const bounds = this.#bounds;
    if (
      isAbsent &&
      bounds !== undefined &&
      !isDeletion(version, expiresAtMs) &&
      !bounds.admitsRepair(keyHash, key, value.length, version)
    )
      return 'refused';
    const result = this.#merge(bounds, keyHash, key, value, version, expiresAtMs, nowMs);
    if (result === 'applied' && isAbsent && this.#mayBeMissedByTwo) this.#noteTaken(version);
    // A record that is known to be replaced must not outlive the one that has replaced it elsewhere.
    if (result === 'refused' && this.#removals !== undefined) this.evict(key, version);
    return result;
  }

  /** Whether a write can be acknowledged while two replicas lack it. If so, one of them may get the replaced record from the other. */
  get #mayBeMissedByTwo(): boolean {
    const { quorum } = this.#description;
    return quorum !== undefined && quorum.n - quorum.w > 1;
  }

  /** Rejects a write, and reports `version` as a dead previous record so that the writer assigns a higher one. */
  #rejectThrough(version: number): 'refused' {
    this.previousVersion = version;
    this.previousExpiresAtMs = DELETED_MS;
    return 'refused';
  }

  #forgetPrevious(): void {
    this.previousVersion = 0;
    this.previousExpiresAtMs = 0;
    this.previousIdle = false;
  }

  #merge(
    bounds: BucketBounds | undefined,
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
  ): MergeResult {
    const { engine } = this;
    if (bounds !== undefined) {
      this.previousIdle = bounds.isIdle(keyHash, key);
      if (!isDead({ expiresAtMs }, nowMs) && !bounds.admits(keyHash, key, value.length, version))
        return 'refused';
    }
    if (version < this.oldestChange) this.oldestChange = version;
    const result = engine.merge(keyHash, key, value, version, expiresAtMs);
    this.previousVersion = engine.previousVersion;
    this.previousExpiresAtMs = engine.previousExpiresAtMs;
    if (result !== 'applied') return result;
    if (version > this.#highestVersion) this.#highestVersion = version;
    if (expiresAtMs !== 0 || this.previousExpiresAtMs !== 0)
      this.#dead.written(keyHashToSlot(keyHash), this.previousExpiresAtMs, version, expiresAtMs);
    return result;
  }

  /**
   * Removes a record without a tombstone, unless it is newer than `version`, because it was evicted here or on another replica. A
   * tombstone stays, or the records that it hides could come back.
   */
  evict(key: Buffer, version: number): boolean {
    const stored = getIntactRecord(this.engine, computeKeyHash(key), key);
    if (stored === undefined || stored.version > version) return false;
    return this.#dropRecord(key, stored.version, stored.expiresAtMs);
  }

  /**
   * Replaces a damaged record by the newest one that other replicas have for its key, unless a newer one has arrived meanwhile.
   * `record` is undefined if they have none.
   */
  repair(part: DamagedPart, key: Buffer, record: QuorumRecord | undefined): void {
    const { engine } = this;
    const { fromKeyHash: keyHash } = part;
    if (engine.damage.find(keyHash, key) !== part) return;
    if (record !== undefined && !this.flushed.covers(record.version)) {
      const { value, version, expiresAtMs } = record;
      // The damaged record is dropped completely, even though it was newer: no replica has it.
      if (version < part.version) engine.discardDamaged(keyHash, key);
      engine.merge(keyHash, key, value, version, expiresAtMs);
      if (version > this.#highestVersion) this.#highestVersion = version;
      this.#dead.forget(keyHashToSlot(keyHash));
    } else if (engine.getVersion(keyHash, key) === part.version) engine.discardDamaged(keyHash, key);
    engine.damage.heal(keyHash, key);
  }

  /** Removes the stored record, unless it marks a deletion. */
  readonly #dropRecord = (key: Buffer, version: number, expiresAtMs: number): boolean => {
    const keyHash = computeKeyHash(key);
    if (this.flushed.sweepKey(keyHash, key)) return true;
    if (isDeletion(version, expiresAtMs)) return false;
    const slot = keyHashToSlot(keyHash);
    const { access } = this.engine;
    if (this.#removals !== undefined && access?.tracking === true) {
      const idleMs = access.getIdleMs(keyHash, key) ?? 0;
      this.#removals.noteRemoved(slot, version, access.timeMs - idleMs, access.timeMs);
    }
    this.#dead.removed(slot, expiresAtMs);
    return this.engine.remove(keyHash, key);
  };

  /** Number of live keys in a slot. Counts the slot again when some may have expired since. */
  liveCountInSlot(slot: number, nowMs: number): number {
    if (this.#dead.isBehind(slot, nowMs)) this.#recount(slot, nowMs);
    return this.engine.keyCountInSlot(slot) - this.#dead.countInSlot(slot);
  }

  #recount(slot: number, nowMs: number): void {
    this.#dead.recount(slot, nowMs);
    this.engine.scanVersions(
      slotToFirstKeyHash(slot),
      slotToFirstKeyHash(slot + 1),
      (_keyHash, _key, version, expiresAtMs) => {
        this.#dead.written(slot, 0, version, this.flushed.covers(version) ? DELETED_MS : expiresAtMs);
        return true;
      },
    );
  }

  /** Returns whether the slot may hold records that a purge would drop, now or later. */
  mayHoldDead(slot: number): boolean {
    return this.#dead.earliestMs(slot) !== Number.POSITIVE_INFINITY;
  }

  /**
   * Returns whether the slot holds a record that a purge up to this time would drop. Scans the slot unless the result is known to
   * be false.
   */
  holdsDeadThrough(slot: number, throughMs: number): boolean {
    if (this.#dead.earliestMs(slot) > throughMs) return false;
    this.#recount(slot, 0);
    return this.#dead.earliestMs(slot) <= throughMs;
  }

  /** See `ReplicaContents.purge`. */
  purge(slot: number, digest: number | undefined, throughMs: number): number {
    const { engine } = this;
    if (digest !== undefined && engine.digestOfSlot(slot) !== digest) return -1;
    this.#notePurge(slot, throughMs);
    if (this.#dead.earliestMs(slot) > throughMs) return 0;
    const dead: { readonly keyHash: number; readonly key: Buffer }[] = [];
    engine.scanVersions(
      slotToFirstKeyHash(slot),
      slotToFirstKeyHash(slot + 1),
      (keyHash, key, version, expiresAtMs) => {
        if (expiresAtMs !== 0 && deadSinceMs(version, expiresAtMs) <= throughMs) dead.push({ keyHash, key });
        return true;
      },
    );
    for (const { keyHash, key } of dead) engine.remove(keyHash, key);
    this.#recount(slot, 0);
    return dead.length;
  }

  #notePurge(slot: number, throughMs: number): void {
    this.#purgedThroughMs ??= new Float64Array(SLOT_COUNT);
    if (throughMs > this.#purgedThroughMs[slot]!) this.#purgedThroughMs[slot] = throughMs;
  }

  /** Returns the time up to which the slot has been purged, or 0 if it never was. */
  purgedThroughMs(slot: number): number {
    return this.#purgedThroughMs?.[slot] ?? 0;
  }

  metadata(): BucketMetadata {
    const purges: [number, number][] = [];
    this.#purgedThroughMs?.forEach((throughMs, slot) => {
      if (throughMs > 0) purges.push([slot, throughMs]);
    });
    return {
      flushedThrough: this.flushed.sweptThrough,
      highestVersion: this.highestVersion,
      purges,
      removals: this.#removals?.all() ?? [],
    };
  }
}
