/**
 * The recovery of a member that has lost power, in a shard with manual failover. A failover takes a recovered log as proof that
 * no write is lost. So unlike a voter's recovery (`raft/power-loss-recovery.ts`) this one never times out; the operator can use
 * force instead.
 *
 * It ends when the stored log
 * - has an entry of a later term than that in which the member stopped;
 * - or has caught up with the primary of that term;
 * - or has caught up with all other members.
 */
import type { LastEntry, NodeId } from '../log-core.js';
import { isLogAhead } from '../raft/power-loss-recovery.js';
import type { PrimaryState } from './state.js';

export class ShardRecovery {
  /** When a primary stops waiting for its replicas, and resumes with a log that may lack entries. */
  readonly waitsUntilMs: number;
  readonly #state: PrimaryState;
  readonly #stoppedTerm: number;
  /** The log ends that other members have reported since this one started. */
  readonly #ends = new Map<NodeId, LastEntry>();
  #isOver = false;

  constructor(state: PrimaryState, waitMs: number) {
    this.#state = state;
    this.#stoppedTerm = state.term;
    this.waitsUntilMs = state.nowMs + waitMs;
  }

  heard(member: NodeId, end: LastEntry): void {
    this.#ends.set(member, end);
  }

  isOver(): boolean {
    this.#isOver ||= this.#hasCaughtUp();
    return this.#isOver;
  }

  #hasCaughtUp(): boolean {
    const { id, term, leader, log, persistedIndex, voters } = this.#state;
    const stored = { term: log.term(persistedIndex), index: persistedIndex };
    const hasReached = (member: NodeId): boolean => {
      const end = this.#ends.get(member);
      return end !== undefined && !isLogAhead(end, stored);
    };
    if (stored.term > this.#stoppedTerm) return true;
    if (term === this.#stoppedTerm && leader !== undefined && hasReached(leader)) return true;
    return voters.has(id) && voters.members.every((member) => member === id || hasReached(member));
  }
}
