/**
 * The last phase of a run: clients end, the last node comes back, every key is read once more, eventual buckets converge, replicas
 * are compared, and histories are checked.
 */

import { SLOT_COUNT } from '../src/base/slots.js';
import { requireEqualDigests } from './checkers/replica-digests.js';
import { SimulationViolation } from './checkers/violation.js';
import { SimulatedClient } from './client.js';
import type { SimulatedCluster } from './cluster.js';
import { Convergence } from './convergence.js';
import type { SeededRandom } from './env/random.js';
import type { FaultInjectors } from './faults/injectors.js';
import { EVICTING_BUCKET, eventualReplicas } from './node.js';
import { areLogsApplied, describeNodes } from './node-status.js';
import { probeKeys } from './probes.js';
import type { RunUntil } from './scenario.js';
import type { Swarm } from './swarm.js';
import type { Trace } from './trace.js';
import { RESP_TAGS } from './workloads/resp-workloads.js';
import type { FinalRead } from './workloads/workload.js';
import type { Workloads } from './workloads/workloads.js';

const FINAL_READ_TRIES = 50;
const FINAL_READERS = 16;

export interface VerificationOptions {
  readonly cluster: SimulatedCluster;
  readonly swarm: Swarm;
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly workloads: Workloads;
  readonly injectors: FaultInjectors;
  readonly timeoutMs: number;
  readonly until: RunUntil;
}

export class Verification {
  /** How long the eventual buckets took to converge. */
  convergedMs = 0;
  readonly #cluster: SimulatedCluster;
  readonly #swarm: Swarm;
  readonly #random: SeededRandom;
  readonly #trace: Trace;
  readonly #workloads: Workloads;
  readonly #injectors: FaultInjectors;
  readonly #timeoutMs: number;
  readonly #until: RunUntil;

  constructor(options: VerificationOptions) {
    this.#cluster = options.cluster;
    this.#swarm = options.swarm;
    this.#random = options.random;
    this.#trace = options.trace;
    this.#workloads = options.workloads;
    this.#injectors = options.injectors;
    this.#timeoutMs = options.timeoutMs;
    this.#until = options.until;
  }

  get #isRing(): boolean {
    return this.#swarm.topology === 'chord';
  }

  get #areAllReady(): boolean {
    return this.#cluster.nodes.every(({ server }) => server?.status.ready() === true);
  }

  async run(): Promise<void> {
    this.#cluster.closing = true;
    await this.#require(
      () => this.#workloads.busyClients.size === 0,
      () => `operations have not ended: ${[...this.#workloads.busyClients].join(', ')}`,
    );
    await this.#bringBackLast();
    this.#injectors.slotMoves.stop();
    const areSettled = (): boolean => this.#isRing || this.#injectors.memberChanges.unsettled.length === 0;
    await this.#require(
      areSettled,
      () => `members do not change: ${this.#injectors.memberChanges.unsettled.join('; ')}`,
    );
    if (this.#isRing && !(await this.#until(() => this.#injectors.ringMembers.areInOrder, this.#timeoutMs)))
      throw new SimulationViolation(
        'ring',
        `the ring is not in order: ${this.#injectors.ringMembers.describe()}`,
      );
    await this.#require(
      () => this.#injectors.replicaChanges.isOver,
      () => `a change of replicas does not end: ${this.#injectors.replicaChanges.describe()}`,
    );
    await this.#require(
      () => this.#injectors.damagedStores.isOver(),
      () => `damage is not repaired: ${this.#injectors.damagedStores.describe()}`,
      // A repaired record reaches the disk with the next checkpoint, which is spread over half an interval.
      this.#timeoutMs + 1.5 * this.#swarm.checkpointIntervalMs,
    );
    await this.#require(
      () => this.#injectors.updates.isOver,
      () => `the level does not rise: ${this.#injectors.updates.describe()}`,
    );
    await this.#repairSlots();
    await this.#readAll();
    await this.#converge();
    await this.#require(
      () => this.#injectors.slotMoves.areAllMigrated,
      () => `slots do not arrive: ${this.#injectors.slotMoves.describe()}`,
    );
    // A replica that replays a spool already reports the snapshot's index, but is not ready.
    await this.#require(
      () => areLogsApplied(this.#cluster) && this.#areAllReady,
      () => `replicas do not catch up: ${describeNodes(this.#cluster)}`,
    );
    this.#compareDigests();
    this.checkHistories();
  }

  checkHistories(): void {
    for (const { workload } of this.#workloads.all) workload.check();
  }

  async #repairSlots(): Promise<void> {
    if (this.#swarm.loseSlotsEveryMs === 0) return;
    const areSettled = (): boolean =>
      this.#injectors.slotMoves.areAllMigrated &&
      this.#injectors.lostSlots.areWhole &&
      areLogsApplied(this.#cluster);
    const isReady = await this.#until(areSettled, this.#timeoutMs);
    if (isReady) this.#injectors.lostSlots.change();
    if (!isReady || !(await this.#until(() => this.#injectors.lostSlots.areWhole, this.#timeoutMs)))
      throw new SimulationViolation(
        'liveness',
        `slots are not repaired: ${this.#injectors.lostSlots.describe()}`,
      );
  }

  /** The node that stayed dead may have been away for longer than hints are kept. */
  async #bringBackLast(): Promise<void> {
    const { nodes } = this.#cluster;
    for (const node of nodes) {
      if (!node.retired) continue;
      node.retired = false;
      this.#cluster.startLater(node, 0);
    }
    await this.#require(
      () => this.#injectors.replacements.isOver,
      () => `a node is not replaced: ${this.#injectors.replacements.describe()}`,
    );
    const serving = await this.#until(() => this.#areAllReady, this.#timeoutMs);
    if (!serving)
      throw new SimulationViolation(
        'liveness',
        `the last node does not serve: ${describeNodes(this.#cluster)}`,
      );
  }

  /** The replicas of eventual keys are known only when their slots have stopped moving. */
  async #followMigrations(): Promise<void> {
    const { moveSlotsEveryMs, eventualClients, looseClients, evictingClients } = this.#swarm;
    if (moveSlotsEveryMs === 0 || eventualClients + looseClients + evictingClients === 0) return;
    await this.#require(
      () => this.#injectors.slotMoves.areAllMigrated && this.#injectors.replicaChanges.isOver,
      () =>
        `slots do not arrive: ${this.#injectors.slotMoves.describe()} ${this.#injectors.replicaChanges.describe()}`,
    );
    this.#cluster.rememberLayout(this.#injectors.slotMoves.map);
  }

  async #converge(): Promise<void> {
    if (this.#swarm.topology === 'static' || !this.#swarm.hasEventualBuckets) return;
    await this.#followMigrations();
    const convergence = new Convergence({
      cluster: this.#cluster,
      swarm: this.#swarm,
      // Keys that were read must stay equal. In the evicting bucket, each replica removes keys at its own time.
      keys: new Map([...this.#workloads.eventualKeys].filter(([bucket]) => bucket !== EVICTING_BUCKET)),
      otherKeys: [
        ...RESP_TAGS,
        ...probeKeys(this.#cluster),
        ...(this.#workloads.eventualKeys.get(EVICTING_BUCKET)?.keys ?? []),
      ],
      n: eventualReplicas(this.#cluster.nodes.length, this.#swarm),
    });
    const settledAtMs = this.#cluster.nowMs + convergence.settledWithinMs;
    await this.#until(() => this.#cluster.nowMs >= settledAtMs || convergence.isSettled());
    const fromMs = this.#cluster.nowMs;
    if (!(await this.#until(() => convergence.isReached(), convergence.withinMs))) convergence.fail();
    this.convergedMs = this.#cluster.nowMs - fromMs;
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
    const reads = this.#workloads.all.flatMap(({ workload, bucket = 'default' }) =>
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
          `a final read gets no answer: ${client.lastFailedRead}: ${describeNodes(this.#cluster)}`,
        );
      client.later(100, () => this.#readWithRetries(client, read, tries - 1, done));
    });
  }

  #compareDigests(): void {
    // The logs of groups do not follow slots that move away and return.
    if (this.#isRing || this.#swarm.replicaChangesEveryMs > 0) return;
    const running = this.#cluster.running();
    const { map } = this.#injectors.slotMoves;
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

  async #require(
    condition: () => boolean,
    describe: () => string,
    withinMs = this.#timeoutMs,
  ): Promise<void> {
    if (!(await this.#until(condition, withinMs))) throw new SimulationViolation('liveness', describe());
  }
}
