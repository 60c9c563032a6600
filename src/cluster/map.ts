/**
 * The cluster map: nodes, groups, slot owners and buckets; immutable, numbered by its epoch. In the managed topology Raft group 0
 * decides it; every peer frame has the sender's epoch, and a node that is behind asks for the newer map.
 */

import type { UserDescription } from '../access/user.js';
import type { Release } from '../base/levels.js';
import type {
  BucketChanges,
  BucketDescription,
  BucketSpecification,
  JoinedBucket,
} from '../keyspace/types.js';
import type { PlacementName } from '../placement/index.js';
import type { NodeId } from '../protocol/log-core.js';

export type { BucketChanges, BucketSpecification } from '../keyspace/types.js';

export type NodeRole = 'storage' | 'coordinator' | 'log' | 'map';

export interface NodeDescription {
  readonly id: NodeId;
  /** `host:port` of each server, as clients and peers reach it. */
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
  readonly roles: readonly NodeRole[];
  readonly zone: string;
  readonly weight: number;
  /** Random id of the data directory: the same node with a new incarnation has lost its disk. */
  readonly incarnation: string;
  /**
   * Whether the node has ever lost its disk, and with it its votes and acknowledged entries. `toMemberId` then gives it a new
   * member id.
   */
  readonly forgot?: boolean;
  /** True: the node joined an existing cluster, where another node may have had its id before. */
  readonly joined?: boolean;
  /** Topology `static`: how often the node has come back without its disk. Absent: never. */
  readonly renewals?: number;
  /** The node number that is embedded in versions of eventual buckets; unique among the nodes. Absent: the node's index in `nodes`. */
  readonly ordinal?: number;
  /** The node is leaving: it hands over its data, and is removed from the map when it holds nothing. */
  readonly leaving?: boolean;
  /** The node is leaving and down: data that only it may have is given up. */
  readonly givenUp?: boolean;
  /** The node stores nothing until it replaces another node. */
  readonly spare?: boolean;
  /** Used by the placement `ring` in addition to the weight. */
  readonly virtualNodes?: number;
  readonly positions?: readonly number[];
  /**
   * The cluster-wide settings in this node's configuration. They take effect once all nodes agree. Absent: same as the current
   * arrangement.
   */
  readonly configured?: ConfiguredArrangement;
  /** The release that the node runs, as sent in its hello messages. It is not stored in maps. */
  readonly release?: Release;
}

/** An ordered list of nodes that hold the same slots. The order is the order of preference for leading. */
export interface GroupDescription {
  /** Group 0 decides the map itself and holds no slots. */
  readonly id: number;
  /** Topology `static`: the name of the shard. */
  readonly name?: string;
  /**
   * Topology `static`: whether the members elect a new primary by majority when the old one is gone. Absent: an operator names
   * the next one. A shard never changes this setting, because members that disagreed on it could end up with two primaries.
   */
  readonly elects?: boolean;
  /** Topology `static`: the number of shards is being reduced, and the nodes of this shard no longer hold anything. Absent: false. */
  readonly isEmpty?: boolean;
  readonly members: readonly NodeId[];
  /** Nodes that vote and keep the group's log, but hold no data. Absent: none. */
  readonly loggers?: readonly NodeId[];
  /** The members with which the group began, by `toMemberId`: they start without a state. Absent: its members have never changed. */
  readonly founders?: readonly string[];
  /** Nodes that may still belong to the group, while its members change: its leader has not confirmed yet that they are removed. */
  readonly departing?: readonly NodeId[];
}

/** How groups and slots are arranged when nodes come and go. */
export interface Arrangement {
  readonly placement: PlacementName;
  /** Members of each group, if there are that many nodes. */
  readonly replicas: number;
  /** Group ids are never reused. */
  readonly nextGroup: number;
}

export type ConfiguredArrangement = Pick<Arrangement, 'placement' | 'replicas'>;

/** Slots of one group, both ends included. */
export interface OwnedSlots {
  readonly first: number;
  readonly last: number;
  readonly group: number;
}

/** A range of slots that is migrating from one group to another, both ends inclusive. */
export interface SlotMigration {
  readonly first: number;
  readonly last: number;
  readonly from: number;
  readonly to: number;
  /** Identifies the migration: the epoch of the map that planned it. A later migration of the same slot has a greater number. */
  readonly movement: number;
}

/** A migration that has arrived, and whose source still keeps the slots (`kept-moves.ts`). */
export interface KeptMigration extends SlotMigration {
  /** The number of logs that each group had at the arrival. Later logs have begun with the new owner. @level 3 */
  readonly logCount: number;
}

/** Slots whose keys move from some replicas to others, in eventual buckets. */
export interface ChangingSlots {
  /** Both ends inclusive, ascending. */
  readonly ranges: readonly (readonly [first: number, last: number])[];
  /** The members of the group that has held them so far. The bucket's first n of these are the replicas before the change. */
  readonly before: readonly NodeId[];
  /**
   * Overrides of the `ReplicaChanges` fields of the same names, for these slots only. Absent: the value in `ReplicaChanges`
   * applies.
   */
  readonly begun?: number;
  readonly since?: number;
  readonly filled?: readonly NodeId[];
}

/** The n, r and w that an eventual bucket had before its number of replicas changed. */
export interface FormerCounts {
  readonly bucketId: number;
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

/** The change of replicas of eventual buckets, in progress or over; `replica-changes.ts` has the rules. */
export interface ReplicaChanges {
  /** The epoch of the latest step of the change. A replica that knows this step rejects coordinators that do not. */
  readonly since: number;
  /** The epoch at which the change began, or 0 if none is in progress. */
  readonly begun: number;
  readonly slots: readonly ChangingSlots[];
  readonly counts: readonly FormerCounts[];
  /** Nodes that have all records that they must hold, as of `since`. Applies to slots without a `filled` list of their own. */
  readonly filled: readonly NodeId[];
}

/** The logs that all groups keep for one replication (`logs.ts`). */
export interface FoundedLogs {
  readonly replication: string;
  /** Absent: the logs are as old as the cluster, and began like Raft's. */
  readonly began?: {
    readonly slots: readonly OwnedSlots[];
    /** The initial members of each group, as `toMemberId` names them. */
    readonly founders: readonly (readonly [group: number, founders: readonly string[]])[];
  };
}

/** The history of changes behind a map that no group decides. `topology/chord/ring-history.ts` defines the other fields. */
export interface MapHistory {
  /** Whether nodes have made changes concurrently. If so, some replicas existed that never appear in the history of the current map. */
  readonly hasForked: boolean;
}

/** An entry of `security.users` (`applied-entries.ts`). */
export interface AppliedUser {
  /** @level 6 */
  readonly name: string;
  /** @level 6 */
  readonly enabled: boolean;
  /** The cost and salt of the password's hash. Absent: the entry has no password. @level 6 */
  readonly salt?: string;
  /** A digest of that hash. @level 6 */
  readonly password: string;
  /** A digest of the permissions. @level 6 */
  readonly rules: string;
}

/** An entry of `buckets`. */
export interface AppliedBucket {
  /** @level 6 */
  readonly name: string;
  /** @level 6 */
  readonly replication: BucketSpecification['replication'];
  /** @level 6 */
  readonly engine: BucketSpecification['engine'];
  /** Absent: the entry has matched a bucket of either kind. @level 6 */
  readonly keys?: BucketSpecification['keys'];
  /** The settings that differ from their defaults. @level 6 */
  readonly settings: BucketChanges;
}

/** Entries of configurations, the oldest first. */
export interface AppliedEntries {
  /** Whether the record is as old as the cluster. Absent: entries may have been applied before it began. @level 6 */
  readonly isComplete?: true;
  /** @level 6 */
  readonly users: readonly AppliedUser[];
  /** @level 6 */
  readonly buckets: readonly AppliedBucket[];
  /** Entries of a change that are older than all recorded ones. The record itself has none. @level 6 */
  readonly earlier?: AppliedEntries;
}

export interface ClusterMap {
  readonly epoch: number;
  readonly clusterName: string;
  readonly clusterId: string;
  /** The level that the cluster uses (`base/levels.ts`). Absent: the first. */
  readonly level?: number;
  readonly nodes: readonly NodeDescription[];
  readonly groups: readonly GroupDescription[];
  /** The id of the owning group for each of the 16384 slots. */
  readonly slotOwners: Uint16Array;
  /** Planned and active slot migrations. A slot may have a second migration, whose source is the target of the first. Absent: none. */
  readonly moves?: readonly SlotMigration[] | undefined;
  /** The epoch at which slot migration was paused. Migrations with a greater `movement` have not begun. Absent: not paused. */
  readonly movesPausedSince?: number | undefined;
  /** The slots whose next migration may begin, as inclusive ranges (`active-slots.ts`). Absent: all. @level 2 */
  readonly activeSlots?: readonly (readonly [first: number, last: number])[];
  /** The active slots that were empty, and migrate in one batch. Absent: none. @level 3 */
  readonly emptySlots?: readonly (readonly [first: number, last: number])[] | undefined;
  /** The migrations that some members of their targets have not confirmed yet. Absent: none. @level 3 */
  readonly keptMoves?: readonly KeptMigration[] | undefined;
  /** The owners before any slot moved, with which the logs of their groups begin. Absent: no slot has moved. */
  readonly foundingSlots?: readonly OwnedSlots[];
  readonly buckets: readonly BucketDescription[];
  /** Buckets that were merged into others. Absent: none. */
  readonly joined?: readonly JoinedBucket[];
  /**
   * Bucket ids that referred to two buckets and are no longer used. A node that has stored a bucket under such an id looks it up
   * by name. Absent: none.
   */
  readonly ambiguous?: readonly number[];
  /** Logs in addition to Raft's. Absent: none. */
  readonly logs?: readonly FoundedLogs[];
  /** The replication of the log of group 0, which decides this map. Absent: Raft. */
  readonly decidedBy?: string;
  /** Groups keep no Raft log, and elect no leader. Absent: they do. */
  readonly withoutRaft?: boolean;
  /** Bucket ids are never reused. */
  readonly nextBucketId: number;
  /** Absent in maps of versions before 0.3. */
  readonly arrangement?: Arrangement;
  /** Users and their rights. Absent: everything is allowed without a login. */
  readonly users?: readonly UserDescription[] | undefined;
  /** The entries of configurations that the cluster has applied. Absent: it has no record of any. @level 6 */
  readonly applied?: AppliedEntries;
  /** The ordinal for the next new node, unless it is in use. Absent: no node has joined yet. */
  readonly nextOrdinal?: number;
  /** Absent: the replicas of eventual buckets have never changed. */
  readonly replicas?: ReplicaChanges;
  /** Absent: a group or the nodes' files decide the map. */
  readonly history?: MapHistory;
  /**
   * Topology `static`: the successive shard counts of the store, starting with the count before the first reduction. The last is
   * the current count, or the target count while slots migrate. Absent: the count has only ever grown, and equals the number of
   * `groups`.
   */
  readonly shardCounts?: readonly number[];
}

/**
 * Returns the id under which a node is a member of replicated logs. A member must never forget its votes and acknowledged
 * entries, so a new data directory under an earlier node id gets a member id of its own. This applies to a node that has lost its
 * disk, and to a node that joins, since its id may have belonged to a node which has left.
 */
export function toMemberId({
  id,
  incarnation,
  forgot = false,
  joined = false,
}: Pick<NodeDescription, 'id' | 'incarnation' | 'forgot' | 'joined'>): string {
  return forgot || joined ? `${id}@${incarnation}` : id;
}

/** Returns the slot owners as they will be after all planned migrations. */
export function plannedOwners({ slotOwners, moves }: Pick<ClusterMap, 'slotOwners' | 'moves'>): Uint16Array {
  if (moves === undefined) return slotOwners;
  const owners = slotOwners.slice();
  for (const { first, last, to } of moves.toSorted((left, right) => left.movement - right.movement))
    owners.fill(to, first, last + 1);
  return owners;
}

/** The members that begin without a state, by `toMemberId`. */
export function getFounders(group: GroupDescription): readonly string[] {
  return group.founders ?? getVoters(group);
}

/**
 * Returns whether only an operator can name the group's primary. Shards configure this with `elects`; all other groups hold
 * elections.
 */
export function hasManualFailover({ name, elects = name === undefined }: GroupDescription): boolean {
  return !elects;
}

/** Returns `ClusterMap.shardCounts`, or the number of groups if the map lacks that field. */
export function getShardCounts({
  shardCounts,
  groups,
}: Pick<ClusterMap, 'shardCounts' | 'groups'>): readonly number[] {
  return shardCounts ?? [groups.length];
}

/** All members of the group when no change is in progress: those with data first. */
export function getVoters({
  members,
  loggers,
}: Pick<GroupDescription, 'members' | 'loggers'>): readonly NodeId[] {
  return loggers === undefined ? members : [...members, ...loggers];
}

/** Returns the nodes that may vote in the group. Departing ones do until its leader has removed them. */
export function listPossibleVoters(group: GroupDescription): NodeId[] {
  return [...getVoters(group), ...(group.departing ?? [])];
}

/** Returns the node id in a member id (see `toMemberId`). */
export function toNodeId(member: string): NodeId {
  const end = member.indexOf('@');
  return end < 0 ? member : member.slice(0, end);
}

/** Returns all ids that refer to this bucket: its own first, then those of buckets that were merged into it. */
export function listBucketIds(
  { joined = [] }: Pick<ClusterMap, 'joined'>,
  { id }: BucketDescription,
): number[] {
  return [id, ...joined.filter(({ into }) => into === id).map(({ bucket }) => bucket.id)];
}

/** Indexes the buckets by every id that refers to them (see `listBucketIds`). */
export function bucketsByNumber(map: Pick<ClusterMap, 'buckets' | 'joined'>): Map<number, BucketDescription> {
  return new Map(
    map.buckets.flatMap((bucket) => listBucketIds(map, bucket).map((number) => [number, bucket] as const)),
  );
}

/** Ordinals by node. */
export function getOrdinals({ nodes }: Pick<ClusterMap, 'nodes'>): Map<NodeId, number> {
  return new Map(nodes.map(({ id, ordinal }, position) => [id, ordinal ?? position]));
}

/** Number of members in the groups that hold data: the storage nodes, at most `cluster.replicas`. */
export function getGroupSize(groups: readonly GroupDescription[]): number {
  let size = 0;
  for (const group of groups) if (group.id !== 0) size = Math.max(size, group.members.length);
  return size;
}

/** Returns whether requests depend on this group. They do not depend on a new group, which owns no slots yet. */
export function isNeeded({ slotOwners }: Pick<ClusterMap, 'slotOwners'>, group: number): boolean {
  return group === 0 || slotOwners.includes(group);
}
