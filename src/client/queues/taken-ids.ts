/** Decides what `add` does without `replace` if a job has its id: it neither drops the new job nor replaces the earlier one. */
import { QuoinError } from '../../base/errors.js';
import type { JobRecord } from '../../base/job-record.js';
import { quoteKeyText } from '../bucket/key-errors.js';
import { isSamePlainData, tryCopyPlainData } from '../json/plain-data.js';
import { getJobState } from './job-listing.js';

/** Two calls that compute their delay from the same date arrive at due times that differ by their latency and their clocks. */
const SAME_TIME_MS = 1000;

export interface NewJob {
  readonly id: string;
  readonly raw: string;
  readonly delayMs: number;
}

/** A codec may write numbers that JSON would round, so two different values would look equal. */
function rejectRounding(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  if (typeof value === 'number' && String(value) !== context?.source)
    throw new RangeError('a number is rounded');
  return value;
}

function parsePlainData(raw: string): unknown {
  try {
    return tryCopyPlainData(JSON.parse(raw, rejectRounding));
  } catch {
    return undefined;
  }
}

/** The order of fields does not count. */
function hasSameValue(one: string, other: string): boolean {
  if (one === other) return true;
  if (one.length !== other.length) return false;
  const parsed = parsePlainData(one);
  return parsed !== undefined && isSamePlainData(parsed, parsePlainData(other), false);
}

/** A repeated call has the same delay, or one that leads to the same time. */
function hasSameTime(job: JobRecord, delayMs: number, nowMs: number): boolean {
  if (job.delayMs === delayMs) return true;
  const isDelayed = job.state === 'delayed' && job.isRefused !== true;
  const leftMs = isDelayed ? Math.max(0, job.dueMs - nowMs) : 0;
  // Clients before 0.10 store no delay, so any that may have led to this time counts as the same.
  if (isDelayed && job.delayMs === undefined && delayMs > leftMs) return true;
  return Math.abs(leftMs - delayMs) <= SAME_TIME_MS;
}

/** Returns undefined if the earlier job will do all that the new one would. */
function describeDifference(job: JobRecord, { raw, delayMs }: NewJob, nowMs: number): string | undefined {
  const state = getJobState(job);
  if (state === 'dead' || state === 'running') return `is ${state}`;
  if (job.attempts > 0 || job.error !== undefined) return 'has failed, and waits for its next attempt';
  if (!hasSameValue(job.raw, raw)) return 'has another value';
  return hasSameTime(job, delayMs, nowMs) ? undefined : 'starts at another time';
}

/** Throws CONDITION_FAILED unless the earlier job equals the new one, and has not started. */
export function checkRepeatedJob(queue: string, earlier: JobRecord, job: NewJob, nowMs: number): void {
  const difference = describeDifference(earlier, job, nowMs);
  if (difference === undefined) return;
  const error = new QuoinError(
    'CONDITION_FAILED',
    `queue '${queue}' already has a job ${quoteKeyText(job.id)}, which ${difference}; pass replace: true to replace it, or replace: false to keep it`,
    {
      remedy:
        'With replace: true the new job runs, even beside a running one. With replace: false it is dropped. Without an id, both run.',
    },
  );
  throw Object.assign(error, { duplicate: { queue, id: job.id } });
}
