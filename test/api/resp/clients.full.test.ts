/** Real clients against real servers: redis-cli and redis-benchmark (Debian: redis-tools), ioredis, node-redis. */
import { execFile } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';
import { Cluster, Redis } from 'ioredis';
import { createClient, createCluster } from 'redis';
import { describe, expect, it } from 'vitest';
import { createCommandTable } from '../../../src/api/resp/commands/index.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { startRedisServer } from '../../support/processes/redis-server.js';
import { textOf } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';
import { openCluster, openServer, type TestServer } from './test-server.js';

requireTools('redis-benchmark', 'redis-cli', 'redis-server');

function run(program: string, args: readonly string[], input = ''): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(
      program,
      args,
      { timeout: 50_000, maxBuffer: 64 * 1024 * 1024 },
      (error, stdout, stderr) => {
        if (error === null) resolve(stdout + stderr);
        else if (error.code === 'ENOENT') {
          reject(new Error(`${program} is missing: install the Debian package redis-tools`));
        } else reject(new Error(`${error.message}\n${stdout}\n${stderr}`));
      },
    );
    // A program without input may have ended already.
    child.stdin?.on('error', () => undefined);
    child.stdin?.end(input);
  });
}

function port(server: TestServer): number {
  return splitAddress(server.address).port;
}

async function redirecting(servers: readonly TestServer[]): Promise<void> {
  for (const server of servers) {
    const client = await server.connect();
    expect(await client.command('CONFIG', 'SET', 'cluster-redirects', 'yes')).toBe('OK');
  }
}

/** Each node leads a third; or one node leads two groups and another none, with and without redirects. */
const SHAPES = [
  { leaders: 'three leaders', host: '127.0.0.1', skewed: false, redirects: false, masters: 3 },
  { leaders: 'three leaders, redirects', host: '127.0.0.1', skewed: false, redirects: true, masters: 3 },
  { leaders: 'three leaders on IPv6, redirects', host: '::1', skewed: false, redirects: true, masters: 3 },
  { leaders: 'two leaders and a replica', host: '127.0.0.1', skewed: true, redirects: false, masters: 2 },
  {
    leaders: 'two leaders and a replica, redirects',
    host: '127.0.0.1',
    skewed: true,
    redirects: true,
    masters: 2,
  },
] as const;

async function openShape(shape: (typeof SHAPES)[number]): Promise<TestServer[]> {
  const servers = await openCluster(shape.host);
  if (shape.skewed) for (const { node } of servers) node.leaders.set(3, 'n1');
  if (shape.redirects) await redirecting(servers);
  return servers;
}

describe('redis-cli', () => {
  it('runs a session of commands', async () => {
    const server = await openServer();
    const session = [
      'SET greeting "hello world"',
      'GET greeting',
      'INCR n',
      'MULTI',
      'INCR n',
      'EXEC',
      'TYPE n',
      '',
    ];
    const output = await run('redis-cli', ['-p', String(port(server)), '--no-raw'], session.join('\n'));
    expect(output.trim().split('\n')).toEqual([
      'OK',
      '"hello world"',
      '(integer) 1',
      'OK',
      'QUEUED',
      '1) (integer) 2',
      'string',
    ]);
  });

  it('shows the same hints as before a real Redis', async () => {
    const server = await openServer();
    const redis = await startRedisServer();
    const helpFrom = async (at: number, group: string): Promise<Map<string, string>> => {
      const text = stripVTControlCharacters(await run('redis-cli', ['-p', String(at), 'help', `@${group}`]));
      const lines = [...text.matchAll(/^ {2}([A-Z_]+) ?(.*?)\r?\n {2}summary:/gm)];
      return new Map(lines.map(([, name = '', syntax = '']) => [name, syntax]));
    };
    try {
      // Except for commands that have subcommands, here or there, and those that Redis 7.0 lacks.
      const table = createCommandTable();
      const described = table.entries.filter(
        ({ name, shape }) => shape.syntax !== undefined && name !== 'object' && (shape.since ?? '') < '7.1',
      );
      const names = new Set(described.map(({ name }) => name.toUpperCase()));
      let compared = 0;
      for (const group of ['string', 'bitmap', 'generic', 'transactions', 'connection', 'server']) {
        const theirs = await helpFrom(redis.port, group);
        for (const [name, syntax] of await helpFrom(port(server), group)) {
          if (!names.has(name)) continue;
          expect([name, syntax]).toEqual([name, theirs.get(name)]);
          compared++;
        }
      }
      expect(compared).toBeGreaterThan(60);
    } finally {
      await redis.stop();
    }
  });

  it('speaks RESP3', async () => {
    const server = await openServer();
    const output = await run('redis-cli', [
      '-3',
      '-p',
      String(port(server)),
      '--no-raw',
      'CONFIG',
      'GET',
      'save',
    ]);
    expect(output.trim()).toBe('1# "save" => ""');
  });

  it('loads many keys through its pipe mode', async () => {
    const server = await openServer();
    const lines = Array.from({ length: 20_000 }, (_, i) => `SET word:${i} value-${i}\r\n`);
    const output = await run('redis-cli', ['-p', String(port(server)), '--pipe'], lines.join(''));
    expect(output).toContain('errors: 0, replies: 20000');
    const client = await server.connect();
    expect(await client.command('DBSIZE')).toBe(20_000);
    expect(await client.command('GET', 'word:19999')).toBe('value-19999');
  });

  it('follows redirects in cluster mode, and finds the cluster whole', async () => {
    const servers = await openCluster();
    await redirecting(servers);
    const first = String(port(servers[0]!));
    for (const key of ['a', 'b', 'c']) {
      expect(await run('redis-cli', ['-c', '-p', first, 'SET', key, `value of ${key}`])).toContain('OK');
    }
    expect(await run('redis-cli', ['-c', '-p', first, 'GET', 'a'])).toContain('value of a');
    const check = await run('redis-cli', ['--cluster', 'check', `127.0.0.1:${first}`]);
    expect(check).toContain('[OK] All 16384 slots covered.');
    expect(check).toContain('[OK] All nodes agree about slots configuration.');
  });
});

describe('redis-benchmark', () => {
  it('runs plain, pipelined and in cluster mode', async () => {
    const servers = await openCluster();
    await redirecting(servers);
    const common = ['-q', '-n', '2000', '-c', '20', '-d', '64', '-r', '1000', '-t', 'set,get,incr,mset'];
    const single = await openServer();
    const plain = await run('redis-benchmark', ['-p', String(port(single)), ...common]);
    expect(plain).toMatch(/SET: [\d.]+ requests per second/);
    expect(plain).toMatch(/MSET .*: [\d.]+ requests per second/);
    expect(await run('redis-benchmark', ['-p', String(port(single)), '-P', '16', ...common])).toMatch(
      /GET: [\d.]+/,
    );
    const clustered = await run('redis-benchmark', [
      '-p',
      String(port(servers[0]!)),
      '--cluster',
      '-q',
      '-n',
      '2000',
      '-c',
      '20',
      '-r',
      '1000',
      '-t',
      'set,get',
    ]);
    expect(clustered).toContain('Cluster has 3 master nodes');
    expect(clustered).toMatch(/GET: [\d.]+ requests per second/);
    expect(clustered).not.toMatch(/error|WARN/i);
    for (const server of servers) {
      const client = await server.connect();
      const stats = textOf(await client.command('INFO', 'commandstats'));
      expect(stats).toMatch(/cmdstat_set:calls=\d+,.*failed_calls=0/);
    }
  });
});

describe('ioredis', () => {
  it('works plain: strings, pipelines, transactions, binary values', async () => {
    const server = await openServer();
    const redis = new Redis(port(server), '127.0.0.1');
    try {
      expect(await redis.set('a', '1')).toBe('OK');
      expect(await redis.incr('a')).toBe(2);
      expect(await redis.get('absent')).toBe(null);
      const bytes = Buffer.from([0, 1, 2, 13, 10, 255]);
      await redis.set('bytes', bytes);
      expect(await redis.getBuffer('bytes')).toEqual(bytes);
      expect(await redis.pipeline().set('b', 'x').get('b').incr('b').exec()).toEqual([
        [null, 'OK'],
        [null, 'x'],
        [expect.objectContaining({ message: 'ERR value is not an integer or out of range' })],
      ]);
      expect(await redis.multi().set('{t}a', '1').get('{t}a').exec()).toEqual([
        [null, 'OK'],
        [null, '1'],
      ]);
      expect(await redis.mget('a', 'b')).toEqual(['2', 'x']);
      const keys: string[] = [];
      for await (const page of redis.scanStream({ match: '*', count: 2 })) keys.push(...(page as string[]));
      expect(keys.sort()).toEqual(['a', 'b', 'bytes', '{t}a']);
    } finally {
      redis.disconnect();
    }
  });

  it.each(SHAPES)('works in cluster mode with $leaders', async (shape) => {
    const servers = await openShape(shape);
    const redis = new Cluster([{ host: shape.host, port: port(servers[0]!) }], { scaleReads: 'slave' });
    try {
      for (let i = 0; i < 50; i++) expect(await redis.set(`key:${i}`, String(i))).toBe('OK');
      for (let i = 0; i < 50; i++) expect(await redis.get(`key:${i}`)).toBe(String(i));
      expect(redis.nodes('master')).toHaveLength(shape.masters);
    } finally {
      redis.disconnect();
    }
  });
});

describe('node-redis', () => {
  it('works plain: strings, pipelines, transactions, WATCH', async () => {
    const server = await openServer();
    const redis = createClient({ url: `redis://${server.address}` });
    await redis.connect();
    try {
      expect(await redis.set('a', '1')).toBe('OK');
      expect(await redis.get('a')).toBe('1');
      expect(await Promise.all([redis.incr('a'), redis.incr('a'), redis.get('a')])).toEqual([2, 3, '3']);
      expect(await redis.multi().set('b', 'x').get('b').exec()).toEqual(['OK', 'x']);
      expect(await redis.configGet('save')).toEqual({ save: '' });
      const keys: string[] = [];
      for await (const page of redis.scanIterator({ COUNT: 1 })) keys.push(...page);
      expect(keys.sort()).toEqual(['a', 'b']);
      await redis.watch('a');
      const other = redis.duplicate();
      await other.connect();
      await other.set('a', 'changed');
      await expect(redis.multi().set('a', 'mine').exec()).rejects.toThrow(/watch/i);
      other.destroy();
    } finally {
      redis.destroy();
    }
  });

  it.each(SHAPES)('works in cluster mode with $leaders', async (shape) => {
    const servers = await openShape(shape);
    const redis = createCluster({
      rootNodes: [{ socket: splitAddress(servers[0]!.address) }],
      useReplicas: true,
    });
    await redis.connect();
    try {
      for (let i = 0; i < 50; i++) expect(await redis.set(`key:${i}`, String(i))).toBe('OK');
      for (let i = 0; i < 50; i++) expect(await redis.get(`key:${i}`)).toBe(String(i));
      expect(redis.masters).toHaveLength(shape.masters);
      expect(await redis.multi().set('{t}a', '1').get('{t}a').exec()).toEqual(['OK', '1']);
    } finally {
      redis.destroy();
    }
  });
});

describe('clients that ask each master for its keys', () => {
  const keys = Array.from({ length: 30 }, (_, i) => `key:${i}`);

  it.each(SHAPES)(
    'count and find each key once when they say what they are, with $leaders',
    async (shape) => {
      const servers = await openShape(shape);
      const cluster = createCluster({
        rootNodes: [{ socket: splitAddress(servers[0]!.address) }],
        defaults: { name: 'cluster:billing' },
      });
      await cluster.connect();
      const redis = new Cluster([{ host: shape.host, port: port(servers[0]!) }], {
        redisOptions: { connectionName: 'cluster' },
      });
      try {
        for (const key of keys) await cluster.set(key, 'v');
        expect(await cluster.dbSize()).toBe(keys.length);
        await redis.get('key:1');
        const masters = redis.nodes('master');
        const sizes = await Promise.all(masters.map((node) => node.dbsize()));
        expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(keys.length);
        const scanned: string[] = [];
        for (const node of masters)
          for await (const page of node.scanStream({ count: 4 })) scanned.push(...(page as string[]));
        expect(scanned.sort()).toEqual([...keys].sort());
      } finally {
        cluster.destroy();
        redis.disconnect();
      }
    },
  );

  it('need the option of docs/reference/redis.md, beside plain clients of the same process that see the whole', async () => {
    const servers = await openCluster();
    const address = splitAddress(servers[0]!.address);
    const plain = [
      new Redis(address.port, address.host),
      createClient({ url: `redis://${servers[1]!.address}` }),
    ] as const;
    await plain[1].connect();
    for (const key of keys) await plain[0].set(key, 'v');
    const sizeSeenBy = async (options: { connectionName?: string }): Promise<number> => {
      const redis = new Cluster([address], { redisOptions: options });
      await redis.get('a');
      const sizes = await Promise.all(redis.nodes('master').map((node) => node.dbsize()));
      redis.disconnect();
      return sizes.reduce((sum, size) => sum + size, 0);
    };
    const sizeCountedBy = async (defaults: { name?: string }): Promise<number> => {
      const redis = createCluster({ rootNodes: [{ socket: address }], defaults });
      await redis.connect();
      const size = await redis.dbSize();
      redis.destroy();
      return size;
    };
    try {
      expect(await sizeSeenBy({ connectionName: 'cluster' })).toBe(keys.length);
      expect(await sizeCountedBy({ name: 'cluster' })).toBe(keys.length);
      expect(await sizeSeenBy({})).toBe(3 * keys.length);
      expect(await sizeCountedBy({})).toBe(3 * keys.length);
      expect([await plain[0].dbsize(), await plain[1].dbSize()]).toEqual([keys.length, keys.length]);
    } finally {
      plain[0].disconnect();
      plain[1].destroy();
    }
  });

  it('are told apart from plain ones, which see the whole on every node', async () => {
    const servers = await openCluster();
    const client = await servers[0]!.connect();
    for (const key of keys) await client.command('SET', key, 'v');
    const info = await run('redis-cli', ['--cluster', 'info', servers[0]!.address]);
    expect(info).toContain(`[OK] ${keys.length} keys in 3 masters.`);
    for (const server of servers) {
      const session = 'DBSIZE\nCLUSTER NODES\nDBSIZE\n';
      const plain = await run('redis-cli', ['-p', String(port(server))], session);
      expect(plain.match(/^\d+$/gm)).toEqual(['30', '30']);
      const other = await server.connect();
      expect(await other.command('KEYS', '*')).toHaveLength(keys.length);
      await other.command('CLIENT', 'SETNAME', 'cluster');
      expect(await other.command('DBSIZE')).toBeLessThan(keys.length);
      await other.command('RESET');
      expect(await other.command('DBSIZE')).toBe(keys.length);
    }
  });
});
