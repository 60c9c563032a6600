/**
 * Opens a store at its first call, and holds calls back until it is open.
 *
 * Invariants:
 * - calls reach the store in the order in which they were made;
 * - a failed opening rejects the calls that have waited for it, and the next call opens again;
 * - at most one store is open or opening;
 * - a location is not opened if a test store stands in for it, or did so when this object was made.
 */
import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { BucketHandle } from '../bucket/bucket-handle.js';
import type { BucketTransport } from '../bucket/bucket-transport.js';
import { Computations } from '../bucket/computations.js';
import { linkSignals, unlessAborted } from '../signals.js';
import type { Store } from '../store.js';
import { isSubstituted } from './substitution.js';

export interface StoreSource {
  open(): Promise<Store>;
  /** The URL or the absolute path. A test store has none. */
  readonly location?: string;
  /** Keeps the process alive until `work` has settled, and returns it. A client does that by itself. */
  hold?<Result>(work: Promise<Result>): Promise<Result>;
  /** Throws if `open` would create the store. */
  checkExists?(): void;
  /** A test store belongs to its test, which resets and closes it. */
  readonly isTestStore?: boolean;
}

export interface LazyCallOptions {
  readonly signal?: AbortSignal | undefined;
  /** The memory that the call holds while it waits. */
  readonly sizeBytes?: number;
  /** Such a call keeps no process alive. */
  readonly isBackground?: boolean;
  /** Such a call creates no store. */
  readonly mustExist?: boolean;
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
  #closed: Promise<void> | undefined;
  #stopListening: (() => void) | undefined;
  #waitingCalls = 0;
  #waitingBytes = 0;
  #hasBegun = false;
  /** The workers of a module that a test has run again may outlast the test store. */
  readonly #wasMadeInTest: boolean;

  constructor(source: StoreSource, opened?: Store) {
    this.source = source;
    this.#store = opened;
    this.#wasMadeInTest = isSubstituted(source.location);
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
    return this.source.hold?.(work) ?? work;
  }

  /** Calls that still wait for the opening reject with CLOSED, and have had no effect. */
  close(reason = 'the store was closed'): Promise<void> {
    this.#closing.abort(new QuoinError('CLOSED', reason));
    this.#closed ??= this.hold(this.#closeStore());
    return this.#closed;
  }

  async #closeStore(): Promise<void> {
    if (this.#store === undefined) await Promise.allSettled([this.#opening]);
    this.#stopListening?.();
    if (this.source.isTestStore !== true) await this.#store?.close();
  }

  async #enqueue<Result>(
    call: (store: Store) => Promise<Result>,
    { signal, sizeBytes = 0, mustExist = false }: LazyCallOptions,
  ): Promise<Result> {
    signal?.throwIfAborted();
    if (
      this.#waitingCalls >= LIMITS.maxInflightRequestsPerGroup ||
      this.#waitingBytes + sizeBytes > LIMITS.maxClientBytes
    )
      throw new QuoinError('OVERLOADED', 'too many calls wait for the store to open');
    if (this.#opening === undefined) this.#checkMayOpen(mustExist);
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

  /** A rejection here does not count as a beginning, so a test store can still take over. */
  #checkMayOpen(mustExist: boolean): void {
    if (this.#wasMadeInTest || isSubstituted(this.source.location))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'a test store stands in for the location of this Quoin, but serves another instance',
        {
          remedy:
            'A module that runs again, as after resetModules(), makes a new Quoin. Call createTestStore({ for: db }) for that one too.',
        },
      );
    if (mustExist) this.source.checkExists?.();
  }

  async #open(): Promise<Store> {
    invariant(this.#store === undefined, 'a store opens once');
    this.#hasBegun = true;
    try {
      const store = await this.source.open();
      // A failed directory ends its work when the process opens it again.
      this.#stopListening = linkSignals(this.#closing, [getTransport(store).closing]);
      this.#store = store;
      return store;
    } catch (error) {
      this.#opening = undefined;
      throw error;
    }
  }
}
