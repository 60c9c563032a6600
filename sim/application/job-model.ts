/** Follows the attempts of jobs, and checks when and where each may start. */
import { hasErrorCode } from '../../src/client/bucket/key-errors.js';
import { type ApplicationInstance, INSTANCE_SKEW_MS } from './instance.js';
import type { ApplicationWorld } from './world.js';

export const JOB_POLICY = {
  attempts: 4,
  backoffMs: 100,
  leaseMs: 1000,
  timeoutMs: 2500,
  whenInvalid: 'wait',
} as const;
export const JOB_CONCURRENCY = 8;
const { leaseMs: LEASE_MS } = JOB_POLICY;
const FIRST_SUSPECT_ATTEMPT = 3;
/** A worker counts the lease for which a suspect is alone from before the calls that start a job. */
const ALONE_MS = LEASE_MS / 2;
const NEW_JOB_LEASES = 3;

/**
 * - `quick` and `long` call `complete`, and `returning` does not. A `long` job outlasts its lease.
 * - `flaky` throws at its first attempt, and `doomed` until it has been dead.
 * - `hanging` exceeds the timeout at its first attempt, and `crashing` kills its process at the first two.
 * - `newer` misses the schema of some workers.
 */
export type JobKind = 'quick' | 'long' | 'returning' | 'flaky' | 'doomed' | 'hanging' | 'crashing' | 'newer';

export interface ModelJob {
  readonly id: string;
  readonly kind: JobKind;
  readonly notBeforeMs: number;
  /** The attempts since the job was added or retried. */
  runs: ModelRun[];
  hasRun: boolean;
  hasReturned: boolean;
  isRetried: boolean;
  isBeingDeleted: boolean;
  deletedAtMs?: number;
}

export interface ModelRun {
  readonly job: ModelJob;
  readonly worker: ModelWorker;
  readonly attempt: number;
  readonly startedAtMs: number;
  readonly isSuspect: boolean;
  end?: { readonly kind: 'done' | 'failed' | 'stopped' | 'lost'; readonly atMs: number };
  /** When a later attempt was seen to start. */
  overtakenAtMs?: number;
}

export interface ModelWorker {
  readonly instance: ApplicationInstance;
  /** The handlers that have neither ended nor been aborted. */
  readonly running: Set<ModelRun>;
  /** Since when the worker has had slots to spare. */
  freeSinceMs: number;
  /** Set by `stop`, to the end of its wait. */
  stopsAtMs?: number;
}

export class JobModel {
  readonly jobs = new Map<string, ModelJob>();
  readonly #world: ApplicationWorld;
  readonly #workers: ModelWorker[] = [];

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  addJob(id: string, kind: JobKind, delayMs: number): ModelJob {
    const notBeforeMs = this.#world.nowMs + delayMs - INSTANCE_SKEW_MS - 1;
    const job = {
      id,
      kind,
      notBeforeMs,
      runs: [],
      hasRun: false,
      hasReturned: false,
      isRetried: false,
      isBeingDeleted: false,
    };
    this.jobs.set(id, job);
    return job;
  }

  addWorker(instance: ApplicationInstance): ModelWorker {
    const worker = { instance, running: new Set<ModelRun>(), freeSinceMs: this.#world.nowMs };
    this.#workers.push(worker);
    return worker;
  }

  /** Requires that a job whose `add` has just been acknowledged starts in time, if a worker has free slots. */
  expectStart(job: ModelJob, delayMs: number): void {
    const world = this.#world;
    const dueMs = world.nowMs + delayMs;
    world.cluster.later(delayMs + NEW_JOB_LEASES * LEASE_MS, () => {
      if (job.hasRun || job.isBeingDeleted || job.kind === 'newer' || !world.isCalmSince(dueMs, LEASE_MS))
        return;
      const free = this.#workers.find(
        ({ instance, stopsAtMs, freeSinceMs }) =>
          instance.isAlive && stopsAtMs === undefined && freeSinceMs <= dueMs,
      );
      free?.instance.require(
        false,
        'job progress',
        `${job.id} waits for ${NEW_JOB_LEASES} leases beside free slots`,
      );
    });
  }

  begin(worker: ModelWorker, job: ModelJob, attempt: number, signal: AbortSignal): ModelRun {
    const { nowMs } = this.#world;
    const { instance, running } = worker;
    const run: ModelRun = {
      job,
      worker,
      attempt,
      startedAtMs: nowMs,
      isSuspect: this.#isSuspect(job, attempt),
    };
    instance.require(nowMs >= job.notBeforeMs, 'job times', `${job.id} starts before its delay is over`);
    instance.require(attempt <= JOB_POLICY.attempts, 'job attempts', `${job.id} gets attempt ${attempt}`);
    instance.require(
      running.size < JOB_CONCURRENCY,
      'job slots',
      `${job.id} starts beside ${running.size} others`,
    );
    this.#checkRepetition(run);
    this.#checkNeighbours(run);
    for (const other of job.runs) {
      // Only a worker that stops returns an attempt.
      const isRepeated = other.attempt === attempt && other.end === undefined;
      instance.require(
        !isRepeated,
        'job attempts',
        `attempt ${attempt} of ${job.id} is cut, but not counted`,
      );
      if (other.attempt < attempt) other.overtakenAtMs ??= nowMs;
      if (other.attempt > attempt) run.overtakenAtMs = nowMs;
    }
    job.runs.push(run);
    job.hasRun = true;
    running.add(run);
    // A suspect that waits has a slot too.
    if (running.size >= JOB_CONCURRENCY - 1) worker.freeSinceMs = Number.POSITIVE_INFINITY;
    signal.addEventListener('abort', () => this.#interrupt(run, signal.reason));
    return run;
  }

  end(run: ModelRun, kind: NonNullable<ModelRun['end']>['kind']): void {
    const { worker } = run;
    if (!worker.instance.isAlive) return;
    run.end ??= { kind, atMs: this.#world.nowMs };
    worker.running.delete(run);
    if (worker.running.size < JOB_CONCURRENCY - 1)
      worker.freeSinceMs = Math.min(worker.freeSinceMs, this.#world.nowMs);
  }

  #interrupt(run: ModelRun, reason: unknown): void {
    const { instance, stopsAtMs = Number.POSITIVE_INFINITY } = run.worker;
    const isStopped = hasErrorCode(reason, 'CLOSED');
    const isEarly = isStopped && this.#world.nowMs < stopsAtMs - 1;
    instance.require(!isEarly, 'job times', `stop() does not wait for ${run.job.id}`);
    this.end(run, isStopped ? 'stopped' : hasErrorCode(reason, 'TIMEOUT') ? 'failed' : 'lost');
  }

  /** A worker that stops or misses the schema may have returned the job in between, without a run of the handler. */
  #isSuspect({ runs, kind }: ModelJob, attempt: number): boolean {
    const last = runs.at(-1);
    if (last === undefined || last.end !== undefined || last.worker.instance.isAlive || kind === 'newer')
      return false;
    const mayBeReturned = this.#workers.some(({ stopsAtMs = -1 }) => stopsAtMs >= last.startedAtMs);
    return attempt >= FIRST_SUSPECT_ATTEMPT && attempt === last.attempt + 1 && !mayBeReturned;
  }

  #checkNeighbours(run: ModelRun): void {
    const { instance, running } = run.worker;
    if (!instance.isSmoothSince(run.startedAtMs - LEASE_MS)) return;
    for (const other of running)
      if ((run.isSuspect || other.isSuspect) && run.startedAtMs - other.startedAtMs < ALONE_MS)
        instance.require(
          false,
          'job suspects',
          `${run.job.id} starts beside ${other.job.id}, and one was cut twice`,
        );
    if (run.isSuspect) this.#world.count('suspectJobs');
  }

  /** Without a fault, a job runs again only after a failure or a stop. */
  #checkRepetition({ job, worker: { instance }, attempt, startedAtMs }: ModelRun): void {
    const last = job.runs.at(-1);
    if (last === undefined || !this.#world.isCalmSince(last.startedAtMs, LEASE_MS)) return;
    const { kind = 'running', atMs = 0 } = last.end ?? {};
    const describe = `${job.id} gets attempt ${attempt}, and its attempt ${last.attempt} is ${kind}`;
    instance.require(kind === 'failed' || kind === 'stopped', 'job leases', describe);
    instance.require(attempt === last.attempt + (kind === 'failed' ? 1 : 0), 'job attempts', describe);
    const backoffMs = JOB_POLICY.backoffMs * 2 ** (last.attempt - 1) - INSTANCE_SKEW_MS - 1;
    instance.require(
      kind === 'stopped' || startedAtMs - atMs >= backoffMs,
      'job times',
      `${job.id} has no backoff`,
    );
  }
}
