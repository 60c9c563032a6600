/** A scheduled job holds the lock `NAME:last` while it runs, so its own wait for that lock would never end. */
import { QuoinError } from '../../base/errors.js';
import { type Bytes, toBuffer } from '../bucket/bucket.js';
import { type BucketIdentity, isSameBucket } from '../bucket/identity.js';
import { quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import { CallbackScopes } from '../callback-scopes.js';

const JOBS = new CallbackScopes<{ readonly bucket: BucketIdentity; readonly lockName: string }>();

export function runHoldingLock(
  bucket: BucketIdentity,
  lockName: string,
  job: () => unknown,
): Promise<unknown> {
  return JOBS.run({ bucket, lockName }, job);
}

export function rejectLockOfOwnJob(bucket: BucketIdentity, name: Bytes): void {
  for (const job of JOBS.list())
    if (isSameBucket(job.bucket, bucket) && toBuffer(name).equals(toBuffer(job.lockName)))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `a scheduled job waits for the lock ${quoteKeyText(name)}, which it holds itself`,
        {
          key: toKeyText(name),
          remedy: "Give the lock another name, or use the run's own token and signal.",
        },
      );
}
