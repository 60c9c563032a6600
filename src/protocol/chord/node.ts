/**
 * A node with several positions on the ring, its virtual nodes: a member (`core.ts`) at each. The greater a node's weight, the
 * more positions it has and the more of the ring it is responsible for; a pinned position splits the range around it.
 *
 * Members of one node communicate without messages, and a search begins with the nearest one.
 */
import type { NodeId } from '../log-core.js';
import { distance, isBetween } from './circle.js';
import { ChordCore, type ChordOptions } from './core.js';
import type { ChordMessage, Located, RingMember, RingMessage } from './types.js';

export interface ChordNodeOptions extends Omit<ChordOptions, 'self'> {
  readonly node: NodeId;
}

export class ChordNode {
  readonly node: NodeId;
  readonly #options: ChordNodeOptions;
  /** By position, in the order of the ring. */
  #cores: ReadonlyMap<number, ChordCore> = new Map();
  #sent: RingMessage[] = [];
  #nowMs: number;

  constructor(options: ChordNodeOptions) {
    this.node = options.node;
    this.#options = options;
    this.#nowMs = options.nowMs;
  }

  /** One member for each position. */
  get members(): Iterable<ChordCore> {
    return this.#cores.values();
  }

  /** Starts with its positions among the first members of the ring. */
  begin(members: readonly RingMember[]): void {
    this.#add(members.filter(({ node }) => node === this.node).map(({ position }) => position));
    for (const core of this.members) core.begin(members);
  }

  /** Adds positions, which join the ring through `contacts`. */
  join(positions: readonly number[], contacts: readonly RingMember[]): void {
    for (const core of this.#add(positions)) core.join(contacts);
  }

  /** Removes some of its positions, or all. */
  leave(positions: readonly number[] = [...this.#cores.keys()]): void {
    for (const position of positions) {
      this.#cores.get(position)?.leave();
      // Delivers the message to this node's next position now, so that it knows its new predecessor before it leaves too.
      this.#deliverMessages();
      this.#cores = new Map([...this.#cores].filter(([other]) => other !== position));
    }
  }

  /** Finds the member that is responsible for a position. `done` gets undefined when none was found. */
  locate(target: number, done: (located: Located | undefined) => void): void {
    const start = this.#nearest(target);
    if (start === undefined) done(undefined);
    else start.locate(target, done);
    this.#deliverMessages();
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    for (const core of this.members) core.tick(nowMs);
    this.#deliverMessages();
  }

  /** Delivers a message to this node's member at position `to`. */
  receive(from: RingMember, to: number, message: ChordMessage, nowMs: number): void {
    this.#nowMs = nowMs;
    this.#cores.get(to)?.receive(from, message, nowMs);
    this.#deliverMessages();
  }

  takeMessages(): readonly RingMessage[] {
    const sent = this.#sent;
    this.#sent = [];
    return sent;
  }

  #add(positions: readonly number[]): readonly ChordCore[] {
    const added = positions
      .filter((position) => !this.#cores.has(position))
      .map(
        (position) =>
          new ChordCore({ ...this.#options, self: { node: this.node, position }, nowMs: this.#nowMs }),
      );
    const cores = [...this.#cores.values(), ...added].sort((a, b) => a.self.position - b.self.position);
    this.#cores = new Map(cores.map((core) => [core.self.position, core]));
    return added;
  }

  /** The responsible member itself, or the last one before the target. */
  #nearest(target: number): ChordCore | undefined {
    let nearest: ChordCore | undefined;
    let least = this.#options.size;
    for (const core of this.members) {
      if (!core.isMember) continue;
      const { position } = core.self;
      const before = core.neighbours.predecessor;
      if (before !== undefined && isBetween(before.position, target, position)) return core;
      const away = distance(position, target, this.#options.size);
      if (away >= least) continue;
      nearest = core;
      least = away;
    }
    return nearest;
  }

  #deliverMessages(): void {
    for (let hasDelivered = true; hasDelivered;) {
      hasDelivered = false;
      for (const core of this.members) {
        if (!core.hasMessages()) continue;
        for (const { to, message } of core.takeMessages()) {
          if (to.node !== this.node) this.#sent.push({ from: core.self, to, message });
          else {
            hasDelivered = true;
            this.#cores.get(to.position)?.receive(core.self, message, this.#nowMs);
          }
        }
      }
    }
  }
}
