/**
 * The work of `quoin supervisor` on its machine: it runs nodes, restarts those that crash, and runs load. Everything ends with
 * this process. The data of the nodes stays in its directory, and a node that is started again with the same id continues with
 * it.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { asError, QuoinError } from '../../base/errors.js';
import { checkConfiguration } from '../../config/index.js';
import { makeOwnedDirectory, writeOwnedFile } from '../../env/real/permissions.js';
import type { NodeLayout } from '../up/layout.js';
import { describeDeath, NodeProcess } from '../up/node-process.js';
import { NodeProcessPool } from '../up/node-process-pool.js';
import { LoadProcess, type LoadReport } from './load-process.js';
import { ServedCommands } from './served-commands.js';

/** Limit of load processes on one machine. */
const MAX_LOADS = 64;

interface SupervisedNode {
  readonly layout: NodeLayout;
  readonly variables: Readonly<Record<string, string>>;
  readonly served: ServedCommands;
  restarts: number;
}

export class Supervisor {
  readonly #directory: string;
  readonly #print: (line: string) => void;
  readonly #nodes = new Map<string, SupervisedNode>();
  readonly #processes: NodeProcessPool<NodeLayout, NodeProcess>;
  readonly #loads = new Map<string, LoadProcess>();

  /** `directory` is for the nodes' data. `print` prints a line for users. */
  constructor(directory: string, print: (line: string) => void) {
    this.#directory = directory;
    this.#print = print;
    this.#processes = new NodeProcessPool(
      (node) => new NodeProcess(node, [], 1, this.#nodes.get(node.id)?.variables),
      (child, backoffMs) => this.#onDeath(child, backoffMs),
    );
  }

  /** Starts a node with a new configuration, or a known node by its id. */
  start({ configuration, id }: { readonly configuration: string; readonly id: string }) {
    const node = configuration === '' ? this.#getNode(id) : this.#layOut(configuration);
    this.#checkEnded(node.layout.id);
    this.#nodes.set(node.layout.id, node);
    this.#processes.start(node.layout);
    this.#print(`node ${node.layout.id} started, log ${node.layout.logPath}`);
    return { node: this.#describe(node) };
  }

  async stop({ id, removeData }: { readonly id: string; readonly removeData: boolean }): Promise<object> {
    const node = this.#getNode(id);
    await node.served.poll();
    await this.#processes.stop(id);
    node.served.processEnded();
    this.#print(`node ${id} stopped`);
    if (!removeData) return {};
    this.#processes.forget(id);
    this.#nodes.delete(id);
    rmSync(this.#getNodeDirectory(id), { recursive: true, force: true });
    return {};
  }

  async kill({ id }: { readonly id: string }): Promise<object> {
    const node = this.#getNode(id);
    await node.served.poll();
    await this.#processes.kill(id);
    node.served.processEnded();
    this.#print(`node ${id} killed`);
    return {};
  }

  async list() {
    await this.#pollAll();
    return { nodes: [...this.#nodes.values()].map((node) => this.#describe(node)) };
  }

  startLoad({
    id,
    options,
    password,
  }: {
    readonly id: string;
    readonly options: readonly string[];
    readonly password: string;
  }): object {
    if (id === '') throw new QuoinError('WRONG_ARGUMENTS', 'a load needs an id');
    if (this.#loads.has(id))
      throw new QuoinError('WRONG_ARGUMENTS', `there is a load '${id}' already`, {
        remedy: 'End it with StopLoad, or choose another id.',
      });
    if (this.#loads.size >= MAX_LOADS)
      throw new QuoinError('OVERLOADED', `${MAX_LOADS} loads run on this machine already`);
    this.#loads.set(id, new LoadProcess(id, options, password));
    this.#print(`load ${id} started`);
    return {};
  }

  async stopLoad({ id }: { readonly id: string }): Promise<LoadReport> {
    const load = this.#loads.get(id);
    if (load === undefined) throw new QuoinError('NOT_FOUND', `there is no load '${id}'`);
    const report = await load.stop();
    this.#loads.delete(id);
    this.#print(`load ${id} stopped`);
    return report;
  }

  async report() {
    await this.#pollAll();
    const served = [...this.#nodes.values()].reduce((sum, node) => sum + node.served.count, 0);
    return { served, loads: [...this.#loads.values()].map((load) => load.report()) };
  }

  /** Ends all loads and stops all nodes. */
  async close(): Promise<void> {
    await Promise.all([...this.#loads.values()].map((load) => load.stop()));
    await this.#processes.stopAll();
  }

  killAll(): void {
    this.#processes.killAll();
  }

  async #pollAll(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map(({ served }) => served.poll()));
  }

  #getNodeDirectory(id: string): string {
    return join(this.#directory, id);
  }

  #isRunning(id: string): boolean {
    const child = this.#processes.get(id);
    return child !== undefined && child.exit === undefined;
  }

  #checkEnded(id: string): void {
    if (!this.#isRunning(id)) return;
    const remedy = 'Stop it first, or choose another id.';
    throw new QuoinError('NODE_EXISTS', `node ${id} runs here already`, { remedy });
  }

  #getNode(id: string): SupervisedNode {
    const node = this.#nodes.get(id);
    if (node === undefined) throw new QuoinError('NOT_FOUND', `no node '${id}' was started here`);
    return node;
  }

  /**
   * Writes the configuration to a file, with a data directory on this machine. Throws CONFIG_INVALID, and NODE_EXISTS for a
   * running node.
   */
  #layOut(text: string): SupervisedNode {
    let document: unknown;
    try {
      document = parse(text);
    } catch (cause) {
      throw new QuoinError('CONFIG_INVALID', asError(cause).message, { cause });
    }
    const { node, listen, cluster, security } = checkConfiguration(document, 'configuration');
    const { id, roles } = node;
    this.#checkEnded(id);
    const directory = this.#getNodeDirectory(id);
    const dir = join(directory, 'data');
    const configurationPath = join(directory, 'quoin.yaml');
    const typed = document as { readonly node?: object };
    makeOwnedDirectory(directory, 0o700);
    writeOwnedFile(configurationPath, stringify({ ...typed, node: { ...typed.node, dataDir: dir } }), {
      mode: 0o600,
    });
    const { resp, http, grpc } = listen;
    const paths = { dir, configurationPath, logPath: join(directory, 'node.log') };
    const layout = { id, roles, spare: node.spare === true, resp, http, grpc, ...paths };
    const { name: username = '', password = '' } =
      security?.users?.find((user) => user.password !== undefined) ?? {};
    // A variable of this machine would override the secret that the node shares with those on other machines.
    const variables = cluster.secrets === undefined ? {} : { QUOIN_CLUSTER_SECRET: '' };
    return { layout, variables, served: new ServedCommands(http, { username, password }), restarts: 0 };
  }

  #describe({ layout: { id, resp, http, grpc }, served, restarts }: SupervisedNode) {
    const running = this.#isRunning(id);
    const pid = this.#processes.get(id)?.pid ?? 0;
    return { id, pid, running, restarts, resp, http, grpc, served: served.count };
  }

  #onDeath(child: NodeProcess, backoffMs: number): boolean {
    const node = this.#nodes.get(child.layout.id);
    node?.served.processEnded();
    // With exit code 0 the node was asked to stop in another way, such as SHUTDOWN. A node that has left its cluster is not
    // needed any more.
    const isCrash = child.exit?.code !== 0 && child.exitReason().code !== 'NODE_REMOVED';
    this.#print(`${describeDeath(child)}${isCrash ? `; back in ${backoffMs} ms` : ''}`);
    if (isCrash && node !== undefined) node.restarts++;
    return isCrash;
  }
}
