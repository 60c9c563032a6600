/**
 * Changes in the form that the history of a ring stores. One node decides each change, based on its own map; all nodes replay it
 * at its position in the order, perhaps after changes that the first node did not know. So a change includes its result, and
 * refers to its subject by an identity that is independent of the order:
 *
 * - a bucket by its number, under which all nodes store its records. The first node of a ring numbers its buckets consecutively.
 *   Any other node may be separated from the first, and takes a random number, which no other bucket gets;
 * - a user by its version (`user-versions.ts`);
 * - a joining node by the ordinal in its versions and hints.
 *
 * Two parts of a ring may each create a bucket with the same name. These become one bucket: the later one is *joined* to the
 * earlier one, whose settings apply, and nodes move its records there (`store/eventual/joined-buckets.ts`).
 *
 * Versions up to 0.2.0 assigned numbers in the order of the changes. If such a ring was stopped while it was split, both parts
 * may have given one number to two buckets. Then both buckets get other numbers, and each node renumbers its stored records.
 */

import type { UserDescription } from '../../access/user.js';
import { getLevel } from '../../base/levels.js';
import { hash32 } from '../../base/slots.js';
import { applyEntries, withEntries } from '../../cluster/applied-entries.js';
import {
  type AppliedEntries,
  bucketsByNumber,
  type ClusterMap,
  getGroupSize,
  getOrdinals,
  listBucketIds,
} from '../../cluster/map.js';
import { type ChangeResult, type MapChange, type MapResponse, refused } from '../../cluster/map-change.js';
import { tryApplyChange } from '../../cluster/map-state.js';
import { NO_REPLICA_CHANGES } from '../../cluster/replica-changes.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { type BucketDescription, FIRST_BUILT_IN_ID, FIRST_RANDOM_ID } from '../../keyspace/types.js';
import type { NodeId } from '../../protocol/log-core.js';
import { MAX_ORDINALS } from '../../protocol/time/hybrid-clock.js';
import { holdsReplication } from '../names.js';
import { latestVersions, type MadeVersion, type UserVersion } from './user-versions.js';

type ChangeOfBucket = Extract<MapChange, { change: 'update-bucket' | 'drop-bucket' | 'flush-bucket' }>;

export type RingChange =
  | MapChange
  | { readonly change: 'user-versions'; readonly versions: readonly UserVersion[] }
  /** The bucket that `create-bucket` has created. */
  | { readonly change: 'add-bucket'; readonly bucket: BucketDescription }
  /** `numbers` holds all numbers that the bucket had when the change was decided, since another bucket may have its name by now. */
  | { readonly change: 'bucket'; readonly numbers: readonly number[]; readonly asked: ChangeOfBucket }
  /** What `apply-entries` has decided. @level 6 */
  | { readonly change: 'entries'; readonly entries: AppliedEntries; readonly effect?: RingChange }
  /** A change from the history of an earlier version, which rejected it too. */
  | { readonly change: 'refused' };

const OF_BUCKETS_OR_USERS: ReadonlySet<string> = new Set<MapChange['change']>([
  'create-bucket',
  'update-bucket',
  'drop-bucket',
  'flush-bucket',
  'set-user',
  'remove-user',
  'change-users',
]);

/** Returns whether the change is still in its requested form, which could have another result at another position in the order. */
export function isUndecided(change: RingChange): change is MapChange {
  if (change.change === 'add-node') return change.node.ordinal === undefined;
  return OF_BUCKETS_OR_USERS.has(change.change);
}

/** A request for a change, and its identity. */
export interface RequestedChange {
  /** Random id of the request. */
  readonly id: string;
  readonly change: MapChange;
  readonly by: NodeId;
}

/** A node's response to a requested change, and the change that all nodes replay. */
export interface DecidedChange {
  readonly answer: MapResponse;
  readonly change: RingChange;
}

/** Decides a requested change on this map. `versions` are the user versions in the map's history. */
export function decide(
  map: ClusterMap,
  { id, change, by }: RequestedChange,
  versions: readonly MadeVersion[],
): DecidedChange {
  if (change.change === 'apply-entries') {
    const { entries } = change;
    const effect = change.effect && decide(map, { id, change: change.effect, by }, versions);
    const { answer: response } = applyEntries(map, entries, () => effect);
    return {
      answer: response,
      change: { change: 'entries', entries, ...(effect && { effect: effect.change }) },
    };
  }
  if (change.change === 'create-bucket') {
    const { replication } = change.bucket;
    if (!holdsReplication('chord', replication)) {
      const message = `a ring without a master cannot hold buckets of ${replication} replication; use quorum`;
      return { change, answer: refused('NOT_SUPPORTED', message).answer };
    }
    const nextBucketId = getOrdinals(map).get(by) === 0 ? map.nextBucketId : randomNumber(map, id);
    const { answer: response } = tryApplyChange({ ...map, nextBucketId }, change);
    return { answer: response, change: decided(map, change, response, versions) };
  }
  const requested =
    change.change === 'add-node' ? { ...change, node: { ...change.node, ordinal: ordinalFor(id) } } : change;
  const { answer: response } = tryApplyChange(map, requested);
  return { answer: response, change: decided(map, requested, response, versions) };
}

/** Returns the change with the identities that its response assigned. */
export function decided(
  map: ClusterMap,
  change: MapChange,
  response: MapResponse,
  versions: readonly MadeVersion[],
): RingChange {
  if (!response.ok) return { change: 'refused' };
  switch (change.change) {
    case 'create-bucket':
      return 'bucket' in response ? { change: 'add-bucket', bucket: response.bucket } : change;
    case 'update-bucket':
    case 'drop-bucket':
    case 'flush-bucket':
      return 'bucket' in response
        ? { change: 'bucket', numbers: listBucketIds(map, response.bucket), asked: change }
        : change;
    case 'add-node':
      return 'node' in response ? { ...change, node: response.node } : change;
    case 'set-user':
      return versionsMade(map, [change.user.name], versions, 'user' in response ? response.user : undefined);
    case 'remove-user':
      return versionsMade(map, [change.name], versions);
    case 'change-users':
      return 'user' in change
        ? versionsMade(map, [change.user.name], versions, 'user' in response ? response.user : undefined)
        : versionsMade(map, change.removed, versions);
    default:
      return change;
  }
}

/** Returns whether the maps use the same number for two different buckets. */
export function disagreeOnNumbers(map: ClusterMap, other: ClusterMap): boolean {
  const buckets = bucketsByNumber(map);
  return other.buckets.some((bucket) => !isStoredAlike(buckets.get(bucket.id) ?? bucket, bucket));
}

/** Builds a change of user versions. `user` is the new state of a single user; without it the users are removed. */
function versionsMade(
  { users = [] }: ClusterMap,
  names: readonly string[],
  known: readonly MadeVersion[],
  user?: UserDescription,
): RingChange {
  const versions = names.flatMap((name): UserVersion[] => {
    const before = users.find((candidate) => candidate.name === name);
    if (before === undefined && user === undefined) return [];
    const replaces = latestVersions(known, name).map(({ id }) => id);
    return [
      {
        name,
        replaces,
        ...(before === undefined ? {} : { before }),
        ...(user === undefined ? {} : { user }),
      },
    ];
  });
  return { change: 'user-versions', versions };
}

/** Returns the effect of a decided change on a map. Users are derived separately, from their versions. */
export function applyRingChange(map: ClusterMap, change: RingChange): ChangeResult {
  switch (change.change) {
    case 'add-bucket':
      return addBucket(map, change.bucket);
    case 'bucket':
      return changeBucket(map, change.numbers, change.asked);
    case 'entries':
      return addEntries(map, change.entries, change.effect);
    case 'refused':
      return refused('CONDITION_FAILED', 'the change was refused when it was made');
    case 'user-versions': {
      const [version] = change.versions;
      const user = version?.user ?? version?.before;
      return user === undefined
        ? refused('NOT_FOUND', 'there is no such user')
        : { answer: { ok: true, user } };
    }
    default:
      return tryApplyChange(map, change);
  }
}

/**
 * Two parts of a ring may each apply an entry. The later one changes nothing, since it could undo a command in between. But a bucket
 * that it has created holds records, and is joined to the first.
 */
function addEntries(map: ClusterMap, entries: AppliedEntries, effect: RingChange | undefined): ChangeResult {
  const applied = withEntries(map, entries);
  const counts = effect !== undefined && (applied !== undefined || effect.change === 'add-bucket');
  const result: ChangeResult = counts
    ? applyRingChange(map, effect)
    : { answer: { ok: true, level: getLevel(map) } };
  return applied === undefined ? result : { ...result, changed: { ...result.changed, applied } };
}

/** Returns an unused bucket number. `seed` is random, and the same on all nodes. */
function randomNumber(map: ClusterMap, seed: string): number {
  const taken = bucketsByNumber(map);
  let number = FIRST_RANDOM_ID + (hash32(Buffer.from(seed, 'utf8')) % FIRST_RANDOM_ID);
  while (taken.has(number)) number++;
  return number;
}

/**
 * Derives the ordinal from the random request id, so that two parts of a ring that each admit a node rarely assign the same one.
 * 0 is reserved for the node that numbers buckets.
 */
function ordinalFor(id: string): number {
  return 1 + (hash32(Buffer.from(id, 'utf8')) % (MAX_ORDINALS - 1));
}

function addBucket(map: ClusterMap, made: BucketDescription): ChangeResult {
  const { buckets, joined = [] } = map;
  const holder = bucketsByNumber(map).get(made.id);
  if (map.ambiguous?.includes(made.id) === true || (holder !== undefined && !isStoredAlike(holder, made)))
    return addUnderOtherNumbers(map, made, holder);
  const isNumberedInOrder = made.id < FIRST_BUILT_IN_ID;
  const nextBucketId = isNumberedInOrder ? Math.max(map.nextBucketId, made.id + 1) : map.nextBucketId;
  const known = buckets.find(({ name }) => name === made.name);
  if (known !== undefined) {
    const joinedField = holder === undefined ? { joined: [...joined, { bucket: made, into: known.id }] } : {};
    return { answer: { ok: true, bucket: known }, changed: { nextBucketId, ...joinedField } };
  }
  const size = getGroupSize(map.groups);
  const resized = getReplication(made).policy?.resize?.(made, made.quorum?.n ?? size, size);
  const bucket = { ...made, ...resized };
  return { answer: { ok: true, bucket }, changed: { nextBucketId, buckets: [...buckets, bucket] } };
}

function isStoredAlike(bucket: BucketDescription, other: BucketDescription): boolean {
  return bucket.name === other.name && bucket.engine === other.engine;
}

/** Adds a bucket whose number is also used by another one (`holder`). Both get new numbers, and the old one refers to neither. */
function addUnderOtherNumbers(
  map: ClusterMap,
  made: BucketDescription,
  holder: BucketDescription | undefined,
): ChangeResult {
  const number = holder === undefined ? 0 : randomNumber(map, holder.name);
  const separated: ClusterMap = {
    ...map,
    buckets: map.buckets.map((bucket) => (bucket === holder ? { ...bucket, id: number } : bucket)),
    joined: (map.joined ?? [])
      .filter(({ bucket }) => bucket.id !== made.id)
      .map((one) => (one.into === holder?.id ? { ...one, into: number } : one)),
    ambiguous: [...(map.ambiguous ?? []), made.id],
    // Replicas reject coordinators that do not know this change, as when replicas change.
    replicas: { ...NO_REPLICA_CHANGES, ...map.replicas, since: map.epoch + 1 },
  };
  const { answer: response, changed } = addBucket(separated, {
    ...made,
    id: randomNumber(separated, made.name),
  });
  return { answer: response, changed: { ...separated, ...changed } };
}

function changeBucket(map: ClusterMap, numbers: readonly number[], requested: ChangeOfBucket): ChangeResult {
  const { name } = requested;
  const bucket = map.buckets.find((candidate) => candidate.name === name);
  const current = bucket === undefined ? [] : listBucketIds(map, bucket);
  if (bucket === undefined || !current.some((number) => numbers.includes(number)))
    return refused('UNKNOWN_BUCKET', `the bucket '${name}', to which the change refers, is gone`);
  if (requested.change !== 'drop-bucket') return tryApplyChange(map, requested);
  if (!current.every((number) => numbers.includes(number)))
    return refused(
      'CONDITION_FAILED',
      `another part of the cluster has created '${name}' too, and it remains`,
    );
  const result = tryApplyChange(map, requested);
  const { answer: response, changed } = result;
  if (changed === undefined || map.joined === undefined) return result;
  return {
    answer: response,
    changed: { ...changed, joined: map.joined.filter(({ into }) => into !== bucket.id) },
  };
}
