/**
 * A cluster whose nodes and load clients run under supervisors (`quoin supervisor`), on one machine or on many. This process tells the
 * supervisors what to start and adds up what they measure.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { stringify } from 'yaml';
import { asError, QuoinError } from '../../src/base/errors.js';
import { formatAddress, type HostAndPort } from '../../src/base/network/address.js';
import { SupervisorClient, type SupervisorReport } from '../../src/cli/supervisor/client.js';
import { isServing } from '../../src/cli/up/probe.js';
import { ANONYMOUS_LOGIN, type Login, loginHeaders } from '../../src/client/transport/login.js';
import { computeLoadResult, type LoadResult, type SecondFigures } from './generator.js';
import type { Target } from './routes.js';
import { LoadStatistics } from './statistics.js';

const READY_TIMEOUT_MS = 120_000;
const PROBE_TIMEOUT_MS = 2000;
const PROBE_EVERY_MS = 200;
/** How long the load processes may take to connect all clients. */
const LOAD_TIMEOUT_MS = 60_000;

/** Sections of a node's configuration. */
export type Settings = Readonly<Record<string, Readonly<Record<string, unknown>> | readonly object[]>>;

/** Weight of a node that leads no group beside others of weight 1: its share is less than one slot. */
export const NO_SLOTS = 1e-9;

export interface PlannedNode {
  /** Position of its machine among the supervisors. */
  readonly machine: number;
  /** Returns the node's settings; absent for the defaults. It receives all nodes because some settings name them. */
  readonly settings?: (nodes: readonly ClusterNode[]) => Settings;
}

export interface Machines {
  readonly supervisors: readonly HostAndPort[];
  readonly login: Login;
  /** Redis port of the first node. HTTP and gRPC use the ports 1000 and 2000 above. */
  readonly basePort: number;
  /** Whether the benchmark has started its one supervisor itself, on loopback. The nodes then have no user. */
  readonly isPrivate?: boolean;
}

export interface ClusterNode {
  readonly id: string;
  readonly resp: Target;
  readonly http: string;
  readonly grpc: string;
  readonly machine: number;
}

/** A load whose clients run on all machines, or on as many as there are clients. */
export interface MachinesLoad {
  readonly clients: number;
  /** Options of `quoin bench` for each machine; `true` for one without a value. */
  readonly options: Readonly<Record<string, string | number | true>>;
  readonly durationMs: number;
  readonly onSecond?: ((figures: SecondFigures) => void) | undefined;
}

export class MachineCluster {
  readonly nodes: readonly ClusterNode[];
  /** The user that is made for this run. */
  readonly login: Login;
  readonly #secret = randomBytes(32).toString('hex');
  readonly #name = `bench-${randomBytes(4).toString('hex')}`;
  readonly #supervisors: readonly SupervisorClient[];
  readonly #plans: readonly PlannedNode[];
  readonly #say: (text: string) => void;
  #isStarted = false;
  #isStopped = false;

  constructor(machines: Machines, plans: readonly PlannedNode[], say: (text: string) => void) {
    const { supervisors, login, basePort } = machines;
    this.#supervisors = supervisors.map(
      ({ host, port }) => new SupervisorClient(formatAddress(host, port), login),
    );
    this.login =
      machines.isPrivate === true
        ? ANONYMOUS_LOGIN
        : { username: 'bench', password: randomBytes(24).toString('hex') };
    this.#plans = plans;
    this.#say = say;
    this.nodes = plans.map(({ machine }, index) => {
      const { host } = supervisors[machine]!;
      return {
        // The nodes form groups in the order of their names.
        id: `${this.#name}-${String(index + 1).padStart(3, '0')}`,
        resp: { host, port: basePort + index },
        http: formatAddress(host, basePort + 1000 + index),
        grpc: formatAddress(host, basePort + 2000 + index),
        machine,
      };
    });
  }

  /** Resolves when all nodes serve. Nothing is started unless all supervisors can be reached. */
  async start(): Promise<void> {
    await this.#reports();
    this.#isStarted = true;
    this.#say(`starting ${this.nodes.length} nodes`);
    const join = this.nodes.map(({ grpc }) => grpc);
    const { username, password } = this.login;
    const security = { users: [{ name: username, password, rules: '~* &* +@all' }] };
    await this.#eachNode((node, index) => {
      const { node: own, cluster, ...settings } = this.#plans[index]!.settings?.(this.nodes) ?? {};
      const listen = {
        resp: formatAddress(node.resp.host, node.resp.port),
        http: node.http,
        grpc: node.grpc,
      };
      const configuration = {
        node: { id: node.id, ...own },
        listen,
        advertise: node.resp.host,
        cluster: { name: this.#name, join, secret: this.#secret, ...cluster },
        ...(password === '' ? {} : { security }),
        ...settings,
      };
      return this.#getSupervisor(node).start(stringify(configuration));
    });
    const deadline = performance.now() + READY_TIMEOUT_MS;
    for (;;) {
      this.#checkStopped();
      const ready = await this.#eachNode((node) => isServing(node, PROBE_TIMEOUT_MS));
      if (ready.every((isReady) => isReady)) return;
      await this.#eachNode((node) => this.#checkStarts(node));
      if (performance.now() > deadline)
        throw new QuoinError('TIMEOUT', `the nodes were not ready within ${READY_TIMEOUT_MS / 1000} s`);
      await delay(PROBE_EVERY_MS);
    }
  }

  /** Loads the cluster from all machines. Measurement starts once every machine is sending. */
  async load({ clients, options, durationMs, onSecond }: MachinesLoad): Promise<LoadResult> {
    const loading = this.#supervisors.slice(0, clients);
    const [servedBefore, usedBefore] = [
      sumServedCommands(await this.#reports()),
      await this.processorSeconds(),
    ];
    await Promise.all(
      loading.map((supervisor, index) => {
        const args = Object.entries<string | number | true>({
          ...options,
          user: this.login.username,
          clients: Math.floor((clients + index) / loading.length),
          part: `${index + 1}/${loading.length}`,
        });
        return supervisor.startLoad(
          this.#name,
          args.map(([name, value]) => (value === true ? `--${name}` : `--${name}=${value}`)),
          this.login.password,
        );
      }),
    );
    const first = await this.#waitUntilAllLoadsRun();
    const started = performance.now();
    const perSecond: SecondFigures[] = [];
    let before = first;
    while (!this.#isStopped && performance.now() - started < durationMs) {
      await delay(Math.min(1000, durationMs - (performance.now() - started)));
      const now = mergeLoads(await this.#loads());
      const figures = { second: perSecond.length + 1, ...now.statistics.since(before.statistics).total() };
      before = now;
      perSecond.push(figures);
      onSecond?.(figures);
    }
    const last = mergeLoads(await Promise.all(loading.map((supervisor) => supervisor.stopLoad(this.#name))));
    const served = sumServedCommands(await this.#reports()) - servedBefore;
    const used = (await this.processorSeconds()) - usedBefore;
    return {
      ...computeLoadResult(last.statistics.since(first.statistics), last.seconds - first.seconds, perSecond),
      served,
      processorMicros: (used * 1e6) / last.statistics.total().requests,
    };
  }

  /** Returns the node's process id on its machine. */
  async fetchPid({ id, machine }: ClusterNode): Promise<number | undefined> {
    return (await this.#supervisors[machine]!.list()).find((one) => one.id === id)?.pid;
  }

  /** Returns the processor time that all nodes have used so far, or NaN if one does not respond. */
  processorSeconds(): Promise<number> {
    return this.sumMetric('process_cpu_seconds_total');
  }

  /** Returns the sum of a metric over all nodes, or NaN if one does not respond. */
  async sumMetric(name: string): Promise<number> {
    const values = await this.#eachNode(async ({ http }) => {
      try {
        const response = await fetch(`http://${http}/metrics`, {
          headers: loginHeaders(this.login),
          signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
        });
        const [, value] =
          new RegExp(`^${name}(?:\\{[^}]*\\})? (\\S+)`, 'm').exec(await response.text()) ?? [];
        return Number(value);
      } catch {
        return Number.NaN;
      }
    });
    return values.reduce((sum, value) => sum + value);
  }

  /** Ends whatever is in progress, which then throws. */
  interrupt(): void {
    this.#isStopped = true;
  }

  /** Removes the nodes that were started, and their data. */
  async stop(): Promise<void> {
    if (this.#isStarted) await this.#removeAll();
    for (const supervisor of this.#supervisors) supervisor.close();
  }

  async #removeAll(): Promise<void> {
    const remove = async (what: string, call: () => Promise<unknown>): Promise<void> => {
      try {
        await call();
      } catch (error) {
        if (!(error instanceof QuoinError && error.code === 'NOT_FOUND'))
          this.#say(`${what} may still run: ${asError(error).message}`);
      }
    };
    await this.#forEachSupervisor((supervisor) => remove('the load', () => supervisor.stopLoad(this.#name)));
    await this.#eachNode((node) =>
      remove(`node ${node.id}`, () => this.#getSupervisor(node).stop(node.id, true)),
    );
  }

  async #checkStarts({ id, machine }: ClusterNode): Promise<void> {
    const supervisor = this.#supervisors[machine]!;
    const node = (await supervisor.list()).find((one) => one.id === id);
    if (node?.running === true && node.restarts === 0) return;
    throw new QuoinError('UNREACHABLE', `the node on the machine of ${supervisor.address} does not start`, {
      remedy: 'The supervisor there says why. Another --base-port helps when its ports are in use.',
    });
  }

  /** Resolves with what was measured when each machine has reported its first second. */
  async #waitUntilAllLoadsRun(): Promise<MeasuredLoads> {
    const deadline = performance.now() + LOAD_TIMEOUT_MS;
    for (;;) {
      this.#checkStopped();
      const loads = await this.#loads();
      if (loads.every(({ seconds }) => seconds > 0)) return mergeLoads(loads);
      if (performance.now() > deadline)
        throw new QuoinError('TIMEOUT', `the load did not begin within ${LOAD_TIMEOUT_MS / 1000} s`);
      await delay(PROBE_EVERY_MS);
    }
  }

  /** What each machine has measured so far. Rejects when the load of one has ended. */
  async #loads(): Promise<SupervisorReport['loads']> {
    const loads = (await this.#reports()).flatMap((report) =>
      report.loads.filter(({ id }) => id === this.#name),
    );
    const failed = loads.find(({ running }) => !running);
    if (failed !== undefined) throw new QuoinError('UNREACHABLE', `a load has ended: ${failed.problem}`);
    return loads;
  }

  #reports(): Promise<SupervisorReport[]> {
    return this.#forEachSupervisor((supervisor) => supervisor.report());
  }

  #forEachSupervisor<T>(call: (supervisor: SupervisorClient, index: number) => Promise<T>): Promise<T[]> {
    return Promise.all(this.#supervisors.map(call));
  }

  #eachNode<T>(call: (node: ClusterNode, index: number) => Promise<T>): Promise<T[]> {
    return Promise.all(this.nodes.map(call));
  }

  #getSupervisor({ machine }: ClusterNode): SupervisorClient {
    return this.#supervisors[machine]!;
  }

  #checkStopped(): void {
    if (this.#isStopped)
      throw new QuoinError('CLOSED', 'the benchmark was stopped', { remedy: 'Start it again.' });
  }
}

interface MeasuredLoads {
  readonly statistics: LoadStatistics;
  readonly seconds: number;
}

function mergeLoads(loads: SupervisorReport['loads']): MeasuredLoads {
  const statistics = new LoadStatistics();
  for (const { measured } of loads) statistics.add(LoadStatistics.decode(measured));
  return { statistics, seconds: Math.max(...loads.map(({ seconds }) => seconds)) };
}

function sumServedCommands(reports: readonly SupervisorReport[]): number {
  return reports.reduce((sum, { served }) => sum + served, 0);
}
