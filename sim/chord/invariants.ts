/**
 * Small rings whose nodes constantly join, leave and die, and take or give up positions, while messages may arrive in any order.
 * After each step of a node the invariant of `src/protocol/chord/member-neighbours.ts` is checked, and at the end whether the ring becomes
 * ordered again.
 *
 * The positions of the first ring stay. Of the other nodes, fewer disappear within a period than a list of successors has
 * entries, which is what the protocol promises to survive.
 */
import { isBetween } from '../../src/protocol/chord/circle.js';
import { ChordRing, type SimulatedNode } from './ring.js';

const TIMING = { periodMs: 20, timeoutMs: 25 };
const MAX_LATENCY_MS = 10;
/** After this time the lists of all members reflect a death. */
const MEMORY_MS = 20 * TIMING.periodMs;
const MAX_NODES = 9;
const MAX_CALM_MS = 60 * TIMING.periodMs;

/** Thrown when the ring breaks its invariant or does not become ordered. */
export class RingBroken extends Error {}

export interface RingTrial {
  readonly seed: string;
  /** Number of different nodes in each list of successors. */
  readonly successors: number;
  readonly changes: number;
  /** The largest number of positions of a node. */
  readonly virtualNodes: number;
}

/** Throws `RingBroken`. Returns the number of steps that were checked. */
export function tryRing({ seed, successors, changes, virtualNodes }: RingTrial): number {
  let steps = 0;
  const base = new Set<number>();
  const ring = new ChordRing({
    seed,
    successors,
    timing: TIMING,
    mostLatencyMs: MAX_LATENCY_MS,
    tickMs: 5,
    virtualNodes: (random) => 1 + random.integer(virtualNodes),
    onStep: (node) => {
      steps++;
      check(node, ring, base);
    },
  });
  ring.begin(successors + 1);
  const founders = new Set(ring.nodes);
  for (const { position } of ring.inOrder()) base.add(position);
  const lossesMs: number[] = [];
  for (let change = 0; change < changes; change++) {
    ring.runFor(1 + ring.random.integer(3 * TIMING.periodMs));
    const others = ring.nodes.filter((node) => !founders.has(node));
    const mayLose = lossesMs.filter((atMs) => ring.nowMs - atMs < MEMORY_MS).length < successors - 1;
    if (others.length > 0 && mayLose && ring.random.chance(0.5)) {
      lossesMs.push(ring.nowMs);
      loseSome(ring, ring.random.pick(others));
      for (const node of ring.nodes) check(node, ring, base);
    } else if (virtualNodes > 1 && ring.random.chance(0.2))
      ring.takePosition(ring.random.pick(ring.nodes), ring.anyPosition());
    else if (ring.nodes.length < MAX_NODES) ring.join();
  }
  if (ring.settle(MAX_CALM_MS) === undefined)
    throw new RingBroken(`the ring is not in order ${MAX_CALM_MS} ms after the last change`);
  return steps;
}

function loseSome(ring: ChordRing, node: SimulatedNode): void {
  if (node.positions.size > 1 && ring.random.chance(0.2))
    ring.leavePosition(node, ring.random.pick([...node.positions]));
  else if (ring.random.chance(0.3)) ring.leave(node);
  else ring.kill(node);
}

function check({ core }: SimulatedNode, ring: ChordRing, base: ReadonlySet<number>): void {
  for (const { self, isMember, neighbours } of core.members) {
    if (!isMember) continue;
    const { successors } = neighbours;
    if (!successors.some(({ position }) => ring.isUp(position)))
      throw new RingBroken(`${self.node} knows no living successor`);
    let previous = self.position;
    for (const { position } of successors) {
      for (const member of base)
        if (isBetween(previous, member, position))
          throw new RingBroken(`the list of ${self.node} skips a member that the ring began with`);
      previous = position;
    }
  }
}
