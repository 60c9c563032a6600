/**
 * A worker of a queue. Its loops take deliveries, promote delayed jobs that are due, review refused jobs, renew leases, and look for
 * lost jobs. Leases only avoid repeated work: versions decide which attempt counts.
 *
 * A suspect (`deliveries.ts`) runs alone, so that a crash costs no other job its attempts. It waits one lease at most for the
 * running jobs, and keeps others out for one lease more: any job may take hours, or wait for another. After that it is an ordinary job.
 * Suspects and new jobs alternate (`suspect-rounds.ts`), so neither kind starves.
 *
 * Invariants:
 * - at most `concurrency` handlers run, not counting those whose signal has been aborted;
 * - a worker holds at most twice that many jobs, since it takes the next ones while it records completions;
 * - a worker takes no job while a suspect waits or runs alone;
 * - a loop outlives any error, until the worker stops or its store closes.
 */
import { invariant } from '../../base/errors.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { CollectionKey } from '../collections/collection-key.js';
import { isTransientError } from '../locks/lease.js';
import { RENEWALS_PER_LEASE, startRenewals } from '../locks/renewals.js';
import { onAbort, sleepOn, unlessAborted } from '../signals.js';
import type { ApplicationClock, StartTimer } from '../timers.js';
import { JobExecution, type JobHandling } from './execution.js';
import type { JobDelivery, JobStore } from './job-store.js';
import { DEFAULT_JOB_LEASE_MS, parseStopWait } from './options.js';
import { SuspectRounds, type TakePlan } from './suspect-rounds.js';
import type { QueueWorker } from './types.js';
import { type WorkerLane, WorkerLanes } from './worker-lanes.js';

const PROMOTED_JOBS = 100;
/** A random pause up to this long lets one worker promote a job before the others try, and bounds the rate of wake-ups. */
const PROMOTION_JITTER_MS = 100;
const REVIEW_EVERY_MS = 30_000;
const TRANSIENT_PAUSE_MS = 100;
const ERROR_PAUSE_MS = 1000;
/** After its `waitMs`, `stop` gives up on a store that has taken back no job for this long. */
const RELEASE_WAIT_MS = 1000;

/** Returns whether `ended`, which must not reject, has resolved in time. */
function endsWithin(ended: Promise<unknown>, waitMs: number, startTimer: StartTimer): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = startTimer(waitMs, () => resolve(false));
    void ended.then(() => {
      cancel();
      resolve(true);
    });
  });
}

export class JobWorker<Value> implements QueueWorker {
  readonly #handling: JobHandling<Value>;
  readonly #jobs: JobStore;
  readonly #clock: ApplicationClock;
  readonly #concurrency: number;
  readonly #closing: AbortSignal | undefined;
  readonly #forgetClosing: (() => void) | undefined;
  readonly #lanes: WorkerLanes<Value>;
  readonly #rounds: SuspectRounds;
  /** The running jobs, by their lanes and the ids of their entries. */
  readonly #running = new Map<string, JobExecution<Value>>();
  /** These jobs have outlasted the wait of a suspect. Later ones skip them, or a job that awaits many would wait a lease for each. */
  readonly #longRunning = new WeakSet<JobExecution<Value>>();
  /** Aborted when the worker takes no more jobs. */
  readonly #stopping = new AbortController();
  /** Aborted when the worker gives up its running jobs too. */
  readonly #halting = new AbortController();
  #lastTake: Promise<unknown> = Promise.resolve();
  #onFreeSlot: (() => void) | undefined;
  #hasSuspect = false;
  #busySlots = 0;
  #takenCount = 0;

  /** `closing` is aborted when the store is closed or reset. */
  constructor(handling: JobHandling<Value>, concurrency: number, closing: AbortSignal | undefined) {
    const { jobs } = handling;
    this.#handling = handling;
    this.#jobs = jobs;
    this.#clock = jobs.bucket.clock;
    this.#concurrency = concurrency;
    this.#closing = closing;
    this.#forgetClosing = closing && onAbort(closing, () => this.#halt());
    this.#lanes = new WorkerLanes(handling, this.#stopping.signal, closing);
    this.#rounds = new SuspectRounds(jobs.policy.leaseMs);
    void this.#repeat(this.#stopping.signal, (signal) => this.#takeOrWait(signal));
    void this.#repeat(this.#stopping.signal, (signal) => this.#promoteAndWait(signal));
    void this.#repeat(this.#stopping.signal, (signal) => this.#reviewRefusedJobs(signal));
    void this.#repeat(this.#halting.signal, (signal) => this.#waitAndVerify(signal));
    this.#startRenewals();
  }

  async idle(): Promise<void> {
    for (;;) {
      const before = this.#takenCount;
      await this.#drain();
      if (this.#stopping.signal.aborted) return;
      await this.#lanes.discover();
      await this.#reviewOnce();
      await this.#promoteDue();
      await this.#take(true);
      if (this.#takenCount === before) return;
    }
  }

  async stop(options?: { readonly waitMs?: number }): Promise<void> {
    const waitMs = parseStopWait(options);
    this.#stopping.abort();
    const drained = this.#drain();
    await this.#waitAtMost(drained, waitMs, this.#halting.signal);
    this.#halt();
    for (let left = Number.POSITIVE_INFINITY; this.#running.size < left;) {
      left = this.#running.size;
      if (await endsWithin(drained, RELEASE_WAIT_MS, this.#clock.runtime.startTimer)) return;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  get #freeSlots(): number {
    if (this.#hasSuspect) return 0;
    return Math.min(this.#concurrency - this.#busySlots, 2 * this.#concurrency - this.#running.size);
  }

  #halt(): void {
    this.#stopping.abort();
    this.#halting.abort();
    this.#forgetClosing?.();
    for (const execution of this.#running.values()) execution.stop();
  }

  async #drain(): Promise<void> {
    await this.#lastTake;
    await Promise.all([...this.#running.values()].map(({ ended }) => ended));
  }

  async #waitAtMost(ended: Promise<unknown>, waitMs: number, signal: AbortSignal): Promise<void> {
    await endsWithin(
      unlessAborted(ended, signal).catch(() => undefined),
      waitMs,
      this.#clock.startTimer,
    );
  }

  async #repeat(signal: AbortSignal, step: (signal: AbortSignal) => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      try {
        await step(signal);
      } catch (error) {
        if (!signal.aborted) await sleepOn(this.#clock.runtime, this.#handleError(error), signal);
      }
    }
  }

  /** Returns the pause before the failed step is repeated. */
  #handleError(error: unknown): number {
    // Some stores have no signal. With one, CLOSED may also come from a single node that has stopped.
    if (this.#closing?.aborted ?? hasErrorCode(error, 'CLOSED')) this.#halt();
    else this.#handling.report(error);
    return isTransientError(error) ? TRANSIENT_PAUSE_MS : ERROR_PAUSE_MS;
  }

  async #takeOrWait(signal: AbortSignal): Promise<void> {
    for (let plan = this.#planTake(); plan.limit === 0; plan = this.#planTake()) {
      signal.throwIfAborted();
      const freed = new Promise<void>((resolve) => {
        this.#onFreeSlot = resolve;
      });
      await (plan.waitMs === undefined
        ? unlessAborted(freed, signal)
        : this.#waitAtMost(freed, plan.waitMs, signal));
    }
    if (!(await this.#take(false))) await this.#lanes.wait();
  }

  /** Fills the free slots, after any earlier call. Returns whether more jobs may be ready. */
  #take(mustClaim: boolean): Promise<boolean> {
    const taking = this.#lastTake.then(async () => {
      const { limit, isNewFirst } = this.#planTake();
      if (limit === 0 || this.#stopping.signal.aborted) return true;
      const fetched = await this.#lanes.fetch(limit, { mustClaim, isNewFirst });
      if (fetched === undefined) return false;
      const { lane, deliveries } = fetched;
      invariant(
        deliveries.length === 1 || deliveries.every(({ isSuspect }) => isSuspect !== true),
        'a suspect is claimed by itself',
      );
      for (const delivery of deliveries) this.#execute(lane, delivery);
      return true;
    });
    this.#lastTake = taking.catch(() => undefined);
    return taking;
  }

  #planTake(): TakePlan {
    return this.#rounds.planTake({
      nowMs: this.#clock.monotonicMs(),
      freeSlots: this.#freeSlots,
      hasExpired: this.#lanes.hasExpired,
      hasNeighbours: () => this.#listNeighbours().length > 0,
      hasOrdinaryJobs: () => [...this.#running.values()].some(({ delivery }) => delivery.isSuspect !== true),
    });
  }

  #listNeighbours(): JobExecution<Value>[] {
    return [...this.#running.values()].filter((running) => !this.#longRunning.has(running));
  }

  #execute(lane: WorkerLane<Value>, delivery: JobDelivery): void {
    const name = `${lane.handling.jobs.lane} ${delivery.entryId}`;
    this.#takenCount++;
    // A worker that was paused can claim its own job, which only renews the lease.
    if (this.#running.has(name)) return;
    invariant(this.#freeSlots > 0, 'a worker takes no more jobs than it has slots');
    const execution =
      delivery.isSuspect === true
        ? this.#executeAlone(lane, delivery)
        : new JobExecution(lane.handling, lane.deliveries, delivery);
    this.#running.set(name, execution);
    this.#busySlots++;
    if (this.#halting.signal.aborted) execution.stop();
    void execution.handled.then(() => {
      this.#busySlots--;
      invariant(this.#busySlots >= 0, 'a job frees its slot once');
      this.#onFreeSlot?.();
    });
    void execution.ended.then(() => {
      this.#running.delete(name);
      this.#onFreeSlot?.();
    });
  }

  #executeAlone(lane: WorkerLane<Value>, delivery: JobDelivery): JobExecution<Value> {
    const { leaseMs } = this.#jobs.policy;
    const { signal } = this.#stopping;
    const sinceMs = this.#clock.monotonicMs();
    this.#hasSuspect = true;
    const neighbours = this.#listNeighbours();
    const drained = Promise.all(neighbours.map(({ ended }) => ended));
    const mayStart = this.#waitAtMost(drained, leaseMs, signal).then(() => !signal.aborted);
    const execution = new JobExecution(lane.handling, lane.deliveries, delivery, mayStart);
    void mayStart.then(async () => {
      for (const neighbour of neighbours) this.#longRunning.add(neighbour);
      await this.#waitAtMost(execution.ended, leaseMs, signal);
      this.#hasSuspect = false;
      this.#rounds.addSuspect(sinceMs, this.#clock.monotonicMs());
      this.#onFreeSlot?.();
    });
    return execution;
  }

  /** Returns the time at which the next delayed job is due. */
  async #promoteDue(): Promise<number> {
    const lanes = this.#lanes.open.map(({ handling }) => this.#promoteDueInLane(handling.jobs));
    return Math.min(...(await Promise.all(lanes)));
  }

  async #promoteDueInLane(jobs: JobStore): Promise<number> {
    const delayed = jobs.bucket.sortedSet(jobs.toKey('delayed')).bytes();
    for (;;) {
      const first = await delayed.slice(0, PROMOTED_JOBS, { signal: this.#closing });
      const due = first.filter(({ score }) => score <= this.#clock.wallMs());
      if (due.length === 0 || this.#stopping.signal.aborted)
        return first[0]?.score ?? Number.POSITIVE_INFINITY;
      await jobs.promote(due.map(({ member }) => member));
    }
  }

  async #promoteAndWait(signal: AbortSignal): Promise<void> {
    const { bucket, policy } = this.#jobs;
    const key = this.#jobs.toKey('wake');
    // The id is read first, so a job that is delayed during the promotion ends the wait.
    const lastId = await bucket.stream(key).lastId({ signal });
    await this.#lanes.discover();
    // The first delivery of the ordered lane ends the wait too.
    const orderedKey = this.#lanes.unopened?.toKey('ready');
    const streams = orderedKey === undefined ? [key, lastId] : [key, orderedKey, lastId, '0'];
    const args = ['BLOCK', '0', 'STREAMS', ...streams];
    // The wait is bounded, because the wall clock may be set meanwhile.
    const waitMs = Math.min((await this.#promoteDue()) - this.#clock.wallMs(), policy.leaseMs);
    await new CollectionKey(bucket, key).waitUntilReady(
      { name: 'XREAD', args },
      this.#clock.monotonicMs() + waitMs,
      signal,
    );
    const { runtime } = this.#clock;
    await sleepOn(runtime, runtime.random() * PROMOTION_JITTER_MS, signal);
  }

  async #reviewRefusedJobs(signal: AbortSignal): Promise<void> {
    await this.#lanes.discover();
    await this.#reviewOnce();
    await sleepOn(this.#clock, REVIEW_EVERY_MS, signal);
    for (const { reviews } of this.#lanes.open) if (!signal.aborted) await reviews.reviewOldest();
  }

  async #reviewOnce(): Promise<void> {
    for (const { reviews } of this.#lanes.open) await reviews.reviewOnce();
  }

  /** The renewals do not wait for these reads, which may be as slow as writes. */
  async #waitAndVerify(signal: AbortSignal): Promise<void> {
    await sleepOn(this.#clock, this.#jobs.policy.leaseMs / RENEWALS_PER_LEASE, signal);
    signal.throwIfAborted();
    await Promise.all([...this.#running.values()].map((execution) => execution.verify()));
  }

  #startRenewals(): void {
    const { leaseMs } = this.#jobs.policy;
    const { signal } = this.#halting;
    let renewedAtMs = this.#clock.monotonicMs();
    startRenewals({
      clock: this.#clock,
      // A rival claims by its own lease, which is still the shorter one during a deploy that raises it.
      leaseMs: Math.min(leaseMs, DEFAULT_JOB_LEASE_MS),
      sinceMs: renewedAtMs,
      signal,
      renew: async () => {
        const current = [...this.#running.values()].filter(({ isOutdated }) => !isOutdated);
        const renewals = this.#lanes.open.map(({ deliveries }) => {
          const own = current.filter((execution) => execution.deliveries === deliveries);
          return deliveries.renew(
            own.map(({ delivery }) => delivery.entryId),
            signal,
          );
        });
        await Promise.all(renewals);
      },
      onRenewed: (sentAtMs) => {
        renewedAtMs = sentAtMs;
      },
      onError: (error) => {
        if (this.#clock.monotonicMs() - renewedAtMs >= leaseMs)
          for (const execution of this.#running.values()) execution.lose();
        return this.#handleError(error);
      },
    });
  }
}
