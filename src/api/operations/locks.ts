/** Queues clients for locks, in the same way for all protocols. Locks are defined in `src/commands/internal/locks.ts`. */

import { QuoinError } from '../../base/errors.js';
import { getKeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { LOCK_QUEUE_FULL, toLeaseKey, toLockKey } from '../../commands/internal/locks.js';
import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../keyspace/types.js';
import type { NodeServer } from '../../node/types.js';
import type { RightsGuard } from '../auth/rights-guard.js';
import { submit, toQuoinError, unexpectedReply } from './gateway.js';
import { REAL_WAIT_CLOCK, type WaitClock } from './wait-clock.js';
import { EventStream } from './watch.js';

/** The polling interval when the queue's changes cannot be watched. */
const POLL_MS = 100;
/** A margin after the end of a lease, so that the log's clock has passed it too. */
const LEASE_MARGIN_MS = 2;

/** The longest time that one request may wait for a lock. */
export const MAX_LOCK_WAIT_MS = 60_000;

export interface LockRequest {
  readonly bucket: BucketDescription;
  readonly name: Buffer;
  /** The token of the client's queue entry, or 0 to join the queue. */
  readonly fencingToken: number;
  readonly leaseMs: number;
  /** How long the request may wait for the lock. */
  readonly waitMs: number;
  readonly session?: RequestId | undefined;
  /** Fails the wait when its caller loses the right to the lock. */
  readonly guard?: RightsGuard;
}

export interface LockQueueEntry {
  readonly fencingToken: number;
  readonly isHeld: boolean;
}

interface PrecedingLease {
  readonly key: Buffer;
  readonly endsAtMs: number;
}

interface QueueState extends LockQueueEntry {
  readonly ahead: PrecedingLease | undefined;
}

function decodeQueueEntry(reply: Reply, nowMs: number): QueueState {
  const [fencingToken, key, endsInMs] = isArrayReply(reply) ? reply : [];
  if (typeof fencingToken !== 'number') throw unexpectedReply('quoin.lock');
  if (!Buffer.isBuffer(key)) return { fencingToken, isHeld: true, ahead: undefined };
  const endsAtMs = nowMs + Number(endsInMs) + LEASE_MARGIN_MS;
  return { fencingToken, isHeld: false, ahead: { key, endsAtMs } };
}

export class LockQueue {
  readonly #node: NodeServer;
  readonly #clock: WaitClock;

  constructor(node: NodeServer, clock = REAL_WAIT_CLOCK) {
    this.#clock = clock;
    this.#node = node;
  }

  /**
   * Joins the queue or renews a lease, and resolves when the lock is held or the wait times out. Rejects with LOCK_LOST if the
   * lease has expired. `signal` is aborted when the client disconnects.
   */
  async take(request: LockRequest, signal: AbortSignal): Promise<LockQueueEntry> {
    const { leaseMs, waitMs, session } = request;
    const untilMs = this.#clock.monotonicMs() + waitMs;
    let entry: QueueState;
    try {
      entry = await this.#submitLock(request, request.fencingToken, session);
    } catch (error) {
      const isFull = error instanceof QuoinError && error.message === toQuoinError(LOCK_QUEUE_FULL).message;
      if (!isFull || !(await this.#freeCapacity(request))) throw error;
      // The session remembers the rejection. Without it, a lost reply leaves an entry behind for one lease.
      entry = await this.#submitLock(request, 0, undefined);
    }
    while (entry.ahead !== undefined && this.#clock.monotonicMs() < untilMs && !signal.aborted) {
      // Wake up in time to renew the waiter's own lease.
      const renewAtMs = this.#clock.monotonicMs() + leaseMs / 3;
      await this.#awaitLeaseEnd(request, entry.ahead, Math.min(untilMs, renewAtMs), signal);
      await this.#checkRights(request, entry.fencingToken);
      entry = await this.#submitLock(request, entry.fencingToken, undefined);
    }
    return { fencingToken: entry.fencingToken, isHeld: entry.isHeld };
  }

  /**
   * Removes the last entry of a full queue if its lease has ended, and returns whether a client can join. Only joins and renewals
   * remove expired entries, so a queue that is full of them would otherwise stay so until its record expires.
   */
  async #freeCapacity({ bucket, name }: LockRequest): Promise<boolean> {
    const gateway = { node: this.#node };
    const lock = toLockKey(name);
    const queue = await submit(gateway, 'get', bucket, [lock]);
    const tokens = Buffer.isBuffer(queue) ? queue.toString('latin1').split(' ') : [];
    // Another client may have removed entries since the rejection.
    if (tokens.length < LIMITS.maxLockQueue) return true;
    const last = Number(tokens.at(-1));
    const lease = toLeaseKey(getKeyMapping(bucket).areTogether ? undefined : lock, last);
    if ((await submit(gateway, 'quoin.version', bucket, [lease])) !== 0) return false;
    await this.leave(bucket, name, last);
    return true;
  }

  async #checkRights(
    { bucket, name, fencingToken: knownFencingToken, guard }: LockRequest,
    fencingToken: number,
  ): Promise<void> {
    try {
      guard?.check();
    } catch (error) {
      // A client that knows its token may have learned from another request that it holds the lock, so its lease has to run out.
      if (knownFencingToken === 0) await this.leave(bucket, name, fencingToken).catch(() => false);
      throw error;
    }
  }

  /** Releases the lock, or leaves its queue. Resolves to false if the lease had already expired. */
  async leave(bucket: BucketDescription, name: Buffer, fencingToken: number): Promise<boolean> {
    const args = [toLockKey(name), Buffer.from(String(fencingToken))];
    return (await submit({ node: this.#node }, 'quoin.unlock', bucket, args)) === 1;
  }

  async #submitLock(
    { bucket, name, leaseMs }: LockRequest,
    fencingToken: number,
    session: RequestId | undefined,
  ): Promise<QueueState> {
    const args = [toLockKey(name), Buffer.from(String(fencingToken)), Buffer.from(String(leaseMs))];
    const reply = await submit({ node: this.#node }, 'quoin.lock', bucket, args, { session });
    return decodeQueueEntry(reply, this.#clock.monotonicMs());
  }

  /** Waits until the lease of the preceding queue entry may have ended. */
  async #awaitLeaseEnd(
    { bucket, guard }: LockRequest,
    { key, endsAtMs }: PrecedingLease,
    untilMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    let wakeAtMs = Math.min(untilMs, endsAtMs);
    const leftMs = (): number => Math.max(0, wakeAtMs - this.#clock.monotonicMs());
    let stream: EventStream | undefined;
    const end = (): void => stream?.close();
    signal.addEventListener('abort', end);
    try {
      stream = new EventStream(this.#node, { bucket, prefix: key, after: undefined }, guard, this.#clock);
      // The first event says that the watch has begun. The lease may have ended before that.
      await stream.next(leftMs());
      if ((await submit({ node: this.#node }, 'quoin.version', bucket, [key])) === 0) return;
      while (leftMs() > 0 && !stream.isClosed) {
        const events = await stream.next(leftMs());
        const changes = events.flatMap((event) => event.changes);
        if (events.some(({ kind }) => kind === 'reset') || changes.some(({ type }) => type !== 'put')) return;
        // The preceding lease was renewed, so its old expiry no longer applies.
        if (changes.length > 0) wakeAtMs = untilMs;
      }
    } catch {
      await new Promise<void>((resolve) => this.#clock.setTimer(Math.min(POLL_MS, leftMs()), resolve));
    } finally {
      signal.removeEventListener('abort', end);
      end();
    }
  }
}
