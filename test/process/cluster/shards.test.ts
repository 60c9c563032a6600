/** A sharded store from one file, as real processes: started as people type it. */
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot } from '../../../src/base/slots.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { fetchMetric, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const directory = mkdtempSync(join(tmpdir(), 'quoin-shards-'));
const file = join(directory, 'shards.yaml');
const configuration = join(directory, 'quoin.yaml');
const processes: QuoinProcess[] = [];
let port = 0;

function start(...words: readonly string[]): QuoinProcess {
  const started = new QuoinProcess(['start', ...words]);
  processes.push(started);
  return started;
}

async function ask(host: string, path: string, init?: RequestInit): Promise<Response> {
  return await fetch(`http://${host}:${port}${path}`, { signal: AbortSignal.timeout(TIMEOUT_MS), ...init });
}

async function untilReady(...hosts: readonly string[]): Promise<void> {
  await Promise.all(
    hosts.map((host) =>
      waitFor(
        `the node at ${host} to serve`,
        TIMEOUT_MS,
        async () => (await ask(host, '/readyz')).ok || undefined,
      ),
    ),
  );
}

beforeAll(async () => {
  port = (await freeBasePort(quoinPortOffsets(1))) + 1000;
  writeFileSync(
    file,
    `Shard:
  Name: shard0
  Index: 0
  Address: 127.0.0.2:${port}
  Replicas: [127.0.0.22:${port}]
---
Shard:
  Name: shard1
  Index: 1
  Address: 127.0.0.3:${port}
`,
  );
  const at = (name: string): string => join(directory, name);
  start('--config', file, '--shard', 'shard0', '--db-location', at('0'));
  start('--config', file, '--shard', 'shard0', '--replica', `127.0.0.22:${port}`, '--db-location', at('0r'));
  // As programs written in Go take their options.
  start(
    `-config-file=${file}`,
    '-shard=shard1',
    `-http-address=127.0.0.3:${port}`,
    `-db-location=${at('1')}`,
    '-db-type=boltdb',
  );
  await untilReady('127.0.0.2', '127.0.0.22', '127.0.0.3');
});

afterAll(async () => {
  for (const one of processes) one.signal('SIGTERM');
  await Promise.all(processes.map((one) => one.exited));
  rmSync(directory, { recursive: true, force: true });
});

test('each node serves the keys of all shards', async () => {
  const keys = Array.from({ length: 8 }, (_, number) => `key${number}`);
  for (const key of keys)
    expect(await (await ask('127.0.0.2', `/put?key=${key}&value=of-${key}`)).text()).toBe('OK\n');
  for (const host of ['127.0.0.3', '127.0.0.22'])
    for (const key of keys) expect(await (await ask(host, `/get?key=${key}`)).text()).toBe(`of-${key}`);
});

test('a node whose shard file differs exits, and names the difference', async () => {
  const other = join(directory, 'other.yaml');
  writeFileSync(
    other,
    `Shard: { Name: shard0, Index: 0, Address: 127.0.0.2:${port} }\n---\nShard: { Name: shard1, Index: 1, Address: 127.0.0.3:${port} }\n`,
  );
  processes[2]!.signal('SIGTERM');
  await processes[2]!.end();
  const wrong = start('--config', other, '--shard', 'shard1', '--db-location', join(directory, '1'));
  expect((await wrong.end()).code).toBe(1);
  expect(wrong.stderr).toContain('replicas of shard 0 (shard0) is none here and');
});

test('bucket create names the file to edit, and a bucket added there leaves the data intact', async () => {
  const create = new QuoinProcess([
    'bucket',
    'create',
    'orders',
    '--url',
    `redis://127.0.0.2:${port - 1000}`,
  ]);
  expect((await create.end()).code).toBe(1);
  expect(create.stderr).toMatch(/shards\.yaml has only shards, .* takes the buckets under buckets/);
  expect(create.stderr).toContain('has the shards of');
  for (const one of processes) one.signal('SIGTERM');
  await Promise.all(processes.splice(0).map((one) => one.exited));
  const shards = [
    { name: 'shard0', address: `127.0.0.2:${port}`, replicas: [`127.0.0.22:${port}`] },
    { name: 'shard1', address: `127.0.0.3:${port}` },
  ];
  const buckets = [{ name: 'orders', replication: 'primary' }];
  writeFileSync(configuration, stringify({ cluster: { topology: 'static', shards }, buckets }));
  const nodes = { '0': ['shard0'], '0r': ['shard0', '--replica'], '1': ['shard1'] };
  for (const [name, words] of Object.entries(nodes))
    start('--config', configuration, '--db-location', join(directory, name), '--shard', ...words);
  await untilReady('127.0.0.2', '127.0.0.22', '127.0.0.3');
  expect((await ask('127.0.0.3', '/v1/kv/orders/a', { method: 'PUT', body: 'one' })).status).toBe(204);
  expect(await (await ask('127.0.0.2', '/v1/kv/orders/a')).text()).toBe('one');
  expect(await (await ask('127.0.0.22', '/get?key=key1')).text()).toBe('of-key1');
});

// `test/node/topologies/manual-failover.test.ts` and `test/node/failover/set-aside.test.ts` prove this in virtual time.
campaignTest(
  'an old primary that starts first leads only by force, and its successor saves discarded writes',
  async () => {
    const failover = (...words: readonly string[]) =>
      quoin(['cluster', 'failover', 'shard0', '--url', `http://127.0.0.3:${port}`, ...words]);
    const restart = (name: string, ...words: readonly string[]): QuoinProcess =>
      start('--config', configuration, '--db-location', join(directory, name), '--shard', 'shard0', ...words);
    const kill = async (one: QuoinProcess): Promise<void> => {
      one.signal('SIGKILL');
      await one.exited;
    };
    // The last test has started the nodes in the order of their keys, in which numbers come first.
    const [primary, , replica] = processes;
    const key = ['a', 'b', 'c', 'd'].find((name) => computeSlot(Buffer.from(name)) % 2 === 0)!;
    await kill(primary!);
    expect((await failover()).out).toContain('shard0-replica1 is the primary');
    expect((await ask('127.0.0.3', `/put?key=${key}&value=lost`)).ok).toBe(true);
    await kill(replica!);
    restart('0');
    await waitFor(
      'the former primary to know of its successor',
      TIMEOUT_MS,
      async () => (await (await ask('127.0.0.2', '/readyz')).text()).includes('--force') || undefined,
    );
    expect((await failover()).err).toContain('shard0-replica1 may have the only copies');
    expect((await failover('--to', 'shard0', '--force')).out).toContain('shard0 is the primary');
    restart('0r', '--replica');
    await untilReady('127.0.0.22');
    await expect
      .poll(() => fetchMetric(`127.0.0.22:${port}`, 'quoin_discarded_writes_total'), { timeout: TIMEOUT_MS })
      .toBe(1);
    const http = ['--url', `http://127.0.0.3:${port}`];
    const aside = await waitFor(
      'the status to name the file',
      TIMEOUT_MS,
      async () => /set aside in (\S+):/.exec((await quoin(['cluster', 'status', ...http])).out)?.[1],
    );
    expect(statSync(aside).mode & 0o007).toBe(0);
    const url = ['--url', `redis://127.0.0.3:${port - 1000}`];
    const restore = new QuoinProcess([
      'restore',
      aside,
      '--bucket',
      'default=orders',
      '--replace',
      ...url,
      ...http,
    ]);
    expect((await restore.end()).code, restore.stderr).toBe(0);
    expect(await (await ask('127.0.0.3', `/v1/kv/orders/${key}`)).text()).toBe('lost');
    rmSync(aside);
    expect((await quoin(['cluster', 'status', ...http])).out).not.toContain('set aside');
  },
);
