/**
 * One run of the simulator with one seed, in phases:
 *
 * 1. form: the nodes find each other and serve, without faults;
 * 2. safety: clients work while the nemesis causes faults. The last of these stay until every connected majority has served;
 * 3. liveness: faults end, all nodes or all except one come back, and every group must soon accept a write at every node;
 * 4. lasting fault: one fault remains but leaves a majority healthy, and every group must continue to accept writes;
 * 5. calm: clients continue until the steps are used up, except in a short seed;
 * 6. verification: clients end, the last node comes back, every key is read once more, eventual buckets converge, replicas are
 *    compared, and histories are checked.
 *
 * Steps are the events executed in phases 1 to 5. If they do not suffice for healing, it takes as many more as it needs. These
 * are counted with the verification's.
 */

import { asError } from '../src/base/errors.js';
import { hasManualFailover } from '../src/cluster/map.js';
import { canSpareNode } from './absence.js';
import { Applications } from './application/applications.js';
import { Availability } from './checkers/availability.js';
import { Checkers } from './checkers/checkers.js';
import { CopyCheckers } from './checkers/copies/copy-checkers.js';
import { CurrentCopiesLost } from './checkers/copies/set-aside-copies.js';
import { FaultMonitor } from './checkers/fault-monitor.js';
import { TimeRules } from './checkers/time-rules.js';
import { SimulationViolation } from './checkers/violation.js';
import { SimulatedCluster } from './cluster.js';
import { drawSwarm } from './draws/base.js';
import type { Setup, SwitchName } from './draws/conflicts.js';
import { focusSwarm } from './draws/focus.js';
import { drawPlainSwarm } from './draws/plain.js';
import { SimulatedFabric } from './env/network.js';
import { CALM_NETWORK } from './env/network-faults.js';
import { SeededRandom } from './env/random.js';
import { Scheduler } from './env/scheduler.js';
import { FaultInjectors } from './faults/injectors.js';
import { awaitsAbsentCopy, mayRetireNode, maySpareNode } from './faults/last-copies.js';
import { LastingFaultTest, selectLastingFault } from './faults/lasting-fault.js';
import { sendOversizedSnapshot } from './faults/oversized-snapshot.js';
import { mayWaitForAll } from './faults/power.js';
import { COMMON_LIMITS, changeLimits } from './limits.js';
import { describeNodes, knowsLeaders } from './node-status.js';
import { observeFetches, observeMigrations, observeReplicas, observeWrites } from './observe.js';
import { undoAll } from './patch.js';
import { Probes } from './probes.js';
import type { Scenario } from './scenario.js';
import { describeSwarm, type Focus, isDefaultEventual, type Swarm } from './swarm.js';
import { Trace } from './trace.js';
import { registerTwin } from './twin.js';
import { Verification } from './verification.js';
import { Workloads } from './workloads/workloads.js';

export interface RunOptions extends Partial<Setup> {
  readonly seed: string;
  readonly steps: number;
  readonly nodes: number;
  /** Settings that are not drawn from the seed. They make the run an aimed one, which ignores `topology` and `updates`. */
  readonly focus?: Focus;
  readonly scenario?: Scenario | undefined;
  /** The checker that must catch a planted bug. The checkers of copies stand back for it, because they would often be first. */
  readonly soughtChecker?: string | undefined;
  /** Whether faults continue beyond their share of the steps, until a snapshot and a migration have occurred. */
  readonly awaitsTransfers?: boolean;
  /** Limit of virtual time for each expected event after faults have ended. */
  readonly timeoutMs?: number;
}

export interface RunResult {
  readonly ok: boolean;
  readonly seed: string;
  readonly steps: number;
  readonly verificationSteps: number;
  /** Virtual time. */
  readonly simulatedMs: number;
  readonly trace: string;
  /** The requests of clients that were acknowledged. */
  readonly operations: number;
  readonly swarm: Record<string, number | string | boolean>;
  /** The features and faults that a plain run has drawn. */
  readonly switches: readonly SwitchName[];
  readonly faults: Record<string, number>;
  readonly violation: { readonly checker: string; readonly message: string } | undefined;
}

/** In clusters of up to this size, conditions are checked after each event. */
const SMALL_CLUSTER_NODES = 12;
/** Once faults have ended, no condition needs its exact step, and most cost more than a step. */
const HEALING_POLL_STEPS = 16;
/** The fraction of the steps that the safety phase may use. */
const SAFETY_SHARE = 0.75;
/** The fraction that the first migrations may use, and the mean pause of a client meanwhile. */
const HEAD_START_SHARE = 0.4;
const HEAD_START_THINK_MS = 40;
/** Faults continue for up to this many times their steps while a store is resharded. */
const RESHARDING_FACTOR = 3;
const TRANSFERS_WITHIN_MS = 10_000;
const FORM_WITHIN_MS = 60_000;
/** After healing, every group must accept a write at every node within this number of election time-outs plus this additional time. */
const LIVENESS_ELECTION_TIMEOUTS = 20;
const LIVENESS_EXTRA_MS = 20_000;
/** The mean pause of a client when the steps are used up. A plain run has more clients. */
const SLOW_THINK_MS = 100;
const PLAIN_SLOW_THINK_MS = 1000;
/** After this time the clients of an aimed run are as slow as those of a plain one. */
const AIMED_WIND_DOWN_MS = 2000;
const TIMEOUT_MS = 60_000;

function drawRun(
  { focus = {}, nodes, topology = 'managed', updates = false, design, preset }: RunOptions,
  random: SeededRandom,
) {
  if (Object.keys(focus).length === 0)
    return drawPlainSwarm(random, { nodes, topology, updates, design, preset });
  return { swarm: focusSwarm(drawSwarm(random), focus), switches: [] };
}

export function describeViolation(error: Error): RunResult['violation'] {
  return error instanceof SimulationViolation
    ? { checker: error.checker, message: error.message }
    : { checker: error.name, message: error.stack ?? error.message };
}

export async function runSimulation(options: RunOptions): Promise<RunResult> {
  return new Run(options).run();
}

class Run {
  readonly #options: RunOptions;
  readonly #random: SeededRandom;
  readonly #swarm: Swarm;
  readonly #trace = new Trace();
  readonly #scheduler = new Scheduler(this.#trace);
  readonly #fabric: SimulatedFabric;
  readonly #checkers = new Checkers(this.#scheduler);
  readonly #cluster: SimulatedCluster;
  readonly #faultMonitor: FaultMonitor;
  readonly #copyCheckers: CopyCheckers;
  readonly #availability: Availability;
  readonly #timeRules: TimeRules;
  readonly #applications: Applications;
  readonly #workloads: Workloads;
  readonly #switches: readonly SwitchName[];
  readonly #counters = { deadNodes: 0, lastingFaults: 0, oversizedSnapshots: 0 };
  readonly #timeoutMs: number;
  readonly #injectors: FaultInjectors;
  readonly #verification: Verification;
  #isHealing = false;
  #quietFromMs: number | undefined;

  constructor(options: RunOptions) {
    this.#options = options;
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    this.#random = new SeededRandom(`quoin/${options.nodes}/${options.seed}`);
    const { swarm, switches } = drawRun(options, this.#random.fork('swarm'));
    this.#swarm = swarm;
    this.#switches = switches;
    const machines = options.nodes * (swarm.reshardEveryMs > 0 ? 2 : 1);
    this.#fabric = new SimulatedFabric(this.#scheduler, this.#random.fork('network'), machines);
    this.#cluster = new SimulatedCluster({
      nodes: options.nodes,
      scheduler: this.#scheduler,
      fabric: this.#fabric,
      random: this.#random,
      swarm,
      checkers: this.#checkers,
    });
    this.#cluster.admissions.awaitsAbsentCopy = (node) => awaitsAbsentCopy(this.#cluster, node);
    this.#faultMonitor = new FaultMonitor(this.#cluster);
    this.#copyCheckers = new CopyCheckers(this.#cluster, swarm, options.soughtChecker);
    this.#timeRules = new TimeRules(this.#cluster, swarm);
    this.#applications = new Applications(
      { cluster: this.#cluster, scheduler: this.#scheduler, swarm, timeRules: this.#timeRules },
      this.#random.fork('applications'),
      options.soughtChecker,
    );
    this.#workloads = new Workloads(this.#cluster, swarm, this.#random, this.#timeRules, this.#applications);
    this.#injectors = new FaultInjectors(this.#cluster, swarm, this.#random, this.#workloads);
    this.#availability = new Availability(this.#cluster, swarm, this.#injectors.longReads);
    this.#verification = new Verification({
      cluster: this.#cluster,
      swarm,
      random: this.#random,
      trace: this.#trace,
      workloads: this.#workloads,
      injectors: this.#injectors,
      timeoutMs: this.#timeoutMs,
      until: (condition, withinMs) => this.#until(condition, withinMs),
    });
  }

  get #isRing(): boolean {
    return this.#swarm.topology === 'chord';
  }

  /** Whether all groups serve without any one of their members. A shard without elections needs its primary. */
  get #toleratesFailure(): boolean {
    return this.#cluster.nodes.length > 2 && !this.#cluster.layout.groups.some(hasManualFailover);
  }

  get #hasSecondBucket(): boolean {
    return this.#swarm.secondReplication !== '';
  }

  #newProbes(): Probes {
    if (this.#isRing) return new Probes(this.#cluster, []);
    return new Probes(this.#cluster, [
      ...(isDefaultEventual(this.#swarm) ? [] : ['default']),
      ...(this.#hasSecondBucket ? [this.#swarm.buckets.second] : []),
    ]);
  }

  async run(): Promise<RunResult> {
    const restore = undoAll([
      changeLimits({ ...COMMON_LIMITS, ...this.#swarm.limits }),
      observeReplicas(this.#checkers, (node, group, error) =>
        this.#cluster.supervisor.replicaFailed(node, group, error),
      ),
      observeWrites(() => this.#cluster.gateway.submitting),
      this.#timeRules.observe(),
      this.#availability.observe(),
      observeMigrations(this.#cluster, (node) => this.#injectors.nemesis.primaryMigrates(node)),
      observeFetches(),
      this.#injectors.observe(),
      this.#copyCheckers.observe(),
      // Other runs have no fault that lets `acks: 0` lose a write.
      ...(this.#swarm.preset === 'simple' ? [this.#cluster.unreplicated.observe()] : []),
      this.#applications.observe(),
      registerTwin(),
    ]);
    let steps = 0;
    try {
      await this.#form();
      await this.#safety();
      await this.#liveness();
      await this.#testLastingFault();
      if (this.#options.design === undefined)
        await this.#until(() => this.#scheduler.steps >= this.#options.steps);
      steps = this.#scheduler.steps;
      await this.#verification.run();
    } catch (error) {
      this.#cluster.report(error);
    } finally {
      restore();
    }
    if (steps === 0) steps = this.#scheduler.steps;
    return this.#result(Math.min(steps, this.#options.steps));
  }

  /**
   * Executes events until a condition is true. Returns false when virtual time passes the deadline first. Conditions examine all
   * nodes, so in a large cluster, with many events at each moment, they are checked less often.
   */
  async #until(condition: () => boolean, withinMs = Number.POSITIVE_INFINITY): Promise<boolean> {
    const deadlineMs = this.#scheduler.nowMs + withinMs;
    const stepsBetween = Math.max(
      this.#isHealing ? HEALING_POLL_STEPS : 1,
      Math.ceil((this.#options.nodes / SMALL_CLUSTER_NODES) ** 2),
    );
    for (let step = 0; step % stepsBetween !== 0 || !condition(); step++) {
      if (this.#scheduler.nowMs > deadlineMs) return condition();
      if (!this.#scheduler.step()) throw new SimulationViolation('simulator', 'nothing is left to happen');
      // Promises that the event resolved continue before the next event, as between two iterations of a real event loop.
      await this.#applications.settle();
      if (this.#isHealing && this.#scheduler.steps >= this.#options.steps) this.#windDown();
      this.#faultMonitor.tick();
      this.#availability.tick();
      if (this.#cluster.violation !== undefined) throw this.#cluster.violation;
      for (const change of this.#copyCheckers.tick()) this.#injectors.transfers.changed(change);
    }
    return true;
  }

  /** Healing may outlast the steps by many virtual seconds, in which busy clients would multiply the cost of the run. */
  #windDown(): void {
    const { nowMs } = this.#scheduler;
    this.#quietFromMs ??= nowMs + AIMED_WIND_DOWN_MS;
    const isCostly =
      this.#switches.length > 0 || this.#swarm.transferFaultRate > 0 || nowMs > this.#quietFromMs;
    this.#workloads.slowDown(isCostly ? PLAIN_SLOW_THINK_MS : SLOW_THINK_MS);
    if (isCostly) this.#injectors.slotMoves.stop();
  }

  async #form(): Promise<void> {
    for (const node of this.#cluster.nodes) this.#cluster.startLater(node, this.#random.float() * 200);
    const formed = await this.#until(
      () => this.#cluster.nodes.every((node) => node.server?.status.ready() === true),
      FORM_WITHIN_MS,
    );
    if (!formed)
      throw new SimulationViolation('liveness', `no cluster has formed: ${describeNodes(this.#cluster)}`);
    this.#cluster.rememberLayout();
  }

  async #safety(): Promise<void> {
    this.#workloads.startClients();
    if (this.#swarm.missedMigrationRate > 0) await this.#missFirstMigrations();
    this.#fabric.faults = this.#swarm.network;
    this.#cluster.beginDiskFaults();
    this.#availability.start();
    this.#injectors.start();
    const share = Math.floor(this.#options.steps * SAFETY_SHARE);
    const { scenario } = this.#options;
    if (scenario === undefined) await this.#until(() => this.#scheduler.steps >= share);
    else await scenario(this.#cluster, (condition, withinMs) => this.#until(condition, withinMs));
    if (this.#options.awaitsTransfers === true) await this.#awaitTransfers();
    await this.#until(
      () => this.#injectors.resharding.isOver || this.#scheduler.steps >= RESHARDING_FACTOR * share,
    );
    this.#injectors.stop();
    this.#isHealing = true;
    await this.#availability.holdFaults((condition, withinMs) => this.#until(condition, withinMs));
    this.#injectors.ringMembers.beginHealing();
    this.#injectors.updates.complete();
  }

  async #awaitTransfers(): Promise<void> {
    const { transfers, slotMoves } = this.#injectors;
    await this.#until(
      () =>
        transfers.counters.snapshots > 0 && (this.#swarm.moveSlotsEveryMs === 0 || slotMoves.migrations > 0),
      TRANSFERS_WITHIN_MS,
    );
  }

  /**
   * The first migrations of a slot differ from later ones, because the targets have never held its records. They get a head start on
   * the other faults, under which they would seldom both complete.
   */
  async #missFirstMigrations(): Promise<void> {
    let isOver = false;
    this.#workloads.slowDown(HEAD_START_THINK_MS);
    this.#injectors.slotMoves.missMigrations(() => {
      isOver = true;
    });
    await this.#until(() => isOver || this.#scheduler.steps >= this.#options.steps * HEAD_START_SHARE);
    this.#workloads.slowDown(0);
  }

  async #liveness(): Promise<void> {
    const { nodes } = this.#cluster;
    this.#fabric.faults = CALM_NETWORK;
    this.#fabric.healAll();
    this.#cluster.endDiskFaults();
    this.#cluster.gateway.hasEndlessScripts = false;
    this.#cluster.healClocks();
    this.#cluster.endMisplacements();
    const { rottenLogs, misplacedDisks } = this.#injectors.nemesis.counters;
    const bitFlips = nodes.reduce((sum, { machine }) => sum + machine.disk.counters.bitFlips, 0);
    const losses = {
      isAnyWiped: nodes.some((node) => this.#cluster.damage.has(node, 'disk')),
      logFaults: rottenLogs + misplacedDisks + bitFlips,
    };
    if (this.#swarm.healOnlyMajority && this.#toleratesFailure && canSpareNode(this.#swarm, losses)) {
      const dead = this.#random.fork('heal').pick(nodes);
      if (mayRetireNode(this.#cluster, dead) && !nodes.some((node) => node !== dead && mayWaitForAll(node))) {
        dead.retired = true;
        this.#counters.deadNodes++;
        this.#cluster.kill(dead, 'keep');
        this.#injectors.replacements.replaceNow(dead);
      }
    }
    for (const node of nodes) node.awayUntilMs = 0;
    for (const node of nodes) if (node.state === 'down') this.#cluster.startLater(node, 100);
    this.#cluster.admissions.noteHealed();
    await this.#injectors.ringMembers.awaitHealing((isDone, ms) => this.#until(isDone, ms), this.#timeoutMs);
    await this.#awaitReplacement();
    const { resharding } = this.#injectors;
    if (!(await this.#until(() => resharding.isOver, this.#timeoutMs)))
      throw new SimulationViolation(
        'liveness',
        `resharding does not end: ${resharding.describe()}: ${describeNodes(this.#cluster)}`,
      );
    const withinMs = Math.min(
      this.#timeoutMs,
      LIVENESS_EXTRA_MS + LIVENESS_ELECTION_TIMEOUTS * this.#swarm.electionTimeoutMs,
    );
    const healed = nodes.filter((node) => !node.retired);
    // A node that lacks data may have to wait for a node that stays dead before it is ready.
    const serving = await this.#until(() => healed.every(knowsLeaders), withinMs);
    if (!serving)
      throw new SimulationViolation('liveness', `healed nodes do not serve: ${describeNodes(this.#cluster)}`);
    if (!(await this.#until(() => this.#injectors.replicaChanges.hasOriginalOwners, withinMs)))
      throw new SimulationViolation(
        'liveness',
        `slots do not go home: ${this.#injectors.replicaChanges.describe()}`,
      );
    const probes = this.#newProbes();
    probes.start(healed);
    const { waiting } = probes;
    const written = await this.#until(() => waiting.size === 0, withinMs);
    if (!written)
      throw new SimulationViolation(
        'liveness',
        `no write of ${[...waiting].join(', ')} in ${withinMs} ms: ${describeNodes(this.#cluster)}`,
      );
  }

  async #awaitReplacement(): Promise<void> {
    const { replacements } = this.#injectors;
    if (!(await this.#until(() => replacements.isOver, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `a node is not replaced: ${replacements.describe()}`);
  }

  async #testLastingFault(): Promise<void> {
    const { nodes, damage } = this.#cluster;
    if (selectLastingFault(this.#swarm) === 'none' || !this.#toleratesFailure) return;
    if (nodes.some(({ state }) => state !== 'running')) return;
    // Until an empty disk is refilled, its groups need all other members.
    if (!(await this.#until(() => !nodes.some((node) => damage.has(node, 'disk')), this.#timeoutMs)))
      throw new SimulationViolation('liveness', `a disk is not refilled: ${describeNodes(this.#cluster)}`);
    const testLastingFault = new LastingFaultTest(this.#cluster, this.#swarm, this.#random.fork('endurance'));
    const { healthy, full } = testLastingFault;
    if (nodes.some((node) => !healthy.includes(node) && !maySpareNode(this.#cluster, node))) return;
    testLastingFault.begin();
    this.#counters.lastingFaults++;
    const probes = this.#newProbes();
    probes.start(nodes, healthy, full);
    const { waiting } = probes;
    const withinMs = Math.min(this.#timeoutMs, testLastingFault.withinMs);
    if (!(await this.#until(() => waiting.size === 0, withinMs)))
      throw new SimulationViolation(
        'liveness',
        `${testLastingFault.describe()}: no write of ${[...waiting].join(', ')} in ${withinMs} ms: ${describeNodes(this.#cluster)}`,
      );
    if (full !== undefined) {
      this.#workloads.slowDown(PLAIN_SLOW_THINK_MS);
      if (
        await sendOversizedSnapshot(this.#cluster, full, (condition, limitMs) =>
          this.#until(condition, limitMs),
        )
      )
        this.#counters.oversizedSnapshots++;
    }
    const { replacements } = this.#injectors;
    for (const node of nodes) if (!healthy.includes(node)) replacements.replaceNow(node);
    if (!(await this.#until(() => replacements.hasLeft, this.#timeoutMs)))
      throw new SimulationViolation(
        'liveness',
        `${testLastingFault.describe()}, and it is not replaced: ${replacements.describe()}`,
      );
    testLastingFault.end();
    await this.#awaitReplacement();
  }

  /** A run whose damage has taken all current copies ends early, but what its clients have seen until then must hold. */
  #findViolation(): Error | undefined {
    const { violation } = this.#cluster;
    if (!(violation instanceof CurrentCopiesLost)) return violation;
    try {
      this.#verification.checkHistories();
      return undefined;
    } catch (error) {
      return asError(error);
    }
  }

  #result(steps: number): RunResult {
    const violation = this.#findViolation();
    const disks = { syncs: 0, syncFailures: 0, tornCrashes: 0, bitFlips: 0, refusedWrites: 0 };
    for (const { machine } of this.#cluster.nodes) {
      const { counters } = machine.disk;
      disks.syncs += counters.syncs;
      disks.syncFailures += counters.syncFailures;
      disks.tornCrashes += counters.tornCrashes;
      disks.bitFlips += counters.bitFlips;
      disks.refusedWrites += counters.refusedWrites;
    }
    return {
      ok: violation === undefined,
      seed: this.#options.seed,
      steps,
      verificationSteps: this.#scheduler.steps - steps,
      simulatedMs: Math.round(this.#scheduler.nowMs),
      trace: this.#trace.digest(),
      operations: this.#workloads.operations,
      swarm: describeSwarm(this.#swarm),
      switches: this.#switches,
      faults: {
        ...this.#injectors.counters,
        ...this.#fabric.counters,
        ...disks,
        ...this.#cluster.counters,
        cleanStops: this.#cluster.stops.completed,
        ...this.#counters,
        ...this.#workloads.counters,
        lostCurrentCopies: this.#cluster.violation instanceof CurrentCopiesLost ? 1 : 0,
        terms: this.#checkers.leaders.terms,
        entries: this.#checkers.logs.entries,
        convergedMs: Math.round(this.#verification.convergedMs),
      },
      violation: violation && describeViolation(violation),
    };
  }
}
