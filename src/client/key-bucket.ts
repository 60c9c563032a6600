/** The bucket handle of `quoin/client`. Each method builds calls and passes them to `Caller`. */
import { QuoinError } from '../base/errors.js';
import type { PlainReply } from '../base/plain-reply.js';
import {
  checkOptions,
  entriesQuestionOf,
  expectedOf,
  incrementOf,
  pageSizeOf,
  replicasOf,
  stalenessOf,
  tokenOf,
  ttlOf,
  watchOf,
} from './arguments.js';
import {
  type Bytes,
  type ChangeOptions,
  type DeleteOptions,
  type EntriesOptions,
  type Entry,
  type ExpiryOptions,
  type HasOptions,
  type KeyedEntry,
  type ReadOptions,
  type ScanOptions,
  toBuffer,
  type WriteOptions,
} from './bucket.js';
import { BucketMethods } from './bucket-methods.js';
import type { Call } from './call.js';
import type { Caller } from './caller.js';
import { ChangeIterator, type Changes, type WatchOptions } from './changes.js';
import { ChangesCall } from './changes-call.js';
import type { CollectionCommand, CommandWords } from './collections/command.js';
import { CollectionCommandCall } from './collections/command-call.js';
import { TurnCall } from './collections/turn-call.js';
import { CommitCall } from './commit-call.js';
import { EntriesCall, type EntriesPage } from './entries-call.js';
import { BucketWords, EntryCall, ReadCall, type ReadChoice, RemoveCall, WriteCall } from './key-call.js';
import { LeavePlaceCall, TakePlaceCall } from './locks/lock-call.js';
import type { LockPlace, PlaceWish } from './locks/lock-places.js';
import { type ChangedKeys, ChangedKeysCall } from './near-cache/changed-keys.js';
import {
  HAS,
  INCREMENT,
  type KeyOperation,
  OperationCall,
  type OperationChoice,
  TAKE,
  TOUCH,
} from './operation-call.js';
import { type Page, PageCall } from './page-call.js';
import { untilAborted } from './signals.js';
import type { TransactionStep } from './transaction.js';

function readChoiceOf(options: ReadOptions | undefined): ReadChoice {
  return { r: replicasOf('r', options), maxStalenessMs: stalenessOf(options) };
}

export class KeyBucket extends BucketMethods {
  readonly #words: BucketWords;
  readonly #caller: Caller;

  constructor(name: string, caller: Caller) {
    super(caller.computations);
    this.#words = new BucketWords(name);
    this.#caller = caller;
  }

  get name(): string {
    return this.#words.name;
  }

  async get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    checkOptions('get', options);
    return await this.#caller.run(new ReadCall(this.#words, key, readChoiceOf(options)), options?.signal);
  }

  async getEntry(key: Bytes, options?: ReadOptions): Promise<Entry | undefined> {
    checkOptions('get', options);
    return await this.#caller.run(new EntryCall(this.#words, key, readChoiceOf(options)), options?.signal);
  }

  async set(key: Bytes, value: Bytes, options?: WriteOptions): Promise<number> {
    checkOptions('set', options);
    const choice = { ttlMs: ttlOf(options), w: replicasOf('w', options), token: tokenOf(options) };
    return await this.#caller.run(new WriteCall(this.#words, key, value, choice), options?.signal);
  }

  async delete(key: Bytes, options?: DeleteOptions): Promise<boolean> {
    checkOptions('delete', options);
    const choice = { w: replicasOf('w', options), token: tokenOf(options) };
    return await this.#caller.run(new RemoveCall(this.#words, key, choice), options?.signal);
  }

  async has(key: Bytes, options?: HasOptions): Promise<boolean> {
    checkOptions('has', options);
    return await this.#operate(HAS, key, { r: replicasOf('r', options) }, options);
  }

  async increment(key: Bytes, by = 1, options?: ExpiryOptions): Promise<number> {
    checkOptions('increment', options);
    const choice = { argument: incrementOf(by), ttlMs: ttlOf(options), token: tokenOf(options) };
    return await this.#operate(INCREMENT, key, choice, options);
  }

  async touch(key: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean> {
    checkOptions('touch', options);
    const choice = { argument: ttlOf({ ttlMs }), token: tokenOf(options) };
    const isChanged = await this.#operate(TOUCH, key, choice, options);
    // Removing the TTL reports no change for a key that has none, so check whether the key exists.
    return isChanged || (ttlMs === 0 && (await this.has(key, options)));
  }

  async getAndDelete(key: Bytes, options?: ChangeOptions): Promise<Buffer | undefined> {
    checkOptions('getAndDelete', options);
    return await this.#operate(TAKE, key, { token: tokenOf(options) }, options);
  }

  async compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Bytes,
    options?: ExpiryOptions,
  ): Promise<number | undefined> {
    checkOptions('set', options);
    return await this.#setWhere(expectedOf(expected), key, value, options);
  }

  /** Writes only when the key exists. Returns the new version, or undefined when it does not. */
  async replace(key: Bytes, value: Bytes, options?: ExpiryOptions): Promise<number | undefined> {
    return await this.#setWhere('present', key, value, options);
  }

  async *scanBytes(options: ScanOptions = {}): AsyncIterable<Buffer> {
    const prefix = toBuffer(options.prefix ?? '');
    const limit = pageSizeOf(options);
    let cursor: string | null = '0';
    while (cursor !== null) {
      const page: Page = await this.#caller.run(
        new PageCall(this.name, prefix, limit, cursor),
        options.signal,
      );
      yield* untilAborted(page.keys, options.signal);
      cursor = page.cursor;
    }
  }

  async *entries(options?: EntriesOptions): AsyncIterable<KeyedEntry> {
    const question = entriesQuestionOf(options);
    let left = question.limit;
    let cursor: string | undefined;
    do {
      const limit = Math.min(left, question.pageSize);
      const page: EntriesPage = await this.#caller.run(
        new EntriesCall(this.name, question, limit, cursor),
        options?.signal,
      );
      yield* untilAborted(page.entries, options?.signal);
      left -= page.entries.length;
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined && left > 0);
  }

  watch(options: WatchOptions = {}): Changes {
    const { prefix, after } = watchOf(options);
    return new ChangeIterator(
      (position, signal) =>
        this.#caller.wait((waitMs) => new ChangesCall(this.name, prefix, position, waitMs), signal),
      after,
      options.signal,
    );
  }

  /** Returns the keys that have changed after a position. Used by near caches. */
  async changedKeys(after: string | undefined, waitMs: number): Promise<ChangedKeys> {
    return await this.#caller.askInBackground(new ChangedKeysCall(this.name, after, waitMs), waitMs);
  }

  async runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply> {
    const token = command.isWrite ? tokenOf(options) : undefined;
    return await this.#caller.run(new CollectionCommandCall(this.#words, command, token), options?.signal);
  }

  awaitTurn(command: CommandWords, waitMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#caller.wait(
      (longestMs) => new TurnCall(this.name, command, Math.min(waitMs, longestMs)),
      signal,
    );
  }

  async commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean> {
    const call = new CommitCall(this.name, steps, tokenOf(options));
    return (await this.#unlessRefused(call, options)) !== undefined;
  }

  /** Aborted when the client is closed. */
  get closing(): AbortSignal | undefined {
    return this.#caller.presence?.closing;
  }

  async takePlace(name: Buffer, wish: PlaceWish, signal: AbortSignal): Promise<LockPlace> {
    const { token } = wish;
    if (token === 0) {
      const place = await this.#caller.run(new TakePlaceCall(this.name, name, wish), signal);
      this.#caller.presence?.hold({ bucket: this.name, name, token: place.token });
      return place;
    }
    try {
      return await this.#caller.wait((longestMs) => {
        const waitMs = Math.min(wish.waitMs, longestMs);
        return new TakePlaceCall(this.name, name, { ...wish, waitMs });
      }, signal);
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'LOCK_LOST')
        this.#caller.presence?.forget({ bucket: this.name, name, token });
      throw error;
    }
  }

  async leavePlace(name: Buffer, token: number): Promise<void> {
    try {
      await this.#caller.run(new LeavePlaceCall(this.name, name, token));
    } finally {
      this.#caller.presence?.forget({ bucket: this.name, name, token });
    }
  }

  async #operate<Result>(
    operation: KeyOperation<Result>,
    key: Bytes,
    choice: OperationChoice,
    options: ChangeOptions | undefined,
  ): Promise<Result> {
    return await this.#caller.run(new OperationCall(this.#words, operation, key, choice), options?.signal);
  }

  async #setWhere(
    expected: number | 'absent' | 'present',
    key: Bytes,
    value: Bytes,
    options: ExpiryOptions | undefined,
  ): Promise<number | undefined> {
    // The node rejects options that are not valid for a conditional write.
    const choice = { ttlMs: ttlOf(options), w: replicasOf('w', options), expected, token: tokenOf(options) };
    return await this.#unlessRefused(new WriteCall(this.#words, key, value, choice), options);
  }

  /** Runs the call, and returns undefined if it fails with CONDITION_FAILED. */
  async #unlessRefused<Result>(
    call: Call<Result>,
    options: ChangeOptions | undefined,
  ): Promise<Result | undefined> {
    try {
      return await this.#caller.run(call, options?.signal);
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'CONDITION_FAILED') return undefined;
      throw error;
    }
  }
}
