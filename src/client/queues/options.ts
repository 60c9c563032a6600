/** Validates the arguments of queues and workers, and applies the defaults. Each check throws WRONG_ARGUMENTS. */

import { QuoinError } from '../../base/errors.js';
import { MAX_JOB_LEASE_MS } from '../../base/job-record.js';
import { LIMITS } from '../../base/limits.js';
import { checkCallback, parseFlag } from '../bucket/arguments.js';
import { KnownOptions } from '../known-options.js';
import type { AddJobOptions } from './producer.js';
import type { JobListOptions, JobState, QueueOptions, WorkOptions } from './types.js';

export type JobPolicy = Required<Pick<QueueOptions, 'attempts' | 'backoffMs' | 'leaseMs' | 'whenInvalid'>> &
  Pick<QueueOptions, 'timeoutMs'> & { readonly orderedBy: string | undefined };

/** The options of a queue with any value. */
type AnyQueueOptions = Omit<QueueOptions, 'orderedBy'> & { readonly orderedBy?: string | undefined };

const QUEUE_OPTIONS = new KnownOptions<AnyQueueOptions>('queue', {
  attempts: true,
  backoffMs: true,
  leaseMs: true,
  timeoutMs: true,
  whenInvalid: true,
  orderedBy: true,
  codec: true,
  upgrade: true,
});
const ADD_OPTIONS = new KnownOptions<AddJobOptions>('add', {
  id: true,
  replace: true,
  delayMs: true,
  signal: true,
  token: true,
});
/** A held lock, `{ signal, token }`, may be passed to reads too. */
const LIST_OPTIONS = new KnownOptions<JobListOptions & Record<'token', unknown>>('jobs', {
  state: true,
  signal: true,
  token: true,
});
const WORK_OPTIONS = new KnownOptions<WorkOptions>('work', { concurrency: true, onError: true });
const STOP_OPTIONS = new KnownOptions<{ waitMs: number }>('stop', { waitMs: true });
export const LIVE_JOB_STATES = ['running', 'ready', 'delayed', 'blocked'] as const;
export const DEFAULT_JOB_LEASE_MS = 30_000;
const HOUR_MS = 3_600_000;
const MAX_DELAY_MS = 1e15;
/** Node.js fires longer timers at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

function checkWhole(name: string, value: number, min: number, max: number): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a whole number from ${min} to ${max}`);
}

/** A duration is often computed, as in `due - Date.now()` or with jitter, so it may be negative or fractional. */
function parseDuration(name: string, valueMs: number): number {
  if (Number.isFinite(valueMs) && valueMs <= MAX_DELAY_MS) return Math.max(0, Math.ceil(valueMs));
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a number of milliseconds up to ${MAX_DELAY_MS}`);
}

export function parseJobPolicy(options: AnyQueueOptions | undefined): JobPolicy {
  QUEUE_OPTIONS.check(options);
  const { timeoutMs, orderedBy, whenInvalid = 'wait' } = options ?? {};
  if (whenInvalid !== 'dead' && whenInvalid !== 'wait')
    throw new QuoinError('WRONG_ARGUMENTS', "whenInvalid must be 'dead' or 'wait'");
  if (orderedBy !== undefined && (typeof orderedBy !== 'string' || orderedBy === ''))
    throw new QuoinError('WRONG_ARGUMENTS', 'orderedBy must be the name of one field');
  return {
    orderedBy,
    whenInvalid,
    timeoutMs: timeoutMs === undefined ? undefined : checkWhole('timeoutMs', timeoutMs, 1, LONGEST_TIMER_MS),
    attempts: checkWhole('attempts', options?.attempts ?? 5, 1, Number.MAX_SAFE_INTEGER),
    backoffMs: checkWhole('backoffMs', options?.backoffMs ?? 1000, 0, MAX_DELAY_MS),
    leaseMs: checkWhole('leaseMs', options?.leaseMs ?? DEFAULT_JOB_LEASE_MS, 1000, MAX_JOB_LEASE_MS),
  };
}

export function computeJobBackoffMs({ backoffMs }: JobPolicy, attempt: number): number {
  return backoffMs === 0 ? 0 : Math.min(backoffMs * 2 ** (attempt - 1), Math.max(backoffMs, HOUR_MS));
}

export function checkJobId(id: string): string {
  if (typeof id === 'string' && id !== '' && Buffer.byteLength(id) <= LIMITS.maxJobIdBytes) return id;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `the id of a job must be text of 1 to ${LIMITS.maxJobIdBytes} bytes`,
  );
}

export function parseJobDelay(options: AddJobOptions | undefined, { orderedBy }: JobPolicy): number {
  ADD_OPTIONS.check(options);
  const delayMs = parseDuration('delayMs', options?.delayMs ?? 0);
  if (delayMs === 0 || orderedBy === undefined) return delayMs;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    'a queue with orderedBy takes no delayMs, because the job would hold back the later ones of its key',
    { remedy: 'Add the delayed job to another queue, whose handler adds it to this one.' },
  );
}

export function parseRetryDelay(delayMs: number): number {
  return parseDuration('the delayMs of a RetryJobError', delayMs);
}

/** Returns undefined if the caller has not chosen. */
export function parseJobReplacement(options: AddJobOptions | undefined): boolean | undefined {
  if ((options?.replace ?? undefined) === undefined) return undefined;
  const replaces = parseFlag('replace', options?.replace);
  if (!replaces || options?.id !== undefined) return replaces;
  throw new QuoinError('WRONG_ARGUMENTS', 'replace needs the id of the job that it replaces');
}

export function parseJobStates(options: JobListOptions | undefined): readonly JobState[] {
  // A loop may delete what it lists, so a mistyped argument must not list the jobs of other states.
  LIST_OPTIONS.check(options);
  const state = options?.state;
  if (state === undefined) return LIVE_JOB_STATES;
  if (state === 'dead' || LIVE_JOB_STATES.includes(state)) return [state];
  throw new QuoinError('WRONG_ARGUMENTS', "state must be 'ready', 'running', 'delayed', 'blocked' or 'dead'");
}

export function parseConcurrency(options: WorkOptions | undefined): number {
  WORK_OPTIONS.check(options);
  if (options?.onError !== undefined) checkCallback('onError', options.onError);
  return checkWhole('concurrency', options?.concurrency ?? 1, 1, 1000);
}

export function parseStopWait(options: { readonly waitMs?: number } | undefined): number {
  STOP_OPTIONS.check(options);
  return parseDuration('waitMs', Math.min(options?.waitMs ?? 30_000, LONGEST_TIMER_MS));
}
