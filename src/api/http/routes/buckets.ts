/** Buckets: list, describe, create, change, drop. `quoin bucket` uses these routes. */
import { QuoinError } from '../../../base/errors.js';
import { placesOf } from '../../../base/key-places.js';
import {
  formatDuration,
  formatSize,
  parseBucket,
  parseBucketChanges,
  parseWantedBucket,
} from '../../../server/configuration/index.js';
import { ensureBucket } from '../../../server/ensure-bucket.js';
import { replicationOf } from '../../../store/replication/index.js';
import type { BucketDescription, QuorumPolicy, RetentionPolicy } from '../../../store/types.js';
import { ANY_USER } from '../../access/needs.js';
import { requireBucket } from '../../operations/gateway.js';
import { jsonObject } from '../json.js';
import { json, jsonAnswer, type Route } from '../route.js';
import { about, COUNT, listOf, named, objectOf } from '../schemas.js';

type Json = Readonly<Record<string, unknown>>;

/** A bucket in JSON. Times and sizes appear twice: as text with a unit, and as numbers whose names have the unit. */
export function bucketJson(bucket: BucketDescription): Json {
  const { id, name, replication, engine, slot, ttlMs, retention, historyBytes, quorum, primary } = bucket;
  return {
    id,
    name,
    replication,
    linearizable: replicationOf(bucket).linearizable,
    // Tells clients that a write retried with the same session, sequence and version is applied only once.
    recognizesRepeats: true,
    engine,
    keys: placesOf(bucket).areTogether ? 'together' : 'spread',
    ...(slot === undefined ? {} : { slot }),
    ...(quorum === undefined ? {} : quorumJson(quorum)),
    ...(primary === undefined ? {} : { acks: primary.acks }),
    ttl: formatDuration(ttlMs),
    ttlMs,
    ...(retention === undefined ? {} : retentionJson(retention)),
    ...(historyBytes === undefined ? {} : { history: formatSize(historyBytes), historyBytes }),
  };
}

/** Converts a quorum policy to JSON, without `flushedThrough`, which is internal to the map. */
function quorumJson(policy: QuorumPolicy): Json {
  const { n, r, w, readRepair, hintedHandoff, antiEntropy, firstFound = false, durable = false } = policy;
  return { n, r, w, readRepair, hintedHandoff, antiEntropy, firstFound, durable };
}

function retentionJson({ maxIdleMs, maxMemoryBytes, eviction }: RetentionPolicy): Json {
  return {
    maxIdle: formatDuration(maxIdleMs),
    maxIdleMs,
    maxMemory: formatSize(maxMemoryBytes),
    maxMemoryBytes,
    eviction,
  };
}

export const listBuckets: Route = {
  method: 'GET',
  path: '/v1/buckets',
  needs: ANY_USER,
  tag: 'Buckets',
  summary: 'List buckets',
  answers: {
    200: jsonAnswer(
      'All buckets.',
      objectOf({
        buckets: listOf(named('Bucket')),
        nextId: about(COUNT, 'The id of the next bucket that is created.'),
      }),
    ),
  },
  handle({ gateway }) {
    const { buckets = [], nextBucketId = 0 } = gateway.node.status.map() ?? {};
    return { buckets: buckets.map(bucketJson), nextId: nextBucketId };
  },
};

export const createBucket: Route = {
  method: 'POST',
  path: '/v1/buckets',
  needs: 'quoin.bucket|create',
  tag: 'Buckets',
  summary: 'Create a bucket',
  body: json(named('NewBucket')),
  answers: { 201: jsonAnswer('Created.', named('Bucket')) },
  async handle({ gateway, body, reply }) {
    const bucket = await gateway.node.admin.buckets.create(parseBucket(jsonObject(body)));
    return reply.code(201).header('location', `/v1/buckets/${bucket.name}`).send(bucketJson(bucket));
  },
};

export const putBucket: Route = {
  method: 'PUT',
  path: '/v1/buckets/:name',
  needs: 'quoin.bucket|create',
  tag: 'Buckets',
  summary: 'Create a bucket unless it exists with the same policy',
  body: json(named('NewBucket')),
  answers: {
    200: jsonAnswer('The bucket exists with this policy.', named('Bucket')),
    201: jsonAnswer('Created.', named('Bucket')),
  },
  async handle({ gateway, path, body, reply }) {
    const wanted = parseWantedBucket({ name: path.name, ...jsonObject(body) });
    if (wanted.name !== path.name)
      throw new QuoinError('WRONG_ARGUMENTS', `name: '${wanted.name}' differs from the name in the path`);
    const { bucket, isNew } = await ensureBucket(gateway.node, wanted);
    return reply.code(isNew ? 201 : 200).send(bucketJson(bucket));
  },
};

export const getBucket: Route = {
  method: 'GET',
  path: '/v1/buckets/:name',
  needs: ANY_USER,
  tag: 'Buckets',
  summary: 'Describe a bucket',
  answers: { 200: jsonAnswer('The bucket.', named('Bucket')) },
  handle: ({ gateway, path }) => bucketJson(requireBucket(gateway, path.name)),
};

export const updateBucket: Route = {
  method: 'PATCH',
  path: '/v1/buckets/:name',
  needs: 'quoin.bucket|update',
  tag: 'Buckets',
  summary: 'Update the mutable settings of a bucket',
  body: json(named('BucketChanges')),
  answers: { 200: jsonAnswer('The updated bucket.', named('Bucket')) },
  checkHead: ({ gateway, path }) => {
    requireBucket(gateway, path.name);
  },
  async handle({ gateway, path, body }) {
    const changes = parseBucketChanges(jsonObject(body));
    const bucket = requireBucket(gateway, path.name);
    return bucketJson(await gateway.node.admin.buckets.update(bucket.name, changes));
  },
};

export const dropBucket: Route = {
  method: 'DELETE',
  path: '/v1/buckets/:name',
  needs: 'quoin.bucket|drop',
  tag: 'Buckets',
  summary: 'Drop a bucket with its data',
  answers: { 204: { description: 'Dropped.' } },
  async handle({ gateway, path, reply }) {
    const bucket = requireBucket(gateway, path.name);
    await gateway.node.admin.buckets.drop(bucket.name);
    return reply.code(204).send();
  },
};
