/**
 * Finds, counts and lists the jobs of both lanes of a queue by their state.
 *
 * Invariants:
 * - a job that keeps its state throughout is listed;
 * - no id is listed twice, so a loop that retries or replaces its jobs ends.
 */
import { QuoinError } from '../../base/errors.js';
import { type JobRecord, WORKER_GROUP } from '../../base/job-record.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { fetchKeyVersion } from '../transactions/source.js';
import type { JobStore } from './job-store.js';
import type { JobCounts, JobState } from './types.js';

/** Redis's message for a missing stream or group, which has no error code of its own. */
const NO_GROUP = 'or consumer group';

export interface FoundJob {
  readonly id: string;
  readonly job: JobRecord;
  readonly state: JobState;
}

/** The record does not tell whether a ready job is blocked. */
export function getJobState(job: JobRecord): JobState {
  return job.state === 'ready' && job.isStarted === true ? 'running' : job.state;
}

/** The first worker creates the group, so until then a read of it has the result `empty`. */
export function readGroup<Result>(reading: Promise<Result>, empty: Result): Promise<Result> {
  return reading.catch((error: unknown) => {
    if (error instanceof QuoinError && error.message.includes(NO_GROUP)) return empty;
    throw error;
  });
}

/** A user whose rules list single commands may lack EXISTS, and still read the lane. */
async function mayExist(lane: JobStore): Promise<boolean> {
  try {
    return (await fetchKeyVersion(lane.bucket, Buffer.from(lane.toKey('ready')), lane.signal)) !== 'absent';
  } catch (error) {
    if (hasErrorCode(error, 'NOT_PERMITTED')) return true;
    throw error;
  }
}

/** Returns the plain lane, and after it the ordered one if that exists. */
export async function listLanes(jobs: JobStore): Promise<JobStore[]> {
  if (jobs.lane === 'ordered') return [jobs.otherLane, jobs];
  return (await mayExist(jobs.otherLane)) ? [jobs, jobs.otherLane] : [jobs];
}

export function countRunningJobs(jobs: JobStore): Promise<number> {
  const group = jobs.bucket.stream(jobs.toKey('ready')).group(WORKER_GROUP);
  return readGroup(group.pendingCount({ signal: jobs.signal }), 0);
}

async function countLane(jobs: JobStore): Promise<Required<JobCounts>> {
  const { bucket, signal } = jobs;
  const [delayed, deliveries, running, dead, blocked] = await Promise.all([
    bucket.sortedSet(jobs.toKey('delayed')).size({ signal }),
    bucket.stream(jobs.toKey('ready')).length({ signal }),
    countRunningJobs(jobs),
    bucket.sortedSet(jobs.toKey('dead')).size({ signal }),
    jobs.lane === 'ordered' ? bucket.sortedSet(jobs.toKey('blocked')).size({ signal }) : 0,
  ]);
  return { ready: Math.max(0, deliveries - running), running, delayed, dead, blocked };
}

export async function countJobs(jobs: JobStore): Promise<JobCounts> {
  const { otherLane } = jobs;
  const [own, other] = await Promise.all([
    countLane(jobs),
    mayExist(otherLane).then((exists) =>
      exists || jobs.lane === 'ordered' ? countLane(otherLane) : undefined,
    ),
  ]);
  const sum = (state: JobState): number => own[state] + (other?.[state] ?? 0);
  const counts = { ready: sum('ready'), running: sum('running'), delayed: sum('delayed'), dead: sum('dead') };
  return jobs.lane === 'ordered' || sum('blocked') > 0 ? { ...counts, blocked: sum('blocked') } : counts;
}

export async function findJobInLane(jobs: JobStore, id: string): Promise<FoundJob | undefined> {
  const { job } = await jobs.read(id);
  if (job === undefined) return undefined;
  const state = getJobState(job);
  if (state !== 'ready' || jobs.lane === 'plain') return { id, job, state };
  const score = await jobs.bucket.sortedSet(jobs.toKey('blocked')).score(id, { signal: jobs.signal });
  return { id, job, state: score === undefined ? state : 'blocked' };
}

/** Each walk stops at the end that it has found at first, because producers may be faster than the loop. */
async function* listIds(jobs: JobStore, states: readonly JobState[]): AsyncIterable<string> {
  const { signal } = jobs;
  if (states.includes('ready') || states.includes('running')) {
    // The running jobs come first, so the search for them does not walk through the ready ones.
    const stream = jobs.bucket.stream(jobs.toKey('ready'));
    const limit = states.includes('ready') ? await stream.length({ signal }) : await countRunningJobs(jobs);
    if (limit > 0) for await (const { fields } of stream.entries({ limit, signal })) yield fields.id ?? '';
  }
  for (const state of ['delayed', 'blocked', 'dead'] as const) {
    if (!states.includes(state) || (state === 'blocked' && jobs.lane === 'plain')) continue;
    const ids = jobs.bucket.sortedSet(jobs.toKey(state));
    const [last] = await ids.slice(0, 1, { reverse: true, signal });
    if (last !== undefined)
      for await (const { member } of ids.entries({ max: last.score, signal })) yield member;
  }
}

export async function* listJobRecords(jobs: JobStore, states: readonly JobState[]): AsyncIterable<FoundJob> {
  const listed = new Set<string>();
  for (const lane of await listLanes(jobs))
    for await (const id of listIds(lane, states)) {
      if (listed.has(id)) continue;
      // No job is read ahead, because a slow loop that deletes jobs would then act on a state that has passed.
      const found = await findJobInLane(lane, id);
      if (found === undefined || !states.includes(found.state)) continue;
      listed.add(id);
      yield found;
    }
}
