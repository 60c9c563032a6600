/**
 * Leadership transfer (thesis 3.10): the leader brings the chosen voter up to date, refuses proposals meanwhile, and asks it to
 * campaign at once. It gives up after an election time-out, or when that voter's process ends, and continues to lead.
 *
 * It first applies its own log, because clients that follow the leader leave soon after the election and repeat what has no reply.
 *
 * A leader whose own disk hangs hands over by itself: a majority of the others may commit its proposals, but it can apply none of
 * them, and so answers no client.
 *
 * Invariant: once `timeout-now` may have been sent, the lease of this term is void, whatever the outcome of the transfer.
 */

import type { NodeId } from '../log-core.js';
import { chooseSuccessors } from '../transfer-plan.js';
import type { LeaderReads } from './reads.js';
import type { RaftState } from './state.js';

/** The share of the transfer's time for which a leader waits until it has applied its log. */
const APPLYING_SHARE = 1 / 4;

export class RaftLeadershipTransfer {
  readonly #state: RaftState;
  readonly #reads: LeaderReads;
  #target: NodeId | undefined = undefined;
  #deadlineMs = 0;
  #appliesUntilMs = 0;
  #resendAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The earliest time for the next handover because of a hanging disk. An attempt blocks proposals, so waiting ones are let
   * through between attempts.
   */
  #nextHandOverMs = Number.NEGATIVE_INFINITY;
  readonly #keepsUp = (id: NodeId): boolean => {
    const { progress, log, persistedIndex } = this.#state;
    const other = progress.get(id);
    if (other?.mode !== 'replicate' || !this.#state.isActive(other)) return false;
    return other.matchIndex > persistedIndex || other.matchIndex === log.lastIndex;
  };

  constructor(state: RaftState, reads: LeaderReads) {
    this.#state = state;
    this.#reads = reads;
  }

  get target(): NodeId | undefined {
    return this.#target;
  }

  /**
   * Starts a transfer. Returns false if this node is not the leader, the target is not another voter that stays in the group, the
   * target is unreachable, or another transfer is in progress and `replaces` is false. The former target may still campaign, which is
   * safe, because both ask for the same term.
   */
  start(to: NodeId, replaces = false): boolean {
    const state = this.#state;
    if (state.role !== 'leader' || to === state.id || !state.mayLead(to)) return false;
    if (this.#target === to) return true;
    if (this.#target !== undefined && !replaces) return false;
    const progress = state.progress.get(to);
    if (progress === undefined || progress.mode === 'snapshot' || !state.isActive(progress)) return false;
    if (this.#target === undefined)
      this.#appliesUntilMs = state.nowMs + APPLYING_SHARE * state.options.electionTimeoutMs;
    this.#target = to;
    this.#deadlineMs = state.nowMs + state.options.electionTimeoutMs;
    this.#resendAtMs = Number.NEGATIVE_INFINITY;
    this.proceed();
    return true;
  }

  /** Sends `timeout-now` once the target has the whole log; again when that seems lost. */
  proceed(): void {
    const state = this.#state;
    if (this.#target === undefined || state.nowMs < this.#resendAtMs) return;
    if (state.progress.get(this.#target)?.matchIndex !== state.log.lastIndex || this.#isApplying) return;
    this.#reads.forfeitLease();
    const { heartbeatIntervalMs } = state.options;
    // A target with a backlog may act a heartbeat later, and must not do so after this leader has resumed.
    const isLast = state.nowMs + 2 * heartbeatIntervalMs > this.#deadlineMs;
    this.#resendAtMs = isLast ? Number.POSITIVE_INFINITY : state.nowMs + heartbeatIntervalMs;
    state.outbox.send(this.#target, { kind: 'timeout-now', term: state.term });
  }

  get #isApplying(): boolean {
    const { appliedIndex, log, nowMs, diskHangs, options } = this.#state;
    if (appliedIndex >= log.lastIndex || nowMs >= this.#appliesUntilMs) return false;
    return !diskHangs && options.keepsUp?.() === true;
  }

  tick(): void {
    const state = this.#state;
    if (this.#target === undefined) {
      if (state.diskHangs && state.nowMs >= this.#nextHandOverMs) this.#handOver();
    } else if (state.nowMs >= this.#deadlineMs) {
      this.clear();
      this.#nextHandOverMs = state.nowMs + state.options.electionTimeoutMs;
    } else this.proceed();
  }

  /** Hands over if the others can continue without this node. */
  #handOver(): void {
    if (!this.#state.voters.hasMajority(this.#keepsUp)) return;
    this.startPlanned('disk-hang', this.#keepsUp);
  }

  /** Plans a transfer whose cause the core sees by itself, and passes the successor to `begin`. Returns whether it has begun. */
  startPlanned(
    reason: 'removed' | 'disk-hang',
    isActive: (id: NodeId) => boolean,
    begin = (to: NodeId) => this.start(to),
  ): boolean {
    const state = this.#state;
    const { configurations, progress, options } = state;
    const followers = configurations.latest.voters
      .filter((id) => id !== state.id)
      .map((id) => ({
        id,
        matchIndex: progress.get(id)?.matchIndex ?? 0,
        isActive: isActive(id),
        isVoter: true,
        isLogReplica: state.isReserve(id),
        isLagging: options.isLagging?.(id) === true,
      }));
    const successor = chooseSuccessors(reason, { leader: {}, followers, random: options.random })?.[0];
    if (successor === undefined || !begin(successor)) return false;
    options.onTransfer?.(reason, successor);
    return true;
  }

  clear(): void {
    this.#target = undefined;
  }
}
