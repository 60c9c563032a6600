/**
 * A machine that gives its node a few per cent of a core, for some seconds. Simulated events take no CPU time, so the node runs for
 * its share of each period, and waits for the rest.
 *
 * Checks that a leader which starves alone, in a cluster without other faults, loses the lead.
 */
import { APPLIED_INDEX_LEVEL } from '../../src/replication/log/leadership/member-lag.js';
import { listDisturbances } from '../checkers/disturbances.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import { findLeader } from '../mutations/scenarios.js';
import type { Swarm } from '../swarm.js';

/** `quota`: all threads stop together, as in a cgroup. `neighbours`: the event loop waits in the run queue, and the pulse thread does not. */
export type StarvationKind = 'quota' | 'neighbours';

const PERIOD_MS = 100;
const SHARES = [0.01, 0.02, 0.05];
const DURATION_MS = [3000, 10_000] as const;
/** The probability that all machines starve alike. */
const ALL_RATE = 0.2;
/** `docs/start/failover.md` promises this. */
const HANDOVER_WITHIN_MS = 6000;
/** Other faults may have effects for this long, such as a member that lags. */
const CALM_BEFORE_MS = 5000;
/** Simulated work runs at full speed, so a node that has more than this has not starved. */
const MAX_PROCESSOR_MS = 200;

interface StarvationOptions {
  readonly kind: StarvationKind;
  /** The share of a core that is left. */
  readonly share: number;
  readonly random: SeededRandom;
  /** Returns the processes that starve in the next period, or undefined when the fault is over. */
  listVictims(): readonly SimulatedProcess[] | undefined;
}

interface Timeline {
  readonly nowMs: number;
  later(delayMs: number, callback: () => void): unknown;
}

export function starve(timeline: Timeline, starvation: StarvationOptions): void {
  const { kind, share, random } = starvation;
  const victims = starvation.listVictims();
  if (victims === undefined) return;
  // A process that exceeds its share waits longer afterwards.
  const periodMs = PERIOD_MS * random.between(0.9, 1.4);
  const untilMs = timeline.nowMs + (1 - share) * periodMs;
  for (const process of victims) {
    if (kind === 'quota') process.pauseUntil(untilMs);
    else if (untilMs > process.busyUntilMs) {
      process.queuedMs += untilMs - Math.max(timeline.nowMs, process.busyUntilMs);
      process.busyUntilMs = untilMs;
    }
  }
  timeline.later(periodMs, () => starve(timeline, starvation));
}

export class StarvedMachines {
  readonly counters = { starvations: 0, checkedStarvations: 0 };
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  /** The fault log cannot tell the pauses of the nemesis from starvation. */
  readonly #mayCheck: boolean;
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: SeededRandom, swarm: Swarm) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = swarm.starveEveryMs;
    this.#mayCheck = swarm.pauseEveryMs === 0;
  }

  start(): void {
    if (this.#everyMs > 0) this.#cluster.later(this.#random.exponential(this.#everyMs), () => this.#strike());
  }

  stop(): void {
    this.#isStopped = true;
  }

  #strike(): void {
    const cluster = this.#cluster;
    const random = this.#random;
    if (this.#isStopped) return;
    const isServing = cluster.running()[0]?.server?.data.bucketByName('default') !== undefined;
    const victim = isServing && random.chance(0.7) ? findLeader(cluster, 'key') : random.pick(cluster.nodes);
    const victims = random.chance(ALL_RATE) ? cluster.nodes : [victim];
    const durationMs = random.between(...DURATION_MS);
    const untilMs = cluster.nowMs + durationMs;
    // After an earlier starvation, members may still decline the lead.
    if (
      this.counters.starvations++ === 0 &&
      victims.length === 1 &&
      durationMs > HANDOVER_WITHIN_MS &&
      this.#mayCheck
    )
      this.#expectHandover(victim);
    starve(cluster, {
      kind: random.pick(['quota', 'neighbours'] as const),
      share: random.pick(SHARES),
      random,
      listVictims: () =>
        this.#isStopped || cluster.nowMs >= untilMs
          ? undefined
          : victims.flatMap(({ machine }) => machine.process ?? []),
    });
    cluster.later(durationMs, () => this.start());
  }

  #expectHandover(victim: ClusterNode): void {
    const cluster = this.#cluster;
    const sinceMs = cluster.nowMs - CALM_BEFORE_MS;
    const epoch = victim.server?.status.map()?.epoch;
    const { process } = victim.machine;
    const processorMs = process?.getProcessorMs(cluster.nowMs) ?? 0;
    const led = [...cluster.monitor.replicas]
      .filter(({ node, life, replica }) => node === victim && life === node.lives && replica.leading)
      .filter(({ replica }) => replica.group !== 0 && replica.mayHandOver && replica.policy.hasSingleProposer)
      .map(({ replica }) => ({ replica, term: replica.term }));
    cluster.later(HANDOVER_WITHIN_MS, () => {
      const { status } = victim.server ?? {};
      if (this.#isStopped || status === undefined || status.level.inUse < APPLIED_INDEX_LEVEL) return;
      // The fault log shows starvation as short pauses.
      const isDisturbed = listDisturbances(cluster, sinceMs).some(
        ({ kind, node }) => node !== victim.id || kind !== 'pause',
      );
      const hasWorked = (process?.getProcessorMs(cluster.nowMs) ?? 0) - processorMs > MAX_PROCESSOR_MS;
      if (isDisturbed || hasWorked || status.map()?.epoch !== epoch) return;
      for (const { replica, term } of led) {
        this.counters.checkedStarvations++;
        if (replica.leading && replica.term === term && replica.otherMembers().length > 0)
          throw new SimulationViolation(
            'starved leader',
            `${victim.id} has starved for ${HANDOVER_WITHIN_MS} ms, and still leads group ${replica.group}`,
          );
      }
    });
  }
}
