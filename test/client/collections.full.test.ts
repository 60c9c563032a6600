/** Typed handles, over every transport. The nodes are fake, and share one real state machine. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { StoreRequest } from '../../src/api/resp/session/pending.js';
import type { Bucket, ChangeOptions } from '../../src/client/bucket/bucket.js';
import type { Request } from '../../src/replication/request.js';
import { type OpenWay, openWay, WAYS } from '../support/bucket-ways.js';
import { disableInlineCollections } from '../support/elements.js';
import { MachineStore } from '../support/nodes/machine-store.js';

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const names = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => `m${String(index).padStart(3, '0')}`);

const ANY_BYTES = Buffer.from([0, 255, 13, 10, 0xef, 0xbf, 0xbd]);

/** A write, a read, a loop and `clear` of each type. */
function usesOf(bucket: Bucket, key: string, options?: ChangeOptions) {
  const [hash, list, set, sorted] = [
    bucket.hash(key),
    bucket.list(key),
    bucket.setOf(key),
    bucket.sortedSet(key),
  ];
  const stream = bucket.stream(key);
  return {
    writes: [
      () => hash.set('a', '1', options),
      () => list.push('a', options),
      () => list.shift(options),
      () => set.add('a', options),
      () => sorted.add('a', 1, options),
      () => stream.add({ a: '1' }, options),
      () => stream.group('g').create(options),
      () => stream.group('g').read('c', options),
      () => sorted.shift({ ...options, waitMs: 10_000 }),
      ...[hash, list, set, sorted, stream].map((handle) => () => handle.clear(options)),
    ],
    reads: [
      () => hash.get('a', options),
      () => list.at(0, options),
      () => set.has('a', options),
      () => sorted.score('a', options),
      () => collect(stream.entries(options)),
      () => collect(stream.follow(options)),
      ...[hash.keys(options), list.values(options), set.values(options), sorted.entries(options)].map(
        (items) => () => collect<unknown>(items),
      ),
    ],
  };
}

describe.each(WAYS)('collections over %s', (way) => {
  const store = new MachineStore({ keys: 'spread' });
  let open: OpenWay;
  let bucket: Bucket;
  const requests = (): Request[] => open.nodes.flatMap((node) => node.requests);
  const forgetRequests = (): void => {
    for (const node of open.nodes) node.requests.length = 0;
  };

  beforeAll(async () => {
    store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    store.createTogether('together');
    open = await openWay(way, {}, store);
    for (const node of open.nodes) node.recording = true;
    bucket = open.bucket();
  });
  afterAll(() => open.close());
  beforeEach(async () => {
    await bucket.delete('key');
    forgetRequests();
  });

  test('a hash sets, reads and deletes fields like a Map', async () => {
    const hash = bucket.hash('key');
    expect([await hash.size(), await hash.get('name'), await hash.toObject()]).toEqual([0, undefined, {}]);
    expect([await hash.set('name', 'Ada'), await hash.set('name', 'Adä')]).toEqual([true, false]);
    expect([await hash.setIfAbsent('name', 'x'), await hash.setIfAbsent('', '')]).toEqual([false, true]);
    expect([await hash.setMany({ a: '1', name: 'Adä' }), await hash.setMany(new Map([['b', '2']]))]).toEqual([
      1, 1,
    ]);
    expect([await hash.increment('a'), await hash.increment('new', -5)]).toEqual([2, -5]);
    expect(await hash.getMany(['name', 'none', ''])).toEqual(['Adä', undefined, '']);
    expect([await hash.has('a'), await hash.delete('a'), await hash.delete('a')]).toEqual([
      true,
      true,
      false,
    ]);
    expect([await hash.has('a'), await hash.deleteMany(['', 'new', 'none'])]).toEqual([false, 2]);
    expect([await hash.size(), await hash.toObject()]).toEqual([2, { name: 'Adä', b: '2' }]);
    await hash.clear();
    expect(await bucket.has('key')).toBe(false);
  });

  test('a field named __proto__ is a field like any other', async () => {
    await bucket.hash('key').json().set('__proto__', { admin: true });
    const fields = await bucket.hash('key').json().toObject();
    expect([Object.keys(fields), fields.admin]).toEqual([['__proto__'], undefined]);
  });

  test('hash fields expire individually, and a collection expires as a whole', async () => {
    const hash = bucket.hash('key');
    await hash.setMany({ brief: '1', kept: '2' });
    const touched = [hash.touch('brief', 1000), hash.touch('kept', 1000), hash.touch('none', 1000)];
    expect(await Promise.all(touched)).toEqual([true, true, false]);
    expect([
      await hash.touch('kept', Number.POSITIVE_INFINITY),
      await hash.touch('kept', Number.POSITIVE_INFINITY),
    ]).toEqual([true, true]);
    store.machine.nowMs += 2000;
    expect([await hash.toObject(), await bucket.touch('key', 1000)]).toEqual([{ kept: '2' }, true]);
    store.machine.nowMs += 2000;
    expect(await hash.size()).toBe(0);
  });

  test('a list pushes, pops and indexes values like an Array', async () => {
    const list = bucket.list('key');
    expect([await list.pop(), await list.shift(), await list.at(0)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect([await list.push('d'), await list.pushMany(['e', 'd', 'f'])]).toEqual([1, 4]);
    expect([await list.unshift('c'), await list.unshiftMany(['a', 'b'])]).toEqual([5, 7]);
    expect([await list.pushMany([]), await list.length(), await list.at(-1)]).toEqual([7, 7, 'f']);
    expect([await list.indexOf('d'), await list.indexOf('x')]).toEqual([3, -1]);
    expect([await list.includes('a'), await list.includes('x')]).toEqual([true, false]);
    await list.set(1, 'B');
    await expect(list.set(7, 'x')).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect([await list.remove('d'), await list.shift(), await list.pop()]).toEqual([2, 'a', 'f']);
    await list.trim(1);
    expect(await list.slice()).toEqual(['c', 'e']);
  });

  test('slices of lists and sorted sets match Array.slice', async () => {
    const values = ['a', 'b', 'c'];
    await bucket.list('key').pushMany(values);
    const sorted = bucket.sortedSet('slices');
    await sorted.addMany(values.map((value, index) => [value, index]));
    const indexes = [undefined, -4, -3, -1, 0, 2, 4];
    for (const start of indexes)
      await Promise.all(
        indexes.map(async (end) => {
          const reversed = (await sorted.slice(start, end, { reverse: true })).map(({ member }) => member);
          expect([await bucket.list('key').slice(start, end), reversed], `${start}, ${end}`).toEqual([
            values.slice(start, end),
            values.toReversed().slice(start, end),
          ]);
        }),
      );
  });

  test('a set adds, tests and deletes members like a Set', async () => {
    const set = bucket.setOf('key');
    expect([await set.add('a'), await set.add('a'), await set.addMany(new Set('abcd'))]).toEqual([
      true,
      false,
      3,
    ]);
    expect([await set.has('a'), await set.delete('a'), await set.delete('a')]).toEqual([true, true, false]);
    expect([await set.has('a'), await set.deleteMany(['b', 'x']), await set.size()]).toEqual([false, 1, 2]);
    expect((await set.toArray()).sort()).toEqual(['c', 'd']);
    expect([await set.pop(), await set.pop(), await set.pop()].sort()).toEqual(['c', 'd', undefined]);
  });

  test('a sorted set orders members by score', async () => {
    const sorted = bucket.sortedSet('key');
    expect([await sorted.add('b', 5), await sorted.add('b', 0.1)]).toEqual([true, false]);
    const more = { low: -Infinity, high: Infinity, c: 1e21, d: 7 };
    expect(await sorted.addMany(Object.entries(more))).toBe(4);
    expect([await sorted.increment('b', 0.2), await sorted.increment('e')]).toEqual([0.1 + 0.2, 1]);
    expect([await sorted.score('c'), await sorted.score('x')]).toEqual([1e21, undefined]);
    expect([await sorted.has('c'), await sorted.has('x'), await sorted.size()]).toEqual([true, false, 6]);
    const ranks = [sorted.rank('b'), sorted.rank('b', { reverse: true }), sorted.rank('x')];
    expect(await Promise.all(ranks)).toEqual([1, 4, undefined]);
    expect([await sorted.count({ min: 1, max: 7 }), await sorted.count()]).toEqual([2, 6]);
    expect([await sorted.shift(), await sorted.pop()]).toEqual([
      { member: 'low', score: -Infinity },
      { member: 'high', score: Infinity },
    ]);
    expect([await sorted.deleteRange({ max: 1 }), await sorted.delete('d')]).toEqual([2, true]);
    expect([await sorted.deleteMany(['c', 'd']), await sorted.shift()]).toEqual([1, undefined]);
  });

  test('a stream keeps entries in the order of their ids', async () => {
    const stream = bucket.stream('key');
    const ids = async (entries: AsyncIterable<{ readonly id: string }>) =>
      (await collect(entries)).map(({ id }) => id).join(' ');
    expect([await stream.length(), await stream.lastId(), await ids(stream)]).toEqual([0, '0-0', '']);
    for (const id of ['1', '2', '2-1', '3', '4', '5']) await stream.add({ id }, { id });
    await expect(stream.add({ a: '1' }, { id: '5' })).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect([await stream.get('2-1'), await stream.get('9')]).toEqual([{ id: '2-1' }, undefined]);
    expect(await ids(stream.entries({ pageSize: 2 }))).toBe('1-0 2-0 2-1 3-0 4-0 5-0');
    expect(await ids(stream.entries({ from: '2', to: '4', pageSize: 1 }))).toBe('2-0 2-1 3-0');
    expect(await ids(stream.entries({ to: '5', reverse: true, limit: 3, pageSize: 2 }))).toBe('4-0 3-0 2-1');
    expect([await stream.delete('3'), await stream.deleteMany(['3', '4'])]).toEqual([true, 1]);
    expect([await stream.trim({ minId: '2' }), await stream.trim({ maxLength: 2 })]).toEqual([1, 1]);
    const id = await stream.json().add(new Map([['n', [1]]]), { maxLength: 1 });
    expect([await stream.lastId(), await collect(stream.json())]).toEqual([id, [{ id, fields: { n: [1] } }]]);
    expect(await stream.bytes().get(id)).toEqual({ n: Buffer.from('[1]') });
    await stream.clear();
    expect(await bucket.has('key')).toBe(false);
  });

  test('a consumer group delivers each entry to one consumer, and another can claim it', async () => {
    const stream = bucket.stream('key');
    const group = stream.group('mailers');
    await expect(group.read('a')).rejects.toMatchObject({ message: expect.stringContaining('mailers') });
    expect([await group.create(), await group.create(), await group.read('a')]).toEqual([true, false, []]);
    const all = names(30).map((name, index) => ({ id: `${index + 1}-0`, fields: { name } }));
    for (const { id, fields } of all) await stream.add(fields, { id });
    expect([await group.read('a'), await group.read('b', { limit: 50 })]).toEqual([
      all.slice(0, 1),
      all.slice(1),
    ]);
    expect([await group.acknowledge('1'), await group.acknowledgeMany(['1', '2'])]).toEqual([true, 1]);
    expect([await group.pendingCount(), await group.claim('a', { minIdleMs: 1000 })]).toEqual([28, []]);
    store.machine.nowMs += 2000;
    expect(await group.claim('a', { minIdleMs: 1000, limit: 27 })).toEqual(all.slice(2, 29));
    expect(await group.claim('a', { minIdleMs: 1000 })).toEqual(all.slice(29));
    await stream.group('late').create({ after: '29' });
    expect(await stream.group('late').read('a', { limit: 5 })).toEqual(all.slice(29));
    expect([await group.destroy(), await group.destroy()]).toEqual([true, false]);
  });

  test('iterators fetch page by page, and stop fetching after a break', async () => {
    disableInlineCollections();
    const all = names(25);
    const [hash, list, set] = [bucket.hash('hash'), bucket.list('list'), bucket.setOf('set')];
    const sorted = bucket.sortedSet('sorted');
    await hash.setMany(all.map((name) => [name, `${name}!`]));
    await Promise.all([list.pushMany(all), set.addMany(all)]);
    await sorted.addMany(all.map((name, index) => [name, Math.floor(index / 10)]));
    const paged = { pageSize: 5 };
    expect((await collect(hash)).sort()).toEqual(all.map((name) => [name, `${name}!`]));
    expect((await collect(hash.keys(paged))).sort()).toEqual(all);
    expect((await collect(hash.values(paged))).sort()).toEqual(all.map((name) => `${name}!`));
    expect([await collect(list), await collect(list.values(paged))]).toEqual([all, all]);
    expect([(await collect(set)).sort(), (await collect(set.values(paged))).sort()]).toEqual([all, all]);
    expect(await collect(sorted)).toEqual(await sorted.slice());
    const backwards = await collect(sorted.entries({ ...paged, max: 1, reverse: true, limit: 12 }));
    expect(backwards.map(({ member }) => member)).toEqual(all.slice(8, 20).reverse());
    const beginLoops = () => [
      hash.entries(paged),
      list.values(paged),
      set.values(paged),
      sorted.entries(paged),
    ];
    for (const loop of beginLoops()) {
      forgetRequests();
      await collect<unknown>(loop);
      expect(requests().length).toBeGreaterThan(1);
    }
    for (const loop of beginLoops()) {
      forgetRequests();
      for await (const _ of loop) break;
      expect(requests()).toHaveLength(1);
    }
  });

  test.each([0, 7, 100_000])('binary values of %i bytes round-trip unchanged', async (size) => {
    const value = Buffer.alloc(size, ANY_BYTES);
    const given = Buffer.from(value);
    const list = bucket.list(ANY_BYTES).bytes();
    const pushing = list.push(given);
    given.fill('x');
    await pushing;
    const found = [...(await collect(list)), await list.shift()];
    expect(found.map((bytes) => bytes?.equals(value))).toEqual([true, true]);
  });

  test('set members and hash fields may be binary', async () => {
    await bucket.hash('key').bytes().set(ANY_BYTES, ANY_BYTES);
    await bucket.setOf('bytes').bytes().add(ANY_BYTES);
    await bucket.sortedSet('scored').bytes().add(ANY_BYTES, 1);
    expect(await bucket.hash('key').bytes().get(ANY_BYTES)).toEqual(ANY_BYTES);
    expect(await collect(bucket.setOf('bytes').bytes())).toEqual([ANY_BYTES]);
    expect(await collect(bucket.sortedSet('scored').bytes())).toEqual([{ member: ANY_BYTES, score: 1 }]);
  });

  test('JSON values are validated on write and on read', async () => {
    const jobs = bucket.list('key').json(z.object({ at: z.string().transform((text) => new Date(text)) }));
    await jobs.push({ at: '2027-01-06' });
    const refused = jobs.pushMany([{ at: '2027-01-07' }, { at: 5 as never }, undefined as never]);
    await expect(refused).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(await jobs.slice()).toEqual([{ at: new Date('2027-01-06') }]);
    await bucket.list('key').json().pushMany([null, 0]);
    expect(await bucket.list('key').json().slice(1)).toEqual([null, 0]);
    await expect(jobs.at(1)).rejects.toMatchObject({ code: 'WRONG_TYPE' });
  });

  test('a key of another type is rejected with WRONG_TYPE, and keeps its value', async () => {
    await bucket.set('key', 'text');
    for (const use of Object.values(usesOf(bucket, 'key')).flat())
      await expect(use()).rejects.toMatchObject({ code: 'WRONG_TYPE', definite: true });
    expect(await bucket.getText('key')).toBe('text');
  });

  test.each([
    ['eventual', 'NOT_SUPPORTED', "bucket 'eventual' with quorum replication holds strings alone"],
    ['nowhere', 'UNKNOWN_BUCKET', "no bucket 'nowhere'"],
  ])('collections in the bucket %s are rejected with %s', async (name, code, text) => {
    for (const use of Object.values(usesOf(open.bucket(name), 'key')).flat())
      await expect(use()).rejects.toMatchObject({ code, message: expect.stringContaining(text) });
  });

  test('a write with a fencing token succeeds only while its lock is held', async () => {
    const together = open.bucket('together');
    const token = await together.lock('lock', async ({ token }) => {
      expect(await together.list('held').pushMany(['a', 'b'], { token })).toBe(2);
      expect(await together.list('held').slice(0, 1, { token } as ChangeOptions)).toEqual(['a']);
      await together.sortedSet('scores').add('a', 1.5, { token });
      expect(await together.sortedSet('scores').shift({ token })).toEqual({ member: 'a', score: 1.5 });
      await expect(together.hash('held').set('a', '1', { token })).rejects.toMatchObject({
        code: 'WRONG_TYPE',
      });
      return token;
    });
    for (const write of usesOf(together, 'key', { token }).writes)
      await expect(write()).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect(await together.has('key')).toBe(false);
    await expect(bucket.list('key').push('a', { token })).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  });

  test('increment sets its TTL only on a new counter', async () => {
    const expiry = async (key: string) => (await bucket.getEntry(key))?.expiresAt?.getTime();
    const hour = { ttlMs: 3_600_000 };
    expect(await bucket.increment('key', 2, hour)).toBe(2);
    const expiresAtMs = store.machine.nowMs + hour.ttlMs;
    store.machine.nowMs += 1000;
    expect([await bucket.increment('key', 3, hour), await expiry('key')]).toEqual([5, expiresAtMs]);
    store.machine.nowMs = expiresAtMs + 1;
    expect(await bucket.increment('key', 1, hour)).toBe(1);
    await bucket.set('key', 'text');
    await expect(bucket.increment('key', 1, hour)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect([await bucket.getText('key'), await expiry('key')]).toEqual(['text', undefined]);
    await expect(open.bucket('eventual').increment('key', 1, hour)).rejects.toMatchObject({
      code: 'READ_MODIFY_WRITE',
    });
    const together = open.bucket('together');
    const count = (token: number) => together.increment('counter', 1, { ...hour, token });
    const lost = await together.lock('counting', async ({ token }) => (await count(token)) && token);
    await expect(count(lost)).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect(await together.getText('counter')).toBe('1');
  });

  test('an aborted signal rejects a call before anything is sent', async () => {
    const reason = new Error('enough');
    for (const use of Object.values(usesOf(bucket, 'key', { signal: AbortSignal.abort(reason) })).flat())
      await expect(use()).rejects.toBe(reason);
    expect(requests()).toEqual([]);
  });

  test('a write that creates a collection invalidates its key in the near cache', async () => {
    const near = open.bucket('default', { nearCache: { maxStalenessMs: 60_000 } });
    expect([await near.get('key'), await near.has('key')]).toEqual([undefined, false]);
    await near.list('key').push('a');
    expect([await near.has('key'), await near.list('key').slice()]).toEqual([true, ['a']]);
  });

  test('small calls are pipelined over the Redis protocol and through a proxy', async () => {
    await bucket.list('key').push('a');
    await bucket.list('key').at(0);
    const isPipelined = way === 'the Redis protocol' || way === 'a proxy';
    expect(requests().map((request) => request instanceof StoreRequest)).toEqual([isPipelined, isPipelined]);
  });

  test('an oversized key or member is rejected with KEY_TOO_LARGE', async () => {
    const long = 'k'.repeat(65_537);
    for (const call of [() => bucket.list(long).push('a'), () => bucket.setOf('key').add(long)])
      await expect(call()).rejects.toMatchObject({ code: 'KEY_TOO_LARGE' });
  });

  test('invalid arguments are rejected before anything is sent', async () => {
    const [hash, list, sorted] = [bucket.hash('key'), bucket.list('key'), bucket.sortedSet('key')];
    for (const call of [
      () => list.push('a', 'b' as never),
      () => list.push(5 as never),
      () => list.pushMany('abc'),
      () => list.at(0.5),
      () => list.slice(0, Number.NaN),
      () => list.push('a', { token: 0 }),
      () => hash.setMany(['ab'] as never),
      () => hash.setMany(null as never),
      () => hash.increment('a', 0.5),
      () => hash.touch('a', -1),
      () => sorted.add('a', Number.NaN),
      () => sorted.add('a', '1' as never),
      () => sorted.deleteRange({}),
      () => list.shift({ waitMs: -1 }),
      () => bucket.stream('key').add({}),
      () => bucket.stream('key').get('+'),
      () => bucket.stream('key').trim({}),
      () =>
        bucket
          .stream('key')
          .group('g')
          .claim('c', undefined as never),
      () => collect(sorted.entries({ limit: 0 })),
      () => collect(hash.keys({ pageSize: 0 })),
    ])
      await expect(call(), String(call)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(requests()).toEqual([]);
  });
});
