/**
 * The order in which members are probed. Source: SWIM, section 4.3: round robin over a shuffled list, shuffled again after each
 * round, with new members at a random position. So every member is probed once a round, and a dead one is noticed within two.
 */
import type { NodeId } from './types.js';

export class ProbeOrder {
  readonly #random: () => number;
  #order: NodeId[] = [];
  #next = 0;

  constructor(random: () => number) {
    this.#random = random;
  }

  get length(): number {
    return this.#order.length;
  }

  add(id: NodeId): void {
    const position = this.#integer(this.#order.length + 1);
    this.#order.splice(position, 0, id);
    // Members before the cursor have already been probed in this round.
    if (position < this.#next) this.#next++;
  }

  remove(id: NodeId): void {
    const position = this.#order.indexOf(id);
    if (position < 0) return;
    this.#order.splice(position, 1);
    if (position < this.#next) this.#next--;
  }

  /** The next member; undefined when there is none. */
  next(): NodeId | undefined {
    if (this.#next >= this.#order.length) {
      this.#next = 0;
      for (let i = this.#order.length - 1; i > 0; i--) {
        const j = this.#integer(i + 1);
        const moved = this.#order[i]!;
        this.#order[i] = this.#order[j]!;
        this.#order[j] = moved;
      }
    }
    return this.#order[this.#next++];
  }

  /** Up to `count` different members that `accept` selects: adjacent ones in the shuffled list. */
  sample(count: number, accept: (id: NodeId) => boolean): NodeId[] {
    const chosen: NodeId[] = [];
    const start = this.#integer(this.#order.length);
    for (let i = 0; i < this.#order.length && chosen.length < count; i++) {
      const id = this.#order[(start + i) % this.#order.length]!;
      if (accept(id)) chosen.push(id);
    }
    return chosen;
  }

  #integer(bound: number): number {
    return Math.floor(this.#random() * bound);
  }
}
