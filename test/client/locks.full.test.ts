/** Locks, elections and jobs of a bucket, over every transport. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import type { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import type { Bucket } from '../../src/client/index.js';
import { CronTimes } from '../../src/client/locks/cron-times.js';
import type { HeldLock } from '../../src/client/locks/options.js';
import { Schedule } from '../../src/client/locks/schedule.js';
import { MovableClock } from '../../src/testing/movable-clock.js';
import { type OpenWay, openWay } from '../support/bucket-ways.js';
import { useLoopTime } from '../support/fakes/loop-time.js';

const WAIT_MS = 120_000;
const EACH_SECOND = '* * * * * *';

let open: OpenWay;
let bucket: Bucket;

/** Resolves when the signal is aborted, with the code of its reason. */
async function lossOf({ signal }: HeldLock): Promise<unknown> {
  await waitFor('the lock is lost', WAIT_MS, () => signal.aborted || undefined);
  return (signal.reason as { readonly code?: unknown }).code;
}

const keys = () => open.nodes[0]!.store.keyspace();
const isFree = () => keys().keyCount() === 0;

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('a bucket over %s', (way) => {
  beforeEach(async () => {
    open = await openWay(way);
    keys().clear();
    bucket = open.bucket();
    return () => open.close();
  });

  test('grants a lock to one caller at a time in token order, and releases it after a throw', async () => {
    const order: number[] = [];
    let holders = 0;
    const calls = Array.from({ length: 4 }, (_, call) =>
      bucket.lock('gate', async ({ token }) => {
        expect(++holders).toBe(1);
        order.push(token);
        await new Promise((resolve) => setImmediate(resolve));
        holders--;
        if (call === 1) throw new Error('the work failed');
        return call;
      }),
    );
    const outcomes = await Promise.allSettled(calls);
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled', 'fulfilled']);
    expect(order).toEqual([...order].sort((one, other) => one - other));
    expect(isFree()).toBe(true);
  });

  test('holds a lock and a watch until they are disposed', async () => {
    const changes = bucket.json().watch();
    {
      await using _changes = changes;
      await using held = await bucket.lock('gate');
      await expect(bucket.lock('gate', { waitMs: 0 })).rejects.toMatchObject({
        code: 'TIMEOUT',
        key: 'gate',
      });
      expect(Object.keys(held)).toEqual(['signal', 'token']);
      await changes.ready();
    }
    expect([await bucket.lock('gate', () => 1), (await changes.next()).done]).toEqual([1, true]);
  });

  test('stops waiting for a lock after waitMs or on abort, and leaves the queue', async () => {
    await bucket.lock('gate', async () => {
      await expect(bucket.lock('gate', () => 1, { waitMs: 0 })).rejects.toMatchObject({ code: 'TIMEOUT' });
      const ending = new AbortController();
      const call = bucket.lock('gate', () => 1, { signal: ending.signal });
      ending.abort(new Error('enough'));
      await expect(call).rejects.toThrow('enough');
    });
    await waitFor('the queue is empty', WAIT_MS, () => isFree() || undefined);
  });

  test('aborts the holder and rejects with LOCK_LOST when the lock key is deleted', async () => {
    const call = bucket.lock(
      'gate',
      async (held) => {
        await bucket.delete('{lock:gate}');
        return await lossOf(held);
      },
      { ttlMs: 1000 },
    );
    await expect(call).rejects.toMatchObject({ code: 'LOCK_LOST' });
  });

  test('rejects the release of a lock that was deleted since its last renewal', async () => {
    const options = { ttlMs: 3_600_000 };
    const held = await bucket.lock('gate', options);
    await bucket.delete('{lock:gate}');
    await expect(held.release()).rejects.toMatchObject({ code: 'LOCK_LOST', key: 'gate' });
    const call = bucket.lock('gate', () => bucket.delete('{lock:gate}'), options);
    await expect(call).rejects.toMatchObject({ code: 'LOCK_LOST' });
  });

  test('elect campaigns again after the leader has lost its lock', async () => {
    const tokens: number[] = [];
    const result = await bucket.elect(
      'leader',
      async (held) => {
        tokens.push(held.token);
        if (tokens.length > 1) return 'done';
        await bucket.delete('{lock:leader}');
        return await lossOf(held);
      },
      { ttlMs: 1000 },
    );
    expect([result, tokens.length]).toEqual(['done', 2]);
  });
});

describe('a lock holder that cannot reach the cluster', () => {
  beforeEach(async () => {
    open = await openWay('an embedded node');
    bucket = open.bucket();
    return () => open.close();
  });

  test('gets LOCK_LOST before its lease expires', async () => {
    useLoopTime();
    const node = open.nodes[0]!;
    const leaseEndsMs = () => keys().get(Buffer.from(`{lock:gate}${token}`))?.expiresAtMs ?? 0;
    let token = 0;
    const call = bucket.lock(
      'gate',
      async (held) => {
        token = held.token;
        node.holding = true;
        expect(await lossOf(held)).toBe('LOCK_LOST');
        // The store has executed the requests whose replies it holds back, so the lease lasts longer than the holder knows.
        expect(leaseEndsMs()).toBeGreaterThan(Date.now());
      },
      { ttlMs: 1000 },
    );
    await expect(call).rejects.toMatchObject({ code: 'LOCK_LOST' });
  });
});

describe('a scheduled job', () => {
  let former: Bucket;

  beforeEach(async () => {
    open = await openWay('an embedded node');
    bucket = open.bucket();
    former = open.bucket();
    return () => open.close();
  });

  const last = async (): Promise<number> => Date.parse((await bucket.getText('tick:last')) ?? '');

  test('runs once per scheduled time across all clients', async () => {
    const times: number[] = [];
    const jobs = [bucket, former].map((one) =>
      one.once('tick', EACH_SECOND, ({ time }) => void times.push(time.getTime())),
    );
    await waitFor('three runs', WAIT_MS, () => times.length >= 3 || undefined);
    await Promise.all(jobs.map((job) => job.stop()));
    expect(times).toEqual([...new Set(times)].sort((one, other) => one - other));
    expect(times.every((time) => time % 1000 === 0)).toBe(true);
  });

  test('catches up on the latest missed run, unless it is older than maxDelayMs', async () => {
    const yearly = '0 0 1 1 *';
    const newYear = Date.UTC(new Date().getUTCFullYear(), 0, 1);
    await bucket.set('tick:last', new Date(newYear - 3 * 366 * 86_400_000).toISOString());
    const skipped = bucket.once('tick', yearly, () => expect.fail('it is too late'), { maxDelayMs: 1 });
    await waitFor('the time is settled', WAIT_MS, async () => (await last()) === newYear || undefined);
    await skipped.stop();
    await bucket.set('tick:last', new Date(newYear - 3 * 366 * 86_400_000).toISOString());
    const times: Date[] = [];
    const job = bucket.once('tick', yearly, ({ time }) => void times.push(time));
    await waitFor('the time is settled', WAIT_MS, async () => (await last()) === newYear || undefined);
    await job.stop();
    expect(times).toEqual([new Date(newYear)]);
  });

  test.each([
    ['at-least-once', 2],
    ['at-most-once', 1],
  ] as const)('is repeated after an interruption according to its runs option (%s)', async (runs, begun) => {
    await bucket.set('tick:last', new Date(Date.now() - 10 * 86_400_000).toISOString());
    const weekly = '0 0 * * 1';
    let runsBegun = 0;
    const interrupted = bucket.once(
      'tick',
      weekly,
      async (held) => {
        runsBegun++;
        await lossOf(held);
        throw new Error('interrupted');
      },
      { runs },
    );
    await waitFor('it has begun', WAIT_MS, () => runsBegun > 0 || undefined);
    await interrupted.stop();
    const next = former.once('tick', weekly, () => void runsBegun++, { runs });
    await waitFor(
      'the time is settled',
      WAIT_MS,
      async () => (await last()) > Date.now() - 7.1 * 86_400_000 || undefined,
    );
    await next.stop();
    expect(runsBegun).toBe(begun);
  });

  test.each(['at-least-once', 'at-most-once'] as const)(
    'does not start under a lock that was lost during a pause (%s)',
    async (runs) => {
      await bucket.set('tick:last', new Date(Date.now() - 400 * 86_400_000).toISOString());
      const clock = new MovableClock();
      let token = 0;
      const joinLockQueue = async () => ({ token: ++token, isHeld: true });
      const locks = { clock, closing: undefined, joinLockQueue, leaveLockQueue: async () => {} };
      const getEntry = bucket.getEntry.bind(bucket);
      vi.spyOn(bucket, 'getEntry').mockImplementation((key) => {
        if (token === 1) clock.advance(WAIT_MS);
        return getEntry(key);
      });
      const wasLost: boolean[] = [];
      const work = ({ signal }: HeldLock) => wasLost.push(signal.aborted);
      await using _job = new Schedule(bucket as BucketHandle, locks, 'tick', '0 0 1 1 *', work, {
        runs,
        ttlMs: WAIT_MS,
      });
      await waitFor('a run', WAIT_MS, () => wasLost[0]);
      expect(wasLost[0]).toBe(false);
    },
  );

  test('with at-most-once skips a run that another process has recorded first', async () => {
    await bucket.set('tick:last', new Date(Date.now() - 400 * 86_400_000).toISOString());
    vi.spyOn(bucket, 'compareAndSet').mockImplementationOnce(async (...args) => {
      await former.compareAndSet(...args);
      return await former.compareAndSet(...args);
    });
    const work = vi.fn();
    await using job = bucket.once('tick', '0 0 1 1 *', work, { runs: 'at-most-once' });
    await waitFor('the time is settled', WAIT_MS, async () => {
      return ((await last()) > Date.now() - 367 * 86_400_000 && keys().keyCount() === 1) || undefined;
    });
    await job.stop();
    expect(work).not.toHaveBeenCalled();
  });

  test('reports errors to onError, and keeps running', async () => {
    const errors: unknown[] = [];
    const job = bucket.once(
      'tick',
      EACH_SECOND,
      () => {
        throw new Error('failed');
      },
      { onError: (error) => errors.push(error) },
    );
    await waitFor('two failures', WAIT_MS, () => errors.length >= 2 || undefined);
    await job.stop();
  });

  test('rejects an invalid cron expression or time zone', () => {
    for (const call of [
      () => bucket.once('tick', 'now and then', () => 1),
      () => bucket.once('tick', '0 3 * * *', () => 1, { timeZone: 'Middle/Earth' }),
    ])
      expect(call).toThrow(expect.objectContaining({ code: 'WRONG_ARGUMENTS' }));
  });
});

test('cron times follow daylight saving time in their zone', () => {
  const times = new CronTimes('0 3 * * *', 'Europe/Berlin');
  const next = (iso: string) => new Date(times.nextAfter(Date.parse(iso)) ?? Number.NaN).toISOString();
  expect(next('2026-03-28T00:00:00Z')).toBe('2026-03-28T02:00:00.000Z');
  expect(next('2026-03-29T00:00:00Z')).toBe('2026-03-29T01:00:00.000Z');
  expect(times.latestBetween(Date.parse('2026-03-01T00:00:00Z'), Date.parse('2026-03-29T00:30:00Z'))).toBe(
    Date.parse('2026-03-28T02:00:00Z'),
  );
});

afterEach(() => expect.hasAssertions());
