/**
 * The keys of a queue, and the changes of a job's state. Clients of all releases share these keys, so they cannot change.
 *
 *   queue:NAME:job:ID    a job, as JSON
 *   queue:NAME:ready     a stream with a *delivery* for each job that may run. Its consumer group holds the leases
 *   queue:NAME:delayed   a sorted set of ids, by the time at which they are due
 *   queue:NAME:dead      a sorted set of ids, by the time of their last failure
 *   queue:NAME:refused   a sorted set of ids, by the time since which no worker has accepted them (`refused-jobs.ts`)
 *   queue:NAME:wake      a stream of one entry, which wakes the workers when a job is delayed
 *   queue:NAME:lease     the `leaseMs` of the worker that has started last, by which metrics and tools recognize an expired lease
 *
 * The first five form the plain *lane*. Jobs that are added with `orderedBy` have the same five below `queue:NAME:ordered:`, and those
 * of `job-order.ts`. A worker of 0.9 never looks there: it would complete a job without delivering the next one of its key. Producers
 * and workers may disagree on the option, so an id is unique across both lanes, and each worker serves both.
 *
 * Invariants:
 * - a job is in the collection that its state names, because one transaction changes both;
 * - a delivery starts a job only if both have the same ticket, so a worker that was paused cannot start it at the wrong time;
 * - a claim ends only the attempt that it has seen before, so a worker that was paused cannot end that of its successor;
 * - a start writes the job, and only the attempt with the resulting version can end it.
 */
import { invariant, QuoinError } from '../../base/errors.js';
import {
  isJobRecord,
  type JobContent,
  type JobFailure,
  type JobLane,
  type JobNotes,
  type JobRecord,
  parseJobRecord,
  toCorruptJob,
  toQueueKey,
  WORKER_GROUP,
} from '../../base/job-record.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { type StructureBucket, transactOnBuffer } from '../transactions/structures.js';
import type { Transaction } from '../transactions/types.js';
import { JobOrder } from './job-order.js';
import { computeJobBackoffMs, type JobPolicy } from './options.js';

export interface JobDelivery {
  readonly entryId: string;
  readonly id: string;
  readonly ticket: string;
  /** The version that the job had before its delivery was claimed. A first delivery has none. */
  readonly claimedVersion?: number;
  /** Whether the job may have crashed its earlier workers. */
  readonly isSuspect?: boolean;
}

export interface JobAttempt extends JobDelivery, JobContent {
  readonly version: number;
}

type SharedPart = 'wake' | 'lease';
type LanePart = 'ready' | 'delayed' | 'dead' | 'refused' | 'blocked' | `${'job' | 'link' | 'last'}:${string}`;

/** A transaction with this many operations asks once whether the ordered lane exists, since a key for each id would use up its limit. */
const MANY_OPERATIONS = 32;

const LOST_LEASE: JobFailure = {
  error: 'the lease of its last attempt has ended',
  details:
    'its worker has crashed, was not stopped before its store closed, or was blocked or cut off for leaseMs',
};

export function explainLostJob(id: string): QuoinError {
  return new QuoinError(
    'LOCK_LOST',
    `this attempt no longer has job '${id}': it is complete, deleted or replaced, has timed out, or its lease has ended`,
    { remedy: 'End the handler. If its process was busy for long, raise leaseMs.' },
  );
}

/** Large jobs may not fit into one commit. */
async function splitIfTooLarge<Id>(
  ids: readonly Id[],
  commit: (ids: readonly Id[]) => Promise<void>,
): Promise<void> {
  try {
    await commit(ids);
  } catch (error) {
    if (ids.length === 1 || !hasErrorCode(error, 'REQUEST_TOO_LARGE')) throw error;
    for (const id of ids) await commit([id]);
  }
}

export function isCurrentDelivery(
  { ticket }: JobDelivery,
  job: JobRecord | undefined,
): job is JobRecord & { readonly state: 'ready' } {
  return job?.state === 'ready' && job.ticket === ticket;
}

export class JobStore {
  readonly bucket: StructureBucket;
  readonly name: string;
  readonly policy: JobPolicy;
  readonly lane: JobLane;
  readonly #options: ChangeOptions;
  readonly #order: JobOrder | undefined;
  #otherLane: JobStore | undefined;

  /** `options` apply to all calls. The default lane is the one to which the policy adds jobs. */
  constructor(
    bucket: StructureBucket,
    name: string,
    policy: JobPolicy,
    options: ChangeOptions = {},
    lane: JobLane = policy.orderedBy === undefined ? 'plain' : 'ordered',
  ) {
    this.bucket = bucket;
    this.name = name;
    this.policy = policy;
    this.lane = lane;
    this.#options = options;
    this.#order = lane === 'ordered' ? new JobOrder(this) : undefined;
  }

  get otherLane(): JobStore {
    const lane = this.lane === 'plain' ? 'ordered' : 'plain';
    this.#otherLane ??= new JobStore(this.bucket, this.name, this.policy, this.#options, lane);
    return this.#otherLane;
  }

  get signal(): AbortSignal | undefined {
    return this.#options.signal;
  }

  toKey(part: SharedPart | LanePart): string {
    return toQueueKey(this.name, part === 'wake' || part === 'lease' ? 'plain' : this.lane, part);
  }

  /**
   * Returns whether the lane has ever had a ready job or a worker. Its stream stays when it is empty. Each worker has the right to
   * GET, but may lack that to EXISTS.
   */
  async exists(): Promise<boolean> {
    try {
      return (
        (await this.bucket.transport.call('getEntry', this.toKey('ready'), {}, this.signal)) !== undefined
      );
    } catch (error) {
      if (hasErrorCode(error, 'WRONG_TYPE')) return true;
      throw error;
    }
  }

  /** Returns the lease that the queue's workers have recorded. */
  async readLease(): Promise<Buffer | undefined> {
    return (await this.bucket.transport.call('getEntry', this.toKey('lease'), {}, this.signal))?.value;
  }

  /** Like the other reads here, this goes past any near cache. */
  async read(id: string): Promise<{ readonly job: JobRecord | undefined; readonly version: number }> {
    const key = this.toKey(`job:${id}`);
    try {
      const entry = await this.bucket.transport.call('getEntry', key, {}, this.#options.signal);
      return { job: entry && parseJobRecord(entry.value), version: entry?.version ?? 0 };
    } catch (error) {
      if (!hasErrorCode(error, 'WRONG_TYPE')) throw error;
      return { job: toCorruptJob(''), version: 0 };
    }
  }

  /** Saves `append` a read. An id without a record has a position only if other code has deleted that record. */
  assumeNoPosition(buffer: TransactionBuffer, id: string): void {
    this.#assumeAbsent(buffer, `link:${id}`);
  }

  /** Adds a job to the ordered lane. One that replaces a job of the same key keeps its position. */
  async append(buffer: TransactionBuffer, id: string, raw: string, orderKey: string): Promise<void> {
    invariant(this.#order !== undefined, 'only the ordered lane has keys');
    this.#enqueue(buffer, id, raw, await this.#order.join(buffer, id, orderKey));
  }

  /** Gives a job all its attempts. A blocked one gets the ticket of its later delivery. */
  #enqueue(buffer: TransactionBuffer, id: string, raw: string, ticket: string | undefined): void {
    if (ticket === undefined) this.schedule(buffer, id, { raw, attempts: 0 }, 0);
    else this.#save(buffer, id, { raw, attempts: 0, state: 'ready', ticket });
  }

  /** Makes a job ready, or delays it. */
  schedule(
    buffer: TransactionBuffer,
    id: string,
    { raw, attempts }: JobContent,
    delayMs: number,
    given: JobNotes = {},
  ): void {
    invariant(delayMs >= 0, 'a delay is not negative');
    const { error, details } = given;
    const notes = { delayMs: given.delayMs, isRefused: given.isRefused };
    if (delayMs === 0) {
      const ticket = this.bucket.clock.runtime.createUniqueId();
      this.#save(buffer, id, { raw, attempts, error, details, state: 'ready', ticket, ...notes });
      this.deliver(buffer, id, ticket);
      return;
    }
    const dueMs = this.bucket.clock.wallMs() + delayMs;
    this.#save(buffer, id, { raw, attempts, error, details, state: 'delayed', dueMs, ...notes });
    buffer.addCommand(this.toKey('delayed'), 'ZADD', [String(dueMs), id]);
    buffer.addCommand(this.toKey('wake'), 'XADD', ['MAXLEN', '1', '*', 'id', id]);
  }

  deliver(buffer: TransactionBuffer, id: string, ticket: string): void {
    buffer.addCommand(this.toKey('ready'), 'XADD', ['*', 'id', id, 'ticket', ticket]);
  }

  /** Makes delayed jobs ready. It reads only their own keys, so adding other jobs does not conflict with it. */
  promote(ids: readonly Buffer[]): Promise<void> {
    return splitIfTooLarge(ids, (part) => this.#promoteTogether(part));
  }

  /** No id stays due, whatever its key holds, or the workers would promote it forever. */
  #promoteTogether(members: readonly Buffer[]): Promise<void> {
    return this.#transact(async (buffer) => {
      const jobs = await Promise.all(members.map((member) => this.load(buffer, member.toString('utf8'))));
      for (const [at, member] of members.entries()) {
        const [id, job] = [member.toString('utf8'), jobs[at]];
        buffer.addCommand(this.toKey('delayed'), 'ZREM', [member]);
        if (job === undefined) await this.#order?.leave(buffer, id);
        if (job?.state === 'dead') this.#listAsDead(buffer, id);
        if (job?.state !== 'delayed') continue;
        if (job.dueMs <= this.bucket.clock.wallMs()) this.schedule(buffer, id, job, 0, job);
        else buffer.addCommand(this.toKey('delayed'), 'ZADD', [String(job.dueMs), id]);
      }
    });
  }

  /**
   * Starts a job that was claimed, or that its take has not started. Returns undefined if the delivery is outdated, or the job has
   * no attempt left. `onOutdated` must discard the delivery.
   */
  async start(
    delivery: JobDelivery | JobAttempt,
    onOutdated = (): Promise<void> => this.discard([delivery]),
  ): Promise<JobAttempt | undefined> {
    if ('version' in delivery) return delivery;
    const { job, version: expected } = await this.read(delivery.id);
    if (!isCurrentDelivery(delivery, job)) {
      await onOutdated();
      return undefined;
    }
    // Another worker has started the job since this one got the delivery, which must therefore stay.
    if (job.isStarted === true && delivery.claimedVersion !== expected) return undefined;
    if (job.attempts >= this.policy.attempts) {
      await this.markDead({ ...delivery, ...job, version: expected }, LOST_LEASE);
      return undefined;
    }
    const { raw, state, ticket } = job;
    const started = { raw, attempts: job.attempts + 1, state, ticket, isStarted: true };
    const version = await this.bucket.compareAndSet(
      this.toKey(`job:${delivery.id}`),
      expected,
      JSON.stringify(started),
      { ...this.#options, ttlMs: Number.POSITIVE_INFINITY },
    );
    return version === undefined ? undefined : { ...delivery, ...started, version };
  }

  /** Removes deliveries that were outdated. A restore may have brought a job and its delivery back since, so it checks them again. */
  discard(deliveries: readonly JobDelivery[]): Promise<void> {
    return this.#transact(async (buffer) => {
      const missingIds: string[] = [];
      const discardForJob = async ([id, ofJob]: [string, JobDelivery[]]): Promise<JobDelivery[]> => {
        const job = await this.load(buffer, id);
        if (job === undefined) missingIds.push(id);
        if (job?.state === 'dead') this.#listAsDead(buffer, id);
        return ofJob.filter((delivery) => !isCurrentDelivery(delivery, job));
      };
      const outdated = await Promise.all([...Map.groupBy(deliveries, ({ id }) => id)].map(discardForJob));
      this.#acknowledge(buffer, outdated.flat());
      // A job whose record other code has deleted must not hold back its key.
      if (this.#order !== undefined) for (const id of missingIds) await this.#order.leave(buffer, id);
    });
  }

  async isCurrent({ id, version }: JobAttempt): Promise<boolean> {
    return (await this.read(id)).version === version;
  }

  complete<Result>(
    attempt: JobAttempt,
    work: (tx: Transaction) => Result | Promise<Result>,
  ): Promise<Result> {
    const key = this.toKey(`job:${attempt.id}`);
    let runs = 0;
    return this.#transact(async (buffer, tx) => {
      if (runs++ === 0)
        buffer.assume(key, { value: Buffer.alloc(0), version: attempt.version, expiresAt: undefined });
      if (!(await this.#end(buffer, attempt))) throw explainLostJob(attempt.id);
      // The job is deleted first, so that `work` can add another with its id.
      buffer.delete(key);
      if (this.#order !== undefined) await this.#order.leave(buffer, attempt.id);
      return await work(tx);
    });
  }

  /** Like `release` and `markDead`, this leaves the job unchanged if the attempt no longer has it. */
  fail(attempt: JobAttempt, failure: JobFailure): Promise<void> {
    return attempt.attempts >= this.policy.attempts
      ? this.markDead(attempt, failure)
      : this.#reschedule(attempt, computeJobBackoffMs(this.policy, attempt.attempts), failure);
  }

  /** Returns a job to the queue without counting the attempt. */
  release(attempt: JobAttempt, delayMs = 0, failure?: JobFailure): Promise<void> {
    return this.#reschedule({ ...attempt, attempts: attempt.attempts - 1 }, delayMs, failure);
  }

  /** Like `release`, for a job whose value the worker does not accept. */
  refuse(attempt: JobAttempt, pauseMs: number): Promise<void> {
    const { id, raw, attempts } = attempt;
    return this.#transact(async (buffer) => {
      if (!(await this.#end(buffer, attempt))) return;
      this.schedule(buffer, id, { raw, attempts: attempts - 1 }, pauseMs, { isRefused: true });
      buffer.addCommand(this.toKey('refused'), 'ZADD', ['NX', String(this.bucket.clock.wallMs()), id]);
    });
  }

  /** Returns the time since which no worker has accepted a job. */
  readRefusedSinceMs(id: string): Promise<number | undefined> {
    return this.bucket.sortedSet(this.toKey('refused')).score(id, { signal: this.#options.signal });
  }

  /** Removes ids from the refused ones, and makes their jobs ready if they pause after a refusal. */
  reofferRefused(ids: readonly string[]): Promise<void> {
    return splitIfTooLarge(ids, (part) =>
      this.#transact(async (buffer) => {
        const jobs = await Promise.all(part.map((id) => this.load(buffer, id)));
        buffer.addCommand(this.toKey('refused'), 'ZREM', part);
        for (const [at, id] of part.entries()) {
          const job = jobs[at];
          if (job?.state !== 'delayed' || job.isRefused !== true) continue;
          buffer.addCommand(this.toKey('delayed'), 'ZREM', [id]);
          this.schedule(buffer, id, job, 0);
        }
      }),
    );
  }

  markDead(attempt: JobAttempt, failure: JobFailure): Promise<void> {
    const { id, raw, attempts } = attempt;
    return this.#transact(async (buffer) => {
      if (!(await this.#end(buffer, attempt))) return;
      this.#save(buffer, id, { raw, attempts, state: 'dead', ...failure });
      this.#listAsDead(buffer, id);
    });
  }

  retry(id: string): Promise<boolean> {
    return this.#transact(async (buffer) => {
      const job = await this.load(buffer, id);
      if (job?.state !== 'dead') return false;
      buffer.addCommand(this.toKey('dead'), 'ZREM', [id]);
      this.#enqueue(buffer, id, job.raw, await this.#order?.findBlockedTicket(buffer, id));
      return true;
    });
  }

  delete(id: string): Promise<boolean> {
    return this.#transact((buffer) => this.remove(buffer, id));
  }

  /** Removes a job from both lanes, since a client of 0.9 may have added an id that the ordered lane has. */
  async remove(buffer: TransactionBuffer, id: string): Promise<boolean> {
    const wasHere = await this.#removeFromLane(buffer, id);
    return (await this.removeFromOtherLane(buffer, id)) || wasHere;
  }

  async removeFromOtherLane(buffer: TransactionBuffer, id: string): Promise<boolean> {
    if (await this.#skipsOtherLane(buffer)) return false;
    const { otherLane } = this;
    otherLane.#assumeAbsent(buffer, `job:${id}`);
    if (otherLane.#order !== undefined) otherLane.#assumeAbsent(buffer, `link:${id}`);
    return await otherLane.#removeFromLane(buffer, id);
  }

  /** Returns the lane that has a job with this id. */
  async findLane(buffer: TransactionBuffer, id: string): Promise<JobStore | undefined> {
    if (await buffer.has(this.toKey(`job:${id}`))) return this;
    if (await this.#skipsOtherLane(buffer)) return undefined;
    const { otherLane } = this;
    otherLane.#assumeAbsent(buffer, `job:${id}`);
    return (await buffer.has(otherLane.toKey(`job:${id}`))) ? otherLane : undefined;
  }

  async #skipsOtherLane(buffer: TransactionBuffer): Promise<boolean> {
    if (this.lane === 'ordered' || buffer.operations < MANY_OPERATIONS) return false;
    return await buffer.isMissing(this.otherLane.toKey('ready'));
  }

  /** For a key that hardly ever exists, such as one of the other lane, a first run leaves the check to its commit. */
  #assumeAbsent(buffer: TransactionBuffer, part: LanePart): void {
    if (buffer.isFirstRun) buffer.assume(this.toKey(part), undefined);
  }

  async #removeFromLane(buffer: TransactionBuffer, id: string): Promise<boolean> {
    const hadRecord = await this.removeRecord(buffer, id);
    const hadPosition = (await this.#order?.leave(buffer, id)) === true;
    // Other code has deleted the record, which named the job's collection.
    if (hadPosition && !hadRecord) buffer.addCommand(this.toKey('dead'), 'ZREM', [id]);
    return hadRecord || hadPosition;
  }

  /** The delivery of a ready job stays, until a worker finds it outdated (`outdated-deliveries.ts`). An ordered job keeps its position. */
  async removeRecord(buffer: TransactionBuffer, id: string): Promise<boolean> {
    const job = await this.load(buffer, id);
    if (job === undefined) return false;
    if (job.state !== 'ready') buffer.addCommand(this.toKey(job.state), 'ZREM', [id]);
    if (job.isRefused === true) buffer.addCommand(this.toKey('refused'), 'ZREM', [id]);
    buffer.delete(this.toKey(`job:${id}`));
    return true;
  }

  #reschedule(attempt: JobAttempt, delayMs: number, failure: JobFailure | undefined): Promise<void> {
    return this.#transact(async (buffer) => {
      if (await this.#end(buffer, attempt)) this.schedule(buffer, attempt.id, attempt, delayMs, failure);
    });
  }

  /** Returns whether the attempt still has the job. It removes the delivery, unless a later attempt has that. */
  async #end(buffer: TransactionBuffer, attempt: JobAttempt): Promise<boolean> {
    const entry = await buffer.read(this.toKey(`job:${attempt.id}`));
    const isCurrent = entry?.version === attempt.version;
    const successor = isCurrent || entry === undefined ? undefined : parseJobRecord(entry.value);
    if (successor?.state === 'dead') this.#listAsDead(buffer, attempt.id);
    if (!isCurrentDelivery(attempt, successor)) this.#acknowledge(buffer, [attempt]);
    return isCurrent;
  }

  #acknowledge(buffer: TransactionBuffer, deliveries: readonly JobDelivery[]): void {
    if (deliveries.length === 0) return;
    const entryIds = deliveries.map(({ entryId }) => entryId);
    buffer.addCommand(this.toKey('ready'), 'XACK', [WORKER_GROUP, ...entryIds]);
    buffer.addCommand(this.toKey('ready'), 'XDEL', entryIds);
  }

  async load(buffer: TransactionBuffer, id: string): Promise<JobRecord | undefined> {
    const key = this.toKey(`job:${id}`);
    try {
      const entry = await buffer.read(key);
      return entry && parseJobRecord(entry.value);
    } catch (error) {
      if (!hasErrorCode(error, 'WRONG_TYPE')) throw error;
      return (await buffer.has(key)) ? toCorruptJob('') : undefined;
    }
  }

  #listAsDead(buffer: TransactionBuffer, id: string): void {
    buffer.addCommand(this.toKey('dead'), 'ZADD', ['NX', String(this.bucket.clock.wallMs()), id]);
  }

  #save(buffer: TransactionBuffer, id: string, job: JobRecord): void {
    invariant(isJobRecord(job), 'a saved job has a form that every release reads');
    buffer.set(this.toKey(`job:${id}`), Buffer.from(JSON.stringify(job)), 0);
  }

  #transact<Result>(work: (buffer: TransactionBuffer, tx: Transaction) => Promise<Result>): Promise<Result> {
    return transactOnBuffer(this.bucket, work, this.#options);
  }
}
