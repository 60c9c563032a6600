/**
 * Sends the small commits of one loop iteration as a single commit, because an HTTP request costs more than the writes in it.
 *
 * Invariants:
 * - no commit of a batch reads a key that an earlier one writes, so the batch has the effect of its commits in their order;
 * - a batch that is rejected has no effect, and its commits are then sent one by one, so each gets its own outcome.
 */
import { QuoinError } from '../../base/errors.js';
import { isTransientError } from '../locks/lease.js';
import { defer } from '../timers.js';
import { isReadingStep, isWritingStep, type TransactionStep } from './step.js';

type SendCommit = (steps: readonly TransactionStep[], signal: AbortSignal | undefined) => Promise<true>;

interface CommitBatch {
  readonly steps: TransactionStep[];
  readonly writtenKeys: Set<string>;
  commits: number;
  /** Resolves to false if each commit must be sent by itself. */
  readonly isApplied: Promise<boolean>;
}

/** One conflict repeats the whole batch, so batches stay small. */
const MAX_BATCH_COMMITS = 32;
const MAX_COMMIT_BYTES = 8192;

const toKeyName = ({ key }: TransactionStep): string => key.toString('latin1');

function isSmallCommit(steps: readonly TransactionStep[]): boolean {
  let sizeBytes = 0;
  for (const { key, write, commands, range } of steps) {
    if (range !== undefined) return false;
    sizeBytes += key.length + (typeof write === 'object' ? write.value.length : 0);
    for (const { args } of commands) sizeBytes += args.reduce((sum, { length }) => sum + length, key.length);
  }
  return sizeBytes <= MAX_COMMIT_BYTES;
}

export class CommitMerger {
  readonly #send: SendCommit;
  /** Only commits with the same signal share a batch, so that an abort ends its retries. */
  readonly #open = new Map<AbortSignal | undefined, CommitBatch>();

  constructor(send: SendCommit) {
    this.#send = send;
  }

  async commit(steps: readonly TransactionStep[], signal: AbortSignal | undefined): Promise<true> {
    if (!isSmallCommit(steps)) return await this.#send(steps, signal);
    let batch = this.#open.get(signal);
    const isDependent = steps.some((step) => isReadingStep(step) && batch?.writtenKeys.has(toKeyName(step)));
    if (isDependent) return await this.#send(steps, signal);
    if (batch === undefined || batch.commits === MAX_BATCH_COMMITS) batch = this.#openBatch(signal);
    batch.commits++;
    batch.steps.push(...steps);
    for (const step of steps) if (isWritingStep(step)) batch.writtenKeys.add(toKeyName(step));
    return (await batch.isApplied) || (await this.#send(steps, signal));
  }

  #openBatch(signal: AbortSignal | undefined): CommitBatch {
    const batch: CommitBatch = {
      steps: [],
      writtenKeys: new Set(),
      commits: 0,
      isApplied: new Promise<void>(defer).then(() => this.#sendBatch(batch, signal)),
    };
    this.#open.set(signal, batch);
    return batch;
  }

  async #sendBatch(batch: CommitBatch, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.#open.get(signal) === batch) this.#open.delete(signal);
    try {
      return batch.commits > 1 && (await this.#send(batch.steps, signal));
    } catch (error) {
      if (error instanceof QuoinError && error.definite && !isTransientError(error)) return false;
      throw error;
    }
  }
}
