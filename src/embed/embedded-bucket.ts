/** A bucket handle over an embedded node: each method is one internal command. */

import { type ErrorCode, invariant, QuoinError } from '../base/errors.js';
import { toExpiryDate } from '../base/expiry-date.js';
import { rangeOf, restOfRange } from '../base/key-range.js';
import {
  checkOptions,
  entriesQuestionOf,
  expectedOf,
  incrementOf,
  pageSizeOf,
  replicasOf,
  tokenOf,
  ttlOf,
  watchOf,
} from '../client/arguments.js';
import {
  type Bytes,
  type CallOptions,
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
} from '../client/bucket.js';
import { BucketMethods } from '../client/bucket-methods.js';
import {
  type Change,
  ChangeIterator,
  type Changes,
  type ChangesRead,
  changeOf,
  type WatchOptions,
} from '../client/changes.js';
import type { CollectionCommand, CommandWords } from '../client/collections/command.js';
import { Computations } from '../client/computations.js';
import type { LockPlace, PlaceWish } from '../client/locks/lock-places.js';
import type { ChangedKeys } from '../client/near-cache/changed-keys.js';
import { unlessAborted, untilAborted } from '../client/signals.js';
import type { ApplicationClock } from '../client/timers.js';
import type { TransactionStep } from '../client/transaction.js';
import type { QuorumChoice } from '../replication/request.js';
import { rangeAnswerOf, rangeArguments } from '../store/range-query.js';
import {
  type Answered,
  AWAIT_TURN,
  CHANGED,
  type CommandName,
  FENCED,
  INCREMENT_WITH_TTL,
  LEAVE_PLACE,
  READ_COLLECTION,
  TAKE_PLACE,
  WATCH,
  WRITE_COLLECTION,
} from './packet.js';
import { argumentsOfStep } from './transaction-steps.js';

/** Sends a command to the node; rejects with `QuoinError`. */
export type Caller = (
  bucket: string,
  command: CommandName,
  args: readonly Buffer[],
  quorum?: QuorumChoice,
) => Promise<Answered>;

const ANY = Buffer.from('any');
const BEGIN = Buffer.from('0');
const NOTHING = Buffer.alloc(0);
const NEVER = new AbortController().signal;
/** The TTL argument that selects the bucket's default. */
const OWN_TTL = -1;

function bytesOf(answered: Answered | undefined): Buffer {
  invariant(Buffer.isBuffer(answered), 'the node did not answer with bytes');
  return answered;
}

function numberOf(answered: Answered | undefined): number {
  invariant(typeof answered === 'number', 'the node did not answer with a number');
  return answered;
}

function listOf(answered: Answered | undefined): readonly Answered[] {
  invariant(Array.isArray(answered), 'the node did not answer with a list');
  return answered as readonly Answered[];
}

function chosen(r: number | undefined, w: number | undefined): QuorumChoice | undefined {
  return r === undefined && w === undefined ? undefined : { r, w };
}

function textIn(answered: Answered | undefined): string {
  return bytesOf(answered).toString('latin1');
}

/** Decodes a change from its type, key, value or null, version and position. */
function changeIn(answered: Answered): Change {
  const [type, key, value, version, position] = listOf(answered);
  const bytes = value === null ? undefined : bytesOf(value);
  return changeOf(textIn(type), bytesOf(key), bytes, numberOf(version), textIn(position));
}

function isCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof QuoinError && error.code === code;
}

/** How long the node waits for a change or an element before it answers without one. */
const LONGEST_WAIT_MS = 10_000;
const WATCH_MS = Buffer.from(String(LONGEST_WAIT_MS));

export class EmbeddedBucket extends BucketMethods {
  readonly name: string;
  readonly #caller: Caller;
  /** If it is undefined, a lock holder notices that the node has stopped when it next renews its lease. */
  readonly closing: AbortSignal | undefined;

  constructor(
    name: string,
    caller: Caller,
    computations = new Computations(),
    { clock, closing }: { readonly clock?: ApplicationClock; readonly closing?: AbortSignal } = {},
  ) {
    super(computations, clock);
    this.closing = closing;
    this.name = name;
    this.#caller = caller;
  }

  async get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  async getEntry(key: Bytes, options?: ReadOptions): Promise<Entry | undefined> {
    checkOptions('get', options);
    if (options?.maxStalenessMs !== undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        'maxStalenessMs is for clients in other processes: here it would save nothing',
      );
    const quorum = chosen(replicasOf('r', options), undefined);
    const answered = await this.#call('quoin.get', [toBuffer(key)], options, quorum);
    if (answered === null) return undefined;
    const [value, version, expiresAtMs] = listOf(answered);
    const expiry = numberOf(expiresAtMs);
    return {
      value: bytesOf(value),
      version: numberOf(version),
      expiresAt: toExpiryDate(expiry),
    };
  }

  async set(key: Bytes, value: Bytes, options?: WriteOptions): Promise<number> {
    checkOptions('set', options);
    return numberOf(await this.#put(key, value, options, ANY));
  }

  async delete(key: Bytes, options?: DeleteOptions): Promise<boolean> {
    checkOptions('delete', options);
    const quorum = chosen(undefined, replicasOf('w', options));
    return (await this.#change('quoin.delete', [toBuffer(key), ANY], options, quorum)) === 1;
  }

  async has(key: Bytes, options?: HasOptions): Promise<boolean> {
    checkOptions('has', options);
    const quorum = chosen(replicasOf('r', options), undefined);
    return (await this.#call('exists', [toBuffer(key)], options, quorum)) === 1;
  }

  async increment(key: Bytes, by = 1, options?: ExpiryOptions): Promise<number> {
    checkOptions('increment', options);
    const increment = Buffer.from(String(incrementOf(by)));
    const ttlMs = ttlOf(options);
    const args = [toBuffer(key), increment];
    if (ttlMs === undefined) return numberOf(await this.#change('incrby', args, options));
    return numberOf(await this.#change(INCREMENT_WITH_TTL, [...args, Buffer.from(String(ttlMs))], options));
  }

  async touch(key: Bytes, ttlMs: number, options?: ChangeOptions): Promise<boolean> {
    checkOptions('touch', options);
    const ttl = Buffer.from(String(ttlOf({ ttlMs })));
    if (ttlMs > 0) return (await this.#change('pexpire', [toBuffer(key), ttl], options)) === 1;
    // PERSIST returns 0 for a key without a TTL, so check whether the key exists.
    return (await this.#change('persist', [toBuffer(key)], options)) === 1 || (await this.has(key, options));
  }

  async getAndDelete(key: Bytes, options?: ChangeOptions): Promise<Buffer | undefined> {
    checkOptions('getAndDelete', options);
    const answered = await this.#change('getdel', [toBuffer(key)], options);
    return answered === null ? undefined : bytesOf(answered);
  }

  async runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<Answered> {
    const words = [Buffer.from(command.name), ...command.args];
    if (command.isWrite) return await this.#change(WRITE_COLLECTION, words, options);
    if (command.isBulky !== true) return await this.#call(READ_COLLECTION, words, options);
    // Use `#wait`, so that an iteration continues when a node of the cluster stops.
    options?.signal?.throwIfAborted();
    return await this.#wait(READ_COLLECTION, words, options?.signal ?? NEVER);
  }

  async awaitTurn({ name, args }: CommandWords, waitMs: number, signal: AbortSignal): Promise<boolean> {
    const head = [String(Math.min(waitMs, LONGEST_WAIT_MS)), name].map((word) => Buffer.from(word));
    return (await this.#wait(AWAIT_TURN, [...head, ...args], signal)) === 1;
  }

  async commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean> {
    return (await this.#change('quoin.exec', steps.flatMap(argumentsOfStep), options)) !== null;
  }

  async compareAndSet(
    key: Bytes,
    expected: number | 'absent',
    value: Bytes,
    options?: ExpiryOptions,
  ): Promise<number | undefined> {
    checkOptions('set', options);
    const condition = Buffer.from(String(expectedOf(expected)));
    try {
      return numberOf(await this.#put(key, value, options, condition));
    } catch (error) {
      if (isCode(error, 'CONDITION_FAILED')) return undefined;
      throw error;
    }
  }

  async *scanBytes(options: ScanOptions = {}): AsyncIterable<Buffer> {
    // A copy: the caller may change its bytes before the last page.
    const prefix = Buffer.from(toBuffer(options.prefix ?? ''));
    const limit = Buffer.from(String(pageSizeOf(options)));
    let cursor: Buffer = BEGIN;
    do {
      const [next, keys] = listOf(await this.#call('quoin.list', [cursor, prefix, limit], options));
      for (const key of untilAborted(listOf(keys), options.signal)) yield bytesOf(key);
      cursor = bytesOf(next);
    } while (!cursor.equals(BEGIN));
  }

  async *entries(options?: EntriesOptions): AsyncIterable<KeyedEntry> {
    const question = entriesQuestionOf(options);
    const { isReverse, keysOnly, pageSize } = question;
    let left = question.limit;
    let range = rangeOf(question);
    for (;;) {
      const limit = Math.min(left, pageSize);
      const args = rangeArguments({ token: 0, range, isReverse, limit, withValues: !keysOnly });
      const answer = rangeAnswerOf(await this.#call('quoin.range', args, options));
      invariant(answer !== undefined, 'the node did not answer with entries');
      for (const { key, value = NOTHING, version } of untilAborted(answer.entries, options?.signal))
        yield { key: key.toString('utf8'), keyBytes: key, value, version };
      left -= answer.entries.length;
      if (answer.next === undefined || left === 0) return;
      range = restOfRange(range, answer.next, isReverse);
    }
  }

  #put(key: Bytes, value: Bytes, options: WriteOptions | undefined, condition: Buffer): Promise<Answered> {
    const ttl = Buffer.from(String(ttlOf(options) ?? OWN_TTL));
    const quorum = chosen(undefined, replicasOf('w', options));
    return this.#change('quoin.put', [toBuffer(key), toBuffer(value), ttl, condition], options, quorum);
  }

  /** Sends a write, wrapped in `FENCED` if the options have a fencing token. */
  #change(
    command: CommandName,
    args: readonly Buffer[],
    options: ChangeOptions | undefined,
    quorum?: QuorumChoice,
  ): Promise<Answered> {
    const token = tokenOf(options);
    if (token === undefined) return this.#call(command, args, options, quorum);
    return this.#call(FENCED, [Buffer.from(String(token)), Buffer.from(command), ...args], options, quorum);
  }

  #call(
    command: CommandName,
    args: readonly Buffer[],
    options: CallOptions | undefined,
    quorum?: QuorumChoice,
  ): Promise<Answered> {
    const signal = options?.signal;
    if (signal === undefined) return this.#caller(this.name, command, args, quorum);
    signal.throwIfAborted();
    return unlessAborted(this.#caller(this.name, command, args, quorum), signal);
  }

  /** Returns the keys that have changed after a position. Used by near caches. */
  async changedKeys(after = '', waitMs: number): Promise<ChangedKeys> {
    const answered = await this.#wait(CHANGED, [Buffer.from(after), Buffer.from(String(waitMs))], NEVER);
    const [keys, position, isComplete, isReset] = listOf(answered);
    return {
      keys: listOf(keys).map((changed) => {
        const [key, version] = listOf(changed);
        return { key: bytesOf(key), version: numberOf(version) };
      }),
      position: textIn(position),
      isComplete: isComplete === 1,
      isReset: isReset === 1,
    };
  }

  /** Sends a call that may take long and is safe to retry. */
  #wait(command: CommandName, args: readonly Buffer[], signal: AbortSignal): Promise<Answered> {
    const answered = this.#caller(this.name, command, args).catch((error: unknown) => {
      // In an embedded cluster, the retry goes to another node.
      if (isCode(error, 'CLOSED') && !signal.aborted) return this.#caller(this.name, command, args);
      throw error;
    });
    return unlessAborted(answered, signal);
  }

  async takePlace(name: Buffer, wish: PlaceWish, signal: AbortSignal): Promise<LockPlace> {
    const numbers = [wish.token, wish.ttlMs, wish.waitMs].map((value) => Buffer.from(String(value)));
    const [token, isHeld] = listOf(await this.#wait(TAKE_PLACE, [name, ...numbers], signal));
    return { token: numberOf(token), isHeld: isHeld === 1 };
  }

  async leavePlace(name: Buffer, token: number): Promise<void> {
    await this.#caller(this.name, LEAVE_PLACE, [name, Buffer.from(String(token))]);
  }

  watch(options: WatchOptions = {}): Changes {
    const { prefix, after } = watchOf(options);
    const read = async (position = '', signal: AbortSignal): Promise<ChangesRead> => {
      const args = [prefix, Buffer.from(position), WATCH_MS];
      const [reached, changes] = listOf(await this.#wait(WATCH, args, signal));
      return { position: textIn(reached), changes: listOf(changes).map(changeIn) };
    };
    return new ChangeIterator(read, after, options.signal);
  }
}
