/**
 * The items to spread: one for each member, the newest, handed out a limited number of times. Source: SWIM, sections 4.1 and 4.4:
 * updates are piggybacked on probes and their responses, those sent least often first, each lambda * log(n) times.
 *
 * Invariant: at most one item for each member, so the queue is bounded by the number of members.
 */
import type { NodeId } from './types.js';

interface Queued<Item> {
  readonly member: NodeId;
  readonly item: Item;
  sends: number;
}

export class Dissemination<Item> {
  /** The queued items, grouped by how often they were sent, oldest first within each group. */
  readonly #queues: Set<Queued<Item>>[] = [];
  readonly #byMember = new Map<NodeId, Queued<Item>>();
  readonly #taken: Queued<Item>[] = [];
  #maxSends = 1;

  get isEmpty(): boolean {
    return this.#byMember.size === 0;
  }

  /** Returns whether an item about this member is still being spread. */
  has(member: NodeId): boolean {
    return this.#byMember.has(member);
  }

  /** How often each item is handed out. */
  set maxSends(sends: number) {
    this.#maxSends = sends;
  }

  /** Spreads an item, in place of the previous one about this member. */
  offer(member: NodeId, item: Item): void {
    this.forget(member);
    const queued: Queued<Item> = { member, item, sends: 0 };
    this.#byMember.set(member, queued);
    this.#queue(0).add(queued);
  }

  forget(member: NodeId): void {
    const queued = this.#byMember.get(member);
    if (queued === undefined) return;
    this.#byMember.delete(member);
    this.#queues[queued.sends]?.delete(queued);
  }

  /** Appends items to `into` until that has `maximum` of them. */
  take(into: Item[], maximum: number): void {
    if (this.#byMember.size === 0) return;
    const taken = this.#taken;
    for (const queue of this.#queues) {
      if (into.length + taken.length >= maximum) break;
      for (const queued of queue) {
        taken.push(queued);
        if (into.length + taken.length >= maximum) break;
      }
    }
    for (const queued of taken) {
      into.push(queued.item);
      this.#queues[queued.sends]?.delete(queued);
      queued.sends++;
      if (queued.sends < this.#maxSends) this.#queue(queued.sends).add(queued);
      else this.#byMember.delete(queued.member);
    }
    taken.length = 0;
  }

  #queue(sends: number): Set<Queued<Item>> {
    let queue = this.#queues[sends];
    while (queue === undefined) {
      this.#queues.push(new Set());
      queue = this.#queues[sends];
    }
    return queue;
  }
}
