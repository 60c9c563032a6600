/** The handle of a queue. Its methods are described in `types.ts`. */
import { asError } from '../../base/errors.js';
import { checkBucketOptions, checkCallback } from '../bucket/arguments.js';
import type { CallOptions, ChangeOptions } from '../bucket/inputs.js';
import { JsonFormat } from '../json/json-format.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { emitProcessWarning } from '../known-options.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import {
  checkStructureBucket,
  checkStructureName,
  JOIN_TRANSACTION,
  rejectOwnToken,
  type StructureBucket,
  transactOnBuffer,
} from '../transactions/structures.js';
import { JobStore } from './job-store.js';
import { checkJobId, parseConcurrency, parseJobDelay, parseJobPolicy } from './options.js';
import type { AddJobOptions, QueueProducer } from './producer.js';
import type { DeadJob, JobQueue, QueueOptions, QueueWorker, RunningJob, WorkOptions } from './types.js';
import { JobWorker } from './worker.js';

const REPEATED_WARNING_MS = 60_000;

/** Each failure of a job is a warning. The worker's own errors repeat throughout an outage, so they warn once a minute. */
function createErrorWarning({ name, bucket }: JobStore): (error: unknown, id?: string) => void {
  let quietUntilMs = Number.NEGATIVE_INFINITY;
  return (error, id) => {
    if (id === undefined) {
      const nowMs = bucket.clock.monotonicMs();
      if (nowMs < quietUntilMs) return;
      quietUntilMs = nowMs + REPEATED_WARNING_MS;
    }
    emitProcessWarning(
      `queue '${name}'${id === undefined ? '' : `, job '${id}'`}: ${asError(error).message}`,
    );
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
    options: QueueOptions | undefined,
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

  [JOIN_TRANSACTION](buffer: TransactionBuffer): QueueProducer<Input> {
    return {
      add: async (value, options) => {
        rejectOwnToken(options);
        const add = this.#prepareAdd(value, options);
        return await buffer.runInSequence(() => add(buffer));
      },
    };
  }

  /** Captures the value at once, and returns the work for each run of the transaction. */
  #prepareAdd(
    value: Input,
    options: AddJobOptions | undefined,
  ): (buffer: TransactionBuffer) => Promise<string | undefined> {
    const delayMs = parseJobDelay(options);
    const givenId = options?.id;
    const id = givenId === undefined ? crypto.randomUUID() : checkJobId(givenId);
    const key = this.#jobs.toKey(`job:${id}`);
    const encoding = (async () => await this.#format.encode(key, value))();
    encoding.catch(() => undefined);
    return async (buffer) => {
      const raw = await encoding;
      if (!this.#isBucketChecked) await checkStructureBucket(this.#jobs.bucket, 'queue', buffer.signal);
      this.#isBucketChecked = true;
      if (givenId !== undefined && (await buffer.has(key))) return undefined;
      this.#jobs.schedule(buffer, id, { raw, attempts: 0 }, delayMs);
      return id;
    };
  }

  work(handler: (job: RunningJob<Value>) => unknown, options?: WorkOptions): QueueWorker {
    checkCallback('the handler of a queue', handler);
    const concurrency = parseConcurrency(options);
    const { closing } = this.#jobs.bucket.lockQueues;
    closing?.throwIfAborted();
    const warnOfError = createErrorWarning(this.#jobs);
    const onError = options?.onError ?? warnOfError;
    const report = (error: unknown, id?: string): void => {
      if (closing?.aborted !== true)
        Promise.resolve()
          .then(() => onError(asError(error), id))
          .catch(warnOfError);
    };
    const jobs = this.#withOptions({ signal: closing });
    return new JobWorker(
      { jobs, handler, report, decode: (id, raw) => this.#decode(id, raw) },
      concurrency,
      closing,
    );
  }

  async *dead(options?: CallOptions): AsyncIterable<DeadJob<Value>> {
    const jobs = this.#withOptions(options);
    const dead = jobs.bucket.sortedSet(jobs.toKey('dead'));
    const signal = options?.signal;
    // A loop that retries its jobs must end, even if they die again.
    const [newest] = await dead.slice(0, 1, { reverse: true, signal });
    if (newest === undefined) return;
    for await (const { member: id } of dead.entries({ max: newest.score, signal })) {
      const { job } = await jobs.read(id);
      if (job?.state !== 'dead') continue;
      const { raw, attempts, error } = job;
      yield { id, value: await this.#decode(id, raw).catch(() => undefined), raw, attempts, error };
    }
  }

  async retry(id: string, options?: ChangeOptions): Promise<boolean> {
    return await this.#withOptions(options).retry(checkJobId(id));
  }

  async delete(id: string, options?: ChangeOptions): Promise<boolean> {
    return await this.#withOptions(options).delete(checkJobId(id));
  }

  #withOptions(options: ChangeOptions | undefined): JobStore {
    checkBucketOptions('a queue', options);
    return new JobStore(this.#jobs.bucket, this.name, this.#jobs.policy, options);
  }

  #decode(id: string, raw: string): Promise<Value> {
    return this.#format.decode(this.#jobs.toKey(`job:${id}`), Buffer.from(raw));
  }
}
