/** The parameters with which replicas are created. */

import type { Env } from '../../../env/env.js';
import type { ShardEpoch } from '../../../peers/hello.js';
import type { PeerHub } from '../../../peers/peer-hub.js';
import type { HeartbeatSchedule } from '../../../protocol/heartbeat-schedule.js';
import type { ConfigurationAt, LastEntry, NodeId } from '../../../protocol/log-core.js';
import type { WriteAheadLog } from '../../../wal/types.js';
import type { BusyNotices } from '../../busy-notices.js';
import type { Checkpointer } from '../../checkpointer.js';
import type { DiskSpaceStatus } from '../../disk-space-status.js';
import type { DiskWatch } from '../../disk-watch.js';
import type { Driver } from '../../driver.js';
import type { DecidedSpool } from '../../group-note.js';
import type { Starvation } from '../../starvation.js';
import type { MemberId, MemberIds } from '../leadership/member-ids.js';
import type { StepDown } from '../leadership/transfer-history.js';
import type { LogProtocol } from '../log-protocol.js';

/** State that all replicas of a node share. */
export interface ReplicaHost {
  readonly env: Env;
  readonly self: NodeId;
  readonly memberIds: MemberIds;
  readonly log: WriteAheadLog;
  readonly peers: PeerHub;
  readonly driver: Driver;
  readonly busy: BusyNotices;
  readonly protocol: LogProtocol;
  readonly timing: LogTiming;
  readonly heartbeats: HeartbeatSchedule;
  /** Whether the machine has lost power, and with it possibly entries that this node has acknowledged (`src/node/directory/starts.ts`). */
  readonly mayLackWrites: boolean;
  readonly checkpointer: Pick<Checkpointer, 'mayApplyNext' | 'noteApplied' | 'request' | 'renewMirror'>;
  readonly diskSpace: DiskSpaceStatus;
  /** Absent where replicas run without a whole node. */
  readonly epochs?: {
    find(group: number): ShardEpoch | undefined;
    findStored(group: number): ShardEpoch | undefined;
  };
  /** Absent where replicas run without a whole node. */
  readonly starvation?: Starvation;
  /** While the disk hangs, other nodes should lead. */
  readonly disk: Pick<DiskWatch, 'hangs'>;
  /** Returns how many logs of this protocol the node has. */
  countLogs(): number;
  /** Called when a replica's role, term or known leader has changed. */
  onLeadership(logNumber: number, leader: NodeId | undefined, term: number): void;
  /** Called when a replica has stopped leading in this term. Absent where replicas run without a whole node. */
  onStepDown?(logNumber: number, term: number, stepDown: StepDown): void;
  /** Called when a record of a bucket is damaged on every replica. */
  onRecordLost(bucketId: number, key: string): void;
  /** Called when a replica has stopped, because an invariant is broken or an entry cannot be applied. */
  onFatal(logNumber: number, error: unknown): void;
}

/** The configured timeouts and size limits of a protocol. */
export interface LogTiming {
  readonly electionTimeoutMs: number;
  readonly leaderSilenceMs?: number | undefined;
  readonly heartbeatIntervalMs: number;
  readonly leaseReads: boolean;
  readonly maxAppendBytes: number;
  readonly maxInflightAppends: number;
  readonly maxInflightAppendBytes: number;
  readonly maxUncommittedBytes: number;
}

/** The initial condition of a replica, as its durable state describes it. */
export interface ReplicaStart {
  readonly group: number;
  /** The first members of the group. */
  readonly founders: readonly MemberId[];
  /** The members in the cluster map, in order of preference for leading. */
  readonly members: readonly NodeId[];
  /** Whether the group is a shard of the topology `static`. Default: false. */
  readonly isShard?: boolean;
  /** Whether only operators appoint the group's primary (`cluster/map.ts`). Default: false. */
  readonly hasManualFailover?: boolean;
  /** See `LogCoreOptions.awaitsReplicas`. */
  readonly awaitsReplicas?: boolean;
  /** The configuration that a checkpoint recorded. If undefined, the founders are the members. */
  readonly configuration: ConfigurationAt | undefined;
  readonly appliedIndex: number;
  /** The state was being replaced when the node stopped. The leader must send a complete one before anything is applied. */
  readonly stateMissing: boolean;
  /** The spool that completes a missing state without a peer. */
  readonly spool?: DecidedSpool | undefined;
  /** The last entry of an older, complete state that is kept until the new one arrives. The log does not continue from it. */
  readonly oldState?: LastEntry | undefined;
  /** See `LogCoreOptions.snapshotIndex`. */
  readonly snapshotIndex?: number;
  /** The node has no stored data of the group and is not a founder. The group's leader admits it, with a snapshot. */
  readonly isNewcomer: boolean;
}
