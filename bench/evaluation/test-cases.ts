/**
 * The part `test-cases`: the seven cases by which Lingwal, Menezes and Kashyap evaluate their store. They run in order on one
 * cluster of the preset `memory`, and each builds on the state that the previous ones have left.
 */
import { dirname } from 'node:path';
import type { Part } from '../compare/part.js';
import type { DigestReport } from '../repair/figures.js';
import { QUOIN } from '../support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import { runProcess } from '../support/processes.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { waitFor } from '../support/wait.js';

const TIMEOUT_MS = 60_000;
const PROXY_PORT_OFFSET = 999;
/** The preset has five nodes, and one case adds another. */
const MAX_NODES = 6;
/** There are enough keys for every group to have some. */
const KEYS = Array.from({ length: 20 }, (_, index) => `key${index}`);
/** Only a quorum read can repair a replica. */
const SETTINGS = [
  'quorum.readRepairChance=0',
  'buckets[0].hintedHandoff=false',
  'buckets[0].antiEntropy=false',
];

export interface TestCaseResult {
  readonly name: string;
  readonly hasPassed: boolean;
}

const send = (address: string, path: string, request?: RequestInit): Promise<Response> =>
  fetch(`http://${address}/v1/${path}`, { ...request, signal: AbortSignal.timeout(TIMEOUT_MS) });

async function waitUntil(what: string, check: () => Promise<boolean>): Promise<void> {
  await waitFor(what, TIMEOUT_MS, async () => (await check()) || undefined);
}

async function writeKeys(address: string, body: string): Promise<void> {
  for (const key of KEYS) {
    const response = await send(address, `kv/default/${key}`, { method: 'PUT', body });
    if (!response.ok) throw new Error(await response.text());
  }
}

/** Throws unless all keys have the value. A replica serves a read at r = 1 from its own copy. */
async function checkKeys(address: string, value: string, r = 2): Promise<true> {
  for (const key of KEYS) {
    const found = await (await send(address, `kv/default/${key}?r=${r}`)).text();
    if (found !== value) throw new Error(`${address} returns '${found}' for ${key}, not '${value}'`);
  }
  return true;
}

/** Resolves when the proxy redirects to exactly these nodes, which are given in alphabetical order. */
function waitForRotation(proxy: string, ids: string): Promise<void> {
  return waitUntil(`the proxy uses ${ids}`, async () => {
    const { coordinators } = (await (await send(proxy, 'proxy')).json()) as {
      readonly coordinators: readonly { readonly id: string; readonly state: string }[];
    };
    const ready = coordinators.filter(({ state }) => state === 'ready').map(({ id }) => id);
    return ready.sort().join(' ') === ids;
  });
}

async function fetchDigests(address: string): Promise<string[]> {
  const { groups } = (await (await send(address, 'cluster?digests=yes')).json()) as DigestReport;
  return groups.filter(({ id }) => id !== 0).flatMap(({ eventualDigest }) => eventualDigest ?? []);
}

const CASES: Readonly<Record<string, (proxy: string, cluster: QuoinCluster) => Promise<unknown>>> = {
  'a write reaches all replicas': async (proxy, cluster) => {
    await waitForRotation(proxy, 'c1 c2 n1 n2 n3');
    await writeKeys(proxy, 'old');
    for (const id of ['n1', 'n2', 'n3'])
      await waitUntil(`${id} has the keys`, () => checkKeys(cluster.node(id).http, 'old', 1));
  },
  'a read returns the value': (proxy) => checkKeys(proxy, 'old'),
  'a missing key is reported': async (proxy) => {
    const { status } = await send(proxy, 'kv/default/missing');
    if (status !== 404) throw new Error(`the status is ${status}`);
  },
  'data survives a killed replica': async (proxy, cluster) => {
    await cluster.kill(cluster.node('n3'));
    await waitForRotation(proxy, 'c1 c2 n1 n2');
    await checkKeys(proxy, 'old');
  },
  'reads repair a stale replica': async (proxy, cluster) => {
    const stale = cluster.node('n3');
    await writeKeys(proxy, 'new');
    await cluster.revive(stale);
    await waitForRotation(proxy, 'c1 c2 n1 n2 n3');
    await checkKeys(stale.http, 'old', 1);
    await waitUntil('all replicas respond', () => checkKeys(proxy, 'new', 3));
    await waitUntil('n3 is repaired', () => checkKeys(stale.http, 'new', 1));
  },
  'a new node loads its data': async (proxy, cluster) => {
    const first = cluster.node('n1');
    await runProcess(process.execPath, [QUOIN, 'cluster', 'add', '--dir', dirname(first.dir)]);
    await waitForRotation(proxy, 'c1 c2 n1 n2 n3 n4');
    const added = `127.0.0.1:${cluster.basePort + PROXY_PORT_OFFSET + MAX_NODES}`;
    await waitUntil('n4 has the same data as its peers', async () => {
      const own = await fetchDigests(added);
      const peers = [...(await fetchDigests(first.http)), ...(await fetchDigests(cluster.node('n2').http))];
      // Empty groups would all have the same digest.
      return new Set(own).size > 1 && own.every((digest) => peers.includes(digest));
    });
    await checkKeys(proxy, 'new');
  },
  'the proxy drops a killed coordinator': async (proxy, cluster) => {
    await cluster.kill(cluster.node('c1'));
    await waitForRotation(proxy, 'c2 n1 n2 n3 n4');
    await checkKeys(proxy, 'new');
  },
};

export const testCases: Part<TestCaseResult[]> = {
  name: 'test-cases',
  measure: async ({ attempt }) => {
    const basePort = await freeBasePort([PROXY_PORT_OFFSET, ...quoinPortOffsets(MAX_NODES)]);
    const cluster = await QuoinCluster.start({
      basePort,
      args: ['--preset', 'memory', '--set', ...SETTINGS],
    });
    const passed = new Set<string>();
    try {
      for (const [name, runCase] of Object.entries(CASES))
        await attempt(name, async () => {
          await runCase(`127.0.0.1:${basePort + PROXY_PORT_OFFSET}`, cluster);
          passed.add(name);
        });
    } finally {
      await cluster.stop();
    }
    return Object.keys(CASES).map((name) => ({ name, hasPassed: passed.has(name) }));
  },
  tables: (results) => [
    {
      title: 'Real processes of the preset memory',
      rows: [
        ['case', 'Quoin'],
        ...results.map(({ name, hasPassed }) => [name, hasPassed ? 'passes' : 'fails']),
      ],
    },
  ],
};
