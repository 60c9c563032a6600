/**
 * An operator who orders failovers of `primary` buckets at any node while clients work and faults occur: to a named member, or to
 * the one that is most up to date. Writes wait for one replica, so none that was acknowledged may be lost. In shards with
 * manual failover some orders reach their member late, and the operator does not always wait before the next one.
 */
import { type GroupDescription, hasManualFailover } from '../../src/cluster/map.js';
import type { Clock } from '../../src/env/env.js';
import { TakeoverResponder } from '../../src/replication/log/primary/failover/takeover-responder.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import { patchMethod } from '../patch.js';
import type { Swarm } from '../swarm.js';

const LATE_ORDER_RATE = 0.15;
const LATE_ORDER_MEAN_MS = 1000;

/** A manual failover may discard a write that a read has returned. Only runs that have drawn it have no clients that check reads. */
export function mayFailOver(swarm: Swarm, group: GroupDescription): boolean {
  return swarm.hasManualFailover || !hasManualFailover(group);
}

/** The loss of a primary's log discards the same writes as a manual failover, so it needs a replica that has all that reads can have seen. */
export function mayLoseLogEnd(
  { layout, monitor }: Pick<SimulatedCluster, 'layout' | 'monitor'>,
  swarm: Swarm,
  node: ClusterNode,
): boolean {
  if (!swarm.awaitsReplica) return true;
  const checked = layout.groups.filter((group) => !mayFailOver(swarm, group)).map(({ id }) => id);
  const { replicas } = monitor;
  return replicas
    .filter((own) => own.node === node && checked.includes(own.replica.group))
    .every(({ replica: { logNumber, groupLog } }) => {
      // After a restart the applied index is lower than what reads of the earlier process have returned.
      const lastIndex = groupLog.lastIndex();
      return replicas.some(
        ({ node: other, replica }) =>
          other !== node && replica.logNumber === logNumber && replica.groupLog.lastIndex() >= lastIndex,
      );
    });
}

/** Passes each order for a member to `intercept`, which decides when it arrives. Returns a function that ends this. */
export function interceptOrders(
  intercept: (kind: string, deliver: () => void, clock: Clock) => unknown,
): () => void {
  return patchMethod(
    TakeoverResponder.prototype,
    'execute',
    (original) =>
      function (this: TakeoverResponder, group, request) {
        const deliver = (): void => original.call(this, group, request);
        const replica = this.findReplica(group);
        if ('seen' in request && replica !== undefined)
          intercept(request.kind, deliver, replica.host.env.clock);
        else deliver();
      },
  );
}

export class FailoverOperator {
  /** Number of orders after which another node was the primary. */
  failovers = 0;
  lateOrders = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #swarm: Swarm;
  readonly #everyMs: number;
  readonly #isManual: boolean;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: SeededRandom, swarm: Swarm) {
    this.#cluster = cluster;
    this.#random = random;
    this.#swarm = swarm;
    this.#everyMs = swarm.failoverEveryMs;
    this.#isManual = swarm.hasManualFailover;
  }

  observe(): () => void {
    return interceptOrders((_kind, deliver, clock) => {
      if (!this.#isManual || this.#everyMs === 0 || this.#isStopped || !this.#random.chance(LATE_ORDER_RATE))
        deliver();
      else {
        this.lateOrders++;
        clock.setTimer(this.#random.exponential(LATE_ORDER_MEAN_MS), deliver);
      }
    });
  }

  start(): void {
    if (this.#everyMs === 0) return;
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (!this.#isStopped) this.#order();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #order(): void {
    const random = this.#random;
    const groups = this.#cluster.layout.groups.filter(({ id }) => id !== 0);
    const eligible = groups.filter((group) => mayFailOver(this.#swarm, group));
    if (eligible.length === 0) return;
    const { id, members } = random.pick(eligible);
    const to = random.chance(0.8) ? random.pick(members) : undefined;
    const noteOrder = (): void => void this.#cluster.failoverOrders.set(id, this.#cluster.nowMs);
    noteOrder();
    this.#cluster.gateway.administer(
      random,
      async ({ admin: { failovers } }) => {
        const before = failovers.getPrimary(id);
        if ((await failovers.order(id, to)) !== before) this.failovers++;
        noteOrder();
      },
      () => this.start(),
      this.#isManual ? random.exponential(this.#everyMs) : undefined,
    );
  }
}
