/** Users of the change feed that the drills lack: the command line, the cache of node-redis, and a program that ends. */
import { createClient } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { connect, run } from '../../support/processes/applications.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { type QuoinCluster, waitFor } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';

/** The bucket `raft`, which is database 1, spreads these keys over all groups. */
const KEYS = Array.from({ length: 12 }, (_, i) => `seen:${i}`);
const VALUES = [...'12345678'];
const LAST_VALUES = KEYS.map(() => VALUES.at(-1));

let cluster: QuoinCluster;

beforeAllWithCluster((shared) => {
  cluster = shared;
});

/** Returns the values of each key, in the order in which the command has printed them. */
function parseValues({ stdout }: QuoinProcess): string[][] {
  const lines = stdout.split('\n').slice(0, -1);
  const changes = lines.map((line) => JSON.parse(line) as { key: string; value: string });
  return KEYS.map((wanted) => changes.filter(({ key }) => key === wanted).map(({ value }) => value));
}

test('quoin watch and the client-side cache of node-redis miss no change when a leader is killed', async () => {
  const url = `redis://${cluster.node('n3').resp}`;
  const words = ['watch', 'seen:', '--bucket', 'raft', '--json', '--after', '0'];
  const command = new QuoinProcess([...words, '--url', url]);
  const client = connect({ nodes: [url], timeoutMs: TIMEOUT_MS });
  const clientSideCache = { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' } as const;
  const redis = createClient({ url, database: 1, RESP: 3, clientSideCache });
  redis.on('error', () => {});
  onTestFinished(() => {
    command.signal('SIGKILL');
    client.close();
    redis.destroy();
  });
  await redis.connect();
  // The command starts with a snapshot, so its output shows when it has begun.
  await waitFor('the command to begin', TIMEOUT_MS, () => command.stdout.includes('reset') || undefined);
  const write = async (key: string, value: string): Promise<void> => {
    await client.bucket('raft').set(key, value);
    // A read may fail while there is no leader.
    void redis.get(key).catch(() => {});
  };
  for (const value of VALUES) {
    const writes = KEYS.map((key) => write(key, value));
    await Promise.all(value === '4' ? [...writes, cluster.kill(cluster.node('n1'))] : writes);
  }
  await expect.poll(() => parseValues(command).map((values) => values.at(-1))).toEqual(LAST_VALUES);
  // The command gets each group's snapshot when it reaches that group, which may have its first values by then.
  for (const values of parseValues(command)) expect(values).toEqual(VALUES.slice(VALUES.indexOf(values[0]!)));
  const readAll = () => Promise.all(KEYS.map((key) => redis.get(key)));
  await expect.poll(readAll).toEqual(LAST_VALUES);
  // Until the writes ended, each cached value may have been invalidated before its next read.
  await expect.poll(() => readAll().then(() => redis.clientSideCache?.stats().hitCount)).toBeGreaterThan(0);
});

test('a near cache does not keep its process alive', async () => {
  const program = await run(`
    import { connect } from 'quoin/client';
    const client = connect({ nodes: ['http://${cluster.node('n3').http}'] });
    console.log(await client.bucket('raft', { nearCache: {} }).getText('${KEYS[0]}'));
  `);
  expect([await program.exited, program.output()]).toEqual([0, `${LAST_VALUES[0]}\n`]);
});
