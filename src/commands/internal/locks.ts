/**
 * Locks, stored as records of their bucket. This follows the recipe of etcd (`client/v3/concurrency/mutex.go`): a client that
 * wants a lock joins its queue, and the first one with a live lease holds it. The fencing token, by which the store rejects
 * former holders, is Chubby's sequencer (Burrows, "The Chubby lock service", OSDI 2006, 2.4).
 *
 *   {lock:NAME}        the tokens in the queue, in the order in which they came, with spaces between them
 *   {lock:NAME}TOKEN   the lease of a token: it lives as long as this record. Its value is the key of the queue
 *
 * Where the keys of a bucket are kept together in one slot, the second key is {lock}TOKEN: there a write can be checked by its
 * token alone.
 *
 * Invariants:
 * - a token is the version of the command that issued it, so later ones are greater, and none is issued twice;
 * - a lease that has ended never begins again, and tokens join the queue only at its end, so the holder changes only when its
 *   lease has ended;
 * - at each point of the log `isHeldBy` is true for one token of a lock at most. A write is checked at its own point of the log,
 *   so no two holders can both write: once the next one holds the lock, every write of the former one is rejected.
 *
 * Departure from etcd: the queue is a record of its own, so that locks also work where keys have no order. When it is lost
 * (deleted by hand, or evicted) all its tokens are void.
 */
import { LIMITS } from '../../base/limits.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { ExecutionContext } from '../definition.js';

/** TTL of the queue record, which outlives its leases and expires some time after the last of them. */
const QUEUE_KEPT_MS = 86_400_000;
/** The longest lease. It is much shorter than `QUEUE_KEPT_MS`. */
export const MAX_LEASE_MS = 3_600_000;

export const LOCK_LOST = ErrorReply.of('LOCK_LOST', 'the token does not hold its lock any more');
export const LOCK_QUEUE_FULL = ErrorReply.of('OVERLOADED', 'too many wait for this lock');

/** Returns the key of a lock's queue. All records of a lock are in the same slot. */
export function toLockKey(name: Buffer): Buffer {
  return Buffer.concat([Buffer.from('{lock:'), name, Buffer.from('}')]);
}

/** Returns the key of a lease. `lock` is undefined where the bucket's keys are kept together. */
export function toLeaseKey(lock: Buffer | undefined, fencingToken: number): Buffer {
  return Buffer.concat([lock ?? Buffer.from('{lock}'), Buffer.from(String(fencingToken))]);
}

export interface LockQueuePosition {
  readonly fencingToken: number;
  /** The live lease directly ahead in the queue, which must end first. Undefined if the token holds the lock. */
  readonly ahead: { readonly key: Buffer; readonly endsInMs: number } | undefined;
}

export class Locks {
  readonly #keyspace: KeySpace;
  readonly #nowMs: number;

  constructor({ keyspace, nowMs }: Pick<ExecutionContext, 'keyspace' | 'nowMs'>) {
    this.#keyspace = keyspace;
    this.#nowMs = nowMs;
  }

  /** Returns whether the key of a lock holds an application's value. A queue always has tokens and an expiry. */
  hasForeignValue(lock: Buffer): boolean {
    const record = this.#keyspace.get(lock);
    return record !== undefined && (record.expiresAtMs === 0 || this.#readQueue(lock).length === 0);
  }

  /** Joins the lock's queue. Returns undefined if the queue is full. */
  join(lock: Buffer, leaseMs: number): LockQueuePosition | undefined {
    const queue = this.#readQueue(lock);
    if (queue.length >= LIMITS.maxLockQueue) return undefined;
    queue.push(this.#keyspace.version);
    return this.#begin(lock, queue, queue.length - 1, leaseMs);
  }

  /** Renews a lease. Returns undefined if it has already ended. */
  renew(lock: Buffer, fencingToken: number, leaseMs: number): LockQueuePosition | undefined {
    const queue = this.#readQueue(lock);
    const position = queue.indexOf(fencingToken);
    if (position < 0 || this.#keyspace.get(this.#toLeaseKey(lock, fencingToken)) === undefined)
      return undefined;
    return this.#begin(lock, queue, position, leaseMs);
  }

  /** Ends a lease. Returns false if it had already ended. */
  leave(lock: Buffer, fencingToken: number): boolean {
    const queue = this.#readQueue(lock);
    const others = queue.filter((other) => other !== fencingToken);
    if (others.length === queue.length) return false;
    const wasAlive = this.#keyspace.remove(this.#toLeaseKey(lock, fencingToken));
    if (others.length === 0) this.#keyspace.remove(lock);
    else this.#write(lock, others);
    return wasAlive;
  }

  /** Returns whether the fencing token holds its lock. Works only in buckets whose keys are kept together. */
  isHeldBy(fencingToken: number): boolean {
    const lease = this.#keyspace.get(this.#toLeaseKey(undefined, fencingToken));
    return lease !== undefined && this.#readQueue(lease.value)[0] === fencingToken;
  }

  #begin(lock: Buffer, queue: number[], position: number, leaseMs: number): LockQueuePosition {
    const fencingToken = queue[position]!;
    const length = queue.length;
    let ahead: LockQueuePosition['ahead'];
    // Finds the nearest live lease ahead of this one, and removes the expired ones in between from the queue.
    for (let before = position - 1; before >= 0 && ahead === undefined; before--) {
      const key = this.#toLeaseKey(lock, queue[before]!);
      const lease = this.#keyspace.get(key);
      if (lease === undefined) queue.splice(before, 1);
      else ahead = { key, endsInMs: lease.expiresAtMs - this.#nowMs };
    }
    const expiresAtMs = this.#keyspace.get(lock)?.expiresAtMs ?? 0;
    const isNew = fencingToken === this.#keyspace.version;
    if (isNew || queue.length < length || expiresAtMs < this.#nowMs + QUEUE_KEPT_MS / 2)
      this.#write(lock, queue);
    this.#keyspace.put(this.#toLeaseKey(lock, fencingToken), lock, this.#nowMs + leaseMs);
    return { fencingToken, ahead };
  }

  #toLeaseKey(lock: Buffer | undefined, fencingToken: number): Buffer {
    return toLeaseKey(this.#keyspace.keyMapping?.areTogether === true ? undefined : lock, fencingToken);
  }

  /** Reads a lock's queue. A malformed record, which a user has written by hand, counts as an empty queue. */
  #readQueue(lock: Buffer): number[] {
    const text = this.#keyspace.get(lock)?.value.toString('latin1') ?? '';
    // The pattern looks for malformed text, because matching valid text needs a repeated group, which would overflow the regex
    // stack on a long value.
    return /^$|[^\d ]|^ | $| {2}/.test(text) ? [] : text.split(' ').map(Number);
  }

  #write(lock: Buffer, queue: readonly number[]): void {
    this.#keyspace.put(lock, Buffer.from(queue.join(' ')), this.#nowMs + QUEUE_KEPT_MS);
  }
}
