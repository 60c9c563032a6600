/**
 * FLUSHDB and FLUSHALL for eventual buckets, and for buckets with different kinds of replication. A flush of an eventual bucket
 * is a version in the cluster map: every node with the map drops all records up to this version, and a replica that was away
 * learns it together with the map. So group 0 decides a flush, and it is the only command on an eventual bucket that needs a
 * majority of the nodes that decide the map.
 */
import { QuoinError } from '../../base/errors.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, OK, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { EventualBuckets } from '../../replication/quorum/eventual-buckets.js';
import { combineReplies } from '../../replication/reply-collector.js';
import type { Request, Route } from '../../replication/request.js';

const CLOCK_BEHIND = ErrorReply.of(
  'CLOCK_DRIFT',
  'the bucket holds records of a node whose clock is too far ahead of the clock of this one; nothing was flushed',
);

export interface FlushParts {
  readonly known: Pick<KnownMap, 'bucketsByName'>;
  readonly eventual: Pick<EventualBuckets, 'fence'>;
  readonly topology: { readonly buckets: { flush(name: string, version: number): Promise<unknown> } };
}

interface FlushRouter {
  getRoutes(bucket: BucketDescription): ReadonlyMap<number, Route>;
  toAll(request: Request): void;
}

/** Handles a flush that concerns more than the logs of its bucket's replication. Returns false for all other requests. */
export function flushAcrossReplications(
  request: Request,
  { eventual, known, topology }: FlushParts,
  router: FlushRouter,
): boolean {
  const { definition, bucket, completion } = request;
  if (definition.name !== 'flushdb' && definition.name !== 'flushall') return false;
  const isAll = definition.name === 'flushall';
  const flushed = [...known.bucketsByName.values()].filter(
    (candidate) => getReplication(candidate).mergesRecords && (isAll || candidate.id === bucket.id),
  );
  // One command in the logs of a replication flushes all its buckets, so one bucket of each replication is enough.
  const logged = new Map<string, BucketDescription>();
  if (isAll)
    for (const candidate of known.bucketsByName.values())
      if (!getReplication(candidate).mergesRecords && router.getRoutes(candidate).size > 0)
        logged.set(candidate.replication, candidate);
  if (flushed.length === 0 && logged.size < 2) return false;
  const version = flushed.length === 0 ? 0 : eventual.fence();
  if (flushed.length > 0 && version === 0) {
    completion.complete(CLOCK_BEHIND);
    return true;
  }
  const parts: Promise<Reply>[] = flushed.map(({ name }) => toReply(topology.buckets.flush(name, version)));
  for (const linearizable of logged.values())
    parts.push(
      new Promise((resolve) => {
        router.toAll({ ...request, bucket: linearizable, completion: { complete: resolve } });
      }),
    );
  void Promise.all(parts).then((replies) => {
    completion.complete(combineReplies(definition, replies, () => OK));
  });
  return true;
}

function toReply(flushing: Promise<unknown>): Promise<Reply> {
  return flushing.then(
    () => OK,
    (error: unknown) =>
      error instanceof QuoinError ? ErrorReply.from(error) : ErrorReply.of('INTERNAL', String(error)),
  );
}
