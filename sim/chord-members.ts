/**
 * Operators who change the members of a ring without a master while clients work and faults occur. Some nodes are told to leave,
 * some die for good and are removed, and others take over their machines and join.
 *
 * Checkers rely on two rules:
 * - a node that has left held nothing that other nodes lack;
 * - only one node dies at a time, and the next one only when others hold its data again. So at most one of the replicas that
 *   acknowledged a write is lost before it is replaced.
 */
import type { ClusterMap } from '../src/cluster/map.js';
import { ringPositionOf } from '../src/placement/ring.js';
import { hasLeft, type SimulatedCluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';
import type { SeededRandom } from './random.js';

/** The ring keeps at least this number of members, the number of a key's replicas. */
const MIN_MEMBERS = 3;
const LOOK_MS = 250;
/** A node that has left keeps responding for a while, until it is stopped. */
const STOPPED_MEAN_MS = 300;

type Way = 'leaving' | 'dead' | 'outside';

interface MemberCounters {
  joins: number;
  departures: number;
  deaths: number;
  /** 1 if separated parts of the ring have both changed it. */
  forks: number;
}

export class RingMembers {
  readonly counters: MemberCounters = { joins: 0, departures: 0, deaths: 0, forks: 0 };
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  /** Machines whose nodes are leaving, or have left. */
  readonly #ways = new Map<ClusterNode, Way>();
  #isGoingHome = false;
  #names: number;

  /** `everyMs` is the mean time between two changes; 0: there are none. */
  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = cluster.nodes.length > MIN_MEMBERS ? everyMs : 0;
    this.#names = cluster.nodes.length;
  }

  start(): void {
    if (this.#everyMs === 0) return;
    this.#changeLater();
    this.#lookLater();
  }

  /** From now on nodes only join, except for those that were already told to leave. */
  goHome(): void {
    this.#isGoingHome = true;
  }

  #changeLater(): void {
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isGoingHome) return;
      this.#change();
      this.#changeLater();
    });
  }

  #change(): void {
    const { nodes } = this.#cluster;
    const members = nodes.filter((node) => !this.#ways.has(node));
    const outside = nodes.filter((node) => this.#ways.get(node) === 'outside');
    if (outside.length > 0 && this.#random.chance(0.5)) this.#join(this.#random.pick(outside));
    else if (members.length > MIN_MEMBERS) {
      const node = this.#random.pick(members);
      // A node that has not joined yet has nothing to hand over.
      if (!this.#maps.some((map) => isIn(map, node))) return;
      // A dead node stays in the map until others hold its data.
      const isThin = [...this.#ways.values()].includes('dead');
      if (isThin || this.#random.chance(0.5)) this.#dismiss(node);
      else this.#die(node);
    }
  }

  #dismiss(node: ClusterNode): void {
    this.#ways.set(node, 'leaving');
    node.isLeaving = true;
    this.#askToRemove(node);
  }

  #die(node: ClusterNode): void {
    this.counters.deaths++;
    this.#ways.set(node, 'dead');
    this.#cluster.lose(node);
  }

  #join(node: ClusterNode): void {
    this.counters.joins++;
    this.#ways.delete(node);
    this.#cluster.replace(node, `n${++this.#names}`);
  }

  #askToRemove({ id }: ClusterNode): void {
    const asked = this.#cluster.running().filter((node) => node.id !== id);
    if (asked.length === 0) return;
    const { id: by, server } = this.#random.pick(asked);
    this.#cluster.within(by, () => {
      server?.admin.nodes.remove(id).catch(() => {});
    });
  }

  #lookLater(): void {
    this.#cluster.later(LOOK_MS, () => {
      if (this.#maps.some(({ history }) => history?.hasForked === true)) this.counters.forks = 1;
      for (const [node, way] of this.#ways) this.#look(node, way);
      this.#lookLater();
    });
  }

  #look(node: ClusterNode, way: Way): void {
    if (way === 'outside') {
      if (this.#isGoingHome) this.#join(node);
      return;
    }
    const maps = this.#maps;
    const isRemoved = maps.length > 0 && !maps.some((map) => isIn(map, node));
    if (way === 'dead' ? !isRemoved : !hasLeft(node)) {
      // The request may be lost together with the node that received it.
      if (!maps.some((map) => isLeavingIn(map, node))) this.#askToRemove(node);
      return;
    }
    this.#ways.set(node, 'outside');
    if (way === 'dead') return;
    this.counters.departures++;
    this.#cluster.later(this.#random.exponential(STOPPED_MEAN_MS), () => {
      if (this.#ways.get(node) === 'outside') this.#cluster.stop(node);
    });
  }

  /** The maps of all running nodes. */
  get #maps(): readonly ClusterMap[] {
    return this.#cluster.running().flatMap(({ server }) => server?.status.map() ?? []);
  }

  /** Whether every machine has a member of the ring, all nodes know the same members, and each key has all its replicas. */
  get isHome(): boolean {
    if (this.#everyMs === 0) return true;
    const { nodes } = this.#cluster;
    const epoch = nodes[0]?.server?.status.map()?.epoch;
    return (
      this.#ways.size === 0 &&
      nodes.every(({ server }) => {
        const map = server?.status.map();
        const isSettled = map?.epoch === epoch && (map?.replicas?.begun ?? 0) === 0;
        return server?.status.ready() === true && isSettled && map?.nodes.length === nodes.length;
      })
    );
  }

  /** Whether each node knows its successor and its predecessor on the ring. */
  get areInOrder(): boolean {
    const { nodes } = this.#cluster;
    const inOrder = [...nodes].sort((left, right) => ringPositionOf(left.id) - ringPositionOf(right.id));
    return inOrder.every(({ server }, index) => {
      const place = server?.status.ringPlace();
      const others = [...inOrder.slice(index + 1), ...inOrder.slice(0, index)].map(({ id }) => id);
      return (
        place?.predecessor === others.at(-1) &&
        place?.successors.every((id, position) => id === others[position]) === true &&
        (place.successors.length > 0 || others.length === 0)
      );
    });
  }

  /** Lists the nodes in the wrong state, for the message of a run that fails. */
  describe(): string {
    const ways = [...this.#ways].map(([{ id }, way]) => `${id} ${way}`);
    const nodes = this.#cluster.nodes.map(({ id, server }) => {
      const { epoch, nodes: members, replicas } = server?.status.map() ?? {};
      const place = server?.status.ringPlace();
      return { id, epoch, members: members?.map((member) => member.id).join(' '), replicas, place };
    });
    return `${ways.join(', ')} ${JSON.stringify(nodes)}`;
  }
}

function isIn({ nodes }: ClusterMap, { id }: ClusterNode): boolean {
  return nodes.some((node) => node.id === id);
}

function isLeavingIn({ nodes }: ClusterMap, { id }: ClusterNode): boolean {
  return nodes.some((node) => node.id === id && node.leaving === true);
}
