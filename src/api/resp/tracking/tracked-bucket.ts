/**
 * A bucket whose keys are cached by clients (CLIENT TRACKING). One watch on all its keys, including those that other nodes lead,
 * reports which have changed.
 *
 * Invariant: a key that a client has read since its last invalidation has not changed, as far as the watch knows. When that
 * cannot be guaranteed, because the watch must restart or this node is cut off from the others, all keys are invalidated.
 */
import type { KeyChangeRecord } from '../../../keyspace/change.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import type { Watch, WatchEvent } from '../../../services/watch/watch.js';
import { TrackedKeys } from './tracked-keys.js';

/** All caches are invalidated when the other nodes have not confirmed for this long that the watch is up to date. */
const PARTITION_TIMEOUT_MS = 2000;
/** A bucket can have a million tracked keys, and other requests must not wait until all of them are invalidated. */
const KEYS_PER_ITERATION = 1000;

/** A client that caches keys. Keys are latin-1 strings here. */
export interface CachingClient {
  /** Invalidates these keys, or the client's whole cache if `keys` is undefined. */
  invalidate(keys: readonly string[] | undefined): void;
  /** Returns whether the client wants invalidations for this key even if it has not read it (BCAST). */
  listensTo(key: string): boolean;
  /** Returns whether the change is one of the client's own writes (NOLOOP). Each write is matched only once. */
  recognizes(bucketId: number, key: string, change: KeyChangeRecord): boolean;
}

/** Collects keys, so that each client gets one message. */
class Invalidations {
  readonly #keysByClient = new Map<CachingClient, string[]>();

  add(client: CachingClient, key: string): void {
    const keys = this.#keysByClient.get(client);
    if (keys === undefined) this.#keysByClient.set(client, [key]);
    else keys.push(key);
  }

  send(): void {
    for (const [client, keys] of this.#keysByClient) client.invalidate(keys);
  }
}

export class TrackedBucket {
  /** Resolves when the watch has begun, or has ended. */
  readonly started: Promise<void>;
  /** Whether the watch has failed, for example because the bucket was dropped. */
  hasFailed = false;
  /** The BCAST clients, which get invalidations for all keys with their prefixes. */
  readonly listeners = new Set<CachingClient>();
  readonly #keys = new TrackedKeys<CachingClient>();
  /** How many of the oldest keys may have changed unnoticed, and are yet to be invalidated. */
  #suspectKeys = 0;
  #nextPortion: NodeJS.Immediate | undefined;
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

  get sizeBytes(): number {
    return this.#keys.sizeBytes;
  }

  add(key: string, client: CachingClient): void {
    this.#keys.add(key, client);
  }

  /** Invalidates the oldest keys until at most `maxBytes` are left. */
  shrinkTo(maxBytes: number): void {
    const keys = this.#keys;
    for (let oldest = keys.surplus(maxBytes); oldest !== undefined; oldest = keys.surplus(maxBytes))
      for (const reader of keys.take(oldest)) reader.invalidate([oldest]);
  }

  has(key: string, client: CachingClient): boolean {
    return this.#keys.has(key, client);
  }

  /** Returns whether the client had the key. */
  remove(key: string, client: CachingClient): boolean {
    return this.#keys.remove(key, client);
  }

  /** Removes a client that has disconnected. It stays listed under its keys until they change. */
  leave(client: CachingClient): void {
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
    const invalidations = new Invalidations();
    for (const change of changes) {
      const key = change.key.toString('latin1');
      for (const client of this.#keys.take(key))
        if (client.recognizes(this.#bucket.id, key, change)) this.#keys.add(key, client);
        else invalidations.add(client, key);
      for (const client of this.listeners)
        if (client.listensTo(key) && !client.recognizes(this.#bucket.id, key, change))
          invalidations.add(client, key);
    }
    invalidations.send();
  }

  /** Called every second, with the time of `performance.now`. */
  tick(nowMs: number): void {
    if (!this.#watch.isSynced && nowMs - this.#requestedAtMs < PARTITION_TIMEOUT_MS) return;
    if (!this.#watch.isSynced) this.#invalidateAll();
    this.#requestedAtMs = nowMs;
    this.#watch.startSync();
  }

  /**
   * Names each key to the clients that have read it. A null message would be shorter, but node-redis does not apply it to replies
   * that it is still processing, and would keep their values forever.
   */
  #invalidateAll(): void {
    for (const client of this.listeners) client.invalidate(undefined);
    this.#suspectKeys = this.#keys.size;
    this.#invalidatePortion();
  }

  #invalidatePortion(): void {
    const invalidations = new Invalidations();
    const count = Math.min(this.#suspectKeys, KEYS_PER_ITERATION);
    for (let taken = 0; taken < count; taken++) {
      const oldest = this.#keys.surplus(0);
      if (oldest === undefined) break;
      for (const client of this.#keys.take(oldest)) invalidations.add(client, oldest);
    }
    this.#suspectKeys -= count;
    clearImmediate(this.#nextPortion);
    if (this.#suspectKeys > 0) this.#nextPortion = setImmediate(() => this.#invalidatePortion());
    invalidations.send();
  }

  close(): void {
    clearImmediate(this.#nextPortion);
    this.#watch.close();
    this.#markStarted();
  }
}
