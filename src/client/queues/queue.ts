/** The handle of a queue. Its methods are described in `types.ts`. */

import type { JobContent, JobNotes } from '../../base/job-record.js';
import { checkBucketOptions, checkCallback } from '../bucket/arguments.js';
import type { CallOptions, ChangeOptions } from '../bucket/inputs.js';
import { JsonFormat } from '../json/json-format.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { emitProcessWarning } from '../known-options.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { requireSameStore } from '../transactions/same-store.js';
import {
  checkStructureBucket,
  checkStructureName,
  JOIN_TRANSACTION,
  rejectOwnToken,
  type StructureBucket,
  transactOnBuffer,
} from '../transactions/structures.js';
import type { ReportJobError } from './execution.js';
import { describeJobFailure, toReportedError } from './failures.js';
import { countJobs, type FoundJob, findJobInLane, listJobRecords } from './job-listing.js';
import { toOrderKey } from './job-order.js';
import { JobStore } from './job-store.js';
import {
  checkJobId,
  parseConcurrency,
  parseJobDelay,
  parseJobPolicy,
  parseJobReplacement,
  parseJobStates,
} from './options.js';
import type { AddJobOptions, TransactionQueue } from './producer.js';
import { checkRepeatedJob } from './taken-ids.js';
import type {
  DeadJob,
  JobCounts,
  JobListOptions,
  JobQueue,
  QueuedJob,
  QueueOptions,
  QueueWorker,
  RunningJob,
  WorkOptions,
} from './types.js';
import { JobWorker } from './worker.js';

const REPEATED_WARNING_MS = 60_000;

/** Each failure of a job is a warning. The worker's own errors and those of waiting jobs repeat, so each kind warns once a minute. */
function createErrorWarning({ name, bucket }: JobStore): ReportJobError {
  const quietUntilMs = { worker: Number.NEGATIVE_INFINITY, waiting: Number.NEGATIVE_INFINITY };
  return (thrown, id, isWaiting = false) => {
    if (id === undefined || isWaiting) {
      const kind = isWaiting ? 'waiting' : 'worker';
      const nowMs = bucket.clock.monotonicMs();
      if (nowMs < quietUntilMs[kind]) return;
      quietUntilMs[kind] = nowMs + REPEATED_WARNING_MS;
    }
    const { error, details = error } = describeJobFailure(thrown);
    const job = id === undefined ? '' : `, job '${id}'${isWaiting ? ' waits for a newer worker' : ''}`;
    emitProcessWarning(`queue '${name}'${job}: ${id === undefined || isWaiting ? error : details}`);
  };
}

export class BucketQueue<Input, Value> implements JobQueue<Input, Value> {
  readonly name: string;
  readonly bucketName: string;
  readonly #jobs: JobStore;
  readonly #format: JsonFormat<Input, Value>;
  #isBucketChecked = false;

  constructor(
    bucket: StructureBucket,
    name: string,
    schema: StandardSchema<Input, Value>,
    options: QueueOptions<Value> | undefined,
  ) {
    this.name = checkStructureName('a queue', name);
    this.bucketName = bucket.name;
    this.#jobs = new JobStore(bucket, name, parseJobPolicy(options));
    this.#format = new JsonFormat(
      schema,
      {
        codec: options?.codec,
        ...(options?.upgrade !== undefined && { upgrade: options.upgrade }),
      },
      `queue '${name}'`,
    );
  }

  async add(value: Input, options?: AddJobOptions): Promise<string | undefined> {
    return await transactOnBuffer(this.#jobs.bucket, this.#prepareAdd(value, options), options);
  }

  [JOIN_TRANSACTION](buffer: TransactionBuffer): TransactionQueue<Input> {
    requireSameStore(buffer, this.#jobs.bucket, `queue '${this.name}'`);
    return {
      add: async (value, options) => {
        rejectOwnToken(options);
        const add = this.#prepareAdd(value, options);
        return await buffer.runInSequence(() => add(buffer));
      },
      delete: async (id, options?: ChangeOptions) => {
        rejectOwnToken(options);
        checkBucketOptions('a queue', options);
        checkJobId(id);
        return await buffer.runInSequence(() => this.#jobs.remove(buffer, id));
      },
    };
  }

  /** Captures the value at once, and returns the work for each run of the transaction. */
  #prepareAdd(
    value: Input,
    options: AddJobOptions | undefined,
  ): (buffer: TransactionBuffer) => Promise<string | undefined> {
    const delayMs = parseJobDelay(options, this.#jobs.policy);
    const replaces = parseJobReplacement(options);
    const givenId = options?.id;
    const id = givenId === undefined ? this.#jobs.bucket.clock.runtime.createUniqueId() : checkJobId(givenId);
    const key = this.#jobs.toKey(`job:${id}`);
    const encoding = (async () => await this.#format.encode(key, value))();
    encoding.catch(() => undefined);
    const { orderedBy } = this.#jobs.policy;
    let orderKey: string | undefined;
    return async (buffer) => {
      const raw = await encoding;
      // The key is taken from what the handler will get, so defaults and transforms count.
      if (orderedBy !== undefined) orderKey ??= toOrderKey(this.name, orderedBy, await this.#decode(id, raw));
      if (!this.#isBucketChecked) await checkStructureBucket(this.#jobs.bucket, 'queue', buffer.signal);
      this.#isBucketChecked = true;
      if (replaces === true) {
        await this.#jobs.removeRecord(buffer, id);
        await this.#jobs.removeFromOtherLane(buffer, id);
      }
      const lane =
        replaces === true || givenId === undefined ? undefined : await this.#jobs.findLane(buffer, id);
      if (lane !== undefined) {
        const earlier = replaces === false ? undefined : await lane.load(buffer, id);
        if (earlier !== undefined)
          checkRepeatedJob(this.name, earlier, { id, raw, delayMs }, this.#jobs.bucket.clock.wallMs());
        return undefined;
      }
      if (orderKey !== undefined && replaces !== true) this.#jobs.assumeNoPosition(buffer, id);
      if (orderKey !== undefined) await this.#jobs.append(buffer, id, raw, orderKey);
      else this.#jobs.schedule(buffer, id, { raw, attempts: 0 }, delayMs, delayMs === 0 ? {} : { delayMs });
      return id;
    };
  }

  work(handler: (job: RunningJob<Value>) => unknown, options?: WorkOptions): QueueWorker {
    checkCallback('the handler of a queue', handler);
    const concurrency = parseConcurrency(options);
    const { closing } = this.#jobs.bucket.lockQueues;
    closing?.throwIfAborted();
    const warnOfError = createErrorWarning(this.#jobs);
    const onError = options?.onError;
    const report: ReportJobError = (error, id, isWaiting) => {
      if (closing?.aborted !== true)
        Promise.resolve()
          .then(() =>
            onError === undefined ? warnOfError(error, id, isWaiting) : onError(toReportedError(error), id),
          )
          .catch(warnOfError);
    };
    const jobs = this.#withOptions({ signal: closing });
    return new JobWorker(
      { jobs, handler, report, decode: (id, raw) => this.#decode(id, raw) },
      concurrency,
      closing,
    );
  }

  async get(id: string, options?: CallOptions): Promise<QueuedJob<Value> | undefined> {
    const jobs = this.#withOptions(options);
    const found = (await findJobInLane(jobs, checkJobId(id))) ?? (await findJobInLane(jobs.otherLane, id));
    return found && (await this.#describeQueued(found));
  }

  async *jobs(options?: JobListOptions): AsyncIterable<QueuedJob<Value>> {
    const states = parseJobStates(options);
    for await (const found of listJobRecords(this.#withOptions({ signal: options?.signal }), states))
      yield await this.#describeQueued(found);
  }

  async counts(options?: CallOptions): Promise<JobCounts> {
    return await countJobs(this.#withOptions(options));
  }

  async *dead(options?: CallOptions): AsyncIterable<DeadJob<Value>> {
    for await (const { id, job } of listJobRecords(this.#withOptions(options), ['dead']))
      if (job.state === 'dead') yield await this.#describeFailed(id, job);
  }

  async retry(id: string, options?: ChangeOptions): Promise<boolean> {
    const jobs = this.#withOptions(options);
    return (await jobs.retry(checkJobId(id))) || (await jobs.otherLane.retry(id));
  }

  async delete(id: string, options?: ChangeOptions): Promise<boolean> {
    return await this.#withOptions(options).delete(checkJobId(id));
  }

  #withOptions(options: ChangeOptions | undefined): JobStore {
    checkBucketOptions('a queue', options);
    this.#jobs.bucket.rejectOuterCall();
    return new JobStore(this.#jobs.bucket, this.name, this.#jobs.policy, options);
  }

  async #describe(id: string, { raw, attempts }: JobContent): Promise<Omit<DeadJob<Value>, 'error'>> {
    return { id, value: await this.#decode(id, raw).catch(() => undefined), raw, attempts };
  }

  async #describeFailed(
    id: string,
    job: JobContent & JobNotes & { readonly error: string },
  ): Promise<DeadJob<Value>> {
    const { error, details } = job;
    return { ...(await this.#describe(id, job)), error, ...(typeof details === 'string' && { details }) };
  }

  async #describeQueued({ id, job, state }: FoundJob): Promise<QueuedJob<Value>> {
    const { error } = job;
    const content = await (typeof error === 'string'
      ? this.#describeFailed(id, { ...job, error })
      : this.#describe(id, job));
    return {
      ...content,
      state,
      ...(job.state === 'delayed' && { dueAt: new Date(job.dueMs) }),
    };
  }

  #decode(id: string, raw: string): Promise<Value> {
    return this.#format.decode(this.#jobs.toKey(`job:${id}`), Buffer.from(raw));
  }
}
