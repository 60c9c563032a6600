/**
 * Idempotent creation of a bucket, for applications whose instances all create the buckets that they need.
 *
 * Invariant: an existing bucket is never changed. Otherwise two versions of an application would undo each other's policies during
 * a rolling deploy, and those of an operator.
 */
import { QuoinError } from '../base/errors.js';
import type { BucketSpecification } from '../cluster/map.js';
import { formatDuration, formatSize } from '../config/units.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { NodeServer } from './types.js';

type Properties = Readonly<Record<string, string | number | boolean | undefined>>;

/**
 * Returns the properties under the names of the configuration file, with defaults. The counts n, r and w have none,
 * because they follow the cluster's size. Neither has `keys` where any kind is accepted.
 */
function listProperties(bucket: BucketSpecification): Properties {
  const {
    replication,
    engine,
    keys = 'spread',
    ttlMs,
    historyBytes = 0,
    retention,
    quorum,
    primary,
  } = bucket;
  return {
    replication,
    engine,
    keys: bucket.acceptsAnyKeys === true ? undefined : keys,
    ttl: formatDuration(ttlMs),
    maxIdle: formatDuration(retention?.maxIdleMs ?? 0),
    maxMemory: formatSize(retention?.maxMemoryBytes ?? 0),
    eviction: retention?.eviction ?? 'noeviction',
    history: formatSize(historyBytes),
    acks: primary?.acks ?? 1,
    n: quorum?.n,
    r: quorum?.chosenR ?? quorum?.r,
    w: quorum?.chosenW ?? quorum?.w,
    readRepair: quorum?.readRepair ?? true,
    hintedHandoff: quorum?.hintedHandoff ?? true,
    antiEntropy: quorum?.antiEntropy ?? true,
    firstFound: quorum?.firstFound ?? false,
    durable: quorum?.durable ?? false,
  };
}

/** Throws BUCKET_EXISTS, naming each property that differs. */
function checkSamePolicy(existing: BucketDescription, wanted: BucketSpecification): void {
  const actual = listProperties({ ...existing, keys: existing.slot === undefined ? 'spread' : 'together' });
  const differences = Object.entries(listProperties(wanted))
    .filter(([name, value]) => value !== undefined && value !== actual[name])
    .map(([name, value]) => `${name} is ${actual[name] ?? 'not set'}, not ${value}`);
  if (differences.length === 0) return;
  throw new QuoinError(
    'BUCKET_EXISTS',
    `bucket '${existing.name}' exists with another policy: ${differences.join('; ')}`,
    {
      remedy: 'Request the policy that it has, change it with `quoin bucket update`, or choose another name.',
    },
  );
}

/** Creates the bucket unless it exists with the same policy. */
export async function ensureBucket(
  node: {
    readonly data: Pick<NodeServer['data'], 'bucketByName'>;
    readonly admin: { readonly buckets: Pick<NodeServer['admin']['buckets'], 'create'> };
  },
  wanted: BucketSpecification,
): Promise<{ readonly bucket: BucketDescription; readonly isNew: boolean }> {
  let bucket = node.data.bucketByName(wanted.name);
  if (bucket === undefined) {
    try {
      return { bucket: await node.admin.buckets.create(wanted), isNew: true };
    } catch (error) {
      // Another instance may have created it at the same time.
      bucket = node.data.bucketByName(wanted.name);
      if (bucket === undefined) throw error;
    }
  }
  checkSamePolicy(bucket, wanted);
  return { bucket, isNew: false };
}
