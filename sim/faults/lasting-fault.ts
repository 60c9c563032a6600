/**
 * Tests one lasting fault after all others have ended. It leaves a majority healthy, so every group must continue to accept
 * writes at every node, within a limit of virtual time.
 *
 * - A hanging disk: the node leads a group, and none of its syncs ends. (A sync that blocks the event loop would stop the whole
 *   process, which the pauses of the nemesis simulate.)
 * - A broken link: two nodes, one of which leads a group, cannot reach each other in one or both directions. All other nodes
 *   reach both.
 * - A full disk: the node has less free space than it accepts writes with, and later needs a snapshot (`oversized-snapshot.ts`).
 */
import { LIMITS } from '../../src/base/limits.js';
import { computeRecoveryMs } from '../checkers/availability.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import { findLeader } from '../mutations/scenarios.js';
import type { LastingFault, Swarm } from '../swarm.js';
import { BALLAST_TAG } from './oversized-snapshot.js';

/** Returns the lasting fault of this run, if its nodes can have it. */
export function selectLastingFault({ lastingFault, syncStrategy }: Swarm): LastingFault {
  return lastingFault === 'hanging disk' && syncStrategy === 'blocking' ? 'none' : lastingFault;
}

export class LastingFaultTest {
  readonly withinMs: number;
  /** Nodes that count as replicas of eventual buckets. */
  readonly healthy: readonly ClusterNode[];
  /** The node whose disk is full, if that is the fault. */
  readonly full: ClusterNode | undefined;
  readonly #cluster: SimulatedCluster;
  readonly #hangs: boolean;
  readonly #victim: ClusterNode;
  readonly #other: ClusterNode;
  readonly #oneWay: boolean;

  constructor(cluster: SimulatedCluster, swarm: Swarm, random: SeededRandom) {
    const { nodes } = cluster;
    this.#cluster = cluster;
    this.#hangs = swarm.lastingFault === 'hanging disk';
    this.withinMs = computeRecoveryMs(swarm);
    const leader = random.pick(random.pick(nodes).server?.status.groupStatus() ?? []).leader;
    this.full = swarm.lastingFault === 'full disk' ? findLeader(cluster, BALLAST_TAG) : undefined;
    this.#victim = this.full ?? nodes.find(({ id }) => id === leader) ?? random.pick(nodes);
    this.#other = random.pick(nodes.filter((node) => node !== this.#victim));
    this.#oneWay = random.chance(0.3);
    this.healthy =
      this.#hangs || this.full !== undefined ? nodes.filter((node) => node !== this.#victim) : nodes;
  }

  begin(): void {
    const { fabric } = this.#cluster;
    if (this.full !== undefined) {
      this.full.machine.disk.freeBytes = LIMITS.minFreeDiskBytes / 2;
      return;
    }
    if (this.#hangs) {
      this.#victim.machine.disk.hang();
      return;
    }
    fabric.block(this.#victim.index, this.#other.index);
    if (!this.#oneWay) fabric.block(this.#other.index, this.#victim.index);
  }

  end(): void {
    this.full?.machine.disk.empty();
    this.#victim.machine.disk.resume();
    this.#cluster.fabric.healAll();
  }

  describe(): string {
    if (this.full !== undefined) return `the disk of ${this.full.id} is full`;
    if (this.#hangs) return `the disk of ${this.#victim.id} hangs`;
    return `${this.#victim.id} does not reach ${this.#other.id}${this.#oneWay ? '' : ', nor the other way'}`;
  }
}
