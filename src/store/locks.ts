/**
 * Locks, as records of their bucket. It is the recipe of etcd (`client/v3/concurrency/mutex.go`): who wants a lock joins its queue, and the first one whose
 * lease runs holds it. The token by which the store refuses former holders is Chubby's sequencer (Burrows, "The Chubby lock service", OSDI 2006, 2.4).
 *
 *   {lock:NAME}        the tokens in the queue, in the order in which they came, with spaces between them
 *   {lock:NAME}TOKEN   the lease of a token: it lives as long as this record. Its value is the key of the queue
 *
 * Where the keys of a bucket live together, the second key is {lock}TOKEN: there a write can be checked by its token alone.
 *
 * Invariants:
 * - a token is the version of the command that gave it out, so later ones are greater, and none comes twice;
 * - a lease that has ended never begins again, and tokens enter the queue at its end alone: so the holder changes only when its lease has ended;
 * - at each point of the log `isHeldBy` is true for one token of a lock at most. A write is checked at its own point of the log, so no two holders can
 *   both write: from the first point on at which the next one holds the lock, every write of the former one is refused.
 *
 * Departure from etcd: the queue is a record of its own, so that locks also work where keys have no order. When it is lost (deleted by hand, or evicted)
 * all its tokens are void.
 */
import { LIMITS } from '../base/limits.js';
import type { ExecutionContext, KeySpace } from './command.js';
import { ErrorReply } from './reply.js';

/** The queue outlives its leases, and is gone some time after the last of them. */
const QUEUE_KEPT_MS = 86_400_000;
/** Much less than the queue is kept. */
export const MAX_LEASE_MS = 3_600_000;

export const LOCK_LOST = ErrorReply.of('LOCK_LOST', 'the token does not hold its lock any more');

/** The record of a lock's queue. All records of a lock are in its slot. */
export function lockKeyOf(name: Buffer): Buffer {
  return Buffer.concat([Buffer.from('{lock:'), name, Buffer.from('}')]);
}

export interface PlaceInQueue {
  readonly token: number;
  /** The lease that must end before this one's turn comes; undefined: the token holds the lock. */
  readonly ahead: { readonly key: Buffer; readonly endsInMs: number } | undefined;
}

export class Locks {
  readonly #keyspace: KeySpace;
  readonly #nowMs: number;

  constructor({ keyspace, nowMs }: Pick<ExecutionContext, 'keyspace' | 'nowMs'>) {
    this.#keyspace = keyspace;
    this.#nowMs = nowMs;
  }

  /** Joins the queue; undefined: it is full. */
  join(lock: Buffer, leaseMs: number): PlaceInQueue | undefined {
    const queue = this.#queueOf(lock);
    if (queue.length >= LIMITS.maxLockQueue) return undefined;
    queue.push(this.#keyspace.version);
    return this.#begin(lock, queue, queue.length - 1, leaseMs);
  }

  /** Renews a lease; undefined: it has ended. */
  renew(lock: Buffer, token: number, leaseMs: number): PlaceInQueue | undefined {
    const queue = this.#queueOf(lock);
    const place = queue.indexOf(token);
    if (place < 0 || this.#keyspace.get(this.#leaseKeyOf(lock, token)) === undefined) return undefined;
    return this.#begin(lock, queue, place, leaseMs);
  }

  /** Ends a lease; false: it had ended. */
  leave(lock: Buffer, token: number): boolean {
    const queue = this.#queueOf(lock);
    const others = queue.filter((other) => other !== token);
    if (others.length === queue.length) return false;
    const wasAlive = this.#keyspace.remove(this.#leaseKeyOf(lock, token));
    if (others.length === 0) this.#keyspace.remove(lock);
    else this.#write(lock, others);
    return wasAlive;
  }

  /** For buckets whose keys live together. */
  isHeldBy(token: number): boolean {
    const lease = this.#keyspace.get(this.#leaseKeyOf(undefined, token));
    return lease !== undefined && this.#queueOf(lease.value)[0] === token;
  }

  #begin(lock: Buffer, queue: number[], place: number, leaseMs: number): PlaceInQueue {
    const token = queue[place]!;
    const length = queue.length;
    let ahead: PlaceInQueue['ahead'];
    // Leases that have ended in front of it leave the queue.
    for (let before = place - 1; before >= 0 && ahead === undefined; before--) {
      const key = this.#leaseKeyOf(lock, queue[before]!);
      const lease = this.#keyspace.get(key);
      if (lease === undefined) queue.splice(before, 1);
      else ahead = { key, endsInMs: lease.expiresAtMs - this.#nowMs };
    }
    const expiresAtMs = this.#keyspace.get(lock)?.expiresAtMs ?? 0;
    const isNew = token === this.#keyspace.version;
    if (isNew || queue.length < length || expiresAtMs < this.#nowMs + QUEUE_KEPT_MS / 2)
      this.#write(lock, queue);
    this.#keyspace.put(this.#leaseKeyOf(lock, token), lock, this.#nowMs + leaseMs);
    return { token, ahead };
  }

  #leaseKeyOf(lock: Buffer | undefined, token: number): Buffer {
    const isTogether = this.#keyspace.places?.areTogether === true;
    const head = lock === undefined || isTogether ? Buffer.from('{lock}') : lock;
    return Buffer.concat([head, Buffer.from(String(token))]);
  }

  /** A record of another form, which was written by hand, is an empty queue. */
  #queueOf(lock: Buffer): number[] {
    const text = this.#keyspace.get(lock)?.value.toString('latin1') ?? '';
    // A repeated group would overflow the stack of the regular expression on a long value.
    return /^$|[^\d ]|^ | $| {2}/.test(text) ? [] : text.split(' ').map(Number);
  }

  #write(lock: Buffer, queue: readonly number[]): void {
    this.#keyspace.put(lock, Buffer.from(queue.join(' ')), this.#nowMs + QUEUE_KEPT_MS);
  }
}
