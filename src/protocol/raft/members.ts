/**
 * Changes of members, on the leader (Raft section 6; thesis 4.3): first to a joint configuration, in which a majority of the old
 * and of the new voters is needed, and once that is committed to the new one. The leader at that time continues the change.
 *
 * Invariants:
 * - a change begins when the previous one is committed, and an entry of this leader's term (thesis 4.1);
 * - the new configuration is appended when the joint one is committed, and not before;
 * - a leader that is not among the new voters leads only until the new configuration is committed (4.2.2).
 *
 * Departures: a change that affects only learners has no joint phase, because they are in no majority. A leader that leaves hands
 * over during the joint phase if it can, so that the group is not without one afterwards.
 */

import { LIMITS } from '../../base/limits.js';
import { EMPTY_CONFIGURATION } from '../configuration-codec.js';
import type { ChangeOutcome, ChangeRejection, GroupMembers, NodeId } from '../log-core.js';
import type { Roles } from './roles.js';
import type { RaftState } from './state.js';
import type { RaftLeadershipTransfer } from './transfer.js';

export class MembershipChanger {
  readonly #state: RaftState;
  readonly #roles: Roles;
  readonly #transfer: RaftLeadershipTransfer;
  /** The index of the joint configuration in which a leadership transfer was attempted. It is attempted only once. */
  #triedToLeaveAt = 0;
  readonly #keepsUp = (id: NodeId): boolean => {
    if (id === this.#state.id) return true;
    const progress = this.#state.progress.get(id);
    return progress?.mode === 'replicate' && this.#state.isActive(progress);
  };

  constructor(state: RaftState, roles: Roles, transfer: RaftLeadershipTransfer) {
    this.#state = state;
    this.#roles = roles;
    this.#transfer = transfer;
  }

  change(change: GroupMembers): ChangeOutcome {
    const reason = this.#checkChange(change);
    if (reason !== undefined) return { accepted: false, reason };
    const state = this.#state;
    const { voters, learners } = change;
    const index = state.appendConfiguration({ voters, outgoing: this.computeOutgoing(voters), learners });
    return { accepted: true, index, term: state.term };
  }

  #checkChange({ voters, learners }: GroupMembers): ChangeRejection | undefined {
    const state = this.#state;
    if (state.role !== 'leader') return 'not-leader';
    if (this.#transfer.target !== undefined) return 'transferring';
    if (state.settledIndex < state.termStartIndex) return 'term-not-committed';
    if (state.isJoint || !this.isCommitted()) return 'changing';
    if (voters.length === 0) return 'no-voters';
    if (!isValid(voters, learners)) return 'invalid-members';
    const next = state.createVoterSet({ voters, outgoing: EMPTY_CONFIGURATION.outgoing, learners });
    return next.hasMajority(this.#keepsUp) ? undefined : 'voters-behind';
  }

  /** The voters whose majority is needed in addition during a change to `voters`: none when exactly these already vote. */
  computeOutgoing(voters: readonly NodeId[]): readonly NodeId[] {
    const current = this.#state.configurations.latest.voters;
    const isSame = current.length === voters.length && voters.every((id) => current.includes(id));
    return isSame ? EMPTY_CONFIGURATION.outgoing : current;
  }

  /**
   * Returns whether another node has left the group, as far as this member knows. Such a node gets no more entries, not even the
   * one that removes it, and would request votes forever.
   */
  hasRemoved(id: NodeId): boolean {
    const { peers, settledIndex, configurations, isVoter } = this.#state;
    return isVoter && !peers.has(id) && settledIndex >= configurations.latestIndex;
  }

  /** Continues a change, when the commit index has grown, and regularly. */
  proceed(): void {
    const state = this.#state;
    if (state.isVoter && !state.isJoint) return;
    if (state.role !== 'leader' || this.#transfer.target !== undefined || !this.isCommitted()) return;
    const { latest, latestIndex } = state.configurations;
    if (!state.isJoint) this.#leave();
    else if (state.mayLead(state.id) || !this.#handOver(latestIndex))
      state.appendConfiguration({ ...latest, outgoing: EMPTY_CONFIGURATION.outgoing });
  }

  /** Returns whether the active configuration is committed, as far as this leader can know. */
  isCommitted(): boolean {
    const { settledIndex, termStartIndex, configurations } = this.#state;
    return settledIndex >= configurations.latestIndex && settledIndex >= termStartIndex;
  }

  #handOver(jointIndex: number): boolean {
    if (this.#triedToLeaveAt === jointIndex) return false;
    this.#triedToLeaveAt = jointIndex;
    return this.#transfer.startPlanned('removed', this.#keepsUp);
  }

  /** Asks the member with the longest log to campaign, so that the group need not wait an election time-out for the next leader. */
  #leave(): void {
    const state = this.#state;
    this.#transfer.startPlanned('removed', this.#keepsUp, (successor) => {
      state.outbox.send(successor, { kind: 'timeout-now', term: state.term });
      return true;
    });
    this.#roles.becomeFollower(state.term, undefined);
  }
}

function isValid(voters: readonly NodeId[], learners: readonly NodeId[]): boolean {
  const all = [...voters, ...learners];
  if (voters.length > LIMITS.maxReplicas || learners.length > LIMITS.maxReplicas) return false;
  return new Set(all).size === all.length && !all.includes('');
}
