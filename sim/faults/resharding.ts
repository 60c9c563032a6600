/**
 * An operator who doubles or halves the shards of a store while clients work and faults occur, as `quoin cluster reshard` does: the
 * store gets the order first, and the file changes afterwards. A command without a response is repeated at any node.
 */
import { getShardCount, isResharding } from '../../src/topology/static/shard-map.js';
import { listShardNodes, type ShardDescription } from '../../src/topology/static/shards.js';
import type { SimulatedCluster } from '../cluster.js';
import { doubleShards } from '../draws/shipped.js';
import type { SeededRandom } from '../env/random.js';

const POLL_MS = 200;
const START_MEAN_MS = 300;

type Step = 'double' | 'halve';
const PLANS: readonly (readonly Step[])[] = [['double'], ['halve'], ['double', 'halve']];

export class ReshardingOperator {
  readonly counters = { doublings: 0, halvings: 0 };
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  /** The steps that have not ended. */
  #steps: Step[] = [];
  /** Gives the order of the current step. It is undefined once that has happened. */
  #begin: (() => void) | undefined;

  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = everyMs;
  }

  get isOver(): boolean {
    return this.#steps.length === 0;
  }

  start(): void {
    if (this.#everyMs === 0) return;
    this.#steps = [...this.#random.pick(PLANS)];
    this.#beginLater();
  }

  /** Begins no step after the current one. That one begins now, because the operator's pause may outlast the run's deadline for it. */
  stop(): void {
    this.#steps.splice(1);
    this.#begin?.();
  }

  #beginLater(): void {
    const { shards } = this.#cluster;
    const wanted = this.#steps[0] === 'double' ? doubleShards(shards) : shards.slice(0, shards.length / 2);
    this.#begin = () => {
      this.#begin = undefined;
      for (const node of this.#cluster.nodes.slice(listShardNodes(wanted).length)) node.isLeaving = true;
      this.#order(wanted);
    };
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => this.#begin?.());
  }

  #order(wanted: readonly ShardDescription[]): void {
    const cluster = this.#cluster;
    cluster.gateway.administer(
      this.#random,
      async ({ status, admin }) => {
        const map = status.map();
        if (map === undefined || getShardCount(map) !== wanted.length) await admin.shards.reshard(wanted);
      },
      (isConfirmed) => {
        if (isConfirmed && wanted.length > cluster.shards.length)
          for (const node of cluster.changeShards(wanted))
            cluster.startLater(node, this.#random.exponential(START_MEAN_MS));
        cluster.later(POLL_MS, () => (this.#hasReached(wanted) ? this.#end(wanted) : this.#order(wanted)));
      },
    );
  }

  #hasReached(wanted: readonly ShardDescription[]): boolean {
    return this.#cluster.nodes.every(({ isLeaving, server }) => {
      const map = server?.status.map();
      return isLeaving || (map !== undefined && getShardCount(map) === wanted.length && !isResharding(map));
    });
  }

  #end(wanted: readonly ShardDescription[]): void {
    this.#cluster.changeShards(wanted);
    this.#cluster.rememberLayout(this.#cluster.nodes[0]?.server?.status.map());
    this.counters[this.#steps.shift() === 'double' ? 'doublings' : 'halvings']++;
    if (!this.isOver) this.#beginLater();
  }

  describe(): string {
    return `${this.#steps[0]} ${JSON.stringify(this.#cluster.layout.moves ?? []).slice(0, 400)}`;
  }
}
