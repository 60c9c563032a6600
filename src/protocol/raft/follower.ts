/**
 * The follower's side of log replication (Raft section 5.3; figure 2, AppendEntries).
 *
 * Invariants:
 * - an append is accepted only where the entry before it matches, and acknowledged only once it is durable;
 * - the commit index follows the leader's only as far as the log is verified to agree with that leader's;
 * - committed entries are never truncated: a leader that contradicts one breaks leader completeness, and this replica stops. Where
 *   members may forget (`LogCoreOptions.mayForget`), nothing is acknowledged until the state based on these entries is removed.
 */
import { invariant } from '../../base/errors.js';
import type { NodeId } from '../log-core.js';
import type { Roles } from './roles.js';
import type { RaftState } from './state.js';
import type { RaftMessage } from './types.js';

type AppendRequest = Extract<RaftMessage, { kind: 'append-request' }>;
type ReadIndexResponse = Extract<RaftMessage, { kind: 'read-index-response' }>;
type Heartbeat = Extract<RaftMessage, { kind: 'heartbeat' }>;

export class RaftFollower {
  protected readonly state: RaftState;
  readonly #roles: Roles;
  /** The latest heartbeat that was responded to. Only the response to a new read round is urgent, because reads wait for it. */
  #lastResponded = { term: 0, readRound: 0 };

  constructor(state: RaftState, roles: Roles) {
    this.state = state;
    this.#roles = roles;
  }

  /** Handles a message that only the current term's leader sends. */
  protected heardFromLeader(from: NodeId): void {
    const state = this.state;
    invariant(state.role !== 'leader', 'a term has two leaders');
    if (state.role !== 'follower' || state.leader !== from) this.#roles.becomeFollower(state.term, from);
    else state.leaderTimeout.ended(state.nowMs - state.lastLeaderContactMs, state.nowMs);
    state.lastLeaderContactMs = state.nowMs;
    state.leaderHeardAtMs = state.nowMs;
    state.awaitLeader();
  }

  handleHeartbeat(from: NodeId, message: Heartbeat): void {
    const state = this.state;
    if (message.isIdle === true) state.noteIdleLeader();
    this.heardFromLeader(from);
    this.followTo(message.commitIndex);
    const { term, readRound } = message;
    const response = { kind: 'heartbeat-response', term: state.term, readRound } as const;
    const isAwaited = readRound > this.#lastResponded.readRound || term !== this.#lastResponded.term;
    if (isAwaited || !state.mayDelayResponse) state.outbox.send(from, response);
    else state.outbox.sendWithNext(from, response);
    this.#lastResponded = { term, readRound };
  }

  /**
   * Commits up to a read index, since the read would otherwise wait for the leader's next append or tick. The log is verified
   * against the current term's leader only.
   */
  handleReadIndex(from: NodeId, { term, index }: ReadIndexResponse): void {
    if (term === this.state.term && this.state.isMajorityWith(from)) this.followTo(index);
  }

  handleAppend(from: NodeId, message: AppendRequest): void {
    const state = this.state;
    this.heardFromLeader(from);
    if (state.isContradicted) return;
    const { previousIndex, entries } = message;
    if (previousIndex > state.commitIndex && state.log.term(previousIndex) !== message.previousTerm) {
      this.reject(from, message);
      return;
    }
    if (state.options.mayForget === true && this.#lacksCommitted(message)) {
      state.isContradicted = true;
      return;
    }
    // Everything up to the commit index agrees with every later leader, even if it can no longer be read.
    const end = previousIndex + entries.length;
    const fresh = this.#firstFresh(message);
    if (fresh < entries.length) state.replaceLog(entries, fresh);
    const matched = Math.max(end, state.agreedIndex);
    if (matched > state.verifiedIndex) state.verifiedIndex = matched;
    this.followTo(message.commitIndex);
    state.outbox.sendAfterPersist(from, {
      kind: 'append-response',
      term: state.term,
      success: true,
      index: matched,
      hintIndex: 0,
      hintTerm: 0,
    });
    this.matched(from);
  }

  /**
   * A hook called when the log agrees with the leader's up to `verifiedIndex`. It does nothing in Raft, where the leader decides
   * what to send next.
   */
  protected matched(_leader: NodeId): void {}

  /** Returns whether the leader has other entries in place of ones that are committed here. */
  #lacksCommitted({ previousIndex, previousTerm, entries }: AppendRequest): boolean {
    const { commitIndex } = this.state;
    // The previous entry has already matched, so all earlier ones are equal to the leader's.
    if (previousIndex > commitIndex) return false;
    if (this.#differs(previousIndex, previousTerm)) return true;
    for (const { index, term } of entries) {
      if (index > commitIndex) return false;
      if (this.#differs(index, term)) return true;
    }
    return false;
  }

  /**
   * Returns whether the entry at `index` is known to have another term. Of the dropped entries only the last one's term is known,
   * and no earlier one had a later term.
   */
  #differs(index: number, term: number): boolean {
    const { log } = this.state;
    const known = log.term(index);
    return known === -1 ? term > log.term(log.firstIndex() - 1) : term !== known;
  }

  /** Index of the first entry that this log lacks or contradicts. */
  #firstFresh(message: AppendRequest): number {
    const { log, commitIndex } = this.state;
    const { entries, previousIndex } = message;
    let at = 0;
    for (; at < entries.length; at++) {
      const index = previousIndex + 1 + at;
      if (index > log.lastIndex) break;
      const term = log.term(index);
      if (term === entries[at]!.term) continue;
      if (index > commitIndex) break;
      // A term of -1 means that the entry was dropped from the log, and so was applied long ago.
      invariant(term === -1, 'a leader lacks a committed entry');
    }
    return at;
  }

  /** Rejects an append whose previous entry does not match this log. */
  protected reject(from: NodeId, message: AppendRequest): void {
    const { log, outbox, term } = this.state;
    const hintIndex = log.findByTerm(message.previousIndex, message.previousTerm);
    outbox.send(from, {
      kind: 'append-response',
      term,
      success: false,
      index: message.previousIndex,
      hintIndex,
      hintTerm: Math.max(0, log.term(hintIndex)),
    });
  }

  /** Follows the settled index that the leader reports. */
  protected followTo(index: number): void {
    const state = this.state;
    const verified = Math.min(index, state.verifiedIndex);
    if (verified > state.commitIndex) state.commitTo(verified);
  }

  /** Reports this node's progress to the leader after a snapshot. */
  acknowledge(): void {
    const state = this.state;
    if (state.leader === undefined || state.leader === state.id) return;
    state.outbox.sendAfterPersist(state.leader, {
      kind: 'append-response',
      term: state.term,
      success: true,
      index: state.agreedIndex,
      hintIndex: 0,
      hintTerm: 0,
    });
  }
}
