/** Buckets: list, describe, create, change, drop. `quoin bucket` uses these routes. */
import { QuoinError } from '../../../base/errors.js';
import { getKeyMapping } from '../../../base/key-mapping.js';
import { formatDuration, formatSize, parseBucket, parseBucketChanges } from '../../../config/index.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import type {
  BucketDescription,
  BucketSpecification,
  QuorumPolicy,
  RetentionPolicy,
} from '../../../keyspace/types.js';
import { ensureBucket } from '../../../node/ensure-bucket.js';
import { canKeepKeysTogether } from '../../../topology/names.js';
import { checkRights } from '../../auth/access-control.js';
import { ANY_USER } from '../../auth/requirements.js';
import { requireBucket } from '../../operations/gateway.js';
import { getCaller } from '../guard.js';
import { jsonObject } from '../json.js';
import { type HttpRoute, json, jsonResponse } from '../route.js';
import { arraySchema, COUNT_SCHEMA, objectSchema, schemaRef, withDescription } from '../schemas.js';

type Json = Readonly<Record<string, unknown>>;

/** A bucket in JSON. Times and sizes appear twice: as text with a unit, and as numbers whose names have the unit. */
export function bucketJson(bucket: BucketDescription): Json {
  const { id, name, replication, engine, slot, ttlMs, retention, historyBytes, quorum, primary } = bucket;
  return {
    id,
    name,
    replication,
    linearizable: getReplication(bucket).linearizable,
    // Tells clients that a write retried with the same session, sequence and version is applied only once.
    recognizesRepeats: true,
    engine,
    keys: getKeyMapping(bucket).areTogether ? 'together' : 'spread',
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

export const listBuckets: HttpRoute = {
  method: 'GET',
  path: '/v1/buckets',
  needs: ANY_USER,
  tag: 'Buckets',
  summary: 'List buckets',
  responses: {
    200: jsonResponse(
      'All buckets.',
      objectSchema({
        buckets: arraySchema(schemaRef('Bucket')),
        nextId: withDescription(COUNT_SCHEMA, 'The id of the next bucket that is created.'),
      }),
    ),
  },
  handle({ gateway }) {
    const { buckets = [], nextBucketId = 0 } = gateway.node.status.map() ?? {};
    return { buckets: buckets.map(bucketJson), nextId: nextBucketId };
  },
};

export const createBucket: HttpRoute = {
  method: 'POST',
  path: '/v1/buckets',
  needs: 'quoin.bucket|create',
  tag: 'Buckets',
  summary: 'Create a bucket',
  body: json(schemaRef('NewBucket')),
  responses: { 201: jsonResponse('Created.', schemaRef('Bucket')) },
  async handle({ gateway, body, reply }) {
    const bucket = await gateway.node.admin.buckets.create(parseBucket(jsonObject(body)));
    return reply.code(201).header('location', `/v1/buckets/${bucket.name}`).send(bucketJson(bucket));
  },
};

function parseNamedBucket(name: string | undefined, body: object): BucketSpecification {
  const wanted = parseBucket({ name, ...body });
  if (wanted.name === name) return wanted;
  throw new QuoinError('WRONG_ARGUMENTS', `name: '${wanted.name}' differs from the name in the path`);
}

export const putBucket: HttpRoute = {
  method: 'PUT',
  path: '/v1/buckets/:name',
  needs: 'quoin.bucket|create',
  tag: 'Buckets',
  summary: 'Create a bucket unless it exists with the same policy',
  body: json(schemaRef('NewBucket')),
  responses: {
    200: jsonResponse('The bucket exists with this policy.', schemaRef('Bucket')),
    201: jsonResponse('Created.', schemaRef('Bucket')),
  },
  async handle({ gateway, path, body, reply }) {
    const wanted = parseNamedBucket(path.name, jsonObject(body));
    const { bucket, isNew } = await ensureBucket(gateway.node, wanted);
    return reply.code(isNew ? 201 : 200).send(bucketJson(bucket));
  },
};

export const applyBucketEntry: HttpRoute = {
  method: 'PUT',
  path: '/v1/buckets/:name/entry',
  needs: 'quoin.bucket|create',
  tag: 'Buckets',
  summary: "Apply an entry of an application's buckets, unless it has been applied before",
  body: json(schemaRef('NewBucket')),
  responses: { 204: { description: 'The entry has been applied, now or earlier.' } },
  async handle({ gateway, path, body, request, reply }) {
    const wanted = parseNamedBucket(path.name, jsonObject(body));
    const checkUpdate = (): void =>
      checkRights(gateway.access, getCaller(request), { right: 'quoin.bucket|update', bucket: wanted.name });
    await gateway.node.admin.buckets.apply(wanted, checkUpdate).catch((error: unknown) => {
      // The fault lies with the caller's configuration, not with this node's.
      if (!(error instanceof QuoinError) || error.code !== 'CONFIG_INVALID') throw error;
      throw new QuoinError('BUCKET_EXISTS', error.message, { remedy: error.remedy });
    });
    return reply.code(204).send();
  },
};

export const getBucket: HttpRoute = {
  method: 'GET',
  path: '/v1/buckets/:name',
  needs: ANY_USER,
  tag: 'Buckets',
  summary: 'Describe a bucket',
  responses: {
    200: {
      ...jsonResponse('The bucket.', schemaRef('Bucket')),
      headers: { 'Quoin-Time': 'The cluster time in milliseconds, by which sessions expire.' },
    },
  },
  handle({ gateway, path, reply }) {
    const bucket = requireBucket(gateway, path.name);
    const { topology, status } = gateway.node;
    return reply
      .header('quoin-time', status.clusterTimeMs())
      .send({ ...bucketJson(bucket), ...(canKeepKeysTogether(topology) ? {} : { alwaysSpread: true }) });
  },
};

export const updateBucket: HttpRoute = {
  method: 'PATCH',
  path: '/v1/buckets/:name',
  needs: 'quoin.bucket|update',
  tag: 'Buckets',
  summary: 'Update the mutable settings of a bucket',
  body: json(schemaRef('BucketChanges')),
  responses: { 200: jsonResponse('The updated bucket.', schemaRef('Bucket')) },
  checkHeaders: ({ gateway, path }) => {
    requireBucket(gateway, path.name);
  },
  async handle({ gateway, path, body }) {
    const changes = parseBucketChanges(jsonObject(body));
    const bucket = requireBucket(gateway, path.name);
    return bucketJson(await gateway.node.admin.buckets.update(bucket.name, changes));
  },
};

export const dropBucket: HttpRoute = {
  method: 'DELETE',
  path: '/v1/buckets/:name',
  needs: 'quoin.bucket|drop',
  tag: 'Buckets',
  summary: 'Drop a bucket with its data',
  responses: { 204: { description: 'Dropped.' } },
  async handle({ gateway, path, reply }) {
    const bucket = requireBucket(gateway, path.name);
    await gateway.node.admin.buckets.drop(bucket.name);
    return reply.code(204).send();
  },
};
