/** HyperLogLogs have the bytes and the counts of a real Redis. */
import { expect, test } from 'vitest';
import { plain, type Word } from '../support/nodes/test-machine.js';
import { TrialMachine } from '../support/nodes/trial-machine.js';
import { RespError } from '../support/resp-client.js';
import { requireTools } from '../support/tools.js';
import { useRedisServer } from '../support/use-redis.js';

requireTools('redis-server');

const redis = useRedisServer();

/** Elements of all lengths up to five blocks of the hash. */
const makeElements = (from: number, count: number): string[] =>
  Array.from({ length: count }, (_, n) => `${'é'.repeat((from + n) % 37)}${from + n}`);

test('a sketch has the bytes and the count of Redis while it grows from sparse to dense', async () => {
  const store = new TrialMachine();
  const encodings = new Set<number>();
  let added = 0;
  for (const count of [0, 1, 1, 10, 100, 500, 2000, 1, 20_000]) {
    const elements = makeElements(added, count).map((element) => Buffer.from(element, 'latin1'));
    added += count;
    expect(store.run('pfadd', 'k', ...elements)).toBe(await redis.client.call('PFADD', 'k', ...elements));
    expect(store.run('pfadd', 'k', ...elements)).toBe(0);
    const sketch = store.run('get', 'k') as Buffer;
    expect(sketch.toString('hex')).toBe(((await redis.client.call('GET', 'k')) as Buffer).toString('hex'));
    encodings.add(sketch[4]!);
    // Redis counts a copy, because counting changes the header.
    await redis.client.call('SET', 'copy', sketch);
    const estimate = await redis.client.call('PFCOUNT', 'copy');
    store.run('set', 'imported', (await redis.client.call('GET', 'copy')) as Buffer);
    expect([store.run('pfcount', 'k'), store.run('pfcount', 'imported')]).toEqual([estimate, estimate]);
  }
  expect([...encodings]).toEqual([1, 0]);
});

test('unions, stale counts and malformed sketches give the replies of Redis', async () => {
  const store = new TrialMachine();
  const header = (encoding: number): Buffer =>
    Buffer.from([...Buffer.from('HYLL'), encoding, ...Buffer.alloc(10), 0x80]);
  const malformed = [
    Buffer.from('text'),
    header(0),
    header(1),
    header(2),
    Buffer.concat([header(1), Buffer.of(0x7f, 0xfe)]),
    Buffer.concat([header(1), Buffer.of(0x7f, 0xfe, 0x83)]),
    Buffer.concat([header(1), Buffer.of(0x7f, 0xff, 0x00)]),
  ];
  const calls: (readonly [string, ...Word[]])[] = [
    ['pfadd', 'a', ...Array.from({ length: 300 }, (_, n) => n)],
    ['pfadd', 'b', ...Array.from({ length: 300 }, (_, n) => 200 + n)],
    ['pfadd', 'dense', ...Array.from({ length: 3000 }, (_, n) => 400 + n)],
    ['pfcount', 'a', 'b', 'none', 'dense'],
    ...[['a', 'b'], ['none'], ['dense']].flatMap((sources) => [
      ['pfmerge', 'union', ...sources] as const,
      ['get', 'union'] as const,
    ]),
    ['pfcount', 'union'],
    ['pfmerge', 'empty'],
    ['get', 'empty'],
    ['pfcount', 'empty'],
    ['pexpireat', 'a', 4_102_444_800_000],
    ['pfadd', 'a', 'new'],
    ['pfmerge', 'a', 'b'],
    ['pexpiretime', 'a'],
    ['rpush', 'list', 'x'],
    ['pfadd', 'list', 'x'],
    ['set', 'high', Buffer.concat([header(0), Buffer.alloc(12_288, Buffer.of(0xf3, 0x1c, 0x04))])],
    ['pfcount', 'high'],
    ...malformed.flatMap(
      (value) =>
        [
          ['set', 'bad', value],
          ['pfcount', 'bad'],
          ['pfcount', 'a', 'bad'],
          ['pfmerge', 'a', 'bad'],
        ] as const,
    ),
  ];
  for (const call of calls) {
    const reply = await redis.client.call(...call);
    const theirs = reply instanceof RespError ? `-${reply.text}` : plain(reply);
    expect(plain(store.run(...call)), String(call.slice(0, 3))).toEqual(theirs);
  }
});
