/** Users of the change feed that the drills lack: the command line, the cache of node-redis, an embedded cluster, and a large value. */
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';

import { type Bucket, type Change, type Client, connect } from '../../../src/client/index.js';
import { quoin, run } from '../../support/processes/applications.js';
import { Fleet, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';

/** In different slots, so that all groups have some. */
const KEYS = Array.from({ length: 12 }, (_, i) => `seen:${i}`);
const LAST = 16;
const EACH = Array.from({ length: LAST }, (_, i) => String(i + 1));

/** The values of each key, in the order in which a watcher has got them. */
class Seen {
  readonly values = new Map(KEYS.map((key) => [key, [] as string[]]));

  put(key: string, value: string | undefined): void {
    this.values.get(key)?.push(value ?? 'none');
  }

  get isDone(): true | undefined {
    return [...this.values.values()].every((values) => values.at(-1) === String(LAST)) || undefined;
  }
}

interface SentChange {
  readonly type: string;
  readonly key: string;
  readonly value: string;
}

let fleet: Fleet;
let client: Client;
const ended: (() => void)[] = [];

beforeAll(async () => {
  fleet = await Fleet.start({ keys: 'spread', cluster: { electionTimeout: '4s' } });
  client = connect({
    nodes: fleet.nodes.map(({ http }) => `http://${http}`),
    timeoutMs: TIMEOUT_MS,
    attemptTimeoutMs: 30_000,
  });
});

afterAll(async () => {
  for (const end of ended) end();
  client?.close();
  await fleet?.stop();
});

async function follow(bucket: Bucket, seen: Seen): Promise<void> {
  const changes = bucket.watch({ prefix: 'seen:' });
  ended.push(() => void changes.return?.());
  await changes.begun;
  void (async () => {
    for await (const { key, value } of changes) seen.put(key, value?.toString());
  })().catch(() => {});
}

function seenBy({ stdout }: QuoinProcess): Seen {
  const seen = new Seen();
  for (const line of stdout.split('\n').slice(0, -1)) {
    const { key, value } = JSON.parse(line) as SentChange;
    seen.put(key, value);
  }
  return seen;
}

/** Calls `kill` halfway through, and `written` for each acknowledged write. */
async function write(
  bucket: Bucket,
  kill: () => Promise<void>,
  written?: (key: string) => void,
): Promise<void> {
  let killed: Promise<void> | undefined;
  for (const value of EACH) {
    if (value === String(LAST / 2)) killed = kill();
    await Promise.all(KEYS.map((key) => bucket.set(key, value).then(() => written?.(key))));
  }
  await killed;
}

test('a large bitmap reaches its watcher, and resets no other', async () => {
  const bucket = client.bucket();
  const watchers = ['{k}bitmap', '{k}other'].map((prefix) => bucket.watch({ prefix }));
  await Promise.all(watchers.map(({ begun }) => begun));
  const changes = Promise.all(watchers.map(async (watcher) => (await watcher.next()).value as Change));
  // In JSON text these zeros would be six times as long.
  const bitmap = Buffer.alloc(30 * 1024 * 1024);
  await bucket.set('{k}bitmap', bitmap);
  await bucket.set('{k}other', 'x');
  const [own, other] = await changes;
  expect([own!.type, other!.type, own!.value?.equals(bitmap)]).toEqual(['put', 'put', true]);
  for (const watcher of watchers) await watcher.return?.();
});

test('the command line and the cache of node-redis miss nothing when a leader is killed', async () => {
  const url = `redis://${fleet.node('n3').resp}`;
  const command = new QuoinProcess(['watch', 'seen:', '--json', '--after', '0', '--url', url]);
  ended.push(() => command.signal('SIGKILL'));
  const redis = createClient({
    url,
    RESP: 3,
    clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' },
  });
  redis.on('error', () => {});
  ended.push(() => redis.destroy());
  await redis.connect();
  // The command starts with a snapshot, so its output shows when it has begun.
  await waitFor('the command to begin', TIMEOUT_MS, () => command.stdout.includes('reset') || undefined);
  // A read may fail while there is no leader.
  await write(
    client.bucket(),
    () => fleet.kill('n1'),
    (key) => void redis.get(key).catch(() => {}),
  );
  await waitFor('the last line', TIMEOUT_MS, () => seenBy(command).isDone);
  // The command gets each group's snapshot when it reaches that group, which may have its first values by then.
  for (const values of seenBy(command).values.values())
    expect(values).toEqual(EACH.slice(EACH.indexOf(values[0]!)));
  const readAll = () => Promise.all(KEYS.map((key) => redis.get(key)));
  await expect.poll(readAll).toEqual(KEYS.map(() => String(LAST)));
  // Until the writes ended, each cached value may have been invalidated before its next read.
  await expect.poll(() => readAll().then(() => redis.clientSideCache?.stats().hitCount)).toBeGreaterThan(0);
});

test('a near cache keeps no process alive', async () => {
  const program = await run(`
    import { connect } from 'quoin/client';
    const client = connect({ nodes: ['http://${fleet.node('n3').http}'] });
    console.log(await client.bucket('default', { nearCache: {} }).getText('${KEYS[0]}'));
  `);
  expect([await program.exited, program.output()]).toEqual([0, `${LAST}\n`]);
});

test('a watcher of an embedded cluster goes on when a node stops', async () => {
  const cluster = await quoin.startCluster({ nodes: 3 });
  try {
    const seen = new Seen();
    await follow(cluster.bucket(), seen);
    await write(cluster.bucket(), () => cluster.nodes[0]!.stop());
    await waitFor('all changes', TIMEOUT_MS, () => seen.isDone);
    for (const key of KEYS) expect(seen.values.get(key)).toEqual(EACH);
  } finally {
    await cluster.stop();
  }
});
