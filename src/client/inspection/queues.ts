/**
 * Reads queues, and retries or deletes their jobs, without the application's code, for the command line and the dashboard. A job's value
 * stays the text that is stored, so any codec works.
 */
import { QuoinError } from '../../base/errors.js';
import { JOB_LANES, type JobLane, toQueueKey } from '../../base/job-record.js';
import type { Bucket } from '../bucket/bucket.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { countJobs, countRunningJobs, listLanes } from '../queues/job-listing.js';
import { JobStore } from '../queues/job-store.js';
import { LIVE_JOB_STATES, parseJobPolicy } from '../queues/options.js';
import type { DeadJob, JobCounts, QueuedJob } from '../queues/types.js';
import { groupIntoBatches } from '../tables/index-pages.js';
import { checkStructureName, type StructureBucket } from '../transactions/structures.js';
import { type InspectedPage, listStructures, type StructurePage } from './names.js';
import {
  listQueueProblems,
  measureQueueProgress,
  type QueueProblem,
  type QueueProgress,
} from './queue-health.js';

const COLLECTIONS = ['dead', 'delayed', 'ordered:ready', 'ready', 'wake'];
const CONCURRENT_RETRIES = 50;
const ANY_VALUE: StandardSchema = {
  '~standard': { version: 1, vendor: 'quoin', validate: (value) => ({ value }) },
};

export interface InspectedQueue extends Required<JobCounts>, QueueProgress {
  readonly name: string;
  readonly problems: readonly QueueProblem[];
}

export interface InspectedJob extends DeadJob<unknown> {
  readonly failedAt: Date;
}

export interface DeadJobQuery {
  /** The page begins after this number of jobs. A second number, after a dot, counts the ordered ones. */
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

/** The collections in which a page looks for jobs, in this order. `tag` begins their positions. */
const JOB_SOURCES = [
  { tag: '', lane: 'plain', part: 'ready' },
  { tag: 'o', lane: 'ordered', part: 'ready' },
  { tag: '', lane: 'plain', part: 'delayed' },
  { tag: 'o', lane: 'ordered', part: 'delayed' },
  { tag: 'b', lane: 'ordered', part: 'blocked' },
] as const;
/** After its tag, a position has the id of a delivery, or the number of jobs before it in a sorted set. */
const JOB_POSITION = /^([ob]?)(?:(\d{1,20}-\d{1,20})|(\d{1,15}))$/;
const DEAD_POSITION = /^\d{1,15}(?:\.\d{1,15})?$/;

function openJobs(bucket: Bucket, name: string, lane: JobLane = 'plain'): JobStore {
  const policy = parseJobPolicy(undefined);
  return new JobStore(bucket as StructureBucket, checkStructureName('a queue', name), policy, {}, lane);
}

async function describeQueue(bucket: Bucket, name: string): Promise<InspectedQueue> {
  const jobs = openJobs(bucket, name);
  const { blocked = 0, ...counts } = await countJobs(jobs);
  const queue = { name, ...counts, blocked, ...(await measureQueueProgress(jobs, counts)) };
  return { ...queue, problems: listQueueProblems(queue) };
}

/** Rejects with NOT_FOUND if the queue has no keys, so that a mistyped name does not pass for a queue without dead jobs. */
export async function inspectQueue(bucket: Bucket, name: string): Promise<InspectedQueue> {
  const queue = await describeQueue(bucket, name);
  if (queue.ready + queue.running + queue.delayed + queue.dead > 0) return queue;
  for (const part of COLLECTIONS) if (await bucket.has(`queue:${name}:${part}`)) return queue;
  throw new QuoinError('NOT_FOUND', `bucket '${bucket.name}' has no queue '${name}'`, {
    remedy: 'See `quoin queue list`.',
  });
}

export function listQueues(bucket: Bucket, after?: string): Promise<StructurePage<InspectedQueue>> {
  return listStructures(bucket, { kind: 'queue', markers: COLLECTIONS }, after, (name) =>
    describeQueue(bucket, name),
  );
}

/** Finds the queues of a bucket that have a problem. It repeats no denied read, so that polling does not fill `ACL LOG`. */
export class TroubledQueueFinder {
  /** The empty name stands for the search for names. */
  readonly #deniedNames = new Set<string>();

  async find(bucket: Bucket): Promise<InspectedPage<InspectedQueue>> {
    const page = await this.#readUnlessDenied('', () =>
      listStructures(bucket, { kind: 'queue', markers: COLLECTIONS }, undefined, (name) =>
        this.#readUnlessDenied(name, () => describeQueue(bucket, name)),
      ),
    );
    const items = (page?.items ?? []).flatMap((queue) => (queue?.problems[0] === undefined ? [] : [queue]));
    return { items, next: page?.next };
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
  if (!DEAD_POSITION.test(after)) throw new QuoinError('WRONG_ARGUMENTS', 'after must be a number of jobs');
  const queue = bucket.queue(name, ANY_VALUE);
  const [plain = 0, ordered = 0] = after.split('.').map(Number);
  const passed = { plain, ordered };
  const slices = JOB_LANES.map(async (lane) => {
    const dead = bucket.sortedSet(toQueueKey(name, lane, 'dead'));
    const slice = await dead.slice(passed[lane], passed[lane] + limit + 1, { reverse });
    return slice.map((member) => ({ ...member, lane, dead }));
  });
  const members = (await Promise.all(slices))
    .flat()
    .sort((one, other) => (reverse ? other.score - one.score : one.score - other.score));
  const shown = members.slice(0, limit);
  const jobs = shown.map(async ({ member: id, score, lane, dead }): Promise<InspectedJob[]> => {
    const failedAt = new Date(score);
    const job = await queue.get(id);
    if (job?.state === 'dead') {
      const { value, raw, attempts, error = '', details } = job;
      return [{ id, failedAt, attempts, error, ...(details !== undefined && { details }), value, raw }];
    }
    // Either the job was retried a moment ago, or other code has deleted its key, and its id still counts as dead.
    if ((await dead.score(id)) !== score) return [];
    const remedy =
      lane === 'plain' ? `remove the id from ${toQueueKey(name, lane, 'dead')}` : 'delete the job';
    return [
      { id, failedAt, attempts: 0, error: `its key was deleted; ${remedy}`, value: undefined, raw: '' },
    ];
  });
  for (const { lane } of shown) passed[lane]++;
  const end = passed.ordered === 0 ? String(passed.plain) : `${passed.plain}.${passed.ordered}`;
  return { items: (await Promise.all(jobs)).flat(), next: members.length > limit ? end : undefined };
}

/** The deliveries are in the order in which they start. */
async function* listDeliveries(
  jobs: JobStore,
  { state, limit }: JobQuery,
  from?: string,
): AsyncIterable<ListedJob> {
  // The running jobs come first, so the search for them does not walk through the ready ones.
  const running = state === 'running' ? await countRunningJobs(jobs) : undefined;
  const range = {
    pageSize: limit + 1,
    ...(from !== undefined && { from }),
    ...(running !== undefined && { limit: running }),
  };
  if (running !== 0)
    for await (const { id, fields } of jobs.bucket.stream(jobs.toKey('ready')).entries(range))
      yield { id: fields.id ?? '', position: id };
}

async function* listMembers(
  bucket: Bucket,
  key: string,
  limit: number,
  rank = '0',
): AsyncIterable<ListedJob> {
  for (let start = Number(rank); ; start += limit + 1) {
    const members = await bucket.sortedSet(key).slice(start, start + limit + 1);
    yield* members.map(({ member }, at) => ({ id: member, position: String(start + at) }));
    if (members.length <= limit) return;
  }
}

async function* listJobs(bucket: Bucket, name: string, query: JobQuery): AsyncIterable<ListedJob> {
  const { state, after = '0-0', limit } = query;
  const [, afterTag, from, rank] = JOB_POSITION.exec(after) ?? [];
  const first = JOB_SOURCES.findIndex(
    ({ tag, part }) => tag === afterTag && (part === 'ready') === (from !== undefined),
  );
  if (first < 0) throw new QuoinError('WRONG_ARGUMENTS', 'after must be the position of a page of jobs');
  for (const [at, { tag, lane, part }] of JOB_SOURCES.slice(first).entries()) {
    if (state !== undefined && part !== (state === 'running' ? 'ready' : state)) continue;
    const jobs = openJobs(bucket, name, lane);
    const start = at === 0 ? (from ?? rank) : undefined;
    const listed =
      part === 'ready'
        ? listDeliveries(jobs, query, start)
        : listMembers(bucket, jobs.toKey(part), limit, start);
    for await (const { id, position } of listed) yield { id, position: tag + position };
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
  let count = 0;
  for (const jobs of await listLanes(openJobs(bucket, name))) {
    const dead = bucket.sortedSet(jobs.toKey('dead'));
    const [newest] = await dead.slice(0, 1, { reverse: true });
    const limit = await dead.size();
    if (newest === undefined || limit === 0) continue;
    const members = dead.entries({ max: newest.score, limit });
    for await (const batch of groupIntoBatches(members, CONCURRENT_RETRIES)) {
      count += (await Promise.all(batch.map(({ member }) => jobs.retry(member)))).filter(Boolean).length;
      yield count;
    }
  }
}
