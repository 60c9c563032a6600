/**
 * A local Quoin cluster in separate processes, run by `quoin up` on free ports with a temporary directory. Its nodes can be
 * killed, paused and found by process id.
 */

import { QUOIN } from './checkout.js';
import { freeBasePort, quoinPortOffsets } from './ports.js';
import { type RunningProcess, startProcess } from './processes.js';
import type { SlotRange } from './redis-cli.js';
import { clusterSlots, infoField, respondsToPing } from './redis-cli.js';
import { waitFor } from './wait.js';

/** Options of `quoin up`: the keys of the bucket `default` are in all groups, and not together in one. */
export const SPREAD_KEYS = ['--set', 'buckets[0].keys=spread'];

const GONE_TIMEOUT_MS = 10_000;
const CHANGE_TIMEOUT_MS = 30_000;

/** A node as `quoin up --json` describes it. */
export interface ClusterNode {
  readonly id: string;
  readonly pid: number;
  /** `host:port` of each server. */
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
  readonly dir: string;
}

export interface ClusterOptions {
  readonly nodes?: number;
  /** Keep the data in this directory instead of a temporary one. */
  readonly directory?: string;
  /** More arguments for `quoin up`, such as `--restart`. */
  readonly args?: readonly string[];
  /** The Node.js that runs it. Default: this one. */
  readonly program?: string;
  /** The script of the command `quoin`, for a cluster of another build. */
  readonly script?: string;
  /** Use these ports instead of free ones. */
  readonly basePort?: number;
  /** Further variables for the nodes. */
  readonly environment?: Readonly<Record<string, string>>;
  readonly readyTimeoutMs?: number;
}

export const parsePort = (hostAndPort: string): number =>
  Number(hostAndPort.slice(hostAndPort.lastIndexOf(':') + 1));

function parseReadyLine(line: string): ClusterNode[] {
  const { nodes } = JSON.parse(line) as { readonly nodes: readonly ClusterNode[] };
  return [...nodes];
}

export class QuoinCluster {
  readonly nodes: readonly ClusterNode[];
  readonly basePort: number;
  readonly #supervisor: RunningProcess;
  /** The values of `--set`, which the nodes' configuration files lack. */
  readonly #settings: readonly string[];
  /** Nodes that this process has restarted. */
  readonly #revived = new Map<string, RunningProcess>();

  protected constructor(
    supervisor: RunningProcess,
    basePort: number,
    nodes: readonly ClusterNode[],
    settings: readonly string[],
  ) {
    this.#settings = settings;
    this.#supervisor = supervisor;
    this.basePort = basePort;
    this.nodes = nodes;
  }

  /** Resolves when every node serves. */
  static async start(options: ClusterOptions = {}): Promise<QuoinCluster> {
    const count = options.nodes ?? 3;
    const basePort = options.basePort ?? (await freeBasePort(quoinPortOffsets(count)));
    const supervisor = await startProcess(
      options.program ?? process.execPath,
      [
        options.script ?? QUOIN,
        'up',
        '--json',
        ...['--nodes', String(count), '--base-port', String(basePort)],
        ...(options.directory === undefined ? ['--ephemeral'] : ['--dir', options.directory]),
        ...(options.args ?? []),
      ],
      { environment: options.environment ?? {} },
    );
    try {
      const line = await supervisor.line(
        (text) => text.startsWith('{"ready":true'),
        options.readyTimeoutMs ?? 240_000,
      );
      const settings = (options.args ?? []).filter((argument) => /^\w\S*=/.test(argument));
      return new QuoinCluster(supervisor, basePort, parseReadyLine(line), settings);
    } catch (error) {
      await supervisor.stop();
      throw error;
    }
  }

  /** Output of the supervising process, for error messages. */
  output(): string {
    return this.#supervisor.output();
  }

  node(id: string): ClusterNode {
    const found = this.nodes.find((node) => node.id === id);
    if (found === undefined) throw new Error(`no node ${id} in this cluster`);
    return found;
  }

  respPorts(): number[] {
    return this.nodes.map((node) => parsePort(node.resp));
  }

  /** Returns the process of a node, which is another one after `revive`. */
  findPid(id: string): number {
    return (this.#revived.get(id) ?? this.node(id)).pid;
  }

  /** Sends a signal to the original process of a node (SIGKILL, SIGSTOP, SIGCONT, ...). */
  signal(id: string, signal: NodeJS.Signals): void {
    process.kill(this.node(id).pid, signal);
  }

  /** Kills a node with SIGKILL. Resolves when its process has ended. Without `--restart` it stays down until `revive`. */
  async kill(node: ClusterNode): Promise<void> {
    const revived = this.#revived.get(node.id);
    if (revived !== undefined) {
      this.#revived.delete(node.id);
      await revived.stop('SIGKILL');
      return;
    }
    process.kill(node.pid, 'SIGKILL');
    await waitFor(`node ${node.id} is gone`, GONE_TIMEOUT_MS, () => {
      try {
        process.kill(node.pid, 0);
        return undefined;
      } catch {
        return true;
      }
    });
  }

  /** Restarts a killed node with its data. Resolves when its process is running, which may be before it serves. */
  async revive(
    node: ClusterNode,
    flags: readonly string[] = [],
    environment: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    // `quoin up` keeps a node's configuration beside its directory.
    const args = ['--config', `${node.dir}.yaml`, ...this.#settings.flatMap((setting) => ['--set', setting])];
    const revived = await startProcess(process.execPath, [...flags, QUOIN, 'start', ...args], {
      environment,
    });
    this.#revived.set(node.id, revived);
  }

  /** Changes options of a bucket. Resolves when every node uses them. */
  async changeBucket(name: string, changes: Readonly<Record<string, unknown>>): Promise<void> {
    const response = await fetch(`http://${this.nodes[0]!.http}/v1/buckets/${name}`, {
      method: 'PATCH',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(changes),
    });
    if (!response.ok) throw new Error(`bucket ${name} could not be changed: ${await response.text()}`);
    await waitFor(`every node knows the changed bucket ${name}`, CHANGE_TIMEOUT_MS, async () => {
      for (const { http } of this.nodes) {
        const shown = (await (await fetch(`http://${http}/v1/buckets/${name}`)).json()) as Readonly<
          Record<string, unknown>
        >;
        if (Object.entries(changes).some(([option, value]) => shown[option] !== value)) return undefined;
      }
      return true;
    });
  }

  /** Returns the slot ranges and their leaders as reported by one node, or by the first one that answers if none is named. */
  async slots(viaId?: string): Promise<SlotRange[]> {
    let lastError: unknown;
    for (const node of viaId === undefined ? this.nodes : [this.node(viaId)]) {
      try {
        return await clusterSlots(parsePort(node.resp));
      } catch (error) {
        lastError = error;
      }
    }
    throw new Error('no node answers CLUSTER SLOTS', { cause: lastError });
  }

  /** Returns the node that leads a slot, as reported by another node; undefined while there is none. */
  async leaderOfSlot(slot: number, viaId?: string): Promise<ClusterNode | undefined> {
    const range = (await this.slots(viaId)).find(({ first, last }) => first <= slot && slot <= last);
    return range && this.nodes.find((node) => parsePort(node.resp) === parsePort(range.leader));
  }

  /** Returns the Redis port of the leader of `default`, if its keys live together: all slots then name that leader. */
  async findLeaderPort(): Promise<number> {
    const leader = await waitFor('a leader of the bucket default', CHANGE_TIMEOUT_MS, () =>
      this.leaderOfSlot(0),
    );
    return parsePort(leader.resp);
  }

  /** Returns the process that serves a node's port at present, which differs from the first one after a restart. */
  async fetchPid(node: ClusterNode): Promise<number> {
    const pid = Number(await infoField(parsePort(node.resp), 'server', 'process_id'));
    if (!Number.isSafeInteger(pid) || pid <= 1)
      throw new Error(`node ${node.id} does not tell its process_id`);
    return pid;
  }

  /** Resolves when every node answers and reports leaders for all slots. */
  async waitUntilHealthy(timeoutMs = 60_000): Promise<void> {
    await waitFor('every node answers and knows a leader for each slot', timeoutMs, async () => {
      for (const node of this.nodes) {
        if (!(await respondsToPing(parsePort(node.resp)))) return undefined;
        const covered = (await this.slots(node.id)).reduce(
          (sum, { first, last }) => sum + last - first + 1,
          0,
        );
        if (covered !== 16384) return undefined;
        // A known leader is not enough: a write through each node must succeed too.
        const response = await fetch(`http://${node.http}/readyz`, { signal: AbortSignal.timeout(5000) });
        if (response.status !== 200) return undefined;
      }
      return true;
    });
  }

  /** Stops all nodes and removes temporary data. Paused nodes are continued first, because they could not react otherwise. */
  async stop(): Promise<void> {
    for (const node of this.nodes) {
      try {
        process.kill(node.pid, 'SIGCONT');
      } catch {
        // The process may have been killed by the benchmark before.
      }
    }
    await Promise.all([...this.#revived.values()].map((revived) => revived.stop()));
    await this.#supervisor.stop();
  }
}
