/**
 * Delays logins before their password is checked: longer with each failure from the same address, and for the same user from any address.
 *
 * An attacker cannot lock users out: no delay is longer than `LONGEST_MS`, and at an address from which a user has logged in before, failures from
 * other addresses do not count.
 */
import { splitAddress } from '../../base/address.js';
import { LIMITS } from '../../base/limits.js';

/** Failures from one address before delays begin. People mistype, and a service with an old password has several connections. */
const FREE_FAILURES = 5;
const FREE_FAILURES_OF_USER = 20;
const FIRST_MS = 100;
const LONGEST_MS = 2000;
/** One failure is forgotten after this time. */
const FORGOTTEN_MS = 10_000;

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
    return Math.max(0, failures.count - (nowMs - failures.countedAtMs) / FORGOTTEN_MS);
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
  return failures < free ? 0 : Math.min(LONGEST_MS, FIRST_MS * 2 ** Math.floor(failures - free));
}

/** The host of a client's `host:port`; for an IPv6 address its network, since one client can use all addresses of it. */
export function placeOf(address: string): string {
  const host = splitAddress(address).host.replace(/^::ffff:/i, '');
  return host.includes(':') ? host.split(':').slice(0, 4).join(':') : host;
}

export class LoginPace {
  readonly #ofPlaces = new FailureCounts();
  readonly #ofUsers = new FailureCounts();
  /** Pairs of address and user that have logged in successfully. */
  readonly #proven = new Set<string>();
  /** Addresses from which any user has logged in successfully. */
  readonly #provenPlaces = new Set<string>();

  waitMs(user: string, place: string, nowMs: number): number {
    const ofPlace = waitAfter(this.#ofPlaces.now(place, nowMs), FREE_FAILURES);
    if (this.#proven.has(`${place} ${user}`)) return ofPlace;
    return Math.max(ofPlace, waitAfter(this.#ofUsers.now(user, nowMs), FREE_FAILURES_OF_USER));
  }

  failed(user: string, place: string, nowMs: number): void {
    this.#ofPlaces.add(place, nowMs);
    this.#ofUsers.add(user, nowMs);
  }

  succeeded(user: string, place: string): void {
    remember(this.#proven, `${place} ${user}`);
    remember(this.#provenPlaces, place);
  }

  /** Returns whether any user has logged in from this address. */
  isProven(place: string): boolean {
    return this.#provenPlaces.has(place);
  }
}
