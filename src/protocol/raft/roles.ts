/**
 * All changes of role (Raft figure 4, with thesis 9.6's pre-candidate) in one place.
 *
 *   follower      -> follower       a newer term, or a leader made itself known
 *   follower      -> pre-candidate  no leader heard for an election time-out
 *   follower      -> candidate      asked by a leader that hands over; or alone in its group
 *   pre-candidate -> pre-candidate  no response: retries
 *   pre-candidate -> candidate      a majority would vote for it
 *   candidate     -> pre-candidate  no majority within a time-out
 *   candidate     -> leader         a majority voted for it
 *   any but leader-> follower       a leader of this term, a newer term, a majority of rejections
 *   leader        -> follower       a newer term, or no majority heard for an election time-out
 */
import { invariant } from '../../base/errors.js';
import type { NodeId, Role } from '../log-core.js';
import type { ForwardedReads, LeaderReads } from './reads.js';
import type { RaftState } from './state.js';
import type { RaftLeadershipTransfer } from './transfer.js';

const TRANSITIONS: Readonly<Record<Role, readonly Role[]>> = {
  follower: ['follower', 'pre-candidate', 'candidate'],
  'pre-candidate': ['follower', 'pre-candidate', 'candidate'],
  candidate: ['follower', 'pre-candidate', 'leader'],
  leader: ['follower'],
};

const EMPTY = Buffer.alloc(0);

export class Roles {
  readonly #state: RaftState;
  readonly #reads: LeaderReads;
  readonly #forwarded: ForwardedReads;
  readonly #transfer: RaftLeadershipTransfer;

  constructor(
    state: RaftState,
    reads: LeaderReads,
    forwarded: ForwardedReads,
    transfer: RaftLeadershipTransfer,
  ) {
    this.#state = state;
    this.#reads = reads;
    this.#forwarded = forwarded;
    this.#transfer = transfer;
  }

  #transition(to: Role): void {
    const state = this.#state;
    invariant(TRANSITIONS[state.role].includes(to), `there is no transition from ${state.role} to ${to}`);
    state.role = to;
  }

  /** Becomes a follower in `term`, which may be newer than the current one. `leader` is undefined if it is not known yet. */
  becomeFollower(term: number, leader: NodeId | undefined): void {
    const state = this.#state;
    const before = state.role;
    const leaderBefore = state.leader;
    this.#transition('follower');
    // Reads are refused in the term in which they were requested.
    if (before === 'leader') this.#leaveLeadership();
    if (term > state.term) state.advanceTerm(term);
    if (leader === undefined) state.leader = undefined;
    else state.recognizeLeader(leader);
    if (leaderBefore !== state.leader) this.#forwarded.refuseAll();
    if (before !== 'follower') state.resetElectionDeadline();
  }

  /** Starts a pre-vote, which tests whether this node would be elected without opening a new term. */
  becomePreCandidate(): void {
    this.#transition('pre-candidate');
    this.#state.leader = undefined;
    this.#forwarded.refuseAll();
  }

  /** Opens a new term and votes for itself. */
  becomeCandidate(): void {
    const state = this.#state;
    invariant(state.mayCampaign, 'a node without a vote campaigns');
    this.#transition('candidate');
    state.leader = undefined;
    this.#forwarded.refuseAll();
    state.advanceTerm(state.term + 1);
    state.vote(state.id);
    state.resetElectionDeadline();
  }

  /** Becomes the leader and opens its term with a no-op (section 8), unless it only passes its log on. */
  becomeLeader(): void {
    const state = this.#state;
    this.#transition('leader');
    state.recognizeLeader(state.id);
    state.progress.clear();
    const next = state.log.lastIndex + 1;
    state.followPeers();
    this.#reads.reset();
    this.#transfer.clear();
    state.uncommitted.reset();
    state.termStartIndex = next;
    if (state.mayAppend) state.log.append({ index: next, term: state.term, payload: EMPTY });
    state.sendPending = true;
  }

  #leaveLeadership(): void {
    this.#reads.reset();
    this.#transfer.clear();
    this.#state.progress.clear();
    this.#state.sendPending = false;
  }
}
