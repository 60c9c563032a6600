/** `createTestStore`, from the build: its nodes run on a thread, which needs JavaScript. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import type { Bucket, HeldLock } from '../../../src/index.js';
import type { TestStore } from '../../../src/testing/index.js';
import { connect } from '../../support/processes/applications.js';
import { createTestStore } from '../../support/processes/built-testing.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const DEADLINE_MS = 120_000;

let store: TestStore;
let bucket: Bucket;
let redis: Redis;

beforeAll(async () => {
  store = await createTestStore({ buckets: [{ name: 'sessions', engine: 'memory', ttl: '1h' }] });
  bucket = store.bucket();
  redis = new Redis(store.url);
});
beforeEach(() => store.reset());
afterEach(() => void vi.useRealTimers());
afterAll(async () => {
  redis.disconnect();
  await store.close();
});

/** Takes a lock, and holds it until `release` is called. */
async function hold(name: string, ttlMs: number) {
  let release = (): void => {};
  let outcome: Promise<unknown> = Promise.resolve();
  const held = await new Promise<HeldLock>((resolve) => {
    const work = (lock: HeldLock): Promise<void> =>
      new Promise((done) => {
        release = done;
        resolve(lock);
      });
    outcome = bucket.lock(name, work, { ttlMs }).catch((error: unknown) => error);
  });
  const end = (): Promise<unknown> => {
    release();
    return outcome;
  };
  return { ...held, end };
}

const untilBlocked = (count: number): Promise<unknown> =>
  waitFor('blocked clients', DEADLINE_MS, async () =>
    (await redis.info('clients')).includes(`blocked_clients:${count}\r`) ? true : undefined,
  );

describe('the clock of a test store', () => {
  it.each(['default', 'quorum', 'mencius', 'primary', 'sessions'])(
    'expires keys of the bucket %s',
    async (name) => {
      const keys = store.bucket(name);
      await keys.set('short', 'a', { ttlMs: HOUR_MS });
      await keys.set('long', 'b', { ttlMs: 400 * DAY_MS });
      await store.clock.advance(HOUR_MS / 2);
      expect(await keys.has('short')).toBe(true);
      await store.clock.advance(HOUR_MS / 2);
      expect(await keys.has('short')).toBe(false);
      await store.clock.advance(365 * DAY_MS);
      expect(await keys.getText('long')).toBe('b');
      await keys.set('later', 'c');
      expect(await keys.getText('later')).toBe('c');
    },
  );

  it('advances TIME, scripts and the timeouts of blocked Redis clients', async () => {
    const blocked = new Redis(store.url);
    const popping = blocked.blpop('list', 3600);
    await untilBlocked(1);
    const startSeconds = Math.floor(store.clock.now() / 1000);
    await store.clock.advance(DAY_MS);
    expect(await popping).toBeNull();
    blocked.disconnect();
    const times = [(await redis.time())[0], await redis.eval("return redis.call('TIME')[1]", 0)];
    for (const seconds of times) expect(Number(seconds) - startSeconds).toBeGreaterThanOrEqual(86_399);
  });

  it('shows expiry to watchers and near caches', async () => {
    const near = store.bucket('default', { nearCache: { maxStalenessMs: MINUTE_MS } });
    await near.set('key', 'a', { ttlMs: HOUR_MS });
    expect(await near.getText('key')).toBe('a');
    const changes = bucket.watch();
    await changes.ready();
    await store.clock.advance(HOUR_MS);
    expect(await near.getText('key')).toBeUndefined();
    expect((await changes.next()).value).toMatchObject({ type: 'expire', key: 'key' });
  });

  it('lets a holder renew during small steps, and passes the lock on after a jump past its lease', async () => {
    const first = await hold('lock', HOUR_MS / 2);
    const second = bucket.lock('lock', ({ signal }) => signal.aborted, { ttlMs: HOUR_MS });
    for (let step = 0; step < 6; step++) await store.clock.advance(10 * MINUTE_MS);
    expect(first.signal.aborted).toBe(false);
    await store.clock.advance(55 * MINUTE_MS);
    expect(first.signal.aborted).toBe(true);
    expect(await second).toBe(false);
    await expect(bucket.set('key', 'late', { token: first.token })).rejects.toMatchObject({
      code: 'LOCK_LOST',
    });
    expect(await first.end()).toMatchObject({ code: 'LOCK_LOST' });
  });

  it('times out the waits for a lock and for an element', async () => {
    const holder = await hold('lock', HOUR_MS);
    const ended: unknown[] = [];
    const note = (outcome: unknown): number => ended.push(outcome);
    bucket.lock('lock', () => 'ran', { ttlMs: HOUR_MS, waitMs: 10 * MINUTE_MS }).then(note, note);
    await store.clock.advance(5 * MINUTE_MS);
    bucket
      .list('list')
      .shift({ waitMs: 10 * MINUTE_MS })
      .then(note, note);
    await store.clock.advance(5 * MINUTE_MS);
    expect(ended).toMatchObject([{ code: 'TIMEOUT' }]);
    await store.clock.advance(5 * MINUTE_MS);
    expect(ended).toMatchObject([{ code: 'TIMEOUT' }, undefined]);
    await holder.end();
  });

  it('runs a due job before advance resolves, once for all instances and skipped times', async () => {
    const hour = (new Date(store.clock.now()).getUTCHours() + 12) % 24;
    for (let instance = 0; instance < 3; instance++)
      bucket.once('daily', `0 ${hour} * * *`, () => bucket.increment('runs'), { ttlMs: HOUR_MS });
    await store.clock.advance(HOUR_MS);
    expect(await bucket.has('runs')).toBe(false);
    await store.clock.advance(DAY_MS);
    expect(await bucket.getText('runs')).toBe('1');
    await store.clock.advance(3 * DAY_MS);
    expect(await bucket.getText('runs')).toBe('2');
  });

  it('passes a lock through its whole queue before advance resolves', async () => {
    await hold('lock', MINUTE_MS);
    let holders = 0;
    const waiting = Array.from({ length: 30 }, () =>
      bucket.lock('lock', () => holders++, { ttlMs: HOUR_MS }),
    );
    await store.clock.advance(2 * MINUTE_MS);
    const holdersSoFar = holders;
    await Promise.all(waiting);
    expect(holdersSoFar).toBe(waiting.length);
  });

  it.each([-1, Number.NaN, 100 * 365 * DAY_MS])('rejects an advance by %d', async (durationMs) => {
    await expect(store.clock.advance(durationMs)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });
});

describe('a reset of a test store', () => {
  it('removes keys, settings and the advance of the clock', async () => {
    await Promise.all(['default', 'quorum', 'sessions'].map((name) => store.bucket(name).set('key', 'a')));
    await (await store.createBucket({ name: 'created' })).set('key', 'a');
    await redis.config('SET', 'notify-keyspace-events', 'KEA');
    await store.clock.advance(30 * DAY_MS);
    await store.reset();
    for (const name of ['default', 'quorum', 'sessions'])
      expect(await store.bucket(name).has('key')).toBe(false);
    await expect(store.bucket('created').get('key')).rejects.toMatchObject({ code: 'UNKNOWN_BUCKET' });
    expect(await redis.config('GET', 'notify-keyspace-events')).toEqual(['notify-keyspace-events', '']);
    const streamMs = Number((await redis.xadd('stream', '*', 'a', 'b'))?.split('-')[0]);
    for (const timeMs of [store.clock.now(), streamMs])
      expect(Math.abs(timeMs - Date.now())).toBeLessThan(DAY_MS);
  });

  it('keeps Redis clients connected, with their database and protocol', async () => {
    const client = createClient({ url: `${store.url}/1`, RESP: 3, socket: { reconnectStrategy: false } });
    await client.connect();
    await client.hSet('hash', 'old', '1');
    await store.reset();
    await client.hSet('hash', 'new', '2');
    expect({ ...(await client.hGetAll('hash')) }).toEqual({ new: '2' });
    expect(await store.bucket('raft').has('hash')).toBe(true);
    await client.close();
  });

  it('keeps the scripts that clients call by hash, until they are flushed', async () => {
    const sha = String(await redis.script('LOAD', 'return 1'));
    await redis.multi().eval('return 2', 1, 'key').exec();
    await store.reset();
    await store.reset();
    expect(await redis.evalsha(sha, 0)).toBe(1);
    expect(await redis.evalsha(createHash('sha1').update('return 2').digest('hex'), 0)).toBe(2);
    await redis.script('FLUSH');
    await store.reset();
    expect(await redis.script('EXISTS', sha)).toEqual([0]);
  });

  it('keeps stream ids increasing, so that a reader continues after its last id', async () => {
    const add = () => redis.eval("return redis.call('XADD', KEYS[1], '*', 'a', 'b')", 1, 'events');
    await store.clock.advance(DAY_MS);
    for (let round = 0; round < 2; round++) {
      const last = String(await add());
      await store.reset();
      const id = await add();
      expect(await redis.xread('STREAMS', 'events', last)).toEqual([['events', [[id, ['a', 'b']]]]]);
    }
  });

  it('keeps delivering messages and changes to clients that connected before it', async () => {
    const subscriber = new Redis(store.url);
    await using client = connect({ nodes: [store.url] });
    using messages = client.subscribe('alerts');
    using changes = client.bucket().watch();
    await Promise.all([subscriber.psubscribe('al*'), messages.ready(), changes.ready()]);
    await store.reset();
    const received = once(subscriber, 'pmessage');
    expect(await redis.publish('alerts', 'hello')).toBe(2);
    expect(await received).toEqual(['al*', 'alerts', 'hello']);
    expect((await messages.next()).value).toEqual({ type: 'message', message: Buffer.from('hello') });
    subscriber.disconnect();
    await bucket.set('key', 'a');
    for await (const { key } of changes) if (key === 'key') break;
  });

  it('ends blocked calls, so that they consume nothing in the next test', async () => {
    const blocked = new Redis(store.url);
    const popping = blocked.blpop('list', 0);
    await untilBlocked(1);
    const shifting = bucket
      .list('list')
      .shift({ waitMs: HOUR_MS })
      .catch((error: unknown) => error);
    await store.reset();
    expect(await popping).toBeNull();
    expect(await shifting).toMatchObject({ code: 'CLOSED' });
    await redis.rpush('list', 'a');
    expect(await blocked.llen('list')).toBe(1);
    blocked.disconnect();
  });

  it('ends watches, subscriptions, locks and jobs', async () => {
    const [idle, waiting] = [bucket.watch(), bucket.watch({ prefix: 'key' })];
    const subscription = store.subscribe('news');
    await Promise.all([idle.ready(), waiting.ready(), subscription.ready()]);
    const next = waiting.next();
    const old = await hold('lock', HOUR_MS);
    const runs = vi.fn();
    const job = bucket.once('yearly', '0 0 29 2 *', runs);
    await store.clock.advance(0);
    await store.reset();
    expect(await bucket.has('yearly:last')).toBe(false);
    await bucket.set('key', 'a');
    expect([(await next).done, (await idle.next()).done, old.signal.aborted]).toEqual([true, true, true]);
    expect(await store.publish('news', 'hello')).toBe(0);
    expect(job.next).toBeUndefined();
    const current = await hold('lock', HOUR_MS);
    expect(await old.end()).toMatchObject({ code: 'LOCK_LOST' });
    await bucket.set('key', 'fenced', { token: current.token });
    await current.end();
    await store.clock.advance(9 * 365 * DAY_MS);
    expect(runs).not.toHaveBeenCalled();
  });
});

describe('a test store', () => {
  it('works under fake timers', async () => {
    vi.useFakeTimers({ now: 0 });
    await store.reset();
    await bucket.set('key', 'a', { ttlMs: HOUR_MS });
    expect(await bucket.lock('lock', () => bucket.getText('key'))).toBe('a');
    expect(await store.publish('news', 'hello')).toBe(0);
    await store.clock.advance(HOUR_MS);
    expect(await bucket.has('key')).toBe(false);
  });

  it('round-trips values that are larger than the buffers of a connection', async () => {
    const value = Buffer.alloc(3_000_000, 'abcdefg');
    await redis.set('large', value);
    const read = await Promise.all([redis.getBuffer('large'), redis.getBuffer('large'), bucket.get('large')]);
    expect(read.map((bytes) => bytes?.equals(value))).toEqual([true, true, true]);
  });

  it('serves quoin/client, also after a reset', async () => {
    const client = connect({ nodes: [store.url] });
    const remote = client.bucket();
    await remote.lock('lock', ({ token }) => remote.set('key', 'a', { token }));
    expect(await bucket.getText('key')).toBe('a');
    await store.reset();
    expect(await remote.increment('key')).toBe(1);
    expect(await client.publish('news', 'hello')).toBe(0);
    client.close();
  });

  it('decodes the entries and changes of a JSON bucket, without the records of locks, jobs and computations', async () => {
    const users = bucket.json<{ readonly age: number }>();
    const changes = users.watch();
    await changes.ready();
    bucket.once('job', '0 0 29 2 *', () => undefined);
    await bucket.lock('lock', async () => {
      await users.getOrSet('user:ada', () => ({ age: 36 }));
      await users.set('user:bob', { age: 7 });
      const ages: number[] = [];
      for await (const { value } of users.entries({ limit: 2 })) ages.push(value.age);
      expect(ages).toEqual([36, 7]);
    });
    await bucket.delete('user:ada');
    await bucket.set('user:bob', 'no JSON');
    const results = await Promise.all([changes.next(), changes.next(), changes.next()]);
    expect(results.map(({ value }) => value)).toMatchObject([
      { type: 'put', key: 'user:ada', value: { age: 36 } },
      { type: 'put', key: 'user:bob', value: { age: 7 } },
      { type: 'delete', key: 'user:ada', value: undefined },
    ]);
    await expect(changes.next()).rejects.toMatchObject({ code: 'WRONG_TYPE' });
  });

  it('shows watchers the sum of a counter with a time to live', async () => {
    const changes = bucket.watch();
    await changes.ready();
    await bucket.increment('hits', 5, { ttlMs: HOUR_MS });
    expect(String((await changes.next()).value?.value)).toBe('5');
    await store.clock.advance(HOUR_MS);
    expect(await bucket.has('hits')).toBe(false);
  });

  it('rejects a publish whose signal is aborted', async () => {
    const reason = new Error('too late');
    await expect(store.publish('news', 'a', { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  });

  it('names an unknown option in its error', async () => {
    await expect(createTestStore({ bucket: [] } as object)).rejects.toThrow('did you mean buckets?');
  });
});
