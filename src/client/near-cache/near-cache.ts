/**
 * Caches what an application has read from one bucket, as long as it is known to be current. All of a client's handles on the
 * bucket that use a near cache share it.
 *
 * The cluster reports which keys have changed (`follower.ts`), and so confirms that all others have not. An invalidation can
 * arrive while a read of the key is still in flight, so reads in flight are tracked: an outdated result is returned to the
 * application but not cached. Likewise, keys that the application itself is writing are read from the cluster until the write's
 * outcome is known.
 *
 * Invariants:
 * - no result misses a write that was acknowledged longer ago than the caller's staleness bound, or any earlier write made
 *   through this cache;
 * - a key never goes back from a newer version to an older one.
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Entry } from '../bucket/bucket.js';
import type { InvalidationBatch } from './changed-keys.js';
import { NearEntries, type NearEntry } from './entries.js';

/**
 * How long a key is not cached after a write with an unknown outcome. Nodes abandon a request much sooner; a write that is
 * applied even later is noticed like those of other clients.
 */
const INDETERMINATE_MS = 3 * LIMITS.requestTimeoutMs;
const NEVER = Number.POSITIVE_INFINITY;

/** A read that is in flight. */
interface PendingRead {
  /** The lowest version that may be cached. It is raised when the key changes during the read. */
  minVersion: number;
  /** Whether another read has found the key absent meanwhile, so that a value from this one may be older. */
  wasSeenAbsent: boolean;
}

export class NearCache {
  /** The time of the last lookup, on the clock of `performance.now`. */
  usedAtMs = 0;
  readonly #entries: NearEntries;
  /** The cache reflects every write that was acknowledged before this time. */
  #validAsOfMs = Number.NEGATIVE_INFINITY;
  /** Whether invalidations are being received. Nothing can be cached without them. */
  #isFollowing = false;
  readonly #reading = new Map<string, Set<PendingRead>>();
  /** Number of writes in flight, by key. */
  readonly #writing = new Map<string, number>();
  /** Keys whose last write may still be applied, mapped to the time from which they may be cached again; oldest first. */
  readonly #indeterminate = new Map<string, number>();

  constructor(maxBytes: number) {
    this.#entries = new NearEntries(maxBytes);
  }

  /** Returns undefined on a cache miss, or if the cache is too stale. */
  find(name: string, maxStalenessMs: number): NearEntry | undefined {
    const nowMs = performance.now();
    this.usedAtMs = nowMs;
    if (nowMs - this.#validAsOfMs >= maxStalenessMs) return undefined;
    const entry = this.#entries.get(name);
    if (entry === undefined || entry.expiresAtMs <= nowMs) return undefined;
    entry.isUsed = true;
    return entry;
  }

  /** The time since the cache was last known to be current. */
  get stalenessMs(): number {
    return performance.now() - this.#validAsOfMs;
  }

  /** Reads from the cluster, and caches the result if that is safe. */
  async read(name: string, fetchEntry: () => Promise<Entry | undefined>): Promise<Entry | undefined> {
    const mayCache = this.#isFollowing && !this.#writing.has(name) && !this.#indeterminate.has(name);
    const reading: PendingRead = { minVersion: mayCache ? 0 : NEVER, wasSeenAbsent: false };
    const all = this.#reading.get(name) ?? new Set();
    this.#reading.set(name, all.add(reading));
    try {
      const entry = await fetchEntry();
      const mayBeOutdated =
        (entry?.version ?? 0) < reading.minVersion || (entry !== undefined && reading.wasSeenAbsent);
      if (mayBeOutdated) this.#dropOlderThan(name, entry);
      else this.#keep(name, entry);
      return entry;
    } finally {
      all.delete(reading);
      if (all.size === 0) this.#reading.delete(name);
    }
  }

  /** A result that is not cached may still be newer than one that is, because a later read can overtake a slow one. */
  #dropOlderThan(name: string, entry: Entry | undefined): void {
    if (entry !== undefined) {
      this.#drop(name, entry.version);
      return;
    }
    if (this.#entries.get(name)?.value !== undefined) this.#entries.delete(name);
    for (const reading of this.#reading.get(name) ?? []) reading.wasSeenAbsent = true;
  }

  #keep(name: string, entry: Entry | undefined): void {
    const known = this.#entries.get(name);
    const version = entry?.version ?? 0;
    // Two reads can complete in a different order than they were executed.
    if (known !== undefined && known.version > version && version > 0) return;
    if (known !== undefined && (known.version === 0) !== (version === 0)) {
      // One read found the key and the other did not, and their order is unknown. Drop the key, and invalidate the reads in
      // flight too.
      this.#drop(name, NEVER);
      return;
    }
    const expiresAt = entry?.expiresAt;
    const expiresInMs = expiresAt === undefined ? NEVER : expiresAt.getTime() - Date.now();
    this.#entries.set({
      name,
      value: entry && ownCopy(entry.value),
      version,
      expiresAt,
      expiresAtMs: performance.now() + expiresInMs,
      isUsed: false,
    });
  }

  /** Runs a write of these keys. */
  async write<Result>(names: readonly string[], work: () => Promise<Result>): Promise<Result> {
    for (const name of names) {
      this.#writing.set(name, (this.#writing.get(name) ?? 0) + 1);
      this.#drop(name, NEVER);
    }
    let isIndeterminate = false;
    try {
      return await work();
    } catch (error) {
      isIndeterminate = !(error instanceof QuoinError && error.definite);
      throw error;
    } finally {
      for (const name of names) this.#written(name, isIndeterminate);
    }
  }

  #written(name: string, isIndeterminate: boolean): void {
    const left = this.#writing.get(name)! - 1;
    if (left === 0) this.#writing.delete(name);
    else this.#writing.set(name, left);
    if (!isIndeterminate) return;
    this.#indeterminate.delete(name);
    this.#indeterminate.set(name, performance.now() + INDETERMINATE_MS);
  }

  /** Applies the response to a changed-keys request that was sent at `sentAtMs`. */
  take({ keys, isComplete, isReset }: InvalidationBatch, sentAtMs: number): void {
    if (isReset) {
      this.clear();
      return;
    }
    for (const { key, version } of keys) this.#drop(key.toString('latin1'), version);
    this.#isFollowing = true;
    if (isComplete) this.#validAsOfMs = sentAtMs;
    for (const [name, untilMs] of this.#indeterminate) {
      if (untilMs > sentAtMs) break;
      this.#indeterminate.delete(name);
    }
  }

  /** Forgets what is older than this version of the key. */
  #drop(name: string, version: number): void {
    const entry = this.#entries.get(name);
    if (entry !== undefined && entry.version < version) this.#entries.delete(name);
    for (const reading of this.#reading.get(name) ?? [])
      reading.minVersion = Math.max(reading.minVersion, version);
  }

  clear(): void {
    this.#entries.clear();
    for (const readings of this.#reading.values()) for (const reading of readings) reading.minVersion = NEVER;
    this.#isFollowing = false;
    this.#validAsOfMs = Number.NEGATIVE_INFINITY;
  }
}

/** Copies the bytes into their own allocation, so that they do not keep a larger buffer in memory. */
function ownCopy(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}
