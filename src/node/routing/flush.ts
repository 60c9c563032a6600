/**
 * FLUSHDB and FLUSHALL for eventual buckets, and for buckets with different kinds of replication. A flush of an eventual bucket
 * is a version in the cluster map: every node with the map drops all records up to this version, and a replica that was away
 * learns it together with the map. So group 0 decides a flush, and it is the only command on an eventual bucket that needs a
 * majority of the nodes that decide the map.
 *
 * A node that was down or cut off learns of new buckets only while its FLUSHALL runs, so it replies when it knows of no further one.
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, OK, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { EventualBuckets } from '../../replication/quorum/eventual-buckets.js';
import { combineReplies } from '../../replication/reply-collector.js';
import { MAP_NOT_STORED, type Request, type Route } from '../../replication/request.js';

const CLOCK_BEHIND = ErrorReply.of(
  'CLOCK_DRIFT',
  'the bucket holds records of a node whose clock is too far ahead of the clock of this one; nothing was flushed',
);

export interface FlushParts {
  readonly conditions: Pick<ConditionWaiter, 'until'>;
  readonly known: Pick<KnownMap, 'bucketsByName' | 'epoch' | 'latestEpoch'>;
  readonly eventual: Pick<EventualBuckets, 'fence'>;
  readonly topology: { readonly buckets: { flush(name: string, version: number): Promise<unknown> } };
}

interface FlushRouter {
  getRoutes(bucket: BucketDescription): ReadonlyMap<number, Route>;
  toAll(request: Request): void;
}

const isEventual = (bucket: BucketDescription): boolean => getReplication(bucket).mergesRecords;

/** Handles a flush that concerns more than the logs of its bucket's replication. Returns false for all other requests. */
export function flushAcrossReplications(request: Request, parts: FlushParts, router: FlushRouter): boolean {
  const { definition, bucket, completion } = request;
  let flushing: Promise<Reply[]>;
  if (definition.name === 'flushdb' && isEventual(bucket))
    flushing = flushBuckets([bucket], request, parts, router);
  else if (definition.name === 'flushall' && findTargets(parts, router).size > 0)
    flushing = flushAll(request, parts, router);
  else return false;
  void flushing.then((replies) => completion.complete(combineReplies(definition, replies, () => OK)));
  return true;
}

/**
 * Returns each eventual bucket by its id. One command in the logs of a replication flushes all its buckets, so the oldest one, which
 * is the least likely to be dropped, stands for them.
 */
function findTargets(
  { known }: FlushParts,
  router: FlushRouter,
  dropped?: ReadonlySet<number>,
): Map<number | string, BucketDescription> {
  const buckets = [...known.bucketsByName.values()].filter(({ id }) => dropped?.has(id) !== true);
  // Eventual buckets come first, since the reply is the first error, and theirs names a missing majority.
  const targets = new Map<number | string, BucketDescription>(
    buckets.filter(isEventual).map((bucket) => [bucket.id, bucket]),
  );
  for (const bucket of buckets)
    if (!isEventual(bucket) && !targets.has(bucket.replication) && router.getRoutes(bucket).size > 0)
      targets.set(bucket.replication, bucket);
  return targets;
}

async function flushAll(request: Request, parts: FlushParts, router: FlushRouter): Promise<Reply[]> {
  const { conditions, known } = parts;
  const flushed = new Set<number | string>();
  const dropped = new Set<number>();
  const replies: Reply[] = [];
  for (;;) {
    const targets = [...findTargets(parts, router, dropped)].filter(([key]) => !flushed.has(key));
    if (targets.length === 0) return replies;
    const buckets = targets.map(([, bucket]) => bucket);
    const outcomes = await flushBuckets(buckets, request, parts, router);
    const { latestEpoch } = known;
    const hasMap = await conditions.until(() => known.epoch >= latestEpoch, LIMITS.requestTimeoutMs);
    for (const [position, reply] of outcomes.entries()) {
      const [key, { id, name }] = targets[position]!;
      // A drop has other errors too, if only some groups know of it, or another bucket has taken the name.
      const isGone = known.bucketsByName.get(name)?.id !== id;
      if (reply instanceof ErrorReply && (isGone || reply.code === 'UNKNOWN_BUCKET')) dropped.add(id);
      else {
        flushed.add(key);
        replies.push(reply);
      }
    }
    if (replies.some((reply) => reply instanceof ErrorReply)) return replies;
    if (!hasMap) return [...replies, MAP_NOT_STORED];
  }
}

function flushBuckets(
  buckets: readonly BucketDescription[],
  request: Request,
  { eventual, topology }: FlushParts,
  router: FlushRouter,
): Promise<Reply[]> {
  const version = buckets.some(isEventual) ? eventual.fence() : undefined;
  if (version === 0) return Promise.resolve([CLOCK_BEHIND]);
  return Promise.all(
    buckets.map((bucket) =>
      version !== undefined && isEventual(bucket)
        ? toReply(topology.buckets.flush(bucket.name, version))
        : new Promise<Reply>((complete) => router.toAll({ ...request, bucket, completion: { complete } })),
    ),
  );
}

function toReply(flushing: Promise<unknown>): Promise<Reply> {
  return flushing.then(
    () => OK,
    (error: unknown) =>
      error instanceof QuoinError ? ErrorReply.from(error) : ErrorReply.of('INTERNAL', String(error)),
  );
}
