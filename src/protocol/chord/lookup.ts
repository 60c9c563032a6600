/**
 * One search for the member that is responsible for a position: the first one at or after it. The searcher itself asks one member
 * after another, each nearer to the position than the one before (Stoica et al., 2001, section IV; the iterative form), so that
 * it notices dead members, and avoids them.
 *
 * Invariant: each member is asked at most once, so a search ends.
 */
import type { NodeId } from '../log-core.js';
import { distance, isBetween } from './circle.js';
import type { Located, RingMember, RingNeighbours, RingResponse } from './types.js';

/** The member to query next, or the result. Undefined if no remaining member could help. */
export type LookupStep = { readonly next: RingMember } | { readonly found: Located } | undefined;

export class Lookup {
  readonly target: number;
  readonly #size: number;
  readonly #responses = new Map<number, RingNeighbours>();
  readonly #dead = new Set<number>();
  /** Members before the target that were named in responses. */
  readonly #before = new Map<number, RingMember>();
  /** Members from the target on, in their order: the first that is alive is responsible. */
  #from: readonly RingMember[] = [];
  #searcher: NodeId | undefined;
  #hops = 0;

  /** `members` are the members to start the search from. */
  constructor(target: number, size: number, members: readonly RingMember[] = []) {
    this.target = target;
    this.#size = size;
    for (const member of members) this.#before.set(member.position, member);
  }

  /** Adds the searcher's own knowledge, if it is a member of the ring. */
  begin(self: RingMember, response: RingResponse): void {
    this.#searcher = self.node;
    this.#learn(self, response);
  }

  /** Excludes a member from the search. */
  exclude({ position }: RingMember): void {
    this.#dead.add(position);
  }

  onResponse(member: RingMember, response: RingResponse): void {
    if (member.node !== this.#searcher) this.#hops++;
    this.#learn(member, response);
  }

  failed(member: RingMember): void {
    this.#hops++;
    this.exclude(member);
  }

  step(): LookupStep {
    for (const owner of this.#from) {
      if (this.#dead.has(owner.position)) continue;
      const neighbours = this.#responses.get(owner.position);
      if (neighbours === undefined) return { next: owner };
      return { found: { owner, ...neighbours, hops: this.#hops } };
    }
    let nearest: RingMember | undefined;
    let least = this.#size;
    for (const member of this.#before.values()) {
      const { position } = member;
      const away = distance(position, this.target, this.#size);
      if (away >= least || this.#dead.has(position) || this.#responses.has(position)) continue;
      nearest = member;
      least = away;
    }
    return nearest === undefined ? undefined : { next: nearest };
  }

  #learn(member: RingMember, { predecessor, successors, closer }: RingResponse): void {
    this.#responses.set(member.position, { predecessor, successors });
    const isAlone = predecessor === undefined && successors.length === 0;
    if (isAlone || (predecessor !== undefined && this.#isTargetBetween(predecessor, member))) {
      this.#from = [member, ...successors];
      return;
    }
    const index = this.#from.findIndex((other) => other.position === member.position);
    if (index >= 0) {
      // Another member has joined just before this one and is responsible, unless it has died without this one noticing.
      this.#from = [...(predecessor === undefined ? [] : [predecessor]), ...this.#from.slice(index)];
      return;
    }
    let previous = member;
    for (const [index, successor] of successors.entries()) {
      if (this.#isTargetBetween(previous, successor)) {
        this.#from = successors.slice(index);
        break;
      }
      this.#before.set(successor.position, successor);
      previous = successor;
    }
    for (const other of closer) this.#before.set(other.position, other);
  }

  /** Returns whether the target is after the first member and not after the second. */
  #isTargetBetween(first: RingMember, second: RingMember): boolean {
    return this.target === second.position || isBetween(first.position, this.target, second.position);
  }
}
