/**
 * Elections (Raft section 5.2 and 5.4.1), with pre-vote (thesis 9.6) and leader stickiness (thesis 4.2.3).
 *
 * Invariants:
 * - a vote leaves only when term and vote are durable; so does the request for votes, so that every vote that a candidate counts
 *   was given after its own became durable;
 * - after a leader was heard no vote and no pre-vote is given for the shortest election time-out, unless the leader itself asked
 *   for the campaign (`force`);
 * - only voters campaign, and only their votes count, according to the candidate's configuration. Every member that is asked
 *   votes: a learner may have become a voter by an entry that it does not have yet.
 *
 * Departures from the papers, all of them about pre-votes, which are not binding:
 * - of two pre-candidates with equal logs the one with the greater id goes first; the other waits, so that they do not split the
 *   votes that follow;
 * - a member that gives a pre-vote delays its own campaign for a moment;
 * - a node whose disk hangs does not campaign: its request for votes could not leave, and its pre-vote would delay others;
 * - a member that lags in applying its log campaigns half an election timeout later, unless another candidate lacks its entries;
 * - a reserve member (a log replica, `LogCoreOptions.isReserve`) campaigns when another candidate lacks entries that it has, and
 *   otherwise long after the others;
 * - where a leader may lack entries that another member has applied (`LogCoreOptions.mayForget`), a member without a state
 *   campaigns only when another candidate lacks entries that it has, and would keep its state under it. Until then it supports no
 *   reserve member either. Such a leader would make a member that is ahead drop its state, which may be the last copy;
 * - a pre-candidate asks again after a heartbeat or two instead of a whole election time-out: others may have noticed the
 *   leader's death a little later.
 */

import type { NodeId } from '../log-core.js';
import type { Roles } from './roles.js';
import type { RaftState } from './state.js';
import type { RaftMessage } from './types.js';

type VoteRequest = Extract<RaftMessage, { kind: 'vote-request' | 'pre-vote-request' }>;
type VoteResponse = Extract<RaftMessage, { kind: 'vote-response' | 'pre-vote-response' }>;

/** How long a member counts as needed, in election timeouts. It is longer than any member waits for its election deadline. */
const NEEDED_ELECTION_TIMEOUTS = 4;

export class Election {
  readonly #state: RaftState;
  readonly #roles: Roles;
  readonly #votes = new Map<NodeId, boolean>();
  /** When a candidate with data last asked for a pre-vote with a log that is behind this one. */
  #neededAtMs = Number.NEGATIVE_INFINITY;
  /** The term of the last campaign that a leader has asked for. */
  #forcedTerm = 0;
  readonly #granted = (id: NodeId): boolean => this.#votes.get(id) === true;
  readonly #refused = (id: NodeId): boolean => this.#votes.get(id) === false;

  constructor(state: RaftState, roles: Roles) {
    this.#state = state;
    this.#roles = roles;
  }

  /** Starts a campaign if the election deadline has passed and this member may lead. */
  tick(): void {
    const state = this.#state;
    if (state.isRestoring) return;
    if (state.selfIsQuorum && state.mayCampaign) this.campaign(false);
    else if (state.nowMs < state.electionDeadlineMs) return;
    else if (!state.mayCampaign) this.#missLeader();
    else if (!state.isFitToLead || this.#yieldsForLag()) return;
    else if (this.#yieldsForLackOfState()) this.#roles.becomeFollower(state.term, undefined);
    else this.preCampaign();
  }

  /** Returns whether this member still leaves the election to others. It applies its backlog meanwhile, as it would have to as leader. */
  #yieldsForLag(): boolean {
    const { role, id, options, nowMs, electionDeadlineMs } = this.#state;
    if (role !== 'follower' || this.#isNeeded || options.isLagging?.(id) !== true) return false;
    return nowMs < electionDeadlineMs + options.electionTimeoutMs / 2;
  }

  get #isNeeded(): boolean {
    const { options, nowMs } = this.#state;
    return nowMs - this.#neededAtMs < NEEDED_ELECTION_TIMEOUTS * options.electionTimeoutMs;
  }

  /** Returns whether this member leaves the election to members that have their state. */
  #yieldsForLackOfState(): boolean {
    const { yieldsToOthers, options } = this.#state;
    return yieldsToOthers && options.mayForget === true && !this.#isNeeded;
  }

  /** Makes a learner or a removed member forget its silent leader, since others may know the current one. */
  #missLeader(): void {
    const { leader, term } = this.#state;
    if (leader !== undefined) this.#roles.becomeFollower(term, undefined);
  }

  preCampaign(): void {
    const state = this.#state;
    this.#roles.becomePreCandidate();
    const { heartbeatIntervalMs, electionTimeoutMs, random } = state.options;
    state.electionDeadlineMs =
      state.nowMs + Math.min(heartbeatIntervalMs * (1 + random()), electionTimeoutMs);
    this.#votes.clear();
    this.#votes.set(state.id, true);
    for (const voter of state.voters.members) {
      if (voter === state.id) continue;
      state.outbox.send(voter, {
        kind: 'pre-vote-request',
        term: state.term + 1,
        lastIndex: state.log.lastIndex,
        lastTerm: state.log.lastTerm,
        force: false,
      });
    }
  }

  campaign(force: boolean): void {
    const state = this.#state;
    this.#roles.becomeCandidate();
    if (force) this.#forcedTerm = state.term;
    this.#votes.clear();
    this.#votes.set(state.id, true);
    if (state.selfIsQuorum) {
      this.#roles.becomeLeader();
      return;
    }
    for (const voter of state.voters.members) {
      if (voter === state.id) continue;
      state.outbox.sendAfterPersist(voter, {
        kind: 'vote-request',
        term: state.term,
        lastIndex: state.log.lastIndex,
        lastTerm: state.log.lastTerm,
        force,
      });
    }
  }

  /**
   * Whether this node campaigns because its leader has asked it to. That leader must learn the new term only from the request for
   * votes: if a hanging disk holds the request back, it then still leads, and can ask another member.
   */
  get isTakingOver(): boolean {
    const { role, term, nowMs, electionDeadlineMs } = this.#state;
    return role === 'candidate' && term === this.#forcedTerm && nowMs < electionDeadlineMs;
  }

  /** A leader that hands over asks this node to campaign at once. */
  handleTimeoutNow(from: NodeId): void {
    const state = this.#state;
    if (!state.isFitToLead) return;
    if (state.role === 'follower' && state.isVoter && state.leader === from) this.campaign(true);
  }

  /** Returns whether a vote request must be ignored because there is a leader. This is checked before the term. */
  isSticky(force: boolean): boolean {
    return !force && (this.#state.role === 'leader' || this.#state.heardLeaderLately());
  }

  /** Returns whether this node may vote for `from` in the current term (figure 2, RequestVote). */
  mayVote(from: NodeId, message: VoteRequest): boolean {
    const state = this.#state;
    const free = state.votedFor === from || (state.votedFor === '' && state.leader === undefined);
    return free && state.isUpToDate(message.lastIndex, message.lastTerm);
  }

  /** Handles a vote request of the current term. */
  handleVoteRequest(from: NodeId, message: VoteRequest): void {
    const state = this.#state;
    const granted = !this.isSticky(message.force) && this.mayVote(from, message);
    if (granted) {
      state.vote(from);
      state.resetElectionDeadline();
      state.outbox.sendAfterPersist(from, { kind: 'vote-response', term: state.term, granted: true });
    } else state.outbox.send(from, { kind: 'vote-response', term: state.term, granted: false });
  }

  /** Handles a pre-vote request of any term, which asks whether this node would vote. */
  handlePreVoteRequest(from: NodeId, message: VoteRequest): void {
    const state = this.#state;
    const granted =
      message.term > state.term &&
      !this.isSticky(message.force) &&
      state.isUpToDate(message.lastIndex, message.lastTerm) &&
      !this.#goesFirst(from, message) &&
      !(state.isReserve(from) && this.#yieldsForLackOfState());
    if (!granted) {
      const isBehind = !state.isUpToDate(message.lastIndex, message.lastTerm);
      if (isBehind && !this.isSticky(message.force)) {
        // A member without a state has no snapshot to send, so the candidate must be able to continue from this log.
        const isInLog = message.lastIndex >= state.log.firstIndex() - 1;
        const canCatchUp = isInLog && !state.contradicts(message.lastIndex, message.lastTerm);
        if (canCatchUp && !state.isReserve(from)) this.#neededAtMs = state.nowMs;
        state.campaignSoonIfReserve();
      }
      state.outbox.send(from, { kind: 'pre-vote-response', term: state.term, granted: false });
      return;
    }
    if (state.role === 'pre-candidate') this.#roles.becomeFollower(state.term, undefined);
    state.electionDeadlineMs = Math.max(state.electionDeadlineMs, state.nowMs + state.fastElectionMs());
    state.outbox.send(from, { kind: 'pre-vote-response', term: message.term, granted: true });
  }

  /** Returns whether this node wins the tie when two members request pre-votes for the same term with equal logs. */
  #goesFirst(from: NodeId, message: VoteRequest): boolean {
    const state = this.#state;
    if (state.role !== 'pre-candidate' || state.diskHangs) return false;
    if (message.term !== state.term + 1) return false;
    const isReserve = state.isReserve(state.id);
    if (isReserve !== state.isReserve(from) ? isReserve : state.id < from) return false;
    return message.lastTerm === state.log.lastTerm && message.lastIndex === state.log.lastIndex;
  }

  handleVoteResponse(from: NodeId, message: VoteResponse): void {
    if (!this.#belongsToCampaign(message)) return;
    const state = this.#state;
    if (!this.#votes.has(from)) this.#votes.set(from, message.granted);
    if (state.isElectedBy(this.#granted)) {
      if (state.role === 'pre-candidate') this.campaign(false);
      else this.#roles.becomeLeader();
    } else if (state.voters.canBlock(this.#refused)) this.#lost();
  }

  /** Returns whether this response belongs to the current campaign, rather than to an earlier one. */
  #belongsToCampaign(message: VoteResponse): boolean {
    const state = this.#state;
    if (message.kind === 'vote-response') return state.role === 'candidate' && message.term === state.term;
    // A pre-vote is granted for the next term and refused in the voter's own, which may be behind.
    return state.role === 'pre-candidate' && (!message.granted || message.term === state.term + 1);
  }

  /** Steps back after a majority has rejected the campaign, and retries soon if no leader appears. */
  #lost(): void {
    const state = this.#state;
    const retryAtMs = state.electionDeadlineMs;
    const formerRole = state.role;
    this.#roles.becomeFollower(state.term, undefined);
    if (formerRole === 'pre-candidate') state.electionDeadlineMs = retryAtMs;
  }
}
