/**
 * An optimistic transaction. Reads are recorded with their versions and writes are buffered. At commit, all writes are applied if
 * every key that was read still has its version.
 *
 * Invariants: a key is read once, so it does not change within the transaction; a read after a write returns what was written.
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { abortableDelay, unlessAborted } from '../signals.js';
import { checkBucketOptions, parseTtl } from './arguments.js';
import {
  type Bucket,
  type Bytes,
  type CallOptions,
  type ChangeOptions,
  copyToBuffer,
  type ExpiryOptions,
  type Transaction,
} from './bucket.js';

const MAX_ATTEMPTS = 100;
const INITIAL_BACKOFF_MS = 1;
const MAX_BACKOFF_MS = 100;

/** The condition and the write that a transaction commits for one key. */
export interface TransactionStep {
  readonly key: Buffer;
  /** The version that the key must have, or undefined if it was not read. */
  expected: number | 'absent' | undefined;
  /** Undefined if the key is not written. */
  write: { readonly value: Buffer; readonly ttlMs: number | undefined } | 'delete' | undefined;
}

/** A bucket that can commit a transaction. */
export interface TransactionalBucket extends Bucket {
  /** Applies all steps atomically. Resolves to false if a key does not have the expected version. */
  commit(steps: readonly TransactionStep[], options: ChangeOptions): Promise<boolean>;
}

class OptimisticTransaction implements Transaction {
  readonly #bucket: Pick<Bucket, 'getEntry'>;
  readonly #options: CallOptions;
  readonly #steps = new Map<string, TransactionStep>();
  readonly #reads = new Map<string, Promise<Buffer | undefined>>();

  constructor(bucket: Pick<Bucket, 'getEntry'>, options: CallOptions) {
    this.#bucket = bucket;
    this.#options = options;
  }

  async get(key: Bytes): Promise<Buffer | undefined> {
    const step = this.#getStep(key);
    if (step.write === 'delete') return undefined;
    if (step.write !== undefined) return Buffer.from(step.write.value);
    const name = step.key.toString('latin1');
    const reading = this.#reads.get(name) ?? this.#read(step);
    this.#reads.set(name, reading);
    const value = await reading;
    return value && Buffer.from(value);
  }

  async getText(key: Bytes): Promise<string | undefined> {
    return (await this.get(key))?.toString('utf8');
  }

  set(key: Bytes, value: Bytes, options?: Pick<ExpiryOptions, 'ttlMs'>): void {
    checkBucketOptions('tx.set', options);
    this.#getStep(key).write = { value: copyToBuffer(value), ttlMs: parseTtl(options) };
  }

  delete(key: Bytes): void {
    this.#getStep(key).write = 'delete';
  }

  /** The steps to commit. */
  get steps(): readonly TransactionStep[] {
    return [...this.#steps.values()].filter(
      ({ expected, write }) => expected !== undefined || write !== undefined,
    );
  }

  #getStep(key: Bytes): TransactionStep {
    const own = copyToBuffer(key);
    const name = own.toString('latin1');
    const known = this.#steps.get(name);
    if (known !== undefined) return known;
    if (this.#steps.size === LIMITS.maxPostedOperations)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `a transaction has at most ${LIMITS.maxPostedOperations} keys`,
      );
    const step: TransactionStep = { key: own, expected: undefined, write: undefined };
    this.#steps.set(name, step);
    return step;
  }

  async #read(step: TransactionStep): Promise<Buffer | undefined> {
    const entry = await this.#bucket.getEntry(step.key, this.#options);
    step.expected = entry?.version ?? 'absent';
    return entry?.value;
  }
}

/** Runs `work` until nothing that it has read was changed by others meanwhile. */
export async function runTransaction<Result>(
  bucket: Pick<TransactionalBucket, 'getEntry' | 'commit'>,
  work: (tx: Transaction) => Promise<Result>,
  options: ChangeOptions,
): Promise<Result> {
  checkBucketOptions('transaction', options);
  const signal = options.signal ?? new AbortController().signal;
  let pauseMs = INITIAL_BACKOFF_MS;
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    signal.throwIfAborted();
    const tx = new OptimisticTransaction(bucket, { signal: options.signal });
    const result = await unlessAborted(Promise.resolve(work(tx)), signal);
    const { steps } = tx;
    // A single read is atomic by itself and needs no commit.
    const isRead = steps.every(({ write }) => write === undefined) && steps.length < 2;
    if (isRead || (await bucket.commit(steps, options))) return result;
    // Back off for a random time, so that two transactions do not collide again.
    await abortableDelay(pauseMs * Math.random(), signal);
    pauseMs = Math.min(MAX_BACKOFF_MS, pauseMs * 2);
  }
  throw new QuoinError(
    'CONDITION_FAILED',
    `others have changed what the transaction reads, in each of ${MAX_ATTEMPTS} attempts`,
    { remedy: 'Write these keys less often at the same time, or fewer of them in one transaction.' },
  );
}
