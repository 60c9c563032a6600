/** Whole nodes on simulated machines, without the simulator's faults and workloads, for tests of a node's lifecycle. */

import { addressOfNode } from '../../../sim/env/addresses.js';
import type { DiskImage } from '../../../sim/env/disk.js';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { SimulatedMachine } from '../../../sim/env/env.js';
import type { CrashMode } from '../../../sim/env/inode.js';
import { SimulatedFabric } from '../../../sim/env/network.js';
import { SeededRandom } from '../../../sim/env/random.js';
import { rebuildContents } from '../../../sim/env/salvage.js';
import { Scheduler } from '../../../sim/env/scheduler.js';
import { Trace } from '../../../sim/trace.js';
import { type Logger, SILENT_LOGGER } from '../../../src/base/logger.js';
import { splitAddress } from '../../../src/base/network/address.js';
import type { BucketSpecification, NodeRole } from '../../../src/cluster/map.js';
import { DEFAULT_BUCKETS, defaultConfiguration } from '../../../src/config/types.js';
import type { Env, Network } from '../../../src/env/env.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { RequestId } from '../../../src/keyspace/types.js';
import { createNode } from '../../../src/node/create-node.js';
import type { NodeDependencies } from '../../../src/node/lifecycle.js';
import type { Node } from '../../../src/node/node.js';
import type { PlacementName } from '../../../src/placement/index.js';
import type { QuorumConfiguration } from '../../../src/replication/quorum/settings.js';
import type { QuorumChoice, ReadConsistency, RequestClient } from '../../../src/replication/request.js';
import type { TopologyName } from '../../../src/topology/names.js';
import { listShardNodes, type ShardDescription } from '../../../src/topology/static/shards.js';
import type { SyncMode } from '../../../src/wal/types.js';
import { bytes, command, plain, type Word } from './test-machine.js';

export interface StartOptions {
  readonly id?: string;
  readonly clusterName?: string;
  readonly join?: readonly string[];
  readonly founding?: 'all' | 'majority';
  readonly replicas?: number;
  readonly placement?: PlacementName;
  readonly zone?: string;
  readonly weight?: number;
  readonly positions?: readonly number[];
  readonly buckets?: readonly BucketSpecification[];
  readonly listedBuckets?: readonly string[];
  readonly checkpointIntervalMs?: number;
  readonly sync?: SyncMode;
  readonly mirrorDir?: string;
  readonly syncStrategy?: 'auto' | 'blocking';
  readonly roles?: readonly NodeRole[];
  readonly checkEngine?: NodeDependencies['checkEngine'];
  readonly release?: NodeDependencies['release'];
  readonly raiseLevelAfterMs?: number;
  readonly electionTimeoutMs?: number;
  readonly heartbeatIntervalMs?: number;
  readonly spare?: boolean;
  readonly replaceAfterMs?: number;
  readonly rebalanceEveryMs?: number;
  readonly successors?: number;
  readonly moveBytesPerSecond?: number;
  readonly quorum?: Partial<QuorumConfiguration>;
  readonly topology?: TopologyName;
  /** The shards of a static store. The node takes the id that they list for its address. */
  readonly shards?: readonly ShardDescription[];
  /** Stores with damaged pages are rebuilt from their readable content. */
  readonly rebuildsStores?: boolean;
  readonly acceptsCopy?: boolean;
  readonly servesClients?: boolean;
  readonly skippedCommands?: NodeDependencies['skippedCommands'];
  readonly logger?: Logger;
  /** The values of `cluster.secret`. By default all nodes have the same one. */
  readonly secrets?: readonly string[];
  readonly trustedNetwork?: boolean;
  /** The node takes its gRPC port to be on loopback, although the other machines reach it. */
  readonly isLoopback?: boolean;
  readonly users?: NodeDependencies['users'];
  /**
   * The host at which the others reach the node, by default its machine. `ports` are for a node that moves, and default to 7001,
   * 8001 and 9001.
   */
  readonly advertise?: string;
  readonly ports?: { readonly resp: number; readonly http: number; readonly grpc: number };
}

export interface RunOptions {
  readonly bucket?: string;
  readonly consistency?: ReadConsistency;
  readonly quorum?: QuorumChoice;
  /** Requests with the same client object form a pipeline. */
  readonly client?: object;
  readonly caller?: RequestClient;
  readonly session?: RequestId;
}

/** A `default` in memory, with keys in every group. */
export const SPREAD_BUCKET: BucketSpecification = {
  name: 'default',
  replication: 'raft',
  engine: 'memory',
  ttlMs: 0,
};

export const EVENTUAL_BUCKET: BucketSpecification = {
  name: 'eventual',
  replication: 'quorum',
  engine: 'memory',
  ttlMs: 0,
  quorum: { n: 3, r: 2, w: 2 },
};

export const CLUSTER_SECRET = 'the secret of all simulated nodes';

/** The election timeout of every node. */
export const ELECTION_TIMEOUT_MS = 300;

function idIn(shards: readonly ShardDescription[] | undefined, address: string): string | undefined {
  return shards && listShardNodes(shards).find(({ http }) => http === address)?.id;
}

function listenAt(env: Env, address: string): Env {
  const network: Network = {
    listen: (_loopback, accept) => env.network.listen(address, accept),
    dial: (to, events) => env.network.dial(to, events),
  };
  return { ...env, network };
}

export interface MachineImage {
  readonly disk: DiskImage;
  readonly contents: SimulatedDiskContents;
}

export class NodeWorld {
  readonly scheduler = new Scheduler(new Trace());
  readonly fabric: SimulatedFabric;
  readonly machines: readonly SimulatedMachine[];
  readonly contents: readonly SimulatedDiskContents[];
  readonly nodes = new Map<number, Node>();
  readonly #stores = new Map<number, SimulatedDiskStore>();
  /** Why nodes have failed, by number. */
  readonly failures = new Map<number, Error>();
  commitLatencyMs = 1;
  readonly #keys: 'spread' | undefined;

  /** Nodes that name no buckets get the shipped `default`. With `keys: 'spread'` it has keys in every group instead. */
  constructor(seed: string, count: number, { keys }: { readonly keys?: 'spread' } = {}) {
    this.#keys = keys;
    const random = new SeededRandom(seed);
    this.fabric = new SimulatedFabric(this.scheduler, random.fork('network'), count);
    this.contents = Array.from({ length: count }, () => new SimulatedDiskContents());
    this.machines = Array.from(
      { length: count },
      (_, node) =>
        new SimulatedMachine({
          node,
          scheduler: this.scheduler,
          fabric: this.fabric,
          random,
          diskFaults: { syncFailureRate: 0, syncMeanMs: 0.2, slowSyncRate: 0 },
          clockSkewMs: 0,
          clockRate: 1,
        }),
    );
  }

  async start(number: number, options: StartOptions = {}): Promise<Node> {
    const { env } = this.machines[number]!.start();
    const { host, port } = splitAddress(addressOfNode(number));
    const { resp, http, grpc } = options.ports ?? { resp: 7001, http: 8001, grpc: port };
    const defaults = defaultConfiguration();
    const topology = options.shards === undefined ? (options.topology ?? 'managed') : 'static';
    const shippedBucket = DEFAULT_BUCKETS[topology] ?? defaults.buckets[0]!;
    const node = await createNode(
      {
        ...defaults,
        node: {
          ...defaults.node,
          id: options.id ?? idIn(options.shards, `${host}:${http}`) ?? `n${number + 1}`,
          dataDir: '/data',
          roles: options.roles ?? defaults.node.roles,
          zone: options.zone ?? '',
          weight: options.weight ?? 1,
          ...(options.spare === true ? { spare: true } : {}),
          ...(options.positions === undefined ? {} : { positions: options.positions }),
        },
        listen: {
          resp: `${host}:${resp}`,
          http: `${host}:${http}`,
          grpc: `${options.isLoopback === true ? '127.0.0.1' : host}:${grpc}`,
        },
        advertise: options.advertise ?? host,
        cluster: {
          ...defaults.cluster,
          name: options.clusterName ?? 'test',
          join: options.join ?? this.machines.map((machine) => machine.address),
          secrets: options.secrets ?? [CLUSTER_SECRET],
          founding: options.founding ?? defaults.cluster.founding,
          replicas: options.replicas ?? 3,
          placement: options.placement ?? defaults.cluster.placement,
          replaceAfterMs: options.replaceAfterMs ?? 0,
          ...(options.successors === undefined ? {} : { successors: options.successors }),
          raiseLevelAfterMs: options.raiseLevelAfterMs ?? defaults.cluster.raiseLevelAfterMs,
          rebalanceEveryMs: options.rebalanceEveryMs ?? 0,
          moveBytesPerSecond: options.moveBytesPerSecond ?? defaults.cluster.moveBytesPerSecond,
          electionTimeoutMs: options.electionTimeoutMs ?? ELECTION_TIMEOUT_MS,
          heartbeatIntervalMs: options.heartbeatIntervalMs ?? 30,
          topology,
          ...(options.shards === undefined ? {} : { shards: options.shards, shardsFile: 'shards.yaml' }),
        },
        storage: {
          ...defaults.storage,
          sync: options.sync ?? 'always',
          ...(options.mirrorDir === undefined ? {} : { mirrorDir: options.mirrorDir }),
          syncStrategy: options.syncStrategy ?? 'auto',
          checkpointIntervalMs: options.checkpointIntervalMs ?? 1000,
        },
        ...(options.trustedNetwork === true ? { security: { trustedNetwork: true } } : {}),
        quorum: { ...defaults.quorum, ...options.quorum },
        buckets: options.buckets ?? [this.#keys === 'spread' ? SPREAD_BUCKET : shippedBucket],
        listedBuckets: options.listedBuckets ?? [],
      },
      {
        env: options.isLoopback === true ? listenAt(env, `${host}:${grpc}`) : env,
        logger: options.logger ?? SILENT_LOGGER,
        openDiskStore: () => {
          const store = new SimulatedDiskStore(this.contents[number]!, {
            clock: env.clock,
            commitLatencyMs: () => this.commitLatencyMs,
          });
          this.#stores.set(number, store);
          return store;
        },
        removeDiskStore: () => this.contents[number]!.wipe(),
        ...(options.rebuildsStores === true
          ? {
              rebuildDiskStore: () => rebuildContents(this.contents[number]!, new Map(), env),
            }
          : {}),
        release: options.release,
        users: options.users ?? [],
        skippedCommands: options.skippedCommands,
        acceptsCopy: options.acceptsCopy === true,
        servesClients: options.servesClients === true,
        ...(options.checkEngine === undefined ? {} : { checkEngine: options.checkEngine }),
        onFailed: (error) => this.failures.set(number, error),
      },
    );
    this.nodes.set(number, node);
    return node;
  }

  async startAll(options: StartOptions = {}): Promise<Node[]> {
    const nodes: Node[] = [];
    for (const [number] of this.machines.entries()) nodes.push(await this.start(number, options));
    await this.until('all nodes are ready', () => nodes.every((node) => node.status.ready()));
    return nodes;
  }

  /** Partitions the network between the two sets of machines. */
  separate(some: readonly number[], others: readonly number[]): void {
    for (const left of some)
      for (const right of others) {
        this.fabric.block(left, right);
        this.fabric.block(right, left);
      }
  }

  crash(number: number, mode: CrashMode = 'lose'): void {
    this.#stores.get(number)?.crash();
    this.nodes.delete(number);
    this.machines[number]!.kill(mode);
  }

  getFileCache(number: number): SimulatedDiskStore['fileCache'] {
    return this.#stores.get(number)!.fileCache;
  }

  /** The process has ended by itself; its machine goes on. */
  ended(number: number): void {
    this.crash(number, 'keep');
  }

  /** All that a machine has on its disk. */
  image(number: number): MachineImage {
    return { disk: this.machines[number]!.disk.image(), contents: this.contents[number]!.copy() };
  }

  /** Puts an image on a machine whose node does not run: as copied files, or as a snapshot of the volume. */
  putBack(number: number, { disk, contents }: MachineImage, copied = true): void {
    this.machines[number]!.disk.putBack(disk, { copied });
    this.contents[number]!.putBack(contents);
  }

  /** Advances virtual time until the condition holds. */
  async until(what: string, condition: () => boolean, withinMs = 60_000): Promise<void> {
    const deadlineMs = this.scheduler.nowMs + withinMs;
    let idle = 0;
    while (!condition()) {
      idle = this.scheduler.step() ? 0 : idle + 1;
      if (this.scheduler.nowMs > deadlineMs || idle > 100)
        throw new Error(`it did not come to pass within ${withinMs} ms that ${what}`);
      // Lets the nodes' promise callbacks run between events, before time advances.
      for (let turn = 0; turn < 8; turn++) await Promise.resolve();
    }
  }

  async settled<T>(promise: Promise<T>): Promise<T> {
    let over = false;
    const noted = promise.finally(() => {
      over = true;
    });
    noted.catch(() => {});
    await this.until('it has ended', () => over);
    return noted;
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.scheduler.nowMs + ms;
    this.scheduler.schedule(ms, undefined, () => {});
    await this.until('time passes', () => this.scheduler.nowMs >= untilMs, ms + 1000);
  }

  /** Submits a command to a node. The returned list receives the reply. */
  submit(node: Node, words: readonly Word[], options: RunOptions = {}): readonly Reply[] {
    const replies: Reply[] = [];
    const bucket = node.data.bucketByName(options.bucket ?? 'default');
    if (bucket === undefined) throw new Error('there is no such bucket');
    node.data.submit({
      definition: command(String(words[0])),
      bucket,
      args: words.slice(1).map(bytes),
      completion: { complete: (reply) => replies.push(reply) },
      consistency: options.consistency ?? 'linearizable',
      ordered: options.client !== undefined,
      client: options.client,
      caller: options.caller,
      session: options.session,
      quorum: options.quorum,
    });
    return replies;
  }

  /** Runs a command at a node and returns its reply. */
  async run(node: Node, words: readonly Word[], options: RunOptions = {}): Promise<unknown> {
    const replies = this.submit(node, words, options);
    await this.until(`${words.join(' ')} is answered`, () => replies.length > 0);
    return plain(replies[0]!);
  }
}
