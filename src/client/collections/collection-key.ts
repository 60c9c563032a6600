/** The key of a collection in its bucket: typed handles run their commands through it. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { checkPageSize, parseFencingToken } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, copyToBuffer } from '../bucket/bucket.js';
import { isThenable } from '../json/values.js';
import type { ApplicationClock } from '../timers.js';
import {
  type CollectionCommand,
  type CollectionCommandRunner,
  decodeBytesReply,
  decodeIntegerReply,
  decodeListReply,
} from './command.js';
import { checkCollectionOptions, parseWaitMs } from './command-arguments.js';
import type { PageOptions, TakeOptions } from './types.js';
import { NEVER, pauseAfter } from './waiting.js';

/** A command argument: bytes that are no longer modified, or text. A value that a schema is still validating is a Promise. */
export type CommandArg = Buffer | string | Promise<Buffer>;

/** A command name with all its arguments. */
interface NamedCommand {
  readonly name: string;
  readonly args: readonly (Buffer | string)[];
}

const FIRST_CURSOR = Buffer.from('0');

function isReady(args: readonly CommandArg[]): args is readonly (Buffer | string)[] {
  return !args.some(isThenable);
}

function toBuffers(args: NamedCommand['args']): Buffer[] {
  return args.map((arg) => (typeof arg === 'string' ? Buffer.from(arg) : arg));
}

function isEmptyReply(reply: PlainReply): boolean {
  return reply === null || (Array.isArray(reply) && reply.length === 0);
}

export class CollectionKey {
  readonly bytes: Buffer;
  readonly #bucket: CollectionCommandRunner;

  constructor(bucket: CollectionCommandRunner, key: Bytes) {
    this.#bucket = bucket;
    this.bytes = copyToBuffer(key);
  }

  get clock(): ApplicationClock {
    return this.#bucket.clock;
  }

  /** `args` are the arguments after the key, here and in the next two methods. */
  read(name: string, args: readonly CommandArg[], options: CallOptions | undefined): Promise<PlainReply> {
    return this.run({ name, isWrite: false }, [this.bytes, ...args], options);
  }

  /** A read whose reply may be large. */
  readBulk(name: string, args: readonly CommandArg[], options: CallOptions | undefined): Promise<PlainReply> {
    return this.run({ name, isWrite: false, isBulky: true }, [this.bytes, ...args], options);
  }

  write(name: string, args: readonly CommandArg[], options: ChangeOptions | undefined): Promise<PlainReply> {
    return this.run({ name, isWrite: true }, [this.bytes, ...args], options);
  }

  /** Runs a write that returns a count. If `args` is empty, nothing is sent and the count is 0. */
  async writeMany(
    name: string,
    args: readonly CommandArg[],
    options: ChangeOptions | undefined,
  ): Promise<number> {
    options?.signal?.throwIfAborted();
    return args.length === 0 ? 0 : decodeIntegerReply(await this.write(name, args, options));
  }

  /** `args` are all arguments after the command name, including the key. */
  async run(
    command: Omit<CollectionCommand, 'key' | 'args'>,
    args: readonly CommandArg[],
    options: ChangeOptions | undefined,
  ): Promise<PlainReply> {
    this.#bucket.rejectOuterCall();
    const ready = isReady(args) ? args : await Promise.all(args.map(async (arg) => await arg));
    // Bulky commands fetch pages for iterators, which check their options before the first page.
    if (command.isBulky !== true) checkCollectionOptions(command.name, options);
    return await this.#bucket.runCommand({ ...command, key: this.bytes, args: toBuffers(ready) }, options);
  }

  /** Runs LPOP or the like, and waits for an element as its blocking form would. */
  pop(name: string, options: TakeOptions | undefined): Promise<PlainReply> {
    return this.take({ name, args: [this.bytes] }, { name: `B${name}`, args: [this.bytes, '0'] }, options);
  }

  /** Runs `taking` until it returns something or `waitMs` has passed. Between attempts it waits until `blocking` would be woken. */
  async take(
    taking: NamedCommand,
    blocking: NamedCommand,
    options: TakeOptions | undefined,
    startedAtMs?: number,
  ): Promise<PlainReply> {
    const command = { name: taking.name, isWrite: true };
    const waitMs = parseWaitMs(options);
    if (waitMs === 0) return await this.run(command, taking.args, options);
    const untilMs = (startedAtMs ?? this.clock.monotonicMs()) + waitMs;
    for (;;) {
      options?.signal?.throwIfAborted();
      // The signal is not passed on: a removed element must reach the application, even while it is shutting down.
      const reply = await this.run(command, taking.args, { ...options, signal: undefined });
      if (!isEmptyReply(reply) || !(await this.waitUntilReady(blocking, untilMs, options?.signal)))
        return reply;
    }
  }

  /** Waits until the blocking command may get something and returns true, or returns false at the monotonic time `untilMs`. */
  async waitUntilReady({ name, args }: NamedCommand, untilMs: number, signal = NEVER): Promise<boolean> {
    for (;;) {
      signal.throwIfAborted();
      const leftMs = Math.ceil(untilMs - this.#bucket.clock.monotonicMs());
      if (leftMs <= 0) return false;
      try {
        if (await this.#bucket.waitUntilReady({ name, args: toBuffers(args) }, leftMs, signal)) return true;
      } catch (error) {
        await pauseAfter(error, signal, this.clock.runtime);
      }
    }
  }

  /**
   * `counting` is the command that counts the elements. It runs first, so that a key of another type is rejected instead of
   * deleted.
   */
  async clear(counting: string, options: ChangeOptions | undefined): Promise<void> {
    const fencingToken = parseFencingToken(options);
    await this.read(counting, [], options);
    await this.#bucket.delete(this.bytes, {
      signal: options?.signal,
      ...(fencingToken !== undefined && { token: fencingToken }),
    });
  }

  /** The pages of HSCAN or SSCAN. */
  async *scan(
    name: string,
    options: PageOptions | undefined,
    ...more: readonly string[]
  ): AsyncIterable<readonly PlainReply[]> {
    checkCollectionOptions('a loop over a hash, list or set', options);
    const count = String(checkPageSize(options?.pageSize));
    let cursor: Buffer = FIRST_CURSOR;
    do {
      const [next, page] = decodeListReply(
        await this.readBulk(name, [cursor, 'COUNT', count, ...more], options),
      );
      yield decodeListReply(page);
      cursor = decodeBytesReply(next);
    } while (!cursor.equals(FIRST_CURSOR));
  }
}
