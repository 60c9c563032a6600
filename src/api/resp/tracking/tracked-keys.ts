/**
 * Tracks which clients may have read which keys of a bucket, bounded in bytes. As in Redis, a key is listed until it changes: the
 * clients then drop it, and it is listed again only if they read it again.
 */

/** The approximate memory for one client's entry under a key, excluding the key itself. */
const OVERHEAD_BYTES = 100;

export class TrackedKeys<Client> {
  #sizeBytes = 0;
  /** The clients of each key. Keys are latin-1 strings, ordered oldest first. */
  readonly #clients = new Map<string, Set<Client>>();
  /** The eviction iterator. It is kept between calls, because a new one would have to skip over deleted entries. */
  #oldest = this.#clients.entries();

  get size(): number {
    return this.#clients.size;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  add(key: string, client: Client): void {
    let clients = this.#clients.get(key);
    if (clients === undefined) {
      clients = new Set();
      this.#clients.set(key, clients);
      this.#sizeBytes += key.length;
    }
    if (clients.has(client)) return;
    clients.add(client);
    this.#sizeBytes += OVERHEAD_BYTES;
  }

  has(key: string, client: Client): boolean {
    return this.#clients.get(key)?.has(client) === true;
  }

  /** Returns whether the client had the key. */
  remove(key: string, client: Client): boolean {
    const clients = this.#clients.get(key);
    if (clients?.delete(client) !== true) return false;
    this.#sizeBytes -= OVERHEAD_BYTES;
    if (clients.size === 0) this.take(key);
    return true;
  }

  /** Removes a key, and returns its clients. */
  take(key: string): Iterable<Client> {
    const clients = this.#clients.get(key);
    if (clients === undefined) return [];
    this.#clients.delete(key);
    this.#sizeBytes -= key.length + clients.size * OVERHEAD_BYTES;
    return clients;
  }

  /** Returns the oldest key while the total size exceeds `maxBytes`, otherwise undefined. The caller must `take` it. */
  surplus(maxBytes: number): string | undefined {
    while (this.#sizeBytes > maxBytes) {
      const { value } = this.#oldest.next();
      if (value !== undefined) return value[0];
      this.#oldest = this.#clients.entries();
    }
    return undefined;
  }
}
