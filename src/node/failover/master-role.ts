/**
 * Follows whether this node is the master that Sentinels name: the leader of the first slot of the bucket `default`. Clients leave a
 * master as soon as the other nodes have elected the next one, which can be long before it notices a silence of its own.
 *
 * Invariant: `onReplaced` is called before any route learns of the next leader.
 */
import { getVoters } from '../../cluster/map.js';
import type { NodeConfiguration } from '../../config/types.js';
import { toGroupId } from '../../replication/log/log-protocol.js';
import { computeMaxAbsenceMs, type IsolationMonitor } from '../isolation.js';
import type { NodeParts } from '../parts.js';

export type FailoverTiming = Pick<NodeConfiguration['cluster'], 'electionTimeoutMs' | 'leaderSilenceMs'>;

export class MasterRole {
  readonly #parts: NodeParts;
  readonly #isolation: IsolationMonitor;
  readonly #timing: FailoverTiming;
  readonly #onReplaced: () => void;
  /** Set from this node's election until it hands over or learns of a successor. */
  #lead: { readonly logNumber: number; readonly term: number; readonly sinceMs: number } | undefined;
  #isUnheard = false;
  /** Whether the links to a majority have been closed during this lead. */
  #wasDisconnected = false;
  #confirmsUntilMs = -Infinity;
  /** A majority has confirmed that this node still led at this time. */
  #confirmedAtMs = -Infinity;
  #isConfirming = false;

  constructor(parts: NodeParts, isolation: IsolationMonitor, timing: FailoverTiming, onReplaced: () => void) {
    this.#parts = parts;
    this.#isolation = isolation;
    this.#timing = timing;
    this.#onReplaced = onReplaced;
    parts.leaders.prependListener(() => this.#follow(parts.clock.monotonicMs()));
  }

  tick(nowMs: number): void {
    this.#follow(nowMs);
    const isUnheard = this.#lead !== undefined && this.#isMajoritySilent(this.#lead.logNumber);
    if (isUnheard && !this.#isUnheard) this.requireConfirmation(nowMs);
    this.#isUnheard = isUnheard;
    if (isUnheard) this.#wasDisconnected ||= this.#isMajoritySilent(this.#lead!.logNumber, Infinity);
  }

  /** Records that the other nodes have had the time to elect another master. */
  requireConfirmation(nowMs: number): void {
    this.#confirmsUntilMs = nowMs + computeMaxAbsenceMs();
  }

  /**
   * Returns whether a write must wait until this node knows that it is still the master. In the master's own log the term decides
   * that. Frames that arrive after a silence may be old, so only a ReadIndex round counts as proof.
   */
  holdsWrite(logNumber: number, submittedAtMs: number, nowMs: number): boolean {
    const lead = this.#lead;
    if (nowMs >= this.#confirmsUntilMs || lead === undefined || logNumber === lead.logNumber) return false;
    if (submittedAtMs <= this.#confirmedAtMs) return false;
    if (!this.#isConfirming) this.#confirm(lead.logNumber, nowMs);
    return true;
  }

  #confirm(logNumber: number, nowMs: number): void {
    const replica = this.#parts.logs.data(logNumber);
    if (replica?.leading !== true) return;
    const untilMs = this.#confirmsUntilMs;
    this.#isConfirming = true;
    replica.awaitUpToDate({
      passed: () => {
        this.#isConfirming = false;
        this.#confirmedAtMs = nowMs;
        if (this.#confirmsUntilMs === untilMs) this.#confirmsUntilMs = -Infinity;
      },
      refused: () => {
        this.#isConfirming = false;
      },
    });
  }

  #isMajoritySilent(logNumber: number, forMs = this.#timing.leaderSilenceMs): boolean {
    const group = this.#parts.known.current?.groups.find(({ id }) => id === toGroupId(logNumber));
    const voters = group === undefined ? [] : getVoters(group);
    const silent = voters.filter((node) => this.#isolation.measureSilence(node) >= forMs);
    return 2 * silent.length > voters.length;
  }

  #follow(nowMs: number): void {
    const { self, known, logs, leaders, env } = this.#parts;
    const bucket = known.bucketsByName.get('default');
    if (bucket === undefined) return;
    const logNumber = this.#isolation.getLogNumber(bucket, bucket.slot ?? 0);
    const replica = logs.data(logNumber);
    const leader = leaders.of(logNumber);
    const lead = this.#lead?.logNumber === logNumber ? this.#lead : undefined;
    if (lead !== undefined) {
      const { term = 0, handedOverAtMs = -Infinity } = replica ?? {};
      if (leader === self && term === lead.term) return;
      const hasHandedOver = handedOverAtMs >= Math.max(lead.sinceMs, nowMs - this.#timing.electionTimeoutMs);
      if (leader === undefined && !hasHandedOver) return;
      // Nodes that share a clock stall together. That can cause an election, but no client can have left meanwhile.
      const mayClientsLeave = env.clock.isSharedByCluster !== true || this.#wasDisconnected;
      // A term between two of this node's own may have had another leader.
      if (mayClientsLeave && !hasHandedOver && (leader !== self || term > lead.term + 1)) this.#onReplaced();
    }
    // Where all members propose, each names itself as the master.
    const isMaster = leader === self && replica?.policy.hasSingleProposer === true;
    this.#lead = isMaster ? { logNumber, term: replica.term, sinceMs: nowMs } : undefined;
    this.#wasDisconnected = false;
    this.#isConfirming = false;
    this.#confirmsUntilMs = -Infinity;
  }
}
