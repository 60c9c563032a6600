/** The cluster of the lifecycle as real processes, which the real commands of `quoin` operate. */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { stringify } from 'yaml';
import { Commands } from '../../src/cli/clients/resp-commands.js';
import { ANONYMOUS_LOGIN } from '../../src/client/transport/login.js';
import { QUOIN } from '../support/checkout.js';
import { runProcess } from '../support/processes.js';
import { waitUntilServing } from '../support/single-node.js';
import {
  ADDED_NODE_ID,
  type DataLocation,
  FIRST_NODE_IDS,
  type LifecycleCluster,
  type LifecycleCommand,
  pollCluster,
  STEP_TIMEOUT_MS,
} from './cluster.js';
import { ProbedNode } from './probed-node.js';

const HOST = '127.0.0.1';
const ALL_IDS = [...FIRST_NODE_IDS, ADDED_NODE_ID];
const PORT_OFFSETS = { resp: 0, http: 1000, grpc: 2000 };
/** The default of the command line. */
const CALL_TIMEOUT_MS = 15_000;

interface ClusterJson {
  readonly ready: boolean;
  readonly moves: readonly unknown[];
  readonly buckets: readonly { readonly slot: number }[];
  readonly groups: readonly {
    readonly id: number;
    readonly members: readonly string[];
    readonly departing: readonly string[];
    readonly slots: readonly { readonly from: number; readonly to: number }[];
    readonly local: { readonly digest?: string } | null;
  }[];
}

interface ProcessClusterOptions {
  readonly directory: string;
  readonly backupPath: string;
  readonly basePort: number;
  readonly electionTimeout: string;
}

export class ProcessCluster implements LifecycleCluster {
  readonly #options: ProcessClusterOptions;
  #commands: Commands;
  readonly nodes = new Map<string, ProbedNode>();
  longestStallMs = 0;
  /** How long the nodes took to start, as text. */
  readonly starts: string[] = [];

  constructor(options: ProcessClusterOptions) {
    this.#options = options;
    this.#commands = this.#connect();
  }

  #connect(): Commands {
    const { basePort } = this.#options;
    const toSeed = (index: number) => ({ host: HOST, port: basePort + index, ...ANONYMOUS_LOGIN });
    return new Commands({
      seeds: [toSeed(0), toSeed(1), toSeed(2)],
      clusterId: undefined,
      timeoutMs: CALL_TIMEOUT_MS,
    });
  }

  get ids(): string[] {
    return [...this.nodes.keys()].sort();
  }

  getDirectory(id: string): string {
    return join(this.#options.directory, id);
  }

  #getAddress(id: string, server: keyof typeof PORT_OFFSETS): string {
    return `${HOST}:${this.#options.basePort + PORT_OFFSETS[server] + ALL_IDS.indexOf(id)}`;
  }

  async #describe(id: string, query = ''): Promise<ClusterJson> {
    return (await (
      await fetch(`http://${this.#getAddress(id, 'http')}/v1/cluster${query}`)
    ).json()) as ClusterJson;
  }

  async #runQuoin(...args: string[]): Promise<void> {
    const urls = this.ids.map((id) => `redis://${this.#getAddress(id, 'resp')}`);
    await runProcess(process.execPath, [QUOIN, ...args, '--url', urls.join()], {
      timeoutMs: STEP_TIMEOUT_MS,
    });
  }

  nowMs(): number {
    return performance.now();
  }

  sleep(ms: number): Promise<void> {
    return delay(ms);
  }

  read(...argv: LifecycleCommand): Promise<unknown> {
    return this.#commands.read(...argv);
  }

  write(commands: readonly LifecycleCommand[]): Promise<void> {
    return this.#commands.writeIdempotent(commands);
  }

  async recreate(): Promise<void> {
    await Promise.all(ALL_IDS.map((id) => this.wipe(id)));
    // A client stays with the cluster that it has met first.
    this.#commands.close();
    this.#commands = this.#connect();
    await Promise.all(FIRST_NODE_IDS.map((id) => this.start(id)));
  }

  /** Starts the nodes whose data an earlier run has left. */
  async resume(): Promise<void> {
    const ids = ALL_IDS.filter((id) => existsSync(this.getDirectory(id)));
    if (ids.length === 0) throw new Error(`${this.#options.directory} has no nodes to continue with`);
    await Promise.all(ids.map((id) => this.start(id)));
  }

  async start(id: string): Promise<void> {
    if (this.nodes.has(id)) return;
    const { basePort, electionTimeout } = this.#options;
    const dataDir = this.getDirectory(id);
    const listen = {
      resp: this.#getAddress(id, 'resp'),
      http: this.#getAddress(id, 'http'),
      grpc: this.#getAddress(id, 'grpc'),
    };
    const cluster = { join: FIRST_NODE_IDS.map((peer) => this.#getAddress(peer, 'grpc')), electionTimeout };
    writeFileSync(`${dataDir}.yaml`, stringify({ node: { id, dataDir }, listen, cluster }));
    const startMs = this.nowMs();
    const formatElapsed = (): string => `${((this.nowMs() - startMs) / 1000).toFixed(1)} s`;
    const node = new ProbedNode(`${dataDir}.yaml`, `${dataDir}.log`, (stallMs) => {
      this.longestStallMs = Math.max(this.longestStallMs, stallMs);
    });
    this.nodes.set(id, node);
    await waitUntilServing(basePort + ALL_IDS.indexOf(id));
    const serving = formatElapsed();
    await pollCluster(this, `${id} is ready`, () =>
      this.#describe(id).then(
        ({ ready }) => ready,
        () => false,
      ),
    );
    this.starts.push(`${id} serves after ${serving}, and is ready after ${formatElapsed()}`);
  }

  async stop(id: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const node = this.nodes.get(id);
    this.nodes.delete(id);
    await node?.stop(signal);
  }

  async wipe(id: string): Promise<void> {
    await this.stop(id, 'SIGKILL');
    rmSync(this.getDirectory(id), { recursive: true, force: true });
  }

  async isSettled(): Promise<boolean> {
    for (const id of this.ids) {
      const { ready, moves, groups } = await this.#describe(id);
      const owners = groups.filter(({ slots, departing }) => slots.length > 0 && departing.length === 0);
      if (!ready || moves.length > 0 || owners.length !== this.nodes.size) return false;
    }
    return true;
  }

  async checkpoint(dropsLog: boolean): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.checkpoint(dropsLog)));
  }

  async locate(): Promise<DataLocation> {
    const { buckets, groups } = await this.#describe(this.ids[0]!);
    const { slot } = buckets[0]!;
    const { id, members } = groups.find(({ slots }) =>
      slots.some(({ from, to }) => from <= slot && slot <= to),
    )!;
    return { slot, group: id, members };
  }

  async readDigest(id: string, location: DataLocation): Promise<unknown> {
    const { groups } = await this.#describe(id, '?digests=yes');
    return groups.find((group) => group.id === location.group)!.local!.digest;
  }

  migrate(slot: number, group: number): Promise<void> {
    return this.#runQuoin('cluster', 'slots', String(slot), '--to', String(group));
  }

  backUp(): Promise<void> {
    return this.#runQuoin('backup', this.#options.backupPath);
  }

  restore(): Promise<void> {
    return this.#runQuoin('restore', this.#options.backupPath);
  }

  compact(): Promise<void> {
    return this.#runQuoin('compact');
  }

  async close(): Promise<void> {
    this.#commands.close();
    await Promise.all(this.ids.map((id) => this.stop(id)));
  }
}
