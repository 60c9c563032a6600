/**
 * Shortcuts across the ring: the members that are responsible for the positions 1, 2, 4, 8 … further on. With them each step of a
 * search halves the remaining distance.
 */
import { distance } from './circle.js';
import type { RingMember } from './types.js';

export class Fingers {
  readonly #self: number;
  readonly #size: number;
  readonly #members: (RingMember | undefined)[];
  #next = 0;

  constructor(self: number, size: number) {
    this.#self = self;
    this.#size = size;
    this.#members = new Array<RingMember | undefined>(Math.ceil(Math.log2(size))).fill(undefined);
  }

  /** Each member once, the nearest first. */
  list(): RingMember[] {
    const distinct = new Map<number, RingMember>();
    for (const member of this.#members) if (member !== undefined) distinct.set(member.position, member);
    return [...distinct.values()];
  }

  /**
   * Updates the fingers that the successors cover, and returns the next finger that must be looked up. Returns undefined if the
   * ring is so small that none must be.
   */
  renew(successors: readonly RingMember[]): { readonly finger: number; readonly target: number } | undefined {
    const last = successors.at(-1);
    if (last === undefined) {
      this.#members.fill(undefined);
      return undefined;
    }
    const reach = distance(this.#self, last.position, this.#size);
    let index = 0;
    let finger = 0;
    for (; 2 ** finger <= reach; finger++) {
      while (distance(this.#self, successors[index]!.position, this.#size) < 2 ** finger) index++;
      this.#members[finger] = successors[index];
    }
    if (finger >= this.#members.length) return undefined;
    if (this.#next < finger || this.#next >= this.#members.length) this.#next = finger;
    const chosen = this.#next++;
    return { finger: chosen, target: (this.#self + 2 ** chosen) % this.#size };
  }

  set(finger: number, member: RingMember | undefined): void {
    this.#members[finger] = member?.position === this.#self ? undefined : member;
  }

  drop(position: number): void {
    for (const [finger, member] of this.#members.entries())
      if (member?.position === position) this.#members[finger] = undefined;
  }
}
