/** A bucket handle that stays valid through resets. Work that takes several calls ends with the generation in which it began. */
import type { Bytes, ChangeOptions, WriteOptions } from '../client/bucket/bucket.js';
import { BucketHandle } from '../client/bucket/bucket-handle.js';
import type { ChangeIterator, WatchOptions } from '../client/bucket/changes.js';
import type { LockQueues } from '../client/locks/lock-queue.js';
import type { JobOptions, ScheduledJob } from '../client/locks/options.js';
import type { Job } from '../client/locks/schedule.js';
import { onAbort } from '../client/signals.js';
import { type ApplicationClock, REAL_RUNTIME } from '../client/timers.js';
import type { TransactionWork } from '../client/transactions/run.js';
import { WorkerTransport } from '../embed/worker-transport.js';
import type { Generation } from './generation.js';

export class TestBucket extends BucketHandle {
  readonly #current: () => Generation;
  readonly #nodeId: string | undefined;

  constructor(name: string, nodeId: string | undefined, current: () => Generation) {
    const clock: ApplicationClock = {
      wallMs: () => current().clock.wallMs(),
      monotonicMs: () => current().clock.monotonicMs(),
      startTimer: (delayMs, callback) => current().clock.startTimer(delayMs, callback),
      runtime: REAL_RUNTIME,
    };
    super(new WorkerTransport(name, (...call) => current().call(nodeId, ...call), clock));
    this.#current = current;
    this.#nodeId = nodeId;
  }

  get #bound(): BucketHandle {
    return this.#current().bucket(this.name, this.#nodeId);
  }

  override getOrSet(
    key: Bytes,
    compute: () => Bytes | Promise<Bytes>,
    options?: WriteOptions,
  ): Promise<Buffer> {
    return this.#bound.getOrSet(key, compute, options);
  }

  override transaction<Result>(work: TransactionWork<Result>, options?: ChangeOptions): Promise<Result> {
    return this.#bound.transaction(work, options);
  }

  override get storeIdentity(): object {
    return this.#bound.storeIdentity;
  }

  override get lockQueues(): LockQueues {
    return this.#bound.lockQueues;
  }

  /** A reset ends the loop without an error, since an error would fail whichever test runs next. */
  override watch(options?: WatchOptions): ChangeIterator {
    const changes = this.#bound.watch(options);
    onAbort(this.#current().ended, () => void changes.return());
    return changes;
  }

  override once(name: string, times: string, job: Job, options?: JobOptions): ScheduledJob {
    const scheduled = this.#bound.once(name, times, job, options);
    onAbort(this.#current().ended, () => void scheduled.stop());
    return scheduled;
  }
}
