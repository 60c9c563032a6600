/**
 * The reads and buffered writes of one run of a transaction's callback.
 *
 * Invariants:
 * - a value is fetched once, and a run that sees a second version of a key does not commit;
 * - the version of a collection is fetched before its elements, so the commit notices any change between them;
 * - the calls on one key take effect in the order in which they were made, whether or not they are awaited;
 * - no write is dropped in silence: it is among the steps, or it has thrown, or `finish` rejects.
 */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { invariant, QuoinError } from '../../base/errors.js';
import { toExpiryDate } from '../../base/expiry-date.js';
import { isInRange, type KeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { checkSum } from '../bucket/arguments.js';
import { type Bytes, copyToBuffer, type Entry, type KeyedEntry } from '../bucket/bucket.js';
import { hasErrorCode, quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import type { CommandArg } from '../collections/collection-key.js';
import type { CollectionCommand } from '../collections/command.js';
import { looksLikeSummary } from '../json/summaries.js';
import { type ChangedStep, checkChangedExpiries, mayLoseExpiry } from './changed-expiries.js';
import { checkFieldExpiries, mayLoseFieldExpiry } from './field-expiries.js';
import { KeyReadAhead } from './read-ahead.js';
import { fetchKeyVersion, replyAsEmpty, type TransactionSource } from './source.js';
import { isReadingStep, isWritingStep, type TransactionStep } from './step.js';
import type { TransactionEntry } from './types.js';

const INTEGER = /^(0|-?[1-9]\d{0,18})$/;

interface UnreadWrite {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly mustBeAbsent: boolean;
}

/** Returns a write that sums up a run. Without a free key, it must be to one that the run has used. */
type CreateLastWrite = (hasFreeKey: boolean) => {
  readonly key: string;
  readonly value: Buffer;
  readonly ttlMs: number | undefined;
};

interface BufferedKey extends ChangedStep {
  fetched?: Promise<Entry | undefined>;
  /** Whether the run has looked at the key, or at its own write to it. */
  isSeen?: boolean;
  /** Whether `isMissing` has found the key. */
  wasFound?: boolean;
  /** Resolves when all calls on the key so far have taken effect. */
  lastCall: Promise<unknown>;
}

const RESOLVED = Promise.resolve(undefined);
const ignore = (): void => {};

function explainReadAfterWrite(key: Buffer): QuoinError {
  return new QuoinError(
    'NOT_SUPPORTED',
    `the transaction reads the collection ${quoteKeyText(key)} after writing its key`,
    { key: toKeyText(key), remedy: 'Read a collection before the first write to it.' },
  );
}

export class TransactionBuffer {
  readonly source: TransactionSource;
  readonly signal: AbortSignal | undefined;
  /** Only a first run may assume the state of a key. A rerun reads it, because the assumption may have caused the conflict. */
  readonly isFirstRun: boolean;
  /** Whether the run has seen two versions of one key, and so cannot commit. */
  hasConflict = false;
  /** Whether even a single read needs the commit's check: it was assumed, or took several requests, as for a collection. */
  needsCheck = false;
  readonly #ranges: TransactionStep[] = [];
  /** The calls in flight that belong to no single key. */
  readonly #calls = new Set<Promise<unknown>>();
  readonly #keys = new Map<string, BufferedKey>();
  readonly #failures: unknown[] = [];
  readonly #lastWrites: CreateLastWrite[] = [];
  #lastInSequence: Promise<unknown> = Promise.resolve();
  #readAhead: KeyReadAhead | undefined;
  #conditions: Map<object, Promise<void>> | undefined;
  #operations = 0;
  #isClosed = false;

  constructor(source: TransactionSource, signal: AbortSignal | undefined, isFirstRun: boolean) {
    this.isFirstRun = isFirstRun;
    this.source = source;
    this.signal = signal;
  }

  get steps(): readonly TransactionStep[] {
    return [...this.#keys.values(), ...this.#ranges].filter(
      (step) => isReadingStep(step) || isWritingStep(step),
    );
  }

  /** The keys and writes to collections so far, which count towards the limit of a transaction. */
  get operations(): number {
    return this.#operations;
  }

  /** Returns whether the run has requested the key from the cluster, so that the commit checks its version. */
  hasRead(key: Buffer): boolean {
    const step = this.#keys.get(key.toString('latin1'));
    return (
      (step?.fetched ?? step?.expected) !== undefined ||
      this.#ranges.some(({ range }) => range !== undefined && isInRange(range, key))
    );
  }

  read(key: Bytes): Promise<TransactionEntry | undefined> {
    return this.#enqueue(key, (step) => this.#readCurrent(step));
  }

  /** Reads a key that hardly ever changes. */
  readShared(key: Bytes): Promise<TransactionEntry | undefined> {
    this.#getStep(copyToBuffer(key)).skipsQueue = true;
    return this.read(key);
  }

  /** Saves the fetch of a key whose state is likely known. The commit checks its version, so a rerun must not assume it again. */
  assume(key: Bytes, entry: Entry | undefined): void {
    const step = this.#getStep(copyToBuffer(key));
    if (step.expected === undefined) step.fetched ??= Promise.resolve(entry);
    this.needsCheck = true;
  }

  /**
   * Writes distinct keys without reading them. Returns false, and writes none, if the run has used one before. Transactions seldom
   * compete for a new key, so they do not queue up for it.
   */
  setUnread(writes: readonly UnreadWrite[], ttlMs: number | undefined): boolean {
    invariant(this.isFirstRun, 'a rerun assumes nothing');
    const names = writes.map(({ key }) => key.toString('latin1'));
    if (names.some((name) => this.#keys.has(name))) return false;
    for (const [at, { key, value, mustBeAbsent }] of writes.entries()) {
      const step = this.#getStep(key, names[at]);
      step.write = { value, ttlMs };
      if (!mustBeAbsent) continue;
      step.expected = 'absent';
      step.fetched = RESOLVED;
      step.skipsQueue = true;
    }
    return true;
  }

  /** Adds a write whose content is known only when the callback has ended. */
  addLastWrite(create: CreateLastWrite): void {
    this.#lastWrites.push(create);
  }

  #applyLastWrites(): void {
    for (const create of this.#lastWrites) {
      const { key: text, value, ttlMs } = create(this.#operations < LIMITS.maxPostedOperations);
      const key = Buffer.from(text);
      const step = this.#keys.get(key.toString('latin1')) ?? this.#addStep(key, key.toString('latin1'));
      step.write = { value, ttlMs };
      step.skipsQueue = true;
    }
  }

  /** Fetches a key that the run will probably read. `fetchEntry` replaces the plain read of the key. */
  readAhead(key: Buffer, fetchEntry?: () => Promise<Entry | undefined>): void {
    if (this.#isClosed || this.#keys.has(key.toString('latin1'))) return;
    this.#readAhead ??= new KeyReadAhead(this.source, this.signal);
    this.#readAhead.start(key, fetchEntry);
  }

  forgetReadAhead(key: Buffer): void {
    void this.#readAhead?.take(key);
  }

  /** Returns the TTL that a write with `keep` would give the key. Undefined is the bucket's TTL, and `keep` the stored expiry. */
  readKeptTtl(key: Bytes): Promise<number | 'keep' | undefined> {
    return this.#enqueue(key, (step) => this.#resolveKeptTtl(step));
  }

  /** Resolves when the calls of `runInSequence` so far have ended. */
  get lastInSequence(): Promise<unknown> {
    return this.#lastInSequence;
  }

  /** Runs a call of a table or queue after the earlier ones, because each reads and writes several keys. */
  runInSequence<Result>(call: () => Promise<Result>): Promise<Result> {
    const result = this.#lastInSequence.then(call);
    this.#lastInSequence = result.catch((error: unknown) => {
      // A callback that has ended cannot handle the error, and the limit may have stopped the call between two writes.
      if (this.#isClosed || hasErrorCode(error, 'REQUEST_TOO_LARGE')) this.#failures.push(error);
    });
    return this.#track(result);
  }

  has(key: Bytes): Promise<boolean> {
    return this.#enqueue(key, async (step) => {
      step.isSeen = true;
      if (step.commands.length > 0) throw explainReadAfterWrite(step.key);
      return step.write === undefined ? await this.#isStored(step) : step.write !== 'delete';
    });
  }

  /** The commit checks only the answer true, so writes to a key that exists cause no conflict. */
  isMissing(key: Bytes): Promise<boolean> {
    return this.#enqueue(key, async (step) => {
      if (step.wasFound === true || isWritingStep(step)) return false;
      if (step.expected !== undefined) return step.expected === 'absent';
      step.wasFound = (await fetchKeyVersion(this.source, step.key, this.signal)) !== 'absent';
      if (!step.wasFound) this.#observe(step, 'absent');
      return !step.wasFound;
    });
  }

  /** A later page of a loop shows the collection as the loop found it, whatever the loop has written since. */
  readCollection(command: CollectionCommand, isLaterPage: boolean): Promise<PlainReply> {
    this.needsCheck = true;
    return this.#enqueue(command.key, async (step) => {
      if (!isLaterPage) {
        if (step.commands.length > 0 || typeof step.write === 'object') throw explainReadAfterWrite(step.key);
        if (step.write === 'delete') return replyAsEmpty(command);
      }
      if (step.expected === undefined)
        this.#observe(step, await fetchKeyVersion(this.source, step.key, this.signal));
      // A read could see a collection that is gone again at the commit, which would then pass its check.
      if (step.expected === 'absent') return replyAsEmpty(command);
      return await this.source.runCommand(command, { signal: this.signal });
    });
  }

  /** Returns the step in which the caller records how far it has read. */
  addRange(range: KeyRange): TransactionStep {
    const key = range.from;
    this.checkOpen(key);
    this.#countOperation();
    this.needsCheck = true;
    const step = { key, expected: undefined, write: undefined, commands: [] };
    this.#ranges.push(step);
    return step;
  }

  async listWrittenKeys(range: KeyRange): Promise<Buffer[]> {
    const steps = [...this.#keys.values()].filter(({ key }) => isInRange(range, key));
    await Promise.all(steps.map(({ lastCall }) => lastCall));
    this.checkOpen(range.from);
    return steps.filter(({ write }) => write !== undefined).map(({ key }) => key);
  }

  /** Records what a range has listed for a key, and returns its value after the run's writes. A collection has none. */
  readListed(
    key: Buffer,
    listed: KeyedEntry | undefined,
  ): Promise<Omit<TransactionEntry, 'expiresAt'> | undefined> {
    // The commit walks a key once for each range that has it.
    if (listed !== undefined && this.#keys.has(key.toString('latin1'))) this.#countOperation();
    return this.#enqueue(key, async (step) => {
      step.isSeen = true;
      if (listed !== undefined) this.#observe(step, listed.version);
      if (step.write === 'delete' || step.commands.length > 0) return undefined;
      if (step.write !== undefined) return { value: step.write.value, version: undefined };
      if (listed === undefined || (looksLikeSummary(listed.value) && (await this.#isCollection(step))))
        return undefined;
      return { value: listed.value, version: listed.version };
    });
  }

  /** Makes `finish` wait for a page in flight, so that a loop which lacks its `await` fails the transaction. */
  trackLoop<Item>(items: AsyncIterable<Item>): AsyncIterable<Item> {
    const iterator = items[Symbol.asyncIterator]();
    return { [Symbol.asyncIterator]: () => ({ next: () => this.#track(iterator.next()) }) };
  }

  #track<Result>(call: Promise<Result>): Promise<Result> {
    this.#calls.add(call);
    return call.finally(() => this.#calls.delete(call));
  }

  touch(key: Bytes, ttlMs: number): void {
    this.#countOperation();
    void this.#enqueueWrite(key, async (step) => {
      if (typeof step.write === 'object') step.write = { ...step.write, ttlMs };
      else step.newTtlMs = ttlMs;
    });
  }

  /** With `protectsExpiry`, the run fails if it has seen the key, and ends without the expiry that the key had. */
  set(
    key: Bytes,
    value: Buffer | Promise<Buffer>,
    ttlMs: number | 'keep' | undefined,
    protectsExpiry = false,
  ): void {
    // The encoding may fail before earlier calls on the key have ended.
    Promise.resolve(value).catch(ignore);
    void this.#enqueueWrite(key, async (step) => {
      const droppedTtlMs =
        protectsExpiry && step.isSeen === true ? await this.#resolveKeptTtl(step) : undefined;
      step.droppedTtlMs =
        protectsExpiry || ttlMs === 'keep' ? (droppedTtlMs ?? step.droppedTtlMs) : undefined;
      await this.#put(step, await value, ttlMs);
    });
  }

  delete(key: Bytes): void {
    void this.#enqueueWrite(key, async (step) => {
      step.write = 'delete';
      step.droppedTtlMs = undefined;
      step.newTtlMs = undefined;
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

  /** Starts a check that must pass before the run may end, once for each `subject`. */
  addCondition(subject: object, check: () => Promise<void>): void {
    this.#conditions ??= new Map();
    if (!this.#conditions.has(subject)) this.#conditions.set(subject, check());
    this.#conditions.get(subject)?.catch(ignore);
  }

  async checkConditions(): Promise<void> {
    if (this.#conditions !== undefined) await Promise.all([...this.#conditions.values()]);
  }

  /** Makes all later calls throw. */
  close(): void {
    this.#isClosed = true;
  }

  /** Waits for the calls in flight. Rejects if a write has failed, or the callback has left work behind that still uses `tx`. */
  async finish(): Promise<void> {
    this.close();
    for (const { lastCall } of this.#keys.values()) if (lastCall !== RESOLVED) await lastCall;
    if (this.#calls.size > 0) await Promise.allSettled(this.#calls);
    // A function that was called without `await` continues once its read is answered. It must fail before the commit.
    await new Promise<void>(this.source.clock.runtime.defer);
    if (this.#conditions !== undefined) await this.checkConditions();
    if (this.#failures.length > 0) throw this.#failures[0];
    const changed = [...this.#keys.values()].filter(mayLoseExpiry);
    if (changed.length > 0)
      await checkChangedExpiries(this.source, changed, (step) => this.#readStoredExpiry(step), this.signal);
    const hashes = [...this.#keys.values()].filter(mayLoseFieldExpiry);
    if (hashes.length > 0) await checkFieldExpiries(this.source, hashes, this.signal);
    this.#applyLastWrites();
  }

  async #readStoredExpiry(step: BufferedKey): Promise<Date | undefined> {
    return (await this.#isCollection(step)) ? undefined : (await this.#fetch(step))?.expiresAt;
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

  /** Throws CLOSED, and fails the transaction, if the callback has ended. */
  checkOpen(key: Buffer): void {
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
  }

  #getStep(key: Buffer, name = key.toString('latin1')): BufferedKey {
    this.checkOpen(key);
    return this.#keys.get(name) ?? this.#addStep(key, name);
  }

  #addStep(key: Buffer, name: string): BufferedKey {
    this.#countOperation();
    const step = { key, expected: undefined, write: undefined, commands: [], lastCall: RESOLVED };
    this.#keys.set(name, step);
    return step;
  }

  #countOperation(): void {
    if (++this.#operations <= LIMITS.maxPostedOperations) return;
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `a transaction has at most ${LIMITS.maxPostedOperations} keys and writes to collections`,
    );
  }

  async #put(step: BufferedKey, value: Buffer, ttlMs: number | 'keep' | undefined): Promise<void> {
    step.write = { value, ttlMs: ttlMs === 'keep' ? await this.#resolveKeptTtl(step) : ttlMs };
    step.newTtlMs = undefined;
    step.commands = [];
  }

  /** Returns `keep` only where the transaction does not know the expiry already. */
  async #resolveKeptTtl(step: BufferedKey): Promise<number | 'keep' | undefined> {
    const { write, expected, fetched, newTtlMs } = step;
    if (write !== undefined) return write === 'delete' ? undefined : write.ttlMs;
    if (newTtlMs !== undefined) return (await this.#isStored(step)) ? newTtlMs : undefined;
    if (expected === 'absent') return undefined;
    const entry = await fetched?.catch(() => undefined);
    return entry !== undefined && entry.expiresAt === undefined ? 0 : 'keep';
  }

  async #readCurrent(step: BufferedKey): Promise<TransactionEntry | undefined> {
    const { key, write, commands } = step;
    step.isSeen = true;
    if (commands.length > 0)
      throw new QuoinError(
        'WRONG_TYPE',
        `the transaction has written key ${quoteKeyText(key)} as a collection`,
        { key: toKeyText(key) },
      );
    if (write === undefined) {
      const entry = await this.#fetch(step);
      return entry && step.newTtlMs !== undefined
        ? { ...entry, expiresAt: this.#toExpiry(step.newTtlMs) }
        : entry;
    }
    if (write === 'delete') return undefined;
    const { value, ttlMs = 0 } = write;
    const expiresAt = ttlMs === 'keep' ? (await this.#fetch(step))?.expiresAt : this.#toExpiry(ttlMs);
    return { value, version: undefined, expiresAt };
  }

  #toExpiry(ttlMs: number): Date | undefined {
    return toExpiryDate(ttlMs === 0 ? 0 : this.source.clock.wallMs() + ttlMs);
  }

  async #fetch(step: BufferedKey): Promise<Entry | undefined> {
    step.fetched ??=
      this.#readAhead?.take(step.key) ?? this.source.getEntry(step.key, { signal: this.signal });
    const entry = await step.fetched;
    this.#observe(step, entry?.version ?? 'absent');
    return entry;
  }

  #observe(step: BufferedKey, version: number | 'absent'): void {
    step.expected ??= version;
    if (step.expected !== version) this.hasConflict = true;
  }

  async #isCollection(step: BufferedKey): Promise<boolean> {
    try {
      await this.#fetch(step);
      return false;
    } catch (error) {
      if (hasErrorCode(error, 'WRONG_TYPE')) return true;
      throw error;
    }
  }

  /** Reads the key as a value first, which also gives its version unless it is a collection. */
  async #isStored(step: BufferedKey): Promise<boolean> {
    if (step.expected === undefined && (await this.#isCollection(step)))
      this.#observe(step, await fetchKeyVersion(this.source, step.key, this.signal));
    return step.expected !== 'absent';
  }
}
