/** Client-side caching for all clients of one Redis-protocol server. */

import { LIMITS } from '../../../base/limits.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import type { AccessControl } from '../../auth/access-control.js';
import { type CachingClient, TrackedBucket } from './tracked-bucket.js';

const TICK_MS = 1000;

export class Tracking {
  readonly access: Pick<AccessControl, 'follow'>;
  readonly #node: NodeServer;
  readonly #clients = new Set<CachingClient>();
  readonly #buckets = new Map<number, TrackedBucket>();
  #timer: NodeJS.Timeout | undefined;

  constructor(node: NodeServer, access: Pick<AccessControl, 'follow'>) {
    this.access = access;
    this.#node = node;
  }

  get clientCount(): number {
    return this.#clients.size;
  }

  get keyCount(): number {
    let count = 0;
    for (const bucket of this.#buckets.values()) count += bucket.keyCount;
    return count;
  }

  enter(client: CachingClient): void {
    this.#clients.add(client);
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
  }

  leave(client: CachingClient): void {
    this.#clients.delete(client);
    for (const bucket of this.#buckets.values()) bucket.leave(client);
    if (this.#clients.size === 0) this.close();
  }

  bucketById(id: number): TrackedBucket | undefined {
    return this.#buckets.get(id);
  }

  /** Throws when the bucket cannot be watched. */
  follow(bucket: BucketDescription): TrackedBucket {
    const known = this.#buckets.get(bucket.id);
    if (known?.hasFailed === false) return known;
    const tracked = new TrackedBucket(this.#node, bucket);
    for (const client of known?.listeners ?? []) tracked.listeners.add(client);
    this.#buckets.set(bucket.id, tracked);
    return tracked;
  }

  /**
   * Tracks a key that the client is about to read. All buckets share one memory limit, above which the largest loses its oldest
   * keys. Throws when the bucket cannot be watched.
   */
  track(bucket: BucketDescription, key: string, client: CachingClient): void {
    let largest = this.follow(bucket);
    largest.add(key, client);
    let excessBytes = -LIMITS.maxTrackedKeyBytes;
    for (const tracked of this.#buckets.values()) {
      excessBytes += tracked.sizeBytes;
      if (tracked.sizeBytes > largest.sizeBytes) largest = tracked;
    }
    if (excessBytes > 0) largest.shrinkTo(Math.max(0, largest.sizeBytes - excessBytes));
  }

  #tick(): void {
    const nowMs = performance.now();
    for (const bucket of this.#buckets.values()) bucket.tick(nowMs);
  }

  /** Ends all watches. */
  close(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    for (const bucket of this.#buckets.values()) bucket.close();
    this.#buckets.clear();
  }
}
