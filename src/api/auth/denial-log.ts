/** Records denied requests and failed logins for `ACL LOG`, newest first. Repeated denials increment the count of one entry. */
import type { Denial } from '../../access/rights.js';
import { LIMITS } from '../../base/limits.js';

/** Identical denials within this time are merged into one entry, as in Redis. */
const GROUPED_MS = 60_000;
/** Longest part of a key that is kept. */
const SHOWN_CHARACTERS = 128;

export interface DeniedRequest {
  readonly reason: Denial['reason'] | 'auth';
  /** The command, key or bucket. */
  readonly object: string;
  readonly user: string;
  /** The client's `CLIENT INFO` line, or its address. */
  readonly from: string;
  /** Whether the command was part of a transaction. */
  readonly isQueued?: boolean;
}

export interface DenialEntry extends DeniedRequest {
  count: number;
  /** When the denial last occurred, from `performance.now`. */
  atMs: number;
}

export class DenialLog {
  #entries: DenialEntry[] = [];

  get entries(): readonly DenialEntry[] {
    return this.#entries;
  }

  add(request: DeniedRequest): void {
    const atMs = performance.now();
    const equal = this.#entries.find(
      (entry) =>
        entry.reason === request.reason &&
        entry.object === request.object.slice(0, SHOWN_CHARACTERS) &&
        entry.user === request.user &&
        atMs - entry.atMs < GROUPED_MS,
    );
    const others = this.#entries.filter((entry) => entry !== equal);
    const object = request.object.slice(0, SHOWN_CHARACTERS);
    const latest = { ...request, object, count: (equal?.count ?? 0) + 1, atMs };
    this.#entries = [latest, ...others].slice(0, LIMITS.maxLoggedDenials);
  }

  clear(): void {
    this.#entries = [];
  }
}
