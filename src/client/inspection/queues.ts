/**
 * Reads queues, and retries or deletes their jobs, without the application's code, for the command line and the dashboard. A job's value
 * stays the text that is stored, so any codec works.
 */
import { QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { LIVE_JOB_STATES } from '../queues/options.js';
import type { DeadJob, JobCounts, QueuedJob } from '../queues/types.js';
import { groupIntoBatches } from '../tables/index-pages.js';
import { type InspectedPage, listStructures, type StructurePage } from './names.js';

const COLLECTIONS = ['dead', 'delayed', 'ready', 'wake'];
const CONCURRENT_RETRIES = 50;
const ANY_VALUE: StandardSchema = {
  '~standard': { version: 1, vendor: 'quoin', validate: (value) => ({ value }) },
};

export interface InspectedQueue extends JobCounts {
  readonly name: string;
}

export interface InspectedJob extends DeadJob<unknown> {
  readonly failedAt: Date;
}

export interface DeadJobQuery {
  /** The page begins after this number of jobs. */
  readonly after?: string | undefined;
  readonly limit: number;
  /** Whether the latest failure comes first. */
  readonly reverse?: boolean;
}

export { LIVE_JOB_STATES };

export interface JobQuery {
  /** Default: the jobs of all these states. */
  readonly state?: (typeof LIVE_JOB_STATES)[number] | undefined;
  readonly after?: string | undefined;
  readonly limit: number;
}

/** A job's id, and the position from which a page finds it first. */
interface ListedJob {
  readonly id: string;
  readonly position: string;
}

/** A position is the id of a delivery, or the number of delayed jobs before it. */
const JOB_POSITION = /^(?:(\d{1,20}-\d{1,20})|(\d{1,15}))$/;

const toDeadKey = (name: string): string => `queue:${name}:dead`;

async function countJobs(bucket: Bucket, name: string): Promise<InspectedQueue> {
  return { name, ...(await bucket.queue(name, ANY_VALUE).counts()) };
}

/** Rejects with NOT_FOUND if the queue has no keys, so that a mistyped name does not pass for a queue without dead jobs. */
export async function inspectQueue(bucket: Bucket, name: string): Promise<InspectedQueue> {
  const queue = await countJobs(bucket, name);
  if (queue.ready + queue.running + queue.delayed + queue.dead > 0) return queue;
  for (const part of COLLECTIONS) if (await bucket.has(`queue:${name}:${part}`)) return queue;
  throw new QuoinError('NOT_FOUND', `bucket '${bucket.name}' has no queue '${name}'`, {
    remedy: 'See `quoin queue list`.',
  });
}

export function listQueues(bucket: Bucket, after?: string): Promise<StructurePage<InspectedQueue>> {
  return listStructures(bucket, { kind: 'queue', markers: COLLECTIONS }, after, (name) =>
    countJobs(bucket, name),
  );
}

/** Finds the queues of a bucket that have dead jobs. It repeats no denied read, so that polling does not fill `ACL LOG`. */
export class DeadJobCounter {
  /** The empty name stands for the search for names. */
  readonly #deniedNames = new Set<string>();

  async count(bucket: Bucket): Promise<InspectedPage<Pick<InspectedQueue, 'name' | 'dead'>>> {
    const page = await this.#readUnlessDenied('', () =>
      listStructures(bucket, { kind: 'queue', markers: ['dead'] }, undefined, async (name) => ({
        name,
        dead: (await this.#readUnlessDenied(name, () => bucket.sortedSet(toDeadKey(name)).size())) ?? 0,
      })),
    );
    return { items: page?.items.filter(({ dead }) => dead > 0) ?? [], next: page?.next };
  }

  async #readUnlessDenied<Result>(name: string, read: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return this.#deniedNames.has(name) ? undefined : await read();
    } catch (error) {
      if (!hasErrorCode(error, 'NOT_PERMITTED')) throw error;
      this.#deniedNames.add(name);
      return undefined;
    }
  }
}

export async function readDeadJobPage(
  bucket: Bucket,
  name: string,
  { after = '0', limit, reverse = false }: DeadJobQuery,
): Promise<InspectedPage<InspectedJob>> {
  if (!/^\d{1,15}$/.test(after)) throw new QuoinError('WRONG_ARGUMENTS', 'after must be a number of jobs');
  const queue = bucket.queue(name, ANY_VALUE);
  const dead = bucket.sortedSet(toDeadKey(name));
  const end = Number(after) + limit;
  const members = await dead.slice(Number(after), end + 1, { reverse });
  const jobs = members.slice(0, limit).map(async ({ member: id, score }): Promise<InspectedJob[]> => {
    const failedAt = new Date(score);
    const job = await queue.get(id);
    if (job?.state === 'dead') {
      const { value, raw, attempts, error = '', details } = job;
      return [{ id, failedAt, attempts, error, ...(details !== undefined && { details }), value, raw }];
    }
    // Either the job was retried a moment ago, or other code has deleted its key, and its id still counts as dead.
    if ((await dead.score(id)) !== score) return [];
    const error = `its key was deleted; remove the id from ${toDeadKey(name)}`;
    return [{ id, failedAt, attempts: 0, error, value: undefined, raw: '' }];
  });
  return { items: (await Promise.all(jobs)).flat(), next: members.length > limit ? String(end) : undefined };
}

/** Yields the ids of the deliveries, which are in the order in which they start, and then those of the delayed jobs. */
async function* listJobs(
  bucket: Bucket,
  name: string,
  { state, after, limit }: JobQuery,
): AsyncIterable<ListedJob> {
  const [position, from, rank] = JOB_POSITION.exec(after ?? '') ?? [];
  if (after !== undefined && position === undefined)
    throw new QuoinError('WRONG_ARGUMENTS', 'after must be the position of a page of jobs');
  if (state !== 'delayed' && rank === undefined) {
    // The running jobs come first, so the search for them does not walk through the ready ones.
    const running = state === 'running' ? (await countJobs(bucket, name)).running : undefined;
    const range = {
      pageSize: limit + 1,
      ...(from !== undefined && { from }),
      ...(running !== undefined && { limit: running }),
    };
    if (running !== 0)
      for await (const { id, fields } of bucket.stream(`queue:${name}:ready`).entries(range))
        yield { id: fields.id ?? '', position: id };
  }
  if (state !== undefined && state !== 'delayed') return;
  const delayed = bucket.sortedSet(`queue:${name}:delayed`);
  for (let start = Number(rank ?? 0); ; start += limit + 1) {
    const members = await delayed.slice(start, start + limit + 1);
    yield* members.map(({ member }, at) => ({ id: member, position: String(start + at) }));
    if (members.length <= limit) return;
  }
}

/** The pages are no snapshot: a job that changes its state meanwhile may be missed or repeated. */
export async function readJobPage(
  bucket: Bucket,
  name: string,
  query: JobQuery,
): Promise<InspectedPage<QueuedJob<unknown>>> {
  const queue = bucket.queue(name, ANY_VALUE);
  const states: readonly string[] = query.state === undefined ? LIVE_JOB_STATES : [query.state];
  // The delivery of a deleted job stays, and leads to the next job with its id.
  const found = new Map<string, QueuedJob<unknown>>();
  for await (const batch of groupIntoBatches(listJobs(bucket, name, query), query.limit + 1)) {
    const jobs = await Promise.all(
      batch.map(async ({ id }) => (id === '' ? undefined : await queue.get(id))),
    );
    for (const [at, job] of jobs.entries()) {
      if (job === undefined || !states.includes(job.state) || found.has(job.id)) continue;
      if (found.size === query.limit) return { items: [...found.values()], next: batch[at]!.position };
      found.set(job.id, job);
    }
  }
  return { items: [...found.values()], next: undefined };
}

/** Returns false if no job has this id. */
export function deleteJob(bucket: Bucket, name: string, id: string): Promise<boolean> {
  return bucket.queue(name, ANY_VALUE).delete(id);
}

/** Returns false if no dead job has this id. */
export function retryDeadJob(bucket: Bucket, name: string, id: string): Promise<boolean> {
  return bucket.queue(name, ANY_VALUE).retry(id);
}

/** Retries the jobs that are dead now, and ends even if they die again. After each batch it yields how many it has retried so far. */
export async function* retryAllDeadJobs(bucket: Bucket, name: string): AsyncIterable<number> {
  const queue = bucket.queue(name, ANY_VALUE);
  const dead = bucket.sortedSet(toDeadKey(name));
  const [newest] = await dead.slice(0, 1, { reverse: true });
  const limit = await dead.size();
  if (newest === undefined || limit === 0) return;
  let count = 0;
  for await (const batch of groupIntoBatches(
    dead.entries({ max: newest.score, limit }),
    CONCURRENT_RETRIES,
  )) {
    count += (await Promise.all(batch.map(({ member }) => queue.retry(member)))).filter(Boolean).length;
    yield count;
  }
}
