/**
 * The cluster map of a static store: a function of the shards in its file, and of later events. No group decides these events:
 * nodes come back without their disks, and slots arrive at their new owners. Each node that sees an event notes it in its own
 * map, and nodes merge their maps (`mergedMap`).
 *
 * Invariants:
 * - shard i is group i + 1, whose first member is the first primary; a slot belongs to the group that `modulo` placement gives it,
 *   or is moving there;
 * - the first map says which shards elect their primaries: those of three nodes or more, where every bucket waits for a replica.
 *   So no member can be elected that lacks an acknowledged write, and no later file changes this;
 * - a map never loses information: its level, the list of its numbers of shards and each node's renewals only grow, and a slot that has
 *   arrived stays;
 * - so nodes that have exchanged their maps have the same one, in whatever order they did. A merged map gets a greater epoch than
 *   both, unless the later one already includes everything.
 */

import type { UserDescription } from '../../access/user.js';
import { QuoinError } from '../../base/errors.js';
import { getLevel } from '../../base/levels.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { buildBucket, isRejection } from '../../cluster/bucket-policy.js';
import { computeClusterId } from '../../cluster/formation.js';
import { atLevel, firstLevel, withoutRelease } from '../../cluster/level-changes.js';
import { firstLogs, loggedReplications, withLogsFor } from '../../cluster/logs.js';
import {
  type BucketSpecification,
  type ClusterMap,
  type GroupDescription,
  getFounders,
  getShardCounts,
  type NodeDescription,
  type SlotMigration,
} from '../../cluster/map.js';
import { ownedRanges } from '../../cluster/map-codec.js';
import { replicasAwaited } from '../../keyspace/replication-kinds/primary.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { computeShard, movementTo } from '../../placement/modulo.js';
import { groupOfShard, isDoubled, listShardNodes, type ShardDescription } from './shards.js';

/** The buckets for SELECT 1 and 2 are of kinds that this topology cannot hold. */
const FIRST_OWN_BUCKET = 3;

/** The smallest shard that can elect its primary: with this many members, a majority is left when one is gone. */
const LEAST_ELECTING = 3;

/** The content of the file. */
export interface StaticStoreFile {
  readonly name: string;
  /** Whether the file lists only shards, without buckets and users. */
  readonly hasShardsAlone?: boolean;
  readonly shards: readonly ShardDescription[];
  readonly buckets: readonly BucketSpecification[];
  readonly users: readonly UserDescription[];
}

function largestShardSize(shards: readonly ShardDescription[]): number {
  return Math.max(...shards.map(({ replicas }) => replicas.length + 1));
}

function getHomeGroup(slot: number, shardCount: number): number {
  return groupOfShard(computeShard(slot, shardCount));
}

/** Returns the map that all nodes compute when the store is bootstrapped. `nodes` holds all nodes of the file, from their hellos. */
export function firstShardMap(
  clusterName: string,
  { name, shards, buckets, users }: StaticStoreFile,
  nodes: readonly NodeDescription[],
): ClusterMap {
  const ordered = listShardNodes(shards).map(({ id }) => nodes.find((node) => node.id === id)!);
  const map = withBuckets(
    {
      epoch: 1,
      clusterName,
      clusterId: computeClusterId(ordered),
      ...firstLevel(ordered),
      nodes: ordered.map(withoutRelease),
      groups: buildGroups(shards, []),
      arrangement: { placement: 'modulo', replicas: largestShardSize(shards), nextGroup: shards.length + 1 },
      slotOwners: Uint16Array.from({ length: SLOT_COUNT }, (_, slot) => getHomeGroup(slot, shards.length)),
      buckets: [],
      withoutRaft: true,
      nextBucketId: FIRST_OWN_BUCKET,
      ...toUsersField(users),
    },
    buckets,
    name,
  );
  const mayElect = map.buckets.every((bucket) => replicasAwaited(bucket) > 0);
  return mayElect ? { ...map, groups: map.groups.map(electing) } : map;
}

/** Marks a shard as electing its primary automatically, if it has enough members. */
function electing(group: GroupDescription): GroupDescription {
  return group.members.length < LEAST_ELECTING ? group : { ...group, elects: true };
}

function toUsersField(users: readonly UserDescription[]): Pick<ClusterMap, 'users'> {
  return { users: users.length === 0 ? undefined : users.map((user) => ({ ...user, revision: 1 })) };
}

/** The number of shards that the store has, or is to have once its slots have moved. */
export function getShardCount(map: Pick<ClusterMap, 'shardCounts' | 'groups'>): number {
  return getShardCounts(map).at(-1)!;
}

/** Returns whether the store is still being resharded to its current number of shards. */
export function isResharding(map: ClusterMap): boolean {
  return map.moves !== undefined || map.groups.length > getShardCount(map);
}

/** The shards of a map, which come from the file, or from a newer file that this node has learned of. */
export function describeShards(map: ClusterMap): ShardDescription[] {
  return described(map, map.groups.slice(0, getShardCount(map)));
}

/** Returns the shards that are being removed from the store, and still hold data. */
export function listLeavingShards(map: ClusterMap): ShardDescription[] {
  return described(map, map.groups.slice(getShardCount(map)));
}

function described({ nodes }: ClusterMap, groups: readonly GroupDescription[]): ShardDescription[] {
  return groups.map(({ name = '', members }) => {
    // In the order of the file, whichever node leads.
    const [address = '', ...replicas] = nodes
      .filter(({ id }) => members.includes(id))
      .map(({ http }) => http);
    return { name, address, replicas };
  });
}

function buildGroups(
  shards: readonly ShardDescription[],
  known: readonly GroupDescription[],
): readonly GroupDescription[] {
  const nodes = listShardNodes(shards);
  return shards.map(({ name }, index) => {
    const id = groupOfShard(index);
    const members = nodes.filter(({ shard }) => shard === index).map((node) => node.id);
    const before = known.find((group) => group.id === id);
    if (before === undefined) {
      const added = { id, name, members };
      return known.some(({ elects }) => elects === true) ? electing(added) : added;
    }
    if (members.join() === before.members.join()) return before;
    return { ...before, members, founders: getFounders(before) };
  });
}

/** Returns the nodes of the shards. New ones have no incarnation, since they have not introduced themselves yet. */
function nodesFor(
  shards: readonly ShardDescription[],
  known: readonly NodeDescription[],
): readonly NodeDescription[] {
  return listShardNodes(shards).map(({ id, resp, http, grpc }) => {
    const before = known.find((node) => node.id === id);
    if (before !== undefined) return { ...before, resp, http, grpc };
    return { id, resp, http, grpc, roles: ['storage', 'coordinator'], zone: '', weight: 1, incarnation: '' };
  });
}

/**
 * Sets `acks` for the bucket `default` if no file describes it. An existing bucket keeps its setting. In a new store, writes wait
 * for a replica if that lets every shard elect a new primary, and otherwise only for the primary, so that a shard continues
 * without its only replica.
 */
function withAcks(
  specification: BucketSpecification,
  known: BucketDescription | undefined,
  groups: readonly GroupDescription[],
): BucketSpecification {
  if (specification.primary !== undefined) return specification;
  const acks = groups.every(({ members }) => members.length >= LEAST_ELECTING) ? 1 : 0;
  return { ...specification, primary: known?.primary ?? { acks } };
}

/**
 * Applies the buckets of the file to the map. Buckets keep their numbers, and stay when they are missing from the file: a typo
 * must not delete data.
 */
function withBuckets(
  map: ClusterMap,
  specifications: readonly BucketSpecification[],
  fileName: string,
): ClusterMap {
  const buckets = new Map(map.buckets.map((bucket) => [bucket.name, bucket]));
  let { nextBucketId } = map;
  let logs: Pick<ClusterMap, 'logs'> = {};
  const size = map.arrangement?.replicas ?? 1;
  const refuse = (name: string, why: string): never => {
    throw new QuoinError('CONFIG_INVALID', `${fileName}: bucket '${name}': ${why}`);
  };
  for (const specification of specifications) {
    const { name, replication, engine } = specification;
    const known = buckets.get(name);
    if (known !== undefined && (known.replication !== replication || known.engine !== engine))
      refuse(
        name,
        `it has ${known.replication} replication and the engine ${known.engine}, which cannot be changed while data is in it`,
      );
    if (specification.keys === 'together')
      refuse(name, 'keys must be spread in a sharded store, which divides every bucket among its shards');
    const id = known?.id ?? specification.id ?? (name === 'default' ? 0 : nextBucketId++);
    const outcome = buildBucket(id, withAcks(specification, known, map.groups), size);
    if (isRejection(outcome)) refuse(name, outcome.message);
    else if (replicasAwaited(outcome) === 0 && map.groups.some(({ elects }) => elects === true))
      refuse(
        name,
        'acks must be 1 or all: the members of a shard replace its primary by themselves, and would lose writes that only the primary has',
      );
    else {
      // The logs of a new store already include those for its buckets.
      if (map.buckets.length > 0) logs = { ...logs, ...withLogsFor({ ...map, ...logs }, outcome) };
      buckets.set(name, outcome);
    }
  }
  if (map.buckets.length === 0) logs = firstLogs([...buckets.values()]);
  return {
    ...map,
    ...logs,
    buckets: [...buckets.values()].sort((left, right) => left.id - right.id),
    nextBucketId,
  };
}

/** Movements of all slots that are not at their final owner. Each slot moves at most once when the number of shards changes. */
function movesFor(slotOwners: Uint16Array, shardCounts: readonly number[]): readonly SlotMigration[] {
  const [shardCount, movement] = [shardCounts.at(-1)!, movementTo(shardCounts)];
  const moves: { first: number; last: number; from: number; to: number; movement: number }[] = [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const [from, to] = [slotOwners[slot]!, getHomeGroup(slot, shardCount)];
    if (from === to) continue;
    const run = moves.at(-1);
    if (run !== undefined && run.last === slot - 1 && run.from === from && run.to === to) run.last = slot;
    else moves.push({ first: slot, last: slot, from, to, movement });
  }
  return moves;
}

function withOwners(map: ClusterMap, slotOwners: Uint16Array): ClusterMap {
  const { moves: _, ...rest } = map;
  const moves = movesFor(slotOwners, getShardCounts(map));
  return { ...rest, slotOwners, ...(moves.length === 0 ? {} : { moves }) };
}

/** The map with these shards. Their number may grow only when all slots are at their final owner. */
export function withShards(
  map: ClusterMap,
  shards: readonly ShardDescription[],
  fileName: string,
): ClusterMap {
  const before = getShardCount(map);
  const renamed = map.groups.slice(0, before).find(({ name }, index) => name !== shards[index]?.name);
  if (renamed !== undefined)
    throw new QuoinError(
      'CONFIG_INVALID',
      `${fileName}: shard ${renamed.id - 1} is ${shards[renamed.id - 1]?.name ?? 'missing'}, and in the data of this node it is ${renamed.name}`,
    );
  if (!isDoubled(before, shards.length))
    throw new QuoinError(
      'CONFIG_INVALID',
      `${fileName}: the store has ${before} shards, and their number can only double; here are ${shards.length}`,
    );
  if (shards.length > before && isResharding(map))
    throw new QuoinError(
      'MOVES_REFUSED',
      `${fileName}: the store is still being resharded to ${before} shards; wait until that is done`,
    );
  const all = [...shards, ...listLeavingShards(map)];
  const groups = buildGroups(all, map.groups);
  const small = groups.find(({ elects, members }) => elects === true && members.length < LEAST_ELECTING);
  if (small !== undefined)
    throw new QuoinError(
      'CONFIG_INVALID',
      `${fileName}: the members of ${small.name} replace their primary by majority, and so must be at least ${LEAST_ELECTING}`,
    );
  const nodes = nodesFor(all, map.nodes);
  const arrangement = {
    placement: 'modulo',
    replicas: largestShardSize(all),
    nextGroup: all.length + 1,
  } as const;
  const next = { ...map, groups, nodes, arrangement };
  if (shards.length === before) return next;
  return withShardCount(next, shards.length);
}

/** The map with another number of shards, to which the slots begin to move. */
export function withShardCount(map: ClusterMap, count: number): ClusterMap {
  const before = map.shardCounts;
  const shardCounts =
    before === undefined && count >= map.groups.length ? undefined : [...getShardCounts(map), count];
  const foundingSlots = map.foundingSlots ?? ownedRanges(map.slotOwners);
  const next = { ...map, foundingSlots, ...(shardCounts === undefined ? {} : { shardCounts }) };
  return withOwners(
    { ...next, epoch: Math.max(map.epoch, movementTo(getShardCounts(next))) },
    map.slotOwners,
  );
}

/** The map to continue with after a start, when the file may have changed meanwhile. Throws CONFIG_INVALID. */
export function mapWithFile(map: ClusterMap, { name, shards, buckets, users }: StaticStoreFile): ClusterMap {
  const known = describeShards(map);
  // A file from before the store was resharded is still valid for the shards that it lists and the store has.
  const isOlder =
    map.shardCounts?.includes(shards.length) === true ||
    (shards.length < known.length && isDoubled(shards.length, known.length));
  const current = isOlder ? [...shards.slice(0, known.length), ...known.slice(shards.length)] : shards;
  const next = { ...withBuckets(withShards(map, current, name), buckets, name), ...toUsersField(users) };
  return serializeContent(next) === serializeContent(map) ? map : { ...next, epoch: next.epoch + 1 };
}

/** Records the incarnation from the hello of a node that the map lists without one, or with another one. */
export function withNode(map: ClusterMap, { id, incarnation }: NodeDescription): ClusterMap {
  const isNew = map.nodes.some((node) => node.id === id && node.incarnation === '');
  const nodes = map.nodes.map((node) => {
    if (node.id !== id) return node;
    if (isNew) return { ...node, incarnation };
    // Under its old member id the node could become leader without data, although the others have it.
    return { ...node, incarnation, renewals: (node.renewals ?? 0) + 1, forgot: true };
  });
  const shard = map.groups.find(({ members }) => members.includes(id));
  if (!isNew && shard?.members.length === 1) return withEmptiedShard({ ...map, nodes }, shard);
  return { ...map, nodes, epoch: map.epoch + 1 };
}

/** Lets a shard whose members have no replicas begin again. They become its founders, and their log begins with its current slots. */
export function withEmptiedShard(map: ClusterMap, shard: GroupDescription): ClusterMap {
  const nodes = map.nodes.map((node) => {
    const { forgot: _, renewals = 0, ...founder } = node;
    // The higher count makes this entry win when maps are merged.
    return shard.members.includes(node.id) ? { ...founder, renewals: renewals + 1 } : node;
  });
  return withFoundingSlots({ ...map, nodes, epoch: map.epoch + 1 }, [shard.id], ownedRanges(map.slotOwners));
}

/** Lets the logs of these groups begin with their slots in `ranges`. Until a resharding, logs begin with their current slots. */
function withFoundingSlots(
  map: ClusterMap,
  groups: readonly number[],
  ranges: ClusterMap['foundingSlots'],
): ClusterMap {
  if (map.foundingSlots === undefined || ranges === undefined) return map;
  const foundingSlots = [
    ...map.foundingSlots.filter(({ group }) => !groups.includes(group)),
    ...ranges.filter(({ group }) => groups.includes(group)),
  ];
  return { ...map, foundingSlots };
}

/** Notes that slots have arrived at their new owners, in the logs of these replications. */
export function withArrived(
  map: ClusterMap,
  arrived: readonly { readonly first: number; readonly last: number; readonly movement: number }[],
  replications: readonly string[],
): ClusterMap {
  // The groups have since begun further logs, in which the slots have not moved yet.
  if (loggedReplications(map).some((replication) => !replications.includes(replication))) return map;
  const slotOwners = map.slotOwners.slice();
  const [shardCount, current] = [getShardCount(map), movementTo(getShardCounts(map))];
  for (const { first, last, movement } of arrived)
    if (movement === current)
      for (let slot = first; slot <= last; slot++) slotOwners[slot] = getHomeGroup(slot, shardCount);
  const next = withOwners(map, slotOwners);
  return serializeContent(next) === serializeContent(map) ? map : { ...next, epoch: map.epoch + 1 };
}

function newerNode(node: NodeDescription, other: NodeDescription | undefined): NodeDescription {
  if (other === undefined) return node;
  const [renewals, otherRenewals] = [node.renewals ?? 0, other.renewals ?? 0];
  const isBehind =
    renewals === otherRenewals ? node.incarnation < other.incarnation : renewals < otherRenewals;
  if (!isBehind) return node;
  const { resp, http, grpc, leaving } = node;
  return { ...other, resp, http, grpc, ...(leaving === true ? { leaving } : {}) };
}

/** The content of a map without its epoch. */
function serializeContent({
  nodes,
  groups,
  shardCounts,
  buckets,
  users,
  slotOwners,
  level,
}: ClusterMap): string {
  return JSON.stringify([
    level,
    nodes.map(({ id, resp, incarnation, renewals = 0 }) => [id, resp, incarnation, renewals]),
    groups.map(({ name, members, isEmpty }) => [name, members, isEmpty]),
    shardCounts,
    buckets,
    users,
    ownedRanges(slotOwners),
  ]);
}

/**
 * The number of shards that two maps have in common. Between them the store may have shrunk and grown again, and the nodes of the
 * new shards are unrelated to earlier ones of the same name. Shards that are still leaving count.
 */
function countSharedShards(older: ClusterMap, newer: ClusterMap): number {
  return Math.min(...getShardCounts(newer).slice(getShardCounts(older).length - 1, -1), newer.groups.length);
}

/**
 * Returns whether the node's shard has left the store since the older map. A later shard may then have the same name, and other
 * nodes.
 */
export function isOfFormerShard(
  { id, incarnation }: Pick<NodeDescription, 'id' | 'incarnation'>,
  older: ClusterMap,
  newer: ClusterMap,
): boolean {
  const shard = newer.groups.findIndex(({ members }) => members.includes(id));
  const known = newer.nodes.find((node) => node.id === id);
  return shard >= countSharedShards(older, newer) && known?.incarnation !== incarnation;
}

/**
 * Compares two maps; the result is negative if `left` is older. Once shards have been removed, a map without them is newer than
 * one that still has them.
 */
function order(left: ClusterMap, right: ClusterMap): number {
  return (
    movementTo(getShardCounts(left)) - movementTo(getShardCounts(right)) ||
    getShardCount(left) - getShardCount(right) ||
    right.groups.length - left.groups.length
  );
}

/** Returns the shards all of whose members have more renewals in `nodes`, as they do when a shard has begun again. */
function listRenewedShards(map: ClusterMap, nodes: readonly NodeDescription[]): number[] {
  const renewed = nodes.filter(({ renewals = 0 }, index) => renewals > (map.nodes[index]?.renewals ?? 0));
  return map.groups
    .filter(({ members }) => members.every((member) => renewed.some(({ id }) => id === member)))
    .map(({ id }) => id);
}

function differInAdmissions(one: ClusterMap, other: ClusterMap): boolean {
  return one.nodes.some(({ id, incarnation, renewals = 0 }) =>
    other.nodes.some(
      (node) => node.id === id && (node.incarnation !== incarnation || (node.renewals ?? 0) !== renewals),
    ),
  );
}

/** Merges two maps of one store. */
export function mergedMap(mine: ClusterMap, theirs: ClusterMap): ClusterMap {
  const ordered = order(mine, theirs);
  const isNewer = ordered === 0 ? theirs.epoch > mine.epoch : ordered < 0;
  const [base, other] = isNewer ? [theirs, mine] : [mine, theirs];
  const shared = new Set(
    base.groups.slice(0, countSharedShards(other, base)).flatMap(({ members }) => members),
  );
  const nodes = base.nodes.map((node) =>
    newerNode(
      node,
      other.nodes.find(({ id }) => id === node.id && (ordered === 0 || shared.has(id))),
    ),
  );
  const groups = base.groups.map((group, index) =>
    ordered === 0 && other.groups[index]?.isEmpty === true ? { ...group, isEmpty: true } : group,
  );
  const slotOwners =
    ordered === 0
      ? base.slotOwners.map((owner, slot) => {
          if (other.slotOwners[slot] === owner) return owner;
          const home = getHomeGroup(slot, getShardCount(base));
          return other.slotOwners[slot] === home ? home : owner;
        })
      : base.slotOwners;
  const level = atLevel(Math.max(getLevel(mine), getLevel(theirs)));
  const founded = withFoundingSlots(base, listRenewedShards(base, nodes), other.foundingSlots);
  const both = withOwners({ ...founded, nodes, groups, ...level }, slotOwners);
  const content = serializeContent(both);
  const epochs = [mine, theirs].filter((map) => serializeContent(map) === content).map(({ epoch }) => epoch);
  const highest = Math.max(mine.epoch, theirs.epoch);
  // A node takes no map with the epoch of its own, even if that includes everything.
  const isTie = mine.epoch === theirs.epoch && differInAdmissions(mine, theirs);
  return { ...both, epoch: epochs.includes(highest) && !isTie ? highest : highest + 1 };
}
