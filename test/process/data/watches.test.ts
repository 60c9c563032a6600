/** Watchers of every kind, and caches that use the same change feed, while a group's leader with connected watchers is killed. */

import { setTimeout as delay } from 'node:timers/promises';
import type { ClientReadableStream } from '@grpc/grpc-js';
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';

import type { WatchReply } from '../../../src/api/grpc/messages.js';
import { type Bucket, type Client, connect } from '../../../src/client/index.js';
import { clientOf } from '../../api/grpc/grpc-fixture.js';
import { quoin, run } from '../../support/processes/applications.js';
import { Fleet, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';

/** In different slots, so that all groups have some. */
const KEYS = Array.from({ length: 12 }, (_, i) => `seen:${i}`);
const LAST = 60;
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
  fleet = await Fleet.start({ keys: 'spread', hasElections: true });
  client = connect({ nodes: fleet.nodes.map(({ http }) => `http://${http}`) });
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

/** Connects again, at another node, as a browser would. `begun` is called once. */
async function followEvents(seen: Seen, begun: () => void): Promise<void> {
  const ending = new AbortController();
  ended.push(() => ending.abort());
  let position = '';
  for (let attempt = 0; !ending.signal.aborted; attempt++)
    try {
      const { http } = fleet.nodes[attempt % fleet.nodes.length]!;
      const answer = await fetch(`http://${http}/v1/watch/default?prefix=seen:`, {
        headers: position === '' ? {} : { 'last-event-id': position },
        signal: ending.signal,
      });
      let text = '';
      for await (const chunk of answer.body!.pipeThrough(new TextDecoderStream())) {
        text += chunk;
        const events = text.split('\n\n');
        text = events.pop()!;
        for (const event of events)
          for (const line of event.split('\n')) {
            if (line.startsWith('id: ')) position = line.slice(4);
            if (!line.startsWith('data: ')) continue;
            const { key, value } = JSON.parse(line.slice(6)) as SentChange;
            seen.put(key, value);
          }
        begun();
      }
    } catch {
      // The node was killed.
    }
}

/** The same over gRPC. */
function followCalls(seen: Seen, begun: () => void): void {
  let after = '';
  let isOver = false;
  const begin = (attempt: number): void => {
    if (isOver) return;
    const kv = clientOf('quoin.v1.KV', fleet.nodes[attempt % fleet.nodes.length]!.grpc);
    const watch = kv.Watch as (request: object) => ClientReadableStream<WatchReply>;
    const call = watch.call(kv, { prefix: Buffer.from('seen:'), after });
    call.on('data', ({ changes = [], position }: WatchReply) => {
      for (const { key, value } of changes)
        seen.put(Buffer.from(key).toString(), Buffer.from(value).toString());
      after = position;
      begun();
    });
    call.once('error', () => {
      kv.close();
      begin(attempt + 1);
    });
    ended.push(() => {
      isOver = true;
      call.cancel();
      kv.close();
    });
  };
  begin(0);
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
  keys = KEYS,
  written: (key: string, value: string) => void = () => {},
): Promise<void> {
  let killed: Promise<void> | undefined;
  const set = async (key: string, value: string): Promise<void> => {
    await bucket.set(key, value);
    written(key, value);
  };
  for (const value of EACH) {
    if (value === String(LAST / 2)) killed = kill();
    await Promise.all(keys.map((key) => set(key, value)));
  }
  await killed;
}

test('watchers over HTTP, gRPC, in TypeScript and on the command line miss nothing when a leader is killed', async () => {
  const [overHttp, overGrpc, inTypeScript] = [new Seen(), new Seen(), new Seen()];
  await follow(client.bucket(), inTypeScript);
  await new Promise<void>((resolve) => void followEvents(overHttp, resolve));
  await new Promise<void>((resolve) => followCalls(overGrpc, resolve));
  const words = ['watch', 'seen:', '--json', '--after', '0', '--url', `redis://${fleet.nodes[1]!.resp}`];
  const command = new QuoinProcess(words);
  ended.push(() => command.signal('SIGKILL'));
  // The command starts with a snapshot, so its output shows when it has begun.
  await waitFor('the command to begin', TIMEOUT_MS, () => command.stdout.includes('reset') || undefined);
  await write(client.bucket(), () => fleet.kill('n1'));
  const all = [overHttp, overGrpc, inTypeScript];
  await waitFor('all changes', TIMEOUT_MS, () => all.every(({ isDone }) => isDone === true) || undefined);
  await waitFor('the last line', TIMEOUT_MS, () => seenBy(command).isDone);
  for (const { values } of all) for (const key of KEYS) expect(values.get(key)).toEqual(EACH);
  // The command gets each group's snapshot when it reaches that group, which may have its first values by then.
  for (const values of seenBy(command).values.values())
    expect(values).toEqual(EACH.slice(EACH.indexOf(values[0]!)));
});

const MAX_STALENESS_MS = 1000;
const CACHED = KEYS.map((key) => `cached:${key}`);

/** Reads all keys repeatedly, and records values that are staler than allowed. */
class CacheReader {
  readonly tooOld: string[] = [];
  readonly #bucket: Bucket;
  readonly #written: { readonly key: string; readonly value: string; readonly atMs: number }[] = [];
  #isOver = false;

  constructor(bucket: Bucket) {
    this.#bucket = bucket;
  }

  written(key: string, value: string): void {
    this.#written.push({ key, value, atMs: performance.now() });
  }

  async run(): Promise<void> {
    while (!this.#isOver) {
      for (const key of CACHED) {
        const dueMs = performance.now() - MAX_STALENESS_MS;
        const due = this.#written.findLast((one) => one.key === key && one.atMs <= dueMs);
        const value = await this.#bucket.getText(key);
        if (Number(value ?? 0) < Number(due?.value ?? 0))
          this.tooOld.push(`${key}: ${value} after ${due?.value}`);
      }
      await delay(1);
    }
  }

  end(): void {
    this.#isOver = true;
  }
}

test('caches of applications and Redis clients follow when a leader is killed', async () => {
  fleet.startNode('n1');
  await fleet.untilReady();
  const redis = createClient({
    url: `redis://${fleet.node('n3').resp}`,
    RESP: 3,
    clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' },
  });
  redis.on('error', () => {});
  ended.push(() => redis.destroy());
  await redis.connect();
  const reader = new CacheReader(
    client.bucket('default', { nearCache: { maxStalenessMs: MAX_STALENESS_MS } }),
  );
  const reading = reader.run();
  const hasLast = async (): Promise<true | undefined> => {
    const values = await Promise.all(CACHED.map((key) => redis.get(key)));
    return values.every((value) => value === String(LAST)) || undefined;
  };
  const writer = connect({ nodes: fleet.nodes.map(({ http }) => `http://${http}`) });
  ended.push(() => writer.close());
  await write(
    writer.bucket(),
    () => fleet.kill('n2'),
    CACHED,
    (key, value) => {
      reader.written(key, value);
      // It may fail while there is no leader.
      redis.get(key).catch(() => {});
    },
  );
  await waitFor('the last values in node-redis', TIMEOUT_MS, hasLast);
  await delay(MAX_STALENESS_MS);
  reader.end();
  await reading;
  expect(reader.tooOld).toEqual([]);
  // Until the writes ended, each cached value may have been invalidated before its next read.
  await expect.poll(() => hasLast().then(() => redis.clientSideCache?.stats().hitCount)).toBeGreaterThan(0);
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
