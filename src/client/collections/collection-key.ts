/** The key of a collection in its bucket: typed handles run their commands through it. */
import type { PlainReply } from '../../base/plain-reply.js';
import { checkPageSize, tokenOf } from '../bucket/arguments.js';
import { type Bytes, type CallOptions, type ChangeOptions, ownBytes } from '../bucket/bucket.js';
import { bytesIn, type CollectionCommand, type CommandRunner, integerIn, itemsIn } from './command.js';
import { checkOptions, waitOf } from './command-arguments.js';
import type { PageOptions, TakeOptions } from './types.js';
import { NEVER, pauseAfter } from './waiting.js';

/** A command argument: bytes that are no longer modified, or text. A value that a schema is still validating is a Promise. */
export type Word = Buffer | string | Promise<Buffer>;

/** A command name with all its arguments. */
interface Wording {
  readonly name: string;
  readonly words: readonly (Buffer | string)[];
}

const FIRST_CURSOR = Buffer.from('0');

function isReady(words: readonly Word[]): words is readonly (Buffer | string)[] {
  return !words.some((word) => word instanceof Promise);
}

function argsOf(words: Wording['words']): Buffer[] {
  return words.map((word) => (typeof word === 'string' ? Buffer.from(word) : word));
}

function isNothing(reply: PlainReply): boolean {
  return reply === null || (Array.isArray(reply) && reply.length === 0);
}

export class CollectionKey {
  readonly bytes: Buffer;
  readonly #bucket: CommandRunner;

  constructor(bucket: CommandRunner, key: Bytes) {
    this.#bucket = bucket;
    this.bytes = ownBytes(key);
  }

  /** `words` are the arguments after the key, here and in the next two methods. */
  read(name: string, words: readonly Word[], options: CallOptions | undefined): Promise<PlainReply> {
    return this.run({ name, isWrite: false }, [this.bytes, ...words], options);
  }

  /** A read whose reply may be large. */
  readBulk(name: string, words: readonly Word[], options: CallOptions | undefined): Promise<PlainReply> {
    return this.run({ name, isWrite: false, isBulky: true }, [this.bytes, ...words], options);
  }

  write(name: string, words: readonly Word[], options: ChangeOptions | undefined): Promise<PlainReply> {
    return this.run({ name, isWrite: true }, [this.bytes, ...words], options);
  }

  /** Runs a write that returns a count. If `words` is empty, nothing is sent and the count is 0. */
  async writeMany(name: string, words: readonly Word[], options: ChangeOptions | undefined): Promise<number> {
    options?.signal?.throwIfAborted();
    return words.length === 0 ? 0 : integerIn(await this.write(name, words, options));
  }

  /** `words` are all arguments after the command name, including the key. */
  async run(
    command: Omit<CollectionCommand, 'key' | 'args'>,
    words: readonly Word[],
    options: ChangeOptions | undefined,
  ): Promise<PlainReply> {
    const ready = isReady(words) ? words : await Promise.all(words.map(async (word) => await word));
    // Bulky commands fetch pages for iterators, which check their options before the first page.
    if (command.isBulky !== true) checkOptions(command.name, options);
    return await this.#bucket.runCommand({ ...command, key: this.bytes, args: argsOf(ready) }, options);
  }

  /** Runs LPOP or the like, and waits for an element as its blocking form would. */
  pop(name: string, options: TakeOptions | undefined): Promise<PlainReply> {
    return this.take({ name, words: [this.bytes] }, { name: `B${name}`, words: [this.bytes, '0'] }, options);
  }

  /** Runs `taking` until it returns something or `waitMs` has passed. Between attempts it waits until `blocking` would be woken. */
  async take(taking: Wording, blocking: Wording, options: TakeOptions | undefined): Promise<PlainReply> {
    const command = { name: taking.name, isWrite: true };
    const waitMs = waitOf(options);
    if (waitMs === 0) return await this.run(command, taking.words, options);
    const untilMs = this.#bucket.clock.monotonicMs() + waitMs;
    for (;;) {
      options?.signal?.throwIfAborted();
      // The signal is not passed on: a removed element must reach the application, even while it is shutting down.
      const reply = await this.run(command, taking.words, { ...options, signal: undefined });
      if (!isNothing(reply) || !(await this.awaitTurn(blocking, untilMs, options?.signal))) return reply;
    }
  }

  /** Waits until the blocking command may get something and returns true, or returns false at the monotonic time `untilMs`. */
  async awaitTurn({ name, words }: Wording, untilMs: number, signal = NEVER): Promise<boolean> {
    for (;;) {
      signal.throwIfAborted();
      const leftMs = Math.ceil(untilMs - this.#bucket.clock.monotonicMs());
      if (leftMs <= 0) return false;
      try {
        if (await this.#bucket.awaitTurn({ name, args: argsOf(words) }, leftMs, signal)) return true;
      } catch (error) {
        await pauseAfter(error, signal);
      }
    }
  }

  /**
   * `counting` is the command that counts the elements. It runs first, so that a key of another type is rejected instead of
   * deleted.
   */
  async clear(counting: string, options: ChangeOptions | undefined): Promise<void> {
    const token = tokenOf(options);
    await this.read(counting, [], options);
    await this.#bucket.delete(this.bytes, { signal: options?.signal, ...(token !== undefined && { token }) });
  }

  /** The pages of HSCAN or SSCAN. */
  async *scan(
    name: string,
    options: PageOptions | undefined,
    ...more: readonly string[]
  ): AsyncIterable<readonly PlainReply[]> {
    checkOptions('a loop over a hash, list or set', options);
    const count = String(checkPageSize(options?.pageSize));
    let cursor: Buffer = FIRST_CURSOR;
    do {
      const [next, page] = itemsIn(await this.readBulk(name, [cursor, 'COUNT', count, ...more], options));
      yield itemsIn(page);
      cursor = bytesIn(next);
    } while (!cursor.equals(FIRST_CURSOR));
  }
}
