/**
 * A job as it is stored. Clients of all releases share this form, so it can gain only fields that they may drop.
 * Replicas parse it too (`quoin.take-jobs`), so what counts as a ready job can change only with a level.
 */

export const WORKER_GROUP = 'workers';
/** All workers are one consumer, so that a process leaves no name behind in the group. */
export const WORKER_CONSUMER = 'worker';
/** No worker has a longer lease, so a delivery that was not renewed for this long has lost its worker. */
export const MAX_JOB_LEASE_MS = 3_600_000;

/** The jobs that were added with `orderedBy` have keys of their own, where no worker of 0.9 looks. */
export const JOB_LANES = ['plain', 'ordered'] as const;
export type JobLane = (typeof JOB_LANES)[number];

/** `client/queues/job-store.ts` describes these keys. */
export function toQueueKey(queue: string, lane: JobLane, part: string): string {
  return lane === 'ordered' ? `queue:${queue}:ordered:${part}` : `queue:${queue}:${part}`;
}

/** Reads the value of `queue:NAME:lease`. Workers of 0.9 write none, and may have any lease. */
export function parseJobLeaseMs(value: Buffer | undefined): number {
  const leaseMs = Number(value?.toString('latin1', 0, 16));
  return leaseMs > 0 && leaseMs < MAX_JOB_LEASE_MS ? leaseMs : MAX_JOB_LEASE_MS;
}

export interface JobContent {
  readonly raw: string;
  /** The number of starts so far. */
  readonly attempts: number;
}

export interface JobFailure {
  readonly error: string;
  readonly details?: string;
}

/** What is known about a job that waits. A start drops it, and so does each write of a client before 0.10. */
export interface JobNotes {
  /** The failure of the last attempt. It precedes the ticket, for which the metrics read only the end of a record. */
  readonly error?: string | undefined;
  readonly details?: string | undefined;
  /** The delay that `add` was given, if there was one. */
  readonly delayMs?: number | undefined;
  /** Set if the last worker that has taken the job does not accept its value. It is the last field, where the metrics look for it. */
  readonly isRefused?: true | undefined;
}

export type JobRecord = JobContent &
  JobNotes &
  (
    | { readonly state: 'ready'; readonly ticket: string; readonly isStarted?: boolean }
    | { readonly state: 'delayed'; readonly dueMs: number }
    | ({ readonly state: 'dead' } & JobFailure)
  );

export function isJobRecord(value: unknown): value is JobRecord {
  const { raw, attempts, state, ticket, dueMs, error } = (value ?? {}) as Record<string, unknown>;
  if (typeof raw !== 'string' || !Number.isSafeInteger(attempts)) return false;
  if (state === 'ready') return typeof ticket === 'string';
  return state === 'delayed' ? Number.isFinite(dueMs) : state === 'dead' && typeof error === 'string';
}

/** A key that other code has overwritten counts as a dead job, so that it holds back no other job and can be inspected. */
export function toCorruptJob(raw: string): JobRecord {
  return { raw, attempts: 0, state: 'dead', error: 'its key does not hold a job' };
}

export function parseJobRecord(bytes: Buffer): JobRecord {
  const text = bytes.toString('utf8');
  try {
    const parsed: unknown = JSON.parse(text);
    return isJobRecord(parsed) ? parsed : toCorruptJob(text);
  } catch {
    return toCorruptJob(text);
  }
}
