/**
 * Determines the current availability of each bucket from the status reports of the nodes.
 *
 * In a group, a linearizable bucket works while its log has a leader and a majority of its voters are up to date. In a shard, and
 * with `primary` replication, reads need only the leader, and writes need as many replicas as the bucket requires. An eventual
 * bucket accepts reads while r of a key's replicas answer, and writes while w of them do. During a change of replicas, the former
 * ones must meet the same condition. A node with a full disk accepts no writes.
 */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { describeState, joinNames } from './phrases.js';
import { type ClusterStatus, type GroupSummary, isActive, type NodeStatus } from './summary.js';

/** The share of groups in which an operation works. */
type Extent = 'everywhere' | 'in part' | 'nowhere';

/** `available`: all reads and writes work. `partly restored`: so do those of plain keys, but a restore has not finished. */
export type Availability =
  | 'available'
  | 'available for some keys only'
  | 'read-only'
  | 'write-only'
  | 'unavailable'
  | 'partly restored';

export interface BucketAvailability {
  readonly name: string;
  readonly ability: Availability;
}

type Works = (group: GroupSummary) => boolean;

function computeExtent(groups: readonly GroupSummary[], works: Works): Extent {
  const count = groups.filter(works).length;
  if (count === groups.length) return 'everywhere';
  return count === 0 ? 'nowhere' : 'in part';
}

function selectIds(
  nodes: readonly NodeStatus[],
  isChosen: (node: NodeStatus) => boolean,
): ReadonlySet<string> {
  return new Set(nodes.filter((node) => isActive(node.phase) && isChosen(node)).map(({ id }) => id));
}

/** `able` are the nodes that can take part in the request. */
function worksByQuorum({ n }: JsonObject, count: unknown, able: ReadonlySet<string>): Works {
  const hasQuorum = (nodes: readonly string[]): boolean => {
    const replicas = nodes.slice(0, Number(n));
    return replicas.filter((id) => able.has(id)).length >= Math.min(Number(count), replicas.length);
  };
  return ({ members, formerReplicas = [] }) => hasQuorum(members) && formerReplicas.every(hasQuorum);
}

/** Returns how many voters of a log, including its leader, must work so that a request succeeds. */
function countRequiredVoters(
  { acks }: JsonObject,
  isShard: boolean,
  voters: number,
  isWrite: boolean,
): number {
  const majority = Math.floor(voters / 2) + 1;
  if (acks === undefined) return isShard ? 1 : majority;
  if (!isWrite || acks === 0) return 1;
  return acks === 'all' ? voters : Math.min(voters, isShard ? 2 : majority);
}

function worksByLog(
  bucket: JsonObject,
  isWrite: boolean,
  up: ReadonlySet<string>,
  able: ReadonlySet<string>,
): Works {
  return (group) => {
    const log = group.logs?.find(({ replication }) => replication === bucket.replication) ?? group;
    if (log.leader === null || !up.has(log.leader)) return false;
    const members = log.working.filter((id) => able.has(id));
    return members.length >= countRequiredVoters(bucket, group.name !== undefined, log.voters, isWrite);
  };
}

function computeAvailability(
  bucket: JsonObject,
  groups: readonly GroupSummary[],
  nodes: readonly NodeStatus[],
): Availability {
  const up = selectIds(nodes, () => true);
  const withFreeSpace = selectIds(nodes, ({ disk }) => disk !== 'full');
  const isEventual = bucket.r !== undefined;
  const filled = selectIds(nodes, ({ filling }) => !filling);
  const reads = computeExtent(
    groups,
    isEventual ? worksByQuorum(bucket, bucket.r, filled) : worksByLog(bucket, false, up, up),
  );
  const writes = computeExtent(
    groups,
    isEventual ? worksByQuorum(bucket, bucket.w, withFreeSpace) : worksByLog(bucket, true, up, withFreeSpace),
  );
  if (reads === 'everywhere' && writes === 'everywhere') return 'available';
  if (reads === 'nowhere' && writes === 'nowhere') return 'unavailable';
  if (reads === 'everywhere' && writes === 'nowhere') return 'read-only';
  if (reads === 'nowhere' && writes === 'everywhere') return 'write-only';
  return 'available for some keys only';
}

/** Where the keys of a bucket live together, one group has them all. */
function holdsBucketKeys({ slot }: JsonObject, { slotRanges = [] }: GroupSummary): boolean {
  return typeof slot !== 'number' || slotRanges.some(({ from, to }) => slot >= from && slot <= to);
}

export function listBucketAvailability({ buckets, groups, nodes }: ClusterStatus): BucketAvailability[] {
  const owners = groups.filter(({ slots }) => slots > 0);
  return buckets.map((bucket) => {
    const concerned = owners.filter((group) => holdsBucketKeys(bucket, group));
    return { name: String(bucket.name), ability: computeAvailability(bucket, concerned, nodes) };
  });
}

export function describeAvailability(buckets: readonly BucketAvailability[]): string {
  const names = new Map<Availability, string[]>();
  for (const { name, ability } of buckets) names.set(ability, [...(names.get(ability) ?? []), name]);
  const working = names.get('available') ?? [];
  if (working.length === buckets.length) return 'all buckets can be read and written';
  const restricted = [...names].flatMap(([ability, some]) =>
    ability === 'available' ? [] : describeState(some, ability),
  );
  return [
    ...restricted,
    ...(working.length === 0 ? [] : [`${joinNames(working)} still can be read and written`]),
  ].join('; ');
}
