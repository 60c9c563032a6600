/**
 * The nodes of a test store between two resets, with their clock, network and disks. A reset replaces the whole set, so no data
 * of one test can reach the next.
 */
import { setTimeout as delay, setImmediate as nextIteration } from 'node:timers/promises';
import { invariant, QuoinError } from '../base/errors.js';
import { getKeyMapping } from '../base/key-mapping.js';
import type { BucketSpecification } from '../cluster/map.js';
import type { NodeConfiguration } from '../config/types.js';
import type { FromWorker } from '../embed/protocol.js';
import { ensureBucket } from '../node/ensure-bucket.js';
import { describeReadinessReasons } from '../replication/readiness-reason.js';
import { DiskImage } from './env/disk.js';
import { MemoryNetwork } from './env/network.js';
import { StoreImage } from './env/store.js';
import { MovableClock } from './movable-clock.js';
import { TestNodeProcess } from './node-process.js';

/** Detects a hang: nodes in memory need a second or two at most. */
const READY_TIMEOUT_MS = 60_000;
/** Bounds the wait for idle nodes, since under constant load they never are. */
const MAX_IDLE_CHECKS = 1000;

interface Machine {
  readonly configuration: NodeConfiguration;
  disk: DiskImage;
  readonly store: StoreImage;
  process: TestNodeProcess | undefined;
  /** Counts kills, so that a killed process can send nothing more. */
  kills: number;
}

export class NodeSet {
  readonly time = new MovableClock();
  readonly #network = new MemoryNetwork();
  readonly #machines = new Map<string, Machine>();
  readonly #post: (node: string, message: FromWorker) => void;
  #failure: Error | undefined;

  constructor(
    configurations: readonly NodeConfiguration[],
    post: (node: string, message: FromWorker) => void,
  ) {
    this.#post = post;
    for (const configuration of configurations) {
      const [disk, store] = [new DiskImage(), new StoreImage()];
      this.#machines.set(configuration.node.id, { configuration, disk, store, process: undefined, kills: 0 });
    }
  }

  async start(): Promise<void> {
    for (const id of this.#machines.keys()) await this.#startProcess(id);
    await this.#untilReady();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Returns the process of this node or, without an id, of the first running node that is not isolated. */
  find(id?: string): TestNodeProcess | undefined {
    return id === undefined ? this.#connected[0] : this.#machines.get(id)?.process;
  }

  get running(): TestNodeProcess[] {
    return [...this.#machines.values()].flatMap(({ process }) => process ?? []);
  }

  get #connected(): TestNodeProcess[] {
    return this.running.filter(({ node }) => !this.#network.isIsolated(node.status.self().grpc));
  }

  get #hasMajority(): boolean {
    return 2 * this.#connected.length > this.#machines.size;
  }

  kill(id: string): void {
    const machine = this.#machine(id);
    machine.kills++;
    machine.process?.kill();
    machine.process = undefined;
  }

  killAll(): void {
    for (const id of this.#machines.keys()) this.kill(id);
  }

  async restart(id: string): Promise<void> {
    this.kill(id);
    const machine = this.#machine(id);
    machine.disk = machine.disk.copy();
    await this.#startProcess(id);
    await this.#untilReady();
  }

  isolate(id: string): void {
    const { configuration, process } = this.#machine(id);
    this.#network.isolate(configuration.listen.grpc);
    process?.calls.endWaits();
  }

  async heal(): Promise<void> {
    this.#network.heal();
    await this.#untilReady();
  }

  async createBucket(id: string, wanted: BucketSpecification): Promise<void> {
    const process = this.find(id);
    if (process === undefined) throw new QuoinError('CLOSED', `node ${id} does not run`);
    await ensureBucket(process.node, wanted);
    await this.#untilReady(({ node }) => node.data.bucketByName(wanted.name) !== undefined);
  }

  /** Returns the node that leads the first keys of the bucket `default`. */
  async leader(): Promise<string> {
    await this.#untilReady();
    const leader = this.#hasMajority ? this.#findLeader() : undefined;
    if (leader === undefined) throw new QuoinError('NO_LEADER', 'no majority of the nodes is connected');
    return leader;
  }

  async advance(durationMs: number): Promise<void> {
    // A time report that is in flight during the jump would make the nodes disagree about the time.
    for (let check = 0; check < MAX_IDLE_CHECKS && !this.running.every(({ clock }) => clock.isIdle); check++)
      await nextIteration();
    this.time.advance(durationMs);
    await nextIteration();
    await this.#untilReady();
  }

  #machine(id: string): Machine {
    const machine = this.#machines.get(id);
    invariant(machine !== undefined, 'the test has checked the id');
    return machine;
  }

  async #startProcess(id: string): Promise<void> {
    const machine = this.#machine(id);
    const { configuration, disk, store, kills } = machine;
    const post = (message: FromWorker): void => {
      if (machine.kills === kills) this.#post(id, message);
    };
    const onEnd = (reason: Error): void => {
      if (machine.kills !== kills) return;
      this.#failure ??= reason;
      post({ kind: 'failed', error: { code: 'CLOSED', message: reason.message } });
      this.kill(id);
    };
    const [time, network] = [this.time, this.#network];
    machine.process = await TestNodeProcess.start({ configuration, time, network, disk, store, post, onEnd });
  }

  /** Returns undefined while the connected nodes do not agree on a leader that is one of them. */
  #findLeader(): string | undefined {
    const connected = this.#connected;
    const [leader, ...others] = connected.map(({ node }) => {
      const bucket = node.data.bucketByName('default');
      return bucket && node.data.locate(getKeyMapping(bucket).computeSlot(Buffer.alloc(0)), bucket).leader;
    });
    const isAgreed = others.every((other) => other === leader);
    return isAgreed && connected.some(({ node }) => node.id === leader) ? leader : undefined;
  }

  /** Resolves when the connected nodes serve requests, or immediately if they are not a majority. */
  async #untilReady(condition = (_: TestNodeProcess): boolean => true): Promise<void> {
    const deadlineMs = performance.now() + READY_TIMEOUT_MS;
    const isReady = (): boolean =>
      this.#connected.every((process) => process.isReady && condition(process)) &&
      this.#findLeader() !== undefined;
    while (this.#hasMajority && !isReady()) {
      if (performance.now() > deadlineMs) {
        const reasons = this.#connected.map(
          ({ node }) =>
            `${node.id}: ${[node.status.state().reason, ...describeReadinessReasons(node.status.lifecycle.readinessReasons())].join(', ')}`,
        );
        throw new QuoinError('TIMEOUT', `the test nodes are not ready (${reasons.join('; ')})`);
      }
      await delay(1);
    }
  }
}
