/**
 * Parses buckets as users write them, in the file and in the bodies of HTTP requests, and builds the list of buckets that a
 * cluster starts with.
 *
 * Invariant: `cluster/bucket-policy.ts` decides whether a bucket is valid, here as in group 0. This file only reports the problem
 * earlier, with the line of the file.
 */
import { formatDatabaseName } from '../base/databases.js';
import { invariant, QuoinError } from '../base/errors.js';
import { buildBucket, isRejection } from '../cluster/bucket-policy.js';
import type { BucketChanges, BucketSpecification } from '../cluster/map.js';
import type { EngineKind } from '../engine/engines.js';
import { findReplication } from '../keyspace/replication-kinds/index.js';
import type { RetentionPolicy } from '../keyspace/types.js';
import { canKeepKeysTogether, holdsReplication, type TopologyName } from '../topology/names.js';
import { type ConfigIssue, joinIssues, keyAndMessage, toIssues } from './issues.js';
import {
  type BucketChangesDocument,
  type BucketDocument,
  bucketChangesSchema,
  bucketSchema,
} from './schema.js';
import { DEFAULT_BUCKETS, FIRST_BUCKETS, STANDING_BUCKETS } from './types.js';
import { unsupportedInBucket } from './unsupported.js';

type Keys = BucketSpecification['keys'];

/** Bucket settings that cannot be changed while the bucket holds data. */
const FIXED: readonly string[] = ['name', 'replication', 'engine', 'keys'];

/** Parses a bucket. Throws WRONG_ARGUMENTS for invalid input and NOT_SUPPORTED for features that this version lacks. */
export function parseBucket(value: unknown): BucketSpecification {
  const parsed = bucketSchema.safeParse(value, { jitless: true });
  if (!parsed.success) throw wrong(toIssues(parsed.error, bucketSchema, value));
  const unsupported = unsupportedInBucket(parsed.data);
  if (unsupported.length > 0)
    throw new QuoinError('NOT_SUPPORTED', joinIssues(unsupported.map(keyAndMessage)));
  return withDefaultKeys(parsed.data, usualKeys(parsed.data));
}

/** Parses changes of a bucket. Throws WRONG_ARGUMENTS for invalid input and BUCKET_UNCHANGEABLE for keys that cannot be changed. */
export function parseBucketChanges(value: unknown): BucketChanges {
  const keys = typeof value === 'object' && value !== null ? Object.keys(value) : [];
  const fixed = keys.find((key) => FIXED.includes(key));
  if (fixed !== undefined)
    throw new QuoinError('BUCKET_UNCHANGEABLE', `${fixed} of a bucket cannot be changed while data is in it`);
  const parsed = bucketChangesSchema.safeParse(value);
  if (!parsed.success) throw wrong(toIssues(parsed.error, bucketChangesSchema, value));
  if (keys.length === 0) throw new QuoinError('WRONG_ARGUMENTS', 'nothing to change was given, such as ttl');
  return changesFrom(parsed.data);
}

/**
 * Returns the buckets of the first cluster map: first those that every cluster has, which the file may override, then the other
 * buckets of the file. `engine` is the engine of the buckets that the file does not describe. With `databases`, that many
 * numbered databases replace the built-in buckets, and have the policy of `default` unless the file describes them.
 */
export function initialBuckets(
  documents: readonly BucketDocument[],
  engine: EngineKind,
  topology: TopologyName,
  databases?: number,
): BucketSpecification[] {
  const databaseNames = Array.from({ length: databases ?? 1 }, (_, index) => formatDatabaseName(index));
  const builtIn = databases === undefined ? [...FIRST_BUCKETS, ...STANDING_BUCKETS] : [];
  const chooseKeys = (bucket: BucketDocument): Keys => {
    if (!canKeepKeysTogether(topology)) return 'spread';
    // An entry that only changes the settings of a built-in bucket leaves its keys where they are.
    const own = builtIn.find(
      ({ name, replication }) => name === bucket.name && replication === bucket.replication,
    );
    return own === undefined ? usualKeys(bucket) : own.keys;
  };
  const described = documents.map((bucket) => withDefaultKeys(bucket, chooseKeys(bucket))).map(withAcks);
  const inFile = ({ name }: { readonly name: string }): BucketSpecification | undefined =>
    described.find((bucket) => bucket.name === name);
  const first = FIRST_BUCKETS.map((bucket) => {
    const ofTopology = bucket.name === 'default' ? DEFAULT_BUCKETS[topology] : undefined;
    return inFile(bucket) ?? { ...(ofTopology ?? bucket), engine };
  });
  if (databases !== undefined)
    return [
      ...databaseNames.map((name) => inFile({ name }) ?? { ...first[0]!, name }),
      ...described.filter(({ name }) => !databaseNames.includes(name)),
    ];
  const standing = STANDING_BUCKETS.flatMap((bucket): BucketSpecification[] => {
    const own = inFile(bucket);
    if (own === undefined) return [{ ...bucket, engine }];
    // A bucket with this name and another replication is the user's own, and replaces the standard one.
    return own.replication === bucket.replication ? [{ ...bucket, ...own }] : [];
  });
  const names = new Set([...first, ...standing].map(({ name }) => name));
  const all = [...first, ...described.filter(({ name }) => !names.has(name)), ...standing];
  return all.filter(({ replication }) => holdsReplication(topology, replication));
}

/**
 * A bucket from the file waits for one replica unless it sets `acks`. Only a `default` bucket that no file describes derives
 * `acks` from the shards.
 */
function withAcks(bucket: BucketSpecification): BucketSpecification {
  return bucket.replication === 'primary' ? { ...bucket, primary: bucket.primary ?? { acks: 1 } } : bucket;
}

/** Commands and transactions are atomic over any keys, wherever the replication has transactions. */
function usualKeys({ replication }: BucketDocument): Keys {
  return findReplication(replication)?.linearizable === true ? 'together' : 'spread';
}

function withDefaultKeys(bucket: BucketDocument, keys: Keys): BucketSpecification {
  if (bucket.keys !== undefined) return specificationFrom(bucket);
  return { ...specificationFrom({ ...bucket, keys }), acceptsAnyKeys: true };
}

/** Checks the rules between the keys of a bucket, and between buckets. `groupSize` is the largest possible size of a group. */
export function checkBucketRules(documents: readonly BucketDocument[], groupSize: number): ConfigIssue[] {
  const issues: ConfigIssue[] = [];
  documents.forEach((bucket, index) => {
    const earlier = documents.findIndex((other) => other.name === bucket.name);
    if (earlier !== index)
      issues.push({
        path: ['buckets', index, 'name'],
        message: `a bucket ${bucket.name} is listed twice`,
      });
    const outcome = buildBucket(index, specificationFrom(bucket), groupSize);
    if (!isRejection(outcome)) return;
    const { key, message } = outcome;
    issues.push(
      key === undefined
        ? { path: ['buckets', index], message }
        : { path: ['buckets', index, key], message: message.slice(key.length + 1) },
    );
  });
  return issues;
}

function wrong(issues: readonly ConfigIssue[]): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', joinIssues(issues.map(keyAndMessage)));
}

function specificationFrom(bucket: BucketDocument): BucketSpecification {
  const { name, engine, keys, ttl: ttlMs, history, acks } = bucket;
  const replication = findReplication(bucket.replication)?.name;
  invariant(replication !== undefined, 'a bucket has a replication that this version lacks');
  const retention = retentionFrom(bucket);
  const quorum = quorumChangesFrom(bucket);
  return {
    name,
    replication,
    engine,
    ttlMs,
    ...(keys === 'together' ? { keys } : {}),
    ...(retention === undefined ? {} : { retention }),
    ...(history === undefined ? {} : { historyBytes: history }),
    // Settings of another replication are kept here, so that `cluster/bucket-policy.ts` can reject them by name.
    ...(Object.keys(quorum).length === 0 ? {} : { quorum }),
    ...(acks === undefined ? {} : { primary: { acks } }),
  };
}

function retentionFrom({ maxIdle, maxMemory, eviction }: BucketDocument): RetentionPolicy | undefined {
  if (maxIdle === undefined && maxMemory === undefined && eviction === undefined) return undefined;
  return { maxIdleMs: maxIdle ?? 0, maxMemoryBytes: maxMemory ?? 0, eviction: eviction ?? 'noeviction' };
}

type QuorumChanges = Pick<
  BucketChanges,
  'n' | 'r' | 'w' | 'readRepair' | 'hintedHandoff' | 'antiEntropy' | 'firstFound' | 'durable'
>;

function quorumChangesFrom(document: BucketChangesDocument): QuorumChanges {
  const { n, r, w, readRepair, hintedHandoff, antiEntropy, firstFound, durable } = document;
  return {
    ...(n === undefined ? {} : { n }),
    ...(r === undefined ? {} : { r }),
    ...(w === undefined ? {} : { w }),
    ...(readRepair === undefined ? {} : { readRepair }),
    ...(hintedHandoff === undefined ? {} : { hintedHandoff }),
    ...(antiEntropy === undefined ? {} : { antiEntropy }),
    ...(firstFound === undefined ? {} : { firstFound }),
    ...(durable === undefined ? {} : { durable }),
  };
}

function changesFrom(document: BucketChangesDocument): BucketChanges {
  const { ttl, maxIdle, maxMemory, eviction, history, acks } = document;
  return {
    ...(ttl === undefined ? {} : { ttlMs: ttl }),
    ...(maxIdle === undefined ? {} : { maxIdleMs: maxIdle }),
    ...(maxMemory === undefined ? {} : { maxMemoryBytes: maxMemory }),
    ...(eviction === undefined ? {} : { eviction }),
    ...(history === undefined ? {} : { historyBytes: history }),
    ...quorumChangesFrom(document),
    ...(acks === undefined ? {} : { acks }),
  };
}
