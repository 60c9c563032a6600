/**
 * A cluster of real nodes on simulated machines, which faults kill and damage. `gateway.ts` carries requests to the nodes, and
 * `supervisor.ts` judges their failures.
 */

import { getKeyMapping } from '../src/base/key-mapping.js';
import { computeSlot } from '../src/base/slots.js';
import type { ClusterMap } from '../src/cluster/map.js';
import { listShardNodes, type ShardDescription } from '../src/topology/static/shards.js';
import { BlackoutLedger } from './checkers/blackout-ledger.js';
import { checkBlockingSync } from './checkers/blocking-syncs.js';
import type { Checkers } from './checkers/checkers.js';
import { DamageLedger } from './checkers/copies/damage-ledger.js';
import { UnreplicatedWrites } from './checkers/copies/unreplicated-writes.js';
import { FaultLog } from './checkers/fault-log.js';
import { Placements } from './checkers/placements.js';
import { SleepLedger } from './checkers/sleep-ledger.js';
import type { Attempt, AttemptResult, ClusterGateway } from './client.js';
import type { ClusterNode } from './cluster-node.js';
import { listPresetShards } from './draws/shipped.js';
import { type DiskImage, SimulatedDisk } from './env/disk.js';
import { SimulatedMachine } from './env/env.js';
import type { CrashMode } from './env/inode.js';
import type { SimulatedFabric } from './env/network.js';
import type { SeededRandom } from './env/random.js';
import type { ScheduledEvent, Scheduler } from './env/scheduler.js';
import { NodeStorage } from './env/storage.js';
import { CleanStops } from './faults/clean-stops.js';
import { MisplacedDisk } from './faults/misplaced-disk.js';
import { Power } from './faults/power.js';
import { rollsLogBack, takesOnlyUnsynced, withLostSegments, withRottenEntries } from './faults/rotten-log.js';
import { chooseFirstRelease } from './faults/updates.js';
import { CLIENT_LATENCY_MS, Gateway } from './gateway.js';
import { eventualReplicas, startNode } from './node.js';
import { ReplicaMonitor } from './replica-monitor.js';
import { listShards } from './shards.js';
import { Admissions } from './slips/admissions.js';
import { type ClusterCounters, RESTART_MS, Supervisor } from './supervisor.js';
import type { Swarm } from './swarm.js';

/** Time after which the last messages of a node have arrived. Its disk is not exchanged before. */
const MISPLACING_MS = 5_000;

/** A disk that was replaced by an empty one, or lost together with its machine. */
export interface LostDisk {
  readonly node: string;
  readonly atMs: number;
  /** The replicas of keys change, so the disk may have held any key. */
  readonly heldAny?: boolean;
  /** Whether its node was only planned by a resharding, and had not been admitted yet. */
  readonly wasUnused?: boolean;
  readonly isDeath?: boolean;
}

export interface ClusterOptions {
  readonly nodes: number;
  readonly scheduler: Scheduler;
  readonly fabric: SimulatedFabric;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly checkers: Checkers;
}

export class SimulatedCluster implements ClusterGateway {
  readonly #options: ClusterOptions;
  readonly #nodes: ClusterNode[] = [];
  readonly nodes: readonly ClusterNode[] = this.#nodes;
  #shards: readonly ShardDescription[] = [];
  readonly fabric: SimulatedFabric;
  readonly counters: ClusterCounters = {
    starts: 0,
    refusedStarts: 0,
    moves: 0,
    refusedMisplacements: 0,
    refusedOlderReleases: 0,
    excusedFailures: 0,
  };
  readonly #scheduler: Scheduler;
  readonly #random: SeededRandom;
  readonly #moves: SeededRandom;
  readonly #swarm: Swarm;
  readonly checkers: Checkers;
  readonly monitor: ReplicaMonitor;
  readonly gateway: Gateway;
  readonly supervisor: Supervisor;
  readonly power: Power;
  readonly admissions: Admissions;
  readonly blackouts: BlackoutLedger;
  readonly stops: CleanStops;
  readonly faults = new FaultLog(this);
  readonly damage = new DamageLedger(this);
  readonly unreplicated = new UnreplicatedWrites(this);
  readonly sleeps = new SleepLedger(this);
  /** The times for which single machines were suspended. */
  readonly suspensions: { readonly lengthMs: number; readonly untilMs: number }[] = [];
  /** When an operator's failover of each group last began or ended. */
  readonly failoverOrders = new Map<number, number>();
  readonly placements = new Placements();
  closing = false;
  readonly lostDisks: LostDisk[] = [];
  /** The content of disks when they were last damaged. */
  readonly #earlier = new Map<ClusterNode, DiskImage>();
  clocksHealedAtMs = 0;
  #violation: Error | undefined;
  #layout: ClusterMap | undefined;

  constructor(options: ClusterOptions) {
    const { scheduler, fabric, random, swarm } = options;
    this.#scheduler = scheduler;
    this.fabric = fabric;
    this.#random = random.fork('cluster');
    this.#moves = random.fork('moves');
    this.#swarm = swarm;
    this.checkers = options.checkers;
    this.#options = options;
    if (swarm.topology === 'static')
      this.#shards = (swarm.preset === '' ? listShards : listPresetShards)(options.nodes);
    for (let index = 0; index < options.nodes; index++) this.#nodes.push(this.#createNode(index));
    this.power = new Power(swarm, this);
    this.admissions = new Admissions(this, swarm.topology === 'static');
    this.blackouts = new BlackoutLedger(this);
    this.stops = new CleanStops(this, swarm);
    this.gateway = new Gateway(this, scheduler, swarm);
    this.supervisor = new Supervisor(this, swarm, this.checkers, this.#random);
    this.monitor = new ReplicaMonitor(this.nodes);
  }

  #createNode(index: number): ClusterNode {
    const { nodes, scheduler, fabric, random, swarm } = this.#options;
    const machine = new SimulatedMachine({
      node: index,
      scheduler,
      fabric,
      random,
      diskFaults: { ...swarm.disk, syncFailureRate: 0 },
      clockSkewMs: Math.round(this.#random.between(-swarm.clockSkewMaxMs, swarm.clockSkewMaxMs)),
      clockRate: 1 + this.#random.between(-swarm.clockDriftMax, swarm.clockDriftMax),
    });
    const files = new SimulatedDisk(scheduler, random.fork(`files-${index}`), {
      ...swarm.disk,
      syncFailureRate: 0,
    });
    const storage = new NodeStorage(
      this.#random.fork(`storage-${index}`),
      swarm.disk.syncMeanMs,
      machine.disk,
      files,
    );
    storage.coldReadMs = swarm.coldReadMs;
    return {
      index,
      id: listShardNodes(this.#shards)[index]?.id ?? `n${index + 1}`,
      machine,
      storage,
      state: 'down',
      server: undefined,
      release: chooseFirstRelease(swarm),
      failure: undefined,
      lives: 0,
      startedAtMs: 0,
      undoFlip: undefined,
      excusedFailures: 0,
      hasNewDamage: false,
      retired: false,
      joins: swarm.replaceNodesEveryMs > 0 && index === nodes - 1,
      isLeaving: false,
      awayUntilMs: 0,
      wiped: false,
      misplaced: new MisplacedDisk(machine, storage),
      underWay: new Set(),
    };
  }

  /** The shards in the file of a static store. */
  get shards(): readonly ShardDescription[] {
    return this.#shards;
  }

  /** Rewrites that file, and removes the machines that it no longer lists. Returns the new ones, which are not started yet. */
  changeShards(shards: readonly ShardDescription[]): ClusterNode[] {
    const [before, after] = [this.nodes.length, listShardNodes(shards).length];
    this.#shards = shards;
    for (const node of this.#nodes.splice(after)) {
      this.stop(node);
      this.monitor.forget(node.id);
    }
    for (let index = before; index < after; index++) this.#nodes.push(this.#createNode(index));
    return this.nodes.slice(before);
  }

  get buckets(): Swarm['buckets'] {
    return this.#swarm.buckets;
  }

  get nowMs(): number {
    return this.#scheduler.nowMs;
  }

  get clientTimeoutMs(): number {
    return this.#swarm.clientTimeoutMs;
  }

  get electionTimeoutMs(): number {
    return this.#swarm.electionTimeoutMs;
  }

  /** Whether an acknowledged record may be on one replica alone: it was written with w = 1, or the others have evicted it. */
  get hasSingleCopies(): boolean {
    return this.#swarm.looseClients + this.#swarm.evictingClients > 0;
  }

  get hasEventualWrites(): boolean {
    const { eventualClients, looseClients, evictingClients } = this.#swarm;
    return eventualClients + looseClients + evictingClients > 0;
  }

  /** The first violation, if there was one. */
  get violation(): Error | undefined {
    return this.#violation;
  }

  report(error: unknown): void {
    this.#violation ??= error instanceof Error ? error : new Error(String(error));
  }

  later(delayMs: number, callback: () => void): ScheduledEvent {
    return this.#scheduler.schedule(delayMs, undefined, callback);
  }

  /** The process whose event is being executed, if any. */
  get currentProcess(): Scheduler['running'] {
    return this.#scheduler.running;
  }

  /** Runs `work` in the process of a node, between two of its own events. */
  within(id: string, work: () => void): void {
    const process = this.nodes.find((node) => node.id === id)?.machine.process;
    if (process !== undefined) this.#scheduler.schedule(0, process, work);
  }

  start(node: ClusterNode): void {
    if (node.state !== 'down' || node.retired || node.awayUntilMs > this.nowMs) return;
    if (node.lives > 0 && this.#moves.chance(this.#swarm.moveRate)) {
      node.machine.move();
      this.counters.moves++;
    }
    const { process, env } = node.machine.start();
    if (this.#swarm.syncStrategy !== 'blocking')
      node.machine.disk.onBlockingSync = (path) => {
        this.#violation ??= checkBlockingSync(node.server, path);
      };
    node.state = 'starting';
    node.failure = undefined;
    node.lives++;
    node.startedAtMs = this.nowMs;
    node.excusedFailures = node.machine.disk.counters.syncFailures;
    node.hasNewDamage = false;
    this.counters.starts++;
    this.#scheduler.schedule(CLIENT_LATENCY_MS, process, () => {
      const listAddresses = (nodes: readonly ClusterNode[]): string[] =>
        nodes.map(({ machine }) => machine.address);
      startNode({
        id: node.id,
        index: node.index,
        env,
        process,
        addresses: listAddresses(this.nodes),
        firstAddresses: listAddresses(this.#listContacts(node)),
        shards: this.#shards,
        joins: node.joins,
        weight: node.weight,
        overrides: node.overrides,
        release: node.release,
        swarm: this.#swarm,
        storage: node.storage,
        onFailed: (error) => {
          node.failure = error;
        },
      }).then(
        (server) => {
          if (!process.alive) return;
          node.server = server;
          node.state = 'running';
          // The node has repaired the damage with data from other nodes.
          node.undoFlip = undefined;
        },
        (error: unknown) => {
          if (process.alive) this.supervisor.startFailed(node, error);
        },
      );
    });
  }

  /**
   * Returns the nodes in a founder's `cluster.join`. A new cluster is formed by those that do not join later, except on a ring, where
   * all are found in the same way. After that the operator lists all nodes, or one that has moved too could not be found.
   */
  #listContacts({ wiped }: ClusterNode): readonly ClusterNode[] {
    const listsAll = this.#swarm.topology === 'chord' || (this.hasFormed && !wiped);
    return listsAll ? this.nodes : this.nodes.filter(({ joins }) => !joins);
  }

  startLater(node: ClusterNode, delayMs: number): void {
    this.later(delayMs, () => this.start(node));
  }

  /** Replaces a disk by an older copy, or truncates its log. */
  misplace(node: ClusterNode, cuts: boolean): void {
    this.kill(node, 'keep');
    node.undoFlip?.();
    node.undoFlip = undefined;
    this.damage.record(node, 'log');
    const isRolledBack = cuts ? node.misplaced.cutLog() : node.misplaced.copyOrPutBack();
    if (isRolledBack) this.checkers.logs.rolledBack(node.id);
    node.awayUntilMs = this.nowMs + MISPLACING_MS;
    this.startLater(node, MISPLACING_MS);
  }

  /** Restores disks whose exchange has not been noticed yet, and damage whose repair would need a node that may stay down. */
  endMisplacements(): void {
    for (const node of this.nodes) {
      if (node.undoFlip !== undefined && node.server === undefined) {
        this.kill(node, 'keep');
        node.undoFlip();
        node.undoFlip = undefined;
      }
      if (!node.misplaced.isPending || node.server?.status.state().phase === 'serving') continue;
      this.kill(node, 'keep');
      node.misplaced.restoreNewest();
    }
  }

  kill(node: ClusterNode, mode: CrashMode): void {
    // The supervisor can miss a short life, after which the disk that was set aside is the outdated one.
    if (node.server?.status.state().phase === 'serving') node.misplaced.accepted();
    this.#end(node, this.power.chooseCrashMode(node, mode));
  }

  /** Ends the machine of a node that has stopped cleanly. Whatever `storage.sync` is, any number may lose power, and it excuses nothing. */
  switchOff(node: ClusterNode, mode: CrashMode): void {
    this.#end(node, mode);
  }

  /** Stops a node that has left and handed over its data. */
  stop(node: ClusterNode): void {
    this.#end(node, 'keep');
    node.retired = true;
  }

  /** Ends a member of a ring for good, together with its machine. */
  lose(node: ClusterNode): void {
    this.kill(node, 'lose');
    this.damage.record(node, 'disk');
    node.retired = true;
    node.isLeaving = true;
    // Only the latest death counts, because `sim/chord/members.ts` waits until others hold the data of the one before.
    const earlier = this.lostDisks.findIndex(({ isDeath }) => isDeath);
    if (earlier >= 0) this.lostDisks.splice(earlier, 1);
    this.lostDisks.push({ node: node.id, atMs: this.nowMs, heldAny: true, isDeath: true });
  }

  /** Another node takes over the machine and joins the cluster. */
  replace(node: ClusterNode, id: string): void {
    if (node.state !== 'down') this.stop(node);
    this.monitor.forget(node.id);
    this.#empty(node);
    node.machine.move();
    Object.assign(node, { id, joins: true, isLeaving: false, retired: false, awayUntilMs: 0 });
    this.start(node);
  }

  #empty(node: ClusterNode): void {
    this.damage.record(node, 'disk');
    node.machine.disk.wipe();
    node.storage.wipe();
    node.misplaced.forget();
    node.undoFlip = undefined;
  }

  /** All machines lose power at once. */
  blackout(mode: CrashMode, restart: (node: ClusterNode) => void): void {
    this.rememberLayout();
    this.blackouts.record(this.power.blackout());
    for (const node of this.nodes) {
      if (node.state === 'down') continue;
      this.#end(node, mode);
      restart(node);
    }
  }

  get lostPower(): Power['losses'] {
    return this.power.losses;
  }

  mayHaveLost(acknowledgedMs: number, key?: string): boolean {
    return (
      this.blackouts.mayHaveLost(acknowledgedMs) || (key !== undefined && this.unreplicated.mayHaveLost(key))
    );
  }

  #end(node: ClusterNode, mode: CrashMode): void {
    this.faults.record('crash', node.id);
    this.admissions.noteEnd(node);
    node.machine.kill(mode);
    node.storage.crash(mode);
    node.state = 'down';
    node.server = undefined;
    node.release = node.nextRelease ?? node.release;
    node.nextRelease = undefined;
    for (const attempt of [...node.underWay]) attempt.end({ kind: 'maybe' });
  }

  /** Replaces the disk of a node by an empty one. The node starts again without knowing its promises, and its groups admit it again. */
  wipe(node: ClusterNode): void {
    const admitted = this.#layout && this.layout.nodes.find(({ id }) => id === node.id);
    this.kill(node, 'lose');
    this.#empty(node);
    node.wiped = true;
    this.lostDisks.push({
      node: node.id,
      atMs: this.nowMs,
      ...(admitted?.incarnation === '' && { wasUnused: true }),
      ...(this.#swarm.ringChangesEveryMs > 0 && { heldAny: true }),
    });
    this.startLater(node, RESTART_MS);
    this.admissions.noteWiped(node);
  }

  flipBit(node: ClusterNode): void {
    if (node.undoFlip !== undefined) return;
    this.damage.record(node, 'log');
    const { disk } = node.machine;
    const intact = disk.image();
    const undo = disk.flipBit((path) => path.includes('/log'))?.undo;
    if (takesOnlyUnsynced(intact, disk.image())) undo?.();
    else node.undoFlip = undo;
  }

  /** Damages a node's log: single entries, or large parts of it if `random` is given. */
  rot(node: ClusterNode, random: SeededRandom | undefined): void {
    this.kill(node, 'keep');
    const { disk } = node.machine;
    const image = disk.image();
    const rotten =
      random === undefined
        ? withRottenEntries(image, node.index, this.nodes.length)
        : withLostSegments(image, this.#earlier.get(node) ?? image, random);
    this.damage.record(node, 'log');
    if (random !== undefined && rollsLogBack(image, rotten)) this.checkers.logs.rolledBack(node.id);
    this.#earlier.set(node, image);
    disk.putBack(rotten, { copied: false });
    node.undoFlip = () => disk.putBack(image, { copied: false });
  }

  /** Enables failures of syncs. They begin only after the cluster has formed. */
  beginDiskFaults(): void {
    for (const node of this.nodes) {
      node.machine.disk.faults = this.#swarm.disk;
      node.machine.disk.admitSyncFailure = () => this.power.admitLoss(node);
    }
  }

  endDiskFaults(): void {
    for (const { machine } of this.nodes) {
      machine.disk.faults = { ...this.#swarm.disk, syncFailureRate: 0, slowSyncRate: 0 };
      machine.disk.empty();
    }
  }

  /** Remembers the layout while all nodes run, because later there may be no node that knows it. */
  rememberLayout(layout = this.layout): void {
    this.#layout = layout;
  }

  get hasFormed(): boolean {
    return this.#layout !== undefined;
  }

  /**
   * The groups with their members and slots. They change only in runs that replace nodes, reshard or change a ring, where the newest map
   * is used.
   */
  get layout(): ClusterMap {
    const { topology, replaceNodesEveryMs, reshardEveryMs } = this.#swarm;
    if (this.#layout === undefined || topology === 'chord' || replaceNodesEveryMs + reshardEveryMs > 0)
      for (const { server } of this.nodes) {
        const map = server?.status.map();
        if (map !== undefined && map.epoch > (this.#layout?.epoch ?? 0)) this.#layout = map;
      }
    if (this.#layout === undefined) throw new Error('no cluster has formed');
    return this.#layout;
  }

  /** Number of replicas of a key in an eventual bucket. */
  get eventualReplicas(): number {
    return eventualReplicas(this.nodes.length, this.#swarm);
  }

  /** Nodes that hold a key of an eventual bucket with n replicas. */
  getReplicas(key: string, n: number): readonly string[] {
    return this.#membersAt(computeSlot(Buffer.from(key))).slice(0, n);
  }

  #membersAt(slot: number): readonly string[] {
    const { slotOwners, groups } = this.layout;
    return groups.find(({ id }) => id === slotOwners[slot])?.members ?? [];
  }

  /** The slot of a key of the bucket `default`. */
  slotOfKey(key: string): number {
    return getKeyMapping(this.layout.buckets.find(({ id }) => id === 0) ?? {}).computeSlot(Buffer.from(key));
  }

  /**
   * Returns whether most members of the key's group have been running since `sinceMs`, and so have continued its time. Otherwise
   * restarted members may have had only their wall clocks.
   */
  isTimeKept(key: string, sinceMs: number): boolean {
    const members = this.#membersAt(this.slotOfKey(key));
    const kept = this.nodes.filter(
      ({ id, state, startedAtMs }) => members.includes(id) && state === 'running' && startedAtMs <= sinceMs,
    );
    return kept.length > members.length / 2;
  }

  areAllUpSince(sinceMs: number): boolean {
    return this.nodes.every(({ state, startedAtMs }) => state === 'running' && startedAtMs <= sinceMs);
  }

  /** Corrects the wrong clocks. */
  healClocks(): void {
    this.clocksHealedAtMs = this.nowMs;
    for (const { machine } of this.nodes) machine.clock.aheadMs = 0;
  }

  running(): ClusterNode[] {
    return this.nodes.filter((node) => node.state === 'running');
  }

  clusterTimeMs(random?: SeededRandom): number | undefined {
    const running = this.running();
    if (running.length === 0) return undefined;
    return (random?.pick(running) ?? running[0])?.server?.status.clusterTimeMs();
  }

  attempt(random: SeededRandom, attempt: Attempt, done: (result: AttemptResult) => void): void {
    this.gateway.attempt(random, attempt, done);
  }

  attemptAt(node: ClusterNode, attempt: Attempt, done: (result: AttemptResult) => void): void {
    this.gateway.attemptAt(node, attempt, done);
  }
}
