/**
 * Nodes for process tests, each run as in production: `quoin start --config FILE`, in a process and a directory of its own.
 * Unlike a cluster of `quoin up` each can be killed, paused, started again, and started wrongly, and tells how it ended.
 *
 * Invariant: a node has a channel to this process and stops when that closes, so that no node outlives its test.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { formatAddress, splitAddress } from '../../../src/base/network/address.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { LocalLayout } from '../../../src/cli/up/layout.js';
import { parseNodeUrl } from '../../../src/client/discovery/node-selector.js';
import { ANONYMOUS_LOGIN, type Login } from '../../../src/client/transport/login.js';
import { getOnce, queryNode } from '../../../src/client/transport/single-request.js';
import type { SecureLogin } from './real-clients.js';

/** Longer than anything may take on a busy machine. */
export const TIMEOUT_MS = 240_000;
/** A busy machine does not delay a heartbeat for this long, so it causes no election. */
export const LONG_ELECTION_TIMEOUT = '10s';
/** A busy machine stalls no node for this long, and an election still ends within the timeout of a request. */
export const ELECTION_TIMEOUT_MS = 4000;
/** The `cluster` section for a test in which leaders fail, but which is not about the shipped timers. */
export const SLOW_ELECTIONS = { electionTimeout: `${ELECTION_TIMEOUT_MS}ms` };
/** A busy machine does not delay a replica for this long. A node that has lost its disk waits as long before it counts as filled. */
export const LONG_QUORUM_TIMEOUT = '6s';
/** The interval between two polls of a node, which shares the processors with the test. */
const ASK_EVERY_MS = 200;
const SPREAD_DEFAULT_BUCKET = { name: 'default', replication: 'raft', engine: 'lmdb', keys: 'spread' };
const OUTPUT_KEPT_BYTES = 256 * 1024;
/** The secret of a fleet. Its nodes get it as a variable, which earlier releases ignore. */
const FLEET_SECRET = 'the-secret-of-a-test-fleet';

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** One process of the command `quoin`. */
export class QuoinProcess {
  readonly pid: number;
  readonly exited: Promise<Exit>;
  exit: Exit | undefined;
  /** When the process was sent SIGTERM, by `Date.now`. */
  terminatedAtMs = Infinity;
  stdout = '';
  stderr = '';
  readonly #child: ChildProcess;

  /** `wrapper`: a command that runs the rest of its arguments, such as `prlimit`. `program`: the script, when it is not of this build. */
  constructor(
    words: readonly string[],
    wrapper: readonly string[] = [],
    program = QUOIN,
    variables: Readonly<Record<string, string>> = {},
  ) {
    const [command = '', ...args] = [...wrapper, process.execPath, program, ...words];
    this.#child = spawn(command, args, {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      env: { ...process.env, ...variables },
    });
    this.pid = this.#child.pid ?? 0;
    this.#child.stdout?.on('data', (chunk: Buffer) => {
      this.stdout = (this.stdout + chunk.toString()).slice(-OUTPUT_KEPT_BYTES);
    });
    this.#child.stderr?.on('data', (chunk: Buffer) => {
      this.stderr = (this.stderr + chunk.toString()).slice(-OUTPUT_KEPT_BYTES);
    });
    this.exited = new Promise((resolve, reject) => {
      this.#child.once('error', reject);
      // Uses 'close' instead of 'exit', because by then all output has arrived.
      this.#child.once('close', (code, signal) => {
        this.exit = { code, signal };
        resolve(this.exit);
      });
    });
  }

  get alive(): boolean {
    return this.exit === undefined;
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGTERM') this.terminatedAtMs = Date.now();
    // The process may have ended while its output is still arriving, and `process.kill` would throw then.
    this.#child.kill(signal);
  }

  /** Sends SIGSTOP. Threads go on writing files until the signal reaches them, so on Linux this resolves once all have stopped. */
  async pause(): Promise<void> {
    this.signal('SIGSTOP');
    if (process.platform !== 'linux') return;
    const threads = `/proc/${this.pid}/task`;
    const isStopped = (thread: string): boolean =>
      /^State:\s+T/m.test(readFileSync(join(threads, thread, 'status'), 'utf8'));
    await waitFor(
      `process ${this.pid} to pause`,
      TIMEOUT_MS,
      () => !this.alive || readdirSync(threads).every(isStopped) || undefined,
    );
  }

  /** Resolves with the exit status; rejects if the process does not exit in time. */
  async end(timeoutMs = TIMEOUT_MS): Promise<Exit> {
    return await waitFor(`process ${this.pid} to end`, timeoutMs, () => this.exit);
  }
}

export interface FleetNode {
  readonly id: string;
  /** `host:port` of each server. */
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
  readonly dataDirectory: string;
  readonly configurationPath: string;
  readonly configuration: Readonly<Record<string, unknown>>;
}

export interface FleetOptions {
  readonly nodes?: number;
  /** Keeps the shipped election timers, for a test about failover. Default: `LONG_ELECTION_TIMEOUT`. */
  readonly hasElections?: boolean;
  /** Where the keys of the bucket `default` live. Default: together, as shipped. */
  readonly keys?: 'together' | 'spread';
  /** Keys of the `cluster` section. */
  readonly cluster?: Readonly<Record<string, unknown>>;
  /** The value of `QUOIN_CLUSTER_SECRET`; empty for none. Default: `FLEET_SECRET`, unless the nodes have `cluster.secret` or certificates. */
  readonly secret?: string;
  /** The user as whom the fleet asks nodes that have users but no TLS. */
  readonly administrator?: Login;
  /** Roles other than the default ones, by node. */
  readonly roles?: Readonly<Record<string, readonly string[]>>;
  /** Other sections of the configuration. */
  readonly sections?: Readonly<Record<string, object>>;
  /** Data directories other than the fleet's own, by node. */
  readonly dataDirectories?: Readonly<Record<string, string>>;
  /** The loopback address of all nodes. Default: 127.0.0.1. */
  readonly host?: string;
  /** Where HTTP servers listen instead, though the nodes report `host`. */
  readonly httpHost?: string;
}

/** A node's view of a group, as `GET /v1/cluster?digests=yes` reports it. */
export interface GroupView {
  readonly id: number;
  readonly members: readonly string[];
  readonly loggers: readonly string[];
  readonly eventualDigest?: string;
  readonly leader: string | null;
  readonly slots: readonly { readonly from: number; readonly to: number }[];
  readonly local: {
    readonly role: string;
    readonly term: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    readonly digest: string;
  } | null;
}

export const portOf = (hostAndPort: string): number => splitAddress(hostAndPort).port;

/** Returns one metric of a node. */
export async function fetchMetric(http: string, name: string): Promise<number> {
  const text = await (await fetch(`http://${http}/metrics`)).text();
  const line = text.split('\n').find((candidate) => candidate.startsWith(`${name}{`));
  if (line === undefined) throw new Error(`${http} has no metric ${name}`);
  return Number(line.slice(line.lastIndexOf(' ') + 1));
}

async function fetchGroups(http: string, login = ANONYMOUS_LOGIN, query = ''): Promise<GroupView[]> {
  return (await queryNode(http, `/v1/cluster${query}`, 30_000, { login })).groups as GroupView[];
}

/** Resolves once these nodes know the preferred member of each group as its leader, after which terms stay as they are. */
export async function waitForPreferredLeaders(
  nodes: readonly { readonly http: string }[],
  login?: SecureLogin,
): Promise<void> {
  const isSettled = async (): Promise<true | undefined> => {
    const views = await Promise.all(nodes.map(({ http }) => fetchGroups(http, login)));
    return views.flat().every(({ leader, members }) => leader === members[0]) || undefined;
  };
  await waitFor('the preferred leaders', TIMEOUT_MS, isSettled, ASK_EVERY_MS);
}

export class Fleet {
  readonly directory: string;
  readonly nodes: FleetNode[];
  /** The administrator of a fleet with TLS and users. */
  readonly login: SecureLogin | undefined;
  readonly #options: FleetOptions;
  readonly #processes = new Map<string, QuoinProcess>();
  readonly #everStarted: { readonly id: string; readonly process: QuoinProcess }[] = [];

  private constructor(directory: string, nodes: FleetNode[], options: FleetOptions, login?: SecureLogin) {
    this.login = login;
    this.directory = directory;
    this.nodes = nodes;
    this.#options = options;
  }

  /** Takes the files that `quoin up --tls` has laid out. Nothing runs yet. */
  static fromLayout(layout: LocalLayout, login: SecureLogin): Fleet {
    const fleet = new Fleet(layout.dir, [], {}, login);
    fleet.addNodes(layout.nodes);
    return fleet;
  }

  /** Adds nodes whose files exist. They do not run yet. */
  addNodes(nodes: LocalLayout['nodes']): void {
    for (const node of nodes) {
      const configuration = parse(readFileSync(node.configurationPath, 'utf8')) as FleetNode['configuration'];
      this.nodes.push({ ...node, dataDirectory: node.dir, configuration });
    }
  }

  /** Forgets a node that has left the cluster. */
  removeNode(id: string): void {
    this.nodes.splice(this.nodes.indexOf(this.node(id)), 1);
  }

  /** Lays out ports, directories and configurations. Nothing runs yet. */
  static async prepare(options: FleetOptions = {}): Promise<Fleet> {
    const count = options.nodes ?? 3;
    const base = await freeBasePort(quoinPortOffsets(count));
    const directory = mkdtempSync(join(tmpdir(), 'quoin-fleet-'));
    const ids = Array.from({ length: count }, (_, index) => `n${index + 1}`);
    const { host = '127.0.0.1', httpHost = host } = options;
    const at = (offset: number): string => formatAddress(host, base + offset);
    const httpAt = (index: number): string => formatAddress(httpHost, base + 1000 + index);
    const nodes = ids.map((id, index): FleetNode => {
      const dataDirectory = options.dataDirectories?.[id] ?? join(directory, id);
      const addresses = { resp: at(index), http: httpAt(index), grpc: at(2000 + index) };
      const roles = options.roles?.[id];
      const configuration = {
        node: { id, dataDir: dataDirectory, ...(roles === undefined ? {} : { roles }) },
        listen: addresses,
        advertise: host,
        cluster: {
          join: count === 1 ? [] : ids.map((_, peer) => at(2000 + peer)),
          ...(options.hasElections === true || count === 1 ? {} : { electionTimeout: LONG_ELECTION_TIMEOUT }),
          ...options.cluster,
        },
        ...(options.keys === 'spread' ? { buckets: [SPREAD_DEFAULT_BUCKET] } : {}),
        log: { format: 'json' },
        ...options.sections,
        quorum: { timeout: LONG_QUORUM_TIMEOUT, ...options.sections?.quorum },
      };
      const configurationPath = join(directory, `${id}.yaml`);
      writeFileSync(configurationPath, stringify(configuration));
      return { id, ...addresses, dataDirectory, configurationPath, configuration };
    });
    return new Fleet(directory, nodes, options);
  }

  /**
   * The same nodes at other ports, with copies of the data directories as they are now: a cluster that has moved, or one that was
   * copied. Nothing of it runs yet.
   */
  async elsewhere(): Promise<Fleet> {
    const copy = await Fleet.prepare(this.#options);
    for (const { id, dataDirectory } of this.nodes)
      cpSync(dataDirectory, copy.node(id).dataDirectory, { recursive: true });
    return copy;
  }

  /** The node's next process listens at other ports. The configurations of the others stay as they are. */
  async move(id: string): Promise<void> {
    const base = await freeBasePort(quoinPortOffsets(1));
    const at = (offset: number): string => formatAddress(this.#options.host ?? '127.0.0.1', base + offset);
    const listen = { resp: at(0), http: at(1000), grpc: at(2000) };
    const join = this.nodes.map((node) => (node.id === id ? listen.grpc : node.grpc));
    const before = this.node(id);
    const cluster = { ...(before.configuration.cluster as object), join };
    const configuration = { ...before.configuration, listen, cluster };
    writeFileSync(before.configurationPath, stringify(configuration));
    this.nodes[this.nodes.indexOf(before)] = { ...before, ...listen, configuration };
  }

  /** Prepares, starts all nodes and resolves when all serve. */
  static async start(options: FleetOptions = {}): Promise<Fleet> {
    const fleet = await Fleet.prepare(options);
    try {
      for (const { id } of fleet.nodes) fleet.startNode(id);
      await fleet.untilReady();
      return fleet;
    } catch (error) {
      await fleet.stop();
      throw error;
    }
  }

  node(id: string): FleetNode {
    const found = this.nodes.find((node) => node.id === id);
    if (found === undefined) throw new Error(`no node ${id} in this fleet`);
    return found;
  }

  startNode(
    id: string,
    options: {
      readonly wrapper?: readonly string[];
      readonly words?: readonly string[];
      readonly program?: string;
    } = {},
  ): QuoinProcess {
    if (this.#processes.get(id)?.alive === true) throw new Error(`node ${id} runs already`);
    const words = ['start', '--config', this.node(id).configurationPath, ...(options.words ?? [])];
    const {
      cluster,
      secret = this.login !== undefined || cluster?.secret !== undefined ? '' : FLEET_SECRET,
    } = this.#options;
    const process = new QuoinProcess(words, options.wrapper, options.program, {
      QUOIN_CLUSTER_SECRET: secret,
    });
    this.#processes.set(id, process);
    this.#everStarted.push({ id, process });
    return process;
  }

  /** Returns the node's current or last process. */
  process(id: string): QuoinProcess {
    const found = this.#processes.get(id);
    if (found === undefined) throw new Error(`node ${id} was never started`);
    return found;
  }

  running(): FleetNode[] {
    return this.nodes.filter(({ id }) => this.#processes.get(id)?.alive === true);
  }

  /** Kills with SIGKILL, all at the same moment; resolves when they are gone. */
  async kill(...ids: readonly string[]): Promise<void> {
    for (const id of ids) this.process(id).signal('SIGKILL');
    await Promise.all(ids.map((id) => this.process(id).exited));
  }

  /** Resolves when these nodes (all, unless named) serve. Rejects at once when one of them has ended. */
  async untilReady(ids: readonly string[] = this.nodes.map(({ id }) => id)): Promise<void> {
    await Promise.all(
      ids.map((id) =>
        Promise.race([
          waitFor(`node ${id} to serve`, TIMEOUT_MS, () => this.#isReady(id), ASK_EVERY_MS),
          this.process(id).exited.then(({ code, signal }) => {
            throw new Error(`node ${id} ended (${code ?? signal}): ${this.process(id).stderr}`);
          }),
        ]),
      ),
    );
  }

  async #isReady(id: string): Promise<true | undefined> {
    return (await this.get(id, '/readyz')).status === 200 || undefined;
  }

  get #administrator(): Login {
    return this.login ?? this.#options.administrator ?? ANONYMOUS_LOGIN;
  }

  /** Sends a GET request to a node. */
  get(id: string, path: string): ReturnType<typeof getOnce> {
    const url = parseNodeUrl(`${this.login ? 'https' : 'http'}://${this.node(id).http}`);
    return getOnce(url, path, this.#administrator, 30_000);
  }

  async fetchJson<Json>(path: string, id = this.running()[0]!.id): Promise<Json> {
    return (await queryNode(this.node(id).http, path, 30_000, { login: this.#administrator })) as Json;
  }

  /** The groups as a node sees them now. */
  groups(id: string): Promise<GroupView[]> {
    return fetchGroups(this.node(id).http, this.#administrator, '?digests=yes');
  }

  /** Returns a hash tag for each group that owns slots, by the group's id. The tags contain `name`. */
  async findTags(name: string): Promise<Map<number, string>> {
    const tags = new Map<number, string>();
    for (const { id, slots } of await fetchGroups(this.running()[0]!.http, this.login))
      for (let number = 0; slots.length > 0 && !tags.has(id); number++) {
        const tag = `{${name} ${number}}`;
        const slot = computeSlot(Buffer.from(tag));
        if (slots.some(({ from, to }) => from <= slot && slot <= to)) tags.set(id, tag);
      }
    return tags;
  }

  /** Returns the id of the group that owns a key of the bucket `default`. */
  async findGroup(key: string): Promise<number> {
    const slot =
      (await this.fetchJson<{ slot?: number | null }>('/v1/buckets/default')).slot ??
      computeSlot(Buffer.from(key));
    const groups = await this.groups(this.running()[0]!.id);
    return groups.find(({ slots }) => slots.some(({ from, to }) => from <= slot && slot <= to))!.id;
  }

  /** Resolves with the group's leader as node `via` sees it, once that satisfies `accept`. */
  async leaderOf(
    group: number,
    via: string,
    accept: (leader: string) => boolean = () => true,
  ): Promise<string> {
    const ask = async (): Promise<string | undefined> => {
      const leader = (await fetchGroups(this.node(via).http, this.login)).find(
        ({ id }) => id === group,
      )?.leader;
      return typeof leader === 'string' && accept(leader) ? leader : undefined;
    };
    return await waitFor(`a leader of group ${group} in the eyes of ${via}`, TIMEOUT_MS, ask, ASK_EVERY_MS);
  }

  untilPreferredLeaders(): Promise<void> {
    return waitForPreferredLeaders(this.running(), this.login);
  }

  /** Returns each node's term in each group. */
  async listTerms(): Promise<(number | undefined)[][]> {
    const groups = await Promise.all(this.nodes.map(({ id }) => this.groups(id)));
    return groups.map((list) => list.map(({ local }) => local?.term));
  }

  /** Returns the output of every process of the fleet, for error messages. */
  output(): string {
    return this.#everStarted
      .map(({ id, process }) => `--- ${id}, pid ${process.pid}\n${process.stdout}${process.stderr}`)
      .join('\n');
  }

  /** Kills all nodes and removes their directory: a clean end would write data that is not needed. */
  async stop(): Promise<void> {
    await this.kill(...this.#processes.keys());
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Runs `work` with a fleet and stops it whatever happens; a failure shows what the nodes said. */
export async function withFleet<T>(options: FleetOptions, work: (fleet: Fleet) => Promise<T>): Promise<T> {
  const fleet = await Fleet.start(options);
  try {
    return await work(fleet);
  } catch (error) {
    process.stderr.write(`the nodes' output:\n${fleet.output()}\n`);
    throw error;
  } finally {
    await fleet.stop();
  }
}
