/**
 * A worker of a queue. Three loops take deliveries, promote delayed jobs that are due, and renew leases. A lease is the idle time
 * of a pending entry, so it runs on the cluster's clock. Leases only avoid repeated work: versions decide which attempt counts.
 *
 * Invariants:
 * - at most `concurrency` handlers run, not counting those whose signal has been aborted;
 * - a worker holds at most twice that many jobs, since it takes the next ones while it records completions;
 * - a loop outlives any error, until the worker stops or its store closes.
 */
import { invariant } from '../../base/errors.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { CollectionKey } from '../collections/collection-key.js';
import { decodeListReply, decodeTextReply } from '../collections/command.js';
import type { StreamEntry } from '../collections/stream-types.js';
import { isTransientError } from '../locks/lease.js';
import { abortableDelay, onAbort, unlessAborted } from '../signals.js';
import type { ApplicationClock } from '../timers.js';
import { checkStructureBucket } from '../transactions/structures.js';
import { JobExecution, type JobHandling } from './execution.js';
import { type JobDelivery, type JobStore, WORKER_GROUP } from './job-store.js';
import { parseStopWait } from './options.js';
import type { QueueWorker } from './types.js';

/** All workers are one consumer, so that a process leaves no name behind in the group. */
const CONSUMER = 'worker';
const RENEWALS_PER_LEASE = 3;
const CLAIMS_PER_LEASE = 2;
const PROMOTED_JOBS = 100;
/** A random pause up to this long lets one worker promote a job before the others try, and bounds the rate of wake-ups. */
const PROMOTION_JITTER_MS = 100;
const TRANSIENT_PAUSE_MS = 100;
const ERROR_PAUSE_MS = 1000;

function toJobDelivery({ id: entryId, fields: { id = '', ticket = '' } }: StreamEntry): JobDelivery {
  return { entryId, id, ticket };
}

export class JobWorker<Value> implements QueueWorker {
  readonly #handling: JobHandling<Value>;
  readonly #jobs: JobStore;
  readonly #clock: ApplicationClock;
  readonly #concurrency: number;
  readonly #closing: AbortSignal | undefined;
  readonly #forgetClosing: (() => void) | undefined;
  readonly #ready: CollectionKey;
  /** The running jobs, by the ids of their entries. */
  readonly #running = new Map<string, JobExecution<Value>>();
  /** Aborted when the worker takes no more jobs. */
  readonly #stopping = new AbortController();
  /** Aborted when the worker gives up its running jobs too. */
  readonly #halting = new AbortController();
  #lastTake: Promise<unknown> = Promise.resolve();
  #onFreeSlot: (() => void) | undefined;
  #hasGroup = false;
  #busySlots = 0;
  #deliveries = 0;
  #claimAtMs = 0;
  #renewedAtMs: number;

  /** `closing` is aborted when the store is closed or reset. */
  constructor(handling: JobHandling<Value>, concurrency: number, closing: AbortSignal | undefined) {
    const { jobs } = handling;
    this.#handling = handling;
    this.#jobs = jobs;
    this.#clock = jobs.bucket.clock;
    this.#concurrency = concurrency;
    this.#closing = closing;
    this.#forgetClosing = closing && onAbort(closing, () => this.#halt());
    this.#ready = new CollectionKey(jobs.bucket, jobs.toKey('ready'));
    this.#renewedAtMs = this.#clock.monotonicMs();
    void this.#repeat(this.#stopping.signal, (signal) => this.#takeOrWait(signal));
    void this.#repeat(this.#stopping.signal, (signal) => this.#promoteAndWait(signal));
    void this.#repeat(this.#halting.signal, (signal) => this.#waitAndRenew(signal));
  }

  async idle(): Promise<void> {
    for (;;) {
      const before = this.#deliveries;
      await this.#drain();
      if (this.#stopping.signal.aborted) return;
      await this.#promoteDue();
      await this.#take(true);
      if (this.#deliveries === before) return;
    }
  }

  async stop(options?: { readonly waitMs?: number }): Promise<void> {
    const cancelDeadline = this.#clock.startTimer(parseStopWait(options), () => this.#halt());
    this.#stopping.abort();
    await this.#drain();
    cancelDeadline();
    this.#halt();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  get #freeSlots(): number {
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

  async #repeat(signal: AbortSignal, step: (signal: AbortSignal) => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      try {
        await step(signal);
      } catch (error) {
        if (signal.aborted) return;
        // Some stores have no signal. With one, CLOSED may also come from a single node that has stopped.
        if (this.#closing?.aborted ?? hasErrorCode(error, 'CLOSED')) return this.#halt();
        this.#handling.report(error);
        await abortableDelay(isTransientError(error) ? TRANSIENT_PAUSE_MS : ERROR_PAUSE_MS, signal);
      }
    }
  }

  async #takeOrWait(signal: AbortSignal): Promise<void> {
    while (this.#freeSlots === 0) {
      const freed = new Promise<void>((resolve) => {
        this.#onFreeSlot = resolve;
      });
      await unlessAborted(freed, signal);
    }
    if (await this.#take(false)) return;
    const args = [
      'GROUP',
      WORKER_GROUP,
      CONSUMER,
      'COUNT',
      '1',
      'BLOCK',
      '0',
      'STREAMS',
      this.#ready.bytes,
      '>',
    ];
    await this.#ready.waitUntilReady({ name: 'XREADGROUP', args }, this.#claimAtMs, signal);
  }

  /** Fills the free slots, after any earlier call. Returns whether more jobs may be ready. */
  #take(mustClaim: boolean): Promise<boolean> {
    const taking = this.#lastTake.then(async () => {
      const limit = this.#freeSlots;
      if (limit === 0 || this.#stopping.signal.aborted) return true;
      const deliveries = await this.#fetchDeliveries(limit, mustClaim);
      for (const delivery of deliveries) this.#execute(delivery);
      return deliveries.length > 0;
    });
    this.#lastTake = taking.catch(() => {
      // The bucket may have been emptied.
      this.#hasGroup = false;
    });
    return taking;
  }

  /** `stop` does not abort these calls, because an entry whose reply is dropped would wait for its lease to end. */
  async #fetchDeliveries(limit: number, mustClaim: boolean): Promise<JobDelivery[]> {
    const { bucket, policy } = this.#jobs;
    const signal = this.#closing;
    const group = bucket.stream(this.#ready.bytes).group(WORKER_GROUP);
    if (!this.#hasGroup) {
      await checkStructureBucket(bucket, 'queue', signal);
      await group.create({ signal });
      this.#hasGroup = true;
    }
    const nowMs = this.#clock.monotonicMs();
    if (mustClaim || nowMs >= this.#claimAtMs) {
      const args = [WORKER_GROUP, 'IDLE', String(policy.leaseMs), '-', '+', String(limit)];
      const expired = decodeListReply(await this.#ready.read('XPENDING', args, { signal }));
      if (expired.length === 0) this.#claimAtMs = nowMs + policy.leaseMs / CLAIMS_PER_LEASE;
      else {
        const claimed = await this.#claim(expired.map((row) => decodeTextReply(decodeListReply(row)[0])));
        if (claimed.length > 0) return claimed;
      }
    }
    return (await group.read(CONSUMER, { limit, signal })).map(toJobDelivery);
  }

  /** Reads the jobs first, so that a successful claim proves that the lease of the attempt with that version has ended. */
  async #claim(entryIds: readonly string[]): Promise<JobDelivery[]> {
    const { bucket, policy } = this.#jobs;
    const signal = this.#closing;
    const deliveries = await Promise.all(
      entryIds.map(async (id) => {
        const fields = await bucket.stream(this.#ready.bytes).get(id, { signal });
        const delivery = toJobDelivery({ id, fields: fields ?? {} });
        return { ...delivery, claimedVersion: (await this.#jobs.read(delivery.id)).version };
      }),
    );
    const args = [WORKER_GROUP, CONSUMER, String(policy.leaseMs), ...entryIds, 'JUSTID'];
    const claimed = new Set(
      decodeListReply(await this.#ready.write('XCLAIM', args, { signal })).map(decodeTextReply),
    );
    return deliveries.filter(({ entryId }) => claimed.has(entryId));
  }

  #execute(delivery: JobDelivery): void {
    const { entryId } = delivery;
    this.#deliveries++;
    // A worker that was paused can claim its own job, which only renews the lease.
    if (this.#running.has(entryId)) return;
    invariant(this.#freeSlots > 0, 'a worker takes no more jobs than it has slots');
    const execution = new JobExecution(this.#handling, delivery);
    this.#running.set(entryId, execution);
    this.#busySlots++;
    if (this.#halting.signal.aborted) execution.stop();
    void execution.handled.then(() => {
      this.#busySlots--;
      this.#onFreeSlot?.();
    });
    void execution.ended.then(() => {
      this.#running.delete(entryId);
      this.#onFreeSlot?.();
    });
  }

  /** Returns the time at which the next delayed job is due. */
  async #promoteDue(): Promise<number> {
    const delayed = this.#jobs.bucket.sortedSet(this.#jobs.toKey('delayed')).bytes();
    for (;;) {
      const first = await delayed.slice(0, PROMOTED_JOBS, { signal: this.#closing });
      const due = first.filter(({ score }) => score <= this.#clock.wallMs());
      if (due.length === 0 || this.#stopping.signal.aborted)
        return first[0]?.score ?? Number.POSITIVE_INFINITY;
      await this.#jobs.promote(due.map(({ member }) => member));
    }
  }

  async #promoteAndWait(signal: AbortSignal): Promise<void> {
    const { bucket, policy } = this.#jobs;
    const key = this.#jobs.toKey('wake');
    // The id is read first, so a job that is delayed during the promotion ends the wait.
    const args = ['BLOCK', '0', 'STREAMS', key, await bucket.stream(key).lastId({ signal })];
    // The wait is bounded, because the wall clock may be set meanwhile.
    const waitMs = Math.min((await this.#promoteDue()) - this.#clock.wallMs(), policy.leaseMs);
    await new CollectionKey(bucket, key).waitUntilReady(
      { name: 'XREAD', args },
      this.#clock.monotonicMs() + waitMs,
      signal,
    );
    await abortableDelay(Math.random() * PROMOTION_JITTER_MS, signal);
  }

  async #waitAndRenew(signal: AbortSignal): Promise<void> {
    const { leaseMs } = this.#jobs.policy;
    const leftMs = this.#renewedAtMs + leaseMs / RENEWALS_PER_LEASE - this.#clock.monotonicMs();
    await abortableDelay(Math.max(0, leftMs), signal, this.#clock.startTimer);
    signal.throwIfAborted();
    const sentAtMs = this.#clock.monotonicMs();
    const running = [...this.#running.values()];
    try {
      const areOwn = await Promise.all(running.map((execution) => execution.verify()));
      const ids = running.filter((_, at) => areOwn[at]).map(({ delivery }) => delivery.entryId);
      if (ids.length > 0)
        await this.#ready.write('XCLAIM', [WORKER_GROUP, CONSUMER, '0', ...ids, 'JUSTID'], { signal });
      this.#renewedAtMs = sentAtMs;
    } catch (error) {
      if (this.#clock.monotonicMs() - this.#renewedAtMs >= leaseMs)
        for (const execution of running) execution.lose();
      throw error;
    }
  }
}
