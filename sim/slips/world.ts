/**
 * A simulated cluster with its own virtual time, and what an operator can do to it. A run has further ones for another cluster, and
 * for each directory that it recovers.
 *
 * Invariant: a node exits only with an error that explains a wrong start. It then stays down until the operator starts it.
 */
import { type ErrorCode, invariant, QuoinError } from '../../src/base/errors.js';
import type { Reply } from '../../src/keyspace/reply.js';
import type { NodeServer } from '../../src/node/types.js';
import { Checkers } from '../checkers/checkers.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { AttemptResult } from '../client.js';
import { SimulatedCluster } from '../cluster.js';
import type { ClusterNode, StartOverrides } from '../cluster-node.js';
import type { DiskImage } from '../env/disk.js';
import { SimulatedFabric } from '../env/network.js';
import type { SeededRandom } from '../env/random.js';
import { Scheduler, settlePromises } from '../env/scheduler.js';
import type { StorageImage } from '../env/storage.js';
import { describeNodes } from '../node-status.js';
import type { Trace } from '../trace.js';
import { configureNode, findListedId, type SlipSetup } from './setup.js';

const WRONG_START_CODES: readonly ErrorCode[] = [
  'FOREIGN_DIRECTORY',
  'WRONG_CLUSTER',
  'CONFIG_INVALID',
  'LOST_DISK',
];
const TIMEOUT_MS = 60_000;
/** Most conditions cost more than an event. */
const POLL_MS = 20;

export interface DirectoryImage {
  readonly disk: DiskImage;
  readonly storage: StorageImage;
}

export interface KeyRequest {
  readonly bucket: string;
  readonly words: readonly string[];
  /** The number of replicas that must answer a read of an eventual bucket. */
  readonly r?: number | undefined;
}

export function copyDirectory({ machine, storage }: ClusterNode): DirectoryImage {
  return { disk: machine.disk.image(), storage: storage.image() };
}

/** Gives a stopped node a directory, or an empty one, and returns the one that it had. `copied` files have changed their file system. */
export function mountDirectory(
  node: ClusterNode,
  image: DirectoryImage | undefined,
  copied = false,
): DirectoryImage {
  invariant(node.state === 'down', 'the directory of a running node is exchanged');
  const former = copyDirectory(node);
  node.machine.disk.wipe();
  node.storage.wipe();
  if (image !== undefined) {
    node.machine.disk.putBack(image.disk, { copied });
    node.storage.putBack(image.storage);
  }
  return former;
}

export function isReady({ server }: ClusterNode): boolean {
  return server?.status.ready() === true;
}

export class SlipWorld {
  readonly setup: SlipSetup;
  readonly random: SeededRandom;
  readonly scheduler: Scheduler;
  readonly cluster: SimulatedCluster;
  readonly nodes: readonly ClusterNode[];
  readonly counters: Record<string, number> = {};

  constructor(setup: SlipSetup, random: SeededRandom, trace: Trace) {
    const { nodes, swarm, shards } = setup;
    const scheduler = new Scheduler(trace);
    const fabric = new SimulatedFabric(scheduler, random.fork('network'), nodes);
    fabric.faults = swarm.network;
    const checkers = new Checkers(scheduler);
    this.setup = setup;
    this.random = random.fork('operator');
    this.scheduler = scheduler;
    this.cluster = new SimulatedCluster({ nodes, scheduler, fabric, random, swarm, checkers });
    this.cluster.supervisor.isSuspended = true;
    this.nodes = this.cluster.nodes;
    for (const node of this.nodes) node.id = findListedId(shards, node.index) ?? node.id;
  }

  /** Returns empty machines of the same kind, which cannot reach these. */
  fork(name: string): SlipWorld {
    return new SlipWorld(this.setup, this.random.fork(name), this.scheduler.trace);
  }

  count(name: string): void {
    this.counters[name] = (this.counters[name] ?? 0) + 1;
  }

  async pass(durationMs: number): Promise<void> {
    const untilMs = this.cluster.later(durationMs, () => {}).timeMs;
    while (this.scheduler.nowMs < untilMs) {
      this.scheduler.step();
      await settlePromises();
      for (const node of this.nodes)
        if (node.failure !== undefined && node.state !== 'down') this.#exit(node);
      if (this.cluster.violation !== undefined) throw this.cluster.violation;
    }
  }

  #exit(node: ClusterNode): void {
    const { id, failure } = node;
    if (!(failure instanceof QuoinError) || !WRONG_START_CODES.includes(failure.code))
      throw new SimulationViolation('node', `${id} has failed: ${failure?.stack}`);
    this.count('refusedStarts');
    this.cluster.kill(node, 'keep');
  }

  async reach(state: string, isReached: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isReached(); waitedMs += POLL_MS) {
      if (waitedMs > TIMEOUT_MS)
        throw new SimulationViolation('liveness', `not reached: ${state}: ${describeNodes(this.cluster)}`);
      await this.pass(POLL_MS);
    }
  }

  /** Lets time pass until the promise has settled. */
  async complete<Result>(what: string, work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    work.then(settle, settle);
    await this.reach(`the end of ${what}`, () => isSettled);
    return await work;
  }

  /** Waits beside the operator, who lets the time pass. */
  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => void this.cluster.later(durationMs, resolve));
  }

  /** Starts a node as the operator means to, or with a mistake. */
  start(node: ClusterNode, mistake: Partial<StartOverrides> = {}): void {
    const { configure = (meant) => meant } = mistake;
    node.overrides = {
      ...mistake,
      configure: (usual) => configure(configureNode(this.setup, node.index, usual)),
    };
    node.retired = false;
    this.cluster.start(node);
  }

  async startAll(): Promise<void> {
    for (const node of this.nodes) this.start(node);
    await this.reach('all nodes are ready', () => this.nodes.every(isReady));
    this.cluster.rememberLayout();
  }

  /** Stops each node cleanly, or kills it. */
  async stop(nodes: readonly ClusterNode[]): Promise<void> {
    for (const node of nodes) {
      node.retired = true;
      if (this.random.chance(0.5)) this.cluster.stops.restart(node, 'keep', 0);
      else this.cluster.kill(node, 'keep');
    }
    await this.reach('the nodes have stopped', () => nodes.every(({ state }) => state === 'down'));
    await this.pass(POLL_MS);
  }

  /** Runs a call of the operator at any running node. */
  administer<Result>(what: string, act: (server: NodeServer) => Promise<Result>): Promise<Result> {
    const { id, server } = this.random.pick(this.cluster.running());
    return this.complete(
      what,
      new Promise((resolve) => this.cluster.within(id, () => resolve(act(server!)))),
    );
  }

  attempt(node: ClusterNode, { bucket, words, r }: KeyRequest): Promise<AttemptResult> {
    const [command = '', ...args] = words;
    return new Promise((resolve) =>
      this.cluster.attemptAt(
        node,
        {
          command,
          bucket,
          args: args.map((arg) => Buffer.from(arg)),
          consistency: 'linearizable',
          session: undefined,
          home: undefined,
          quorum: r === undefined ? undefined : { r },
        },
        resolve,
      ),
    );
  }

  /** Repeats a request at the running nodes until one of them serves it. */
  async request(request: KeyRequest): Promise<Reply> {
    for (;;) {
      const result = await this.attempt(this.random.pick(this.cluster.running()), request);
      if (result.kind === 'reply') return result.reply;
      await this.sleep(10 * POLL_MS);
    }
  }
}
