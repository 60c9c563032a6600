/** The interface of a node for its client servers (`src/api`), for embedding programs and for the simulator's workloads. */

import type { KnownUsers } from '../access/user.js';
import type { ClusterMap, NodeDescription } from '../cluster/map.js';
import type { StoreFile } from '../engine/types.js';
import type { BucketDescription, BucketSpecification } from '../keyspace/types.js';
import type { NodeId } from '../protocol/log-core.js';
import type { LoadDigest } from '../protocol/swim/types.js';
import type { DamageCounters } from '../recovery/damage-monitor.js';
import type { Compactor } from '../recovery/disk-space/compactor.js';
import type { DiskSpaceState } from '../recovery/disk-space/disk-space-monitor.js';
import type { IterationParticipant } from '../replication/driver.js';
import type { GroupStatus } from '../replication/log/group-status.js';
import type { Leaders } from '../replication/log/leadership/leaders.js';
import type { FailoverOptions } from '../replication/log/primary/failover/host.js';
import type { EventualStatistics } from '../replication/quorum/statistics.js';
import type { ReadinessReason } from '../replication/readiness-reason.js';
import type { PausedClient, Request, Route } from '../replication/request.js';
import type { BackupProgress, BackupRequest } from '../services/backup/index.js';
import type { RunningWait } from '../services/blocking/wait.js';
import type { LevelStatus } from '../services/levels/cluster-level.js';
import type { Channels } from '../services/pubsub/channels.js';
import type { Measure, MoveProgress, RebalancePlan } from '../services/rebalance/types.js';
import type { Watch } from '../services/watch/watch.js';
import type { ScriptNode } from '../store/scripts/script-node.js';
import type { HottestSlot } from '../store/slots/slot-loads.js';
import type { TopologyName } from '../topology/names.js';
import type {
  BucketAdministration,
  NodeAdministration,
  RingPosition,
  ShardAdministration,
  SlotAdministration,
  Topology,
  UserAdministration,
} from '../topology/topology.js';
import type { ClientTraffic } from './statistics/client-traffic.js';
import type { QueueReport } from './statistics/queue-statistics.js';
import type { RateHistory } from './statistics/rate-history.js';
import type { Reports } from './statistics/reports.js';
import type { LogPositions, WrittenKeys } from './written-keys.js';

export type { BucketSpecification } from '../cluster/map.js';

export interface NodeCounters extends DamageCounters {
  readonly startedAtMs: number;
  readonly commandsProcessed: number;
  readonly commandsForwarded: number;
  readonly reads: number;
  readonly writes: number;
  readonly entriesApplied: number;
  /** Keys that the replicas on this node have removed because of their TTL, and because of the bounds of their bucket. */
  readonly expiredKeys: number;
  readonly evictedKeys: number;
  /** Size of the keys and values that were read in the background to find damage. */
  readonly scrubbedBytes: number;
  readonly elections: number;
  readonly discardedWrites: number;
  readonly framesSent: number;
  readonly framesReceived: number;
  readonly peerBytesSent: number;
  readonly peerBytesReceived: number;
  readonly checkpoints: number;
  /** Current size of the log, which shrinks after checkpoints. */
  readonly logBytes: number;
  readonly logWrittenBytes: number;
  readonly logSyncs: number;
  /** Moving average of the duration of a sync. */
  readonly logSyncMs: number;
  readonly logTotalSyncMs: number;
  /** Number of directories to which the log is written. */
  readonly logCopies: number;
  /** Damaged regions of the log that were repaired when the node started. */
  readonly logRepairedPlaces: number;
  readonly memoryBytes: number;
  readonly dataBytes: number;
}

/** A member of the cluster, with its state according to this node's gossip. */
export interface MemberStatus {
  readonly id: NodeId;
  readonly state: 'alive' | 'suspect' | 'dead';
  /** Whether there is a link to the member and it is not considered dead. */
  readonly reachable: boolean;
  /** Time since the last change of the state. */
  readonly stateAgeMs: number;
  /** The load that the member reports, or undefined before its first report. */
  readonly load: LoadDigest | undefined;
}

/** The free space on the disk of a node's data directory. */
export interface DiskStatus {
  /** `full`: the node accepts no writes except deletions. */
  readonly state: DiskSpaceState;
  /** Absent if the system does not report it, and before the first measurement. */
  readonly freeBytes?: number;
  readonly totalBytes?: number;
}

export interface NodeState {
  /** 'starting' until the node has recovered and knows a map. 'failed' after a disk failure, when it acknowledges nothing. */
  readonly phase: 'starting' | 'serving' | 'stopping' | 'failed';
  readonly reason: string;
}

/** A running node. */
export interface NodeServer {
  readonly id: NodeId;
  readonly version: string;
  readonly topology: TopologyName;
  readonly data: DataApi;
  readonly admin: AdminApi;
  readonly status: StatusApi;
  stop(options?: StopOptions): Promise<void>;
}

/** Serves clients' requests: commands, watches and publish/subscribe. */
export interface DataApi {
  /** Publish/subscribe over the whole cluster. */
  readonly channels: Channels;
  /** The information about this node that is available to scripts running on it. */
  readonly scriptNode: Pick<ScriptNode, 'info'>;
  /** The loop that batches the work of the node. */
  readonly loop: {
    /** Registers a client server to be called in the node's loop iterations from now on. */
    addParticipant(participant: IterationParticipant): void;
    /**
     * Signals that all requests of this event loop iteration have been submitted, so that they start now rather than in the next
     * one. This call is optional.
     */
    runScheduled(): void;
  };
  /** Executes a command. Never throws. */
  submit(request: Request): void;
  /**
   * Like `submit`, but lets a blocking command block. The client's earlier writes must have completed. Returns undefined when the
   * command does not block. Its attempts are submitted to `route`, which defaults to this node.
   */
  wait(request: Request, route?: Route): RunningWait | undefined;
  /**
   * Watches the keys of a linearizable bucket that begin with a prefix. `after` is the encoded position to resume from, or
   * undefined to start now. `onEvents` is called when there are events to take. Throws `QuoinError`.
   */
  watch(bucket: BucketDescription, prefix: Buffer, after: string | undefined, onEvents: () => void): Watch;
  /** Fails the requests that wait for a log and that their clients' gates no longer admit. */
  recheckRequests(): void;
  /** Returns whether a pipelined write to an eventual bucket must wait for the disk. If so, `unpause` is called later. */
  holdsPipeline(client: PausedClient): boolean;
  bucketByName(name: string): BucketDescription | undefined;
  bucketById(id: number): BucketDescription | undefined;
  /**
   * Returns the group that owns a slot, with its leader as far as this node knows it. With a bucket, the leader is the node that
   * answers for its keys.
   */
  locate(
    slot: number,
    bucket?: BucketDescription,
  ): { readonly group: number; readonly leader: NodeId | undefined };
  /**
   * Returns the keys of a bucket that were written after these positions in the logs that this node leads. Without positions, it
   * returns only the current ends of the logs. Returns undefined if the logs no longer go back that far.
   */
  keysWritten(bucket: BucketDescription, since?: LogPositions): WrittenKeys | undefined;
  /** Returns whether this node orders the writes of the key. */
  leadsKey(bucket: BucketDescription, key: Buffer): boolean;
  /**
   * Waits until this node's earlier writes are on at least `replicas` followers, or the timeout expires. Returns the number of
   * followers that have them.
   */
  waitForReplicas(
    slot: number,
    replicas: number,
    timeoutMs: number,
    bucket?: BucketDescription,
  ): Promise<number>;
}

/** Changes the cluster, and runs the operators' other tasks. */
export interface AdminApi {
  readonly buckets: Pick<BucketAdministration, 'create' | 'update' | 'drop'> & {
    /** Applies an entry of an application's `buckets` once (`configured/`). `checkUpdate` may refuse a change of an existing bucket. */
    apply(bucket: BucketSpecification, checkUpdate?: () => void): Promise<void>;
  };
  readonly nodes: Pick<NodeAdministration, 'remove' | 'replace' | 'admit'>;
  readonly slots: Pick<SlotAdministration, 'plan' | 'pause'>;
  readonly users: UserAdministration;
  /** Rejects with NOT_SUPPORTED unless the cluster is a static store. */
  readonly shards: ShardAdministration;
  readonly level: Pick<LevelStatus, 'raise' | 'keepWhile'>;
  readonly rebalancer: {
    /** Plans which slots must move so that all groups have the same amount, and decides the plan unless it is a dry run. */
    rebalance(by: Measure, isDryRun: boolean): Promise<RebalancePlan>;
    readonly progress: MoveProgress;
  };
  readonly failovers: {
    /** Returns the primary of a group for its buckets with primary replication, as far as this node knows. */
    getPrimary(group: number): NodeId | undefined;
    /** Makes another node the primary of a group. Resolves with the new primary. */
    order(group: number, to?: NodeId, options?: FailoverOptions): Promise<NodeId>;
  };
  readonly backups: {
    /** Streams a backup as bytes (`services/backup/format.ts`). Rejects when it cannot start. Later failures are reported in its last chunk. */
    make(request: BackupRequest): AsyncGenerator<Buffer, void, undefined>;
    /** The backups that this node is making. */
    readonly running: readonly BackupProgress[];
  };
  readonly compactor: Pick<Compactor, 'start' | 'status'>;
  /** Gives up the keys that this node cannot set aside, and returns their groups. Without `acceptsLoss` it throws. */
  discardKeptCopy(acceptsLoss: boolean): readonly number[];
  /** Resolves when this node has no keys left that belong to other nodes (`cleaning.ts`). */
  clean(): Promise<void>;
}

/** Reports the state of the node, and that of the cluster as far as the node knows it. */
export interface StatusApi {
  readonly lifecycle: {
    /** Whether the cluster has decided that this node leaves. Clients should then use other nodes. */
    readonly isLeaving: boolean;
    /** Returns the reasons for which a serving node is not ready, or an empty list when it is. */
    readinessReasons(): readonly ReadinessReason[];
    /** Calls back with each regular wake-up of the node: its delay by a busy event loop, and the node's monotonic time. */
    watchTicks(watcher: (lateMs: number, nowMs: number) => void): void;
  };
  /** Whether this node is cut off from the majority of groups (`isolation.ts`). */
  readonly isolation: {
    /** The time since the node was last cut off from a group. */
    readonly elapsedMs: number;
    readonly hasLostLogs: boolean;
    /** Returns the time since a node was last in contact, which is infinite without a link. */
    measureSilence(node: NodeId): number;
    /** Returns the log that orders the writes of a bucket in a slot. */
    getLogNumber(bucket: BucketDescription, slot: number): number;
    /** Returns whether this node is cut off from all logs that order the writes of a bucket. */
    isCutOff(bucket: BucketDescription): boolean;
    /** Returns whether the clients of a bucket that need this log should try another node. */
    isCutOffFromLog(bucket: BucketDescription, logNumber: number): boolean;
  };
  /** Recognizes writes whose clients may have gone on at another node (`failover/late-writes.ts`). */
  readonly lateWrites: {
    /** The shortest silence for which a leader can be replaced. */
    readonly minStallMs: number;
    /** Calls the listener at the end of each absence. A route may be sending requests at that moment. */
    onAbsence(listener: (nowMs: number) => void): void;
    /** Grows whenever an absence makes more connections outdated. */
    readonly revision: number;
    /** Whether the node may still be finding out which writes its last absence has made late. */
    readonly wasAbsentRecently: boolean;
    /** Notices a stall that has just ended, and returns the node's monotonic time. */
    checkClock(nowMs?: number): number;
    /** Returns whether all writes to a log are late on a connection that was opened at this time. */
    isOutdated(bucket: BucketDescription, logNumber: number, openedAtMs: number, nowMs: number): boolean;
    /** Returns whether a write is late if its connection has ended. */
    wasDelayed(logNumber: number, submittedAtMs: number): boolean;
    /** Returns whether a write must wait, because the end of its connection may still be unread. */
    awaitsEnd(logNumber: number, submittedAtMs: number): boolean;
    /** Returns whether a write must wait, because the node cannot tell yet whether it is late. */
    holdsWrite(logNumber: number, submittedAtMs: number, nowMs: number): boolean;
  };
  /** The level that the cluster uses, and the releases of its nodes. */
  readonly level: Omit<LevelStatus, 'raise' | 'keepWhile'>;
  readonly membership: {
    /** Returns all members including this node, in the order of the map. */
    states(): readonly MemberStatus[];
  };
  readonly peers: {
    /** Explains for users why a peer cannot be reached, with the result for each address. Returns undefined if it is reachable. */
    getProblem(node: NodeId): string | undefined;
  };
  readonly renewals: Topology['renewals'];
  readonly eventual: {
    /** Returns undefined until the cluster is known. */
    statistics(): EventualStatistics | undefined;
    /** Returns the digest of a slot in all eventual buckets of this node. */
    digestOfSlot(slot: number): number;
  };
  readonly engines: {
    readonly storeFile?: Pick<StoreFile, 'usage'> | undefined;
    /** Returns the bytes of keys and values that this node stores, by bucket id. */
    bucketBytes(): ReadonlyMap<number, number>;
  };
  readonly loads: {
    /** Returns the slot with the most requests that this node has served recently, or undefined if there were none. */
    hottest(): HottestSlot | undefined;
  };
  /** The statistics that the client servers collect. */
  readonly traffic: ClientTraffic;
  /** Collects reports from all nodes, for displaying the cluster. */
  readonly reports: Reports;
  readonly transfers: Leaders['transfers'];
  /** The requests of this node's clients in the last hour. */
  readonly rates: RateHistory;
  state(): NodeState;
  /**
   * Returns true when the cluster can lose another node as safely as before this one was away, and every group that requests need
   * has a leader.
   */
  ready(): boolean;
  self(): NodeDescription;
  /**
   * Returns the current cluster map, or the one of an earlier epoch. Returns undefined if the cluster has not formed, or the node
   * does not know that map.
   */
  map(epoch?: number): ClusterMap | undefined;
  /** Returns the cluster's users, or undefined if it has none. A starting node uses its stored map or its configuration. */
  users(): KnownUsers;
  /** Returns cluster time, which the versions in eventual buckets contain, in milliseconds since 1970. */
  clusterTimeMs(): number;
  disk(): DiskStatus;
  /** Returns the paths of the backup files with keys that this node has given up, although they may be the last copy. */
  listSetAsideFiles(): string[];
  /** Returns a warning for each bucket with an unfinished restore, whose mark this node has as a leader or an eventual replica. */
  describeUnfinishedRestores(): string[];
  /** Returns the node's position on a ring without a master, or undefined if there is no ring or the node does not serve yet. */
  ringPosition(): RingPosition | undefined;
  groupStatus(): GroupStatus[];
  counters(): NodeCounters;
  /** Counts the jobs of the queues in this node's replicas. */
  measureQueues(): QueueReport;
  /** Returns whether a peer is connected. For this node itself it is true. */
  peerConnected(node: NodeId): boolean;
  /** Returns the number of the latest start of another node that this one has seen. */
  getPeerStart(node: NodeDescription): number | undefined;
  /** Returns the digest of a slot in this node's replica (for tests and `DEBUG`). */
  digestOfSlot(slot: number): number;
}

export interface StopOptions {
  /** Other processes wait to take the directory over, so the node does not tidy it up. */
  readonly isAwaited?: boolean;
}
