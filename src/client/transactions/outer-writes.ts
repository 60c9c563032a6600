/**
 * Tracks the reruns of transactions, for the writes that their callbacks and schemas make outside `tx`. Such an *outer write* is
 * repeated by every run, and makes the run conflict with itself if the run has read the key. It must not wait for the run either.
 *
 * Invariant: a write counts only if the callback has started it and had not ended, so concurrent code is never blamed.
 */
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import { type BucketIdentity, isSameBucket } from '../bucket/identity.js';
import { CallbackScopes } from '../callback-scopes.js';
import type { TransactionBuffer } from './buffer.js';

const RUNS = new CallbackScopes<TrackedRun>();

export class TrackedRun {
  readonly #bucket: BucketIdentity;
  readonly #buffer: TransactionBuffer;
  /** Each outer write resolves to its key, or to undefined if it has changed nothing that the run has read. */
  readonly #writes: Promise<Buffer | undefined>[] = [];

  constructor(bucket: BucketIdentity, buffer: TransactionBuffer) {
    this.#bucket = bucket;
    this.#buffer = buffer;
  }

  track<Result>(callback: () => Promise<Result>): Promise<Result> {
    return RUNS.run(this, callback);
  }

  isOn(bucket: BucketIdentity): boolean {
    return isSameBucket(this.#bucket, bucket);
  }

  hasRead(key: Buffer): boolean {
    return this.#buffer.hasRead(key);
  }

  addWrite(key: Buffer, isChanged: Promise<boolean>): void {
    void isChanged.then(() => this.#buffer.forgetReadAhead(key));
    // A write that has ended before the read cannot conflict with it.
    this.#writes.push(isChanged.then((changed) => (changed && this.hasRead(key) ? key : undefined)));
  }

  /** Returns a key that the callback has read and then changed with an outer write. */
  async findOverwrittenKey(): Promise<Buffer | undefined> {
    return (await Promise.all(this.#writes)).find((key) => key !== undefined);
  }
}

/** Returns false if no write can be an outer one. It is all that other writes pay. */
export function isAnyRunTracked(): boolean {
  return RUNS.isAnyRunning;
}

export function hasEnclosingRun(): boolean {
  return RUNS.list().length > 0;
}

export function isReadByEnclosingRun(bucket: BucketIdentity, key: Buffer): boolean {
  return RUNS.list().some((run) => run.isOn(bucket) && run.hasRead(key));
}

/** Tells the runs around the caller of a write that it has just sent. A result of false or undefined means that nothing has changed. */
export function noteOuterWrite(bucket: BucketIdentity, key: Bytes, outcome: Promise<unknown>): void {
  const runs = RUNS.list().filter((run) => run.isOn(bucket));
  if (runs.length === 0) return;
  const isChanged = outcome.then(
    (result) => result !== false && result !== undefined,
    () => false,
  );
  for (const run of runs) run.addWrite(copyToBuffer(key), isChanged);
}
