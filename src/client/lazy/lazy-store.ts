/**
 * Opens a store at its first call, and holds calls back until it is open.
 *
 * Invariants:
 * - calls reach the store in the order in which they were made;
 * - a failed opening rejects the calls that have waited for it, and the next call opens again;
 * - at most one store is open, opening or closing at a time.
 */
import { asError, invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { BucketHandle } from '../bucket/bucket-handle.js';
import type { BucketTransport } from '../bucket/bucket-transport.js';
import { Computations } from '../bucket/computations.js';
import { warn } from '../known-options.js';
import { linkSignals, unlessAborted } from '../signals.js';
import type { Store } from '../store.js';

/** A directory needs this. A client keeps its process alive by itself, and has nothing to close at the end. */
export interface ProcessLifecycle {
  /** Keeps the process alive until `work` has settled, and returns it. */
  hold<Result>(work: Promise<Result>): Promise<Result>;
  /** Calls `close` when the process has nothing left to do. Returns a function that cancels this. */
  beforeExit(close: () => void): () => void;
}

export interface StoreSource {
  open(): Promise<Store>;
  readonly lifecycle?: ProcessLifecycle | undefined;
  /** A test store belongs to its test, which resets and closes it. */
  readonly isTestStore?: boolean;
}

export interface LazyCallOptions {
  readonly signal?: AbortSignal | undefined;
  /** The memory that the call holds while it waits. */
  readonly sizeBytes?: number;
  /** Such a call keeps no process alive. */
  readonly isBackground?: boolean;
}

export function getTransport(store: Store, bucketName?: string): BucketTransport {
  return (store.bucket(bucketName) as BucketHandle).transport;
}

export class LazyStore {
  readonly source: StoreSource;
  readonly computations = new Computations();
  readonly #closing = new AbortController();
  readonly closing: AbortSignal = this.#closing.signal;
  #store: Store | undefined;
  #opening: Promise<Store> | undefined;
  /** Resolves once the store that was idle has closed. */
  #idleClose: Promise<void> | undefined;
  #closed: Promise<void> | undefined;
  #stopListening: (() => void) | undefined;
  #waitingCalls = 0;
  #waitingBytes = 0;
  #hasBegun = false;

  constructor(source: StoreSource, opened?: Store) {
    this.source = source;
    this.#store = opened;
  }

  /** The store, once it has opened. It stays after `close`. */
  get opened(): Store | undefined {
    return this.#store;
  }

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Whether `run` holds its call back. Right after the opening, a new call must not overtake those that have waited. */
  get mustWait(): boolean {
    return this.#store === undefined || this.#waitingCalls > 0;
  }

  /** Passes the open store to `call`. Like a transport, it may throw instead of rejecting. */
  run<Result>(call: (store: Store) => Promise<Result>, options: LazyCallOptions = {}): Promise<Result> {
    if (this.closing.aborted) return Promise.reject(this.closing.reason as Error);
    const result = this.mustWait ? this.#enqueue(call, options) : call(this.#store!);
    return options.isBackground === true ? result : this.hold(result);
  }

  hold<Result>(work: Promise<Result>): Promise<Result> {
    return this.source.lifecycle?.hold(work) ?? work;
  }

  /** Calls that still wait for the opening reject with CLOSED, and have had no effect. */
  close(reason = 'the store was closed'): Promise<void> {
    this.#closing.abort(new QuoinError('CLOSED', reason));
    this.#closed ??= this.hold(this.#closeStore());
    return this.#closed;
  }

  async #closeStore(): Promise<void> {
    if (this.#store === undefined) await Promise.allSettled([this.#idleClose, this.#opening]);
    this.#stopListening?.();
    if (this.source.isTestStore !== true) await this.#store?.close();
  }

  async #enqueue<Result>(
    call: (store: Store) => Promise<Result>,
    { signal, sizeBytes = 0 }: LazyCallOptions,
  ): Promise<Result> {
    signal?.throwIfAborted();
    if (
      this.#waitingCalls >= LIMITS.maxInflightRequestsPerGroup ||
      this.#waitingBytes + sizeBytes > LIMITS.maxClientBytes
    )
      throw new QuoinError('OVERLOADED', 'too many calls wait for the store to open');
    this.#opening ??= this.hold(this.#open());
    // Each call takes the same steps from here on, with or without a signal, so that they stay in order.
    const ending = new AbortController();
    const unlink = linkSignals(ending, [signal, this.closing]);
    this.#waitingCalls++;
    this.#waitingBytes += sizeBytes;
    let store: Store;
    try {
      store = await unlessAborted(this.#opening, ending.signal);
      ending.signal.throwIfAborted();
    } finally {
      unlink();
      this.#waitingCalls--;
      this.#waitingBytes -= sizeBytes;
    }
    return await call(store);
  }

  async #open(): Promise<Store> {
    invariant(this.#store === undefined, 'a store opens only after the previous one has closed');
    this.#hasBegun = true;
    try {
      await this.#idleClose;
      this.closing.throwIfAborted();
      const store = await this.source.open();
      // A failed directory ends its work when the process opens it again.
      const unlink = linkSignals(this.#closing, [getTransport(store).closing]);
      const cancel = this.source.lifecycle?.beforeExit(() => this.#closeIdle(store));
      this.#stopListening = () => {
        unlink();
        cancel?.();
      };
      this.#store = store;
      return store;
    } catch (error) {
      this.#opening = undefined;
      throw error;
    }
  }

  /** The application's own listener of `beforeExit` may still make calls, which then open the store again. */
  #closeIdle(store: Store): void {
    this.#stopListening?.();
    this.#store = undefined;
    this.#opening = undefined;
    this.#idleClose = this.hold(Promise.resolve(store.close())).catch((error: unknown) =>
      warn(`the store was not closed cleanly: ${asError(error).message}`),
    );
  }
}
