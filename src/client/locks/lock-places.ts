/** The queue of a lock in the cluster, as a client reaches it. What it promises stands in `src/store/locks.ts`. */
import type { ApplicationClock } from '../timers.js';

export interface PlaceWish {
  /** 0: a new place, at the end of the queue. */
  readonly token: number;
  /** How long the place is kept. */
  readonly ttlMs: number;
  /** How long the answer may wait for the lock. */
  readonly waitMs: number;
}

export interface LockPlace {
  readonly token: number;
  readonly isHeld: boolean;
}

export interface LockPlaces {
  /** Rejects with LOCK_LOST when the token has lost its place. */
  takePlace(name: Buffer, wish: PlaceWish, signal: AbortSignal): Promise<LockPlace>;
  leavePlace(name: Buffer, token: number): Promise<void>;
  /** Aborted when the client is closed; undefined: that shows when a place is renewed. */
  readonly closing: AbortSignal | undefined;
  readonly clock: ApplicationClock;
}
