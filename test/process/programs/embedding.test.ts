/** The embedding API as the documentation shows it, used on one cluster through node handles, the cluster handle and the client. */
import { readdirSync, readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect as connectSocket, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { effort, IS_CAMPAIGN } from '../../support/effort.js';
import {
  cleanUp,
  connect,
  end,
  newDirectory,
  quoin,
  ROOT,
  run,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { EXAMPLE_OUTPUT } from '../../support/processes/installation.js';

type Cluster = Awaited<ReturnType<typeof quoin.startCluster>>;

let directory: string;
beforeEach(() => {
  directory = newDirectory();
});
afterEach(cleanUp);

async function collect<T>(keys: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const key of keys) found.push(key);
  return found;
}

/** The TypeScript blocks of a page that import `name`, as programs. */
function programsIn(page: string, name: string): string[] {
  const text = readFileSync(join(ROOT, page), 'utf8');
  const blocks = [...text.matchAll(/^```ts\n(.*?)^```/gms)].map(([, code]) => code ?? '');
  return blocks.filter((code) => code.includes(`from '${name}'`));
}

const compile = (code: string): string => transformSync(code, { loader: 'ts', target: 'node26' }).code;

const PLAIN_OPEN = "new Quoin('./.data/quoin')";
const SEPARATOR = '--- end of a program ---\n';

/**
 * Runs programs in one process, which must end by itself, and resolves with the output of each. Programs with `PLAIN_OPEN` share a node
 * that is emptied between them, except in the campaign.
 */
async function runPrograms(codes: readonly string[]): Promise<string[]> {
  const toPath = (name: string): string => JSON.stringify(join(directory, name));
  const modules = codes.map((code, index) => {
    const path = toPath(code.includes(PLAIN_OPEN) && !IS_CAMPAIGN ? 'shared' : String(index));
    return compile(toOneMachine(code).replaceAll(/'\.\/[\w.-]*data(\/quoin)?'/g, path));
  });
  const program = await run(`
    import { open } from 'quoin';
    const store = await open(${toPath('shared')});
    for (const code of ${JSON.stringify(modules)}) {
      const resolved = code.replace(/(?<= from ")[^"]+(?=";)/g, (name) => import.meta.resolve(name));
      await import('data:text/javascript,' + encodeURIComponent(resolved));
      process.stdout.write(${JSON.stringify(SEPARATOR)});
      for await (const key of store.bucket().scanBytes()) await store.bucket().delete(key);
    }
    await store.close();`);
  expect([await end(program), program.output()]).toEqual([0, expect.not.stringContaining('Error')]);
  return program.output().split(SEPARATOR);
}

/** Turns the program for several machines into one for a single node on loopback, which waits for no signal. */
function toOneMachine(code: string): string {
  return code
    .replace("await once(process, 'SIGTERM');", '')
    .replaceAll(/join: \[.*?\]/g, 'join: []')
    .replaceAll(/`\$\{host\}:\d+`/g, "'127.0.0.1:0'");
}

describe('the documentation', () => {
  test('has programs in the README that run unchanged and exit', async () => {
    const results = [];
    for (const code of programsIn('README.md', 'quoin')) {
      const program = await run(compile(code), { QUOIN_URL: directory });
      results.push([await end(program), program.output()]);
    }
    expect(results).toEqual([[0, 'welcome, ada@example.com\n']]);
  });

  test('has programs in the guides that exit, and print what their comments say', async () => {
    const readPrograms = (name: string): string[] => {
      const codes = programsIn(`docs/develop/${name}.md`, 'quoin');
      expect(codes, name).not.toEqual([]);
      return codes;
    };
    const commented = ['collections', 'json', 'tables', 'jobs'].flatMap(readPrograms);
    const guides = ['open', 'embedding', 'buckets', 'transactions', 'watches', 'near-caches', 'messages'];
    const outputs = await runPrograms([...commented, ...guides.flatMap(readPrograms)]);
    expect(outputs).toContain(EXAMPLE_OUTPUT);
    for (const [index, code] of commented.entries()) {
      const printed = [...code.matchAll(/console\.log\(.*; \/\/ (.*\n)/g)].map(([, line]) => line).join('');
      expect(outputs[index], code).toBe(printed);
    }
  });
});

describe('a cluster in this process', () => {
  let cluster: Cluster;
  const https = (): string[] => cluster.nodes.map(({ addresses }) => `http://${addresses.http}`);
  const closers: (() => unknown)[] = [];

  beforeAll(async () => {
    cluster = await quoin.startCluster({
      buckets: [{ name: 'default' }, { name: 'brief', engine: 'memory', ttl: '1500ms' }],
    });
  });
  afterEach(async () => {
    for (const close of closers.splice(0).reverse()) await close();
  });
  afterAll(() => cluster.close());

  /** Returns handles of the same bucket from every node, the cluster and the client. */
  function ways(name = 'default') {
    const client = connect({ nodes: https() });
    closers.push(() => client.close());
    return [...cluster.nodes.map((node) => node.bucket(name)), cluster.bucket(name), client.bucket(name)];
  }

  test('returns the same data through every node and transport', async () => {
    const buckets = ways();
    for (const [index, writer] of buckets.entries()) {
      const version = await writer.set('shared', `by ${index}`);
      for (const reader of buckets)
        expect(await reader.getEntry('shared')).toEqual({
          value: Buffer.from(`by ${index}`),
          version,
          expiresAt: undefined,
        });
    }
    const [first, , , , client] = buckets;
    expect(await client?.delete('shared')).toBe(true);
    expect(await first?.delete('shared')).toBe(false);
  });

  test('delivers each message to the subscribers of all its handles', async () => {
    const client = connect({ nodes: https() });
    closers.push(() => client.close());
    const handles = [...cluster.nodes, cluster, client];
    const subscriptions = handles.map((handle) => handle.subscribe('news'));
    await Promise.all(subscriptions.map((subscription) => subscription.ready()));
    for (const [index, handle] of handles.entries())
      expect(await handle.publish('news', String(index))).toBe(handles.length);
    for (const subscription of subscriptions)
      for (const index of handles.keys())
        expect((await subscription.next()).value).toEqual({
          type: 'message',
          message: Buffer.from(String(index)),
        });
    for (const subscription of subscriptions) await subscription.return?.();
  });

  test('lets exactly one of concurrent compareAndSet calls win', async () => {
    const buckets = ways();
    for (let round = 0; round < effort(20, 4); round++) {
      const before = (await buckets[0]?.getEntry('race'))?.version ?? 'absent';
      const versions = await Promise.all(
        buckets.map((bucket, index) => bucket.compareAndSet('race', before, `${round}/${index}`)),
      );
      const winners = versions.flatMap((version, index) => (version === undefined ? [] : [index]));
      expect(winners).toHaveLength(1);
      expect(await buckets[0]?.getText('race')).toBe(`${round}/${winners[0]}`);
    }
  });

  test('scans every stable key despite concurrent inserts and deletes', async () => {
    const [bucket, other] = ways();
    if (bucket === undefined || other === undefined) throw new Error('two ways');
    const lasting = Array.from({ length: effort(300, 30) }, (_, index) => `lasting:${index}`);
    await Promise.all(lasting.map((key) => bucket.set(key, '')));
    const writer = new AbortController();
    const writing = (async () => {
      for (let count = 0; !writer.signal.aborted; count++) {
        await other.set(`lasting:new:${count}`, '');
        await other.delete(`lasting:new:${count}`);
        await other.set(`unrelated:${count % 50}`, '');
      }
    })();
    for (const way of ways()) {
      const seen = await collect(way.scan({ prefix: 'lasting:', pageSize: 7 }));
      expect(seen.filter((key) => !key.startsWith('lasting:'))).toEqual([]);
      expect(lasting.filter((key) => !seen.includes(key))).toEqual([]);
    }
    writer.abort();
    await writing;
  });

  test('expires keys by their own TTL or that of their bucket', async () => {
    const [bucket, , , , client] = ways();
    const [brief] = ways('brief');
    if (bucket === undefined || client === undefined || brief === undefined) throw new Error('three ways');
    await bucket.set('hour', 'x', { ttlMs: 3_600_000 });
    const entry = await bucket.getEntry('hour');
    expect(entry?.expiresAt).toBeInstanceOf(Date);
    expect(await client.getEntry('hour')).toEqual(entry);
    await client.set('soon', 'x', { ttlMs: 400 });
    await brief.set('own', 'x');
    await brief.set('endless', 'x', { ttlMs: Number.POSITIVE_INFINITY });
    for (const [where, key] of [
      [bucket, 'soon'],
      [brief, 'own'],
    ] as const)
      await waitFor(`${key} to go`, TIMEOUT_MS, async () =>
        (await where.get(key)) === undefined ? true : undefined,
      );
    expect(await brief.getText('endless')).toBe('x');
  });

  test('stores large values, and many small ones concurrently', async () => {
    const [bucket, , , , client] = ways();
    if (bucket === undefined || client === undefined) throw new Error('two ways');
    const large = Buffer.alloc(5_000_000, 'quoin');
    await bucket.set('large', large);
    expect((await client.get('large'))?.equals(large)).toBe(true);
    expect((await bucket.get('large'))?.equals(large)).toBe(true);
    const keys = Array.from({ length: 2000 }, (_, index) => `small:${index}`);
    await Promise.all(keys.map((key) => bucket.set(key, key)));
    const values = await Promise.all(keys.map((key) => bucket.getText(key)));
    expect(values).toEqual(keys);
  });

  test('rejects an oversized key or unknown bucket with the same code on every transport', async () => {
    const key = Buffer.alloc(65_537);
    for (const way of ways())
      await expect(way.set(key, '')).rejects.toMatchObject({ code: 'KEY_TOO_LARGE', definite: true });
    for (const way of ways('nowhere'))
      await expect(way.get('key')).rejects.toMatchObject({ code: 'UNKNOWN_BUCKET' });
    expect(await cluster.bucket().get('key')).toBeUndefined();
  });

  test('accepts r and w per call in an eventual bucket, on every transport', async () => {
    const all = ways('quorum');
    for (const [number, way] of all.entries()) {
      const key = `chosen:${number}`;
      await way.set(key, 'everywhere', { w: 3 });
      // All copies have it, so any one of them is enough.
      for (const other of all) expect(await other.getText(key, { r: 1 })).toBe('everywhere');
      expect(await way.delete(key, { w: 3 })).toBe(true);
      for (const other of all) expect(await other.get(key, { r: 1 })).toBeUndefined();
      const tooMany = [
        () => way.get(key, { r: 4 }),
        () => way.set(key, '', { w: 4 }),
        () => way.delete(key, { w: 4 }),
      ];
      for (const call of tooMany)
        await expect(call()).rejects.toMatchObject({
          code: 'WRONG_ARGUMENTS',
          message: expect.stringContaining('must be a whole number from 1 to 3'),
        });
    }
    for (const way of ways()) {
      const misplaced = [
        () => way.get('key', { r: 1 }),
        () => way.set('key', '', { w: 1 }),
        () => way.delete('key', { w: 1 }),
      ];
      for (const call of misplaced)
        await expect(call()).rejects.toMatchObject({
          code: 'WRONG_ARGUMENTS',
          message: expect.stringContaining(
            "belongs to buckets of quorum replication; 'default' is one of raft",
          ),
        });
    }
  });

  test('applies a write once when the client retries it after a lost reply', async () => {
    // A proxy that drops the response to the first request of every other connection.
    let connections = 0;
    let swallowed = 0;
    const sockets = new Set<Socket>();
    const target = cluster.nodes[1]?.addresses.http ?? '';
    const proxy: Server = createServer((incoming) => {
      const loses = ++connections % 2 === 1;
      const outgoing = connectSocket(Number(target.split(':')[1]), '127.0.0.1');
      for (const socket of [incoming, outgoing]) {
        sockets.add(socket);
        socket.on('error', () => undefined);
      }
      incoming.pipe(outgoing);
      outgoing.on('data', (chunk) => {
        if (!loses) incoming.write(chunk);
        else {
          swallowed++;
          incoming.destroy();
          outgoing.destroy();
        }
      });
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    closers.push(() => {
      for (const socket of sockets) socket.destroy();
      return new Promise((resolve) => proxy.close(resolve));
    });
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const client = connect({ nodes: [url], maxInflight: 8 });
    closers.push(() => client.close());
    const bucket = client.bucket();
    // If the write were executed twice, the second run would find the key and report a conflict.
    const keys = Array.from({ length: 40 }, (_, index) => `once:${index}`);
    const versions = await Promise.all(keys.map((key) => bucket.compareAndSet(key, 'absent', 'x')));
    expect(versions.filter((version) => version === undefined)).toEqual([]);
    const deleted = await Promise.all(keys.map((key) => bucket.delete(key)));
    expect(deleted).toEqual(keys.map(() => true));
    expect(swallowed).toBeGreaterThan(0);
  });

  test('runs the client example of the guide', async () => {
    await cluster.bucket().set('greeting', 'hello');
    const [code = '', ...others] = programsIn('docs/develop/client.md', 'quoin/client');
    expect(others).toEqual([]);
    const urls = https();
    const program = await run(
      compile(code).replace(/http:\/\/127\.0\.0\.1:800(\d)/g, (_, n) => urls[Number(n) - 1] ?? ''),
    );
    expect([await end(program), program.output()]).toEqual([0, 'hello\n']);
  });

  test('rejects an unknown option', async () => {
    const options = { nodes: 1, dataDir: directory };
    await expect(quoin.startCluster(options)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('did you mean dir?'),
    });
  });

  test('fails to start on a port that is in use, and leaves no directory behind', async () => {
    const basePort = await freeBasePort(quoinPortOffsets(1));
    const port = basePort + 1000;
    const blocker = createHttpServer();
    await new Promise<void>((resolve) => blocker.listen(port, '127.0.0.1', resolve));
    closers.push(() => new Promise((resolve) => blocker.close(resolve)));
    const before = readdirSync(tmpdir()).filter((name) => name.startsWith('quoin-'));
    const starting = quoin.startCluster({ nodes: 1, basePort });
    await expect(starting).rejects.toMatchObject({
      code: 'ADDRESS_IN_USE',
      message: expect.stringContaining(`127.0.0.1:${port}`),
    });
    const after = readdirSync(tmpdir()).filter((name) => name.startsWith('quoin-'));
    expect(after.filter((name) => !before.includes(name) && existsOfOurs(name))).toEqual([]);
  });
});

/** Other programs on this machine have temporary directories of their own. */
function existsOfOurs(name: string): boolean {
  try {
    return readFileSync(join(tmpdir(), name, 'n1', 'LOCK'), 'utf8').startsWith(`${process.pid}\n`);
  } catch {
    return false;
  }
}
