/**
 * The iterator over the changes of a bucket. It sends one request after another, each to any node, and resumes after the last
 * change that it received.
 */
import { QuoinError } from '../../base/errors.js';
import { onAbort, sleepOn } from '../signals.js';
import type { ApplicationRuntime } from '../timers.js';
import type { CallOptions } from './inputs.js';

export interface WatchOptions extends CallOptions {
  /** Only keys that begin with this. Default: all. */
  readonly prefix?: string | Uint8Array;
  /** The position of the change after which to resume. '0' starts with all current keys. Default: from now on. */
  readonly after?: string;
}

/** What has happened to a key. Changes of one transaction follow each other, with the same position. */
export interface Change {
  /**
   * `put` or `delete`; `expire` if the key's time to live ran out; `evict` if it was removed to free space or was idle for too
   * long. `reset` means that the watcher must drop its state; all current keys follow as `put`.
   */
  readonly type: 'put' | 'delete' | 'expire' | 'evict' | 'reset';
  /** As text. Bytes that are not valid UTF-8 become replacement characters: see `keyBytes`. Empty for `reset`. */
  readonly key: string;
  readonly keyBytes: Buffer;
  /** Undefined unless the type is `put`. */
  readonly value: Buffer | undefined;
  /** The version of the key, or 0 for `reset`. */
  readonly version: number;
  /** Pass this as `after` to resume a watch after this change and the others of its transaction. */
  readonly position: string;
}

/** An iteration that continues until the consumer ends the loop. If its signal is aborted, it rejects with the signal's reason. */
export interface Changes<Item = Change> extends AsyncIterableIterator<Item>, Disposable, AsyncDisposable {
  /**
   * Resolves when the watch is established, so that every later change will be delivered. Rejects with the same errors as the
   * iteration.
   */
  ready(): Promise<void>;
  /** @deprecated Use `ready()`. */
  readonly begun: Promise<void>;
}

/** One response of a watch. */
export interface ChangesPage {
  readonly changes: readonly Change[];
  readonly position: string;
}

/** Waits for changes after a position. Without a position it only returns where a new watch starts. */
export type ReadChanges = (after: string | undefined, signal: AbortSignal) => Promise<ChangesPage>;

const NO_BYTES = Buffer.alloc(0);
/** The delay before retrying after a transient failure. */
const PAUSE_MS = 100;

export function createChange(
  type: string,
  key: Buffer = NO_BYTES,
  value: Buffer | undefined,
  version: number,
  position: string,
): Change {
  return { type: type as Change['type'], key: key.toString('utf8'), keyBytes: key, value, version, position };
}

export class ChangeIterator implements Changes {
  readonly begun: Promise<void>;
  readonly #read: ReadChanges;
  readonly #runtime: ApplicationRuntime;
  readonly #ending = new AbortController();
  readonly #signal: AbortSignal | undefined;
  readonly #forgetSignal: (() => void) | undefined;
  #position: string | undefined;
  #changes: readonly Change[] = [];
  #next = 0;
  /** Serializes calls of `next`. */
  #lastNext: Promise<unknown>;

  constructor(
    read: ReadChanges,
    runtime: ApplicationRuntime,
    after: string | undefined,
    signal?: AbortSignal,
  ) {
    this.#runtime = runtime;
    this.#read = read;
    this.#signal = signal;
    this.#forgetSignal = signal && onAbort(signal, () => this.#end());
    if (signal?.aborted === true) this.#end();
    this.#position = after;
    this.begun = after === undefined || signal?.aborted === true ? this.#fetchChanges() : Promise.resolve();
    this.#lastNext = this.begun.catch((error: unknown) => {
      // A loop that is ended before its watch has begun ends like any other.
      if (!this.#ending.signal.aborted) throw error;
    });
    // Avoid an unhandled rejection. The iteration, if there is one, reports the error.
    this.#lastNext.catch(() => {});
  }

  ready(): Promise<void> {
    return this.begun;
  }

  /** Whether the next change has the position of the last one. A response never ends between two such changes. */
  get hasMoreAtPosition(): boolean {
    const next = this.#changes[this.#next];
    return next !== undefined && next.position === this.#changes[this.#next - 1]?.position;
  }

  [Symbol.dispose](): void {
    void this.return();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Change, undefined>> {
    const result = this.#lastNext.then(() => this.#take());
    this.#lastNext = result.catch(() => {});
    return result;
  }

  return(): Promise<IteratorResult<Change, undefined>> {
    this.#end();
    return Promise.resolve({ done: true, value: undefined });
  }

  #end(): void {
    this.#forgetSignal?.();
    this.#ending.abort(new QuoinError('CLOSED', 'the watch was ended'));
  }

  async #take(): Promise<IteratorResult<Change, undefined>> {
    const { signal } = this.#ending;
    for (;;) {
      this.#signal?.throwIfAborted();
      if (signal.aborted) return { done: true, value: undefined };
      if (this.#next < this.#changes.length) return { done: false, value: this.#changes[this.#next++]! };
      try {
        await this.#fetchChanges();
      } catch (error) {
        if (signal.aborted) continue;
        if (!(error instanceof QuoinError) || !error.retriable) throw error;
        await sleepOn(this.#runtime, PAUSE_MS, signal);
      }
    }
  }

  async #fetchChanges(): Promise<void> {
    this.#signal?.throwIfAborted();
    const reading = this.#read(this.#position, this.#ending.signal);
    const { changes, position } = await reading.finally(() => this.#signal?.throwIfAborted());
    this.#changes = changes;
    this.#next = 0;
    this.#position = position;
  }
}
