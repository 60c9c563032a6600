/**
 * A bucket of which clients keep keys in their own memory (CLIENT TRACKING). One watch on all of its keys, those that other nodes lead included, tells
 * which of them have changed.
 *
 * Invariant: what a client has read since it was last told to forget the key, or everything, has not changed as far as the watch knows. Where that cannot
 * be said, because the watch has to begin again or this node hears nothing from the others, the clients forget everything.
 */
import { LIMITS } from '../../../base/limits.js';
import type { NodeServer } from '../../../server/types.js';
import type { Watch, WatchEvent } from '../../../server/watches/watch.js';
import type { Change } from '../../../store/feed/change-history.js';
import type { BucketDescription } from '../../../store/types.js';
import { TrackedKeys } from './tracked-keys.js';

/** When the other nodes have not confirmed for so long that everything is known, the clients forget. */
const CUT_MS = 2000;

/** A client that keeps keys. They are latin-1 text here. */
export interface KeyHolder {
  /** Undefined: all that it has. */
  forget(keys: readonly string[] | undefined): void;
  /** Does it want to hear of this key, whether it has read it or not? */
  listensTo(key: string): boolean;
  /** Is this what it has written itself, and knows? Each of its writes is recognized once. */
  recognizes(bucketId: number, key: string, change: Change): boolean;
}

export class TrackedBucket {
  /** Resolves when the watch has begun, or has ended. */
  readonly begun: Promise<void>;
  /** True: the watch has ended by itself. */
  isOver = false;
  /** Clients that want to hear of all keys with their prefixes. */
  readonly listeners = new Set<KeyHolder>();
  readonly #keys = new TrackedKeys<KeyHolder>();
  /** Clients that have read something since all was forgotten. */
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
    const watch = this.#node.watch(this.#bucket, Buffer.alloc(0), undefined, () => {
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

  /** The client is about to read the key. */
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

  /** The client has disconnected. At its keys it stays until they change. */
  leave(client: KeyHolder): void {
    this.#readers.delete(client);
    this.listeners.delete(client);
  }

  #take(): void {
    const held = this.#node.channels.mapBarrier.wait();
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
        // What was read before may have changed before.
        this.#forgetAll();
        this.#markBegun();
      } else if (event.kind === 'reset') {
        this.#forgetAll();
        // The present state that follows is of no use here.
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
