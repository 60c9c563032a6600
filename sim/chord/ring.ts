/**
 * A ring of many nodes in one process, with one seed and virtual time, and a network that delays messages. The nodes run the real
 * cores (`src/protocol/chord`), and their weights and positions determine where they are on the ring (`src/placement/ring.ts`).
 */
import type { PlacedNode } from '../../src/placement/placement.js';
import { listRingPositions, RING_POSITIONS } from '../../src/placement/ring.js';
import type { ChordCore } from '../../src/protocol/chord/core.js';
import { ChordNode } from '../../src/protocol/chord/node.js';
import type { ChordTiming, Located, RingMember, RingMessage } from '../../src/protocol/chord/types.js';
import { SeededRandom } from '../env/random.js';

export interface ChordRingOptions {
  readonly seed: string;
  /** Number of different nodes in each list of successors. */
  readonly successors: number;
  readonly timing: ChordTiming;
  readonly mostLatencyMs: number;
  /** Interval at which each node's time advances. */
  readonly tickMs: number;
  /** Draws the number of positions for each node; 1 when absent. */
  readonly virtualNodes?: (random: SeededRandom) => number;
  /** Called after every step of a node. */
  readonly onStep?: (node: SimulatedNode) => void;
}

export interface SimulatedNode {
  readonly id: string;
  readonly core: ChordNode;
  /** Positions that the node has, or will have once it has joined. */
  readonly positions: Set<number>;
  isUp: boolean;
}

export class ChordRing {
  readonly random: SeededRandom;
  readonly #options: ChordRingOptions;
  readonly #byId = new Map<string, SimulatedNode>();
  /** The current or former node of each position. */
  readonly #byPosition = new Map<number, SimulatedNode>();
  #nodes: SimulatedNode[] = [];
  #founders: readonly SimulatedNode[] = [];
  /** Messages by the millisecond at which they arrive, in a circular buffer. */
  readonly #due: RingMessage[][];
  nowMs = 0;

  constructor(options: ChordRingOptions) {
    this.#options = options;
    this.random = new SeededRandom(options.seed);
    this.#due = Array.from({ length: options.mostLatencyMs + 1 }, () => []);
  }

  /** The living nodes, including those that have not joined yet. */
  get nodes(): readonly SimulatedNode[] {
    return this.#nodes;
  }

  /** Returns whether a living node has this position. */
  isUp(position: number): boolean {
    const node = this.#byPosition.get(position);
    return node?.isUp === true && node.positions.has(position);
  }

  /** Starts the ring with these nodes. */
  begin(count: number): void {
    this.#founders = Array.from({ length: count }, () => this.#add());
    const members = this.#founders.flatMap(toMembers);
    for (const { core } of this.#founders) core.begin(members);
  }

  /** Starts a new node, which looks up its positions through the founding nodes. */
  join(): SimulatedNode {
    const node = this.#add();
    node.core.join([...node.positions], this.#contacts());
    return node;
  }

  /** Adds a position to a node, which splits the range around it. */
  takePosition(node: SimulatedNode, position: number): void {
    if (this.#byPosition.has(position)) return;
    this.#byPosition.set(position, node);
    node.positions.add(position);
    node.core.join([position], this.#contacts());
    this.#flushMessages(node);
  }

  /** Removes a position from a node, which keeps its others. */
  leavePosition(node: SimulatedNode, position: number): void {
    node.positions.delete(position);
    node.core.leave([position]);
    this.#flushMessages(node);
  }

  kill(node: SimulatedNode): void {
    node.isUp = false;
    this.#nodes = this.#nodes.filter((other) => other !== node);
  }

  leave(node: SimulatedNode): void {
    node.core.leave();
    this.#flushMessages(node);
    this.kill(node);
  }

  /** Starts a search at a node. `done` is called in virtual time. */
  locate(from: SimulatedNode, target: number, done: (located: Located | undefined) => void): void {
    from.core.locate(target, done);
    this.#flushMessages(from);
  }

  anyPosition(): number {
    return this.random.integer(RING_POSITIONS);
  }

  runFor(durationMs: number): void {
    const { tickMs, onStep } = this.#options;
    const untilMs = this.nowMs + durationMs;
    while (this.nowMs < untilMs) {
      this.nowMs++;
      const slot = this.nowMs % this.#due.length;
      const deliveries = this.#due[slot]!;
      this.#due[slot] = [];
      for (const { from, to, message } of deliveries) {
        const node = this.#byId.get(to.node)!;
        if (!node.isUp) continue;
        node.core.receive(from, to.position, message, this.nowMs);
        this.#flushMessages(node);
        onStep?.(node);
      }
      for (let index = this.nowMs % tickMs; index < this.#nodes.length; index += tickMs) {
        const node = this.#nodes[index]!;
        node.core.tick(this.nowMs);
        this.#flushMessages(node);
        onStep?.(node);
      }
    }
  }

  /** The positions of living nodes, in the order of the ring. */
  inOrder(): RingMember[] {
    return this.#nodes.flatMap(toMembers).sort((left, right) => left.position - right.position);
  }

  /** Returns whether every node knows exactly its neighbours. */
  isIdeal(): boolean {
    const inOrder = this.inOrder();
    const cores = new Map<number, ChordCore>();
    for (const { core } of this.#nodes)
      for (const member of core.members) cores.set(member.self.position, member);
    const at = (index: number): RingMember => inOrder[index % inOrder.length]!;
    return inOrder.every((self, index) => {
      const core = cores.get(self.position);
      if (core?.isMember !== true) return false;
      const { predecessor, successors } = core.neighbours;
      if (successors.some(({ position }, further) => position !== at(index + 1 + further).position))
        return false;
      const isAround = successors.length === inOrder.length - 1;
      return (
        predecessor?.position === at(index + inOrder.length - 1).position &&
        (isAround || countOtherNodes(successors, self) === this.#options.successors)
      );
    });
  }

  /** Runs until every node knows its neighbours. Returns the time that this took, or undefined if it took longer than allowed. */
  settle(maxMs: number): number | undefined {
    const beganMs = this.nowMs;
    while (!this.isIdeal()) {
      if (this.nowMs - beganMs >= maxMs) return undefined;
      this.runFor(this.#options.timing.periodMs);
    }
    return this.nowMs - beganMs;
  }

  #contacts(): RingMember[] {
    return this.#founders.filter(({ isUp }) => isUp).flatMap(toMembers);
  }

  #add(): SimulatedNode {
    const id = `n${this.#byId.size + 1}`;
    const { seed, successors, timing, virtualNodes } = this.#options;
    const chance = this.random.fork(id);
    // The name of the seed is part of the id, so that each seed gives other positions.
    const placed: PlacedNode = {
      id: `${id} of ${seed}`,
      zone: '',
      weight: 1,
      virtualNodes: virtualNodes?.(chance) ?? 1,
    };
    const core = new ChordNode({
      node: id,
      size: RING_POSITIONS,
      successors,
      timing,
      random: () => chance.float(),
      nowMs: this.nowMs,
    });
    const positions = listRingPositions(placed).filter((position) => !this.#byPosition.has(position));
    const node = { id, core, positions: new Set(positions), isUp: true };
    for (const position of positions) this.#byPosition.set(position, node);
    this.#byId.set(id, node);
    this.#nodes.push(node);
    return node;
  }

  #flushMessages({ core }: SimulatedNode): void {
    for (const message of core.takeMessages()) {
      const latencyMs = 1 + this.random.integer(this.#options.mostLatencyMs);
      this.#due[(this.nowMs + latencyMs) % this.#due.length]!.push(message);
    }
  }
}

function toMembers({ id, positions }: SimulatedNode): RingMember[] {
  return [...positions].map((position) => ({ position, node: id }));
}

/** Returns the number of different nodes in a list, without the owner of the list. */
function countOtherNodes(members: readonly RingMember[], self: RingMember): number {
  return new Set(members.filter(({ node }) => node !== self.node).map(({ node }) => node)).size;
}
