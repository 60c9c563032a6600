/**
 * Counts majorities; no other code in this folder does (Raft section 5.2, 5.3).
 *
 * Invariant: any two sets that `hasMajority` accepts share a member. While a change is in its joint phase that also holds for the
 * voters before and after it, because a majority of both is needed (section 6).
 */
import { invariant } from '../../base/errors.js';
import type { NodeId } from '../log-core.js';

export class VoterSet {
  /** All members whose votes count, each once. */
  readonly members: readonly NodeId[];
  readonly #voters: readonly NodeId[];
  /** Empty unless two majorities are needed. */
  readonly #outgoing: readonly NodeId[];
  readonly #values: number[];
  /** If set, this member alone counts as a majority. */
  readonly #decider: NodeId | undefined;

  constructor(voters: readonly NodeId[], outgoing: readonly NodeId[] = [], decider?: NodeId) {
    invariant(new Set(voters).size === voters.length, 'a voter is listed twice');
    this.members = [...new Set([...voters, ...outgoing])];
    this.#voters = [...voters];
    this.#outgoing = [...outgoing];
    this.#values = this.members.map(() => 0);
    this.#decider = decider;
  }

  has(id: NodeId): boolean {
    return this.members.includes(id);
  }

  /** True when more than half of the members satisfy the predicate. */
  hasMajority(predicate: (id: NodeId) => boolean): boolean {
    if (this.#decider !== undefined) return predicate(this.#decider);
    if (!isMajority(this.#voters, predicate)) return false;
    return this.#outgoing.length === 0 || isMajority(this.#outgoing, predicate);
  }

  /**
   * Returns whether a majority of the old or of the new voters satisfies the predicate, so that the remaining members cannot form
   * a quorum.
   */
  canBlock(predicate: (id: NodeId) => boolean): boolean {
    return isMajority(this.#voters, predicate) || isMajority(this.#outgoing, predicate);
  }

  /** The greatest number that a majority has reached, given what each member has reached. */
  committedIndex(reached: (id: NodeId) => number): number {
    if (this.#decider !== undefined) return reached(this.#decider);
    const index = this.#reachedByMajority(this.#voters, reached);
    if (this.#outgoing.length === 0) return index;
    return Math.min(index, this.#reachedByMajority(this.#outgoing, reached));
  }

  #reachedByMajority(voters: readonly NodeId[], reached: (id: NodeId) => number): number {
    const values = this.#values;
    const size = voters.length;
    // Insertion sort, descending: groups are small, and this runs for every acknowledgement.
    for (let i = 0; i < size; i++) {
      const value = reached(voters[i]!);
      let at = i;
      while (at > 0 && values[at - 1]! < value) {
        values[at] = values[at - 1]!;
        at--;
      }
      values[at] = value;
    }
    return values[size >>> 1]!;
  }
}

function isMajority(voters: readonly NodeId[], predicate: (id: NodeId) => boolean): boolean {
  let count = 0;
  for (const id of voters) if (predicate(id)) count++;
  return count * 2 > voters.length;
}
