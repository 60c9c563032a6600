/**
 * Long-polls the cluster for changed keys while the cache is in use. Each request waits at a node only briefly, because each
 * response revalidates the cache as of the time when its request was sent.
 *
 * It does not keep the process alive.
 */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import type { InvalidationBatch } from './changed-keys.js';
import type { NearCache } from './near-cache.js';

/** Waits for changes after a position. Without a position it only returns where to start. Rejects with `QuoinError`. */
type FetchChangedKeys = (after: string | undefined, waitMs: number) => Promise<InvalidationBatch>;

/**
 * The fraction of `maxStalenessMs` that one request waits. The next response must arrive before the cache goes stale, from
 * another node if necessary.
 */
const WAIT_SHARE = 1 / 3;
/** The longest duration of one long poll. Proxies may close idle connections after half a minute. */
const MAX_LONG_POLL_MS = 10_000;
/** A cache that has not been used for this long is emptied, and polling stops. */
const IDLE_MS = 60_000;
const PAUSE_MS = 100;
/** How long the first read waits for polling to start. After that it goes to the cluster anyway, and its result is not cached. */
const MAX_STARTUP_WAIT_MS = 1000;

function pause(): Promise<void> {
  return new Promise((resolve) => {
    // In browsers, `setTimeout` returns a number.
    const timer: { readonly unref?: () => unknown } | number = setTimeout(resolve, PAUSE_MS);
    if (typeof timer === 'object') timer.unref?.();
  });
}

/** `over` stops polling until the next read restarts it. */
type Outcome = 'answered' | 'failed' | 'over';

/** Errors that make a near cache impossible. They are reported to the application. */
const FATAL_CODES: ReadonlySet<ErrorCode> = new Set(['NOT_SUPPORTED', 'NOT_PERMITTED']);

export class NearCacheFollower {
  readonly #cache: NearCache;
  readonly #fetchChanges: FetchChangedKeys;
  readonly #maxStalenessMs: number;
  #position: string | undefined;
  #isRunning = false;
  #firstOutcome: Promise<unknown> | undefined;
  #hasBegun = false;
  /** Why the changes of the bucket cannot be followed. */
  #rejection: QuoinError | undefined;

  constructor(cache: NearCache, maxStalenessMs: number, fetchChanges: FetchChangedKeys) {
    this.#cache = cache;
    this.#maxStalenessMs = maxStalenessMs;
    this.#fetchChanges = fetchChanges;
  }

  /** Called on each cache miss. The first one waits until polling has started, so that its result can be cached. */
  async follow(): Promise<void> {
    if (!this.#isRunning) void this.#run();
    if (!this.#hasBegun) await this.#begin();
    if (this.#rejection !== undefined) throw this.#rejection;
  }

  async #begin(): Promise<void> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    // This timer also keeps the process alive, which the background request does not.
    const late = new Promise((resolve) => {
      timer = setTimeout(resolve, MAX_STARTUP_WAIT_MS);
    });
    await Promise.race([this.#firstOutcome, late]);
    clearTimeout(timer);
    this.#hasBegun = true;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let outcome: Outcome = 'answered'; outcome !== 'over';) {
      const polling = this.#pollOnce();
      this.#firstOutcome ??= polling;
      outcome = await polling;
      if (outcome === 'failed') await pause();
      if (performance.now() - this.#cache.usedAtMs >= IDLE_MS) outcome = 'over';
    }
    this.#cache.clear();
    this.#position = undefined;
    this.#isRunning = false;
  }

  async #pollOnce(): Promise<Outcome> {
    const sentAtMs = performance.now();
    try {
      const changed = await this.#fetchChanges(this.#position, this.#waitMs);
      this.#position = changed.isReset ? undefined : changed.position;
      this.#rejection = undefined;
      this.#cache.take(changed, sentAtMs);
      return 'answered';
    } catch (error) {
      return this.#failed(error instanceof QuoinError ? error : new QuoinError('INTERNAL', String(error)));
    }
  }

  /** How long the next request may wait for changes: 0 while the cache is too stale to serve reads. */
  get #waitMs(): number {
    if (this.#position === undefined || this.#cache.stalenessMs >= this.#maxStalenessMs) return 0;
    return Math.min(MAX_LONG_POLL_MS, Math.floor(this.#maxStalenessMs * WAIT_SHARE));
  }

  #failed(cause: QuoinError): Outcome {
    const { code, message, remedy } = cause;
    const isRefused = FATAL_CODES.has(code);
    // Another node may respond soon. If none does, the cache stops serving reads once it is too stale.
    if (!isRefused && code !== 'CLOSED' && code !== 'DIRECTORY_LOST') return 'failed';
    if (isRefused)
      this.#rejection = new QuoinError(code, `there can be no near cache: ${message}`, { cause, remedy });
    return 'over';
  }
}
