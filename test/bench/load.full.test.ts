/** The load generator against a server that replies at once: the requests that it sends and the results that it reports. */
import { type AddressInfo, createServer, type Server } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { runLoad } from '../../bench/load/generator.js';
import { type LoadOptions, parseLoadOptions, UsageError } from '../../bench/load/options.js';
import { Zipf } from '../../bench/load/zipf.js';
import { computeSlot } from '../../src/base/slots.js';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

/** Starts a server that replies to every request of two or three arguments; returns its port and the requests received. */
async function listen(
  answer: (name: string) => string | undefined,
): Promise<{ readonly port: number; readonly seen: string[] }> {
  const seen: string[] = [];
  const server = createServer((socket) => {
    let pending = '';
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      pending += chunk.toString('latin1');
      for (;;) {
        const match = /^\*(\d+)\r\n((?:\$\d+\r\n[^\r]*\r\n)*)/.exec(pending);
        const words = match?.[2]?.split('\r\n').filter((_, index) => index % 2 === 1);
        if (match === null || words === undefined || words.length < Number(match[1])) return;
        pending = pending.slice(match[0].length);
        seen.push(words.join(' '));
        const reply = answer(words[0] ?? '');
        if (reply === undefined) socket.destroy();
        else socket.write(reply);
      }
    });
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { port: (server.address() as AddressInfo).port, seen };
}

function options(port: number, ...args: string[]): LoadOptions {
  const parsed = parseLoadOptions(['--url', `redis://127.0.0.1:${port}`, ...args], {});
  if (parsed === undefined) throw new Error('help was not asked for');
  return parsed;
}

describe('load generator', () => {
  test('a closed loop sends as many requests as asked for, and counts each answer once', async () => {
    const { port, seen } = await listen(() => '+OK\r\n');
    const result = await runLoad(options(port, '--requests', '1000', '--clients', '7', '--pipeline', '4'));
    expect(seen).toHaveLength(1000);
    expect(result).toMatchObject({ requests: 1000, errors: 0 });
    expect(result.latencyMs.p50).toBeLessThanOrEqual(result.latencyMs.p99);
    expect(result.latencyMs.p99).toBeLessThanOrEqual(result.latencyMs.max);
  });

  test('an open loop sends as many requests as asked for', async () => {
    const { port, seen } = await listen(() => '+OK\r\n');
    const result = await runLoad(options(port, '--requests', '300', '--clients', '3', '--rate', '10000'));
    expect(seen).toHaveLength(300);
    expect(result.requests).toBe(300);
  });

  test('reads and writes come in the ratio asked for', async () => {
    const { port, seen } = await listen((name) => (name === 'GET' ? '$-1\r\n' : '+OK\r\n'));
    await runLoad(options(port, '--requests', '2000', '--read-ratio', '0.9'));
    const reads = seen.filter((request) => request.startsWith('GET ')).length;
    expect(reads).toBeGreaterThan(1700);
    expect(reads).toBeLessThan(1900);
  });

  test('the same seed asks for the same keys', async () => {
    const first = await listen(() => '+OK\r\n');
    const second = await listen(() => '+OK\r\n');
    await runLoad(options(first.port, '--requests', '100', '--clients', '1', '--seed', '5'));
    await runLoad(options(second.port, '--requests', '100', '--clients', '1', '--seed', '5'));
    expect(second.seen).toEqual(first.seen);
  });

  test('error answers are counted, not fatal', async () => {
    const { port } = await listen((name) => (name === 'SET' ? '-ERR no\r\n' : '$-1\r\n'));
    const result = await runLoad(options(port, '--requests', '100', '--read-ratio', '0'));
    expect(result).toMatchObject({ requests: 100, errors: 100 });
  });

  test('the bucket is selected before the first request', async () => {
    const { port, seen } = await listen(() => '+OK\r\n');
    await runLoad(options(port, '--requests', '1', '--clients', '1', '--bucket', 'sessions'));
    expect(seen[0]).toBe('SELECT sessions');
  });

  test('with a route each client asks a node for its own keys alone', async () => {
    let ports: readonly number[] = [];
    const word = (text: string): string => `$${text.length}\r\n${text}\r\n`;
    const half = (first: number, last: number, port = 0): string =>
      `*3\r\n:${first}\r\n:${last}\r\n*2\r\n${word('127.0.0.1')}:${port}\r\n`;
    const answer = (name: string): string =>
      name === 'CLUSTER' ? `*2\r\n${half(0, 8191, ports[0])}${half(8192, 16383, ports[1])}` : '+OK\r\n';
    const nodes = [await listen(answer), await listen(answer)];
    ports = nodes.map(({ port }) => port);
    await runLoad(
      options(ports[0]!, '--bucket', 'raft', '--route', 'leaders', '--requests', '400', '--clients', '4'),
    );
    expect(nodes[0]!.seen.slice(0, 2)).toEqual(['SELECT raft', 'CLUSTER SLOTS']);
    const slots = nodes.map(({ seen }) =>
      seen
        .flatMap((request) => /key:\d+/.exec(request)?.[0] ?? [])
        .map((key) => computeSlot(Buffer.from(key))),
    );
    expect(slots.map(({ length }) => length > 100)).toEqual([true, true]);
    expect(slots.map((all) => all.every((slot) => slot < 8192))).toEqual([true, false]);
    expect(Math.min(...slots[1]!)).toBeGreaterThanOrEqual(8192);
  });

  test('an unknown bucket ends the run with its name', async () => {
    const { port } = await listen(() => '-ERR no such bucket\r\n');
    await expect(runLoad(options(port, '--bucket', 'nowhere'))).rejects.toThrow("no bucket 'nowhere'");
  });

  test('a server that leaves with requests unanswered ends the run', async () => {
    const { port } = await listen(() => undefined);
    await expect(runLoad(options(port, '--clients', '2'))).rejects.toThrow('unanswered');
  });

  test('a port where no process listens ends the run', async () => {
    const { port } = await listen(() => '+OK\r\n');
    for (const server of servers.splice(0)) await new Promise((resolve) => server.close(resolve));
    await expect(runLoad(options(port))).rejects.toThrow('ECONNREFUSED');
  });
});

const REPLIES: Readonly<Record<string, string>> = {
  GET: '$1\r\nx\r\n',
  SET: '+OK\r\n',
  SCAN: '*2\r\n$1\r\n0\r\n*1\r\n$1\r\nx\r\n',
};

describe('workloads of YCSB', () => {
  const ask = async (...args: string[]) => {
    const { port, seen } = await listen((name) => REPLIES[name]);
    const result = await runLoad(
      options(port, '--skip-fill', '--requests', '2000', '--clients', '4', ...args),
    );
    return { seen, operations: result.operations, requests: result.requests };
  };

  test.each([
    ['a', { read: 0.5, update: 0.5 }],
    ['b', { read: 0.95, update: 0.05 }],
    ['c', { read: 1 }],
    ['d', { read: 0.95, insert: 0.05 }],
    ['e', { scan: 0.95, insert: 0.05 }],
    ['f', { read: 0.5, 'read-modify-write': 0.5 }],
  ])('%s asks for %j', async (letter, shares) => {
    const { operations, requests } = await ask('--ycsb', letter);
    expect(requests).toBe(2000);
    expect(Object.keys(operations).sort()).toEqual(Object.keys(shares).sort());
    for (const [kind, share] of Object.entries(shares)) {
      const { requests: count = 0 } = operations[kind as keyof typeof operations] ?? {};
      expect(Math.abs(count / 2000 - share)).toBeLessThan(0.05);
    }
  });

  test('a read-modify-write reads a key, then writes the same one, and counts once', async () => {
    const { seen } = await ask('--ycsb', 'f', '--clients', '1');
    const writes = seen.flatMap((request, index) => (request.startsWith('SET ') ? [index] : []));
    expect(writes.length).toBeGreaterThan(900);
    for (const index of writes) expect(seen[index - 1]).toBe(`GET ${seen[index]!.split(' ')[1]}`);
  });

  test('reads of the latest keys follow the inserts', async () => {
    const { seen } = await ask('--ycsb', 'd', '--clients', '1', '--keys', '1000');
    const inserted = seen.filter((request) => request.startsWith('SET ')).length;
    const numbers = seen
      .filter((request) => request.startsWith('GET '))
      .map((request) => Number(request.slice(8)));
    expect(Math.max(...numbers)).toBeGreaterThanOrEqual(1000);
    expect(Math.max(...numbers)).toBeLessThan(1000 + inserted);
    // Of 1000 keys the ten latest get about a third of all reads.
    expect(numbers.filter((number) => number >= 990).length / numbers.length).toBeGreaterThan(0.25);
  });

  test('a scan begins at a key and asks for at most 100', async () => {
    const { seen } = await ask('--ycsb', 'e');
    const counts = seen.flatMap((request) => /^SCAN \d+ COUNT (\d+)$/.exec(request)?.[1] ?? []).map(Number);
    expect(Math.min(...counts)).toBeGreaterThanOrEqual(1);
    expect(Math.max(...counts)).toBeLessThanOrEqual(100);
    expect(Math.max(...counts)).toBeGreaterThan(90);
  });

  test('with Zipf each key gets the requests that its rank says', () => {
    const zipf = new Zipf();
    const draws = 100_000;
    const counts = new Uint32Array(1000);
    for (let i = 0; i < draws; i++) counts[zipf.rank(1000, (i + 0.5) / draws)]!++;
    const weights = Array.from(counts, (_, index) => (index + 1) ** -0.99);
    const shareOfFirst = (ranks: number, of: ArrayLike<number>): number => {
      const all = Array.from(of);
      const sum = (some: readonly number[]): number => some.reduce((total, one) => total + one, 0);
      return sum(all.slice(0, ranks)) / sum(all);
    };
    for (const ranks of [1, 2, 10, 100, 500])
      expect(Math.abs(shareOfFirst(ranks, counts) - shareOfFirst(ranks, weights))).toBeLessThan(0.02);
    const scrambled = Array.from({ length: 1000 }, (_, index) => zipf.scrambled(100, (index + 0.5) / 1000));
    expect(Math.min(...scrambled)).toBeGreaterThanOrEqual(0);
    expect(Math.max(...scrambled)).toBeLessThan(100);
  });
});

describe('a load of a duration', () => {
  test('goes on with another node when one ends, and counts what was unanswered as errors', async () => {
    let answered = 0;
    const first = await listen(() => (++answered <= 10 ? '+OK\r\n' : undefined));
    const second = await listen(() => '+OK\r\n');
    const urls = `redis://127.0.0.1:${first.port},redis://127.0.0.1:${second.port}`;
    const command = parseLoadOptions(['--url', urls, '--clients', '1', '--duration', '300ms'], {});
    const result = await runLoad(command!);
    expect(result.errors).toBe(1);
    expect(second.seen.length).toBeGreaterThan(0);
    expect(result.requests).toBe(first.seen.length + second.seen.length);
  });

  test('counts the time of a stall for all that was due in it', async () => {
    let count = 0;
    // Nothing is answered before the last request has come, 200 ms after the first one was due.
    const { port } = await listen(() => (++count < 200 ? '' : '+OK\r\n'.repeat(200)));
    const result = await runLoad(options(port, '--clients', '1', '--rate', '1000', '--requests', '200'));
    expect(result.latencyMs.max).toBeGreaterThanOrEqual(199);
    expect(result.latencyMs.p50).toBeGreaterThanOrEqual(95);
  });
});

describe('options of the load generator', () => {
  test('several URLs spread the clients over several nodes', () => {
    const parsed = parseLoadOptions(['--url', 'redis://a:1,redis://b:2'], {});
    expect(parsed?.targets).toEqual([
      { host: 'a', port: 1 },
      { host: 'b', port: 2 },
    ]);
  });

  test.each([
    [['--url', 'redis://app:a%2Fb@a:1,redis://b:2'], { username: 'app', password: 'a/b' }],
    [['--url', 'redis://app@a:1'], { username: 'app', password: 'from the variable' }],
    [['--user', 'app'], { username: 'app', password: 'from the variable' }],
  ])('%j logs in as %j', (args, login) => {
    expect(parseLoadOptions(args, { QUOIN_PASSWORD: 'from the variable' })?.login).toEqual(login);
  });

  test('the URL comes from the environment when none is given', () => {
    expect(parseLoadOptions([], { QUOIN_URL: 'redis://c:3' })?.targets).toEqual([{ host: 'c', port: 3 }]);
  });

  test.each([
    [['--clients', '0']],
    [['--clients', 'many']],
    [['--read-ratio', '2']],
    [['--url', 'http://a:1']],
    [['--unknown']],
    [['--ycsb', 'g']],
    [['--ycsb', 'a', '--read-ratio', '1']],
    [['--distribution', 'normal']],
    [['--duration', '60']],
    [['--duration', '1s', '--requests', '5']],
    [['--skip-fill']],
    [['stray']],
  ])('%j is wrong usage', (args) => {
    expect(() => parseLoadOptions(args, {})).toThrow(UsageError);
  });

  test('help is not an error', () => {
    expect(parseLoadOptions(['--help'], {})).toBeUndefined();
  });
});
