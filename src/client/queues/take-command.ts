/**
 * Sends a worker's `quoin.take-jobs`, which completes the jobs whose handlers have returned, and takes and starts the next ones.
 * If the store rejects it, the callers use the separate commands. These also name the precise error.
 *
 * Invariant: a completion waits for a take only until the end of its loop iteration.
 */
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { invariant, QuoinError } from '../../base/errors.js';
import { parseJobRecord } from '../../base/job-record.js';
import { LIMITS } from '../../base/limits.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { CollectionKey } from '../collections/collection-key.js';
import {
  decodeBytesReply,
  decodeIntegerReply,
  decodeListReply,
  decodeTextReply,
} from '../collections/command.js';
import { isTransientError } from '../locks/lease.js';
import type { JobAttempt, JobDelivery, JobStore } from './job-store.js';

interface PendingCompletion {
  readonly attempt: JobAttempt;
  readonly resolve: (isComplete: boolean) => void;
  readonly reject: (error: unknown) => void;
}

function decodeDelivery(row: PlainReply, version: number): JobDelivery | JobAttempt {
  const fields = decodeListReply(row);
  const [entryId, id, ticket] = [
    decodeTextReply(fields[0]),
    decodeTextReply(fields[1]),
    decodeTextReply(fields[2]),
  ];
  if (fields[3] === undefined) return { entryId, id, ticket };
  const { raw, attempts } = parseJobRecord(decodeBytesReply(fields[3]));
  return { entryId, id, ticket, raw, attempts, version };
}

export class TakeJobsCommand {
  readonly #jobs: JobStore;
  readonly #closing: AbortSignal | undefined;
  readonly #ready: CollectionKey;
  readonly #completions: PendingCompletion[] = [];
  #isPermitted = true;

  constructor(jobs: JobStore, closing: AbortSignal | undefined) {
    this.#jobs = jobs;
    this.#closing = closing;
    this.#ready = new CollectionKey(jobs.bucket, jobs.toKey('ready'));
  }

  /** Resolves to false if nothing has changed, because the command is rejected or the attempt no longer has the job. */
  complete(attempt: JobAttempt): Promise<boolean> {
    if (!this.#isPermitted) return Promise.resolve(false);
    return new Promise((resolve, reject) => {
      if (this.#completions.push({ attempt, resolve, reject }) === 1)
        this.#jobs.bucket.clock.runtime.defer(() => this.#flush());
    });
  }

  /** Resolves to undefined if the command is rejected. A delivery whose job has been started is an attempt. */
  take(limit: number): Promise<JobDelivery[] | undefined> {
    return this.#isPermitted ? this.#send(limit) : Promise.resolve(undefined);
  }

  #flush(): void {
    // The completions report the error.
    if (this.#completions.length > 0) this.#send(0).catch(() => undefined);
  }

  async #send(limit: number): Promise<JobDelivery[] | undefined> {
    const { policy } = this.#jobs;
    const completions = this.#completions.splice(0);
    const args = [String(limit), String(policy.attempts)];
    for (const { attempt } of completions) args.push(attempt.entryId, attempt.id, String(attempt.version));
    try {
      invariant(
        completions.length <= LIMITS.maxCompletedJobs,
        'one command can complete all jobs of a worker',
      );
      const reply = await this.#ready.write('QUOIN.TAKE-JOBS', args, { signal: this.#closing });
      const [outcomes, rows, version] = decodeListReply(reply);
      const digits = decodeTextReply(outcomes);
      for (const [at, { resolve }] of completions.entries()) resolve(digits[at] === '1');
      return decodeListReply(rows).map((row) => decodeDelivery(row, decodeIntegerReply(version)));
    } catch (error) {
      // The user's patterns may cover only the ids in use. Each further try would be logged as a denial.
      if (hasErrorCode(error, 'NOT_PERMITTED')) this.#isPermitted = false;
      else if (!(error instanceof QuoinError && error.definite)) {
        for (const { reject } of completions) reject(error);
        throw error;
      }
      // A completion may succeed by itself: it needs no free space, and no other job's record.
      for (const { resolve } of completions) resolve(false);
      if (isTransientError(error)) throw error;
      return undefined;
    }
  }
}
