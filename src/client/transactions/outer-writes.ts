/**
 * Finds the writes that a transaction's callback makes through a bucket handle instead of `tx`. Such an *outer write* is repeated
 * by every run, and makes the run conflict with itself if the run has read the key.
 *
 * Invariants:
 * - a write counts only if the callback has started it and had not ended, so concurrent code is never blamed;
 * - the asynchronous context is enabled only while a tracked callback runs, because it slows all promises before Node.js 24.
 */
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import { warn } from '../known-options.js';
import { builtinModule } from '../platform.js';
import type { TransactionBuffer } from './buffer.js';

export interface BucketIdentity {
  readonly name: string;
  /** All handles of one store have the same object here. Another store may have other data under the same names. */
  readonly storeIdentity: object;
}

const asyncHooks = builtinModule('node:async_hooks');
const CONTEXT = asyncHooks && new asyncHooks.AsyncLocalStorage<readonly TrackedRun[]>();
const RUNNING = new Set<TrackedRun>();

export class TrackedRun {
  readonly #bucket: BucketIdentity;
  readonly #buffer: TransactionBuffer;
  /** Each outer write resolves to its key, or to undefined if it has changed nothing that the run has read. */
  readonly #writes: Promise<Buffer | undefined>[] = [];

  constructor(bucket: BucketIdentity, buffer: TransactionBuffer) {
    this.#bucket = bucket;
    this.#buffer = buffer;
  }

  async track<Result>(callback: () => Promise<Result>): Promise<Result> {
    if (CONTEXT === undefined) return await callback();
    RUNNING.add(this);
    try {
      return await CONTEXT.run([...listEnclosingRuns(), this], callback);
    } finally {
      RUNNING.delete(this);
      if (RUNNING.size === 0) disableContext();
    }
  }

  isOn({ name, storeIdentity }: BucketIdentity): boolean {
    return name === this.#bucket.name && storeIdentity === this.#bucket.storeIdentity;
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

function disableContext(): void {
  try {
    CONTEXT?.disable();
  } catch {
    // The method is experimental, and some edge runtimes lack it.
  }
}

function listEnclosingRuns(): TrackedRun[] {
  return CONTEXT?.getStore()?.filter((run) => RUNNING.has(run)) ?? [];
}

/** Returns false if no write can be an outer one. It is all that other writes pay. */
export function isAnyRunTracked(): boolean {
  return RUNNING.size > 0;
}

export function hasEnclosingRun(): boolean {
  return isAnyRunTracked() && listEnclosingRuns().length > 0;
}

export function isReadByEnclosingRun(bucket: BucketIdentity, key: Buffer): boolean {
  return isAnyRunTracked() && listEnclosingRuns().some((run) => run.isOn(bucket) && run.hasRead(key));
}

/** Tells the runs around the caller of a write that it has just sent. A result of false or undefined means that nothing has changed. */
export function noteOuterWrite(bucket: BucketIdentity, key: Bytes, outcome: Promise<unknown>): void {
  const runs = listEnclosingRuns().filter((run) => run.isOn(bucket));
  if (runs.length === 0) return;
  warn(
    'a transaction writes through the outer handle instead of tx: that write is not part of the commit, and each run repeats it',
  );
  const isChanged = outcome.then(
    (result) => result !== false && result !== undefined,
    () => false,
  );
  for (const run of runs) run.addWrite(copyToBuffer(key), isChanged);
}
