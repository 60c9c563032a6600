/** A queue to which each instance adds jobs, and on which each has a worker (`docs/develop/jobs.md`). */
import { InvariantViolation } from '../../src/base/errors.js';
import { hasErrorCode } from '../../src/client/bucket/key-errors.js';
import type { JobQueue, QueueWorker, RunningJob } from '../../src/client/queues/types.js';
import type { SeededRandom } from '../env/random.js';
import { type Application, type ApplicationOperation, collectValues, createSchema } from './application.js';
import type { ApplicationInstance } from './instance.js';
import {
  JOB_CONCURRENCY,
  JOB_POLICY,
  type JobKind,
  JobModel,
  type ModelJob,
  type ModelRun,
  type ModelWorker,
} from './job-model.js';
import type { ApplicationWorld } from './world.js';
import { DeliberateError, WriteOutcomes } from './write-outcomes.js';

const KINDS: readonly JobKind[] = ['quick', 'quick', 'quick', 'returning', 'returning', 'flaky', 'long'];
const RARE_KINDS: readonly JobKind[] = ['doomed', 'doomed', 'hanging', 'hanging', 'newer'];
/** These jobs are added together, so that the crashes cut the long ones. */
const CRASH_LOOP: readonly JobKind[] = ['long', 'long', 'long', 'long', 'crashing'];
const LONG_JOB_MS = 1.8 * JOB_POLICY.leaseMs;
/** A worker looks for lost jobs three times in a lease, with one call. */
const LOSS_NOTICED_WITHIN_MS = 0.8 * JOB_POLICY.leaseMs;
/** Producers pause while this many jobs have not started. */
const MAX_BACKLOG = 10;
/** They also pause after this many adds with an unknown outcome, since each may have added a job that the audit has to run. */
const MAX_UNKNOWN_BACKLOG = 100;
const DRAINED_WITHIN_MS = 45_000;
/** This job never becomes due, so its id stays taken, and each further `add` finds an equal job. */
const PARKED = { id: 'parked', delayMs: 86_400_000 };
/** The lists to which the transactions of `add` and of `complete` write. */
const [ADDED, COMPLETED] = ['app:added', 'app:completed'];

type KindQueue = JobQueue<JobKind, JobKind>;

function declareQueue({ bucket }: ApplicationInstance, isNew: boolean): KindQueue {
  return bucket.queue(
    'work',
    createSchema<JobKind>((kind) => (isNew || kind !== 'newer' ? kind : undefined)),
    JOB_POLICY,
  );
}

export class JobApplication implements Application {
  readonly #world: ApplicationWorld;
  readonly #model: JobModel;
  readonly #adds = new WriteOutcomes('job loss');
  readonly #completions = new WriteOutcomes('job completion');
  /** The job of each call of `complete`. */
  readonly #completed = new Map<string, ModelJob>();
  readonly #addedInTransaction = new Set<string>();
  #isParked = false;

  constructor(world: ApplicationWorld) {
    this.#world = world;
    this.#model = new JobModel(world);
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    const queue = declareQueue(instance, true);
    const consumer = declareQueue(instance, instance.random.chance(0.5));
    let working: [QueueWorker, ModelWorker] | undefined = this.#startWorker(instance, consumer);
    return async (random) => {
      const kind = random.float();
      if (kind < 0.02 && working !== undefined) {
        const [worker, model] = working;
        const waitMs = random.pick([0, 300, 300]);
        working = undefined;
        model.stopsAtMs = this.#world.nowMs + waitMs;
        await worker.stop({ waitMs });
        working = this.#startWorker(instance, consumer);
      } else if (kind < 0.06) await this.#park(instance, queue);
      else if (kind < 0.1) await this.#deleteRunning(queue);
      else if (this.#isBacklogFull) await instance.sleep(100);
      else if (random.chance(this.#world.swarm.crashLoopRate))
        await Promise.all(CRASH_LOOP.map((one) => this.#add(instance, queue, one, random)));
      else await this.#add(instance, queue, random.pick(random.chance(0.1) ? RARE_KINDS : KINDS), random);
    };
  }

  async audit(instance: ApplicationInstance): Promise<void> {
    const { bucket } = instance;
    const queue = declareQueue(instance, true);
    const [worker, model] = this.#startWorker(instance, queue);
    await queue.delete(PARKED.id);
    const beganMs = this.#world.nowMs;
    let untilMs: number | undefined;
    for (;;) {
      await this.#retryDead(instance, queue);
      const left = await collectValues(bucket.entries({ prefix: 'queue:work:job:' }));
      const counts = left.length === 0 ? Object.values(await queue.counts()) : [];
      if (left.length === 0 && counts.every((count) => count === 0)) break;
      // Jobs that crashes have interrupted run one at a time, and the workload does not bound their number.
      untilMs ??= beganMs + DRAINED_WITHIN_MS + left.length * LONG_JOB_MS;
      if (this.#world.nowMs > untilMs)
        return instance.require(false, 'job progress', `the queue keeps ${left.join()} ${counts.join()}`);
      await instance.sleep(300);
    }
    await worker.idle();
    model.stopsAtMs = this.#world.nowMs;
    await worker.stop({ waitMs: 0 });
    this.#verify(instance, await bucket.list(ADDED).slice(), await bucket.list(COMPLETED).slice());
  }

  get #isBacklogFull(): boolean {
    const waiting = [...this.#model.jobs.values()].filter(({ hasRun }) => !hasRun);
    return (
      waiting.filter(({ id }) => this.#adds.isAcknowledged(id)).length >= MAX_BACKLOG ||
      waiting.filter(({ id }) => this.#adds.isUnknown(id)).length >= MAX_UNKNOWN_BACKLOG
    );
  }

  #verify(instance: ApplicationInstance, added: readonly string[], completions: readonly string[]): void {
    this.#completions.verify(instance, completions);
    const completed = completions.map((id) => this.#completed.get(id)!);
    const started = [...this.#model.jobs.values()].filter(({ hasRun }) => hasRun);
    this.#adds.verify(
      instance,
      started.map(({ id }) => id),
    );
    for (const job of this.#model.jobs.values()) {
      const { id, hasRun } = job;
      const count = completed.filter((other) => other === job).length;
      instance.require(count <= 1, 'job completion', `${id} is completed ${count} times`);
      if (this.#addedInTransaction.has(id))
        instance.require(
          added.includes(id) === hasRun,
          'job loss',
          `${id} and its transaction differ in their outcome`,
        );
      instance.require(
        !hasRun || count > 0 || job.hasReturned || job.isBeingDeleted,
        'job loss',
        `${id} is gone, but not complete`,
      );
    }
  }

  async #add(
    instance: ApplicationInstance,
    queue: KindQueue,
    kind: JobKind,
    random: SeededRandom,
  ): Promise<void> {
    const id = this.#adds.createId();
    const isInLoop = kind === 'long' || kind === 'crashing';
    const options = { id, delayMs: !isInLoop && random.chance(0.2) ? random.integer(600) : 0 };
    const job = this.#model.addJob(id, kind, options.delayMs);
    const way = isInLoop ? 'alone' : random.pick(['alone', 'alone', 'commit', 'commit', 'rollback'] as const);
    if (way !== 'alone') this.#addedInTransaction.add(id);
    const adding =
      way === 'alone'
        ? queue.add(kind, options)
        : instance.bucket.transaction(async (tx) => {
            const addedId = await tx.queue(queue).add(kind, options);
            tx.list(ADDED).push(id);
            if (way === 'rollback') throw new DeliberateError('a rollback');
            return addedId;
          });
    instance.require(
      (await this.#adds.track(instance, id, adding)) === id,
      'job ids',
      `${id} counts as taken`,
    );
    this.#model.expectStart(job, options.delayMs);
  }

  async #park(instance: ApplicationInstance, queue: KindQueue): Promise<void> {
    if ((await queue.add('quick', PARKED)) === undefined) return;
    instance.require(!this.#isParked, 'job ids', 'a job is added under the id of one that waits');
    this.#isParked = true;
  }

  async #deleteRunning(queue: KindQueue): Promise<void> {
    const job = [...this.#model.jobs.values()].findLast(({ kind, hasRun }) => kind === 'long' && hasRun);
    if (job === undefined) return;
    job.isBeingDeleted = true;
    if (await queue.delete(job.id)) job.deletedAtMs ??= this.#world.nowMs;
  }

  async #retryDead(instance: ApplicationInstance, queue: KindQueue): Promise<void> {
    for await (const { id, attempts, error } of queue.dead()) {
      const isSpent = attempts === JOB_POLICY.attempts && error !== '';
      instance.require(isSpent, 'job attempts', `${id} is dead after ${attempts} attempts, with '${error}'`);
      Object.assign(this.#model.jobs.get(id)!, { isRetried: true, runs: [] });
      await queue.retry(id);
      this.#world.count('deadJobs');
    }
  }

  #startWorker(instance: ApplicationInstance, queue: KindQueue): [QueueWorker, ModelWorker] {
    const model = this.#model.addWorker(instance);
    const onError = (error: Error): void => {
      const isDefect = error instanceof InvariantViolation || error instanceof TypeError;
      instance.require(!isDefect, 'client errors', `${error.stack}`);
    };
    const handle = async (running: RunningJob<JobKind>): Promise<void> => {
      instance.death.throwIfAborted();
      const job = this.#model.jobs.get(running.id);
      if (job === undefined)
        return instance.require(false, 'job times', `${running.id} starts before its delay is over`);
      const run = this.#model.begin(model, job, running.attempt, running.signal);
      try {
        await this.#handle(run, running);
        this.#model.end(run, 'done');
      } catch (error) {
        this.#model.end(run, error instanceof DeliberateError ? 'failed' : 'lost');
        throw error;
      }
    };
    return [queue.work(handle, { concurrency: JOB_CONCURRENCY, onError }), model];
  }

  /** The handler ignores its signal, as that of a paused process does. */
  async #handle(run: ModelRun, { signal, complete }: RunningJob<JobKind>): Promise<void> {
    const { job, attempt } = run;
    const { instance } = run.worker;
    const hangs = job.kind === 'hanging' && attempt === 1;
    const workMs = job.kind === 'long' ? LONG_JOB_MS : instance.random.exponential(20);
    await instance.sleep(hangs ? JOB_POLICY.timeoutMs + 10 : job.kind === 'crashing' ? 100 : workMs);
    instance.require(!hangs || signal.aborted, 'job signals', `${job.id} runs on after its timeout`);
    if ((job.kind === 'flaky' && attempt === 1) || (job.kind === 'doomed' && !job.isRetried))
      throw new DeliberateError('the handler fails');
    if (job.kind === 'crashing' && attempt <= 2 && !this.#world.cluster.closing) {
      instance.crash();
      await instance.sleep(JOB_POLICY.leaseMs);
    }
    const lostAtMs = Math.min(
      run.overtakenAtMs ?? Number.POSITIVE_INFINITY,
      job.deletedAtMs ?? Number.POSITIVE_INFINITY,
    );
    const noticeFromMs = this.#world.nowMs - LOSS_NOTICED_WITHIN_MS;
    if (Math.max(lostAtMs, run.startedAtMs) < noticeFromMs && instance.isSmoothSince(noticeFromMs))
      instance.require(signal.aborted, 'job signals', `${job.id} is lost, but its signal is not aborted`);
    if (job.kind === 'returning') {
      job.hasReturned ||= !signal.aborted;
      return;
    }
    const isOver = Number.isFinite(lostAtMs) || hasErrorCode(signal.reason, 'TIMEOUT');
    const id = this.#completions.createId();
    this.#completed.set(id, job);
    await this.#completions.track(
      instance,
      id,
      complete((tx) => tx.list(COMPLETED).push(id)),
    );
    instance.require(
      !isOver,
      'job completion',
      `attempt ${attempt} completes ${job.id} after it has lost it`,
    );
    this.#world.count('checkedJobs');
  }
}
