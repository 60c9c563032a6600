/**
 * A drill runs all workloads on one real cluster while it meets one fault after the other (`docs/internals/tests.md`). The cluster
 * has the files of `quoin up --tls` and the shipped timeouts, and the workloads log in as a user of `quoin user add`.
 */
import { readFileSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFailed, onTestFinished } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { APPLICATION_RULES } from '../../../src/access/user.js';
import { prepareCluster } from '../../../src/cli/up/layout.js';
import type { Bucket } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { IS_CAMPAIGN } from '../effort.js';
import { Fleet, type FleetNode, portOf } from '../processes/fleet.js';
import { connectRealClient, type RealClient, type SecureLogin } from '../processes/real-clients.js';
import type { FinalCheck } from '../processes/steady-workloads.js';
import { type ClientProtocol, expectEqualReplicas } from '../recorded-load.js';
import { userWith } from '../users.js';
import { APPLICATIONS } from './applications.js';
import { BYSTANDERS } from './bystanders.js';
import { Incidents } from './incidents.js';
import { Loops } from './loops.js';
import { chooseModel } from './models.js';
import { SESSIONS } from './sessions.js';
import { STRUCTURES } from './structures.js';
import { WAITERS } from './waiters.js';
import { type Context, connectApplication, type Workload } from './workload.js';

/** This only shortens the wait for equal replicas. */
const FREQUENT_REPAIRS = 'quorum.repairInterval=3s';
const MAX_NODES = 8;
const PASSWORD = 'drill';
const CHEAP_HASH = userWith('admin', PASSWORD, '+@all').passwords[0]!;
const ONLY_WORKLOAD = process.env.QUOIN_WORKLOAD;

interface DrillOptions {
  readonly preset?: string;
  /** The buckets that the workloads use. */
  readonly buckets: readonly string[];
  /** Returns values of `--set` for the next start of a node. */
  readonly settings?: (node: FleetNode) => readonly string[];
  /** Returns the command that runs a node's process. */
  readonly wrapper?: (node: FleetNode) => readonly string[];
  /** Returns the protocol of the recorded clients of `default`. Default: that of Redis. */
  readonly protocol?: ((login: SecureLogin) => ClientProtocol) | undefined;
  /** The mean pause of a client between its rounds. */
  readonly meanPauseMs?: number;
  /** Runs before the first node starts. */
  readonly prepare?: (fleet: Fleet) => Promise<void>;
}

/** What a fault touches. Everything else must keep serving. */
export interface Scope {
  /** Their clients may get errors and lose their connections. */
  readonly nodes: readonly string[] | 'all';
  /** Whether Redis clients wait at these nodes too. The fault must then kill none, and await `bystanders` only while all run. */
  readonly isAwaited?: boolean;
  /** These groups may stop serving. */
  readonly groups?: readonly number[] | 'all';
  /** The workloads use these buckets besides those of the drill. */
  readonly buckets?: readonly string[];
  /** The hash tags of the workloads' keys, for a fault that stops no group. Default: a new one for each group. */
  readonly tags?: readonly string[];
  /** Only these workloads run. Default: all that the fault allows. */
  readonly workloads?: readonly string[] | undefined;
}

export class Drill {
  fleet!: Fleet;
  /** The loops of the running fault's workloads: `clients` fail over, and `bystanders` stay with their nodes. */
  clients = new Loops();
  bystanders = new Loops();
  /** The variables with which the administrator runs `quoin`. */
  environment!: Readonly<Record<'QUOIN_URL' | 'QUOIN_CA' | 'QUOIN_PASSWORD', string>>;
  #isSharded = false;
  readonly #options: DrillOptions;
  #login!: SecureLogin;
  #coordinators: readonly FleetNode[] = [];
  readonly #users: object[] = [];
  #faults = 0;

  /** The cluster runs for the tests of the enclosing suite. */
  constructor(options: DrillOptions) {
    this.#options = options;
    beforeAll(() => this.#open());
    afterAll(() => this.fleet?.stop());
  }

  get ids(): string[] {
    return this.fleet.nodes.map(({ id }) => id);
  }

  async #open(): Promise<void> {
    const basePort = await freeBasePort(quoinPortOffsets(MAX_NODES));
    const layout = await prepareCluster({
      preset: 'practical',
      ...this.#options,
      basePort,
      dir: '',
      ephemeral: true,
      tls: true,
    });
    const { ca } = layout.nodes[0]!;
    this.#login = { username: 'app', password: PASSWORD, tls: { ca: readFileSync(ca!) } };
    this.fleet = Fleet.fromLayout(layout, { ...this.#login, username: 'admin' });
    this.#coordinators = layout.nodes
      .filter(({ roles }) => roles.includes('coordinator'))
      .map(({ id }) => this.fleet.node(id));
    const url = this.#coordinators.map(({ resp }) => `rediss://admin@${resp}`).join();
    this.environment = { QUOIN_URL: url, QUOIN_CA: ca!, QUOIN_PASSWORD: PASSWORD };
    this.#users.push({ name: 'admin', passwordHash: CHEAP_HASH, rules: '~* &* +@all' });
    // A sharded store takes users only from its configuration.
    this.#isSharded = layout.shards !== undefined;
    if (this.#isSharded)
      this.#users.push({ name: 'app', passwordHash: CHEAP_HASH, rules: APPLICATION_RULES.join(' ') });
    await this.#options.prepare?.(this.fleet);
    await this.formCluster();
  }

  /** Starts all nodes, whose directories must be empty, and adds the application's user. */
  async formCluster(): Promise<void> {
    await this.start(...this.ids);
    if (this.#isSharded) return;
    // Each start of a node would verify the shipped hash, which takes a fifth of the time of that start.
    const rules = IS_CAMPAIGN ? [] : ['resetpass', `#${CHEAP_HASH}`, '~*', '&*'];
    await this.quoin('user', 'add', 'app', ...rules, '--password-file', '-');
  }

  /** Runs a command as the administrator, and returns its output. */
  async quoin(...args: readonly string[]): Promise<string> {
    const { code, out, err } = await quoin(
      [...args, '--timeout', '90s'],
      this.environment,
      Buffer.from(PASSWORD),
    );
    expect(code, err).toBe(0);
    return out;
  }

  /** Opens a connection of the application's user, until the test ends. */
  async connect(id: string): Promise<RealClient> {
    const client = await connectRealClient('ioredis', portOf(this.fleet.node(id).resp), this.#login);
    onTestFinished(() => client.close());
    return client;
  }

  /** Returns a bucket of a `quoin/client` that knows these nodes, until the test ends. */
  openBucket(name: string, ids = this.ids): Bucket {
    return connectApplication(
      ids.map((id) => this.fleet.node(id)),
      this.#login,
    ).bucket(name);
  }

  /** Resolves once every node knows the new bucket, and it has taken a write. */
  async createBucket(name: string, ...options: readonly string[]): Promise<void> {
    await this.quoin('bucket', 'create', name, ...options);
    const ids = this.fleet.running().map(({ id }) => id);
    for (const id of ids)
      await expect.poll(async () => (await this.fleet.get(id, `/v1/buckets/${name}`)).status).toBe(200);
    await this.openBucket(name, ids).set('first', 'write');
  }

  /** Returns the leader of the bucket `default`, whose keys must live together, and then the other nodes. */
  async findLeader(): Promise<{ group: number; leader: string; followers: string[] }> {
    await this.fleet.untilPreferredLeaders();
    const group = await this.fleet.findGroup('key');
    const leader = await this.fleet.leaderOf(group, this.ids[0]!);
    return { group, leader, followers: this.ids.filter((id) => id !== leader) };
  }

  /** Starts the processes of nodes. */
  spawn(...ids: readonly string[]): void {
    for (const id of ids) {
      const settings = this.#options.settings?.(this.fleet.node(id)) ?? [];
      this.fleet.startNode(id, {
        wrapper: this.#options.wrapper?.(this.fleet.node(id)) ?? [],
        words: ['--set', FREQUENT_REPAIRS, `security.users=${JSON.stringify(this.#users)}`, ...settings],
      });
    }
  }

  /** Starts nodes, and resolves when they are ready. */
  async start(...ids: readonly string[]): Promise<void> {
    this.spawn(...ids);
    await this.fleet.untilReady(ids);
  }

  /** Resolves while the workloads have many requests in flight. */
  async hurry(): Promise<void> {
    await this.clients.hurry();
    await this.bystanders.hurry();
  }

  async kill(...ids: readonly string[]): Promise<void> {
    await this.hurry();
    await this.fleet.kill(...ids);
  }

  /** Sends SIGTERM, and expects clean exits. */
  async terminate(...ids: readonly string[]): Promise<void> {
    await this.hurry();
    for (const id of ids) this.fleet.process(id).signal('SIGTERM');
    for (const id of ids) expect(await this.fleet.process(id).end()).toEqual({ code: 0, signal: null });
  }

  wipe(id: string): void {
    rmSync(this.fleet.node(id).dataDirectory, { recursive: true });
  }

  async untilAllWork(rounds?: number): Promise<void> {
    await Promise.all([this.clients.untilAllWork(rounds), this.bystanders.untilAllWork(rounds)]);
  }

  /** Runs the workloads before, during and after `fault`, restarts the nodes that it leaves down, and runs the checks. */
  async run(scope: Scope, fault: () => Promise<void>): Promise<void> {
    const { meanPauseMs } = this.#options;
    const loops = [new Loops(meanPauseMs), new Loops(meanPauseMs)] as const;
    [this.clients, this.bystanders] = loops;
    onTestFailed(() => void process.stderr.write(`the nodes' output:\n${this.fleet.output()}\n`));
    const recover = (): Promise<void> => {
      this.spawn(...this.ids.filter((id) => !this.fleet.process(id).alive));
      return this.fleet.untilReady();
    };
    try {
      const incidents = new Incidents();
      const checks = await this.#startWorkloads(scope, incidents);
      await Promise.all(loops.map((each) => each.untilAllWork(1)));
      await fault();
      await recover();
      await this.untilAllWork();
      await Promise.all(loops.map((each) => each.stop()));
      await expectEqualReplicas(this.fleet);
      await Promise.all(checks.map((check) => check()));
      incidents.check();
    } catch (error) {
      for (const each of loops) each.abort();
      // The next test needs all nodes, and fails by itself if they do not return.
      await recover().catch(() => undefined);
      throw error;
    }
  }

  async #startWorkloads(scope: Scope, incidents: Incidents): Promise<FinalCheck[]> {
    const { nodes, isAwaited = false, groups = [], buckets: further = [], workloads: chosen } = scope;
    const { fleet } = this;
    const listed = await fleet.fetchJson<{
      buckets: { id: number; name: string; replication: string; keys: string }[];
    }>('/v1/buckets');
    const buckets = listed.buckets
      .filter(({ name }) => [...this.#options.buckets, ...further].includes(name))
      .map((bucket) => ({
        ...bucket,
        model: chooseModel(bucket),
        mayLackReplicas: ['quorum', 'primary'].includes(bucket.replication),
      }));
    const linearizable = (
      buckets.find(({ keys }) => keys === 'together') ?? buckets.find(({ model }) => model === 'linearizable')
    )?.name;
    const tags = [...(scope.tags?.entries() ?? (await fleet.findTags(`fault ${++this.#faults}`)))];
    const sparedTags = tags.filter(([group]) => groups !== 'all' && !groups.includes(group));
    const spared = this.#coordinators.filter(({ id }) => nodes !== 'all' && !nodes.includes(id));
    const all = [...this.#coordinators.filter((node) => !spared.includes(node)), ...spared];
    // A first login may cost a password hash, and a bucket's first use an election. The workloads begin after both.
    await Promise.all(all.map(({ id }) => this.connect(id)));
    const client = connectApplication(all, this.#login);
    for (const { name } of buckets) await Promise.all(tags.map(([, tag]) => client.bucket(name).get(tag)));
    const start = (
      workloads: Readonly<Record<string, Workload>>,
      loops: Loops,
      at: readonly FleetNode[],
      usable: typeof tags,
    ) => {
      const [first, ...others] = usable.map(([, tag]) => tag);
      if (first === undefined || at.length === 0) return [];
      const context: Context = {
        fleet,
        client,
        nodes: at,
        login: this.#login,
        protocol: this.#options.protocol?.(this.#login),
        buckets,
        linearizable,
        tags: [first, ...others],
        loops,
        incidents,
      };
      return Object.entries(workloads)
        .filter(([name]) => name === (ONLY_WORKLOAD ?? name) && (chosen?.includes(name) ?? true))
        .map(([name, workload]) => startWorkload(name, workload, context));
    };
    const starting = [
      ...start(APPLICATIONS, this.clients, all, tags),
      ...(sparedTags.length === tags.length ? start(SESSIONS, this.clients, all, tags) : []),
      ...start(STRUCTURES, this.clients, all, tags),
      ...start(WAITERS, this.bystanders, isAwaited ? all : spared, sparedTags),
      ...start(BYSTANDERS, this.bystanders, spared, sparedTags),
    ];
    expect(starting, 'workloads that run beside this fault').not.toEqual([]);
    return await Promise.all(starting);
  }
}

/** Adds the workload's name to the errors of its start and its check. */
async function startWorkload(name: string, workload: Workload, context: Context): Promise<FinalCheck> {
  const rethrow = (cause: unknown): never => {
    throw new Error(`${name}: ${String(cause)}`, { cause });
  };
  const check = await workload(context).catch(rethrow);
  return async () => await check?.().catch(rethrow);
}
