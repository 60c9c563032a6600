/**
 * Five machines on their own network, under load: the network is partitioned, a machine changes its address, and machines go
 * down. Addresses, cables and connections are real, as in production, which they are not on loopback.
 * `test/node/membership/silent-leader.test.ts` proves in virtual time how soon writes continue.
 * It varies `addresses.test.ts` and `faults/application-failover.test.ts`.
 */
import { type ChildProcessByStdio, execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { QUOIN, ROOT } from '../../../bench/support/checkout.js';
import { waitFor } from '../../../bench/support/wait.js';
import { effort } from '../../support/effort.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import type { LoadNews } from '../../support/processes/host-load.js';
import { Hosts } from '../../support/processes/hosts.js';
import { requireTools } from '../../support/tools.js';

requireTools('iproute2', 'namespaces');

const NODES = [0, 1, 2, 3, 4];
/** Where the application runs. */
const APPLICATION = NODES.length;
const PASSWORD = 'across-the-network';

let directory: string;
let hosts: Hosts;
const nodes = new Map<number, QuoinProcess>();

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-hosts-'));
  hosts = await Hosts.start(NODES.length + 1);
});

afterEach(async () => {
  for (const node of nodes.values()) node.signal('SIGKILL');
  await Promise.all([...nodes.values()].map(({ exited }) => exited));
  await hosts.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Each node has the same ports, at the address of its host. */
function startNode(host: number, address = hosts.addresses[host]!): void {
  const id = `n${host + 1}`;
  const configuration = {
    node: { id, dataDir: join(directory, id) },
    listen: { resp: '0.0.0.0:7001', http: '0.0.0.0:8001', grpc: '0.0.0.0:9001' },
    advertise: address,
    cluster: {
      replicas: NODES.length,
      join: NODES.map((node) => `${hosts.addresses[node]}:9001`),
      secret: 'between-the-hosts',
    },
    security: { users: [{ name: 'admin', password: PASSWORD, rules: '~* &* +@all' }] },
  };
  const path = join(directory, `${id}.yaml`);
  writeFileSync(path, stringify(configuration));
  nodes.set(host, new QuoinProcess(['start', '--config', path], hosts.on(host)));
}

/** Runs the command line on a host and returns its output or its error. */
async function quoin(host: number, ...words: readonly string[]): Promise<string> {
  const [program = '', ...args] = [...hosts.on(host), process.execPath, QUOIN, ...words];
  try {
    return (await promisify(execFile)(program, args)).stdout;
  } catch (error) {
    return (error as { readonly stderr: string }).stderr;
  }
}

async function untilHealthy(): Promise<void> {
  const url = `redis://admin:${PASSWORD}@${hosts.addresses[2]}:7001`;
  const ask = async (): Promise<true> => {
    const status = await quoin(APPLICATION, 'cluster', 'status', '--url', url);
    if (status.includes(`healthy: all ${NODES.length} nodes serve`)) return true;
    throw new Error(status);
  };
  // Each poll starts a process, which takes a processor from the nodes being waited for.
  await waitFor('the cluster to be healthy', TIMEOUT_MS, ask, 3000);
}

/** The application under load, and its reports about its writes. */
class Load {
  readonly #program: ChildProcessByStdio<Writable, Readable, null>;
  readonly #ended: Promise<void>;
  news: LoadNews = { writes: 0, failures: [] };

  constructor() {
    const urls = NODES.map((node) => `http://admin:${PASSWORD}@${hosts.addresses[node]}:8001`);
    const script = join(ROOT, 'test/support/processes/host-load.ts');
    const [program = '', ...args] = [...hosts.on(APPLICATION), process.execPath, '--import', 'tsx', script];
    this.#program = spawn(program, [...args, ...urls], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#ended = this.#listen();
  }

  async #listen(): Promise<void> {
    for await (const line of createInterface({ input: this.#program.stdout }))
      this.news = JSON.parse(line) as LoadNews;
  }

  /** Resolves when this number of further writes have succeeded. */
  async goesOn(): Promise<void> {
    const wanted = this.news.writes + effort(200, 60);
    await waitFor('further writes', TIMEOUT_MS, () => (this.news.writes >= wanted ? true : undefined));
  }

  async end(): Promise<LoadNews> {
    this.#program.stdin.end();
    await this.#ended;
    return this.news;
  }
}

test('a cluster on five hosts serves through network partitions and an address change', async () => {
  for (const node of NODES) startNode(node);
  await untilHealthy();
  const load = new Load();
  await load.goesOn();

  // The application is on the side of the three-node majority.
  await hosts.divide([0, 1]);
  await load.goesOn();
  expect(await quoin(0, 'put', 'cut-off', 'x', '--url', `redis://admin:${PASSWORD}@127.0.0.1:7001`)).toMatch(
    /UNAVAILABLE|NO_LEADER|UNKNOWN/,
  );
  await hosts.divide();
  await untilHealthy();

  await hosts.move(4, '10.0.0.50');
  nodes.get(4)!.signal('SIGKILL');
  await nodes.get(4)!.exited;
  startNode(4, '10.0.0.50');
  await untilHealthy();
  // Now each majority needs the one that has moved.
  await hosts.divide([0], [1]);
  await load.goesOn();
  await hosts.divide();
  await untilHealthy();

  const { failures, wrong } = await load.end();
  expect(failures).toEqual([]);
  expect(wrong).toEqual([]);
});
