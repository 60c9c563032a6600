/**
 * Keeps one bucket within its bounds on one node: how long a key may be unused, how much memory the bucket may take, and which
 * keys are removed when it is full. Linearizable buckets remove the chosen keys through the log
 * (`src/replication/log/retention-upkeep.ts`); in eventual buckets the keeper removes them itself.
 *
 * All memory that the engine has allocated for records, index and statistics counts against `maxMemoryBytes`, including unused
 * parts of slabs. The ledger, which holds records that are not written back yet, does not count and has a bound of its own.
 *
 * How the bound is enforced. Removing a record leaves a hole in its slab, which only records of that size can use. So 'used'
 * memory is the allocated memory less the holes that could be freed by moving records together (as `tidy` does), and removal
 * depends on 'used': it stops once enough is removed, not when the last slab is freed. It becomes known which holes cannot be
 * freed when there is nothing left to move.
 *
 * Invariants:
 * - nothing is removed while used memory is below the line, a little under the bound;
 * - marks of deleted keys are not removed from eventual buckets: they still hide older records on other replicas.
 *
 * Departure: Redis does not reserve memory for its replicas' lag; here the caller has to ask for room for writes in flight.
 */
import { invariant } from '../base/errors.js';
import { type KeyPlaces, SPREAD } from '../base/key-places.js';
import { wholeRecord } from '../engine/damage.js';
import {
  type AccessTracker,
  type AccessVisitor,
  DELETED_EXPIRY_MS,
  type Engine,
  type EngineRecord,
} from '../engine/types.js';
import type { RetentionPolicy } from './types.js';

const NOTHING = Buffer.alloc(0);
/** Removal keeps used memory below this share of the bound. */
const LINE = 0.97;
/** Records are moved together when the allocated memory is above this share. */
const TIDY_LINE = 0.98;
/** Number of keys removed between two checks of the memory, in eventual buckets. */
const KEYS_PER_LOOK = 32;
/** A write that needs more than this share of the bound is large: keys are evicted for it only if that frees enough. */
const LARGE_SHARE = 1 / 64;
/** Size of the smallest record: it limits how many keys must be removed for a large one. */
export const LEAST_RECORD_BYTES = 48;

/** Does the policy set any bound? */
export function isBounded(policy: RetentionPolicy | undefined): policy is RetentionPolicy {
  return policy !== undefined && (policy.maxIdleMs > 0 || policy.maxMemoryBytes > 0);
}

/** Does a bucket with this policy remove records that no client has deleted? */
export function removesByItself({ maxIdleMs, maxMemoryBytes, eviction }: RetentionPolicy): boolean {
  return maxIdleMs > 0 || (maxMemoryBytes > 0 && eviction !== 'noeviction');
}

/** Is a record with `dataBytes` of key and value larger than the whole bucket may be? */
export function exceedsBound(policy: RetentionPolicy | undefined, dataBytes: number): boolean {
  return policy !== undefined && policy.maxMemoryBytes > 0 && dataBytes > policy.maxMemoryBytes;
}

/** An engine that records when keys were used. */
type TrackedEngine = Engine & { readonly access: AccessTracker };

function isTracked(engine: Engine): engine is TrackedEngine {
  return engine.access !== undefined;
}

export interface RetentionKeeperOptions {
  readonly engine: Engine;
  /** Default: the keys are spread. */
  readonly places?: KeyPlaces;
  readonly policy: RetentionPolicy;
  /** Limits the keeper to these slots, in an order of their own with this number (above 0); absent: all slots of the engine. */
  readonly part?: { readonly order: number; readonly slots: Iterable<number> };
  /**
   * How `evict` and `removeIdle` remove a key, for an owner that keeps track of its keys; returns false when the key must stay.
   * Absent: directly from the engine, except for marks of deleted keys.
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
  /** Without those of removed collections. */
  usedBytes(): number;
  /** Memory of the elements that go with a key. */
  bytesUnder(stored: Buffer): number;
  /** The elements of removed collections that are not deleted yet. */
  readonly garbage: {
    readonly sizeBytes: number;
    slices(slots: ReadonlySet<number>): Iterable<GarbageSlice>;
  };
}

export type RemoveKey = (key: Buffer, version: number, expiresAtMs: number) => boolean;

/** Called for keys that `evict` and `removeIdle` have removed. */
export type RemovedVisitor = (key: Buffer, version: number) => void;

export class RetentionKeeper {
  /** May change at any time. */
  policy: RetentionPolicy;
  readonly access: AccessTracker;
  readonly places: KeyPlaces;
  readonly #engine: TrackedEngine;
  readonly #order: number;
  readonly #remove: RemoveKey;
  /** Undefined: there are no collections. */
  elements: ElementMemory | undefined;
  /** Unused bytes that cannot be freed by moving records together, as last observed. */
  #fixedFreeBytes = 0;

  /** Undefined for an engine that does not record when keys were used. Otherwise the engine begins to record it now. */
  static of(options: RetentionKeeperOptions): RetentionKeeper | undefined {
    const { engine, places = SPREAD, policy, part, remove } = options;
    if (!isTracked(engine)) return undefined;
    engine.access.track();
    if (part !== undefined) engine.access.separate(part.order, part.slots);
    return new RetentionKeeper(
      engine,
      places,
      policy,
      part?.order ?? 0,
      remove ??
        ((key, _version, expiresAtMs) =>
          expiresAtMs !== DELETED_EXPIRY_MS && engine.remove(places.tokenOf(key), key)),
    );
  }

  private constructor(
    engine: TrackedEngine,
    places: KeyPlaces,
    policy: RetentionPolicy,
    order: number,
    remove: RemoveKey,
  ) {
    this.#engine = engine;
    this.places = places;
    this.access = engine.access;
    this.policy = policy;
    this.#order = order;
    this.#remove = remove;
  }

  /** Number of keys in this keeper's slots. */
  get keyCount(): number {
    return this.access.countOf(this.#order);
  }

  /** The fraction of the bucket's keys on this node that are in this keeper's slots. */
  get share(): number {
    const { count } = this.access;
    return count === 0 ? 0 : this.keyCount / count;
  }

  /** Does it remove keys when memory is short? */
  get evicts(): boolean {
    return this.policy.maxMemoryBytes > 0 && this.policy.eviction !== 'noeviction';
  }

  /** Allocated bytes, except for those that `tidy` would free. */
  usedBytes(): number {
    const free = this.access.freeBytes();
    // The observed value belongs to these holes: when they are filled it shrinks.
    if (free < this.#fixedFreeBytes) this.#fixedFreeBytes = free;
    return this.access.memoryBytes() - (free - this.#fixedFreeBytes) + (this.elements?.usedBytes() ?? 0);
  }

  /** Memory that is free when a key is removed; `dataBytes`: of its record. */
  bytesOf(key: Buffer, dataBytes: number): number {
    const ownBytes = this.access.recordBytes(dataBytes);
    if (this.elements === undefined) return ownBytes;
    return ownBytes + this.elements.bytesUnder(this.recordOf(key)?.value ?? NOTHING);
  }

  /** How far used memory is above the line at which removal begins; negative: there is room. */
  excessBytes(): number {
    return this.usedBytes() - this.policy.maxMemoryBytes * LINE;
  }

  /** True when keys must be removed, or writes refused. */
  overBound(): boolean {
    return this.policy.maxMemoryBytes > 0 && this.excessBytes() > 0;
  }

  /** True when `growthBytes` more would exceed the bucket's bound. */
  exceedsWith(growthBytes: number): boolean {
    const { maxMemoryBytes } = this.policy;
    return maxMemoryBytes > 0 && this.usedBytes() + growthBytes > maxMemoryBytes;
  }

  /** Frees unused memory when there is too much of it, by moving up to `maxRecords` records. Cheap when there is none. */
  tidy(maxRecords: number): void {
    const { maxMemoryBytes } = this.policy;
    if (maxMemoryBytes === 0 || this.access.memoryBytes() <= maxMemoryBytes * TIDY_LINE) return;
    const free = this.access.freeBytes();
    if (free <= this.#fixedFreeBytes) return;
    if (this.access.compact(maxRecords) === 0) this.#fixedFreeBytes = free;
  }

  /** Is a key that has not been used for `idleMs` considered removed? */
  isIdleFor(idleMs: number): boolean {
    const { maxIdleMs } = this.policy;
    return maxIdleMs > 0 && idleMs >= maxIdleMs;
  }

  /** Has this key been unused for too long? */
  isIdle(token: number, key: Buffer): boolean {
    if (this.policy.maxIdleMs === 0) return false;
    const idleMs = this.access.idleMsOf(token, key);
    return idleMs !== undefined && this.isIdleFor(idleMs);
  }

  /** The present version of a key, 0 when it is absent. */
  versionOf(token: number, key: Buffer): number {
    return this.#engine.versionOf(token, key);
  }

  /** The record under a key, dead or alive; the access does not count as a use. */
  recordOf(key: Buffer): EngineRecord | undefined {
    return wholeRecord(this.#engine, this.places.tokenOf(key), key);
  }

  /**
   * Can eviction free this number of bytes? For a small write the search is not worthwhile. `isFixed`: this key, as a latin-1
   * string, does not count.
   */
  canFree(bytes: number, isFixed?: (name: string) => boolean): boolean {
    if (bytes <= this.policy.maxMemoryBytes * LARGE_SHARE) return true;
    let freedBytes = 0;
    const add: AccessVisitor = (key, _version, expiresAtMs, _idleMs, dataBytes) => {
      if (expiresAtMs !== DELETED_EXPIRY_MS && isFixed?.(key.toString('latin1')) !== true)
        freedBytes += this.bytesOf(key, dataBytes);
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

  /**
   * Removes the coldest keys until there is room for `neededBytes` more, or `maxKeys` were examined; returns false when there is
   * not enough room then.
   */
  evict(neededBytes: number, maxKeys: number, removed: RemovedVisitor): boolean {
    if (this.policy.maxMemoryBytes === 0) return true;
    let left = this.evicts ? maxKeys : 0;
    while (left > 0 && this.excessBytes() + neededBytes > 0) {
      const found = this.#gather((visitor) => this.coldest(Math.min(left, KEYS_PER_LOOK), true, visitor));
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
    const found = this.#gather((visitor) => this.findIdle(maxKeys, visitor));
    for (const candidate of found) this.#removeUnlessKept(candidate, removed);
  }

  #gather(search: (visitor: AccessVisitor) => void): Candidate[] {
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
    else this.access.touch(this.places.tokenOf(key), key);
  }
}

interface Candidate {
  readonly key: Buffer;
  readonly version: number;
  readonly expiresAtMs: number;
}
