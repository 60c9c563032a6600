/**
 * Checks that eventual buckets converge. Once a cluster is healed and its clients have ended, all replicas of every slot must
 * become equal within a limited number of repair rounds, a node that has lost its disk must be refilled, and every node must give
 * the same result for each key.
 *
 * In one round every pair of replicas compares its records, or stored hints are offered. The check first waits for clocks to
 * catch up, because a record's version may be ahead of a slow clock by as much as clocks differ.
 */
import { computeSlot, SLOT_COUNT } from '../src/base/slots.js';
import type { EventualKeys } from './checkers/eventual-keys.js';
import { SimulationViolation } from './checkers/violation.js';
import type { SimulatedCluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';
import { clockAheadMs, type Swarm } from './swarm.js';
import { parseRecord } from './workloads/eventual.js';

/** Rounds within which replicas must be equal. */
const ROUNDS = 5;
/** The longest duration of a round as a multiple of the interval: pairs wait for up to five quarters of it. */
const ROUND_SHARE = 1.25;
/** A comparison or hand-off that was interrupted by the last fault is given up after this time, and repeated soon afterwards. */
const ABANDON_TIMEOUT_MS = 7_000;
/** Hints that were refused are offered again after this time. */
const HINTS_OFFERED_MS = 1_500;
/** How often replicas are compared by this check. */
const CHECK_EVERY_MS = 50;
/** Number of keys in each bucket that are read at every node. */
const READ_EVERYWHERE = 40;
const READS_AT_A_TIME = 32;
const READ_TRIES = 50;
const RETRY_MS = 100;

export interface ConvergenceOptions {
  readonly cluster: SimulatedCluster;
  readonly swarm: Swarm;
  /** Expected keys by bucket. */
  readonly keys: ReadonlyMap<string, EventualKeys>;
  /** Keys that are written too, but not read. */
  readonly otherKeys: readonly string[];
  /** Number of replicas of each key. */
  readonly n: number;
}

export class Convergence {
  readonly #options: ConvergenceOptions;
  /** The replicas of each slot with writes. */
  readonly #slots = new Map<number, readonly ClusterNode[]>();
  #nextCheckMs = 0;

  constructor(options: ConvergenceOptions) {
    this.#options = options;
    for (const { keys } of options.keys.values()) for (const key of keys) this.#watch(key);
    for (const key of options.otherKeys) this.#watch(key);
  }

  #watch(key: string): void {
    const slot = computeSlot(Buffer.from(key));
    if (!this.#slots.has(slot)) this.#slots.set(slot, this.#findReplicaNodes(key));
  }

  /** Virtual time within which the replicas must become equal. */
  get withinMs(): number {
    return ABANDON_TIMEOUT_MS + ROUNDS * ROUND_SHARE * this.#options.swarm.quorum.repairIntervalMs;
  }

  /**
   * Time until no clock is behind any version by more than the drift, and hints have been offered after that. Earlier, replicas
   * may be equal although a hint remains that none of them has accepted yet.
   */
  get settledWithinMs(): number {
    const { cluster, swarm } = this.#options;
    // When all nodes restart with clocks that were set back, cluster time continues from the latest time that most nodes have stored.
    const lostMs = swarm.clockJumpEveryMs > 0 && swarm.clockStepBackMs > 0 ? cluster.nowMs : 0;
    const suspendedMs = cluster.suspensions.reduce((sum, { lengthMs }) => sum + lengthMs, 0);
    // Without clients only probes write, which need two replicas.
    const sleptMs = cluster.hasEventualWrites ? cluster.sleeps.getUnstoredMs(0) + suspendedMs : 0;
    const aheadMs = clockAheadMs(swarm, cluster.nowMs) + lostMs + sleptMs - swarm.quorum.maxClockDriftMs;
    const healedMs = Math.min(swarm.wrongClockMs, cluster.nowMs - cluster.clocksHealedAtMs);
    const offeredMs = swarm.quorum.hintedHandoff ? HINTS_OFFERED_MS : 0;
    return Math.max(0, aheadMs - healedMs) + offeredMs;
  }

  #findReplicaNodes(key: string): ClusterNode[] {
    const { cluster, n } = this.#options;
    return cluster.getReplicas(key, n).map((id) => cluster.nodes.find((node) => node.id === id)!);
  }

  /** Describes a slot whose replicas differ, or a node that has lost its disk and is not refilled; undefined: there is none. */
  #findDifference(): string | undefined {
    const empty = this.#options.cluster.nodes.find(
      ({ server }) => server?.status.eventual.statistics()?.filling === true,
    );
    if (empty !== undefined) return `${empty.id} is still being filled`;
    for (const [slot, members] of this.#slots) {
      const difference = this.#describeDifference(slot, members);
      if (difference !== undefined) return difference;
    }
    return undefined;
  }

  #describeDifference(slot: number, members: readonly ClusterNode[]): string | undefined {
    const all = members.map(({ server }) => server?.status.eventual.digestOfSlot(slot) ?? -1);
    if (all.every((digest) => digest === all[0])) return undefined;
    return `slot ${slot}: ${members.map(({ id }, i) => `${id} ${(all[i] ?? 0).toString(16)}`).join(', ')}`;
  }

  /** Returns whether the replicas are equal. The comparison runs only at intervals. */
  isReached(): boolean {
    const { cluster } = this.#options;
    if (cluster.nowMs < this.#nextCheckMs) return false;
    this.#nextCheckMs = cluster.nowMs + CHECK_EVERY_MS;
    return this.#findDifference() === undefined;
  }

  /** Returns whether the replicas are equal and no hint can change them, so that the clocks need not be waited for. */
  isSettled(): boolean {
    const { nodes } = this.#options.cluster;
    return (
      this.isReached() &&
      nodes.every(({ server }) => (server?.status.eventual.statistics()?.hintBytes ?? 0) === 0)
    );
  }

  fail(): never {
    throw new SimulationViolation('convergence', `replicas do not become equal: ${this.#findDifference()}`);
  }

  /** Compares all slots, including those without writes. */
  requireAllEqual(): void {
    const { cluster, n } = this.#options;
    const { slotOwners, groups } = cluster.layout;
    const members = new Map(
      groups.map(({ id, members }) => [
        id,
        members.slice(0, n).map((member) => cluster.nodes.find((node) => node.id === member)!),
      ]),
    );
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const difference = this.#describeDifference(slot, members.get(slotOwners[slot] ?? 0) ?? []);
      if (difference !== undefined) throw new SimulationViolation('convergence', difference);
    }
  }

  /** Reads every key at one node, from a single replica, and some keys at every node. `done` is called once all answers agree. */
  readEverywhere(done: () => void): void {
    const { cluster, keys } = this.#options;
    const reads: { readonly bucket: string; readonly key: string; readonly node: ClusterNode }[] = [];
    for (const [bucket, known] of keys) {
      const names = [...known.keys];
      const stride = Math.ceil(names.length / READ_EVERYWHERE);
      names.forEach((key, position) => {
        const { nodes } = cluster;
        const at = position % stride === 0 ? nodes : [nodes[position % nodes.length]!];
        for (const node of at) reads.push({ bucket, key, node });
      });
    }
    let next = 0;
    let readers = 0;
    const readNext = (): void => {
      const read = reads[next++];
      if (read === undefined) {
        if (--readers === 0) done();
        return;
      }
      this.#read(read.bucket, read.key, read.node, READ_TRIES, readNext);
    };
    readers = Math.min(READS_AT_A_TIME, reads.length);
    if (readers === 0) done();
    for (let i = readers; i > 0; i--) readNext();
  }

  #read(bucket: string, key: string, node: ClusterNode, tries: number, done: () => void): void {
    const { cluster, keys } = this.#options;
    cluster.attemptAt(
      node,
      {
        command: 'quoin.get',
        bucket,
        args: [Buffer.from(key)],
        consistency: 'linearizable',
        session: undefined,
        home: undefined,
        quorum: { r: 1 },
      },
      (result) => {
        if (result.kind === 'reply') {
          const { value, version } = parseRecord(result.reply);
          keys.get(bucket)?.converged(key, value, version, node.id);
          done();
        } else if (tries === 0)
          throw new SimulationViolation('liveness', `${node.id} does not answer for ${bucket}/${key}`);
        else cluster.later(RETRY_MS, () => this.#read(bucket, key, node, tries - 1, done));
      },
    );
  }
}
