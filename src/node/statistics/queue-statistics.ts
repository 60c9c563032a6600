/**
 * Counts the jobs of the queues in this node's replicas (`client/queues/job-store.ts` describes their keys). It reads the state
 * machines directly, so a scrape needs no right to keys, waits for no peer, and is not counted as a request.
 *
 * Invariant: one call makes a bounded number of look-ups, whatever the buckets hold.
 */
import { MAX_JOB_LEASE_MS, WORKER_GROUP } from '../../base/job-record.js';
import { toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { registeredCommand } from '../../commands/registry.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { DataReplica } from '../../replication/log/replica/data-replica.js';
import { SortedSet } from '../../types/sorted-set.js';
import { Stream } from '../../types/stream/stream.js';
import type { PendingEntry } from '../../types/stream/stream-group.js';
import { getIdMs, MAX_ID, type StreamId } from '../../types/stream/stream-id.js';

const EXISTS = registeredCommand('exists');
const GETRANGE = registeredCommand('getrange');
const GROUP = Buffer.from(WORKER_GROUP);
const QUEUE_KEYS = toKeyRange({ prefix: Buffer.from('queue:') });
const QUEUE_KEY = /^queue:([\w.-]{1,64}):/;
/** The ticket and the mark of a refusal follow the value in a job's record, so a large job need not be read whole. */
const RECORD_END = [Buffer.from('-128'), Buffer.from('-1')];
const REFUSED_END = '"isRefused":true}';

export interface QueueStatistics {
  readonly bucket: string;
  readonly queue: string;
  readonly jobs: Readonly<Record<'ready' | 'running' | 'delayed' | 'dead', number>>;
  /** For how long the oldest job that may start has waited, or 0 if there is none. */
  readonly oldestReadyMs: number;
  /** For how long no worker has accepted the oldest job that misses their schema, or 0 if there is none. */
  readonly oldestRefusedMs: number;
}

export interface QueueReport {
  readonly queues: readonly QueueStatistics[];
  /** Whether a limit has ended the search for queues. */
  readonly isTruncated: boolean;
}

export interface LocalBucket {
  readonly bucket: BucketDescription;
  readonly machine: DataReplica['machine'];
}

interface FoundQueue extends LocalBucket {
  readonly name: string;
  readonly jobs: QueueStatistics['jobs'];
  readonly lastDeliveredId: StreamId;
  readonly firstPending: PendingEntry | undefined;
  readonly firstDueMs: number;
  readonly hasRefusedJobs: boolean;
}

const toKey = (name: string, part: string): Buffer => Buffer.from(`queue:${name}:${part}`);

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

function findQueue(local: LocalBucket, name: string): FoundQueue | undefined {
  return probe(local, (keyspace) => {
    const stream = Stream.find(keyspace, toKey(name, 'ready'));
    // A queue's first job creates one of its two streams.
    if ((stream ?? Stream.find(keyspace, toKey(name, 'wake'))) === undefined) return undefined;
    const group = stream?.group(GROUP);
    const running = group?.pendingCount() ?? 0;
    const delayed = SortedSet.find(keyspace, toKey(name, 'delayed'));
    const dead = SortedSet.find(keyspace, toKey(name, 'dead'))?.size ?? 0;
    return {
      ...local,
      name,
      jobs: {
        ready: Math.max(0, (stream?.length ?? 0) - running),
        running,
        delayed: delayed?.size ?? 0,
        dead,
      },
      lastDeliveredId: group?.lastId ?? 0n,
      firstPending: group?.pendingRange(0n, MAX_ID, 1)[0],
      firstDueMs: delayed?.members(delayed.spanOfRanks(0, 0))[0]?.score ?? Number.POSITIVE_INFINITY,
      hasRefusedJobs: keyspace.find(toKey(name, 'refused')) !== undefined,
    };
  });
}

/** Each look-up skips all further keys with the name that it has found. Other programs' keys in one bucket hide no queue of another. */
function findQueues(buckets: readonly LocalBucket[]): { found: FoundQueue[]; isTruncated: boolean } {
  const found: FoundQueue[] = [];
  const searches = buckets.map((local) => ({ local, from: 'queue:' }));
  // The loop also visits the searches that it appends.
  for (const { local, from } of searches) {
    const key = probe(local, (keyspace) => findNextKey(keyspace, from));
    if (key === undefined) continue;
    const name = QUEUE_KEY.exec(key)?.[1];
    const queue = name === undefined ? undefined : findQueue(local, name);
    const isFull = queue !== undefined && found.length === LIMITS.maxQueuesInMetrics;
    if (isFull || searches.length === buckets.length + LIMITS.maxQueueMetricLookups)
      return { found, isTruncated: true };
    if (queue !== undefined) found.push(queue);
    // `;` follows `:`.
    const nameEnd = key.indexOf(':', QUEUE_KEYS.from.length);
    searches.push({ local, from: nameEnd < 0 ? `${key}\0` : `${key.slice(0, nameEnd)};` });
  }
  return { found, isTruncated: false };
}

/** Returns empty text if the key holds no string. */
function readRecordEnd({ name, machine, bucket }: FoundQueue, id: string): string {
  const end = machine.read(GETRANGE, bucket.id, [toKey(name, `job:${id}`), ...RECORD_END], machine.logTimeMs);
  return Buffer.isBuffer(end) ? end.toString() : '';
}

/** Reads the first delivery from an id on. That of a deleted or replaced job stays until a worker reaches it, but is not current. */
function readDelivery(queue: FoundQueue, fromId: StreamId): { id: StreamId; isCurrent: boolean } | undefined {
  const { name } = queue;
  const entry = probe(
    queue,
    (keyspace) => Stream.find(keyspace, toKey(name, 'ready'))?.range(fromId, MAX_ID, 1)[0],
  );
  if (entry === undefined) return undefined;
  const [, id = '', , ticket = ''] = entry.fields.map((field) =>
    field.toString('utf8', 0, LIMITS.maxJobIdBytes),
  );
  return { id: entry.id, isCurrent: readRecordEnd(queue, id).includes(`"ticket":"${ticket}"`) };
}

/** After `maxSkipped` deliveries that are not current, the next one counts. */
function findFirstReadyMs(queue: FoundQueue, maxSkipped: number): number {
  let afterId = queue.lastDeliveredId;
  for (let skipped = 0; queue.jobs.ready > 0 && afterId < MAX_ID; skipped++) {
    const delivery = readDelivery(queue, afterId + 1n);
    if (delivery === undefined) break;
    if (skipped >= maxSkipped || delivery.isCurrent) return Number(getIdMs(delivery.id));
    afterId = delivery.id;
  }
  return Number.POSITIVE_INFINITY;
}

/** An id stays in the set for a while after a worker has accepted its job. After `maxSkipped` of those, the next one counts. */
function findFirstRefusedMs(queue: FoundQueue, maxSkipped: number): number {
  for (let skipped = 0; queue.hasRefusedJobs; skipped++) {
    const first = probe(queue, (keyspace) => {
      const refused = SortedSet.find(keyspace, toKey(queue.name, 'refused'));
      return refused?.members(refused.spanOfRanks(skipped, skipped))[0];
    });
    if (first === undefined) break;
    const id = first.member.toString('utf8', 0, LIMITS.maxJobIdBytes);
    if (skipped >= maxSkipped || readRecordEnd(queue, id).endsWith(REFUSED_END)) return first.score;
  }
  return Number.POSITIVE_INFINITY;
}

/** A node does not know the workers' lease, so the first running job counts as waiting only when the longest one has ended. */
function measureAbandonedMs(queue: FoundQueue, clusterMs: number): number {
  const { firstPending } = queue;
  if (firstPending === undefined) return 0;
  const waitedMs = clusterMs - firstPending.deliveredAtMs - MAX_JOB_LEASE_MS;
  return waitedMs > 0 && readDelivery(queue, firstPending.id)?.isCurrent === true ? waitedMs : 0;
}

/** Leases run on cluster time, while due times and the ids of deliveries follow the wall clock. */
export function measureQueues(
  buckets: readonly LocalBucket[],
  wallMs: number,
  clusterMs: number,
): QueueReport {
  const { found, isTruncated } = findQueues(buckets);
  const maxSkipped = LIMITS.maxQueueMetricLookups / found.filter(({ jobs }) => jobs.ready > 0).length;
  const maxSkippedRefused =
    LIMITS.maxQueueMetricLookups / found.filter(({ hasRefusedJobs }) => hasRefusedJobs).length;
  const queues = found.map((queue) => {
    const { bucket, name, jobs, firstDueMs } = queue;
    // Only workers promote delayed jobs, so an overdue one counts as ready.
    const sinceMs = Math.min(firstDueMs, findFirstReadyMs(queue, maxSkipped));
    return {
      bucket: bucket.name,
      queue: name,
      jobs,
      oldestReadyMs: Math.max(wallMs - sinceMs, measureAbandonedMs(queue, clusterMs)),
      oldestRefusedMs: Math.max(0, wallMs - findFirstRefusedMs(queue, maxSkippedRefused)),
    };
  });
  return { queues, isTruncated };
}
