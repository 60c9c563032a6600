/**
 * Lists the jobs of a queue by their state.
 *
 * Invariants:
 * - a job that keeps its state throughout is listed;
 * - no id is listed twice, so a loop that retries or replaces its jobs ends.
 */
import type { JobRecord } from '../../base/job-record.js';
import type { JobStore } from './job-store.js';
import type { JobState } from './types.js';

export function getJobState(job: JobRecord): JobState {
  return job.state === 'ready' && job.isStarted === true ? 'running' : job.state;
}

/** Each walk stops at the end that it has found at first, because producers may be faster than the loop. */
async function* listIds(
  jobs: JobStore,
  states: readonly JobState[],
  signal: AbortSignal | undefined,
): AsyncIterable<string> {
  if (states.includes('ready') || states.includes('running')) {
    // The running jobs come first, so the search for them does not walk through the ready ones.
    const stream = jobs.bucket.stream(jobs.toKey('ready'));
    const limit = states.includes('ready') ? await stream.length({ signal }) : (await jobs.count()).running;
    if (limit > 0) for await (const { fields } of stream.entries({ limit, signal })) yield fields.id ?? '';
  }
  for (const state of ['delayed', 'dead'] as const) {
    if (!states.includes(state)) continue;
    const ids = jobs.bucket.sortedSet(jobs.toKey(state));
    const [last] = await ids.slice(0, 1, { reverse: true, signal });
    if (last !== undefined)
      for await (const { member } of ids.entries({ max: last.score, signal })) yield member;
  }
}

export async function* listJobRecords(
  jobs: JobStore,
  states: readonly JobState[],
  signal: AbortSignal | undefined,
): AsyncIterable<{ readonly id: string; readonly job: JobRecord }> {
  const listed = new Set<string>();
  for await (const id of listIds(jobs, states, signal)) {
    if (listed.has(id)) continue;
    // No job is read ahead, because a slow loop that deletes jobs would then act on a state that has passed.
    const { job } = await jobs.read(id);
    if (job === undefined || !states.includes(getJobState(job))) continue;
    listed.add(id);
    yield { id, job };
  }
}
