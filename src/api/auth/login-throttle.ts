/**
 * Delays logins before their password is checked: longer with each failure from the same address, and for the same user from any address.
 *
 * An attacker cannot lock users out: no delay is longer than `MAX_DELAY_MS`, and at an address from which a user has logged in
 * before, failures from other addresses do not count.
 */

import { LIMITS } from '../../base/limits.js';
import { splitAddress } from '../../base/network/address.js';

/** Failures from one address before delays begin. People mistype, and a service with an old password has several connections. */
const FREE_FAILURES = 5;
const FREE_FAILURES_PER_USER = 20;
const FIRST_DELAY_MS = 100;
const MAX_DELAY_MS = 2000;
/** One failure is forgotten after this time. */
const DECAY_MS = 10_000;

interface Failures {
  count: number;
  /** When `count` was last updated, from `performance.now`. */
  countedAtMs: number;
}

/** Failure counts that decay over time. The oldest entries are evicted when there are too many. */
class FailureCounts {
  readonly #counts = new Map<string, Failures>();

  now(key: string, nowMs: number): number {
    const failures = this.#counts.get(key);
    if (failures === undefined) return 0;
    return Math.max(0, failures.count - (nowMs - failures.countedAtMs) / DECAY_MS);
  }

  add(key: string, nowMs: number): void {
    const count = this.now(key, nowMs) + 1;
    this.#counts.delete(key);
    this.#counts.set(key, { count, countedAtMs: nowMs });
    forgetOldest(this.#counts);
  }
}

function forgetOldest(entries: Map<string, unknown> | Set<string>): void {
  if (entries.size <= LIMITS.maxWaitingAddresses) return;
  for (const oldest of entries.keys()) {
    entries.delete(oldest);
    return;
  }
}

function remember(entries: Set<string>, entry: string): void {
  // Reinserting moves the entry to the end, so that it is evicted last.
  entries.delete(entry);
  entries.add(entry);
  forgetOldest(entries);
}

function waitAfter(failures: number, free: number): number {
  return failures < free ? 0 : Math.min(MAX_DELAY_MS, FIRST_DELAY_MS * 2 ** Math.floor(failures - free));
}

/** The host of a client's `host:port`; for an IPv6 address its network, since one client can use all addresses of it. */
export function toOrigin(address: string): string {
  const host = splitAddress(address).host.replace(/^::ffff:/i, '');
  return host.includes(':') ? host.split(':').slice(0, 4).join(':') : host;
}

export class LoginThrottle {
  readonly #failuresByOrigin = new FailureCounts();
  readonly #failuresByUser = new FailureCounts();
  /** Pairs of address and user that have logged in successfully. */
  readonly #trustedLogins = new Set<string>();
  /** Addresses from which any user has logged in successfully. */
  readonly #trustedOrigins = new Set<string>();

  waitMs(user: string, origin: string, nowMs: number): number {
    const originDelayMs = waitAfter(this.#failuresByOrigin.now(origin, nowMs), FREE_FAILURES);
    if (this.#trustedLogins.has(`${origin} ${user}`)) return originDelayMs;
    return Math.max(originDelayMs, waitAfter(this.#failuresByUser.now(user, nowMs), FREE_FAILURES_PER_USER));
  }

  failed(user: string, origin: string, nowMs: number): void {
    this.#failuresByOrigin.add(origin, nowMs);
    this.#failuresByUser.add(user, nowMs);
  }

  succeeded(user: string, origin: string): void {
    remember(this.#trustedLogins, `${origin} ${user}`);
    remember(this.#trustedOrigins, origin);
  }

  /** Returns whether any user has logged in from this address. */
  hasLoggedInFrom(origin: string): boolean {
    return this.#trustedOrigins.has(origin);
  }
}
