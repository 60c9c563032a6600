/** The client's interface to the wait queue of a lock in the cluster. Its guarantees are described in `src/commands/internal/locks.ts`. */
import type { ApplicationClock } from '../timers.js';

export interface LockQueueRequest {
  /** The token of the queue entry to renew, or 0 to add a new entry at the end of the queue. */
  readonly token: number;
  /** How long the queue entry is kept without a renewal. */
  readonly ttlMs: number;
  /** How long the node may wait for the lock before it responds. */
  readonly waitMs: number;
}

export interface LockTicket {
  readonly token: number;
  readonly isHeld: boolean;
}

export interface LockQueues {
  /** Joins the queue or renews an entry. Rejects with LOCK_LOST if the token is no longer in the queue. */
  joinLockQueue(name: Buffer, queueRequest: LockQueueRequest, signal: AbortSignal): Promise<LockTicket>;
  /** Rejects with LOCK_LOST if the token had left the queue before this call. */
  leaveLockQueue(name: Buffer, fencingToken: number): Promise<void>;
  /** Aborted when the client is closed. If it is undefined, the next renewal detects the closing. */
  readonly closing: AbortSignal | undefined;
  readonly clock: ApplicationClock;
}
