/**
 * The nemesis kills, isolates, pauses and confuses nodes at random times, as the swarm specifies, until it is stopped. Each kind
 * of fault has its own timer and its own generator, so that one does not affect another.
 */
import { getVoters } from '../../src/cluster/map.js';
import { mayCutLog, mayDamageLog, mayForgetPromises } from '../absence.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { CrashMode } from '../env/inode.js';
import type { SeededRandom } from '../env/random.js';
import type { Swarm } from '../swarm.js';
import { mayLoseLogEnd } from './failovers.js';
import { fillDisks } from './full-disks.js';
import { maySpareNode } from './last-copies.js';
import { isSettled } from './power.js';

/** In a mass crash each node dies with this probability. */
const MASS_CRASH_SHARE = 0.75;

/** This share of the clean stops ends all nodes at once. */
const FULL_STOP_RATE = 0.2;

const BROKEN_LINK_MEAN_MS = 8000;

/** How often the nemesis checks whether damaged logs have been repaired. Only then may a disk be lost. */
const REPAIR_POLL_MS = 50;

/** Returns whether the node takes part in every group again after its log was damaged. A node that has lost its disk is admitted later. */
function isRepaired({ id, server, undoFlip, wiped }: ClusterNode): boolean {
  if (undoFlip !== undefined) return false;
  const groups = server?.status.map()?.groups.filter((group) => getVoters(group).includes(id));
  const held = new Set(
    server?.status.groupStatus().flatMap(({ group, local }) => (local === undefined ? [] : [group])),
  );
  return wiped || groups?.every((group) => held.has(group.id)) === true;
}

/** Mean time for which a node stays isolated after a pause. */
const ISOLATION_AFTER_PAUSE_MS = 200;

/** A primary that is isolated during a migration returns after this many election time-outs, so that the others can complete it. */
const MIGRATION_ISOLATION_TIMEOUTS = [4, 10] as const;

export interface NemesisCounters {
  crashes: number;
  massCrashes: number;
  powerLosses: number;
  partitions: number;
  oneWayPartitions: number;
  brokenLinks: number;
  pauses: number;
  suspensions: number;
  clockJumps: number;
  diskStalls: number;
  fullDisks: number;
  wipedDisks: number;
  absences: number;
  wrongClocks: number;
  misplacedDisks: number;
  rottenLogs: number;
  blackouts: number;
}

export class Nemesis {
  readonly counters: NemesisCounters = {
    crashes: 0,
    massCrashes: 0,
    powerLosses: 0,
    partitions: 0,
    oneWayPartitions: 0,
    brokenLinks: 0,
    pauses: 0,
    suspensions: 0,
    clockJumps: 0,
    diskStalls: 0,
    fullDisks: 0,
    wipedDisks: 0,
    absences: 0,
    wrongClocks: 0,
    misplacedDisks: 0,
    rottenLogs: 0,
    blackouts: 0,
  };
  readonly #cluster: SimulatedCluster;
  readonly #swarm: Swarm;
  readonly #random: SeededRandom;
  readonly #migrations: SeededRandom;
  #isolatedUntilMs = 0;
  #stopped = false;

  constructor(cluster: SimulatedCluster, swarm: Swarm, random: SeededRandom) {
    this.#cluster = cluster;
    this.#swarm = swarm;
    this.#random = random;
    this.#migrations = random.fork('migrations');
  }

  start(): void {
    this.#setClockWrong();
    this.#every('crash', this.#swarm.crashEveryMs, (random) => this.#crash(random));
    this.#every('clean stop', this.#swarm.stopEveryMs, (random) => this.#stopCleanly(random));
    this.#every('partition', this.#swarm.partitionEveryMs, (random) => this.#partition(random));
    this.#every('broken link', this.#swarm.brokenLinkEveryMs, (random) => this.#breakLink(random));
    this.#every('disk stall', this.#swarm.diskStallEveryMs, (random) => this.#stallDisks(random));
    this.#every('full disk', this.#swarm.fullDiskEveryMs, (random) => this.#fillDisks(random));
    this.#every('pause', this.#swarm.pauseEveryMs, (random) => this.#pause(random));
    this.#wipe();
    this.#every('away', this.#swarm.awayEveryMs, (random) => this.#sendAway(random));
    this.#every('misplace', this.#swarm.misplaceEveryMs, (random) => this.#misplace(random));
    this.#every('rot', this.#swarm.rotEveryMs, (random) => this.#rot(random));
    this.#every('blackout', this.#swarm.blackoutEveryMs, (random) => this.#blackout(random));
    this.#every('clock', this.#swarm.clockJumpEveryMs, (random) => this.#jump(random));
  }

  /** Starts no further faults. Active ones last until the cluster is healed. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Called when a primary has frozen or imported slots. It holds the only copy of that entry for less than a round trip, a window
   * that faults at random times hardly ever hit.
   */
  primaryMigrates(id: string): void {
    const { nodes, fabric, nowMs } = this.#cluster;
    const { migrationIsolationRate, electionTimeoutMs } = this.#swarm;
    const random = this.#migrations;
    const victim = nodes.find((node) => node.id === id);
    if (this.#stopped || victim === undefined || nowMs < this.#isolatedUntilMs) return;
    if (!random.chance(migrationIsolationRate)) return;
    this.counters.partitions++;
    this.#isolate(victim);
    const isolatedMs = electionTimeoutMs * random.between(...MIGRATION_ISOLATION_TIMEOUTS);
    this.#isolatedUntilMs = nowMs + isolatedMs;
    this.#cluster.later(isolatedMs, () => fabric.healAll());
  }

  #isolate(victim: ClusterNode): void {
    const { nodes, fabric } = this.#cluster;
    for (const { index } of nodes) {
      fabric.block(victim.index, index);
      fabric.block(index, victim.index);
    }
  }

  #every(name: string, meanMs: number, act: (random: SeededRandom) => void): void {
    if (meanMs === 0) return;
    const random = this.#random.fork(name);
    const wait = (): void => {
      this.#cluster.later(random.exponential(meanMs), () => {
        if (this.#stopped) return;
        act(random);
        wait();
      });
    };
    wait();
  }

  /** Picks any node, or one that leads a group, because faults of leaders find more bugs. */
  #victim(random: SeededRandom): ClusterNode {
    const node = random.pick(this.#cluster.nodes);
    if (!random.chance(this.#swarm.leaderBias)) return node;
    const groups = node.server?.status.groupStatus() ?? [];
    const leader = groups.length === 0 ? undefined : random.pick(groups).leader;
    return this.#cluster.nodes.find(({ id }) => id === leader) ?? node;
  }

  #crashMode(random: SeededRandom): CrashMode {
    if (!random.chance(this.#swarm.powerLossRate)) return 'keep';
    this.counters.powerLosses++;
    return random.chance(this.#swarm.tornWriteRate) ? 'tear' : 'lose';
  }

  #crash(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    const all = random.chance(this.#swarm.massCrashRate);
    const victims = all ? nodes.filter(() => random.chance(MASS_CRASH_SHARE)) : [this.#victim(random)];
    if (all) this.counters.massCrashes++;
    for (const node of victims) this.crashNode(node, random);
  }

  /** Stops one node or all, as for maintenance. The power may then be switched off. */
  #stopCleanly(random: SeededRandom): void {
    const { nodes, stops } = this.#cluster;
    for (const node of random.chance(FULL_STOP_RATE) ? nodes : [this.#victim(random)])
      if (node.state !== 'down')
        stops.restart(node, this.#crashMode(random), random.exponential(this.#swarm.downMeanMs));
  }

  crashNode(node: ClusterNode, random: SeededRandom): void {
    if (node.state === 'down') return;
    this.counters.crashes++;
    this.#cluster.kill(node, this.#crashMode(random));
    if (random.chance(this.#swarm.bitFlipRate) && this.#mayLose(node, 'log')) this.#cluster.flipBit(node);
    this.#cluster.startLater(node, random.exponential(this.#swarm.downMeanMs));
  }

  #mayLose(node: ClusterNode, what: 'log' | 'disk'): boolean {
    return (
      maySpareNode(this.#cluster, node) &&
      mayForgetPromises(this.#cluster, node, what) &&
      mayLoseLogEnd(this.#cluster, this.#swarm, node)
    );
  }

  wipeNode(node: ClusterNode): void {
    this.counters.wipedDisks++;
    this.#cluster.wipe(node);
  }

  #blackout(random: SeededRandom): void {
    // The other copy of what is damaged may not be synced yet.
    if (!this.#cluster.nodes.every((node) => this.#cluster.damage.isSound(node))) return;
    this.counters.blackouts++;
    this.#cluster.blackout(random.chance(this.#swarm.tornWriteRate) ? 'tear' : 'lose', (node) =>
      this.#cluster.startLater(node, random.exponential(this.#swarm.downMeanMs)),
    );
  }

  #setClockWrong(): void {
    const { wrongClockMs } = this.#swarm;
    if (wrongClockMs === 0) return;
    this.counters.wrongClocks++;
    const { clock } = this.#random.fork('wrong clock').pick(this.#cluster.nodes).machine;
    clock.aheadMs = wrongClockMs;
  }

  /** Stops a node for a longer time, one node at a time. */
  #sendAway(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    if (nodes.some(({ awayUntilMs }) => awayUntilMs > this.#cluster.nowMs)) return;
    const node = random.pick(nodes);
    if (node.state === 'down') return;
    const awayMs = random.exponential(this.#swarm.awayMeanMs);
    node.awayUntilMs = this.#cluster.nowMs + awayMs;
    this.counters.absences++;
    this.#cluster.kill(node, this.#crashMode(random));
    this.#cluster.startLater(node, awayMs);
  }

  /** Exchanges the disk of one node at a time, and never of the only node, because another one must know the right state. */
  #misplace(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    if (nodes.length === 1 || nodes.some(({ misplaced }) => misplaced.isPending)) return;
    const node = random.pick(nodes);
    if (node.state === 'down' || !this.#mayLose(node, 'log')) return;
    const cuts = random.chance(0.25);
    if (cuts && !mayCutLog(this.#cluster, this.#swarm, node)) return;
    this.counters.misplacedDisks++;
    this.#cluster.misplace(node, cuts);
  }

  /** Damages logs, but never while something is still missing after earlier damage or a lost disk, so that nothing is lost on all nodes. */
  #rot(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    const isWhole = nodes.every(({ undoFlip, misplaced }) => undoFlip === undefined && !misplaced.isPending);
    if (nodes.length === 1 || !isWhole || nodes.some((node) => this.#cluster.damage.has(node, 'disk')))
      return;
    const running = nodes.filter(({ state }) => state === 'running');
    const victims = random.shuffle(running).slice(0, random.pick([1, 1, 2, nodes.length]));
    const isMuch = victims.length === 1 && random.chance(0.6);
    for (const node of victims) {
      if (!maySpareNode(this.#cluster, node) || !mayDamageLog(this.#cluster, node, isMuch)) continue;
      if (isMuch && !mayLoseLogEnd(this.#cluster, this.#swarm, node)) continue;
      this.counters.rottenLogs++;
      this.#cluster.rot(node, isMuch ? random : undefined);
      this.#cluster.startLater(node, random.exponential(this.#swarm.downMeanMs));
    }
  }

  /**
   * Replaces a disk by an empty one. The other nodes must be a majority of every group, so it is always the same node, possibly
   * several times.
   */
  #wipe(): void {
    const { nodes } = this.#cluster;
    const { wipeWithinMs, wipeAgainMeanMs } = this.#swarm;
    if (wipeWithinMs === 0 || nodes.length < 3) return;
    const random = this.#random.fork('wipe');
    const wipe = (node: ClusterNode): void => {
      if (this.#stopped) return;
      const others = nodes.filter((other) => other !== node && !other.retired);
      // This disk may have the only copy of entries that another node's damaged log lacks, or of a lost slot.
      const isAnotherEmpty = nodes.some((other) => other !== node && this.#cluster.damage.has(other, 'disk'));
      if (
        (this.counters.rottenLogs > 0 && !nodes.every(isRepaired)) ||
        isAnotherEmpty ||
        (this.#swarm.sync !== 'always' && !others.every(isSettled)) ||
        (this.#swarm.topology === 'chord' && node.isLeaving) ||
        !this.#mayLose(node, 'disk')
      ) {
        this.#cluster.later(REPAIR_POLL_MS, () => wipe(node));
        return;
      }
      this.wipeNode(node);
      if (wipeAgainMeanMs > 0) this.#cluster.later(random.exponential(wipeAgainMeanMs), () => wipe(node));
    };
    this.#cluster.later(random.float() * wipeWithinMs, () => wipe(random.pick(nodes)));
  }

  /** Stalls disks. Data that is written during a stall is lost if power fails before its end, so it must not have been promised. */
  #stallDisks(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    const stalled = random.chance(0.5)
      ? [this.#victim(random)]
      : nodes.filter(() => random.chance(MASS_CRASH_SHARE));
    const stallMs = random.exponential(this.#swarm.diskStallMeanMs);
    this.counters.diskStalls++;
    for (const { machine } of stalled) machine.disk.stallUntil(this.#cluster.nowMs + stallMs);
    if (this.#swarm.powerLossRate === 0 || random.chance(0.5)) return;
    const mode = random.chance(this.#swarm.tornWriteRate) ? 'tear' : 'lose';
    this.#cluster.later(stallMs * random.float(), () => {
      if (this.#stopped) return;
      for (const node of stalled) {
        if (node.state === 'down') continue;
        this.counters.crashes++;
        this.counters.powerLosses++;
        this.#cluster.kill(node, mode);
        this.#cluster.startLater(node, random.exponential(this.#swarm.downMeanMs));
      }
    });
  }

  #fillDisks(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    const full = random.chance(0.5)
      ? [this.#victim(random)]
      : nodes.filter(() => random.chance(MASS_CRASH_SHARE));
    this.counters.fullDisks++;
    fillDisks(
      full.map(({ machine }) => machine.disk),
      random,
      (delayMs, callback) => {
        this.#cluster.later(delayMs, () => {
          if (!this.#stopped) callback();
        });
      },
    );
  }

  #partition(random: SeededRandom): void {
    const { fabric, nodes } = this.#cluster;
    const victim = this.#victim(random).index;
    const others = nodes.map((node) => node.index).filter((index) => index !== victim);
    const order = [victim, ...random.shuffle(others)];
    // A single isolated node is the most common partition. Otherwise the two sides have random sizes.
    const size = random.chance(0.5) ? 1 : 1 + random.integer(order.length - 1);
    const inside = order.slice(0, size);
    const outside = order.slice(size);
    const oneWay = random.chance(this.#swarm.oneWayRate);
    const inward = random.chance(0.5);
    this.counters.partitions++;
    if (oneWay) this.counters.oneWayPartitions++;
    for (const a of inside) {
      for (const b of outside) {
        if (!oneWay || inward) fabric.block(b, a);
        if (!oneWay || !inward) fabric.block(a, b);
      }
    }
    this.#cluster.later(random.exponential(this.#swarm.partitionMeanMs), () => fabric.healAll());
  }

  /**
   * Cuts the link between two nodes that all others can reach. This usually lasts long enough for frames to be relayed through
   * a third node.
   */
  #breakLink(random: SeededRandom): void {
    const { fabric, nodes } = this.#cluster;
    const victim = this.#victim(random);
    const others = nodes.filter((node) => node !== victim);
    if (others.length < 2) return;
    const other = random.pick(others);
    this.counters.brokenLinks++;
    fabric.block(victim.index, other.index);
    if (!random.chance(this.#swarm.oneWayRate)) fabric.block(other.index, victim.index);
    this.#cluster.later(random.exponential(BROKEN_LINK_MEAN_MS), () => fabric.healAll());
  }

  /** Pauses a node. It may also be isolated until some time after the pause, so that it does not immediately learn what it has missed. */
  #pause(random: SeededRandom): void {
    const { fabric, nowMs } = this.#cluster;
    const victim = this.#victim(random);
    const { process } = victim.machine;
    if (process === undefined) return;
    this.counters.pauses++;
    const pauseMs = random.exponential(this.#swarm.pauseMeanMs);
    const busyMs = Math.max(nowMs, process.busyUntilMs);
    process.pauseUntil(nowMs + pauseMs);
    const { suspendsMachines, clockJumpEveryMs, leaseReads, recentReadClients } = this.#swarm;
    // Leases and bounds of staleness need one clock that runs forward (`docs/internals/decisions/replication/lease-reads-off.md`).
    if (suspendsMachines && (clockJumpEveryMs === 0 || !(leaseReads || recentReadClients > 0))) {
      const lengthMs = process.busyUntilMs - busyMs;
      this.counters.suspensions++;
      victim.machine.clock.suspend(lengthMs);
      this.#cluster.suspensions.push({ lengthMs, untilMs: process.busyUntilMs });
    }
    if (!random.chance(this.#swarm.isolatedPauseRate)) return;
    this.counters.partitions++;
    this.#isolate(victim);
    this.#cluster.later(pauseMs + random.exponential(ISOLATION_AFTER_PAUSE_MS), () => fabric.healAll());
  }

  #jump(random: SeededRandom): void {
    const { nodes } = this.#cluster;
    const { clockSkewMaxMs, clockJumpMaxMs, clockStepBackMs } = this.#swarm;
    this.counters.clockJumps++;
    const bound = clockSkewMaxMs + clockJumpMaxMs;
    const stepMs = random.chance(0.5) ? clockStepBackMs : 0;
    const jumping = random.chance(0.3)
      ? nodes.filter(() => random.chance(MASS_CRASH_SHARE))
      : [random.pick(nodes)];
    for (const { machine } of jumping)
      machine.clock.skewMs = Math.round(random.between(-bound, bound)) - stepMs;
  }
}
