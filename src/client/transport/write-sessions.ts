/**
 * The client's side of exactly-once writes (Ongaro's thesis, 6.3). Every write carries a session id and a sequence number, the
 * same in all its attempts, and each group's state machine applies each such pair once. Every attempt also carries the lowest
 * outstanding sequence number: the responses below it have arrived, so the groups may forget them.
 *
 * Invariants: a pair identifies one write forever; `acknowledgedBelow` is never above the sequence number that it is sent with; a
 * session has at most `LIMITS.maxSessionWindow` sequence numbers between its lowest outstanding one and its next.
 *
 * Eventual buckets have no session tables. They recognize a retry by its version (`version-clock.ts`), which a write keeps
 * through all its attempts, with one exception: if the first response says that the key has a newer version, the write gets a
 * version above that, so that it replaces what was there before it began. This is not done if an earlier attempt may have been
 * applied, because the newer value may have been written after it.
 *
 * Groups forget a session after `LIMITS.sessionIdleMs` of cluster time. A call's timeout does not rule that out, because it stands still
 * while a laptop sleeps or a function is frozen, and because cluster time can leap. So a request id expires well before its session can.
 * From level 6 on, groups also reject the retries of a forgotten session themselves.
 *
 * Departure from the thesis: one stuck write would block the window for all others, so the client then continues under a new
 * session. The old session ends when its last write does.
 */
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../base/eventual-version.js';
import { LIMITS } from '../../base/limits.js';
import { encodeBulkString, type RequestWriter } from './resp-writer.js';
import { VersionClock } from './version-clock.js';

/** The number of arguments that a `WriteRequestId` adds to a RESP request. */
export const REQUEST_ID_ARG_COUNT = 5;
const SESSION_BYTES = 8;
const NO_SESSION = '0'.repeat(2 * SESSION_BYTES);

function randomSession(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(SESSION_BYTES));
  const id = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return id === NO_SESSION ? randomSession() : id;
}

class WriteSession {
  readonly id = randomSession();
  /** The encoded start of the STAMP option of `QUOIN.WRITE` and `QUOIN.REMOVE`: everything before the sequence number. */
  readonly option = Buffer.concat([encodeBulkString('STAMP'), encodeBulkString(this.id)]);
  #next = 1;
  /** The outstanding sequence numbers. Insertion order is ascending order. */
  readonly #open = new Set<number>();

  get lowestOpen(): number {
    for (const sequence of this.#open) return sequence;
    return this.#next;
  }

  get full(): boolean {
    return this.#next - this.lowestOpen >= LIMITS.maxSessionWindow;
  }

  begin(): number {
    const sequence = this.#next++;
    this.#open.add(sequence);
    return sequence;
  }

  end(sequence: number): void {
    this.#open.delete(sequence);
  }
}

/** The idempotency key of one write: its session, its sequence number and its version for eventual buckets. */
export class WriteRequestId {
  readonly #session: WriteSession;
  readonly #sequence: number;
  readonly #versions: VersionClock;
  readonly #beganAtWallMs = Date.now();
  readonly #aheadOfWallMs: number;
  #version: number | undefined;

  constructor(session: WriteSession, versions: VersionClock) {
    this.#session = session;
    this.#sequence = session.begin();
    this.#versions = versions;
    this.#aheadOfWallMs = versions.aheadOfWallMs;
    this.#version = versions.next();
  }

  /** Whether the write has a version, so that eventual buckets can recognize a retry too. */
  get hasVersion(): boolean {
    return this.#version !== undefined;
  }

  /** Returns whether the groups may have forgotten the write by the time of a retry. The cluster's time is given if a node has just reported it. */
  hasExpired(clusterTimeMs?: number): boolean {
    if (Date.now() - this.#beganAtWallMs >= LIMITS.requestIdLifetimeMs) return true;
    if (clusterTimeMs === undefined || this.#version === undefined) return false;
    // After a sleep, versions lag behind by its length until a node reports the time again.
    const versionMs = VERSION_EPOCH_MS + this.#version / VERSIONS_PER_MS;
    const beganAtMs = Math.max(versionMs, this.#beganAtWallMs + this.#aheadOfWallMs);
    return clusterTimeMs - beganAtMs >= LIMITS.requestIdLifetimeMs;
  }

  /** Gives the next attempts a version above `version`. Called only if no earlier attempt was applied. */
  putAbove(version: number): void {
    this.#version = this.#versions.next(version);
  }

  /** Returns the request id as HTTP headers for an attempt that is sent now. */
  headers(): Readonly<Record<string, string>> {
    return {
      'quoin-session': this.#session.id,
      'quoin-sequence': String(this.#sequence),
      'quoin-acknowledged-below': String(this.#session.lowestOpen),
      ...(this.#version !== undefined && { 'quoin-version': String(this.#version) }),
    };
  }

  /** Writes the request id as `REQUEST_ID_ARG_COUNT` arguments of a RESP request. */
  write(writer: RequestWriter): void {
    writer.encoded(this.#session.option);
    writer.number(this.#sequence);
    writer.number(this.#session.lowestOpen);
    writer.number(this.#version ?? 0);
  }

  /** Marks the write as answered or abandoned: it will not be sent again. */
  end(): void {
    this.#session.end(this.#sequence);
  }
}

export class WriteSessions {
  readonly versions = new VersionClock();
  #current = new WriteSession();

  begin(): WriteRequestId {
    if (this.#current.full) this.#current = new WriteSession();
    return new WriteRequestId(this.#current, this.versions);
  }
}
