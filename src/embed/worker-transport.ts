/** The transport of a bucket over an embedded node: each call is one command in a packet to the node's thread (`packet.ts`). */
import { invariant, QuoinError } from '../base/errors.js';
import { toExpiryDate } from '../base/expiry-date.js';
import { rangeOf, restOfRange } from '../base/key-range.js';
import type { EntriesQuestion } from '../client/bucket/arguments.js';
import { type Bytes, type Entry, type KeyedEntry, toBuffer } from '../client/bucket/bucket.js';
import type {
  BucketTransport,
  KeyCallArguments,
  KeyCallName,
  KeyCallOptions,
  KeyCallResult,
  Page,
} from '../client/bucket/bucket-transport.js';
import { type Change, type ChangesRead, changeOf } from '../client/bucket/changes.js';
import type { TransactionStep } from '../client/bucket/transaction.js';
import type { CollectionCommand, CommandWords } from '../client/collections/command.js';
import type { LockPlace, PlaceWish } from '../client/locks/lock-queue.js';
import type { ChangedKeys } from '../client/near-cache/changed-keys.js';
import { unlessAborted } from '../client/signals.js';
import { type ApplicationClock, SYSTEM_CLOCK } from '../client/timers.js';
import type { QuorumChoice } from '../replication/request.js';
import { encodeDeleteArguments } from '../store/commands/quoin-delete.js';
import { encodePutArguments } from '../store/commands/quoin-put.js';
import { encodeCondition } from '../store/condition.js';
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

/** Sends a command to the node; rejects with `QuoinError`. */
export type Caller = (
  bucket: string,
  command: CommandName,
  args: readonly Buffer[],
  quorum?: QuorumChoice,
) => Promise<Answered>;

const FIRST_CURSOR = '0';
const NOTHING = Buffer.alloc(0);
const NEVER = new AbortController().signal;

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

function textIn(answered: Answered | undefined): string {
  return bytesOf(answered).toString('latin1');
}

/** Decodes a change from its type, key, value or null, version and position. */
function changeIn(answered: Answered): Change {
  const [type, key, value, version, position] = listOf(answered);
  const bytes = value === null ? undefined : bytesOf(value);
  return changeOf(textIn(type), bytesOf(key), bytes, numberOf(version), textIn(position));
}

/** How long the node waits for a change or an element before it answers without one. */
const LONGEST_WAIT_MS = 10_000;
const WATCH_MS = Buffer.from(String(LONGEST_WAIT_MS));

function encodeText(value: string | number): Buffer {
  return Buffer.from(String(value));
}

/** `transaction-steps.ts` describes the format. */
function argumentsOfStep({ key, expected, write }: TransactionStep): Buffer[] {
  const condition = Buffer.from(String(expected ?? ''));
  if (write === undefined) return [key, condition, NOTHING, NOTHING];
  if (write === 'delete') return [key, condition, Buffer.from(write), NOTHING];
  const { ttlMs, value } = write;
  return [key, condition, Buffer.from(ttlMs === undefined ? 'put' : `put ${ttlMs}`), value];
}

function decodeEntry(reply: Answered): Entry | undefined {
  if (reply === null) return undefined;
  const [value, version, expiresAtMs] = listOf(reply);
  return {
    value: bytesOf(value),
    version: numberOf(version),
    expiresAt: toExpiryDate(numberOf(expiresAtMs)),
  };
}

interface KeyCommand<Name extends KeyCallName> {
  readonly encode: (key: Buffer, args: KeyCallArguments<Name>) => readonly [CommandName, readonly Buffer[]];
  /** Left out if the reply is the result already, which saves a promise. */
  readonly decode?: (reply: Answered) => KeyCallResult<Name>;
}

const KEY_COMMANDS: { readonly [Name in KeyCallName]: KeyCommand<Name> } = {
  get: { encode: (key) => ['quoin.get', [key]], decode: (reply) => decodeEntry(reply)?.value },
  getEntry: { encode: (key) => ['quoin.get', [key]], decode: decodeEntry },
  has: { encode: (key) => ['exists', [key]], decode: (reply) => reply === 1 },
  set: {
    encode: (key, { value, ttlMs, expected }) => [
      'quoin.put',
      encodePutArguments(
        key,
        toBuffer(value),
        ttlMs === undefined ? undefined : encodeText(ttlMs),
        encodeCondition(expected ?? 'any'),
      ),
    ],
  },
  delete: { encode: (key) => ['quoin.delete', encodeDeleteArguments(key)], decode: (reply) => reply === 1 },
  increment: {
    encode: (key, { by, ttlMs }) =>
      ttlMs === undefined
        ? ['incrby', [key, encodeText(by)]]
        : [INCREMENT_WITH_TTL, [key, encodeText(by), encodeText(ttlMs)]],
  },
  touch: {
    encode: (key, { ttlMs = 0 }) => (ttlMs > 0 ? ['pexpire', [key, encodeText(ttlMs)]] : ['persist', [key]]),
    decode: (reply) => reply === 1,
  },
  getAndDelete: {
    encode: (key) => ['getdel', [key]],
    decode: (reply) => (reply === null ? undefined : bytesOf(reply)),
  },
};

export class WorkerTransport implements BucketTransport {
  readonly name: string;
  readonly clock: ApplicationClock;
  /** If it is undefined, a lock holder notices that the node has stopped when it next renews its lease. */
  readonly closing: AbortSignal | undefined;
  readonly #caller: Caller;

  constructor(name: string, caller: Caller, clock = SYSTEM_CLOCK, closing?: AbortSignal) {
    this.name = name;
    this.clock = clock;
    this.closing = closing;
    this.#caller = caller;
  }

  call<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal?: AbortSignal,
  ): Promise<KeyCallResult<Name>> {
    if (args.maxStalenessMs !== undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        'maxStalenessMs is for clients in other processes: here it would save nothing',
      );
    const { encode, decode } = KEY_COMMANDS[name];
    const [command, encoded] = encode(toBuffer(key), args);
    const reply = this.#send(command, encoded, signal, args);
    return decode === undefined ? (reply as Promise<KeyCallResult<Name>>) : reply.then(decode);
  }

  runCommand(command: CollectionCommand, token?: number, signal?: AbortSignal): Promise<Answered> {
    const args = [encodeText(command.name), ...command.args];
    if (command.isWrite) return this.#send(WRITE_COLLECTION, args, signal, { token });
    if (command.isBulky !== true) return this.#send(READ_COLLECTION, args, signal);
    // Use `#wait`, so that an iteration continues when a node of the cluster stops.
    signal?.throwIfAborted();
    return this.#wait(READ_COLLECTION, args, signal ?? NEVER);
  }

  async awaitTurn({ name, args }: CommandWords, waitMs: number, signal: AbortSignal): Promise<boolean> {
    const wait = encodeText(Math.min(waitMs, LONGEST_WAIT_MS));
    return (await this.#wait(AWAIT_TURN, [wait, encodeText(name), ...args], signal)) === 1;
  }

  async commit(steps: readonly TransactionStep[], token?: number, signal?: AbortSignal): Promise<true> {
    const replies = await this.#send('quoin.exec', steps.flatMap(argumentsOfStep), signal, { token });
    if (replies === null) throw new QuoinError('CONDITION_FAILED', 'a key of the transaction has changed');
    return true;
  }

  async listKeys(
    prefix: Buffer,
    limit: number,
    cursor = FIRST_CURSOR,
    signal?: AbortSignal,
  ): Promise<Page<Buffer>> {
    const args = [encodeText(cursor), prefix, encodeText(limit)];
    const [next, keys] = listOf(await this.#send('quoin.list', args, signal));
    return { items: listOf(keys).map(bytesOf), cursor: textIn(next) === FIRST_CURSOR ? null : textIn(next) };
  }

  /** The cursor is the next key to read, as latin-1 text. */
  async listEntries(
    query: EntriesQuestion,
    limit: number,
    cursor?: string,
    signal?: AbortSignal,
  ): Promise<Page<KeyedEntry>> {
    const { isReverse, keysOnly } = query;
    const whole = rangeOf(query);
    const range = cursor === undefined ? whole : restOfRange(whole, Buffer.from(cursor, 'latin1'), isReverse);
    const args = rangeArguments({ token: 0, range, isReverse, limit, withValues: !keysOnly });
    const page = rangeAnswerOf(await this.#send('quoin.range', args, signal));
    invariant(page !== undefined, 'the node did not answer with entries');
    const items = page.entries.map(({ key, value = NOTHING, version }) => ({
      key: key.toString('utf8'),
      keyBytes: key,
      value,
      version,
    }));
    return { items, cursor: page.next?.toString('latin1') ?? null };
  }

  async readChanges(prefix: Buffer, after = '', signal: AbortSignal): Promise<ChangesRead> {
    const [position, changes] = listOf(
      await this.#wait(WATCH, [prefix, encodeText(after), WATCH_MS], signal),
    );
    return { position: textIn(position), changes: listOf(changes).map(changeIn) };
  }

  async changedKeys(after = '', waitMs: number): Promise<ChangedKeys> {
    const answered = await this.#wait(CHANGED, [encodeText(after), encodeText(waitMs)], NEVER);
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

  async takePlace(name: Buffer, wish: PlaceWish, signal: AbortSignal): Promise<LockPlace> {
    const numbers = [wish.token, wish.ttlMs, wish.waitMs].map(encodeText);
    const [token, isHeld] = listOf(await this.#wait(TAKE_PLACE, [name, ...numbers], signal));
    return { token: numberOf(token), isHeld: isHeld === 1 };
  }

  async leavePlace(name: Buffer, token: number): Promise<void> {
    await this.#caller(this.name, LEAVE_PLACE, [name, encodeText(token)]);
  }

  /** Sends a command, wrapped in `FENCED` if it has a fencing token. */
  #send(
    command: CommandName,
    args: readonly Buffer[],
    signal: AbortSignal | undefined,
    { r, w, token }: KeyCallOptions = {},
  ): Promise<Answered> {
    signal?.throwIfAborted();
    const quorum = r === undefined && w === undefined ? undefined : { r, w };
    const reply =
      token === undefined
        ? this.#caller(this.name, command, args, quorum)
        : this.#caller(this.name, FENCED, [encodeText(token), encodeText(command), ...args], quorum);
    return signal === undefined ? reply : unlessAborted(reply, signal);
  }

  /** Sends a call that may take long and is safe to retry. */
  #wait(command: CommandName, args: readonly Buffer[], signal: AbortSignal): Promise<Answered> {
    const answered = this.#caller(this.name, command, args).catch((error: unknown) => {
      // In an embedded cluster, the retry goes to another node.
      if (error instanceof QuoinError && error.code === 'CLOSED' && !signal.aborted)
        return this.#caller(this.name, command, args);
      throw error;
    });
    return unlessAborted(answered, signal);
  }
}
