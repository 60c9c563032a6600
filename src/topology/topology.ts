/**
 * The contract of a topology: where the cluster map comes from, how a node learns it, and how it changes. Code that does not
 * depend on this uses the known map (`cluster/known-map.ts`). Another topology is a folder beside `managed/`, its name in
 * `names.ts` and a line in `index.ts`.
 */

import type { UserDescription } from '../access/user.js';
import type { Logger } from '../base/logger.js';
import type { KnownMap } from '../cluster/known-map.js';
import type {
  BucketChanges,
  BucketSpecification,
  ClusterMap,
  NodeDescription,
  OwnedSlots,
  SlotMigration,
} from '../cluster/map.js';
import type { ArrivedSlots, FilledReport, MapChange, MigrationReport } from '../cluster/map-change.js';
import type { Env } from '../env/env.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { EntryRejection, FoundingVote, Hello } from '../peers/hello.js';
import type { Membership } from '../peers/membership.js';
import type { PeerHub } from '../peers/peer-hub.js';
import type { PlacementName } from '../placement/index.js';
import type { NodeId } from '../protocol/log-core.js';
import type { ConditionWaiter } from '../replication/condition-waiter.js';
import type { Driver } from '../replication/driver.js';
import type { RecoverGroup } from '../replication/log/log-groups.js';
import type { Replica } from '../replication/log/replica/replica.js';
import type { ReplicaHost } from '../replication/log/replica/replica-host.js';
import type { MessageReceiver } from '../replication/runtime.js';
import type { FoundingRule } from './names.js';
import type { ShardDescription } from './static/shards.js';

/** The state of one replica, as its node reports it. Members are named by `toMemberId`. */
export interface ReplicaReport {
  readonly log: number;
  readonly member: string;
  readonly voters: readonly string[];
  /** The former voters, during a change of members. */
  readonly outgoing: readonly string[];
  readonly isLeader: boolean;
  /** Whether this leader has passed a read barrier since the survey began. */
  readonly isConfirmed: boolean;
  /** Whether the replica has its state, and expects no slot from another node. */
  readonly hasData: boolean;
  /** Whether a power failure may have lost entries that the replica had acknowledged. */
  readonly isInDoubt: boolean;
}

export interface ReplicaSurveyor {
  /** Returns the numbers of a group's logs. A ring has none. */
  listLogs(map: ClusterMap, group: number): readonly number[];
  /** Resolves with the replicas of those nodes that respond in time. */
  survey(nodes: readonly NodeId[]): Promise<ReadonlyMap<NodeId, readonly ReplicaReport[]>>;
}

/** The parts of a node that its topology uses. */
export interface TopologyHost {
  readonly env: Env;
  readonly logger: Logger;
  readonly self: NodeDescription;
  readonly directory: string;
  /** Whether the data directory has never been used before. */
  readonly isFirstStart: boolean;
  /** Whether the data directory has come about by copying another one, at any time. */
  readonly wasCopied: boolean;
  readonly peers: PeerHub;
  readonly membership: Pick<Membership, 'missingMs' | 'reachable' | 'setMonitored'>;
  readonly known: KnownMap;
  readonly conditions: ConditionWaiter;
  readonly replicas: ReplicaSurveyor;
  readonly cluster: {
    readonly name: string;
    readonly join: readonly string[];
    readonly founding: FoundingRule;
    readonly shards?: readonly ShardDescription[];
    readonly shardsFile?: string;
    readonly hasShardsAlone?: boolean;
    readonly replicas: number;
    readonly placement: PlacementName;
    readonly replaceAfterMs: number;
    readonly successors?: number;
  };
  /** Buckets to create when the cluster forms. */
  readonly buckets: readonly BucketSpecification[];
  /** The first users of a new cluster, or all users of a cluster whose map comes from files; the same on all its nodes. */
  readonly users: readonly UserDescription[];
  /** The leader of group 0, as far as this node knows. */
  mapLeader(): NodeId | undefined;
  /** Returns whether this node leads the group, and the group has migrated away all of its slots, which others have on disk. */
  hasMigratedAll(group: number): boolean;
  /** Returns why the node does not serve, or undefined if it does. */
  notServing(): string | undefined;
  /** Called with a map from a peer, or one that was decided here. It may be older than the current one. */
  onMap(map: ClusterMap): void;
  /** Called when the node must stop. */
  onFailure(error: Error): void;
  readonly driver: Pick<Driver, 'schedule'>;
}

/** Changes of the map's buckets. They resolve when the reachable peers know of them, and reject when no node can decide. */
export interface BucketAdministration {
  /** A bucket whose keys live together goes to one of `emptiestGroups`, if they are given. */
  create(bucket: BucketSpecification, emptiestGroups?: readonly number[]): Promise<BucketDescription>;
  update(name: string, changes: BucketChanges): Promise<BucketDescription>;
  drop(name: string): Promise<void>;
  /** Removes all records of an eventual bucket up to this version. */
  flush(name: string, version: number): Promise<BucketDescription>;
}

/** Changes of the members of the cluster. They resolve when the change is decided; `NodeDescription.leaving` shows the progress. */
export interface NodeAdministration {
  /**
   * The node is removed from the map when others have its data. With `givesUp`, if the node is down, data that only it may have
   * is given up. This also applies to a node that is already leaving.
   */
  remove(id: NodeId, givesUp?: boolean): Promise<NodeDescription>;
  /** A spare replaces the node. */
  replace(id: NodeId, by: NodeId, givesUp?: boolean): Promise<NodeDescription>;
  /**
   * Lets in a node that waits with an empty data directory, and resolves with warnings for the operator. Without `acceptsLoss` it
   * rejects with CONDITION_FAILED unless the others can refill the node.
   */
  admit(id: NodeId, acceptsLoss: boolean): Promise<readonly string[]>;
  /** Reports which records of eventual buckets a node has. */
  reportFilled(id: NodeId, report: FilledReport): Promise<NodeDescription>;
}

/** Changes of the owners of slots. */
export interface SlotAdministration {
  /**
   * Plans that these slots move to these groups, and resolves with all planned movements; `ClusterMap.moves` shows the progress.
   * `epoch` is given if the plan is valid only for the map of that epoch.
   */
  plan(owners: readonly OwnedSlots[], epoch?: number): Promise<readonly SlotMigration[]>;
  /** Pauses movements, or resumes them: while paused no further slot begins to move. */
  pause(paused: boolean): Promise<readonly SlotMigration[]>;
  /** Reports that these slots have arrived at their new group, in the logs of these replications. */
  moved(slots: readonly ArrivedSlots[], replications: readonly string[]): Promise<void>;
  /** Only a topology whose map a group decides takes these reports. */
  report?(report: MigrationReport): Promise<void>;
  /** Returns whether the source group may freeze slots for the target. If absent, it always may. */
  mayMigrate?(map: ClusterMap, source: number, target: number): boolean;
}

/**
 * Changes of users and their rights. They resolve when the reachable peers know of them. They reject when no node can decide, and
 * with NOT_PERMITTED when no user would be left who may change users.
 */
export interface UserAdministration {
  /** `user.revision` is that of the state on which the change is based. Rejects with CONDITION_FAILED if the user has changed since. */
  set(user: UserDescription): Promise<UserDescription>;
  /** Removes all of them or none. */
  remove(names: readonly string[]): Promise<void>;
}

/** Changes of the shards of a store that a file describes. */
export interface ShardAdministration {
  /**
   * Doubles the number of shards, with the existing ones first in the list, or keeps only the first half of them. Slots begin to
   * move. Resolves with the new map.
   */
  reshard(shards: readonly ShardDescription[]): Promise<ClusterMap>;
  /** Returns why a resharding waits for the operator, or undefined if it does not. */
  getWaitReason?(): string | undefined;
}

/** A node's position on a ring without a master. */
export interface RingPosition {
  readonly predecessor: NodeId | undefined;
  /** The next nodes, the nearest first. */
  readonly successors: readonly NodeId[];
  /** Distant nodes, the nearest first. */
  readonly fingers: readonly NodeId[];
  /** Number of nodes to which this one has links now. */
  readonly links: number;
}

export interface Topology extends MessageReceiver {
  /** Configured addresses of other nodes, which this one asks before it knows a map. */
  readonly contacts: readonly string[];
  /** The settings from which the first map is computed, besides the nodes. Nodes that disagree on them reject each other. */
  readonly settings: string;
  /** Whether this node is about to fail, because a peer has other settings. It must not begin to serve with its own meanwhile. */
  readonly isRefused?: boolean;
  /**
   * Called when this node has a map: resolves with the map to continue with when the node may take part with its current
   * configuration, and rejects when it may not.
   */
  check(map: ClusterMap): Promise<ClusterMap>;
  /** Called when this node has no map: begins to look for its cluster. */
  begin(): void;
  /** Whether this node, without a map, forms a new cluster. False if its cluster already exists, and has a map. */
  readonly isFirst: boolean;
  /** Describes what a node without a map is waiting for. Returns undefined if there is nothing. */
  awaited(): string | undefined;
  /** Handles the hello of another node. Returns false if it does not belong to this cluster. */
  receiveHello(hello: Hello): boolean;
  /** Returns whether `receiveHello` needs the map of this node of another cluster, which has called this one as its member. */
  wantsForeignMap?(node: NodeDescription): boolean;
  /** This node's vote on the founders of its cluster. Absent if it has not voted, or the topology has no such vote. */
  readonly foundingVote?: FoundingVote | undefined;
  /** Returns why the cluster does not admit a node with this id, or undefined if none was rejected. */
  getEntryRejection(node: NodeId): EntryRejection | undefined;
  readonly renewals: {
    /** Returns why a node that runs with an empty data directory is not let in, or undefined if none waits under this id. */
    getWaitReason(node: NodeId): string | undefined;
  };
  /** Called when a frame of this peer has a newer epoch than this node's map. */
  newerMapSeen(peer: NodeId): void;
  /** Tells a peer that it has left the cluster, before the links to it end. */
  dismiss(peer: NodeId): void;
  /** The replica of group 0, where a log decides the map. Called only on nodes in the map's group 0. */
  openMapReplica(host: ReplicaHost, recover: RecoverGroup): Replica<never>;
  /** Reports that a group has the members of the map with this epoch, according to its leader. */
  settleGroup(group: number, epoch: number): void;
  readonly buckets: BucketAdministration;
  readonly nodes: NodeAdministration;
  readonly slots: SlotAdministration;
  readonly users: UserAdministration;
  /** Makes a change, and resolves when this node has the newest map that it has heard of. Absent if files decide the map. */
  changeMap?(change: MapChange): Promise<void>;
  /** Raises the level in the map. The caller has made sure that all nodes support it. */
  raiseLevel(level: number): Promise<void>;
  /** Called with each new map to choose the nodes to which this node keeps links. If absent, it keeps links to all nodes. */
  keepLinks?(): void;
  /** This node's position on the ring, according to its neighbours. Absent if this topology has no ring. */
  readonly ringPosition?: RingPosition | undefined;
  /** Undefined if this topology has no shards. */
  readonly shards?: ShardAdministration;
  tick(nowMs: number): void;
  /** Fails every change in flight. */
  stop(): void;
}
