/** Options for the core of a replicated log. */
import type { HeartbeatSchedule } from './heartbeat-schedule.js';
import type { TransferReason } from './leader-transfer.js';
import type { ConfigurationAt, HardState, LogReader, NodeId } from './log-core.js';

export interface LogCoreOptions {
  readonly id: NodeId;
  /**
   * The configuration as of some index: from a checkpoint, or else the group's first one. Later ones are read from the log. A
   * node that is not in the configuration follows like a learner.
   */
  readonly configuration: ConfigurationAt;
  /** The stable part of the log. Entries handed out in effects must be readable there before the next call. */
  readonly log: LogReader;
  readonly hardState: HardState;
  /** The index that the recovered state reflects; must be within the log. The commit index starts here. */
  readonly appliedIndex: number;
  /** The state came from a snapshot as of this entry, and the log up to there may differ from the one that has led to it. Default: 0. */
  readonly snapshotIndex?: number;
  /** Shortest silence after which a follower campaigns; each wait is a random value in [t, 2t). */
  readonly electionTimeoutMs: number;
  /** A shorter silence after which followers campaign, as long as the leader's messages arrive on time (`protocol/raft/adaptive-timeout.ts`). */
  readonly leaderSilenceMs?: number | undefined;
  /**
   * How long a voter waits for a leader after it starts; by default the usual election timeout. A short wait is safe, and does
   * not depose a leader that a majority hears, because that majority rejects the pre-vote.
   */
  readonly firstElectionWaitMs?: number;
  readonly heartbeatIntervalMs: number;
  /** Shared by all groups of a node. */
  readonly schedule?: HeartbeatSchedule;
  /** The maximum entry payload in one append. */
  readonly maxAppendBytes: number;
  /** The maximum number of appends in flight to one follower. */
  readonly maxInflightAppends: number;
  /** The limit on the entry payload of all appends in flight to one follower. Beyond it, no further append is sent. */
  readonly maxInflightAppendBytes: number;
  /**
   * The limit on payload that is proposed but not yet committed. Beyond it, `propose` rejects entries; a single entry is always
   * accepted.
   */
  readonly maxUncommittedBytes: number;
  /** Answer reads from the leader's lease when it has one, instead of by a heartbeat round. */
  readonly leaseReads: boolean;
  /**
   * A clock that also runs while the machine is suspended, which the monotonic clock usually does not; it may jump. A lease ends
   * when either clock says so.
   */
  readonly wallMs?: () => number;
  /** How much clocks may disagree on the length of a time-out, as a ratio; the lease is shortened by it. */
  readonly maxClockDrift: number;
  /**
   * Returns the time since a member's node last delivered anything over the path that the member's messages take, since those may
   * be delayed behind large ones. If absent, only the member's own messages count.
   */
  readonly silentMs?: (member: NodeId) => number;
  /**
   * Returns whether long work explains why a member has not sent the awaited message since `heardAtMs`. That is the time of
   * its last real message in this role, never one that a stall or an excuse has moved. Default: no silence is excused.
   */
  readonly isSilenceExcused?: (
    member: NodeId,
    awaited: 'heartbeat' | 'response',
    heardAtMs: number,
  ) => boolean;
  /** Members that lead only when no other member can, and only briefly: log replicas. Default: none. */
  readonly isReserve?: (member: NodeId) => boolean;
  /** Members, possibly this one, that are known to be late in applying committed entries. Others lead first. Default: none. */
  readonly isLagging?: (member: NodeId) => boolean;
  /** Returns whether this member applies its entries promptly. If so, it applies all of them before it hands over. Default: false. */
  readonly keepsUp?: () => boolean;
  /** Called when the core begins a transfer of leadership that the caller has not requested. */
  readonly onTransfer?: (reason: TransferReason, successor: NodeId) => void;
  /**
   * Members may acknowledge entries before these are synced. Then a member that loses power forgets some; when a majority does,
   * even committed entries are lost, and a leader may lack entries that are committed here. Default: false, which makes that a
   * broken invariant.
   */
  readonly mayForget?: boolean;
  /**
   * Set if this member may have lost entries when it stopped (`raft/power-loss-recovery.ts`): the maximum time that it waits to hear from all
   * others.
   */
  readonly recoveryTimeoutMs?: number | undefined;
  /**
   * There are no elections: the first voter leads, alone if necessary, until an operator names another member. Only for logs with
   * a primary.
   */
  readonly hasManualFailover?: boolean;
  /** Whether some writes of such a log are acknowledged only once a replica has them. */
  readonly awaitsReplicas?: boolean;
  /** Returns the highest epoch of such a log that the node has seen, or undefined at a level at which nodes keep none. */
  readonly findLatestEpoch?: () => number | undefined;
  /** A float in [0, 1). */
  readonly random: () => number;
  /** Monotonic time of the start. */
  readonly nowMs: number;
}
