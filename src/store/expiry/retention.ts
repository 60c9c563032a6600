/**
 * Keeps one bucket within its bounds on one node: how long a key may be unused, how much memory the bucket may take, and which
 * keys are removed when it is full. Linearizable buckets remove the chosen keys through the log
 * (`src/replication/log/replica/writes/retention-maintenance.ts`); in eventual buckets the enforcer removes them itself.
 *
 * All memory that the engine has allocated for records, index and statistics counts against `maxMemoryBytes`, including unused
 * parts of slabs. The ledger, which holds records that are not written back yet, does not count and has a bound of its own.
 * The *overhead* (index, statistics, and holes that compaction cannot free) counts for at most half of the bound: it would fill a small
 * bucket, and no removal frees it.
 *
 * How the bound is enforced. Removing a record leaves a hole in its slab, which only records of that size can use. So 'used'
 * memory is the allocated memory less the holes that could be freed by compaction (as `compact` does), and removal
 * depends on 'used': it stops once enough is removed, not when the last slab is freed. It becomes known which holes cannot be
 * freed when there is nothing left to move.
 *
 * Invariants:
 * - nothing is removed while used memory is below the eviction threshold (`EVICTION_THRESHOLD`), a little under the bound;
 * - tombstones are not removed from eventual buckets: they still hide older records on other replicas.
 *
 * Difference from Redis, which does not reserve memory for its replicas' lag: here the caller has to reserve space for writes in
 * flight.
 */
import { invariant } from '../../base/errors.js';
import { type KeyMapping, SPREAD } from '../../base/key-mapping.js';
import type { EngineRecord } from '../../engine/record.js';
import { getIntactRecord } from '../../engine/repair/damage.js';
import {
  type AccessTracker,
  type AccessVisitor,
  DELETED_EXPIRY_MS,
  type Engine,
} from '../../engine/types.js';
import type { RetentionPolicy } from '../../keyspace/types.js';
import type { ExpirySearch } from './expiry-search.js';

const NOTHING = Buffer.alloc(0);
/** The eviction threshold: removal keeps used memory below this fraction of the bound. */
const EVICTION_THRESHOLD = 0.97;
/** Records are compacted when the allocated memory is above this fraction of the bound. */
const COMPACTION_THRESHOLD = 0.98;
/** Number of keys removed between two checks of the memory, in eventual buckets. */
const KEYS_PER_CHECK = 32;
/** A write that needs more than this share of the bound is large: keys are evicted for it only if that frees enough. */
const LARGE_SHARE = 1 / 64;
/** The overhead counts for at most this share of the bound. */
const MAX_OVERHEAD_SHARE = 1 / 2;
/** Size of the smallest record: it limits how many keys must be removed for a large one. */
export const MIN_RECORD_BYTES = 48;

/** Returns whether the policy sets any bound. */
export function isBounded(policy: RetentionPolicy | undefined): policy is RetentionPolicy {
  return policy !== undefined && (policy.maxIdleMs > 0 || policy.maxMemoryBytes > 0);
}

/** Returns whether a bucket with this policy removes records that no client has deleted. */
export function removesByItself({ maxIdleMs, maxMemoryBytes, eviction }: RetentionPolicy): boolean {
  return maxIdleMs > 0 || (maxMemoryBytes > 0 && eviction !== 'noeviction');
}

/** Returns whether a record with `dataBytes` of key and value is larger than the bucket's whole memory bound. */
export function exceedsBound(policy: RetentionPolicy | undefined, dataBytes: number): boolean {
  return policy !== undefined && policy.maxMemoryBytes > 0 && dataBytes > policy.maxMemoryBytes;
}

/** An engine that records when keys were used. */
type TrackedEngine = Engine & { readonly access: AccessTracker };

function isTracked(engine: Engine): engine is TrackedEngine {
  return engine.access !== undefined;
}

export interface RetentionEnforcerOptions {
  readonly engine: Engine;
  /** How keys map to slots. By default they are spread over all slots. */
  readonly keyMapping?: KeyMapping;
  readonly policy: RetentionPolicy;
  /**
   * Limits the enforcer to these slots, which get a separate eviction order with the number `order` (above 0). If absent, it covers
   * all slots of the engine.
   */
  readonly part?: { readonly order: number; readonly slots: Iterable<number> };
  /**
   * How `evict` and `removeIdle` remove a key, for an owner that keeps track of its keys; returns false when the key must stay.
   * By default keys are removed directly from the engine, except for tombstones.
   */
  readonly remove?: RemoveKey;
}

/** One deletion of garbage: `quoin.expire` with this key and version frees about `sizeBytes`. */
export interface GarbageSlice {
  readonly key: Buffer;
  readonly version: number;
  readonly sizeBytes: number;
}

/** The elements of a bucket's collections, which count against its bound. */
export interface ElementMemory {
  /** Returns the memory of the elements, excluding those of removed collections. */
  usedBytes(): number;
  /** Returns the part of `usedBytes` that holds no records. */
  overheadBytes(): number;
  /** Returns the memory of the elements that belong to the key with this stored value. */
  estimateElementBytes(stored: Buffer): number;
  /** The elements of removed collections that are not deleted yet. */
  readonly garbage: {
    readonly sizeBytes: number;
    slices(slots: ReadonlySet<number>): Iterable<GarbageSlice>;
  };
}

export type RemoveKey = (key: Buffer, version: number, expiresAtMs: number) => boolean;

/** Called for keys that `evict` and `removeIdle` have removed. */
export type RemovedVisitor = (key: Buffer, version: number) => void;

export class RetentionEnforcer {
  /** The owner may replace the policy at any time. */
  policy: RetentionPolicy;
  readonly access: AccessTracker;
  readonly keyMapping: KeyMapping;
  readonly #engine: TrackedEngine;
  readonly #order: number;
  readonly #remove: RemoveKey;
  /** Undefined if the bucket has no collections. */
  elements: ElementMemory | undefined;
  /** The search for the bucket's expired keys. Eventual buckets have none. */
  expiry: ExpirySearch | undefined;
  /** Unused bytes that compaction cannot free, as last observed. */
  #fixedFreeBytes = 0;

  /** Creates an enforcer, and makes the engine record when keys are used. Returns undefined for an engine that cannot do that. */
  static of(options: RetentionEnforcerOptions): RetentionEnforcer | undefined {
    const { engine, keyMapping = SPREAD, policy, part, remove } = options;
    if (!isTracked(engine)) return undefined;
    engine.access.track();
    if (part !== undefined) engine.access.separate(part.order, part.slots);
    return new RetentionEnforcer(
      engine,
      keyMapping,
      policy,
      part?.order ?? 0,
      remove ??
        ((key, _version, expiresAtMs) =>
          expiresAtMs !== DELETED_EXPIRY_MS && engine.remove(keyMapping.computeKeyHash(key), key)),
    );
  }

  private constructor(
    engine: TrackedEngine,
    keyMapping: KeyMapping,
    policy: RetentionPolicy,
    order: number,
    remove: RemoveKey,
  ) {
    this.#engine = engine;
    this.keyMapping = keyMapping;
    this.access = engine.access;
    this.policy = policy;
    this.#order = order;
    this.#remove = remove;
  }

  /** Number of keys in this enforcer's slots. */
  get keyCount(): number {
    return this.access.countInOrder(this.#order);
  }

  /** The fraction of the bucket's keys on this node that are in this enforcer's slots. */
  get share(): number {
    const { count } = this.access;
    return count === 0 ? 0 : this.keyCount / count;
  }

  /** Whether the enforcer evicts keys when memory is short. */
  get evicts(): boolean {
    return this.policy.maxMemoryBytes > 0 && this.policy.eviction !== 'noeviction';
  }

  /** Allocated bytes, except for those that `compact` would free. */
  usedBytes(): number {
    const free = this.access.freeBytes();
    // The observed value cannot exceed the current holes, so it shrinks when they are filled.
    if (free < this.#fixedFreeBytes) this.#fixedFreeBytes = free;
    const countedBytes = this.#countBytes(this.elements?.overheadBytes() ?? 0);
    return countedBytes - (free - this.#fixedFreeBytes) + (this.elements?.usedBytes() ?? 0);
  }

  /** Returns the allocated bytes, less the overhead that exceeds its share of the bound. */
  #countBytes(elementOverheadBytes = 0): number {
    const { maxMemoryBytes } = this.policy;
    const overheadBytes = this.access.overheadBytes() + this.#fixedFreeBytes + elementOverheadBytes;
    const exemptBytes = maxMemoryBytes === 0 ? 0 : overheadBytes - maxMemoryBytes * MAX_OVERHEAD_SHARE;
    return this.access.memoryBytes() - Math.max(0, Math.ceil(exemptBytes));
  }

  /** Returns the memory that removing a key frees. `dataBytes` is the size of its record. */
  getKeyBytes(key: Buffer, dataBytes: number): number {
    const ownBytes = this.access.recordBytes(dataBytes);
    if (this.elements === undefined) return ownBytes;
    return ownBytes + this.elements.estimateElementBytes(this.getRecord(key)?.value ?? NOTHING);
  }

  /** Returns how far used memory is above the eviction threshold. The result is negative while it is below. */
  excessBytes(): number {
    return this.usedBytes() - this.policy.maxMemoryBytes * EVICTION_THRESHOLD;
  }

  /** Returns whether keys must be removed, or writes rejected. */
  overBound(): boolean {
    return this.policy.maxMemoryBytes > 0 && this.excessBytes() > 0;
  }

  /** True when `growthBytes` more would exceed the bucket's bound. */
  exceedsWith(growthBytes: number): boolean {
    const { maxMemoryBytes } = this.policy;
    return maxMemoryBytes > 0 && this.usedBytes() + growthBytes > maxMemoryBytes;
  }

  /** Frees unused memory when there is too much of it, by moving up to `maxRecords` records. Cheap when there is none. */
  compact(maxRecords: number): void {
    if (!this.isCompactionDue) return;
    const free = this.access.freeBytes();
    if (this.access.compact(maxRecords) === 0) this.#fixedFreeBytes = free;
  }

  get isCompactionDue(): boolean {
    const { maxMemoryBytes } = this.policy;
    if (maxMemoryBytes === 0 || this.#countBytes() <= maxMemoryBytes * COMPACTION_THRESHOLD) return false;
    return this.access.freeBytes() > this.#fixedFreeBytes;
  }

  /** Returns whether a key that has been unused for `idleMs` counts as removed. */
  isIdleFor(idleMs: number): boolean {
    const { maxIdleMs } = this.policy;
    return maxIdleMs > 0 && idleMs >= maxIdleMs;
  }

  /** Returns whether this key has been unused for too long. */
  isIdle(keyHash: number, key: Buffer): boolean {
    if (this.policy.maxIdleMs === 0) return false;
    const idleMs = this.access.getIdleMs(keyHash, key);
    return idleMs !== undefined && this.isIdleFor(idleMs);
  }

  /** Returns the current version of a key, or 0 when it is absent. */
  getVersion(keyHash: number, key: Buffer): number {
    return this.#engine.getVersion(keyHash, key);
  }

  /** Returns the record of a key, even if it is expired or deleted. The access does not count as a use. */
  getRecord(key: Buffer): EngineRecord | undefined {
    return getIntactRecord(this.#engine, this.keyMapping.computeKeyHash(key), key);
  }

  /**
   * Returns whether eviction can free this number of bytes. For a small write the search is not worthwhile, and the result is
   * true. `isFixed` gets a key as a latin-1 string, and returns whether it must not be evicted.
   */
  canFree(bytes: number, isFixed?: (name: string) => boolean): boolean {
    if (bytes <= this.policy.maxMemoryBytes * LARGE_SHARE) return true;
    let freedBytes = 0;
    const add: AccessVisitor = (key, _version, expiresAtMs, _idleMs, dataBytes) => {
      if (expiresAtMs !== DELETED_EXPIRY_MS && isFixed?.(key.toString('latin1')) !== true)
        freedBytes += this.getKeyBytes(key, dataBytes);
      return freedBytes < bytes;
    };
    this.access.findIdle(this.#order, 0, Number.POSITIVE_INFINITY, add);
    return freedBytes >= bytes;
  }

  /** Keys that have been unused for too long, the least recently used first. */
  findIdle(maxKeys: number, visitor: AccessVisitor): void {
    if (this.policy.maxIdleMs > 0) this.access.findIdle(this.#order, this.policy.maxIdleMs, maxKeys, visitor);
  }

  /** Keys to evict, the coldest first; see `AccessTracker.coldest`. */
  coldest(maxKeys: number, restart: boolean, visitor: AccessVisitor): void {
    const { eviction } = this.policy;
    invariant(eviction !== 'noeviction', 'keys are evicted from a bucket without eviction');
    this.access.coldest(this.#order, eviction, maxKeys, restart, visitor);
  }

  // Eventual buckets

  /** Removes the coldest keys until `neededBytes` more fit, or `maxKeys` were examined. Returns false if they still do not fit. */
  evict(neededBytes: number, maxKeys: number, removed: RemovedVisitor): boolean {
    if (this.policy.maxMemoryBytes === 0) return true;
    let left = this.evicts ? maxKeys : 0;
    while (left > 0 && this.excessBytes() + neededBytes > 0) {
      const found = this.#collect((visitor) => this.coldest(Math.min(left, KEYS_PER_CHECK), true, visitor));
      if (found.length === 0) break;
      left -= found.length;
      for (const candidate of found) {
        if (this.excessBytes() + neededBytes <= 0) break;
        this.#removeUnlessKept(candidate, removed);
      }
    }
    return !this.exceedsWith(neededBytes);
  }

  /** Removes up to `maxKeys` keys that have been unused for too long. */
  removeIdle(maxKeys: number, removed: RemovedVisitor): void {
    const found = this.#collect((visitor) => this.findIdle(maxKeys, visitor));
    for (const candidate of found) this.#removeUnlessKept(candidate, removed);
  }

  #collect(search: (visitor: AccessVisitor) => void): Candidate[] {
    const found: Candidate[] = [];
    search((key, version, expiresAtMs) => {
      found.push({ key, version, expiresAtMs });
      return true;
    });
    return found;
  }

  #removeUnlessKept({ key, version, expiresAtMs }: Candidate, removed: RemovedVisitor): void {
    if (this.#remove(key, version, expiresAtMs)) removed(key, version);
    // A record that stays until it is purged must not block the next search.
    else this.access.touch(this.keyMapping.computeKeyHash(key), key);
  }
}

interface Candidate {
  readonly key: Buffer;
  readonly version: number;
  readonly expiresAtMs: number;
}
