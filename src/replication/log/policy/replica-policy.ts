/**
 * Everything in which a replica treats one log protocol differently from another. A replica asks its policy, and never which
 * protocol runs. `RaftReplicaPolicy` is the plain case, and the other policies override what their protocols change.
 */

import type { Clock } from '../../../env/env.js';
import type { LogEntry, PairReads, PrimaryLog, ToleratedLosses } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { SlotWitnesses } from '../migration/slot-witnesses.js';
import type { ReplyGateOptions } from '../primary/reply-gate.js';
import type { OpenCuts } from '../replica/open-cuts.js';
import type { Replies } from '../replica/replies.js';
import type { SlotRules } from './slot-rules.js';

export interface PolicyOptions {
  /** Whether only operators appoint the group's primary. Such a group may have logs of the other protocols too. */
  readonly hasManualFailover?: boolean;
}

/** What a policy may need to decide when replies are sent. */
export interface ReplySources extends Pick<ReplyGateOptions, 'replicasAwaited'> {
  readonly openCuts: Pick<OpenCuts, 'respond'>;
}

export interface ReplicaPolicy {
  /** Whether an applied entry can be lost, so that a state may contradict the next leader's log. */
  readonly mayDiverge: boolean;
  /** Whether a leader hands over to the first member in the cluster map. */
  readonly prefersFirstMember: boolean;
  /** Whether leadership passes to another member when the leader's node stops. */
  readonly handsOverOnStop: boolean;
  /** Whether only the leader proposes entries. */
  readonly hasSingleProposer: boolean;
  /** Whether a member's proposals stay valid when it stops leading. */
  readonly keepsProposals: boolean;
  /** The protocol lets the log be compacted up to this index. */
  readonly compactableIndex: number;
  /** Whether a leader that could commit alone waits for a majority at present. */
  readonly waitsForMajority: boolean;
  /** Whether an entry with content is the only one that was ever proposed for its index, so that it is valid before it is applied. */
  readonly hasUniqueEntries: boolean;
  /** Whether entries may be acknowledged before they are synced. Otherwise `losses` never reports any. */
  readonly toleratesLosses: boolean;
  readonly losses: ToleratedLosses;
  readonly pairReads: PairReads;
  /** Whether the entries that `restoreEntries` has appended are durable. */
  readonly areRestoredEntriesDurable: boolean;
  readonly slotRules: SlotRules;
  /** The log, if an election can cost the group a copy of imported slots (`../primary/slot-copies.ts`). */
  readonly revocableLog: Pick<PrimaryLog, 'settledIndex'> | undefined;

  /** Returns whether this member may propose requests. */
  accepts(isLeading: boolean): boolean;
  /** Starts to confirm who the members are. Returns false if the leader knows that without asking. */
  confirmMembers(nowMs: number): boolean;
  /** Makes a member the leader at an operator's request. Returns false if that is not possible. */
  appoint(member: MemberId, nowMs: number): boolean;
  /** Hands over because this leader cannot serve requests, even where only operators change the leader otherwise. */
  forceHandOver(successor: MemberId, nowMs: number): void;
  /** Returns whether a member without a state may have acknowledged entries that it no longer knows. */
  hasForgotten(hasPromised: boolean): boolean;
  /** Returns whether a leader's state is recent enough for a snapshot. Its log ended at `inheritedIndex` when it began to lead. */
  maySendState(appliedIndex: number, inheritedIndex: number): boolean;
  /** Returns whether the log can continue from a snapshot that was sent in this term. */
  mayRestore(term: number): boolean;
  /** Keeps the member from doing what conflicts with a decided snapshot, until the log continues from that. */
  setRestoring(isRestoring: boolean): void;
  /** Appends the entries that came with a snapshot. There are some only if the state `mayDiverge`. */
  restoreEntries(entries: readonly LogEntry[]): void;
  /** Lets a member that has kept its diverged state take part again. */
  clearContradiction(): void;
  /** Records that parts of the state reflect entries up to this index, which came with a snapshot. */
  setReflectedIndex(index: number): void;
  /** Makes a leader that could commit alone wait for a majority, or ends that wait. */
  requireMajority(isRequired: boolean): void;
  /** Returns whether a script's trial would see the state that its entry will be applied to, as far as this member can know. */
  isLogApplied(appliedIndex: number, hasBacklog: boolean): boolean;
  /** Returns whether members should leave proposing to the leader for a while after this entry. */
  needsSingleProposer(payload: Buffer): boolean;
  createReplies(sources: ReplySources): Replies;
  createSlotWitnesses(clock: Pick<Clock, 'monotonicMs'>): SlotWitnesses;
}
