/**
 * The reads and buffered writes of one run of a transaction's callback.
 *
 * Invariants:
 * - a key is fetched once, so it does not change within the run;
 * - the calls on one key take effect in the order in which they were made, whether or not they are awaited;
 * - no write is dropped in silence: it is among the steps, or it has thrown, or `finish` rejects.
 */
import { QuoinError } from '../../base/errors.js';
import { toExpiryDate } from '../../base/expiry-date.js';
import { LIMITS } from '../../base/limits.js';
import { checkSum } from '../bucket/arguments.js';
import { type Bytes, copyToBuffer, type Entry } from '../bucket/bucket.js';
import { quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import type { CommandArg } from '../collections/collection-key.js';
import { type ApplicationClock, defer } from '../timers.js';
import { isWritingStep, type TransactionStep } from './step.js';
import type { TransactionEntry } from './types.js';

const INTEGER = /^(0|-?[1-9]\d{0,18})$/;

interface BufferedKey extends TransactionStep {
  fetched?: Promise<Entry | undefined>;
  /** Resolves when all calls on the key so far have taken effect. */
  lastCall: Promise<unknown>;
}

const ignore = (): void => {};

export class TransactionBuffer {
  readonly #fetchEntry: (key: Buffer) => Promise<Entry | undefined>;
  readonly #clock: ApplicationClock;
  readonly #keys = new Map<string, BufferedKey>();
  readonly #failures: unknown[] = [];
  #operations = 0;
  #isClosed = false;

  constructor(fetchEntry: (key: Buffer) => Promise<Entry | undefined>, clock: ApplicationClock) {
    this.#fetchEntry = fetchEntry;
    this.#clock = clock;
  }

  get steps(): readonly TransactionStep[] {
    return [...this.#keys.values()].filter((step) => step.expected !== undefined || isWritingStep(step));
  }

  /** Returns whether the run has requested the key from the cluster, so that the commit checks its version. */
  hasRead(key: Buffer): boolean {
    return this.#keys.get(key.toString('latin1'))?.fetched !== undefined;
  }

  read(key: Bytes): Promise<TransactionEntry | undefined> {
    return this.#enqueue(key, (step) => this.#readCurrent(step));
  }

  set(key: Bytes, value: Buffer | Promise<Buffer>, ttlMs: number | 'keep' | undefined): void {
    // The encoding may fail before earlier calls on the key have ended.
    Promise.resolve(value).catch(ignore);
    void this.#enqueueWrite(key, async (step) => this.#put(step, await value, ttlMs));
  }

  delete(key: Bytes): void {
    void this.#enqueueWrite(key, async (step) => {
      step.write = 'delete';
      step.commands = [];
    });
  }

  increment(key: Bytes, by: number, ttlMs: number | undefined): Promise<number> {
    return this.#enqueueWrite(key, async (step) => {
      const entry = await this.#readCurrent(step);
      const text = entry?.value.toString('latin1') ?? '0';
      const sum = INTEGER.test(text) ? BigInt(text) + BigInt(by) : undefined;
      if (sum === undefined || BigInt.asIntN(64, sum) !== sum)
        throw new QuoinError(
          'WRONG_ARGUMENTS',
          `value is not an integer or out of range (key ${quoteKeyText(step.key)})`,
          { key: toKeyText(step.key) },
        );
      checkSum(Number(sum), step.key, 'not written');
      await this.#put(step, Buffer.from(String(sum)), entry === undefined ? ttlMs : 'keep');
      return Number(sum);
    });
  }

  addCommand(key: Bytes, name: string, args: readonly CommandArg[]): void {
    const encoding = Promise.all(
      args.map(async (arg) => (typeof arg === 'string' ? Buffer.from(arg) : await arg)),
    );
    encoding.catch(ignore);
    this.#countOperation();
    void this.#enqueueWrite(key, async (step) => {
      if (args.length > 0) step.commands.push({ name, args: await encoding });
    });
  }

  /** Makes all later calls throw. */
  close(): void {
    this.#isClosed = true;
  }

  /** Waits for the calls in flight. Rejects if a write has failed, or the callback has left work behind that still uses `tx`. */
  async finish(): Promise<void> {
    this.close();
    await Promise.all([...this.#keys.values()].map(({ lastCall }) => lastCall));
    // A function that was called without `await` continues once its read is answered. It must fail before the commit.
    await new Promise<void>(defer);
    if (this.#failures.length > 0) throw this.#failures[0];
  }

  #enqueue<Result>(key: Bytes, call: (step: BufferedKey) => Promise<Result>): Promise<Result> {
    const step = this.#getStep(copyToBuffer(key));
    const result = step.lastCall.then(() => call(step));
    step.lastCall = result.catch(ignore);
    return result;
  }

  #enqueueWrite<Result>(key: Bytes, call: (step: BufferedKey) => Promise<Result>): Promise<Result> {
    const result = this.#enqueue(key, call);
    result.catch((error: unknown) => this.#failures.push(error));
    return result;
  }

  #getStep(key: Buffer): BufferedKey {
    if (this.#isClosed) {
      const error = new QuoinError(
        'CLOSED',
        `key ${quoteKeyText(key)} is used after its transaction has finished; is an await missing?`,
        {
          key: toKeyText(key),
          remedy: 'Await all work that uses tx before the callback returns.',
        },
      );
      this.#failures.push(error);
      throw error;
    }
    const name = key.toString('latin1');
    let step = this.#keys.get(name);
    if (step === undefined) {
      this.#countOperation();
      step = { key, expected: undefined, write: undefined, commands: [], lastCall: Promise.resolve() };
      this.#keys.set(name, step);
    }
    return step;
  }

  #countOperation(): void {
    if (++this.#operations > LIMITS.maxPostedOperations)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `a transaction has at most ${LIMITS.maxPostedOperations} keys and writes to collections`,
      );
  }

  async #put(step: BufferedKey, value: Buffer, ttlMs: number | 'keep' | undefined): Promise<void> {
    step.write = { value, ttlMs: ttlMs === 'keep' ? await this.#resolveKeptTtl(step) : ttlMs };
    step.commands = [];
  }

  /** Returns `keep` only where the node must know it, so that the other cases also work with nodes of earlier releases. */
  async #resolveKeptTtl({ write, expected, fetched }: BufferedKey): Promise<number | 'keep' | undefined> {
    if (write !== undefined) return write === 'delete' ? undefined : write.ttlMs;
    if (expected === 'absent') return undefined;
    return expected !== undefined && (await fetched)?.expiresAt === undefined ? 0 : 'keep';
  }

  async #readCurrent(step: BufferedKey): Promise<TransactionEntry | undefined> {
    const { key, write, commands } = step;
    if (commands.length > 0)
      throw new QuoinError(
        'WRONG_TYPE',
        `the transaction has written key ${quoteKeyText(key)} as a collection`,
        { key: toKeyText(key) },
      );
    if (write === undefined) return await this.#fetch(step);
    if (write === 'delete') return undefined;
    const { value, ttlMs = 0 } = write;
    const expiresAt =
      ttlMs === 'keep'
        ? (await this.#fetch(step))?.expiresAt
        : toExpiryDate(ttlMs === 0 ? 0 : this.#clock.wallMs() + ttlMs);
    return { value, version: undefined, expiresAt };
  }

  async #fetch(step: BufferedKey): Promise<Entry | undefined> {
    step.fetched ??= this.#fetchEntry(step.key);
    const entry = await step.fetched;
    step.expected = entry?.version ?? 'absent';
    return entry;
  }
}
