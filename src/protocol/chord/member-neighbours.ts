/**
 * A member's neighbours on the ring: its successors and its predecessor. They change by the rules of Zave, 'Reasoning about
 * identifier spaces: How to make Chord correct' (2017):
 *
 * - a ring begins with more nodes than a list of successors has, and all of these know each other;
 * - a new member takes over the whole list of the member before it, and only when it belongs directly after that one;
 * - a successor counts only after it has responded with its list; a dead one is dropped, and the others move up;
 * - a predecessor is replaced by a nearer one at once, and by another one only when it is dead.
 *
 * Invariant, as long as no list loses all its members at once: each list has a living member, and none skips any of the first
 * members of the ring. So there is one ring, in order, and every member can reach it.
 *
 * Departures from the paper:
 * - after members have died a list is shorter for a while. In the paper it is padded with unused positions;
 * - a node with several positions is as many members, which die together. So a list has no fixed length: it continues, without a
 *   gap, until it includes enough other nodes.
 */
import type { NodeId } from '../log-core.js';
import { distance, isBetween } from './circle.js';
import type { RingMember, RingNeighbours } from './types.js';

export class MemberNeighbours implements RingNeighbours {
  predecessor: RingMember | undefined;
  successors: readonly RingMember[] = [];
  readonly #node: NodeId;
  readonly #self: number;
  readonly #nodes: number;

  /** `nodes`: number of other nodes in the list of successors. */
  constructor({ node, position }: RingMember, nodes: number) {
    this.#node = node;
    this.#self = position;
    this.#nodes = nodes;
  }

  /** Starts as one of the first members of the ring. */
  begin(members: readonly RingMember[], size: number): void {
    const others = members
      .filter(({ position }) => position !== this.#self)
      .sort((a, b) => distance(this.#self, a.position, size) - distance(this.#self, b.position, size));
    this.successors = this.#truncateList(others);
    this.predecessor = others.at(-1);
  }

  /** Enters the ring right after `before`, which has these successors. Returns false if other members lie in between. */
  enter(before: RingMember, successors: readonly RingMember[]): boolean {
    const next = successors[0] ?? before;
    if (!isBetween(before.position, this.#self, next.position)) return false;
    this.successors = this.#truncateList(successors.length === 0 ? [before] : successors);
    this.predecessor = before;
    return true;
  }

  /** Adopts a member that has responded as the first successor, followed by its own successors. */
  follow(successor: RingMember, successors: readonly RingMember[]): void {
    this.successors = this.#truncateList([successor, ...successors]);
  }

  /** Drops the first successor, which is dead. */
  dropFirst(): void {
    this.successors = this.successors.slice(1);
  }

  /** Returns whether a member belongs between this one and its successor. */
  isNearerSuccessor(member: RingMember | undefined): member is RingMember {
    const next = this.successors[0]?.position ?? this.#self;
    return member !== undefined && isBetween(this.#self, member.position, next);
  }

  /**
   * Offers a member that has this one as its successor as the predecessor. Returns false if it may replace the current
   * predecessor only once that is dead.
   */
  precede(member: RingMember): boolean {
    const before = this.predecessor;
    if (before !== undefined && !isBetween(before.position, member.position, this.#self))
      return before.position === member.position;
    this.predecessor = member;
    return true;
  }

  /** Cuts a list after the last needed node, and after one round of the ring at most. */
  #truncateList(members: readonly RingMember[]): readonly RingMember[] {
    const others = new Set<NodeId>();
    let length = 0;
    for (const { position, node } of members) {
      if (position === this.#self || others.size === this.#nodes) break;
      if (node !== this.#node) others.add(node);
      length++;
    }
    return members.slice(0, length);
  }
}
