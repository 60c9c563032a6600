/**
 * The records of one eventual bucket on one node: its engine, and the rules for refusing records.
 *
 * The bucket refuses flushed records (versions up to `flushedThrough`); writes of absent keys in a purged slot that are not newer
 * than the purge, since a tombstone that hid them may have been purged; records of absent keys that may have been replaced by one
 * that was removed without a tombstone (`removal-bounds.ts`); and records that do not fit into the bucket's memory limit
 * (`bucket-bounds.ts`).
 *
 * Invariants:
 * - no record at or below `flushedThrough` is stored;
 * - `purgedThroughMs` of a slot and `flushedThrough` never go back;
 * - only a purge, on which all replicas have agreed, and a flush remove tombstones.
 */
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken, TOKEN_END, tokenOf } from '../../base/slots.js';
import { type DamagedPart, wholeRecord } from '../../engine/damage.js';
import type { Engine } from '../../engine/types.js';
import type { RepairMergeResult } from '../../protocol/anti-entropy/types.js';
import { DELETED_MS, isDead, type MergeResult, type QuorumRecord } from '../../protocol/quorum/types.js';
import { composeVersion, versionMs } from '../../protocol/time/hybrid-clock.js';
import { isBounded, removesByItself } from '../retention.js';
import type { BucketDescription } from '../types.js';
import { BucketBounds } from './bucket-bounds.js';
import { DeadRecords, deadSinceMs } from './dead-records.js';
import { RemovalBounds, type SlotVersions } from './removal-bounds.js';

/** The metadata that a checkpoint stores for a bucket, in addition to its records. */
export interface BucketHead {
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
  readonly engine: Engine;
  readonly #dead = new DeadRecords();
  #description: BucketDescription;
  #flushedThrough: number;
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

  constructor(description: BucketDescription, engine: Engine, head: BucketHead | undefined) {
    this.engine = engine;
    this.#description = description;
    this.#flushedThrough = head?.flushedThrough ?? 0;
    // Without checkpoint metadata, the engine may hold any version.
    const unknown = engine.keyCount() === 0 ? 0 : Number.POSITIVE_INFINITY;
    this.#highestVersion = head?.highestVersion ?? unknown;
    for (const [slot, throughMs] of head?.purges ?? []) this.#notePurge(slot, throughMs);
    if (head !== undefined && head.removals.length > 0) this.restoreRemovals(head.removals);
    if (engine.kind === 'memory') this.#lookAtAll();
    else
      for (let slot = 0; slot < SLOT_COUNT; slot++)
        if (engine.keyCountInSlot(slot) > 0) this.#dead.forget(slot);
    this.#obey(description);
  }

  get description(): BucketDescription {
    return this.#description;
  }

  get flushedThrough(): number {
    return this.#flushedThrough;
  }

  /** The highest version that was ever stored here, as far as is known; 0: none. */
  get highestVersion(): number {
    return this.#highestVersion === Number.POSITIVE_INFINITY ? 0 : this.#highestVersion;
  }

  /**
   * Scans all records for the highest version and for dead ones, because records in memory may be newer than the checkpoint
   * metadata (`engine/memory-changes.ts`).
   */
  #lookAtAll(): void {
    let highest = this.#highestVersion === Number.POSITIVE_INFINITY ? 0 : this.#highestVersion;
    this.engine.scanVersions(0, TOKEN_END, (token, _key, version, expiresAtMs) => {
      if (version > highest) highest = version;
      this.#dead.written(slotOfToken(token), 0, version, expiresAtMs);
      return true;
    });
    this.#highestVersion = highest;
  }

  /** Applies a newer policy. */
  update(description: BucketDescription): void {
    this.#description = description;
    this.#obey(description);
  }

  #obey({ quorum, retention }: BucketDescription): void {
    if (retention === undefined || !isBounded(retention)) this.#bounds = undefined;
    else if (this.#bounds !== undefined) this.#bounds.obey(retention);
    else this.#bounds = BucketBounds.of({ engine: this.engine, policy: retention, remove: this.#giveUp });
    if (this.#bounds !== undefined && retention !== undefined && removesByItself(retention))
      this.#removals ??= new RemovalBounds();
    const through = quorum?.flushedThrough ?? 0;
    if (through <= this.#flushedThrough) return;
    this.#flushedThrough = through;
    this.#removeFlushed();
  }

  #removeFlushed(): void {
    const { engine } = this;
    if (this.#highestVersion <= this.#flushedThrough) {
      engine.clear();
      this.#dead.clear();
      return;
    }
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (engine.keyCountInSlot(slot) > 0) this.#removeFlushedOf(slot);
    }
  }

  #removeFlushedOf(slot: number): void {
    const { engine } = this;
    const flushed: { readonly token: number; readonly key: Buffer }[] = [];
    engine.scanVersions(firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1), (token, key, version) => {
      if (version <= this.#flushedThrough) flushed.push({ token, key });
      return true;
    });
    if (flushed.length === engine.keyCountInSlot(slot)) {
      engine.clearSlot(slot);
      this.#dead.cleared(slot);
      return;
    }
    if (flushed.length === 0) return;
    for (const { token, key } of flushed) engine.remove(token, key);
    this.#dead.forget(slot);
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

  /** See `VersionedRecords.hiddenBelow` in the contract of the quorum core. */
  hiddenBelow(key: Buffer, token = tokenOf(key)): number {
    if (this.#removals === undefined) return 0;
    // A record that was idle for too long is hidden before it is removed.
    return Math.max(this.#removals.hiddenBelow(slotOfToken(token)), this.engine.versionOf(token, key));
  }

  /** The record for a reader, dead or alive: it counts as used now. A live record that was idle for too long is not returned. */
  read(key: Buffer, token = tokenOf(key)): QuorumRecord | undefined {
    const record = this.engine.get(token, key);
    const bounds = this.#bounds;
    if (bounds === undefined || record === undefined || isDead(record, bounds.clusterTimeMs)) return record;
    return bounds.use(token, key) ? record : undefined;
  }

  /** Returns a live record without counting it as used, for callers that read many. */
  peek(key: Buffer, nowMs: number): QuorumRecord | undefined {
    const token = tokenOf(key);
    const record = this.engine.get(token, key);
    return record !== undefined && this.isThere(token, key, record.expiresAtMs, nowMs) ? record : undefined;
  }

  /** Returns whether a stored record with this expiry is visible to readers. */
  isThere(token: number, key: Buffer, expiresAtMs: number, nowMs: number): boolean {
    return !isDead({ expiresAtMs }, nowMs) && !(this.#bounds?.isIdle(token, key) ?? false);
  }

  /** See `VersionedRecords.merge` in the contract of the quorum core. */
  merge(
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    token = tokenOf(key),
  ): MergeResult {
    // Only this path checks whether the engine is full: records from repair or the journal were acknowledged before, and are
    // accepted.
    const isFull = this.engine.access?.isFull === true;
    if (isFull && !isDead({ expiresAtMs }, nowMs) && this.engine.versionOf(token, key) < version) {
      this.#forgetPrevious();
      return 'refused';
    }
    const removals = this.#removals;
    if (removals === undefined || isDead({ expiresAtMs }, nowMs))
      return this.#mergeWithin(this.#bounds, token, key, value, version, expiresAtMs, nowMs);
    const refusedBelow = removals.refusedBelow(slotOfToken(token));
    if (version < refusedBelow && this.engine.versionOf(token, key) === 0) {
      this.#forgetPrevious();
      return this.#refuseThrough(refusedBelow);
    }
    const result = this.#mergeWithin(this.#bounds, token, key, value, version, expiresAtMs, nowMs);
    if (result === 'applied' && this.previousVersion === 0) this.#noteTaken(version);
    return result;
  }

  /** See `VersionedRecords.isOvertaken` in the contract of the quorum core. */
  isOvertaken(key: Buffer, version: number, token = tokenOf(key)): boolean {
    const learnedVersion = this.#removals?.knowledge.learnedVersion ?? 0;
    return version < learnedVersion && this.engine.versionOf(token, key) === 0;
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
    return this.#mergeWithin(undefined, tokenOf(key), key, value, version, expiresAtMs, nowMs);
  }

  #mergeWithin(
    bounds: BucketBounds | undefined,
    token: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
  ): MergeResult {
    this.#forgetPrevious();
    if (version <= this.#flushedThrough) return this.#refuseThrough(this.#flushedThrough);
    if (this.#purgedThroughMs !== undefined) {
      const throughMs = this.#purgedThroughMs[slotOfToken(token)]!;
      if (versionMs(version) <= throughMs && this.engine.versionOf(token, key) === 0)
        return this.#refuseThrough(composeVersion(throughMs + 1, 0, 0) - 1);
    }
    return this.#merge(bounds, token, key, value, version, expiresAtMs, nowMs);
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
    if (version <= this.#flushedThrough) return 'refused';
    const token = tokenOf(key);
    const slot = slotOfToken(token);
    const isAbsent = this.engine.versionOf(token, key) === 0;
    const dead = isDead({ expiresAtMs }, nowMs);
    if (isAbsent && dead && this.#purgedThroughMs !== undefined) {
      const throughMs = this.#purgedThroughMs[slot]!;
      if (deadSinceMs(version, expiresAtMs) <= throughMs) return 'purged';
    }
    if (isAbsent && !dead && this.#removals?.mayReplace(slot, version, seenMs) === true) return 'replaced';
    const bounds = this.#bounds;
    if (
      isAbsent &&
      bounds !== undefined &&
      !isDeletion(version, expiresAtMs) &&
      !bounds.admitsRepair(token, key, value.length, version)
    )
      return 'refused';
    const result = this.#merge(bounds, token, key, value, version, expiresAtMs, nowMs);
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
  #refuseThrough(version: number): 'refused' {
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
    token: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
  ): MergeResult {
    const { engine } = this;
    if (bounds !== undefined) {
      this.previousIdle = bounds.isIdle(token, key);
      if (!isDead({ expiresAtMs }, nowMs) && !bounds.admits(token, key, value.length, version))
        return 'refused';
    }
    const result = engine.merge(token, key, value, version, expiresAtMs);
    this.previousVersion = engine.previousVersion;
    this.previousExpiresAtMs = engine.previousExpiresAtMs;
    if (result !== 'applied') return result;
    if (version > this.#highestVersion) this.#highestVersion = version;
    if (expiresAtMs !== 0 || this.previousExpiresAtMs !== 0)
      this.#dead.written(slotOfToken(token), this.previousExpiresAtMs, version, expiresAtMs);
    return result;
  }

  /**
   * Removes a record without a tombstone, unless it is newer than `version`, because it was evicted here or on another replica. A
   * tombstone stays, or the records that it hides could come back.
   */
  evict(key: Buffer, version: number): boolean {
    const stored = wholeRecord(this.engine, tokenOf(key), key);
    if (stored === undefined || stored.version > version) return false;
    return this.#giveUp(key, stored.version, stored.expiresAtMs);
  }

  /**
   * Replaces a damaged record by the newest one that other replicas have for its key, unless a newer one has arrived meanwhile.
   * `record` is undefined if they have none.
   */
  repair(part: DamagedPart, key: Buffer, record: QuorumRecord | undefined): void {
    const { engine } = this;
    const { fromToken: token } = part;
    if (engine.damage.find(token, key) !== part) return;
    if (record !== undefined) {
      const { value, version, expiresAtMs } = record;
      // The damaged record is dropped completely, even though it was newer: no replica has it.
      if (version < part.version) engine.discardDamaged(token, key);
      engine.merge(token, key, value, version, expiresAtMs);
      if (version > this.#highestVersion) this.#highestVersion = version;
      this.#dead.forget(slotOfToken(token));
    } else if (engine.versionOf(token, key) === part.version) engine.discardDamaged(token, key);
    engine.damage.heal(token, key);
  }

  /** Removes the stored record, unless it marks a deletion. */
  readonly #giveUp = (key: Buffer, version: number, expiresAtMs: number): boolean => {
    if (isDeletion(version, expiresAtMs)) return false;
    const token = tokenOf(key);
    const slot = slotOfToken(token);
    const { access } = this.engine;
    if (this.#removals !== undefined && access?.tracking === true) {
      const idleMs = access.idleMsOf(token, key) ?? 0;
      this.#removals.noteRemoved(slot, version, access.timeMs - idleMs, access.timeMs);
    }
    this.#dead.removed(slot, expiresAtMs);
    return this.engine.remove(token, key);
  };

  /** Number of live keys in a slot. Counts the slot again when some may have expired since. */
  liveCountInSlot(slot: number, nowMs: number): number {
    if (this.#dead.isBehind(slot, nowMs)) this.#recount(slot, nowMs);
    return this.engine.keyCountInSlot(slot) - this.#dead.countInSlot(slot);
  }

  #recount(slot: number, nowMs: number): void {
    this.#dead.recount(slot, nowMs);
    this.engine.scanVersions(
      firstTokenOfSlot(slot),
      firstTokenOfSlot(slot + 1),
      (_token, _key, version, expiresAtMs) => {
        this.#dead.written(slot, 0, version, expiresAtMs);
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
    const dead: { readonly token: number; readonly key: Buffer }[] = [];
    engine.scanVersions(
      firstTokenOfSlot(slot),
      firstTokenOfSlot(slot + 1),
      (token, key, version, expiresAtMs) => {
        if (expiresAtMs !== 0 && deadSinceMs(version, expiresAtMs) <= throughMs) dead.push({ token, key });
        return true;
      },
    );
    for (const { token, key } of dead) engine.remove(token, key);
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

  head(): BucketHead {
    const purges: [number, number][] = [];
    this.#purgedThroughMs?.forEach((throughMs, slot) => {
      if (throughMs > 0) purges.push([slot, throughMs]);
    });
    return {
      flushedThrough: this.#flushedThrough,
      highestVersion: this.highestVersion,
      purges,
      removals: this.#removals?.all() ?? [],
    };
  }
}
