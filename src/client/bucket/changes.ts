/**
 * The iterator over the changes of a bucket. It sends one request after another, each to any node, and resumes after the last
 * change that it received. A response has whole commits. The positions inside them are computed and resumed here
 * (`base/watch/inner-positions.ts`), so they are exact with nodes of any release.
 */
import { QuoinError } from '../../base/errors.js';
import {
  type CommittedChange,
  listChangePositions,
  ResumedCommit,
} from '../../base/watch/inner-positions.js';
import { SNAPSHOT_POSITION } from '../../base/watch/position-text.js';
import { onAbort, sleepOn } from '../signals.js';
import type { ApplicationRuntime } from '../timers.js';
import type { CallOptions } from './inputs.js';

export interface WatchOptions extends CallOptions {
  /** Only keys that begin with this. Default: all. */
  readonly prefix?: string | Uint8Array;
  /** The position of the change after which to resume. '0' starts with all current keys. Default: from now on. */
  readonly after?: string;
}

/** What has happened to a key. The changes of one transaction follow each other. */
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
  /** Pass this as `after` to resume a watch with the next change, also inside a transaction. */
  readonly position: string;
  /** Whether this is the last change that the watch delivers of its transaction. It is true for `reset`. */
  readonly endsCommit: boolean;
}

/** Unless a node says where a commit ends, its changes have the same position. */
export type ReceivedChange = Omit<Change, 'endsCommit'> & { readonly endsCommit?: boolean };

/** An iteration that continues until the consumer ends the loop. If its signal is aborted, it rejects with the signal's reason. */
export interface Changes<Item = Change> extends AsyncIterableIterator<Item>, Disposable, AsyncDisposable {
  /**
   * Resolves when the watch is established, so that every later change will be delivered. Rejects with the same errors as the
   * iteration.
   */
  ready(): Promise<void>;
}

/** One response of a watch. */
export interface ChangesPage {
  readonly changes: readonly ReceivedChange[];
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
): ReceivedChange {
  return { type: type as Change['type'], key: key.toString('utf8'), keyBytes: key, value, version, position };
}

function* groupByCommit(changes: readonly ReceivedChange[]): Generator<readonly ReceivedChange[]> {
  let first = 0;
  for (const [at, { endsCommit, position }] of changes.entries()) {
    if (!(endsCommit ?? changes[at + 1]?.position !== position)) continue;
    yield changes.slice(first, at + 1);
    first = at + 1;
  }
}

function toCommittedChanges(commit: readonly ReceivedChange[]): CommittedChange[] {
  return commit.map(({ keyBytes, version }) => ({ key: keyBytes, version }));
}

function addPositions(commit: readonly ReceivedChange[], previous: string, end: string): Change[] {
  const positions = listChangePositions(toCommittedChanges(commit), previous, end);
  return commit.map((change, at) => ({
    ...change,
    position: positions[at]!,
    endsCommit: at === commit.length - 1,
  }));
}

export class ChangeIterator implements Changes {
  readonly #ready: Promise<void>;
  readonly #read: ReadChanges;
  readonly #runtime: ApplicationRuntime;
  readonly #ending = new AbortController();
  readonly #signal: AbortSignal | undefined;
  readonly #forgetSignal: (() => void) | undefined;
  #position: string | undefined;
  /** Set until the commit inside which the watch resumes has come again. */
  #interrupted: ResumedCommit | undefined;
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
    this.#interrupted = ResumedCommit.parse(after);
    this.#position = this.#interrupted?.before ?? after;
    this.#ready = after === undefined || signal?.aborted === true ? this.#fetchChanges() : Promise.resolve();
    this.#lastNext = this.#ready.catch((error: unknown) => {
      // A loop that is ended before its watch has begun ends like any other.
      if (!this.#ending.signal.aborted) throw error;
    });
    // Avoid an unhandled rejection. The iteration, if there is one, reports the error.
    this.#lastNext.catch(() => {});
  }

  ready(): Promise<void> {
    return this.#ready;
  }

  get isEnded(): boolean {
    return this.#ending.signal.aborted;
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
    const page = await reading.finally(() => this.#signal?.throwIfAborted());
    this.#changes =
      this.#interrupted === undefined ? this.#takeAll(page) : this.#takeRest(this.#interrupted, page);
    this.#next = 0;
  }

  #takeAll({ changes, position }: ChangesPage): Change[] {
    let previous = this.#position ?? SNAPSHOT_POSITION;
    this.#position = position;
    return [...groupByCommit(changes)].flatMap((commit) => {
      const from = previous;
      previous = commit.at(-1)!.position;
      return addPositions(commit, from, previous);
    });
  }

  /** Drops all other changes, because they come again after the end of the commit. */
  #takeRest(interrupted: ResumedCommit, { changes, position }: ChangesPage): Change[] {
    const { before, endText, delivered } = interrupted;
    const found = [...groupByCommit(changes)].find(
      (commit) => commit[0]!.type === 'reset' || interrupted.matches(toCommittedChanges(commit)),
    );
    if (found === undefined && !interrupted.isPassedAt(position)) {
      this.#position = position;
      return [];
    }
    const isLost = found === undefined || found[0]!.type === 'reset';
    this.#interrupted = undefined;
    this.#position = isLost ? SNAPSHOT_POSITION : endText;
    return isLost ? [] : addPositions(found, before, endText).slice(delivered);
  }
}
