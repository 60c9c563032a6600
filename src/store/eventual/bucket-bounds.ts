/**
 * Keeps one eventual bucket on one node within its bounds: keys that have been unused for too long are removed, and so are the
 * coldest when memory is short. Each replica decides for its own copy, and informs the others of removals (`takeUpdates`), so that
 * they do not bring the keys back, and of uses that only one of them has seen.
 *
 * Removed keys leave no tombstone. A tombstone is never removed in this way, or the records that it hides on other
 * replicas would reappear; it waits for the purge. A record whose time to live has ended may be removed: other replicas have it
 * with its expiry, so it can come back only as expired. Otherwise ended sessions would fill the bucket until the purge. An older
 * value, on a replica that missed both the newer one and its removal, is refused because of a bound for each slot
 * (`removal-bounds.ts`).
 *
 * Memory. Space is freed before a live record is merged, so the bound holds at every moment and not only between loop iterations.
 * A record that does not fit is rejected, as it is without eviction. Tombstones are always accepted.
 *
 * Idle time. A read counts as a use only on the replica that serves it. So a replica informs the others of the first use in each
 * period, a sixteenth of the greatest idle time (rounded down to a power of two) on its own clock. A use on another replica is
 * known here at most a period late, and a key is removed after 17/16 of its time: never early, at most a sixteenth late. The same
 * messages keep the replicas' orders of use similar for eviction: there a period is a sixteenth of the time for which the least
 * recently used key has been unused.
 *
 * A removal reported by another replica is repeated here, unless the key is in use here (in this period or the last): then the
 * report was late, and repair returns the record to the other replica. So removal wins over records that repair has brought,
 * which look used although no client has used them, and two replicas cannot pass a key back and forth: a rejection needs a use
 * within an eighth of the idle time, and the next removal comes a whole idle time later.
 *
 * Repair must not work against eviction. A repaired record of an absent key is refused when it was just removed here, and when
 * memory is short, unless another replica has reported its use. When a record does not fit, its sender is informed: it removes it
 * too if it is short of memory itself and the key is among its colder half. So replicas that are full of different keys become
 * equal instead of sending them on every round.
 *
 * Invariants:
 * - a key is neither hidden nor removed for idleness before it was unused here for 17/16 of the bucket's idle time;
 * - dead records are neither hidden nor counted as used by reads: a reader must learn that they are dead;
 * - messages are bounded; losing them is harmless.
 */
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { computeKeyHash } from '../../base/slots.js';
import { getIntactRecord } from '../../engine/repair/damage.js';
import type { Engine } from '../../engine/types.js';
import type { RetentionPolicy } from '../../keyspace/types.js';
import { isBounded, MIN_RECORD_BYTES, type RemoveKey, RetentionEnforcer } from '../expiry/retention.js';
import { RecentKeys } from './recent-keys.js';

/** Uses are reported once in this share of the idle time. */
const PERIODS_PER_IDLE_TIME = 16;
/** With LFU eviction the number of uses matters, so uses are reported at least every few seconds. */
const MAX_LFU_PERIOD_MS = 4096;
/** With fewer uses since it was written a key does not count as frequently used. A new key's count is 5. */
const OFTEN_USED = 7;
/**
 * Eviction continues this far below its threshold, as a fraction of the memory limit and at most `MAX_MARGIN_BYTES`, so that not
 * every write triggers an eviction.
 */
const MARGIN = 1 / 1024;
const MAX_MARGIN_BYTES = 64 * 1024;
/**
 * The minimum number of keys examined to free space for one write, on top of the number needed if all records had the smallest
 * size.
 */
const MIN_PROBES = 64;
/** The need for compaction is checked each time this fraction of the memory limit has been written. */
const COMPACTION_CHECK_FRACTION = 1 / 256;
/** The number of records that one compaction step moves. */
const COMPACTION_RECORDS = 1024;
/** The maximum number of keys removed per loop iteration, beyond those that writes need to evict. */
const KEYS_PER_ITERATION = 1024;

/** How long a removal is remembered. It outlasts any replica comparison that may have read the record before its removal. */
const REMOVAL_REMEMBERED_MS = 10_000;
/** How long a use reported by another replica is remembered: several rounds of repair. */
const USE_REMEMBERED_MS = 60_000;
/** A replica that uses less than this share of its bound has no reason to remove records that do not fit on others. */
const SHORT_OF_MEMORY = 0.75;

/** Why another replica should remove a key: on the sender it was idle, was evicted, or did not fit when repair offered it. */
export type RemovalReason = 'idle' | 'evicted' | 'no-room';

/** Counters since the start, and the memory that is bounded. */
export interface BoundsStatistics {
  /** Allocated memory that counts against `maxMemory`. */
  readonly memoryBytes: number;
  /** Keys removed by this node's own decision, and because of other replicas' reports. */
  readonly removed: number;
  readonly obeyed: number;
}

/** Receives the removals and uses to report to the other replicas. */
export interface RetentionUpdateVisitor {
  removed(reason: RemovalReason, key: Buffer, version: number): void;
  used(key: Buffer, frequency: number): void;
}

interface Removal {
  readonly reason: RemovalReason;
  readonly key: Buffer;
  readonly version: number;
}

export interface BucketBoundsOptions {
  readonly engine: Engine;
  readonly policy: RetentionPolicy;
  /** Removes a record, unless it is a tombstone. */
  readonly remove: RemoveKey;
}

export class BucketBounds {
  readonly #enforcer: RetentionEnforcer;
  readonly #engine: Engine;
  readonly #remove: RemoveKey;
  readonly #recent = new RecentKeys(REMOVAL_REMEMBERED_MS);
  /** Absent keys whose use another replica has reported. */
  readonly #wanted = new RecentKeys(USE_REMEMBERED_MS);
  #maxIdleMs = 0;
  /** The period in which at most one use of a key is reported, or 0 if uses are not reported. */
  #periodMs = 0;
  /** How long the least recently used key has been unused. */
  #oldestIdleMs = 0;
  /** Bytes written since the need for compaction was last checked. */
  #uncompactedBytes = 0;
  #removed = 0;
  #obeyed = 0;
  #removals: Removal[] = [];
  #uses: Buffer[] = [];
  /** Cluster time as of the last `noteTime`. */
  clusterTimeMs = 0;

  /** Undefined when there are no bounds, or the engine does not record when keys were used. */
  static of(options: BucketBoundsOptions): BucketBounds | undefined {
    if (!isBounded(options.policy)) return undefined;
    const enforcer = RetentionEnforcer.of(options);
    return enforcer === undefined ? undefined : new BucketBounds(enforcer, options);
  }

  private constructor(enforcer: RetentionEnforcer, { engine, policy, remove }: BucketBoundsOptions) {
    this.#enforcer = enforcer;
    this.#engine = engine;
    this.#remove = remove;
    this.setPolicy(policy);
  }

  /** Applies a newer policy, which still has bounds. */
  setPolicy(policy: RetentionPolicy): void {
    invariant(isBounded(policy), 'a policy without bounds has an enforcer');
    const { maxIdleMs } = policy;
    this.#maxIdleMs = maxIdleMs;
    this.#enforcer.policy = {
      ...policy,
      maxIdleMs: maxIdleMs + Math.ceil(maxIdleMs / PERIODS_PER_IDLE_TIME),
    };
    this.#choosePeriod();
  }

  /** Sets the clocks for subsequent calls. Must precede any call that uses keys; once per loop iteration is enough. */
  noteTime(nowMs: number, clusterTimeMs: number): void {
    this.#enforcer.access.timeMs = nowMs;
    this.clusterTimeMs = clusterTimeMs;
  }

  // Reads

  /** Marks the live record that `Engine.get` has just found as used now. Returns false instead if it has been idle for too long. */
  use(keyHash: number, key: Buffer): boolean {
    const { access } = this.#enforcer;
    const idleMs = access.getFoundIdleMs();
    if (this.#enforcer.isIdleFor(idleMs)) return false;
    access.touchFound(keyHash);
    const period = this.#periodMs;
    if (period > 0 && idleMs > access.timeMs % period && this.#uses.length < LIMITS.maxRetentionUpdates)
      // Copy the key, so that the request's buffer need not outlive the response.
      this.#uses.push(Buffer.from(key));
    return true;
  }

  /** Returns whether this key has been idle for too long. */
  isIdle(keyHash: number, key: Buffer): boolean {
    return this.#enforcer.isIdle(keyHash, key);
  }

  // Merges

  /** Returns whether a record with this many bytes of key and value would exceed the eviction threshold. */
  lacksSpaceFor(dataBytes: number): boolean {
    const enforcer = this.#enforcer;
    return (
      enforcer.policy.maxMemoryBytes > 0 &&
      enforcer.excessBytes() + enforcer.access.recordBytes(dataBytes) > 0
    );
  }

  /** Returns whether a live record of this size may be merged. Evicts keys to free space for it if the policy allows. */
  admits(keyHash: number, key: Buffer, valueBytes: number, version: number): boolean {
    const enforcer = this.#enforcer;
    const { maxMemoryBytes } = enforcer.policy;
    if (maxMemoryBytes === 0) return true;
    const growthBytes = enforcer.access.recordBytes(key.length + valueBytes);
    this.#uncompactedBytes += growthBytes;
    if (this.#uncompactedBytes >= maxMemoryBytes * COMPACTION_CHECK_FRACTION) {
      this.#uncompactedBytes = 0;
      enforcer.compact(COMPACTION_RECORDS);
    }
    if (enforcer.excessBytes() + growthBytes <= 0) return true;
    // A record that is not newer changes nothing, so nothing must be evicted for it.
    if (this.#engine.getVersion(keyHash, key) >= version) return true;
    if (enforcer.evicts && this.#freeMemory(growthBytes)) return true;
    if (!enforcer.exceedsWith(growthBytes)) return true;
    const stored = getIntactRecord(this.#engine, keyHash, key);
    return stored !== undefined && valueBytes <= stored.value.length;
  }

  /** Returns whether repair may add a record for an absent key. */
  admitsRepair(keyHash: number, key: Buffer, valueBytes: number, version: number): boolean {
    const enforcer = this.#enforcer;
    const { access } = enforcer;
    if (this.#recent.has(keyHash, version, access.timeMs)) return false;
    if (enforcer.policy.maxMemoryBytes === 0) return true;
    const growthBytes = access.recordBytes(key.length + valueBytes);
    if (!enforcer.evicts) return !enforcer.exceedsWith(growthBytes);
    if (enforcer.excessBytes() + growthBytes <= 0) return true;
    if (this.#wanted.has(keyHash, version, access.timeMs)) return true;
    this.#reportRemoval('no-room', key, version);
    return false;
  }

  /**
   * Evicts until `growthBytes` fit below the eviction threshold, or that many bytes were freed. The latter is enough, so that
   * writes are not held up after the limit was lowered.
   */
  #freeMemory(growthBytes: number): boolean {
    const enforcer = this.#enforcer;
    const { maxMemoryBytes } = enforcer.policy;
    if (growthBytes > maxMemoryBytes) return false;
    if (!enforcer.canFree(Math.min(growthBytes, enforcer.excessBytes() + growthBytes))) return false;
    const neededBytes = growthBytes + Math.min(MAX_MARGIN_BYTES, maxMemoryBytes * MARGIN);
    const probes = MIN_PROBES + Math.ceil(neededBytes / MIN_RECORD_BYTES);
    const usedBytes = enforcer.usedBytes();
    enforcer.evict(neededBytes, probes, this.#noteEvicted);
    return enforcer.excessBytes() + growthBytes <= 0 || usedBytes - enforcer.usedBytes() >= growthBytes;
  }

  readonly #noteEvicted = (key: Buffer, version: number): void => this.#noteRemoved('evicted', key, version);
  readonly #noteIdle = (key: Buffer, version: number): void => this.#noteRemoved('idle', key, version);

  #noteRemoved(reason: RemovalReason, key: Buffer, version: number): void {
    this.#removed++;
    this.#recent.note(computeKeyHash(key), version, this.#enforcer.access.timeMs);
    this.#reportRemoval(reason, key, version);
  }

  #reportRemoval(reason: RemovalReason, key: Buffer, version: number): void {
    if (this.#removals.length < LIMITS.maxRetentionUpdates) this.#removals.push({ reason, key, version });
  }

  // Maintenance

  /** Removes keys that have been idle for too long. Called between loop iterations. */
  tick(): void {
    this.#choosePeriod();
    this.#enforcer.removeIdle(KEYS_PER_ITERATION, this.#noteIdle);
  }

  /**
   * Continues evicting while the bucket is over its memory limit. Called at the end of a loop iteration; returns whether the next
   * one should continue too.
   */
  settle(): boolean {
    const enforcer = this.#enforcer;
    let shouldContinue = false;
    if (enforcer.evicts && enforcer.overBound()) {
      const keysBefore = enforcer.keyCount;
      enforcer.evict(0, KEYS_PER_ITERATION, this.#noteEvicted);
      // If only tombstones were found the next tick searches further.
      shouldContinue = enforcer.overBound() && enforcer.keyCount < keysBefore;
    }
    enforcer.compact(COMPACTION_RECORDS);
    return shouldContinue;
  }

  #choosePeriod(): void {
    const { access, evicts, policy } = this.#enforcer;
    let retentionMs = this.#maxIdleMs > 0 ? this.#maxIdleMs : Number.POSITIVE_INFINITY;
    if (evicts) {
      this.#oldestIdleMs = 0;
      access.findIdle(0, 0, 1, this.#noteOldest);
      retentionMs = Math.min(retentionMs, this.#oldestIdleMs);
      if (policy.eviction === 'lfu')
        retentionMs = Math.min(retentionMs, MAX_LFU_PERIOD_MS * PERIODS_PER_IDLE_TIME);
    }
    if (retentionMs === Number.POSITIVE_INFINITY) this.#periodMs = 0;
    // Periods are powers of two, so their boundaries stay aligned when the period changes: the first use in a new period is
    // either reported, or follows a reported use in that period.
    else this.#periodMs = 2 ** Math.floor(Math.log2(Math.max(1, retentionMs / PERIODS_PER_IDLE_TIME)));
  }

  readonly #noteOldest = (_key: Buffer, _version: number, _expiresAtMs: number, idleMs: number): boolean => {
    this.#oldestIdleMs = idleMs;
    return false;
  };

  // Other replicas

  get hasUpdates(): boolean {
    return this.#removals.length > 0 || this.#uses.length > 0;
  }

  /** Reports the events since the last call. */
  takeUpdates(visitor: RetentionUpdateVisitor): void {
    const removals = this.#removals;
    const uses = this.#uses;
    this.#removals = [];
    this.#uses = [];
    for (const { reason, key, version } of removals) visitor.removed(reason, key, version);
    for (const key of uses) {
      const frequency = this.#enforcer.access.getFrequency(computeKeyHash(key), key);
      if (frequency !== undefined) visitor.used(key, frequency);
    }
  }

  /** Another replica has removed a key, or has refused it; decides whether to remove it here too. */
  removedElsewhere(reason: RemovalReason, key: Buffer, version: number): void {
    const { access } = this.#enforcer;
    const keyHash = computeKeyHash(key);
    const idleMs = access.getIdleMs(keyHash, key);
    if (idleMs === undefined) {
      // The key is absent here, but repair may be about to bring it, so remember the removal.
      if (reason !== 'no-room') this.#recent.note(keyHash, version, access.timeMs);
      return;
    }
    if (this.#mayStay(reason, keyHash, key, idleMs)) return;
    const stored = getIntactRecord(this.#engine, keyHash, key);
    if (stored === undefined || stored.version > version) return;
    if (!this.#remove(key, stored.version, stored.expiresAtMs)) return;
    this.#obeyed++;
    this.#recent.note(keyHash, version, access.timeMs);
  }

  #mayStay(reason: RemovalReason, keyHash: number, key: Buffer, idleMs: number): boolean {
    const { access, policy } = this.#enforcer;
    if (reason === 'no-room') {
      const isShort = this.#enforcer.usedBytes() > policy.maxMemoryBytes * SHORT_OF_MEMORY;
      return !isShort || idleMs * 2 < this.#oldestIdleMs;
    }
    if (idleMs >= 2 * this.#periodMs) return false;
    // The least frequently used keys are removed however recent they are.
    if (reason === 'idle' || policy.eviction !== 'lfu') return true;
    return (access.getFrequency(keyHash, key) ?? 0) >= OFTEN_USED;
  }

  statistics(): BoundsStatistics {
    const memoryBytes = this.#enforcer.access.memoryBytes();
    return { memoryBytes, removed: this.#removed, obeyed: this.#obeyed };
  }

  /** Another replica has served a read of this key. */
  usedElsewhere(key: Buffer, frequency: number): void {
    const { access } = this.#enforcer;
    const keyHash = computeKeyHash(key);
    if (access.touch(keyHash, key, frequency)) return;
    this.#wanted.note(keyHash, Number.MAX_SAFE_INTEGER, access.timeMs);
  }
}
