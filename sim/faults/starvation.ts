/**
 * A machine that gives its node a few per cent of a core, for some seconds. Simulated events take no CPU time, so the node runs for
 * its share of each period, and waits for the rest.
 *
 * Checks that a starved leader loses the lead, if its group has no other fault and a member that may take over
 * (`docs/internals/decisions/replication/starved-leaders.md`).
 */

import { listDisturbances } from '../checkers/disturbances.js';
import { HALTS } from '../checkers/fault-log.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import { findLeader } from '../mutations/scenarios.js';

/** `quota`: all threads stop together, as in a cgroup. `neighbours`: the event loop waits in the run queue, and the pulse thread does not. */
export type StarvationKind = 'quota' | 'neighbours';

const PERIOD_MS = 100;
/** A process that exceeds its share waits longer afterwards. */
const PERIOD_FACTORS = [0.9, 1.4] as const;
/** A process that starves runs at least this often. */
export const LONGEST_PERIOD_MS = PERIOD_MS * PERIOD_FACTORS[1];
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
/** Starvation that returns within this time has not ended. */
const CALM_MS = 10_000;
/** A member that has lost the lead while it starved declines it for this long, and longer each further time. */
const FIRST_BACKOFF_MS = 20_000;
const BACKOFF_FACTOR = 4;
const MAX_BACKOFF_MS = 15 * 60_000;
/** Starvation that begins later than this after the end of a backoff gets the first backoff again. */
const RELAPSE_MS = 60_000;
/** A node stays if it starves this soon after it has taken over from a member that declines. */
const TAKEOVER_MS = 6000;
/** The time in which a node notices the end of its starvation, and reports it. */
const REPORT_MS = 2000;
/** A node may take pauses for starvation if it runs for less than this between them (`src/env/starvation-meter.ts`). */
const SERIES_GAP_MS = 1000;

interface PastStarvation {
  readonly untilMs: number;
  /** The longest time for which the node may decline the lead afterwards. */
  readonly backoffMs: number;
  readonly mayBlameLoad: boolean;
}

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
  const periodMs = PERIOD_MS * random.between(...PERIOD_FACTORS);
  const untilMs = timeline.nowMs + (1 - share) * periodMs;
  for (const process of victims) {
    process.starvedUntilMs = untilMs;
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
  /** The latest starvation of each node. */
  readonly #latest = new Map<string, PastStarvation>();
  #isStopped = false;

  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = everyMs;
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
    this.starve(victims, durationMs);
    cluster.later(durationMs, () => this.start());
  }

  /** The next starvation must not begin before this one has ended. */
  starve(victims: readonly ClusterNode[], durationMs: number): void {
    const cluster = this.#cluster;
    const random = this.#random;
    const untilMs = cluster.nowMs + durationMs;
    this.counters.starvations++;
    for (const [victim, mayBlameLoad] of victims.map((node) => [node, this.#mayBlameLoad(node)] as const)) {
      if (victims.length === 1 && durationMs > HANDOVER_WITHIN_MS && !mayBlameLoad)
        this.#expectHandover(victim);
      this.#latest.set(victim.id, { untilMs, backoffMs: this.#computeBackoffMs(victim.id), mayBlameLoad });
    }
    starve(cluster, {
      kind: random.pick(['quota', 'neighbours'] as const),
      share: random.pick(SHARES),
      random,
      listVictims: () =>
        this.#isStopped || cluster.nowMs >= untilMs
          ? undefined
          : victims.flatMap(({ machine }) => machine.process ?? []),
    });
  }

  /** Each starvation counts, because nearly every node leads some log, or is elected before its starvation is forgotten. */
  #computeBackoffMs(id: string): number {
    const past = this.#latest.get(id);
    if (past === undefined || !this.#mayDecline(id, this.#cluster.nowMs - RELAPSE_MS))
      return FIRST_BACKOFF_MS;
    return Math.min(BACKOFF_FACTOR * past.backoffMs, MAX_BACKOFF_MS);
  }

  #mayDecline(id: string, atMs: number): boolean {
    const past = this.#latest.get(id);
    const untilMs = past === undefined ? Number.NEGATIVE_INFINITY : past.untilMs + past.backoffMs;
    return atMs < Math.max(untilMs, this.#findLastSeriesEnd(id) + MAX_BACKOFF_MS) + REPORT_MS;
  }

  /** Returns the end of the node's last series of pauses, or of a pause that has prolonged its starvation. */
  #findLastSeriesEnd(id: string): number {
    const halts = this.#cluster.faults.list(id, HALTS, 0);
    const last = halts.findLast(({ kind, fromMs }, at) => {
      const before = halts[at - 1];
      return (
        before !== undefined &&
        [kind, before.kind].includes('pause') &&
        fromMs - before.untilMs < SERIES_GAP_MS
      );
    });
    return last?.untilMs ?? Number.NEGATIVE_INFINITY;
  }

  /** Returns whether the node may conclude that it starves because of the load that has come with the lead. */
  #mayBlameLoad({ id }: ClusterNode): boolean {
    const { nowMs } = this.#cluster;
    const past = this.#latest.get(id);
    if (past?.mayBlameLoad === true && nowMs < past.untilMs + REPORT_MS + CALM_MS) return true;
    if (nowMs < this.#findLastSeriesEnd(id) + REPORT_MS + CALM_MS) return true;
    return this.#hasTakenOver(id, nowMs - TAKEOVER_MS);
  }

  /** Returns whether the node was elected since then, while another one may have declined. */
  #hasTakenOver(id: string, sinceMs: number): boolean {
    const { nodes, checkers } = this.#cluster;
    return checkers.leaders
      .listElections()
      .some(
        ({ node, atMs }) =>
          node === id &&
          atMs > sinceMs &&
          nodes.some((other) => other.id !== id && this.#mayDecline(other.id, atMs)),
      );
  }

  #expectHandover(victim: ClusterNode): void {
    const cluster = this.#cluster;
    const sinceMs = cluster.nowMs - CALM_BEFORE_MS;
    const epoch = victim.server?.status.map()?.epoch;
    const { process } = victim.machine;
    const declining = cluster.nodes.map(({ id }) => id).filter((id) => this.#mayDecline(id, cluster.nowMs));
    const startedAtMs = cluster.nowMs;
    const processorMs = process?.getProcessorMs(cluster.nowMs) ?? 0;
    const led = [...cluster.monitor.replicas]
      .filter(({ node, life, replica }) => node === victim && life === node.lives && replica.leading)
      .filter(({ replica }) => replica.group !== 0 && replica.mayHandOver && replica.policy.hasSingleProposer)
      .map(({ replica }) => ({ replica, term: replica.term }));
    cluster.later(HANDOVER_WITHIN_MS, () => {
      const { status } = victim.server ?? {};
      if (this.#isStopped || status === undefined) return;
      const hasWorked = (process?.getProcessorMs(cluster.nowMs) ?? 0) - processorMs > MAX_PROCESSOR_MS;
      if (hasWorked || this.#hasTakenOver(victim.id, startedAtMs) || status.map()?.epoch !== epoch) return;
      const faults = listDisturbances(cluster, sinceMs).filter(
        ({ kind, node }) => kind !== 'starvation' || !(node === victim.id || declining.includes(node)),
      );
      for (const { replica, term } of led) {
        const members = [victim.id, ...replica.otherMembers()];
        const isDisturbed = faults.some(
          ({ node, peer = node }) => members.includes(node) && members.includes(peer),
        );
        if (isDisturbed || replica.otherMembers().every((id) => declining.includes(id))) continue;
        this.counters.checkedStarvations++;
        if (replica.leading && replica.term === term)
          throw new SimulationViolation(
            'starved leader',
            `${victim.id} has starved for ${HANDOVER_WITHIN_MS} ms, and still leads group ${replica.group}`,
          );
      }
    });
  }
}
