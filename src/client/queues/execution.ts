/** One delivery in a worker: starts its job, runs the handler, and records the outcome. */

import { invariant, QuoinError } from '../../base/errors.js';
import { unlessAborted } from '../signals.js';
import { isInsideTransaction, runOutside, runTransactionCallback } from '../transactions/outer-calls.js';
import type { Transaction } from '../transactions/types.js';
import type { JobDeliveries } from './deliveries.js';
import { describeJobFailure, MAX_ERROR_LENGTH } from './failures.js';
import { explainLostJob, type JobAttempt, type JobDelivery, type JobStore } from './job-store.js';
import { isPermanentJobError } from './permanent-job-error.js';
import { refuseJob } from './refused-jobs.js';
import { readRetryDelayMs } from './retry-job-error.js';
import type { RunningJob } from './types.js';

const INVALID_JOB_ADVICE = "; with whenInvalid: 'wait', such a job waits for a worker with a newer schema";

/** It never throws. `isWaiting` says that the job has not failed, but waits for a newer worker. */
export type ReportJobError = (error: unknown, id?: string, isWaiting?: boolean) => void;

export interface JobHandling<Value> {
  readonly jobs: JobStore;
  readonly decode: (id: string, raw: string) => Promise<Value>;
  readonly handler: (job: RunningJob<Value>) => unknown;
  readonly report: ReportJobError;
}

/** The job would be gone even if the enclosing transaction then had a conflict or a rollback. */
function explainNestedCompletion(): QuoinError {
  return new QuoinError(
    'WRONG_ARGUMENTS',
    "a job's complete is a transaction itself, and is called inside another",
    {
      remedy:
        'Replace transaction((tx) => …) with complete((tx) => …). For another bucket, call complete after its transaction.',
    },
  );
}

export class JobExecution<Value> {
  readonly delivery: JobDelivery;
  /** It never rejects: a job whose outcome could not be recorded is claimed when its lease ends. */
  readonly ended: Promise<void>;
  #onHandled: (() => void) | undefined;
  /** Resolves when no code of the application is left to run for the job, which is no later than `ended`. */
  readonly handled = new Promise<void>((resolve) => {
    this.#onHandled = resolve;
  });
  readonly #handling: JobHandling<Value>;
  readonly deliveries: JobDeliveries;
  readonly #interruption = new AbortController();
  #attempt: JobAttempt | undefined;
  /** The handler's latest call of `complete`, or the completion that follows its return. */
  #completion: Promise<unknown> | undefined;
  #isStopped = false;
  /** Aborted at the timeout. It ends the callback of `complete`, but not a commit in flight, whose outcome must be known. */
  #timeout: AbortSignal | undefined;
  #cancelTimeout: (() => void) | undefined;
  /** Whether the job is known to have changed since this attempt began. */
  isOutdated = false;

  /** The job starts when `mayStart` resolves to true. With false, its delivery is left to the end of its lease. */
  constructor(
    handling: JobHandling<Value>,
    deliveries: JobDeliveries,
    delivery: JobDelivery,
    mayStart?: Promise<boolean>,
  ) {
    this.#handling = handling;
    this.deliveries = deliveries;
    this.delivery = delivery;
    // A job is no part of a transaction whose callback has started the worker, or waits for it.
    this.ended = runOutside(() => this.#run(mayStart))
      .catch((error: unknown) => handling.report(error, delivery.id))
      .then(this.#onHandled);
  }

  /** Aborts the handler, and returns the job to the queue. */
  stop(): void {
    this.#isStopped = true;
    this.#interruption.abort(new QuoinError('CLOSED', 'the worker has stopped'));
  }

  /** Aborts the handler, unless the change of the job may be its own completion. */
  lose(): void {
    if (this.#completion === undefined) this.#interruption.abort(explainLostJob(this.delivery.id));
  }

  /** Calls `lose` if the job is no longer this attempt's own. */
  async verify(): Promise<void> {
    if (this.#attempt === undefined || (await this.#handling.jobs.isCurrent(this.#attempt))) return;
    this.isOutdated = true;
    this.lose();
  }

  async #run(mayStart: Promise<boolean> | undefined): Promise<void> {
    const { jobs, decode, report } = this.#handling;
    const { signal } = this.#interruption;
    if (mayStart !== undefined && (!(await mayStart) || signal.aborted)) return;
    const attempt = await this.deliveries.start(this.delivery);
    if (attempt === undefined) return;
    invariant(attempt.attempts <= jobs.policy.attempts, 'a job starts only if it has an attempt left');
    this.#attempt = attempt;
    this.#startTimeout();
    let isDecoded = false;
    try {
      const value = await unlessAborted(decode(attempt.id, attempt.raw), signal);
      isDecoded = true;
      signal.throwIfAborted();
      await unlessAborted(this.#handle(attempt, value), signal);
    } catch (error) {
      this.#cancelTimeout?.();
      if (this.#isStopped) return await jobs.release(attempt);
      if (!isDecoded && !signal.aborted) return await this.#rejectInvalid(attempt, error);
      if (this.#timeout?.aborted === true && (await this.#hasCompleted())) return;
      const failure = describeJobFailure(error);
      const retryDelayMs = readRetryDelayMs(error);
      if (retryDelayMs !== undefined) return await jobs.release(attempt, retryDelayMs, failure);
      report(error, attempt.id);
      await (isPermanentJobError(error) ? jobs.markDead(attempt, failure) : jobs.fail(attempt, failure));
    } finally {
      this.#cancelTimeout?.();
    }
  }

  #startTimeout(): void {
    const { bucket, policy } = this.#handling.jobs;
    const { timeoutMs } = policy;
    if (timeoutMs === undefined) return;
    const timeout = new AbortController();
    this.#timeout = timeout.signal;
    this.#cancelTimeout = bucket.clock.startTimer(timeoutMs, () => {
      timeout.abort(explainLostJob(this.delivery.id));
      this.#interruption.abort(
        new QuoinError('TIMEOUT', `the handler has timed out after ${timeoutMs} ms (timeoutMs)`, {
          remedy: "Pass the job's signal to what the handler awaits, or raise timeoutMs.",
        }),
      );
    });
  }

  async #hasCompleted(): Promise<boolean> {
    return (
      this.#completion !== undefined &&
      (await Promise.allSettled([this.#completion]))[0].status === 'fulfilled'
    );
  }

  #rejectInvalid(attempt: JobAttempt, error: unknown): Promise<void> {
    const { jobs, report } = this.#handling;
    const isWaiting = jobs.policy.whenInvalid === 'wait';
    report(error, attempt.id, isWaiting);
    if (isWaiting) return refuseJob(jobs, attempt);
    const message = describeJobFailure(error).error.slice(0, MAX_ERROR_LENGTH - INVALID_JOB_ADVICE.length);
    return jobs.markDead(attempt, { error: message + INVALID_JOB_ADVICE });
  }

  async #handle(attempt: JobAttempt, value: Value): Promise<void> {
    const { jobs, handler } = this.#handling;
    const { signal } = this.#interruption;
    const complete = <Result>(work?: (tx: Transaction) => Result | Promise<Result>): Promise<Result> => {
      const runWork = (tx: Transaction): Promise<Result> => {
        this.#timeout?.throwIfAborted();
        const result = runTransactionCallback(jobs.bucket, () => work?.(tx) as Result | Promise<Result>);
        return this.#timeout === undefined ? result : unlessAborted(result, this.#timeout);
      };
      const completion = (async () => {
        if (isInsideTransaction()) throw explainNestedCompletion();
        return await jobs.complete(attempt, runWork);
      })();
      this.#completion = completion;
      completion.catch(() => undefined);
      return completion;
    };
    await handler({ id: attempt.id, value, attempt: attempt.attempts, signal, complete });
    // A handler that returns because of its signal has not done its work.
    signal.throwIfAborted();
    if (this.#completion === undefined) {
      this.#cancelTimeout?.();
      this.#completion = this.deliveries.complete(attempt);
      this.#onHandled?.();
    }
    // A failed completion fails the attempt, even if the handler has caught its error or has not awaited it.
    await this.#completion;
  }
}
