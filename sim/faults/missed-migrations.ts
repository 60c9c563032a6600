/**
 * Moves a slot away from a node and back to it, while that node's replica of the first owner learns of neither migration. The node
 * then holds outdated records of the slot when another of its groups imports it. Partitions at random times hardly ever do that.
 *
 * The node is isolated during the first migration, and the other members of the first owner during the second.
 */
import type { ClusterMap } from '../../src/cluster/map.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';

const POLL_MS = 200;
/** Other faults may keep a slot from arriving. */
const MAX_POLLS = 40;
/** Clients get this time to change the slot before each migration. */
const DWELL_MS = 500;

/** What this fault needs of the operator who migrates slots. */
interface Planner {
  readonly map: ClusterMap;
  plan(node: string, first: number, last: number, group: number): void;
}

export class MissedMigrations {
  /** Number of slots that have come back. */
  returns = 0;
  readonly #cluster: SimulatedCluster;
  readonly #planner: Planner;
  readonly #random: SeededRandom;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, planner: Planner, random: SeededRandom) {
    this.#cluster = cluster;
    this.#planner = planner;
    this.#random = random;
  }

  stop(): void {
    this.#isStopped = true;
  }

  strike(slot: number, done: () => void): void {
    const { groups, slotOwners } = this.#planner.map;
    const first = groups.find(({ id }) => id === slotOwners[slot])?.members ?? [];
    // These groups keep a majority without the members of the first owner.
    const distant = groups.filter(
      ({ id, members }) => id !== 0 && members.filter((member) => first.includes(member)).length <= 1,
    );
    const routes = first.flatMap((node) =>
      distant
        .filter(({ members }) => members.includes(node))
        .flatMap((back) => distant.filter((away) => away !== back).map((away) => ({ node, away, back }))),
    );
    if (routes.length === 0 || this.#isStopped) {
      done();
      return;
    }
    const { node, away, back } = this.#random.pick(routes);
    const comeBack = (hasLeft: boolean): void => {
      if (!hasLeft) done();
      else
        this.#migrate(
          slot,
          back.id,
          first.filter((member) => member !== node),
          (isBack) => {
            if (isBack) this.returns++;
            done();
          },
        );
    };
    this.#cluster.later(DWELL_MS, () => this.#migrate(slot, away.id, [node], comeBack));
  }

  #migrate(
    slot: number,
    group: number,
    isolated: readonly string[],
    done: (hasArrived: boolean) => void,
  ): void {
    const cluster = this.#cluster;
    const poll = (pollsLeft: number): void => {
      const hasArrived = this.#planner.map.slotOwners[slot] === group;
      if (this.#isStopped) done(false);
      else if (hasArrived || pollsLeft === 0)
        cluster.later(DWELL_MS, () => {
          if (!this.#isStopped) cluster.fabric.healAll();
          done(hasArrived);
        });
      else {
        // The end of any other partition heals this one too, so it is renewed.
        this.#isolate(isolated);
        const reachable = cluster.nodes.filter(({ id }) => !isolated.includes(id));
        // The migration would complete without a node that is still dialling.
        const areLinked = reachable.every(({ server }) =>
          reachable.every(
            ({ id, state }) => state !== 'running' || server?.status.peerConnected(id) !== false,
          ),
        );
        if (areLinked) this.#planner.plan(this.#random.pick(reachable).id, slot, slot, group);
        cluster.later(POLL_MS, () => poll(pollsLeft - 1));
      }
    };
    poll(MAX_POLLS);
  }

  #isolate(ids: readonly string[]): void {
    const { nodes, fabric } = this.#cluster;
    for (const victim of nodes.filter(({ id }) => ids.includes(id)))
      for (const { index } of nodes) {
        fabric.block(victim.index, index);
        fabric.block(index, victim.index);
      }
    // A target that fetches over a silent link waits for seconds before it asks another member.
    for (const link of [...fabric.connections])
      if (fabric.isBlocked(link.dialled.process.node, link.accepted.process.node)) link.reset();
  }
}
