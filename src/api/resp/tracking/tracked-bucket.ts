/**
 * A bucket whose keys are cached by clients (CLIENT TRACKING). One watch on all its keys, including those that other nodes lead,
 * reports which have changed.
 *
 * Invariant: a key that a client has read since its last invalidation has not changed, as far as the watch knows. When that
 * cannot be guaranteed, because the watch must restart or this node is cut off from the others, the clients' whole caches are
 * invalidated.
 */
import { LIMITS } from '../../../base/limits.js';
import type { KeyChangeRecord } from '../../../keyspace/change.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import type { Watch, WatchEvent } from '../../../services/watch/watch.js';
import { TrackedKeys } from './tracked-keys.js';

/** All caches are invalidated when the other nodes have not confirmed for this long that the watch is up to date. */
const PARTITION_TIMEOUT_MS = 2000;

/** A client that caches keys. Keys are latin-1 strings here. */
export interface CachingClient {
  /** Invalidates these keys, or the client's whole cache if `keys` is undefined. */
  invalidate(keys: readonly string[] | undefined): void;
  /** Returns whether the client wants invalidations for this key even if it has not read it (BCAST). */
  listensTo(key: string): boolean;
  /** Returns whether the change is one of the client's own writes (NOLOOP). Each write is matched only once. */
  recognizes(bucketId: number, key: string, change: KeyChangeRecord): boolean;
}

export class TrackedBucket {
  /** Resolves when the watch has begun, or has ended. */
  readonly started: Promise<void>;
  /** Whether the watch has failed, for example because the bucket was dropped. */
  hasFailed = false;
  /** The BCAST clients, which get invalidations for all keys with their prefixes. */
  readonly listeners = new Set<CachingClient>();
  readonly #keys = new TrackedKeys<CachingClient>();
  /** Clients that have read a key since the last full invalidation. */
  readonly #readers = new Set<CachingClient>();
  readonly #node: NodeServer;
  readonly #bucket: BucketDescription;
  #watch: Watch;
  #markStarted: () => void = () => {};
  #isTaking = false;
  #requestedAtMs = performance.now();

  /** Throws when the bucket cannot be watched. */
  constructor(node: NodeServer, bucket: BucketDescription) {
    this.#node = node;
    this.#bucket = bucket;
    this.started = new Promise((resolve) => {
      this.#markStarted = resolve;
    });
    this.#watch = this.#open();
  }

  #open(): Watch {
    const watch = this.#node.data.watch(this.#bucket, Buffer.alloc(0), undefined, () => {
      if (this.#isTaking) return;
      this.#isTaking = true;
      queueMicrotask(() => this.#take());
    });
    watch.ignoreValues();
    return watch;
  }

  get keyCount(): number {
    return this.#keys.size;
  }

  /** Tracks a key that the client is about to read. Above the memory limit, the oldest keys are invalidated. */
  add(key: string, client: CachingClient): void {
    this.#keys.add(key, client);
    this.#readers.add(client);
    for (let oldest = this.#surplus; oldest !== undefined; oldest = this.#surplus)
      for (const reader of this.#keys.take(oldest)) reader.invalidate([oldest]);
  }

  get #surplus(): string | undefined {
    return this.#keys.surplus(LIMITS.maxTrackedKeyBytes);
  }

  /** Returns whether the client had the key. */
  remove(key: string, client: CachingClient): boolean {
    return this.#keys.remove(key, client);
  }

  /** Removes a client that has disconnected. It stays listed under its keys until they change. */
  leave(client: CachingClient): void {
    this.#readers.delete(client);
    this.listeners.delete(client);
  }

  #take(): void {
    const held = this.#node.data.channels.mapBarrier.wait();
    if (held !== undefined) {
      void held.then(() => this.#take());
      return;
    }
    this.#isTaking = false;
    let events: readonly WatchEvent[];
    try {
      events = this.#watch.take();
    } catch {
      // The bucket was dropped, or the node stops.
      this.hasFailed = true;
      this.#invalidateAll();
      this.#markStarted();
      return;
    }
    for (const event of events) {
      if (event.kind === 'begun') {
        // Keys that were read before the watch began may have changed unnoticed.
        this.#invalidateAll();
        this.#markStarted();
      } else if (event.kind === 'reset') {
        this.#invalidateAll();
        // The snapshot that follows a reset is of no use here, so start a new watch.
        this.#watch.close();
        this.#watch = this.#open();
        return;
      } else this.#changed(event);
    }
  }

  #changed({ changes }: WatchEvent): void {
    const keysByClient = new Map<CachingClient, string[]>();
    const notify = (client: CachingClient, key: string): void => {
      const keys = keysByClient.get(client);
      if (keys === undefined) keysByClient.set(client, [key]);
      else keys.push(key);
    };
    for (const change of changes) {
      const key = change.key.toString('latin1');
      for (const client of this.#keys.take(key))
        if (client.recognizes(this.#bucket.id, key, change)) this.#keys.add(key, client);
        else notify(client, key);
      for (const client of this.listeners)
        if (client.listensTo(key) && !client.recognizes(this.#bucket.id, key, change)) notify(client, key);
    }
    for (const [client, keys] of keysByClient) client.invalidate(keys);
  }

  /** Called every second, with the time of `performance.now`. */
  tick(nowMs: number): void {
    if (!this.#watch.isSynced && nowMs - this.#requestedAtMs < PARTITION_TIMEOUT_MS) return;
    if (!this.#watch.isSynced) this.#invalidateAll();
    this.#requestedAtMs = nowMs;
    this.#watch.startSync();
  }

  #invalidateAll(): void {
    const clients = new Set([...this.#readers, ...this.listeners]);
    this.#keys.clear();
    this.#readers.clear();
    for (const client of clients) client.invalidate(undefined);
  }

  close(): void {
    this.#watch.close();
    this.#markStarted();
  }
}
