/**
 * A bucket handle that stays valid through the resets of a test store. Work that takes several calls runs on a *bound* handle,
 * which ends with the next reset.
 */
import type { LockQueues } from '../locks/lock-queue.js';
import type { ScheduledJob, ScheduleOptions } from '../locks/options.js';
import type { Job } from '../locks/schedule.js';
import { onAbort } from '../signals.js';
import type { TransactionWork } from '../transactions/run.js';
import type { Bytes, ChangeOptions, WriteOptions } from './bucket.js';
import { BucketHandle } from './bucket-handle.js';
import type { ChangeIterator, WatchOptions } from './changes.js';

export abstract class ResettableBucket extends BucketHandle {
  protected abstract get bound(): BucketHandle;
  /** The next reset aborts this. It is undefined while the store is not one of a test. */
  protected abstract get resetting(): AbortSignal | undefined;

  override getOrSet(
    key: Bytes,
    compute: () => Bytes | Promise<Bytes>,
    options?: WriteOptions,
  ): Promise<Buffer> {
    return this.bound.getOrSet(key, compute, options);
  }

  override transaction<Result>(work: TransactionWork<Result>, options?: ChangeOptions): Promise<Result> {
    return this.bound.transaction(work, options);
  }

  override get storeIdentity(): object {
    return this.bound.storeIdentity;
  }

  override get lockQueues(): LockQueues {
    return this.bound.lockQueues;
  }

  /** A reset ends the loop without an error, since an error would fail whichever test runs next. */
  override watch(options?: WatchOptions): ChangeIterator {
    const changes = this.bound.watch(options);
    if (this.resetting !== undefined) onAbort(this.resetting, () => void changes.return());
    return changes;
  }

  override once(name: string, times: string, job: Job, options?: ScheduleOptions): ScheduledJob {
    return this.bound.once(name, times, job, options);
  }
}
