/**
 * A member that acknowledges entries before they are synced may have lost power, and then holds less than it has acknowledged.
 * The others rely on its acknowledgements: its vote could elect a candidate that lacks a committed entry and removes it.
 *
 * So such a member recovers first. It follows a leader and acknowledges new entries, but it does not campaign, and it votes only for
 * a log that is up to date with the logs of *all* other members.
 *
 * Why that is enough: a committed entry is on a majority. If this member has lost it another one holds it, unless that one has
 * lost power too. A candidate that is up to date with the other member has the entry (Raft section 5.4.3), as if that member had
 * voted itself.
 *
 * The recovery is over when
 * - the log has an entry of a later term than that in which the member stopped: a leader elected without it has sent everything
 *   that is committed (terms and votes are always synced, so the term is known);
 * - or the log is itself up to date with all others;
 * - or the members that are not recovering are not a majority. Nothing is guaranteed then. The others get a moment to respond, so
 *   that the longest log wins;
 * - or a timeout (`timeoutMs`) expires: a member that is gone for good must not stop the group forever.
 */

import type { LastEntry, NodeId, OtherLog } from '../log-core.js';
import type { VoterSet } from './quorum.js';

/** How long the others have to respond, in election timeouts, when a majority has lost power. */
const MOMENT_ELECTION_TIMEOUTS = 2;

export interface PowerLossRecoveryOptions {
  readonly self: NodeId;
  readonly voters: () => VoterSet;
  /** The term in which the member stopped. */
  readonly term: number;
  readonly timeoutMs: number;
  readonly electionTimeoutMs: number;
  readonly nowMs: number;
}

export class PowerLossRecovery {
  readonly #options: PowerLossRecoveryOptions;
  readonly #others = new Map<NodeId, OtherLog>();
  #untilMs: number;
  readonly #mayHaveAll = (id: NodeId): boolean =>
    id !== this.#options.self && this.#others.get(id)?.mayLackEntries !== true;

  constructor(options: PowerLossRecoveryOptions) {
    this.#options = options;
    this.#untilMs = options.nowMs + options.timeoutMs;
  }

  /** Another member has reported the end of its log. */
  heard(node: NodeId, log: OtherLog, nowMs: number): void {
    const { voters, electionTimeoutMs } = this.#options;
    this.#others.set(node, log);
    if (!voters().hasMajority(this.#mayHaveAll))
      this.#untilMs = Math.min(this.#untilMs, nowMs + MOMENT_ELECTION_TIMEOUTS * electionTimeoutMs);
  }

  /** Returns whether the recovery has ended. `own` is the current end of this member's log. */
  isOver(own: LastEntry, nowMs: number): boolean {
    return own.term > this.#options.term || nowMs >= this.#untilMs || this.admits(own);
  }

  /** Returns whether a log with this end is up to date with the logs of all other members. */
  admits(log: LastEntry): boolean {
    const { self, voters } = this.#options;
    return voters().members.every((id) => {
      const other = this.#others.get(id);
      return id === self || (other !== undefined && !isLogAhead(other, log));
    });
  }
}

export function isLogAhead(one: LastEntry, other: LastEntry): boolean {
  return one.term > other.term || (one.term === other.term && one.index > other.index);
}
