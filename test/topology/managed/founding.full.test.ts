/**
 * Initial nodes, all or a majority of them, form a cluster while hellos are lost, delayed and duplicated, and nodes restart. They
 * never form two clusters, and the test detects when a rule that ensures this is broken.
 */
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import type { ClusterMap } from '../../../src/cluster/map.js';
import { encodeMap } from '../../../src/cluster/map-codec.js';
import type { FoundingVote, Hello } from '../../../src/peers/hello.js';
import { FOUNDING_TIMEOUT_MS, Formation } from '../../../src/topology/managed/formation.js';
import type { VoteFile } from '../../../src/topology/managed/founding-votes.js';
import type { FoundingRule } from '../../../src/topology/names.js';
import { effort } from '../../support/effort.js';
import { describeNode } from '../../support/fakes/fake-node.js';

/** Rules that a planted bug breaks. */
interface Bugs {
  /** A node that starts again has forgotten its vote. */
  readonly forgetsVote?: boolean;
  /** A restarted node says that it has never contacted any other. */
  readonly forgetsHellos?: boolean;
}

class FirstNode {
  readonly #join: readonly string[];
  readonly #bugs: Bugs;
  readonly #founding: FoundingRule;
  readonly node;
  readonly reached = new Set<string>();
  formation!: Formation;
  map: ClusterMap | undefined;
  #vote: FoundingVote | undefined;

  constructor(address: string, join: readonly string[], bugs: Bugs, founding: FoundingRule) {
    this.#founding = founding;
    this.node = { ...describeNode(address), grpc: address };
    this.#join = join;
    this.#bugs = bugs;
    this.start(true);
  }

  start(isFirstStart: boolean): void {
    if (this.map !== undefined) return;
    this.reached.clear();
    if (this.#bugs.forgetsVote === true) this.#vote = undefined;
    const votes: VoteFile = {
      read: () => this.#vote,
      store: (vote) => {
        this.#vote = vote;
      },
    };
    this.formation = new Formation(
      {
        self: this.node,
        cluster: {
          name: 'test',
          join: this.#join,
          founding: this.#founding,
          replicas: 3,
          placement: 'modulo',
        },
        buckets: [],
        users: [],
        isFirstStart: isFirstStart || this.#bugs.forgetsHellos === true,
        peers: { hasReached: (address) => this.reached.has(address) },
        onMap: (map) => {
          if (!map.nodes.some(({ id }) => id === this.node.id))
            expect.fail('a node has a map without itself');
          this.map = map;
        },
        onFailure: (error) => {
          throw error;
        },
      },
      votes,
    );
    this.formation.begin();
  }

  hello(wantsAnswer: boolean): Hello {
    return {
      clusterName: 'test',
      map: this.map === undefined ? '' : encodeMap(this.map).toString('utf8'),
      node: this.node,
      join: this.formation.join,
      settings: this.formation.settings,
      wantsAnswer,
      knownIncarnation: '',
      vote: this.formation.vote,
    };
  }

  receive(hello: Hello): void {
    if (this.map === undefined) this.formation.receive(hello);
  }
}

class World {
  readonly nodes: readonly FirstNode[];
  readonly #onTheWay: { readonly to: FirstNode; readonly from: FirstNode; readonly hello: Hello }[] = [];
  #nowMs = 0;

  /** The first `strictCount` nodes have `cluster.founding: all`. */
  constructor(count: number, bugs: Bugs = {}, strictCount = 0) {
    const join = Array.from({ length: count }, (_, index) => `n${index}`);
    this.nodes = join.map(
      (address, index) => new FirstNode(address, join, bugs, index < strictCount ? 'all' : 'majority'),
    );
  }

  get clusters(): number {
    return new Set(this.nodes.flatMap(({ map }) => map?.clusterId ?? [])).size;
  }

  greet(from: FirstNode, to: FirstNode): void {
    if (from === to) return;
    from.reached.add(to.node.grpc);
    this.#onTheWay.push({ from, to, hello: from.hello(true) });
  }

  loseAll(): void {
    this.#onTheWay.length = 0;
  }

  /** Delivers one hello, which may have been on its way for long. */
  deliver(random: SeededRandom, isLost = false): void {
    const index = random.integer(Math.max(1, this.#onTheWay.length));
    const [message] = this.#onTheWay.splice(index, 1);
    if (message === undefined || isLost) return;
    const { from, to, hello } = message;
    to.receive(hello);
    if (hello.wantsAnswer) this.#onTheWay.push({ from: to, to: from, hello: to.hello(false) });
  }

  pass(ms: number, nodes: readonly FirstNode[] = this.nodes): void {
    this.#nowMs += ms;
    for (const { map, formation } of nodes) if (map === undefined) formation.tick(this.#nowMs);
  }

  /** Runs formation with only these nodes reachable, and no message loss between them. */
  settle(nodes: readonly FirstNode[], random: SeededRandom): void {
    for (let round = 0; round < 40 && nodes.some(({ map }) => map === undefined); round++) {
      this.loseAll();
      for (const from of nodes) for (const to of nodes) this.greet(from, to);
      while (this.#onTheWay.length > 0) this.deliver(random);
      this.pass(FOUNDING_TIMEOUT_MS / 10, nodes);
    }
  }
}

/** Returns the number of clusters after a random run, during parts of which some nodes are unreachable. */
function clustersAfter(seed: number, bugs: Bugs, strictCount = 0): number {
  const random = new SeededRandom(`founding ${seed}`);
  const world = new World(seed % 2 === 0 ? 3 : 5, bugs, strictCount);
  const { nodes } = world;
  const any = (among: readonly FirstNode[]): FirstNode => among[random.integer(among.length)]!;
  for (let phase = 0; phase < 8; phase++) {
    if (random.chance(0.5)) world.loseAll();
    const up = nodes.filter(() => random.chance(0.6));
    for (const node of up) if (random.chance(0.3)) node.start(false);
    const steps = up.length === 0 ? 0 : 10 + random.integer(40);
    for (let step = 0; step < steps; step++) {
      const chance = random.float();
      if (chance < 0.4) world.greet(any(up), any(up));
      else if (chance < 0.86) world.deliver(random, random.float() < 0.2);
      else if (chance < 0.98) world.pass(FOUNDING_TIMEOUT_MS / 3, up);
      else any(up).start(false);
    }
  }
  for (const node of nodes) node.start(false);
  world.settle(nodes, random);
  return world.clusters;
}

describe('first nodes of which some are missing', () => {
  test.each([
    [3, 2],
    [5, 3],
    [5, 4],
  ])('of %i begin with %i, and with no fewer', (count, present) => {
    const random = new SeededRandom('majority');
    const world = new World(count);
    const majority = Math.floor(count / 2) + 1;
    world.settle(world.nodes.slice(0, majority - 1), random);
    expect(world.clusters).toBe(0);
    const up = world.nodes.slice(0, present);
    world.settle(up, random);
    expect(up.map(({ map }) => map?.nodes.length)).toEqual(up.map(() => present));
    expect(world.clusters).toBe(1);
    const late = world.nodes.at(-1)!;
    late.receive(up[0]!.hello(false));
    expect(late.formation.isOutside).toBe(true);
  });

  test.each([
    { count: 3, strictCount: 3 },
    { count: 3, strictCount: 1 },
    { count: 5, strictCount: 5 },
  ])('wait for the last of $count if $strictCount have `founding: all`', ({ count, strictCount }) => {
    const random = new SeededRandom('all');
    const world = new World(count, {}, strictCount);
    world.settle(world.nodes.slice(0, -1), random);
    expect(world.clusters).toBe(0);
    expect(world.nodes[0]!.formation.vote).toBeUndefined();
    expect(world.nodes[0]!.formation.outlook).toContain(`only with all ${count} first nodes`);
    world.settle(world.nodes, random);
    expect(world.clusters).toBe(1);
  });

  test('begin exactly one cluster when their `founding` differs', () => {
    for (let seed = 0; seed < effort(18); seed++)
      expect(clustersAfter(seed, {}, 1 + (seed % 3)), `seed ${seed}`).toBe(1);
  });

  test('never begin two clusters', () => {
    const runs = effort(100);
    for (let seed = 0; seed < runs; seed++)
      if (clustersAfter(seed, {}) !== 1) expect.fail(`seed ${seed}: ${clustersAfter(seed, {})} clusters`);
  });

  /** The first of two nodes has the map, the second has only voted for it; then the third comes in the place of the first. */
  function clustersAfterLostMap(bugs: Bugs): number {
    const random = new SeededRandom('lost map');
    const world = new World(3, bugs);
    const [first, second, third] = world.nodes as [FirstNode, FirstNode, FirstNode];
    while (first.map === undefined && second.map === undefined) {
      world.greet(first, second);
      for (let hello = 0; hello < 2 && second.map === undefined; hello++) world.deliver(random);
      world.pass(FOUNDING_TIMEOUT_MS / 10, [first]);
    }
    world.loseAll();
    const left = first.map === undefined ? first : second;
    expect(left.map).toBeUndefined();
    left.start(false);
    world.settle([left, third], random);
    return world.clusters;
  }

  /** The first node has heard both others, which have not heard each other, and makes the map alone; then they are alone. */
  function clustersAfterLostHellos(bugs: Bugs): number {
    const random = new SeededRandom('lost hellos');
    const world = new World(3, bugs);
    const [first, second, third] = world.nodes as [FirstNode, FirstNode, FirstNode];
    for (const other of [second, third]) {
      world.greet(first, other);
      for (let hello = 0; hello < 2; hello++) world.deliver(random);
    }
    expect(first.map?.nodes).toHaveLength(3);
    for (const other of [second, third]) other.start(false);
    world.settle([second, third], random);
    return world.clusters;
  }

  test('begin a second cluster where a vote is forgotten, and only there', () => {
    expect(clustersAfterLostMap({})).toBe(1);
    expect(clustersAfterLostMap({ forgetsVote: true })).toBe(2);
  });

  test('begin a second cluster only if they forget their hellos', () => {
    expect(clustersAfterLostHellos({})).toBe(1);
    expect(clustersAfterLostHellos({ forgetsHellos: true })).toBe(2);
  });
});
