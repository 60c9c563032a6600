/**
 * Everything in which a replica treats one log protocol differently from another. A replica asks its policy, and never which
 * protocol runs. `RaftReplicaPolicy` is the plain case, and the other policies override what their protocols change.
 */

import type { Clock } from '../../../env/env.js';
import type { PairReads, ToleratedLosses } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { SlotWitnesses } from '../migration/slot-witnesses.js';
import type { RevocableLog } from './revocable-log.js';
import type { SlotRules } from './slot-rules.js';

export interface PolicyOptions {
  /** Whether only operators appoint the group's primary. Such a group may have logs of the other protocols too. */
  readonly hasManualFailover?: boolean;
}

export interface ReplicaPolicy {
  /** Whether an applied entry can be lost, so that a state may contradict the next leader's log. */
  readonly mayDiverge: boolean;
  /** Present exactly if the state `mayDiverge`. */
  readonly revocable?: RevocableLog;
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
  /** Whether an entry with content is the only one that was ever proposed for its index, so that it is valid before it is applied. */
  readonly hasUniqueEntries: boolean;
  /** Whether entries may be acknowledged before they are synced. Otherwise `losses` never reports any. */
  readonly toleratesLosses: boolean;
  readonly losses: ToleratedLosses;
  readonly pairReads: PairReads;
  readonly slotRules: SlotRules;

  /** Returns whether this member may propose requests. */
  accepts(isLeading: boolean): boolean;
  /** Starts to confirm who the members are. Returns false if the leader knows that without asking. */
  confirmMembers(nowMs: number): boolean;
  /** Hands over because this leader cannot serve requests, even where operators appoint leaders. Returns whether it has begun. */
  forceHandOver(successor: MemberId, nowMs: number): boolean;
  /** Returns whether a member without a state may have acknowledged entries that it no longer knows. */
  hasForgotten(hasPromised: boolean): boolean;
  /** Returns whether the log can continue from a snapshot that was sent in this term. */
  mayRestore(term: number): boolean;
  /** Keeps the member from doing what conflicts with a decided snapshot, until the log continues from that. */
  setRestoring(isRestoring: boolean): void;
  /** Returns whether a script's trial would see the state that its entry will be applied to, as far as this member can know. */
  isLogApplied(appliedIndex: number, hasBacklog: boolean): boolean;
  /** Returns whether members should leave proposing to the leader for a while after this entry. */
  needsSingleProposer(payload: Buffer): boolean;
  createSlotWitnesses(clock: Pick<Clock, 'monotonicMs'>): SlotWitnesses;
}
