/** Finds the keys that a run has read and written back without their expiry. It waits for the run's end, because a `touch` may follow. */
import { type ExpiringBucket, hasBucketTtl, LostExpiryError } from '../bucket/expiry.js';
import { defineProcessState } from '../timers.js';
import type { TransactionStep } from './step.js';

/** A range lists no expiries, so each of its changed keys needs a read. Past this bound, a run reads one key at a time. */
const MAX_CONCURRENT_READS = 1000;
/** The count covers all transactions, so that their checks cannot fill a client's queue of calls. */
const getReads = defineProcessState(() => ({ inFlight: 0 }));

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
  const reads = getReads(bucket.clock.runtime);
  for (let at = 0; at < changed.length;) {
    const steps = changed.slice(at, at + Math.max(1, MAX_CONCURRENT_READS - reads.inFlight));
    at += steps.length;
    reads.inFlight += steps.length;
    const expiring = await Promise.all(
      steps.map(async (step) => step.droppedTtlMs !== 'keep' || (await readStoredExpiry(step)) !== undefined),
    ).finally(() => {
      reads.inFlight -= steps.length;
    });
    const lost = steps[expiring.indexOf(true)];
    if (lost === undefined) continue;
    if (await hasBucketTtl(bucket, signal)) return;
    throw new LostExpiryError(lost.key);
  }
}
