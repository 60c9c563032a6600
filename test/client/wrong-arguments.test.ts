/** One table of wrong arguments gives the same answers on all transports. */
import { beforeAll, describe, expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { LIMITS } from '../../src/base/limits.js';
import type { Bucket } from '../../src/client/index.js';
import { openWay, WAYS } from '../support/bucket-ways.js';
import { MachineStore } from '../support/nodes/machine-store.js';

const MAX = Number.MAX_SAFE_INTEGER;
const NOT_WHOLE = [null, '5', 1.5, Number.NaN, Number.POSITIVE_INFINITY, 5n, new Date(5), MAX + 1];
const NEVER_MS = Number.POSITIVE_INFINITY;
const NOT_TTLS = [...NOT_WHOLE.filter((value) => value !== NEVER_MS), 0, -1, -NEVER_MS];
const NOT_BYTES = [undefined, null, 5, {}, ['a']];
const NOT_SIGNALS = [null, 5000, new AbortController()];
const SIGNALS = [undefined, new AbortController().signal];

const first = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();

type Row = readonly [
  name: string,
  call: (bucket: Bucket, value: never) => unknown,
  wrong: unknown[],
  right: unknown[],
];

const TABLE: readonly Row[] = [
  ['key', (bucket, key) => bucket.delete(key), NOT_BYTES, ['', new Uint8Array(1)]],
  ['value', (bucket, value) => bucket.set('key', value), NOT_BYTES, ['']],
  ['TTL', (bucket, ttlMs) => bucket.set('key', '2', { ttlMs }), NOT_TTLS, [undefined, NEVER_MS]],
  ['TTL of touch', (bucket, ttlMs) => bucket.touch('key', ttlMs), [...NOT_TTLS, undefined], [NEVER_MS, 5]],
  [
    'TTL of a field',
    (bucket, ttlMs) => bucket.hash('hash').touch('a', ttlMs),
    [...NOT_TTLS, undefined],
    [NEVER_MS],
  ],
  ['increment', (bucket, by) => bucket.increment('key', by), NOT_WHOLE, [undefined, 0, -MAX]],
  [
    'version',
    (bucket, version) => bucket.compareAndSet('key', version, '2'),
    [...NOT_WHOLE, undefined],
    [MAX],
  ],
  ['signal', (bucket, signal) => bucket.set('key', '2', { signal }), NOT_SIGNALS, SIGNALS],
  ['signal of a list', (bucket, signal) => bucket.list('list').push('a', { signal }), NOT_SIGNALS, SIGNALS],
  ['list of keys', (bucket, keys) => bucket.getMany(keys), ['key', {}, undefined], [new Set(['key'])]],
  ['list of JSON keys', (bucket, keys) => bucket.json().getMany(keys), ['key'], [[]]],
  [
    'list of pairs',
    (bucket, pairs) => bucket.setMany(pairs),
    [{ key: '2' }, ['key', 'value']],
    [new Map([['key', '2']])],
  ],
  ['list of JSON pairs', (bucket, pairs) => bucket.json().setMany(pairs), [['key', 'value']], [[['key', 2]]]],
  [
    'set of fields',
    (bucket, fields) => bucket.hash('hash').setMany(fields),
    [Promise.resolve({}), new Date(5)],
    [{}],
  ],
  ['filter', (bucket, options) => first(bucket.scan(options)), ['user:', /user/], [undefined, {}]],
  ['direction', (bucket, reverse) => first(bucket.entries({ reverse })), ['desc', -1], [true, 1, 'false']],
  ['direction of ranks', (bucket, reverse) => bucket.sortedSet('z').rank('a', { reverse }), ['desc'], [null]],
  ['transaction', (bucket, work) => bucket.transaction(work), [undefined, []], [() => 1]],
  ['handler', (bucket, onInvalid) => bucket.json(undefined, { onInvalid }), ['skip'], [undefined]],
  ['job', (bucket, job) => bucket.once('job', '0 0 1 1 *', job).stop(), [Promise.resolve()], [() => 1]],
  ['job name', (bucket, name) => bucket.once(name, '0 0 1 1 *', () => 1).stop(), [undefined], ['job']],
  [
    'delay',
    (bucket, maxDelayMs) => bucket.once('job', '0 0 1 1 *', () => 1, { maxDelayMs }).stop(),
    ['1h', -1, null],
    [0],
  ],
];

describe.each(WAYS)('over %s', (way) => {
  let bucket: Bucket;

  beforeAll(async () => {
    const store = new MachineStore();
    store.machine.level = HIGHEST_LEVEL;
    store.createTogether('data');
    const open = await openWay(way, {}, store);
    bucket = open.bucket('data');
    return () => open.close();
  });

  test.each(TABLE)(
    'an invalid %s is rejected without effect, and a valid one is accepted',
    async (_, call, wrong, right) => {
      await bucket.set('key', '1', { ttlMs: 3_600_000 });
      const before = await bucket.getEntry('key');
      const attempt = async (value: unknown): Promise<unknown> => await call(bucket, value as never);
      for (const value of wrong)
        await expect(attempt(value), String(value)).rejects.toMatchObject({
          code: 'WRONG_ARGUMENTS',
          definite: true,
        });
      expect(await bucket.getEntry('key')).toEqual(before);
      for (const value of right) await attempt(value);
    },
  );

  test('a lock name has the length limit of a key, and waitMs may be a numeric string', async () => {
    await expect(bucket.lock('x'.repeat(LIMITS.maxKeyBytes + 1))).rejects.toMatchObject({
      code: 'KEY_TOO_LARGE',
    });
    await using _held = await bucket.lock('lock');
    const startedAtMs = performance.now();
    await expect(bucket.lock('lock', { waitMs: '50' as never })).rejects.toMatchObject({ code: 'TIMEOUT' });
    expect(performance.now() - startedAtMs).toBeGreaterThanOrEqual(50);
  });

  test.each([1, -1])(
    'an increment by %i past the safe integers fails, and reports whether it was applied',
    async (by) => {
      const [key, hash] = [`counter${by}`, bucket.hash(`counters${by}`)];
      const written = { code: 'WRONG_ARGUMENTS', definite: false };
      expect([await bucket.increment(key, by * MAX), await hash.increment('a', by * MAX)]).toEqual([
        by * MAX,
        by * MAX,
      ]);
      await expect(bucket.transaction((tx) => tx.increment(key, by))).rejects.toMatchObject({
        ...written,
        definite: true,
      });
      await expect(hash.increment('a', by)).rejects.toMatchObject(written);
      for (const options of [{}, { ttlMs: 60_000 }])
        await expect(bucket.increment(key, by, options)).rejects.toMatchObject(written);
      expect(await bucket.increment(key, -2 * by)).toBe(by * MAX);
    },
  );
});
