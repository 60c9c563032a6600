/**
 * Operators who change the members of a ring without a master while clients work and faults occur. Some nodes are told to leave,
 * some die for good and are removed, and others take over their machines and join.
 *
 * Checkers rely on two rules:
 * - a node that has left held nothing that other nodes lack;
 * - only one node dies at a time, and the next one only when others hold its data again. So at most one of the replicas that
 *   acknowledged a write is lost before it is replaced.
 */
import type { ClusterMap } from '../../src/cluster/map.js';
import { computeRingPosition } from '../../src/placement/ring.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import type { RunUntil } from '../scenario.js';
import { hasLeft } from '../supervisor.js';

/** The ring keeps at least this number of members, the number of a key's replicas. */
const MIN_MEMBERS = 3;
const POLL_MS = 250;
/** A node that has left keeps responding for a while, until it is stopped. */
const STOPPED_MEAN_MS = 300;
/** A ring waits this long for a leaving replica that it needs and cannot reach. */
const DEPARTED_WAIT_MS = 600_000;

type MemberState = 'leaving' | 'dead' | 'outside';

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
  readonly #states = new Map<ClusterNode, MemberState>();
  #isHealing = false;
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
    this.#schedulePoll();
  }

  /** From now on nodes only join, except for those that were already told to leave. */
  beginHealing(): void {
    this.#isHealing = true;
  }

  #changeLater(): void {
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isHealing) return;
      this.#change();
      this.#changeLater();
    });
  }

  #change(): void {
    const { damage, nodes, power } = this.#cluster;
    const members = nodes.filter((node) => !this.#states.has(node));
    const outside = nodes.filter((node) => this.#states.get(node) === 'outside');
    if (outside.length > 0 && this.#random.chance(0.5)) this.#join(this.#random.pick(outside));
    else if (members.length > MIN_MEMBERS) {
      const node = this.#random.pick(members);
      // A node that has not joined yet has nothing to hand over.
      if (!this.#maps.some((map) => isMember(map, node))) return;
      // A dead or leaving node stays a replica until others hold its data, and damage counts until it is repaired.
      const holders = nodes.filter((other) => this.#states.get(other) !== 'outside');
      const isThin = holders.some((other) => this.#states.get(other) === 'dead' || !damage.isSound(other));
      if (isThin || power.isOtherWeak(node) || this.#random.chance(0.5)) this.#dismiss(node);
      else this.#die(node);
    }
  }

  #dismiss(node: ClusterNode): void {
    this.#states.set(node, 'leaving');
    node.isLeaving = true;
    this.#requestRemoval(node);
  }

  #die(node: ClusterNode): void {
    this.counters.deaths++;
    this.#states.set(node, 'dead');
    this.#cluster.lose(node);
  }

  #join(node: ClusterNode): void {
    this.counters.joins++;
    this.#states.delete(node);
    this.#cluster.replace(node, `n${++this.#names}`);
  }

  #requestRemoval({ id }: ClusterNode): void {
    const candidates = this.#cluster.running().filter((node) => node.id !== id);
    if (candidates.length === 0) return;
    const { id: by, server } = this.#random.pick(candidates);
    this.#cluster.within(by, () => {
      server?.admin.nodes.remove(id).catch(() => {});
    });
  }

  #schedulePoll(): void {
    this.#cluster.later(POLL_MS, () => {
      if (this.#maps.some(({ history }) => history?.hasForked === true)) this.counters.forks = 1;
      for (const [node, state] of this.#states) this.#poll(node, state);
      this.#schedulePoll();
    });
  }

  #poll(node: ClusterNode, state: MemberState): void {
    if (state === 'outside') {
      if (this.#isHealing) this.#join(node);
      return;
    }
    const maps = this.#maps;
    const isRemoved = maps.length > 0 && !maps.some((map) => isMember(map, node));
    if (state === 'dead' ? !isRemoved : !hasLeft(node)) {
      // The request may be lost together with the node that received it.
      if (!maps.some((map) => isMarkedLeaving(map, node))) this.#requestRemoval(node);
      return;
    }
    this.#states.set(node, 'outside');
    if (state === 'dead') return;
    this.counters.departures++;
    this.#cluster.later(this.#random.exponential(STOPPED_MEAN_MS), () => {
      if (this.#states.get(node) === 'outside') this.#cluster.stop(node);
    });
  }

  /** The maps of all running nodes. */
  get #maps(): readonly ClusterMap[] {
    return this.#cluster.running().flatMap(({ server }) => server?.status.map() ?? []);
  }

  /** Runs the cluster until the ring is healed, and throws if that takes longer than the manual says. */
  async awaitHealing(until: RunUntil, timeoutMs: number): Promise<void> {
    const isHealed = (): boolean => this.#isHealed;
    if (await until(isHealed, timeoutMs)) return;
    if (this.#waitsForDeparted && (await until(isHealed, DEPARTED_WAIT_MS))) return;
    throw new SimulationViolation('liveness', `members do not change: ${this.describe()}`);
  }

  /** Whether a merge has brought back a node that had left, while another replica lacks data. Both may have been the copies of a write. */
  get #waitsForDeparted(): boolean {
    const { nodes, damage } = this.#cluster;
    const isGone = ({ id }: { readonly id: string }): boolean =>
      nodes.every((node) => node.id !== id || node.retired);
    return (
      this.counters.forks > 0 &&
      this.#maps.some((map) => map.nodes.some(isGone)) &&
      nodes.some((node) => !node.retired && !damage.isSound(node))
    );
  }

  /** Whether every machine has a member of the ring, all nodes know the same members, and each key has all its replicas. */
  get #isHealed(): boolean {
    if (this.#everyMs === 0) return true;
    const { nodes } = this.#cluster;
    const epoch = nodes[0]?.server?.status.map()?.epoch;
    return (
      this.#states.size === 0 &&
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
    const inOrder = [...nodes].sort(
      (left, right) => computeRingPosition(left.id) - computeRingPosition(right.id),
    );
    return inOrder.every(({ server }, index) => {
      const neighbors = server?.status.ringPosition();
      const others = [...inOrder.slice(index + 1), ...inOrder.slice(0, index)].map(({ id }) => id);
      return (
        neighbors?.predecessor === others.at(-1) &&
        neighbors?.successors.every((id, position) => id === others[position]) === true &&
        (neighbors.successors.length > 0 || others.length === 0)
      );
    });
  }

  /** Lists the nodes in the wrong state, for the message of a run that fails. */
  describe(): string {
    const states = [...this.#states].map(([{ id }, state]) => `${id} ${state}`);
    const nodes = this.#cluster.nodes.map(({ id, server }) => {
      const { epoch, nodes: members, replicas } = server?.status.map() ?? {};
      const neighbors = server?.status.ringPosition();
      return {
        id,
        epoch,
        members: members?.map((member) => member.id).join(' '),
        replicas,
        place: neighbors,
      };
    });
    return `${states.join(', ')} ${JSON.stringify(nodes)}`;
  }
}

function isMember({ nodes }: ClusterMap, { id }: ClusterNode): boolean {
  return nodes.some((node) => node.id === id);
}

function isMarkedLeaving({ nodes }: ClusterMap, { id }: ClusterNode): boolean {
  return nodes.some((node) => node.id === id && node.leaving === true);
}
