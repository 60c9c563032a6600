/** One delivery in a worker: starts its job, runs the handler, and records the outcome. */
import { asError, QuoinError } from '../../base/errors.js';
import { unlessAborted } from '../signals.js';
import type { Transaction } from '../transactions/types.js';
import { explainLostJob, type JobAttempt, type JobDelivery, type JobStore } from './job-store.js';
import type { RunningJob } from './types.js';

export interface JobHandling<Value> {
  readonly jobs: JobStore;
  readonly decode: (id: string, raw: string) => Promise<Value>;
  readonly handler: (job: RunningJob<Value>) => unknown;
  /** It never throws. */
  readonly report: (error: unknown, id?: string) => void;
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
  readonly #interruption = new AbortController();
  #attempt: JobAttempt | undefined;
  /** The handler's latest call of `complete`. */
  #completion: Promise<unknown> | undefined;
  #isStopped = false;

  constructor(handling: JobHandling<Value>, delivery: JobDelivery) {
    this.#handling = handling;
    this.delivery = delivery;
    this.ended = this.#run()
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

  /** Returns whether the job is still this attempt's own, and calls `lose` if it is not. */
  async verify(): Promise<boolean> {
    if (this.#attempt === undefined || (await this.#handling.jobs.isCurrent(this.#attempt))) return true;
    this.lose();
    return false;
  }

  async #run(): Promise<void> {
    const { jobs, decode, report } = this.#handling;
    const { signal } = this.#interruption;
    const attempt = await jobs.start(this.delivery);
    if (attempt === undefined) return;
    this.#attempt = attempt;
    let isValid = false;
    try {
      const value = await decode(attempt.id, attempt.raw);
      isValid = true;
      signal.throwIfAborted();
      await unlessAborted(this.#handle(attempt, value), signal);
    } catch (error) {
      if (this.#isStopped) return await jobs.release(attempt);
      report(error, attempt.id);
      const { message } = asError(error);
      await (isValid ? jobs.fail(attempt, message) : jobs.markDead(attempt, message));
    }
  }

  async #handle(attempt: JobAttempt, value: Value): Promise<void> {
    const { jobs, handler } = this.#handling;
    const { signal } = this.#interruption;
    const complete = <Result>(work?: (tx: Transaction) => Result | Promise<Result>): Promise<Result> => {
      const completion = jobs.complete(attempt, work ?? (() => undefined as Result));
      this.#completion = completion;
      completion.catch(() => undefined);
      return completion;
    };
    await handler({ id: attempt.id, value, attempt: attempt.attempts, signal, complete });
    // A handler that returns because of its signal has not done its work.
    signal.throwIfAborted();
    if (this.#completion === undefined) this.#onHandled?.();
    // A failed completion fails the attempt, even if the handler has caught its error or has not awaited it.
    await (this.#completion ?? complete());
  }
}
