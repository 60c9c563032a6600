/**
 * Counts the jobs of the queues in this node's replicas (`client/queues/job-store.ts` describes their keys). It reads the state
 * machines directly, so a scrape needs no right to keys, waits for no peer, and is not counted as a request.
 *
 * Invariant: one call makes a bounded number of look-ups, whatever the buckets hold.
 */
import { JOB_LANES, type JobLane, parseJobLeaseMs, toQueueKey, WORKER_GROUP } from '../../base/job-record.js';
import { toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { registeredCommand } from '../../commands/registry.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { DataReplica } from '../../replication/log/replica/data-replica.js';
import { SortedSet } from '../../types/sorted-set.js';
import { Stream } from '../../types/stream/stream.js';
import { getIdMs, MAX_ID, type StreamId } from '../../types/stream/stream-id.js';

const EXISTS = registeredCommand('exists');
const GETRANGE = registeredCommand('getrange');
const GROUP = Buffer.from(WORKER_GROUP);
const QUEUE_KEYS = toKeyRange({ prefix: Buffer.from('queue:') });
const QUEUE_KEY = /^queue:([\w.-]{1,64}):/;
/** The ticket and the mark of a refusal follow the value in a job's record, so a large job need not be read whole. */
const RECORD_END = [Buffer.from('-128'), Buffer.from('-1')];
const LEASE_DIGITS = [Buffer.from('0'), Buffer.from('15')];
const REFUSED_END = '"isRefused":true}';

type CountedState = 'ready' | 'running' | 'delayed' | 'blocked' | 'dead';

export interface QueueStatistics {
  readonly bucket: string;
  readonly queue: string;
  readonly jobs: Readonly<Record<CountedState, number>>;
  /** The running jobs whose worker has been silent for longer than its lease. */
  readonly expiredLeases: number;
  /** For how long the oldest job that may start has waited, or 0 if there is none. */
  readonly oldestReadyMs: number;
  /** For how long no worker has accepted the oldest job that misses their schema, or 0 if there is none. */
  readonly oldestRefusedMs: number;
}

export interface QueueReport {
  readonly queues: readonly QueueStatistics[];
  /** Whether a limit may have left out a queue that has jobs. */
  readonly isTruncated: boolean;
}

export interface LocalBucket {
  readonly bucket: BucketDescription;
  readonly machine: DataReplica['machine'];
}

/** One lane of a queue. */
interface FoundLane extends LocalBucket {
  readonly name: string;
  readonly lane: JobLane;
  readonly jobs: QueueStatistics['jobs'];
  readonly lastDeliveredId: StreamId;
  readonly firstDueMs: number;
  readonly hasRefusedJobs: boolean;
}

interface FoundQueue {
  readonly bucket: string;
  readonly queue: string;
  readonly jobs: QueueStatistics['jobs'];
  readonly lanes: readonly FoundLane[];
}

function toKey({ name, lane }: Pick<FoundLane, 'name' | 'lane'>, part: string): Buffer {
  return Buffer.from(toQueueKey(name, lane, part));
}

/** Returns undefined if the slot is unavailable here, or `read` meets damage or a key of another type. */
function probe<Result>(
  { bucket, machine }: LocalBucket,
  read: (keyspace: KeySpace) => Result,
): Result | undefined {
  let result: Result | undefined;
  const execute = ({ keyspace }: { readonly keyspace: KeySpace }): null => {
    result = read(keyspace);
    return null;
  };
  machine.read({ ...EXISTS, peeks: true, execute }, bucket.id, [QUEUE_KEYS.from], machine.logTimeMs);
  return result;
}

/** Keys are Latin-1 strings here, because other programs may store any bytes under the same prefix. */
function findNextKey(keyspace: KeySpace, from: string): string | undefined {
  let found: string | undefined;
  const isKnown = keyspace.walkOrder?.({ ...QUEUE_KEYS, from: Buffer.from(from, 'latin1') }, false, (key) => {
    found = key.toString('latin1');
    return false;
  });
  return isKnown === true ? found : undefined;
}

function findLane(local: LocalBucket, name: string, lane: JobLane): FoundLane | undefined {
  const toLaneKey = (part: string): Buffer => toKey({ name, lane }, part);
  return probe(local, (keyspace) => {
    const stream = Stream.find(keyspace, toLaneKey('ready'));
    // A lane's first job creates one of its streams.
    if ((stream ?? Stream.find(keyspace, toLaneKey('wake'))) === undefined) return undefined;
    const group = stream?.group(GROUP);
    const running = group?.pendingCount() ?? 0;
    const delayed = SortedSet.find(keyspace, toLaneKey('delayed'));
    return {
      ...local,
      name,
      lane,
      jobs: {
        ready: Math.max(0, (stream?.length ?? 0) - running),
        running,
        delayed: delayed?.size ?? 0,
        blocked: lane === 'plain' ? 0 : (SortedSet.find(keyspace, toLaneKey('blocked'))?.size ?? 0),
        dead: SortedSet.find(keyspace, toLaneKey('dead'))?.size ?? 0,
      },
      lastDeliveredId: group?.lastId ?? 0n,
      firstDueMs: delayed?.members(delayed.spanOfRanks(0, 0))[0]?.score ?? Number.POSITIVE_INFINITY,
      hasRefusedJobs: keyspace.find(toLaneKey('refused')) !== undefined,
    };
  });
}

function findQueue(local: LocalBucket, name: string): FoundQueue | undefined {
  const lanes = JOB_LANES.flatMap((lane) => findLane(local, name, lane) ?? []);
  if (lanes.length === 0) return undefined;
  const sum = (state: CountedState): number => lanes.reduce((total, { jobs }) => total + jobs[state], 0);
  const jobs = {
    ready: sum('ready'),
    running: sum('running'),
    delayed: sum('delayed'),
    blocked: sum('blocked'),
    dead: sum('dead'),
  };
  return { bucket: local.bucket.name, queue: name, jobs, lanes };
}

/** Each look-up skips all further keys with the name that it has found. Other programs' keys in one bucket hide no queue of another. */
function findQueues(buckets: readonly LocalBucket[]): { found: FoundQueue[]; isTruncated: boolean } {
  const found: FoundQueue[] = [];
  const searches = buckets.map((local) => ({ local, from: 'queue:' }));
  // The loop also visits the searches that it appends.
  for (const { local, from } of searches) {
    const key = probe(local, (keyspace) => findNextKey(keyspace, from));
    if (key === undefined) continue;
    if (searches.length === buckets.length + LIMITS.maxQueueMetricLookups)
      return { found, isTruncated: true };
    const name = QUEUE_KEY.exec(key)?.[1];
    const queue = name === undefined ? undefined : findQueue(local, name);
    if (queue !== undefined) found.push(queue);
    // `;` follows `:`.
    const nameEnd = key.indexOf(':', QUEUE_KEYS.from.length);
    searches.push({ local, from: nameEnd < 0 ? `${key}\0` : `${key.slice(0, nameEnd)};` });
  }
  return { found, isTruncated: false };
}

/** A queue with a higher rank is more likely to need an alert. A drained one has 0. */
function rankQueue({ jobs: { ready, running, delayed, dead } }: FoundQueue): number {
  if (dead > 0) return 3;
  return ready + running > 0 ? 2 : Math.sign(delayed);
}

/** Leaves out the least urgent queues if there are too many, and keeps the order of the others. */
function chooseQueues(found: readonly FoundQueue[]): { chosen: FoundQueue[]; omitsJobs: boolean } {
  const ranked = found.toSorted((one, other) => rankQueue(other) - rankQueue(one));
  const omitted = new Set(ranked.slice(LIMITS.maxQueuesInMetrics));
  return {
    chosen: found.filter((queue) => !omitted.has(queue)),
    omitsJobs: [...omitted].some((queue) => rankQueue(queue) > 0),
  };
}

/** Returns empty text if the key holds no string. */
function readRecordEnd(lane: FoundLane, id: string): string {
  const { machine, bucket } = lane;
  const end = machine.read(GETRANGE, bucket.id, [toKey(lane, `job:${id}`), ...RECORD_END], machine.logTimeMs);
  return Buffer.isBuffer(end) ? end.toString() : '';
}

/** Reads the first delivery from an id on. That of a deleted or replaced job stays until a worker reaches it, but is not current. */
function readDelivery(lane: FoundLane, fromId: StreamId): { id: StreamId; isCurrent: boolean } | undefined {
  const entry = probe(
    lane,
    (keyspace) => Stream.find(keyspace, toKey(lane, 'ready'))?.range(fromId, MAX_ID, 1)[0],
  );
  if (entry === undefined) return undefined;
  const [, id = '', , ticket = ''] = entry.fields.map((field) =>
    field.toString('utf8', 0, LIMITS.maxJobIdBytes),
  );
  return { id: entry.id, isCurrent: readRecordEnd(lane, id).includes(`"ticket":"${ticket}"`) };
}

/** After `maxSkipped` deliveries that are not current, the next one counts. */
function findFirstReadyMs(lane: FoundLane, maxSkipped: number): number {
  let afterId = lane.lastDeliveredId;
  for (let skipped = 0; lane.jobs.ready > 0 && afterId < MAX_ID; skipped++) {
    const delivery = readDelivery(lane, afterId + 1n);
    if (delivery === undefined) break;
    if (skipped >= maxSkipped || delivery.isCurrent) return Number(getIdMs(delivery.id));
    afterId = delivery.id;
  }
  return Number.POSITIVE_INFINITY;
}

/** An id stays in the set for a while after a worker has accepted its job. After `maxSkipped` of those, the next one counts. */
function findFirstRefusedMs(lane: FoundLane, maxSkipped: number): number {
  for (let skipped = 0; lane.hasRefusedJobs; skipped++) {
    const first = probe(lane, (keyspace) => {
      const refused = SortedSet.find(keyspace, toKey(lane, 'refused'));
      return refused?.members(refused.spanOfRanks(skipped, skipped))[0];
    });
    if (first === undefined) break;
    const id = first.member.toString('utf8', 0, LIMITS.maxJobIdBytes);
    if (skipped >= maxSkipped || readRecordEnd(lane, id).endsWith(REFUSED_END)) return first.score;
  }
  return Number.POSITIVE_INFINITY;
}

/** Counts a lane's expired leases, and returns for how long the first has been over, unless its job is gone. */
function measureExpiredLeases(
  lane: FoundLane,
  clusterMs: number,
  maxCount: number,
): { count: number; waitedMs: number } {
  if (lane.jobs.running === 0) return { count: 0, waitedMs: 0 };
  const { machine, bucket, name } = lane;
  const leaseKey = toKey({ name, lane: 'plain' }, 'lease');
  const lease = machine.read(GETRANGE, bucket.id, [leaseKey, ...LEASE_DIGITS], machine.logTimeMs);
  const deliveredByMs = clusterMs - parseJobLeaseMs(Buffer.isBuffer(lease) ? lease : undefined);
  const pending = probe(lane, (keyspace) =>
    Stream.find(keyspace, toKey(lane, 'ready'))?.group(GROUP)?.pendingRange(0n, MAX_ID, maxCount),
  );
  const expired = (pending ?? []).filter(({ deliveredAtMs }) => deliveredAtMs < deliveredByMs);
  const [first] = expired;
  const isCurrent = first !== undefined && readDelivery(lane, first.id)?.isCurrent === true;
  return { count: expired.length, waitedMs: isCurrent ? deliveredByMs - first.deliveredAtMs : 0 };
}

/** Leases run on cluster time, while due times and the ids of deliveries follow the wall clock. */
export function measureQueues(
  buckets: readonly LocalBucket[],
  wallMs: number,
  clusterMs: number,
): QueueReport {
  const { found, isTruncated } = findQueues(buckets);
  const { chosen, omitsJobs } = chooseQueues(found);
  const shareLookups = (needsThem: (lane: FoundLane) => boolean): number =>
    Math.ceil(LIMITS.maxQueueMetricLookups / chosen.flatMap(({ lanes }) => lanes).filter(needsThem).length);
  const maxSkipped = shareLookups(({ jobs }) => jobs.ready > 0);
  const maxSkippedRefused = shareLookups(({ hasRefusedJobs }) => hasRefusedJobs);
  const maxLeases = shareLookups(({ jobs }) => jobs.running > 0);
  const queues = chosen.map(({ lanes, ...queue }) => {
    const leases = lanes.map((lane) => measureExpiredLeases(lane, clusterMs, maxLeases));
    // Only workers promote delayed jobs, so an overdue one counts as ready.
    const sinceMs = Math.min(
      ...lanes.flatMap((lane) => [lane.firstDueMs, findFirstReadyMs(lane, maxSkipped)]),
    );
    const refusedMs = Math.min(...lanes.map((lane) => findFirstRefusedMs(lane, maxSkippedRefused)));
    return {
      ...queue,
      expiredLeases: leases.reduce((sum, { count }) => sum + count, 0),
      oldestReadyMs: Math.max(wallMs - sinceMs, ...leases.map(({ waitedMs }) => waitedMs)),
      oldestRefusedMs: Math.max(0, wallMs - refusedMs),
    };
  });
  return { queues, isTruncated: isTruncated || omitsJobs };
}
