/**
 * A local cluster that grows from one node to four and shrinks to three, while applications use it through cluster clients: they see no
 * error, and no write is lost.
 * It varies `test/node/membership/growing.test.ts` and `test/api/resp/cluster.test.ts`.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Cluster } from 'ioredis';
import { createClient, createCluster } from 'redis';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { QuoinCluster, STEADY_LEADERS } from '../../support/processes/local-cluster.js';

/** What an application does with a cluster client. */
interface Store {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
}

const WRITERS = 2;
const MIN_WRITES = 50;
/** The pause between a writer's requests, since up to four nodes share the processors with it. */
const PAUSE_MS = IS_CAMPAIGN ? 5 : 50;

let directory: string;
let basePort: number;
let cluster: QuoinCluster;
const closers: (() => unknown)[] = [];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-growing-'));
  basePort = await freeBasePort(quoinPortOffsets(6));
  cluster = await QuoinCluster.start({
    nodes: 1,
    directory: join(directory, 'data'),
    basePort,
    args: STEADY_LEADERS,
  });
});

afterEach(async () => {
  for (const close of closers.splice(0)) await close();
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
});

async function quoin(...words: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [QUOIN, ...words]);
  return stdout;
}

const onCluster = (...words: string[]): Promise<string> =>
  quoin('cluster', ...words, '--url', `redis://127.0.0.1:${basePort}`);

/** Writes ever new keys, and reads old ones, until `isOver`; returns how many it has written. */
async function use(store: Store, name: string, isOver: () => boolean): Promise<number> {
  let count = 0;
  while (!isOver() || count < MIN_WRITES) {
    await store.set(`${name}:${count}`, `value ${count}`);
    count++;
    const old = Math.floor(Math.random() * count);
    expect(await store.get(`${name}:${old}`)).toBe(`value ${old}`);
    await delay(PAUSE_MS);
  }
  return count;
}

test('Redis Cluster clients see no error while the cluster grows and shrinks', async () => {
  const ioredis = new Cluster([{ host: '127.0.0.1', port: basePort }], {
    // The default of one second is too short for a busy machine.
    slotsRefreshTimeout: 10_000,
    redisOptions: { connectionName: 'cluster' },
  });
  closers.push(() => ioredis.disconnect());
  const nodeRedis = createCluster({
    rootNodes: [{ url: `redis://127.0.0.1:${basePort}` }],
    defaults: { name: 'cluster' },
  });
  nodeRedis.on('error', () => undefined);
  await nodeRedis.connect();
  closers.push(() => nodeRedis.destroy());

  let isOver = false;
  const writers = Object.entries({ ioredis, nodeRedis }).flatMap(([kind, store]: [string, Store]) =>
    Array.from({ length: WRITERS }, (_, number) => {
      const name = `${kind}-${number}`;
      return { name, written: use(store, name, () => isOver) };
    }),
  );
  const failed = Promise.race(writers.map(({ written }) => written.then(() => undefined)));
  const change = async (): Promise<void> => {
    const dir = ['--dir', join(directory, 'data')];
    await quoin('cluster', 'add', '--count', '2', ...dir);
    await quoin('cluster', 'add', ...dir);
    await onCluster('remove', 'n2');
  };
  // An error of a writer ends the test with that error.
  await Promise.race([change(), failed]);
  isOver = true;

  const client = createClient({ url: `redis://127.0.0.1:${basePort + 3}` });
  client.on('error', () => undefined);
  await client.connect();
  closers.push(() => client.destroy());
  for (const { name, written } of writers) {
    const count = await written;
    const keys = Array.from({ length: count }, (_, number) => `${name}:${number}`);
    expect(await client.mGet(keys)).toEqual(keys.map((_, number) => `value ${number}`));
  }
  const status = JSON.parse(await onCluster('status', '--json')) as { readonly nodes: { id: string }[] };
  expect(status.nodes.map(({ id }) => id).sort()).toEqual(['n1', 'n3', 'n4']);
});
