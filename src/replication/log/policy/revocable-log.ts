/**
 * What a replica needs only if its leader commits alone, so that the next leader may lack applied entries. `../primary/` implements
 * it. Raft and Mencius have no such log, and skip every call through `ReplicaPolicy.revocable`.
 */

import type { KnownMap } from '../../../cluster/known-map.js';
import type { Clock } from '../../../env/env.js';
import type { ShardEpoch } from '../../../peers/hello.js';
import type { LastEntry, LogCore, LogEntry, LogReader, NodeId } from '../../../protocol/log-core.js';
import type { TermSpan } from '../../../protocol/raft/log-summary.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import type { WriteAheadLog } from '../../../wal/types.js';
import type { DiskSpaceStatus } from '../../disk-space-status.js';
import type { MemberId, MemberIds } from '../leadership/member-ids.js';
import type { Replies } from '../replica/replies.js';

export interface RevocableLog {
  /** Whether the leader waits for a majority at present (`ImportedCopies.protect`). */
  readonly waitsForMajority: boolean;
  /** Whether the entries that `restoreEntries` has appended are durable. */
  readonly areRestoredEntriesDurable: boolean;

  /** Makes a member the leader at an operator's request. Returns false if that is not possible. */
  appoint(member: MemberId, nowMs: number): boolean;
  /** Lets a member that has kept its diverged state take part again. */
  clearContradiction(): void;
  /** Records that parts of the state reflect entries up to this index, which came with a snapshot. */
  setReflectedIndex(index: number): void;
  /** Returns the last entry that may be dropped after a checkpoint, although replicas may lack some that it reflects. */
  keepUnreplicated(log: RetainedLog): number;

  /** Returns whether a leader's state is recent enough for a snapshot. Its log ended at `inheritedIndex` when it began to lead. */
  maySendState(appliedIndex: number, inheritedIndex: number): boolean;
  /** Starts to fetch the entries after a snapshot's base that its slots already reflect. */
  fetchEntries(
    span: TermSpan,
    clock: Pick<Clock, 'monotonicMs'>,
    send: (request: Buffer) => void,
  ): EntryFetch;
  /** Appends the entries that came with a snapshot. */
  restoreEntries(entries: readonly LogEntry[]): void;

  /** `replicasAwaited` returns the number of replicas for which a write to a bucket waits. */
  createReplies(replicasAwaited: (bucketId: number) => number): Replies;
  createDiscards(replica: DiscardingReplica): Discards;
  /** Returns undefined unless an election can cost the group a copy of imported slots. */
  createImportedCopies(replica: CopyingReplica): ImportedCopies | undefined;
}

export interface RetainedLog {
  readonly host: {
    readonly self: NodeId;
    readonly log: WriteAheadLog;
    readonly memberIds: MemberIds;
    readonly diskSpace: DiskSpaceStatus;
    countLogs(): number;
  };
  readonly logNumber: number;
  /** The other members of the group. */
  readonly others: readonly MemberId[];
  readonly checkpointIndex: number;
}

export interface EntryFetch {
  readonly areComplete: boolean;
  /** Requests the next entries, unless a request is in flight. */
  request(nowMs: number): void;
  /** Returns the entries of a response if they are the next ones. */
  receive(body: Buffer): readonly LogEntry[] | undefined;
}

export interface DiscardingReplica {
  readonly group: number;
  readonly host: {
    readonly known: Pick<KnownMap, 'bucketsByReplication'>;
    readonly epochs?: { find(group: number): ShardEpoch | undefined };
    readonly divergence: { writesDiscarded(group: number, writes: number, isEstimate: boolean): void };
  };
  readonly core: Pick<LogCore, 'status'>;
  readonly groupLog: LogReader;
  readonly logEnd: LastEntry;
  readonly term: number;
}

/** Tracks the acknowledged writes that a member gives up because its leader lacks them. */
export interface Discards {
  /** Whether the log has such writes that must be set aside (`../set-aside/last-copy.ts`). */
  readonly hasLastWrites: boolean;
  beginLeading(): void;
  /** Called before the log is given up, or cut from `cutIndex` on. */
  report(cutIndex?: number): void;
}

export interface CopyingReplica {
  readonly host: { readonly memberIds: MemberIds };
  readonly machine: MigrationMachine;
  readonly appliedIndex: number;
  readonly leading: boolean;
  readonly isStateAwaited: boolean;
  otherMembers(): readonly NodeId[];
}

/** Tracks whether all members have the slots that the group has imported. */
export interface ImportedCopies {
  /** An entry after this index may be replaced by an import. */
  readonly settledIndex: number;
  reported(node: NodeId, completeIndex: number): void;
  /** Called before an entry is applied. */
  note(index: number, isImport: boolean): void;
  onStateDiscarded(): void;
  /** Makes a leader wait for a majority while a member is a log replica or may lack imported slots, and ends that wait. */
  protect(): void;
}
