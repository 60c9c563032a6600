/**
 * One run of the simulator with one seed, in phases:
 *
 * 1. form: the nodes find each other and serve, without faults;
 * 2. safety: clients work while the nemesis causes faults. The last of these stay until every connected majority has served;
 * 3. liveness: faults end, all nodes or all except one come back, and every group must soon accept a write at every node;
 * 4. lasting fault: one fault remains but leaves a majority healthy, and every group must continue to accept writes;
 * 5. calm: clients continue until the steps are used up;
 * 6. verification: clients end, the last node comes back, every key is read once more, eventual buckets converge, replicas are
 *    compared, and histories are checked.
 *
 * Steps are the events executed in phases 1 to 5. If they do not suffice for healing, it takes as many more as it needs. These
 * are counted with the verification's.
 */

import { SLOT_COUNT } from '../src/base/slots.js';
import { hasManualFailover } from '../src/cluster/map.js';
import { describeReadinessReasons } from '../src/replication/readiness-reason.js';
import { canSpareNode } from './absence.js';
import { Availability } from './checkers/availability.js';
import { Checkers } from './checkers/checkers.js';
import { EventualKeys } from './checkers/eventual-keys.js';
import { FaultMonitor } from './checkers/fault-monitor.js';
import { requireEqualDigests } from './checkers/replica-digests.js';
import { TimeRules } from './checkers/time-rules.js';
import { SimulationViolation } from './checkers/violation.js';
import { RingMembers } from './chord/members.js';
import { SimulatedClient } from './client.js';
import { SimulatedCluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';
import { Convergence } from './convergence.js';
import { SimulatedFabric } from './env/network.js';
import { SeededRandom } from './env/random.js';
import { Scheduler } from './env/scheduler.js';
import { DamagedStores } from './faults/damaged-stores.js';
import { LastingFaultTest, selectLastingFault } from './faults/lasting-fault.js';
import { LostSlots } from './faults/lost-slots.js';
import { MemberChanges } from './faults/member-changes.js';
import { Nemesis } from './faults/nemesis.js';
import { Replacements } from './faults/replacements.js';
import { ReplicaChangesOperator } from './faults/replica-changes.js';
import { SlotMigrationOperator } from './faults/slot-migrations.js';
import { Updates } from './faults/updates.js';
import { changeLimits } from './limits.js';
import { CALM_NETWORK } from './network-faults.js';
import { EVENTUAL_BUCKET, EVICTING_BUCKET, eventualReplicas, LOOSE_BUCKET, SECOND_BUCKET } from './node.js';
import { observeFetches, observeMigrations, observeReplicas, observeWrites } from './observe.js';
import { undoAll } from './patch.js';
import { Probes, probeKeys } from './probes.js';
import type { Scenario } from './scenario.js';
import { describeSwarm, drawFocus, drawSwarm, type Focus, focusSwarm, type Swarm } from './swarm.js';
import { Trace } from './trace.js';
import { registerTwin } from './twin.js';
import { BucketWorkload } from './workloads/buckets.js';
import { ALL_INCREMENTS, COUNTER_KEYS, CounterWorkload, SCRIPTED_INCREMENT } from './workloads/counters.js';
import { EventualWorkload } from './workloads/eventual.js';
import { ExpiryWorkload } from './workloads/expiry.js';
import { LARGE_KEYS, LargeStringWorkload } from './workloads/large-strings.js';
import { LockWorkload } from './workloads/locks.js';
import { QUEUE_KEYS, QueueWorkload } from './workloads/queues.js';
import { RecentReadsWorkload } from './workloads/recent-reads.js';
import { RegisterWorkload } from './workloads/registers.js';
import { TICKET_KEYS, TicketWorkload } from './workloads/tickets.js';
import { listAccounts, TransferWorkload } from './workloads/transfers.js';
import { WatchWorkload } from './workloads/watches.js';
import type { FinalRead, Workload } from './workloads/workload.js';
import { WriteOnceWorkload } from './workloads/write-once.js';

export interface RunOptions {
  readonly seed: string;
  readonly steps: number;
  readonly nodes: number;
  /** Settings that are not drawn from the seed. */
  readonly focus?: Focus;
  readonly scenario?: Scenario | undefined;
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
  readonly operations: number;
  readonly swarm: Record<string, number | string | boolean>;
  readonly faults: Record<string, number>;
  readonly violation: { readonly checker: string; readonly message: string } | undefined;
}

/** In clusters of up to this size, conditions are checked after each event. */
const SMALL_CLUSTER_NODES = 12;
/** The fraction of the steps that the safety phase may use. */
const SAFETY_SHARE = 0.75;
const FORM_WITHIN_MS = 60_000;
/** After healing, every group must accept a write at every node within this number of election time-outs plus this additional time. */
const LIVENESS_ELECTION_TIMEOUTS = 20;
const LIVENESS_EXTRA_MS = 20_000;
const TIMEOUT_MS = 60_000;
const FINAL_READ_TRIES = 50;
const FINAL_READERS = 16;

/** Returns the node's state in the logs of all groups. */
function listLogs({ server }: Pick<ClusterNode, 'server'>) {
  return (server?.status.groupStatus() ?? []).flatMap(({ group, leader, local, furtherLogs = [] }) => [
    { group, name: String(group), leader, local },
    ...furtherLogs.map(({ replication, ...log }) => ({ group, name: `${group} ${replication}`, ...log })),
  ]);
}

function knowsLeaders({ server }: ClusterNode): boolean {
  return (
    server?.status.state().phase === 'serving' &&
    server.status.lifecycle.readinessReasons().every(({ isLeaderless }) => isLeaderless !== true)
  );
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
  readonly #availability: Availability;
  readonly #timeRules: TimeRules;
  readonly #nemesis: Nemesis;
  readonly #memberChanges: MemberChanges;
  readonly #slotMoves: SlotMigrationOperator;
  readonly #lostSlots: LostSlots;
  readonly #damagedStores: DamagedStores;
  readonly #replicaChanges: ReplicaChangesOperator;
  readonly #ringMembers: RingMembers;
  readonly #replacements: Replacements;
  readonly #updates: Updates;
  readonly #workloads: readonly {
    readonly workload: Workload;
    readonly clients: number;
    readonly bucket?: string;
  }[];
  /** Expected keys of the eventual buckets, by bucket. */
  readonly #eventualKeys = new Map<string, EventualKeys>();
  readonly #timeoutMs: number;
  #convergedMs = 0;
  #clientsBusy = 0;

  constructor(options: RunOptions) {
    this.#options = options;
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    this.#random = new SeededRandom(`quoin/${options.nodes}/${options.seed}`);
    const drawn = drawSwarm(this.#random.fork('swarm'));
    const { focus = {} } = options;
    const isAimed = Object.keys(focus).length > 0;
    this.#swarm = focusSwarm(drawn, isAimed ? focus : drawFocus(drawn, this.#random.fork('focus')));
    const swarm = this.#swarm;
    this.#fabric = new SimulatedFabric(this.#scheduler, this.#random.fork('network'), options.nodes);
    this.#cluster = new SimulatedCluster({
      nodes: options.nodes,
      scheduler: this.#scheduler,
      fabric: this.#fabric,
      random: this.#random,
      swarm,
      checkers: this.#checkers,
    });
    this.#faultMonitor = new FaultMonitor(this.#cluster);
    this.#availability = new Availability(this.#cluster, swarm);
    this.#timeRules = new TimeRules(this.#cluster, swarm);
    this.#nemesis = new Nemesis(this.#cluster, swarm, this.#random.fork('nemesis'));
    this.#replicaChanges = new ReplicaChangesOperator(
      this.#cluster,
      this.#random.fork('replica changes'),
      swarm.replicaChangesEveryMs,
    );
    this.#ringMembers = new RingMembers(
      this.#cluster,
      this.#random.fork('ring members'),
      swarm.ringChangesEveryMs,
    );
    this.#replacements = new Replacements(
      this.#cluster,
      this.#random.fork('replacements'),
      swarm.replaceNodesEveryMs,
    );
    this.#updates = new Updates(this.#cluster, this.#random.fork('updates'), swarm.updateEveryMs);
    this.#memberChanges = new MemberChanges(
      this.#cluster,
      this.#random.fork('member changes'),
      swarm.exchangeEveryMs,
    );
    const registers = new RegisterWorkload(this.#random.fork('registers'));
    const secondRegisters = new RegisterWorkload(this.#random.fork('second registers'), 'second registers');
    const usedKeys = (): readonly string[] => [
      ...registers.liveKeys,
      ...(this.#hasSecondBucket ? secondRegisters.liveKeys : []),
      ...COUNTER_KEYS,
      ...listAccounts(swarm),
      ...(swarm.ticketClients > 0 ? TICKET_KEYS : []),
      ...(swarm.queueClients > 0 ? QUEUE_KEYS : []),
      ...(swarm.largeStringClients > 0 ? LARGE_KEYS : []),
    ];
    this.#slotMoves = new SlotMigrationOperator(
      this.#cluster,
      this.#random.fork('slot moves'),
      swarm.moveSlotsEveryMs,
      usedKeys,
    );
    this.#lostSlots = new LostSlots(
      this.#cluster,
      this.#random.fork('lost slots'),
      swarm.loseSlotsEveryMs,
      usedKeys,
    );
    this.#damagedStores = new DamagedStores(this.#cluster, this.#random.fork('damaged stores'), swarm);
    const eventual = [
      { workload: this.#eventualWorkload(EVENTUAL_BUCKET, 2), clients: swarm.eventualClients },
      { workload: this.#eventualWorkload(LOOSE_BUCKET, 1), clients: swarm.looseClients },
      { workload: this.#eventualWorkload(EVICTING_BUCKET, 2), clients: swarm.evictingClients },
    ];
    const counters = new CounterWorkload('counters', swarm.updateEveryMs > 0 ? ALL_INCREMENTS : undefined);
    const logged = [
      { workload: registers, clients: swarm.registerClients },
      { workload: counters, clients: swarm.counterClients },
      { workload: new WriteOnceWorkload(swarm.valueBytes, this.#cluster), clients: swarm.writeOnceClients },
      {
        workload: new TransferWorkload(listAccounts(swarm), swarm.blackoutEveryMs === 0),
        clients: swarm.transferClients,
      },
      { workload: new ExpiryWorkload(this.#timeRules), clients: swarm.expiryClients },
      { workload: new BucketWorkload(this.#cluster), clients: swarm.bucketClients },
      { workload: new RecentReadsWorkload(), clients: swarm.recentReadClients },
      { workload: new WatchWorkload(this.#cluster, counters, swarm), clients: swarm.watchClients },
      { workload: new LockWorkload(), clients: swarm.lockClients },
      { workload: new TicketWorkload(), clients: swarm.ticketClients },
      { workload: new QueueWorkload(this.#cluster), clients: swarm.queueClients },
      { workload: new LargeStringWorkload(), clients: swarm.largeStringClients },
    ];
    const second = [
      { workload: secondRegisters, clients: swarm.registerClients, bucket: SECOND_BUCKET },
      {
        workload: new CounterWorkload('second counters', [SCRIPTED_INCREMENT]),
        clients: swarm.counterClients,
        bucket: SECOND_BUCKET,
      },
    ];
    this.#workloads = this.#isRing
      ? eventual
      : [...logged, ...eventual, ...(this.#hasSecondBucket ? second : [])];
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
    return new Probes(this.#cluster, this.#hasSecondBucket ? ['default', SECOND_BUCKET] : ['default']);
  }

  #eventualWorkload(bucket: string, quorum: number): Workload {
    const n = eventualReplicas(this.#options.nodes, this.#swarm);
    const count = Math.min(quorum, n);
    const keys = new EventualKeys({
      bucket,
      evictsWithW: bucket === EVICTING_BUCKET ? count : undefined,
      readRepair: this.#swarm.quorum.readRepair,
      // A damaged log may have had the only copy.
      isDurable: this.#isRing && quorum === 1 && this.#swarm.bitFlipRate === 0,
      history: this.#cluster,
      getMembers: (key) => this.#cluster.getReplicas(key, n),
      ttlToleranceMs: (writtenMs) => this.#timeRules.eventualTtlToleranceMs(writtenMs),
    });
    this.#eventualKeys.set(bucket, keys);
    return new EventualWorkload({
      bucket,
      keys,
      n,
      r: count,
      w: count,
      firstFound: this.#isRing && quorum === 1,
      pastReadRate: this.#swarm.pastReadRate,
      repeatsWrites: this.#swarm.repeatsEventualWrites,
      checkVersion: (version, w) => this.#timeRules.checkVersion(version, w),
    });
  }

  async run(): Promise<RunResult> {
    const restore = undoAll([
      changeLimits(this.#swarm.limits),
      observeReplicas(this.#checkers, (node, group, error) =>
        this.#cluster.replicaFailed(node, group, error),
      ),
      observeWrites(() => this.#cluster.submitting),
      this.#timeRules.observe(),
      observeMigrations(this.#checkers, (node) => this.#nemesis.primaryMigrates(node)),
      observeFetches(),
      this.#memberChanges.observe(),
      this.#lostSlots.observe(),
      this.#replicaChanges.observe(),
      this.#updates.observe(),
      registerTwin(),
    ]);
    let steps = 0;
    try {
      await this.#form();
      await this.#safety();
      await this.#liveness();
      await this.#testLastingFault();
      await this.#until(() => this.#scheduler.steps >= this.#options.steps);
      steps = this.#scheduler.steps;
      await this.#verify();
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
    const stepsBetween = Math.ceil((this.#options.nodes / SMALL_CLUSTER_NODES) ** 2);
    for (let step = 0; step % stepsBetween !== 0 || !condition(); step++) {
      if (this.#scheduler.nowMs > deadlineMs) return false;
      if (!this.#scheduler.step()) throw new SimulationViolation('simulator', 'nothing is left to happen');
      // Promises that the event resolved continue before the next event, as between two iterations of a real event loop.
      await Promise.resolve();
      this.#faultMonitor.tick();
      this.#availability.tick();
      if (this.#cluster.violation !== undefined) throw this.#cluster.violation;
    }
    return true;
  }

  async #form(): Promise<void> {
    for (const node of this.#cluster.nodes) this.#cluster.startLater(node, this.#random.float() * 200);
    const formed = await this.#until(
      () => this.#cluster.nodes.every((node) => node.server?.status.ready() === true),
      FORM_WITHIN_MS,
    );
    if (!formed) throw new SimulationViolation('liveness', `no cluster has formed: ${this.#describeNodes()}`);
    this.#cluster.rememberLayout();
  }

  async #safety(): Promise<void> {
    this.#startClients();
    this.#fabric.faults = this.#swarm.network;
    this.#cluster.beginDiskFaults();
    this.#availability.start();
    this.#nemesis.start();
    this.#memberChanges.start();
    this.#slotMoves.start();
    this.#lostSlots.start();
    this.#damagedStores.start();
    this.#replicaChanges.start();
    this.#ringMembers.start();
    this.#replacements.start();
    this.#updates.start();
    const share = Math.floor(this.#options.steps * SAFETY_SHARE);
    const { scenario } = this.#options;
    if (scenario === undefined) await this.#until(() => this.#scheduler.steps >= share);
    else await scenario(this.#cluster, (condition, withinMs) => this.#until(condition, withinMs));
    this.#nemesis.stop();
    this.#lostSlots.stop();
    this.#damagedStores.stop();
    this.#memberChanges.restoreOriginalMembers();
    this.#replicaChanges.restoreOriginalOwners();
    this.#replacements.stop();
    await this.#availability.holdFaults((condition, withinMs) => this.#until(condition, withinMs));
    this.#ringMembers.beginHealing();
    this.#updates.complete();
  }

  async #liveness(): Promise<void> {
    const { nodes } = this.#cluster;
    this.#fabric.faults = CALM_NETWORK;
    this.#fabric.healAll();
    this.#cluster.endDiskFaults();
    this.#cluster.hasEndlessScripts = false;
    this.#cluster.healClocks();
    this.#cluster.endMisplacements();
    const { rottenLogs, misplacedDisks } = this.#nemesis.counters;
    const bitFlips = nodes.reduce((sum, { machine }) => sum + machine.disk.counters.bitFlips, 0);
    const losses = {
      isAnyWiped: nodes.some(({ wiped }) => wiped),
      logFaults: rottenLogs + misplacedDisks + bitFlips,
    };
    if (this.#swarm.healOnlyMajority && this.#toleratesFailure && canSpareNode(this.#swarm, losses)) {
      const dead = this.#random.fork('heal').pick(nodes);
      dead.retired = true;
      this.#cluster.kill(dead, 'keep');
    }
    for (const node of nodes) node.awayUntilMs = 0;
    for (const node of nodes) if (node.state === 'down') this.#cluster.startLater(node, 100);
    if (!(await this.#until(() => this.#ringMembers.isHealed, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `members do not change: ${this.#ringMembers.describe()}`);
    if (!(await this.#until(() => this.#replacements.isOver, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `a node is not replaced: ${this.#replacements.describe()}`);
    const withinMs = Math.min(
      this.#timeoutMs,
      LIVENESS_EXTRA_MS + LIVENESS_ELECTION_TIMEOUTS * this.#swarm.electionTimeoutMs,
    );
    const healed = nodes.filter((node) => !node.retired);
    // A node that lacks data may have to wait for a node that stays dead before it is ready.
    const serving = await this.#until(() => healed.every(knowsLeaders), withinMs);
    if (!serving)
      throw new SimulationViolation('liveness', `healed nodes do not serve: ${this.#describeNodes()}`);
    if (!(await this.#until(() => this.#replicaChanges.hasOriginalOwners, withinMs)))
      throw new SimulationViolation('liveness', `slots do not go home: ${this.#replicaChanges.describe()}`);
    const probes = this.#newProbes();
    probes.start(healed);
    const { waiting } = probes;
    const written = await this.#until(() => waiting.size === 0, withinMs);
    if (!written)
      throw new SimulationViolation(
        'liveness',
        `no write of ${[...waiting].join(', ')} in ${withinMs} ms: ${this.#describeNodes()}`,
      );
  }

  async #testLastingFault(): Promise<void> {
    const { nodes } = this.#cluster;
    if (selectLastingFault(this.#swarm) === 'none' || !this.#toleratesFailure) return;
    if (nodes.some(({ wiped, state }) => wiped || state !== 'running')) return;
    const testLastingFault = new LastingFaultTest(this.#cluster, this.#swarm, this.#random.fork('endurance'));
    testLastingFault.begin();
    const probes = this.#newProbes();
    probes.start(nodes, testLastingFault.healthy);
    const { waiting } = probes;
    const withinMs = Math.min(this.#timeoutMs, testLastingFault.withinMs);
    if (!(await this.#until(() => waiting.size === 0, withinMs)))
      throw new SimulationViolation(
        'liveness',
        `${testLastingFault.describe()}: no write of ${[...waiting].join(', ')} in ${withinMs} ms: ${this.#describeNodes()}`,
      );
    testLastingFault.end();
  }

  #startClients(): void {
    const thinkMs = this.#swarm.thinkMeanMs;
    for (const { workload, clients, bucket = 'default' } of this.#workloads) {
      for (let i = 0; i < clients; i++) {
        const id = `${workload.name}-${i}`;
        const random = this.#random.fork(id);
        const home = random.chance(this.#swarm.homeRate) ? random.integer(this.#options.nodes) : undefined;
        const client = new SimulatedClient(id, random, this.#cluster, random.chance(0.4), home);
        client.bucket = bucket;
        const next = (): void => {
          if (this.#cluster.closing) return;
          this.#clientsBusy++;
          workload.operate(client, () => {
            this.#clientsBusy--;
            this.#cluster.later(random.exponential(thinkMs), next);
          });
        };
        this.#cluster.later(random.exponential(thinkMs), next);
      }
    }
  }

  async #verify(): Promise<void> {
    this.#cluster.closing = true;
    if (!(await this.#until(() => this.#clientsBusy === 0, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `${this.#clientsBusy} operations have not ended`);
    await this.#bringBackLast();
    this.#slotMoves.stop();
    const areSettled = (): boolean => this.#isRing || this.#memberChanges.unsettled.length === 0;
    if (!(await this.#until(areSettled, this.#timeoutMs)))
      throw new SimulationViolation(
        'liveness',
        `members do not change: ${this.#memberChanges.unsettled.join('; ')}`,
      );
    if (this.#isRing && !(await this.#until(() => this.#ringMembers.areInOrder, this.#timeoutMs)))
      throw new SimulationViolation('ring', `the ring is not in order: ${this.#ringMembers.describe()}`);
    if (!(await this.#until(() => this.#replicaChanges.isOver, this.#timeoutMs)))
      throw new SimulationViolation(
        'liveness',
        `a change of replicas does not end: ${this.#replicaChanges.describe()}`,
      );
    if (!(await this.#until(() => this.#damagedStores.isOver(), this.#timeoutMs)))
      throw new SimulationViolation('liveness', `damage is not repaired: ${this.#damagedStores.describe()}`);
    if (!(await this.#until(() => this.#updates.isOver, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `the level does not rise: ${this.#updates.describe()}`);
    await this.#repairSlots();
    await this.#readAll();
    await this.#converge();
    if (!(await this.#until(() => this.#slotMoves.areAllMigrated, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `slots do not arrive: ${this.#slotMoves.describe()}`);
    if (!(await this.#until(() => this.#quiet(), this.#timeoutMs)))
      throw new SimulationViolation('liveness', `replicas do not catch up: ${this.#describeNodes()}`);
    this.#compareDigests();
    for (const { workload } of this.#workloads) workload.check();
  }

  async #repairSlots(): Promise<void> {
    if (this.#swarm.loseSlotsEveryMs === 0) return;
    const areSettled = (): boolean =>
      this.#slotMoves.areAllMigrated && this.#lostSlots.areWhole && this.#quiet();
    const isReady = await this.#until(areSettled, this.#timeoutMs);
    if (isReady) this.#lostSlots.change();
    if (!isReady || !(await this.#until(() => this.#lostSlots.areWhole, this.#timeoutMs)))
      throw new SimulationViolation('liveness', `slots are not repaired: ${this.#lostSlots.describe()}`);
  }

  /** The node that stayed dead may have been away for longer than hints are kept. */
  async #bringBackLast(): Promise<void> {
    const { nodes } = this.#cluster;
    for (const node of nodes) {
      if (!node.retired) continue;
      node.retired = false;
      this.#cluster.startLater(node, 0);
    }
    const serving = await this.#until(
      () => nodes.every((node) => node.server?.status.ready() === true),
      this.#timeoutMs,
    );
    if (!serving)
      throw new SimulationViolation('liveness', `the last node does not serve: ${this.#describeNodes()}`);
  }

  async #converge(): Promise<void> {
    if (this.#swarm.topology === 'static') return;
    const convergence = new Convergence({
      cluster: this.#cluster,
      swarm: this.#swarm,
      // Keys that were read must stay equal. In the evicting bucket, each replica removes keys at its own time.
      keys: new Map([...this.#eventualKeys].filter(([bucket]) => bucket !== EVICTING_BUCKET)),
      otherKeys: [...probeKeys(this.#cluster), ...(this.#eventualKeys.get(EVICTING_BUCKET)?.keys ?? [])],
      n: eventualReplicas(this.#options.nodes, this.#swarm),
    });
    const settledAtMs = this.#scheduler.nowMs + convergence.settledWithinMs;
    await this.#until(() => this.#scheduler.nowMs >= settledAtMs || convergence.isSettled());
    const fromMs = this.#scheduler.nowMs;
    if (!(await this.#until(() => convergence.isReached(), convergence.withinMs))) convergence.fail();
    this.#convergedMs = this.#scheduler.nowMs - fromMs;
    let done = false;
    convergence.readEverywhere(() => {
      done = true;
    });
    await this.#until(() => done);
    // Purges may still be in progress.
    if (!(await this.#until(() => convergence.isReached(), convergence.withinMs))) convergence.fail();
    convergence.requireAllEqual();
  }

  async #readAll(): Promise<void> {
    const reads = this.#workloads.flatMap(({ workload, bucket = 'default' }) =>
      workload.finalReads().map((read) => ({ read, bucket })),
    );
    let next = 0;
    let readers = 0;
    const readNext = (client: SimulatedClient): void => {
      const wanted = reads[next++];
      if (wanted === undefined) {
        readers--;
        return;
      }
      client.bucket = wanted.bucket;
      this.#readWithRetries(client, wanted.read, FINAL_READ_TRIES, () => readNext(client));
    };
    for (let i = 0; i < Math.min(FINAL_READERS, reads.length); i++) {
      readers++;
      readNext(new SimulatedClient(`reader-${i}`, this.#random.fork(`reader-${i}`), this.#cluster, false));
    }
    await this.#until(() => readers === 0);
  }

  #readWithRetries(client: SimulatedClient, read: FinalRead, tries: number, done: () => void): void {
    read(client, (succeeded) => {
      if (succeeded) return done();
      if (tries === 0)
        throw new SimulationViolation(
          'liveness',
          `a final read gets no answer: ${client.lastFailedRead}: ${this.#describeNodes()}`,
        );
      client.later(100, () => this.#readWithRetries(client, read, tries - 1, done));
    });
  }

  /** Returns whether all live replicas of each group have applied the same entries, and no entries are pending. */
  #quiet(): boolean {
    const applied = new Map<string, number>();
    for (const node of this.#cluster.running()) {
      for (const { group, name, local } of listLogs(node)) {
        if (local === undefined) continue;
        if (local.appliedIndex !== local.lastIndex) return false;
        // A node that only keeps logs must have handed over its leadership.
        if (group !== 0 && local.role === 'leader' && node.server?.status.self().roles.includes('log'))
          return false;
        const other = applied.get(name);
        if (other === undefined) applied.set(name, local.appliedIndex);
        else if (other !== local.appliedIndex) return false;
      }
    }
    return true;
  }

  #compareDigests(): void {
    // The logs of groups do not follow slots that move away and return.
    if (this.#isRing || this.#swarm.replicaChangesEveryMs > 0) return;
    const running = this.#cluster.running();
    const { map } = this.#slotMoves;
    const members = new Map(
      map.groups.map(({ id, members }) => [
        id,
        running.flatMap((node) =>
          members.includes(node.id) && node.server !== undefined ? [node.server] : [],
        ),
      ]),
    );
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      this.#trace.add(requireEqualDigests(slot, members.get(map.slotOwners[slot] ?? 0) ?? []));
  }

  #describeNodes(): string {
    return this.#cluster.nodes
      .map(({ id, state, server, retired }) => {
        const groups = listLogs({ server })
          .map(({ name, leader, local }) =>
            local === undefined
              ? `${name}: leader ${leader ?? '?'}`
              : `${name}: ${local.role} t${local.term} c${local.commitIndex} a${local.appliedIndex} l${local.lastIndex} of ${local.voters.join(' ')} leader ${leader ?? '?'}`,
          )
          .join('; ');
        const phase = server?.status.state();
        const reasons = describeReadinessReasons(server?.status.lifecycle.readinessReasons() ?? []);
        const reason = reasons.length > 0 ? `(${reasons.join('; ')})` : (phase?.reason ?? '');
        return `${id} ${retired ? 'retired' : state} ${phase?.phase ?? ''} ${reason} {${groups}}`;
      })
      .join(' | ');
  }

  #result(steps: number): RunResult {
    const { violation } = this.#cluster;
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
      operations: this.#workloads.reduce((sum, { workload }) => sum + workload.operations, 0),
      swarm: describeSwarm(this.#swarm),
      faults: {
        ...this.#nemesis.counters,
        ...this.#fabric.counters,
        ...disks,
        ...this.#cluster.counters,
        exchangedMembers: this.#memberChanges.exchanged,
        movedSlots: this.#slotMoves.movedSlots,
        lostSlots: this.#lostSlots.lost,
        damagedRecords: this.#damagedStores.records,
        damagedRanges: this.#damagedStores.ranges,
        lostStores: this.#damagedStores.stores,
        replicaChanges: this.#replicaChanges.moves,
        ...this.#ringMembers.counters,
        returnedNodes: this.#replacements.returned,
        ...this.#updates.counters,
        terms: this.#checkers.leaders.terms,
        entries: this.#checkers.logs.entries,
        convergedMs: Math.round(this.#convergedMs),
      },
      violation:
        violation === undefined
          ? undefined
          : {
              checker: violation instanceof SimulationViolation ? violation.checker : violation.name,
              message:
                violation instanceof SimulationViolation
                  ? violation.message
                  : (violation.stack ?? violation.message),
            },
    };
  }
}
