/**
 * A bucket whose keys are cached by clients (CLIENT TRACKING). One watch on all its keys, including those that other nodes lead,
 * reports which have changed.
 *
 * Invariant: a key that a client has read since its last invalidation has not changed, as far as the watch knows. When that
 * cannot be guaranteed, because the watch must restart or this node is cut off from the others, the clients' whole caches are
 * invalidated.
 */
import { LIMITS } from '../../../base/limits.js';
import type { NodeServer } from '../../../server/types.js';
import type { Watch, WatchEvent } from '../../../server/watches/watch.js';
import type { Change } from '../../../store/change.js';
import type { BucketDescription } from '../../../store/types.js';
import { TrackedKeys } from './tracked-keys.js';

/** All caches are invalidated when the other nodes have not confirmed for this long that the watch is up to date. */
const CUT_MS = 2000;

/** A client that caches keys. Keys are latin-1 strings here. */
export interface KeyHolder {
  /** Invalidates these keys, or the client's whole cache if `keys` is undefined. */
  forget(keys: readonly string[] | undefined): void;
  /** Returns whether the client wants invalidations for this key even if it has not read it (BCAST). */
  listensTo(key: string): boolean;
  /** Returns whether the change is one of the client's own writes (NOLOOP). Each write is matched only once. */
  recognizes(bucketId: number, key: string, change: Change): boolean;
}

export class TrackedBucket {
  /** Resolves when the watch has begun, or has ended. */
  readonly begun: Promise<void>;
  /** Whether the watch has failed, for example because the bucket was dropped. */
  isOver = false;
  /** The BCAST clients, which get invalidations for all keys with their prefixes. */
  readonly listeners = new Set<KeyHolder>();
  readonly #keys = new TrackedKeys<KeyHolder>();
  /** Clients that have read a key since the last full invalidation. */
  readonly #readers = new Set<KeyHolder>();
  readonly #node: NodeServer;
  readonly #bucket: BucketDescription;
  #watch: Watch;
  #markBegun: () => void = () => {};
  #isTaking = false;
  #askedAtMs = performance.now();

  /** Throws when the bucket cannot be watched. */
  constructor(node: NodeServer, bucket: BucketDescription) {
    this.#node = node;
    this.#bucket = bucket;
    this.begun = new Promise((resolve) => {
      this.#markBegun = resolve;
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
  add(key: string, client: KeyHolder): void {
    this.#keys.add(key, client);
    this.#readers.add(client);
    for (let oldest = this.#surplus; oldest !== undefined; oldest = this.#surplus)
      for (const reader of this.#keys.take(oldest)) reader.forget([oldest]);
  }

  get #surplus(): string | undefined {
    return this.#keys.surplus(LIMITS.maxTrackedKeyBytes);
  }

  /** Returns whether the client had the key. */
  remove(key: string, client: KeyHolder): boolean {
    return this.#keys.remove(key, client);
  }

  /** Removes a client that has disconnected. It stays listed under its keys until they change. */
  leave(client: KeyHolder): void {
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
      this.isOver = true;
      this.#forgetAll();
      this.#markBegun();
      return;
    }
    for (const event of events) {
      if (event.kind === 'begun') {
        // Keys that were read before the watch began may have changed unnoticed.
        this.#forgetAll();
        this.#markBegun();
      } else if (event.kind === 'reset') {
        this.#forgetAll();
        // The snapshot that follows a reset is of no use here, so start a new watch.
        this.#watch.close();
        this.#watch = this.#open();
        return;
      } else this.#changed(event);
    }
  }

  #changed({ changes }: WatchEvent): void {
    const told = new Map<KeyHolder, string[]>();
    const tell = (client: KeyHolder, key: string): void => {
      const keys = told.get(client);
      if (keys === undefined) told.set(client, [key]);
      else keys.push(key);
    };
    for (const change of changes) {
      const key = change.key.toString('latin1');
      for (const client of this.#keys.take(key))
        if (client.recognizes(this.#bucket.id, key, change)) this.#keys.add(key, client);
        else tell(client, key);
      for (const client of this.listeners)
        if (client.listensTo(key) && !client.recognizes(this.#bucket.id, key, change)) tell(client, key);
    }
    for (const [client, keys] of told) client.forget(keys);
  }

  /** Called every second, with the time of `performance.now`. */
  tick(nowMs: number): void {
    if (!this.#watch.isPresent && nowMs - this.#askedAtMs < CUT_MS) return;
    if (!this.#watch.isPresent) this.#forgetAll();
    this.#askedAtMs = nowMs;
    this.#watch.seekPresent();
  }

  #forgetAll(): void {
    const clients = new Set([...this.#readers, ...this.listeners]);
    this.#keys.clear();
    this.#readers.clear();
    for (const client of clients) client.forget(undefined);
  }

  close(): void {
    this.#watch.close();
    this.#markBegun();
  }
}
