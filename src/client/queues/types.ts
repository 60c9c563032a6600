/** The application's types for queues (`docs/develop/jobs.md`). */
import type { CallOptions, ChangeOptions } from '../bucket/inputs.js';
import type { JsonOptions } from '../json/options.js';
import type { KeyPart } from '../tables/lookups/conditions.js';
import type { FieldName } from '../tables/types.js';
import type { Transaction } from '../transactions/types.js';
import type { QueueProducer } from './producer.js';

export interface QueueOptions<Value = unknown> extends Pick<JsonOptions, 'codec' | 'upgrade'> {
  /**
   * The jobs that have the same value in this field run one after the other, in the order of their commits. A job that waits for a
   * retry, or is dead, holds back the later ones. Default: jobs run in any order.
   */
  readonly orderedBy?: FieldName<Value, KeyPart> | undefined;
  /** How often a job is started before it is dead. Default: 5. */
  readonly attempts?: number;
  /** The pause after the first failure, in milliseconds. It doubles with each further one, up to an hour. Default: 1000. */
  readonly backoffMs?: number;
  /** A job passes to another worker when its own has been silent for this long: 1000 to 3600000 milliseconds. Default: 30000. */
  readonly leaseMs?: number;
  /** An attempt fails, and its `signal` is aborted, when its handler has run for this many milliseconds. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /**
   * What a worker does with a job that misses its schema. With `wait`, the job keeps its attempts and is offered again after a pause that
   * grows from 5 s to 10 minutes. A worker that starts with a newer schema takes it at once. Default: `wait`.
   */
  readonly whenInvalid?: 'dead' | 'wait';
}

export interface RunningJob<Value> {
  readonly id: string;
  readonly value: Value;
  /** Counts from 1. */
  readonly attempt: number;
  /** Aborted when the worker has lost the job, `timeoutMs` has passed, or `stop` no longer waits for it. */
  readonly signal: AbortSignal;
  /**
   * Runs a transaction that also removes the job, so its writes commit for one attempt only. Rejects with LOCK_LOST if this attempt
   * no longer has the job.
   */
  complete<Result = void>(this: void, work?: (tx: Transaction) => Result | Promise<Result>): Promise<Result>;
}

export interface WorkOptions {
  /** How many jobs this worker runs at once, from 1 to 1000. Default: 1. */
  readonly concurrency?: number;
  /** Receives the errors of handlers, with their job's id, and those of the worker itself. Default: a process warning. */
  readonly onError?: (error: Error, id: string | undefined) => unknown;
}

export interface QueueWorker extends AsyncDisposable {
  /** Resolves when this worker runs no job, and none is due. */
  idle(): Promise<void>;
  /**
   * Takes no more jobs, and waits for the running ones: 30000 ms by default. Then it aborts them and returns them to the queue.
   * It waits one second more for a store that does not respond.
   */
  stop(options?: { readonly waitMs?: number }): Promise<void>;
}

export interface DeadJob<Value> {
  readonly id: string;
  /** The value is undefined if it does not match the schema. */
  readonly value: Value | undefined;
  /** The value as it is stored. */
  readonly raw: string;
  readonly attempts: number;
  /** The message of the last failure. */
  readonly error: string;
  /** The failure with its name, codes, causes and inner errors, if it has any. */
  readonly details?: string;
}

export type JobState = 'ready' | 'running' | 'delayed' | 'blocked' | 'dead';

export interface JobListOptions extends CallOptions {
  /** Default: all jobs but the dead ones. */
  readonly state?: JobState | undefined;
}

export interface QueuedJob<Value> extends Omit<DeadJob<Value>, 'error'> {
  /** The job of a worker that has died is `running` until another worker has taken it over and ended it. */
  readonly state: JobState;
  /** When a delayed job may start. */
  readonly dueAt?: Date;
  /** The message of the last failure, if the job is dead or waits for a retry. */
  readonly error?: string;
}

export interface JobCounts {
  /** The jobs that wait for a worker. A deleted or replaced one counts until a worker reaches it. */
  readonly ready: number;
  readonly running: number;
  /** The jobs that wait for their time, for their next attempt, or for a newer schema. */
  readonly delayed: number;
  readonly dead: number;
  /** The jobs that wait for an earlier one of their key, which may be dead. A queue without `orderedBy` has this only if there are some. */
  readonly blocked?: number;
}

export interface JobQueue<Input, Value = Input> extends QueueProducer<Input> {
  readonly name: string;
  /** Starts a worker. A job is complete when `handler` returns, and has failed when it throws. It may run more than once. */
  work(handler: (job: RunningJob<Value>) => unknown, options?: WorkOptions): QueueWorker;
  /** Returns undefined if the job is complete or deleted, or never existed. */
  get(id: string, options?: CallOptions): Promise<QueuedJob<Value> | undefined>;
  /** Counts the jobs in each state. This is no snapshot: a job that changes its state meanwhile may count twice or not at all. */
  counts(options?: CallOptions): Promise<JobCounts>;
  /** Yields jobs, those that start first at the beginning. This is no snapshot: a job that changes its state meanwhile may be missed. */
  jobs(options?: JobListOptions): AsyncIterable<QueuedJob<Value>>;
  /** Yields the jobs that have no attempts left, oldest first. */
  dead(options?: CallOptions): AsyncIterable<DeadJob<Value>>;
  /** Gives a dead job all its attempts again. Returns false if no dead job has this id. */
  retry(id: string, options?: ChangeOptions): Promise<boolean>;
  /** Removes a job in any state; a running one can no longer complete. Returns whether it existed. */
  delete(id: string, options?: ChangeOptions): Promise<boolean>;
}
