/**
 * A set of requests that can tell whether another request touches one of their keys.
 *
 * Keys are hashed only when that is asked, so a connection that only reads or only writes hashes none. Two keys with the same
 * hash count as one, and so do equal keys of different buckets: the answer errs only towards an overlap.
 */
import { ANY_KEY_HASH, hashKeys } from '../../node/routing/key-hashes.js';
import type { Request } from '../../replication/request.js';

/** A queue that is never empty begins again after this many requests, so that its array does not grow. */
const MAX_DEQUEUED = 4096;

export class RequestKeys {
  /** The latest requests, from `#head` to `#tail`. Most leave in the order in which they came, and a queue is cheaper than a set. */
  readonly #queue: (Request | undefined)[] = [];
  #head = 0;
  #tail = 0;
  readonly #unhashed = new Set<Request>();
  readonly #hashesByRequest = new Map<Request, readonly number[]>();
  readonly #countByHash = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#tail === 0 && this.#unhashed.size === 0 && this.#hashesByRequest.size === 0;
  }

  add(request: Request): void {
    this.#queue[this.#tail++] = request;
  }

  delete(request: Request): void {
    if (this.#queue[this.#head] === request) {
      this.#queue[this.#head++] = undefined;
      if (this.#head === this.#tail || this.#head >= MAX_DEQUEUED) this.#emptyQueue();
      return;
    }
    if (this.#unhashed.delete(request)) return;
    this.#emptyQueue();
    if (this.#unhashed.delete(request)) return;
    this.#count(this.#hashesByRequest.get(request) ?? [], -1);
    this.#hashesByRequest.delete(request);
  }

  overlaps(request: Request): boolean {
    if (this.isEmpty) return false;
    this.#emptyQueue();
    for (const member of this.#unhashed) {
      const hashes = hashKeys(member);
      this.#unhashed.delete(member);
      this.#hashesByRequest.set(member, hashes);
      this.#count(hashes, 1);
    }
    const counts = this.#countByHash;
    return (
      counts.has(ANY_KEY_HASH) || hashKeys(request).some((hash) => hash === ANY_KEY_HASH || counts.has(hash))
    );
  }

  #emptyQueue(): void {
    for (let at = this.#head; at < this.#tail; at++) {
      this.#unhashed.add(this.#queue[at]!);
      this.#queue[at] = undefined;
    }
    this.#head = 0;
    this.#tail = 0;
  }

  #count(hashes: readonly number[], change: 1 | -1): void {
    for (const hash of hashes) {
      const count = (this.#countByHash.get(hash) ?? 0) + change;
      if (count === 0) this.#countByHash.delete(hash);
      else this.#countByHash.set(hash, count);
    }
  }
}
