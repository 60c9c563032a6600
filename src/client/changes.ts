/**
 * The changes of a bucket, as an application iterates them. The iterator asks for one answer after the other, each from any node, and goes
 * on behind the last change that it has got.
 */
import { QuoinError } from '../base/errors.js';
import type { CallOptions } from './inputs.js';
import { onAbort, pause } from './signals.js';

export interface WatchOptions extends CallOptions {
  /** Only keys that begin with this. Default: all. */
  readonly prefix?: string | Uint8Array;
  /** The position of a change, behind which to go on. '0': begin with all present keys. Default: from now on. */
  readonly after?: string;
}

/** What has happened to a key. Changes of one transaction follow each other, with the same position. */
export interface Change {
  /**
   * `put`, `delete`; `expire`: its time to live was over; `evict`: it made room, or was not used for too long. `reset`: earlier changes do not
   * count any more, and all present keys follow as `put`.
   */
  readonly type: 'put' | 'delete' | 'expire' | 'evict' | 'reset';
  /** As text. Bytes that are not valid UTF-8 become replacement characters: see `keyBytes`. Empty for `reset`. */
  readonly key: string;
  readonly keyBytes: Buffer;
  /** Undefined unless the type is `put`. */
  readonly value: Buffer | undefined;
  /** Of the key. 0 for `reset`. */
  readonly version: number;
  /** For `after`: a watch that continues here gets all that follows this change and the others of its transaction. */
  readonly position: string;
}

/** An endless iteration, until the loop ends. After an abort of its signal it rejects with the signal's reason. */
export interface Changes<Item = Change> extends AsyncIterableIterator<Item> {
  /** Resolves when the watch has begun: every later change will come. Rejects as the iteration does. */
  readonly begun: Promise<void>;
}

/** One answer. */
export interface ChangesRead {
  readonly changes: readonly Change[];
  readonly position: string;
}

/** Waits for changes behind a position; without one it only finds out where a watch begins. */
export type ReadChanges = (after: string | undefined, signal: AbortSignal) => Promise<ChangesRead>;

const NO_BYTES = Buffer.alloc(0);
/** After a failure that may pass: some node will answer again. */
const PAUSE_MS = 100;

export function changeOf(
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
  readonly #ending = new AbortController();
  readonly #signal: AbortSignal | undefined;
  readonly #forgetSignal: (() => void) | undefined;
  #position: string | undefined;
  #changes: readonly Change[] = [];
  #next = 0;
  /** Calls of `next` wait for each other. */
  #turn: Promise<unknown>;

  constructor(read: ReadChanges, after: string | undefined, signal?: AbortSignal) {
    this.#read = read;
    this.#signal = signal;
    this.#forgetSignal = signal && onAbort(signal, () => this.#end());
    if (signal?.aborted === true) this.#end();
    this.#position = after;
    this.begun = after === undefined || signal?.aborted === true ? this.#ask() : Promise.resolve();
    this.#turn = this.begun;
    // The iteration reports it, if there is one.
    this.begun.catch(() => {});
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Change, undefined>> {
    const result = this.#turn.then(() => this.#take());
    this.#turn = result.catch(() => {});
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
        await this.#ask();
      } catch (error) {
        if (signal.aborted) continue;
        if (!(error instanceof QuoinError) || !error.retriable) throw error;
        await pause(PAUSE_MS, signal);
      }
    }
  }

  async #ask(): Promise<void> {
    this.#signal?.throwIfAborted();
    const reading = this.#read(this.#position, this.#ending.signal);
    const { changes, position } = await reading.finally(() => this.#signal?.throwIfAborted());
    this.#changes = changes;
    this.#next = 0;
    this.#position = position;
  }
}
