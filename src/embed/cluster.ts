/**
 * A whole cluster in one process, for development, tests and small machines; production runs a node on each machine.
 *
 * Invariant: a start that fails leaves nothing behind: no thread, no temporary directory.
 */

import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { REDIS_DATABASES } from '../base/databases.js';
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Logger } from '../base/logger.js';
import { findNearestWord } from '../base/suggestion.js';
import { checkBucketName } from '../client/bucket/arguments.js';
import type { Bucket, Bytes, CallOptions } from '../client/bucket/bucket.js';
import { BucketHandle } from '../client/bucket/bucket-handle.js';
import { Computations } from '../client/bucket/computations.js';
import type { BucketOptions } from '../client/bucket/create-bucket.js';
import { ClientChannels } from '../client/channels/channels.js';
import type { SubscribeOptions, Subscription } from '../client/channels/subscription.js';
import { NearCaches } from '../client/near-cache/near-caches.js';
import type { HandleOptions } from '../client/near-cache/options.js';
import type { Store } from '../client/store.js';
import { SYSTEM_CLOCK } from '../client/timers.js';
import { callOutside } from '../client/transactions/outer-calls.js';
import type { NodeConfiguration } from '../config/types.js';
import { EmbeddedChannelConnector } from './channel-connector.js';
import {
  type ClusterLayout,
  hasFormed,
  lockLayout,
  newClusterName,
  nodeDirectory,
  readLayout,
  writeLayout,
} from './cluster-files/cluster-layout.js';
import {
  lacksPeerCredentials,
  makeSecretFile,
  newSecret,
  readSecretFile,
  SECRET_FILE,
  withSecrets,
} from './cluster-files/secret-file.js';
import { checkStoreDirectory, holdsStore, holdsWholeStore } from './directory-path.js';
import { type EmbeddedNode, WorkerNode } from './embedded-node.js';
import { addressesFrom, freeAddresses, START_ATTEMPTS } from './ports.js';
import { type StartNodeOptions, toNodeConfiguration } from './start.js';
import { startNodeWorker } from './start-worker.js';
import { TemporaryDirectory } from './temporary-directory.js';
import { type CallSender, WorkerTransport } from './worker-transport.js';

const MAX_NODES = 32;
const DEFAULT_NODES = 3;
const READY_TIMEOUT_MS = 60_000;

export interface StartClusterOptions {
  /** Default: the number in `dir`, otherwise 3. */
  readonly nodes?: number;
  /**
   * Keeps the data, in a directory for each node; the next start with it finds all data again, at the same addresses. Default: a
   * temporary directory that is removed when the cluster stops, or with the process.
   */
  readonly dir?: string;
  /** Ports of node i (from 0): RESP at basePort + i, HTTP at basePort + 1000 + i, gRPC at basePort + 2000 + i. Default: free ports. */
  readonly basePort?: number;
  /**
   * `redis`: databases 0 to 15 as in Redis, which are the buckets `default` and `db1` to `db15`, instead of the built-in buckets.
   * Default: as the cluster in `dir` was made.
   */
  readonly preset?: 'redis';
  /**
   * Buckets to create if they are missing, in addition to the built-in ones such as `default`, `raft` and `quorum`. An entry
   * with the name of a built-in bucket replaces it.
   */
  readonly buckets?: readonly BucketOptions[];
  /**
   * For all nodes, as in `startNode`. With TLS the one certificate names each node: `n1`, `n2` and so on. Calls through the
   * cluster's own handles need no login.
   */
  readonly security?: StartNodeOptions['security'];
  /** How long the cluster may take until it answers requests, in milliseconds. Default: 60000. */
  readonly readyTimeoutMs?: number;
  /** `level` is the lowest level of the lines that reach `logger`. */
  readonly log?: StartNodeOptions['log'];
  /** Gets the log lines of all nodes. Default: they are dropped. */
  readonly logger?: Logger;
}

/** Several nodes in one process, as `startCluster` returns them. */
export interface EmbeddedCluster extends Store {
  readonly nodes: readonly EmbeddedNode[];
  /** The address of the first running node, for Redis clients. */
  readonly url: string | undefined;
  /** A handle on a bucket, through the first running node. Throws WRONG_ARGUMENTS for an invalid name or options. */
  bucket(name?: string, options?: HandleOptions): Bucket;
  /** Stops all nodes and removes a temporary directory. */
  close(): Promise<void>;
}

class WorkerCluster implements EmbeddedCluster {
  readonly nodes: readonly WorkerNode[];
  readonly #temporary: TemporaryDirectory | undefined;
  readonly #computations = new Computations();
  readonly #nearCaches = new NearCaches();
  readonly #channels: ClientChannels;
  readonly #closing = new AbortController();

  constructor(
    nodes: readonly WorkerNode[],
    temporary: TemporaryDirectory | undefined,
    security: NodeConfiguration['security'],
  ) {
    this.nodes = nodes;
    this.#temporary = temporary;
    this.#channels = new ClientChannels(
      new EmbeddedChannelConnector(nodes, security),
      LIMITS.requestTimeoutMs,
    );
  }

  get url(): string | undefined {
    return this.nodes.find(({ running }) => running)?.url;
  }

  bucket(name = 'default', options?: HandleOptions): Bucket {
    const caller: CallSender = (...call) => {
      const node = this.nodes.find(({ running }) => running);
      if (node === undefined) return Promise.reject(this.#explainNoNode());
      return node.call(...call);
    };
    const bucket = new BucketHandle(
      new WorkerTransport(checkBucketName(name), caller, SYSTEM_CLOCK, this.#closing.signal),
      this.#computations,
    );
    return this.#nearCaches.getHandle(bucket, options);
  }

  async createBucket(policy: BucketOptions, options?: CallOptions): Promise<Bucket> {
    const node = this.nodes.find(({ running }) => running);
    if (node === undefined) throw this.#explainNoNode();
    await node.createBucket(policy, options);
    return this.bucket(policy.name);
  }

  #explainNoNode(): QuoinError {
    return this.nodes[0]?.loss ?? new QuoinError('CLOSED', 'no node of the cluster runs');
  }

  outside<Result>(work: () => Result): Result {
    return callOutside(work);
  }

  publish(channel: string, message: Bytes, options?: CallOptions): Promise<number> {
    return this.#channels.publish(channel, message, options);
  }

  subscribe(channel: string, options?: SubscribeOptions): Subscription {
    return this.#channels.subscribe(channel, options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#channels.close();
    await Promise.all(this.nodes.map((node) => node.close()));
    await this.#temporary?.remove();
  }
}

/**
 * Starts a cluster on loopback. Resolves when it answers requests. Rejects with `QuoinError`: CONFIG_INVALID, ADDRESS_IN_USE
 * (when `basePort` or `dir` requires addresses that are in use), DIRECTORY_IN_USE, TIMEOUT, ...
 */
export async function startCluster(given: StartClusterOptions = {}): Promise<EmbeddedCluster> {
  checkNames(given);
  const options =
    typeof given.dir === 'string' && given.dir !== '' ? { ...given, dir: resolve(given.dir) } : given;
  checkPreset(options.preset);
  const { dir, basePort, preset } = options;
  if (typeof given.dir === 'string' && given.dir !== '') checkDirectory(given.dir);
  const stored = dir === undefined ? undefined : readLayout(dir);
  if (dir !== undefined && stored !== undefined && hasFormed(dir, stored.nodes.length)) {
    checkAgainst(stored, options);
    return await startOnce(options, stored).catch((error: unknown) => {
      throw addressesTaken(error, `the cluster in ${dir} was made at its addresses and needs them again`);
    });
  }
  const count = checkedCount(options.nodes ?? DEFAULT_NODES);
  const name = stored?.name ?? newClusterName();
  for (let attempt = 1; ; attempt++) {
    const nodes = basePort === undefined ? await freeAddresses(count) : addressesFrom(basePort, count);
    try {
      return await startOnce(options, { name, nodes, ...(preset === undefined ? {} : { preset }) });
    } catch (error) {
      if (basePort !== undefined) throw addressesTaken(error, 'choose another basePort');
      const taken = error instanceof QuoinError && error.code === 'ADDRESS_IN_USE';
      if (!taken || attempt === START_ATTEMPTS) throw error;
    }
  }
}

/** The names of all options, for detecting misspelled ones in plain JavaScript. */
const OPTION_NAMES: Readonly<Record<keyof StartClusterOptions, true>> = {
  nodes: true,
  dir: true,
  basePort: true,
  preset: true,
  buckets: true,
  security: true,
  readyTimeoutMs: true,
  log: true,
  logger: true,
};

function checkNames(options: StartClusterOptions): void {
  const known = Object.keys(OPTION_NAMES);
  for (const name of Object.keys(options)) {
    if (known.includes(name)) continue;
    const near = name === 'dataDir' ? 'dir' : findNearestWord(name, known);
    const hint = near === undefined ? `known are ${known.join(', ')}` : `did you mean ${near}?`;
    throw new QuoinError('CONFIG_INVALID', `startCluster: ${name}: unknown option; ${hint}`);
  }
}

function checkDirectory(dir: string): void {
  const first = nodeDirectory(dir, 0);
  if (holdsWholeStore(dir) && !holdsStore(first))
    throw new QuoinError('FOREIGN_DIRECTORY', `${resolve(dir)} holds the store of a single node`, {
      remedy: 'Open it with new Quoin or startNode, or give startCluster another dir.',
    });
  checkStoreDirectory(first);
}

function checkPreset(preset: unknown): void {
  if (preset !== undefined && preset !== 'redis')
    throw new QuoinError('CONFIG_INVALID', "startCluster: preset: must be 'redis', or left out");
}

function checkedCount(count: number): number {
  if (Number.isInteger(count) && count >= 1 && count <= MAX_NODES) return count;
  throw new QuoinError('CONFIG_INVALID', `startCluster: nodes must be a whole number from 1 to ${MAX_NODES}`);
}

/** A cluster that has formed keeps its nodes and their addresses, by which they know each other. */
function checkAgainst(stored: ClusterLayout, { dir, nodes, basePort, preset }: StartClusterOptions): void {
  if (preset !== undefined && preset !== stored.preset)
    throw new QuoinError(
      'CONFIG_INVALID',
      `startCluster: preset: the cluster in ${dir} was made without the preset ${preset}; use another dir`,
    );
  const count = stored.nodes.length;
  if (nodes !== undefined && nodes !== count)
    throw new QuoinError(
      'CONFIG_INVALID',
      `startCluster: nodes: ${dir} holds a cluster of ${count} nodes, not ${nodes}`,
    );
  const first = stored.nodes[0]?.resp;
  if (basePort !== undefined && addressesFrom(basePort, count)[0]?.resp !== first)
    throw new QuoinError(
      'CONFIG_INVALID',
      `startCluster: basePort: the cluster in ${dir} was made at ${first}; leave basePort out`,
    );
}

function addressesTaken(error: unknown, remedy: string): unknown {
  if (!(error instanceof QuoinError) || error.code !== 'ADDRESS_IN_USE') return error;
  return new QuoinError('ADDRESS_IN_USE', `${error.message}; ${remedy}`, { cause: error });
}

/** A cluster with a directory keeps its secret there, so that further nodes can be given it. */
function withClusterSecret(members: NodeConfiguration[], dir: string | undefined): NodeConfiguration[] {
  if (!members.every(lacksPeerCredentials)) return members;
  if (dir !== undefined) makeSecretFile(join(dir, SECRET_FILE));
  const secrets = dir === undefined ? [newSecret()] : readSecretFile(join(dir, SECRET_FILE));
  return members.map((member) => withSecrets(member, secrets));
}

async function startOnce(options: StartClusterOptions, layout: ClusterLayout): Promise<EmbeddedCluster> {
  const { dir, logger, readyTimeoutMs = READY_TIMEOUT_MS } = options;
  const members = layout.nodes.map(({ grpc }) => grpc);
  // Checked before any file is created.
  const configurations = (directory: string) =>
    Promise.all(
      layout.nodes.map((listen, index) =>
        toNodeConfiguration(
          {
            node: { id: `n${index + 1}`, dataDir: nodeDirectory(directory, index) },
            listen,
            cluster: {
              name: layout.name,
              join: members,
              ...(layout.preset === 'redis' ? { databases: REDIS_DATABASES } : {}),
            },
            ...(options.buckets === undefined ? {} : { buckets: options.buckets }),
            ...(options.security === undefined ? {} : { security: options.security }),
            ...(options.log === undefined ? {} : { log: options.log }),
          },
          'startCluster',
        ),
      ),
    );
  const [first] = await configurations(dir ?? tmpdir());
  const temporary = dir === undefined ? new TemporaryDirectory('quoin-') : undefined;
  const directory = dir ?? temporary?.path ?? '';
  const lock = dir === undefined ? undefined : await lockLayout(dir);
  const nodes: WorkerNode[] = [];
  const cluster = new WorkerCluster(nodes, temporary, first?.security);
  try {
    // Written before the cluster can form: a formed cluster cannot be used without it.
    if (dir !== undefined) await writeLayout(dir, layout);
    const members = withClusterSecret(await configurations(directory), dir);
    for (const configuration of members)
      nodes.push(
        new WorkerNode(configuration, {
          logger,
          startThread: (start) => startNodeWorker(start, members.length),
        }),
      );
    await Promise.all(nodes.map((node) => node.ready(readyTimeoutMs)));
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  } finally {
    lock?.release();
  }
}
