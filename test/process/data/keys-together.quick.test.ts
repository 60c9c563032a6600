/** A cluster whose first bucket keeps its keys together, used as a single Redis is, also by cluster clients. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster } from 'ioredis';
import { createClient, createCluster } from 'redis';
import { afterAll, expect, test } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { quoin as runCommand } from '../../cli/memory-io.js';
import type { QuoinCluster } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';

let cluster: QuoinCluster;
let directory: string;

// Cluster clients cannot select a bucket, so this file has the bucket `default` of the shared cluster.
beforeAllWithCluster((shared) => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-together-'));
  cluster = shared;
});

afterAll(() => {
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
});

async function quoin(...words: string[]): Promise<string> {
  const url = `redis://${cluster.nodes[0]!.resp}`;
  const { code, out, err } = await runCommand([...words, '--url', url]);
  expect(code, err).toBe(0);
  return out;
}

const SUM = `
local sum = 0
for _, key in ipairs(KEYS) do sum = sum + redis.call('GET', key) end
return sum`;

// The last one leaves the nodes as they were.
test.each(['yes', 'no'])(
  'Redis Cluster clients reach a bucket with keys together (cluster-redirects %s)',
  async (redirects) => {
    for (const { resp } of cluster.nodes) {
      const client = await createClient({ url: `redis://${resp}` }).connect();
      await client.configSet('cluster-redirects', redirects);
      client.destroy();
    }
    const keys = Array.from({ length: 20 }, (_, i) => `${redirects}:${i}`);

    const ioredis = new Cluster(cluster.nodes.map(({ resp }) => splitAddress(resp)));
    try {
      const transaction = ioredis.multi();
      for (const key of keys) transaction.incr(key);
      expect(await transaction.exec()).toEqual(keys.map(() => [null, 1]));
      expect(await ioredis.mget(keys)).toEqual(keys.map(() => '1'));
      expect(await ioredis.eval(SUM, keys.length, keys)).toBe(keys.length);
      expect(ioredis.nodes('master')).toHaveLength(1);
    } finally {
      ioredis.disconnect();
    }

    const rootNodes = cluster.nodes.map(({ resp }) => ({ url: `redis://${resp}` }));
    const nodeRedis = await createCluster({ rootNodes }).connect();
    try {
      const transaction = nodeRedis.multi();
      for (const key of keys) transaction.incr(key);
      expect(await transaction.exec()).toEqual(keys.map(() => 2));
      expect(await nodeRedis.mGet(keys)).toEqual(keys.map(() => '2'));
      expect(await nodeRedis.eval(SUM, { keys })).toBe(2 * keys.length);
      expect(await nodeRedis.del(keys)).toBe(keys.length);
    } finally {
      nodeRedis.destroy();
    }
  },
);

test('a backup restores between together and spread buckets, and into an eventual one', async () => {
  const client = await createClient({ url: `redis://${cluster.nodes[1]!.resp}` }).connect();
  // Earlier files may have left keys in this bucket.
  await client.flushDb();
  const entries = Array.from({ length: 500 }, (_, i) => [`key:${i}`, String(i)] as const);
  // This value is stored in chunks, which are in a different slot in each bucket.
  const large = '0123456789abcdefghi'.repeat(60_000);
  await client.mSet(Object.fromEntries([...entries, ['large', large]]));
  await quoin('bucket', 'create', 'spread', '--keys', 'spread');
  await quoin('bucket', 'create', 'together');
  expect(await quoin('bucket', 'describe', 'together')).toContain('keys: together');
  for (const [from, to] of [
    ['default', 'spread'],
    ['spread', 'together'],
  ] as const) {
    const file = join(directory, `${from}.quoin`);
    await quoin('backup', file, '--bucket', from);
    await quoin('restore', file, '--bucket', `${from}=${to}`);
    const bucket = (await quoin('bucket', 'describe', to, '--json')).trim();
    await client.sendCommand(['SELECT', to]);
    expect(await client.dbSize(), bucket).toBe(entries.length + 1);
    expect((await client.get('large')) === large).toBe(true);
    expect(await client.get('key:499')).toBe('499');
  }
  // One command reads them all where they live together.
  expect(await client.mGet(entries.map(([key]) => key))).toEqual(entries.map(([, value]) => value));
  await quoin('restore', join(directory, 'default.quoin'), '--bucket', 'default=quorum');
  await client.sendCommand(['SELECT', 'quorum']);
  expect((await client.get('large')) === large).toBe(true);
  client.destroy();
});
