/**
 * Prepares the buckets that a backup is restored into. They are created, or must be empty, or are emptied.
 *
 * During a restore each bucket has one additional key, which names the backup. It lets a repeated command continue an interrupted
 * restore, and distinguishes a partial restore from other data.
 */

import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { slotPrefix, toElementsBucketId } from '../../base/key-mapping.js';
import { RESTORE_MARK_KEY } from '../../base/restore-mark.js';
import { type CollectionId, collectionPrefix, removalMarkerKey } from '../../keyspace/element-keys.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import type { Commands } from '../clients/resp-commands.js';
import { describeChangedNumber, type NamedBucket, planDatabases } from './databases.js';
import { findPolicyDifferences, toNewBucket } from './policies.js';
import type { RestoreCommands } from './record-writer.js';

export interface Target {
  /** The source bucket, as described in the backup. */
  readonly from: BucketDescription;
  readonly name: string;
  readonly ttlMs: number;
  readonly isLinearizable: boolean;
  /** True if the bucket keeps the order of its keys on disk. */
  readonly hasStoredOrder?: boolean;
  /** Names the backup in the key that marks an incomplete restore. */
  readonly mark: string;
  /** True if an interrupted restore of the same backup has written into the bucket. */
  readonly isResumed: boolean;
}

/** `a=b` restores bucket a as b. */
export function parseRenames(texts: readonly string[]): ReadonlyMap<string, string> {
  const renames = new Map<string, string>();
  for (const text of texts) {
    const [from = '', to = from, ...others] = text.split('=');
    if (from === '' || to === '' || others.length > 0)
      throw new QuoinError(
        'USAGE',
        `--bucket ${text}: must be NAME, or OLD=NEW to restore it under another name`,
      );
    renames.set(from, to);
  }
  if (new Set(renames.values()).size < renames.size)
    throw new QuoinError('USAGE', 'two buckets cannot be restored into one');
  return renames;
}

/** Throws unless a bucket can hold the collections of a bucket of the backup. */
export function checkHoldsCollections(
  from: BucketDescription,
  to: Pick<Target, 'name' | 'isLinearizable'>,
): void {
  if (!to.isLinearizable)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `bucket '${from.name}' of the backup has hashes or other collections, which bucket '${to.name}' with quorum replication cannot hold`,
    );
}

/**
 * Writes the key that marks an incomplete restore. While a large collection is written, the value names it, so that the next run
 * can remove its elements.
 */
export async function writeRestoreMarker(
  commands: RestoreCommands,
  { name, mark }: Target,
  unfinished?: { readonly key: Buffer; readonly id: CollectionId },
): Promise<void> {
  const parts =
    unfinished === undefined ? [] : [unfinished.id.toString('hex'), unfinished.key.toString('hex')];
  await commands.in(name).writeIdempotent([['SET', RESTORE_MARK_KEY, [mark, ...parts].join(' ')]]);
}

/**
 * Makes the cluster remove the elements of the unfinished collection that the mark names, by writing a removal marker that has
 * already expired.
 */
async function removeUnfinished(bucket: Commands, [, id, key]: readonly string[]): Promise<void> {
  if (id === undefined || key === undefined) return;
  const marker = removalMarkerKey(collectionPrefix(0, Buffer.from(id, 'hex'))).subarray(slotPrefix(0).length);
  await bucket.writeIdempotent([['QUOIN.PLACE', Buffer.from(key, 'hex'), marker, '', '1']]);
}

async function readRestoreMarker(bucket: Commands): Promise<string[]> {
  const found = await bucket.read('GET', RESTORE_MARK_KEY);
  return Buffer.isBuffer(found) ? found.toString().split(' ') : [];
}

export interface TargetsOptions {
  readonly client: Pick<ClusterClient, 'map' | 'request'>;
  readonly commands: Commands;
  /** Value of the key that marks an incomplete restore. */
  readonly mark: string;
  readonly replaces: boolean;
  /** Number of keys in the backup by bucket id, if they were counted. */
  readonly keys: ReadonlyMap<number, number> | undefined;
  /** Numbered databases of the backup without keys. They are created if their numbers are free. */
  readonly emptyDatabases: readonly NamedBucket[];
  readonly warn: (text: string) => void;
}

type State = 'missing' | 'empty' | 'begun' | 'full';

async function readBucketState(
  name: string,
  exists: boolean,
  { commands, mark }: TargetsOptions,
): Promise<State> {
  if (!exists) return 'missing';
  const bucket = commands.in(name);
  if (Number(await bucket.read('DBSIZE')) === 0) return 'empty';
  return (await readRestoreMarker(bucket))[0] === mark ? 'begun' : 'full';
}

/** Checks that all buckets can be restored before it changes any. Returns the targets by the bucket ids of the backup. */
export async function prepareTargets(
  wanted: readonly NamedBucket[],
  options: TargetsOptions,
): Promise<ReadonlyMap<number, Target>> {
  const { client, commands, mark, replaces, warn } = options;
  const { buckets, nextId } = await client.request('GET', '/v1/buckets');
  const existingBuckets = new Map(
    asList(buckets)
      .map(asObject)
      .map((bucket) => [String(bucket.name), bucket]),
  );
  for (const { bucket, name } of wanted) {
    const found = existingBuckets.get(name);
    if (found !== undefined && options.keys?.has(toElementsBucketId(bucket.id)) === true)
      checkHoldsCollections(bucket, { name, isLinearizable: found.linearizable === true });
  }
  const states = new Map<string, State>();
  for (const { name } of wanted)
    states.set(name, await readBucketState(name, existingBuckets.has(name), options));
  const full = wanted.filter(({ name }) => states.get(name) === 'full').map(({ name }) => `'${name}'`);
  if (full.length > 0 && !replaces)
    throw new QuoinError(
      'BUCKET_NOT_EMPTY',
      `${full.length === 1 ? 'bucket' : 'buckets'} ${full.join(', ')} already ${full.length === 1 ? 'holds' : 'hold'} keys; nothing was restored`,
    );
  const groups = asList(client.map.groups).map(asObject);
  const groupSize = Math.max(1, ...groups.map(({ id, members }) => (id === 0 ? 0 : asList(members).length)));
  const create = ({ bucket, name }: NamedBucket): Promise<JsonObject> =>
    client.request('POST', '/v1/buckets', toNewBucket(bucket, name, groupSize));
  const names = new Set(existingBuckets.keys());
  const created = new Map<string, JsonObject>();
  // Nodes of earlier versions do not report the next id.
  if (typeof nextId === 'number')
    for (const planned of planDatabases([...wanted, ...options.emptyDatabases], names, nextId))
      created.set(planned.name, await create(planned));
  const targets = new Map<number, Target>();
  for (const { bucket, name } of wanted) {
    const existing = existingBuckets.get(name);
    const differences = existing === undefined ? [] : findPolicyDifferences(bucket, existing, groupSize);
    if (differences.length > 0)
      warn(
        `bucket '${name}' keeps its policy, which 'quoin bucket update' changes: ${differences.join('; ')}`,
      );
    const found = existing ?? created.get(name) ?? (await create({ bucket, name }));
    const changedNumber = describeChangedNumber({ bucket, name }, Number(found.id), names);
    if (changedNumber !== undefined) warn(changedNumber);
    const target = {
      from: bucket,
      name,
      ttlMs: Number(found.ttlMs ?? 0),
      isLinearizable: found.linearizable === true,
      hasStoredOrder: found.keys === 'together' && found.engine !== 'memory',
      mark,
      isResumed: states.get(name) === 'begun',
    };
    if (states.get(name) === 'full') await commands.in(name).write('FLUSHDB');
    if (target.isResumed)
      await removeUnfinished(commands.in(name), await readRestoreMarker(commands.in(name)));
    await writeRestoreMarker(commands, target);
    targets.set(bucket.id, target);
  }
  return targets;
}
