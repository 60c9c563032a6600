/** The transport of a bucket over the network. It builds the calls that `Caller` sends over RESP or HTTP. */
import { QuoinError } from '../../base/errors.js';
import type { PlainReply } from '../../base/plain-reply.js';
import type { EntriesQuestion } from '../bucket/arguments.js';
import type { Bytes, KeyedEntry } from '../bucket/bucket.js';
import type {
  BucketTransport,
  KeyCallArguments,
  KeyCallName,
  KeyCallResult,
  Page,
} from '../bucket/bucket-transport.js';
import type { ChangesRead } from '../bucket/changes.js';
import type { TransactionStep } from '../bucket/transaction.js';
import type { Call } from '../calls/call.js';
import { ChangesCall } from '../calls/changes-call.js';
import { CommitCall } from '../calls/commit-call.js';
import { EntriesCall } from '../calls/entries-call.js';
import { BucketWords, EntryCall, ReadCall, RemoveCall, WriteCall } from '../calls/key-call.js';
import { HAS, INCREMENT, OperationCall, TAKE, TOUCH } from '../calls/operation-call.js';
import { PageCall } from '../calls/scan-call.js';
import type { CollectionCommand, CommandWords } from '../collections/command.js';
import { CollectionCommandCall } from '../collections/command-call.js';
import { TurnCall } from '../collections/ready-call.js';
import { LeavePlaceCall, TakePlaceCall } from '../locks/lock-call.js';
import type { LockPlace, PlaceWish } from '../locks/lock-queue.js';
import { type ChangedKeys, ChangedKeysCall } from '../near-cache/changed-keys.js';
import { SYSTEM_CLOCK } from '../timers.js';
import type { Caller } from './caller.js';

const KEY_CALLS: {
  readonly [Name in KeyCallName]: (
    bucket: BucketWords,
    key: Bytes,
    args: KeyCallArguments<Name>,
  ) => Call<KeyCallResult<Name>>;
} = {
  get: (bucket, key, args) => new ReadCall(bucket, key, args),
  getEntry: (bucket, key, args) => new EntryCall(bucket, key, args),
  has: (bucket, key, args) => new OperationCall(bucket, HAS, key, args),
  set: (bucket, key, args) => new WriteCall(bucket, key, args.value, args),
  delete: (bucket, key, args) => new RemoveCall(bucket, key, args),
  increment: (bucket, key, args) => new OperationCall(bucket, INCREMENT, key, args, args.by),
  touch: (bucket, key, { ttlMs, token }) => new OperationCall(bucket, TOUCH, key, { token }, ttlMs),
  getAndDelete: (bucket, key, args) => new OperationCall(bucket, TAKE, key, args),
};

export class NetworkTransport implements BucketTransport {
  readonly name: string;
  readonly clock = SYSTEM_CLOCK;
  readonly #words: BucketWords;
  readonly #caller: Caller;

  constructor(name: string, caller: Caller) {
    this.name = name;
    this.#words = new BucketWords(name);
    this.#caller = caller;
  }

  call<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal?: AbortSignal,
  ): Promise<KeyCallResult<Name>> {
    return this.#caller.run(KEY_CALLS[name](this.#words, key, args), signal);
  }

  runCommand(command: CollectionCommand, token?: number, signal?: AbortSignal): Promise<PlainReply> {
    return this.#caller.run(new CollectionCommandCall(this.#words, command, token), signal);
  }

  awaitTurn(command: CommandWords, waitMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#caller.wait(
      (longestMs) => new TurnCall(this.name, command, Math.min(waitMs, longestMs)),
      signal,
    );
  }

  commit(steps: readonly TransactionStep[], token?: number, signal?: AbortSignal): Promise<true> {
    return this.#caller.run(new CommitCall(this.name, steps, token), signal);
  }

  listKeys(prefix: Buffer, limit: number, cursor = '0', signal?: AbortSignal): Promise<Page<Buffer>> {
    return this.#caller.run(new PageCall(this.name, prefix, limit, cursor), signal);
  }

  listEntries(
    query: EntriesQuestion,
    limit: number,
    cursor?: string,
    signal?: AbortSignal,
  ): Promise<Page<KeyedEntry>> {
    return this.#caller.run(new EntriesCall(this.name, query, limit, cursor), signal);
  }

  readChanges(prefix: Buffer, after: string | undefined, signal: AbortSignal): Promise<ChangesRead> {
    return this.#caller.wait((waitMs) => new ChangesCall(this.name, prefix, after, waitMs), signal);
  }

  changedKeys(after: string | undefined, waitMs: number): Promise<ChangedKeys> {
    return this.#caller.askInBackground(new ChangedKeysCall(this.name, after, waitMs), waitMs);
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
}
