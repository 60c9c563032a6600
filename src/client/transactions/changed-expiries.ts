/** Finds the keys that a run has read and written back without their expiry. It waits for the run's end, because a `touch` may follow. */
import { type ExpiringBucket, hasBucketTtl, LostExpiryError } from '../bucket/expiry.js';
import type { TransactionStep } from './step.js';

/** Bounds the reads in flight. A range lists no expiries, so each of its changed keys needs one. */
const MAX_CONCURRENT_READS = 1000;

export interface ChangedStep extends TransactionStep {
  /** The TTL that a change has replaced without naming another; `keep` is the stored expiry, if there is one. */
  droppedTtlMs?: number | 'keep' | undefined;
}

export function mayLoseExpiry({ write, droppedTtlMs = 0 }: ChangedStep): boolean {
  return droppedTtlMs !== 0 && typeof write === 'object' && write.ttlMs === undefined;
}

/** Rejects if one of these steps makes an expiring key permanent. */
export async function checkChangedExpiries<Step extends ChangedStep>(
  bucket: ExpiringBucket,
  changed: readonly Step[],
  readStoredExpiry: (step: Step) => Promise<Date | undefined>,
  signal: AbortSignal | undefined,
): Promise<void> {
  for (let at = 0; at < changed.length; at += MAX_CONCURRENT_READS) {
    const steps = changed.slice(at, at + MAX_CONCURRENT_READS);
    const expiring = await Promise.all(
      steps.map(async (step) => step.droppedTtlMs !== 'keep' || (await readStoredExpiry(step)) !== undefined),
    );
    const lost = steps[expiring.indexOf(true)];
    if (lost === undefined) continue;
    if (await hasBucketTtl(bucket, signal)) return;
    throw new LostExpiryError(lost.key);
  }
}
