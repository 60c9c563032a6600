/**
 * Renews a lease, of a lock or of a worker's jobs. A reply extends the lease only from when its request was sent, so the next
 * renewal does not wait for a slow one: they overlap.
 *
 * Invariant: at most `ATTEMPTS_PER_LEASE` renewals are in flight.
 */

import { onAbort } from '../signals.js';
import type { ApplicationClock } from '../timers.js';
import { runOutside } from '../transactions/outer-calls.js';

export const RENEWALS_PER_LEASE = 3;
/** A request without a reply is repeated this often in a lease, so that several nodes can be tried before it expires. */
export const ATTEMPTS_PER_LEASE = 5;

interface RenewalOptions {
  readonly clock: ApplicationClock;
  readonly leaseMs: number;
  /** The send time of the request that began the lease. */
  readonly sinceMs: number;
  /** Ends the renewals. */
  readonly signal: AbortSignal;
  readonly renew: () => Promise<unknown>;
  /** Receives ascending times, even if replies overtake each other. */
  readonly onRenewed: (sentAtMs: number) => void;
  /** Returns the pause before the next renewal, in milliseconds. */
  readonly onError: (error: unknown) => number;
}

export function startRenewals(options: RenewalOptions): void {
  const { clock, leaseMs, signal } = options;
  let renewedAtMs = options.sinceMs;
  let latest = 0;
  let inFlight = 0;
  let cancelTimer: (() => void) | undefined;

  function schedule(atMs: number): void {
    cancelTimer?.();
    if (!signal.aborted)
      cancelTimer = clock.startTimer(Math.max(0, atMs - clock.monotonicMs()), () => void send());
  }

  async function send(): Promise<void> {
    const sentAtMs = clock.monotonicMs();
    schedule(sentAtMs + leaseMs / ATTEMPTS_PER_LEASE);
    if (inFlight === ATTEMPTS_PER_LEASE) return;
    const sequence = ++latest;
    let nextAtMs = sentAtMs + leaseMs / RENEWALS_PER_LEASE;
    inFlight++;
    try {
      // A test's clock fires its timers in the context of the code that advances it.
      await runOutside(options.renew);
      if (signal.aborted || sentAtMs < renewedAtMs) return;
      renewedAtMs = sentAtMs;
      options.onRenewed(sentAtMs);
    } catch (error) {
      if (signal.aborted || sentAtMs < renewedAtMs) return;
      nextAtMs = clock.monotonicMs() + options.onError(error);
    } finally {
      inFlight--;
    }
    if (sequence === latest) schedule(nextAtMs);
  }

  onAbort(signal, () => cancelTimer?.());
  schedule(renewedAtMs + leaseMs / RENEWALS_PER_LEASE);
}
