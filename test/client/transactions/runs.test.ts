/** When a transaction runs again, gives up or waits, and what its buffered writes commit. Time is virtual. */
import { AsyncResource } from 'node:async_hooks';
import { describe, expect, test, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import type { Transaction } from '../../../src/client/index.js';
import { ConflictQueue } from '../../../src/client/transactions/conflict-queue.js';
import { openTimedBucket } from '../../support/fakes/timed-bucket.js';
import { hang, observe, pass, settle, sleep } from '../../support/fakes/virtual-time.js';

const OUTAGE = new QuoinError('NO_LEADER', 'an election');

function openBucket() {
  const { bucket, connect } = openTimedBucket();
  const other = connect();
  return { bucket, other, interfere: AsyncResource.bind((key: string) => other.increment(key)) };
}

describe('a transaction', () => {
  test('that always conflicts pauses between its runs, and fails after 100 without a write', async () => {
    const { bucket, interfere } = openBucket();
    const work = vi.fn(async (tx: Transaction) => {
      await tx.get('hot');
      await interfere('hot');
      tx.set('result', '1');
    });
    const call = observe(bucket.transaction(work));
    await settle();
    expect(work).toHaveBeenCalledTimes(2);
    await pass(10_000);
    expect([call.outcome, work.mock.calls.length, await bucket.has('result')]).toEqual([
      'CONDITION_FAILED',
      100,
      false,
    ]);
  });

  test('that only reads two keys runs again if one has changed', async () => {
    const { bucket, interfere } = openBucket();
    let runs = 0;
    const read = await bucket.transaction(async (tx) => {
      const first = await tx.getText('a');
      if (runs++ === 0) for (const key of 'ab') await interfere(key);
      return [first, await tx.getText('b')];
    });
    expect(read).toEqual(['1', '1']);
  });

  test.each<[string, (tx: Transaction) => Promise<unknown>]>([
    ['has', (tx) => tx.has('k')],
    ['a read before a delete', (tx) => tx.get('k').then(() => tx.delete('k'))],
    ['a read before a touch', (tx) => tx.get('k').then(() => tx.touch('k', 1000))],
  ])('runs again if a missing key is created after %s', async (_, read) => {
    const { bucket, interfere } = openBucket();
    let runs = 0;
    await bucket.transaction(async (tx) => {
      await read(tx);
      if (runs++ === 0) await interfere('k');
      tx.set('result', '1');
    });
    expect(runs).toBe(2);
  });

  test('runs again if a key that it has read and deleted is changed meanwhile', async () => {
    const { bucket, interfere } = openBucket();
    await bucket.set('k', '0');
    let runs = 0;
    const taken = await bucket.transaction(async (tx) => {
      const value = await tx.getText('k');
      tx.delete('k');
      if (runs++ === 0) await interfere('k');
      return value;
    });
    expect(taken).toBe('1');
  });

  test('runs again if a collection whose existence it has checked is deleted', async () => {
    const { bucket, other } = openBucket();
    await bucket.list('k').push('a');
    const seen: boolean[] = [];
    await bucket.transaction(async (tx) => {
      if (seen.push(await tx.has('k')) === 1) await other.delete('k');
      tx.set('result', '1');
    });
    expect(seen).toEqual([true, false]);
  });

  test('commits none of its writes when it checks its reads after a throw, and does not run again', async () => {
    const { bucket } = openBucket();
    const work = vi.fn(async (tx: Transaction) => {
      await tx.increment('count');
      await tx.list('list').length();
      tx.list('list').push('a');
      throw new Error('no');
    });
    await expect(bucket.transaction(work)).rejects.toThrow('no');
    expect([await bucket.has('count'), await bucket.has('list'), work.mock.calls.length]).toEqual([
      false,
      false,
      1,
    ]);
  });

  test.each([
    ['NO_LEADER', 'an election'],
    ['NOT_PERMITTED', 'its own'],
    ['CROSS_SLOT', 'its own'],
  ] as const)(
    'that throws, and whose reads cannot be checked because of %s, fails with "%s"',
    async (code, message) => {
      const { bucket } = openBucket();
      vi.spyOn(bucket, 'commit').mockRejectedValue(new QuoinError(code, 'an election'));
      await expect(
        bucket.transaction((tx) => tx.get('k').then(() => expect.fail('its own'))),
      ).rejects.toThrow(message);
    },
  );

  test('does not run again after an unknown outcome inside its callback, although its reads have changed', async () => {
    const { bucket, interfere } = openBucket();
    const work = vi.fn(async (tx: Transaction) => {
      await tx.get('k');
      await interfere('k');
      throw new QuoinError('OUTCOME_UNKNOWN', 'a write of the callback');
    });
    const call = observe(bucket.transaction(work));
    await settle();
    expect([call.outcome, work.mock.calls.length]).toEqual(['OUTCOME_UNKNOWN', 1]);
  });

  test.each(['before it starts', 'while its callback hangs', 'while a value is encoded'])(
    'writes nothing if it is aborted %s',
    async (when) => {
      const { bucket } = openBucket();
      const ending = new AbortController();
      if (when === 'before it starts') ending.abort('enough');
      const schema = { '~standard': { version: 1, vendor: 'test', validate: hang } } as const;
      const work = vi.fn((tx: Transaction) =>
        when === 'while a value is encoded' ? tx.json(schema).set('k', 1) : hang(),
      );
      const call = observe(bucket.transaction(work, { signal: ending.signal }));
      await settle();
      ending.abort('enough');
      await settle();
      expect([call.outcome, work.mock.calls.length]).toEqual(['enough', when === 'before it starts' ? 0 : 1]);
    },
  );

  test('is not blamed for outer writes that conflict only now and then', async () => {
    const { bucket, interfere } = openBucket();
    let runs = 0;
    const call = observe(
      bucket.transaction(async (tx) => {
        await tx.increment('k');
        if (++runs < 9) await (runs % 2 === 0 ? bucket.outside(() => bucket.increment('k')) : interfere('k'));
        return runs;
      }),
    );
    await pass(1000);
    expect(call.outcome).toBe(9);
  });

  test('cannot be used after its callback has thrown', async () => {
    const { bucket } = openBucket();
    const work = vi.fn((_: Transaction) => Promise.reject(OUTAGE));
    await expect(bucket.transaction(work)).rejects.toBe(OUTAGE);
    const [tx] = work.mock.lastCall!;
    expect(() => tx.set('k', 'v')).toThrow('has finished');
  });

  test('reads a key once, and does not let its callback change what it has read or written', async () => {
    const { bucket, interfere } = openBucket();
    await bucket.set('k', '1');
    const ending = new AbortController();
    const seen: unknown[] = [];
    const work = async (tx: Transaction): Promise<void> => {
      const value = Buffer.from('mine');
      tx.set('own', value);
      value.fill(0);
      (await tx.get('k'))?.fill(0);
      await interfere('k');
      seen.push(await tx.getText('k'), await tx.getText('own'));
      ending.abort();
    };
    await bucket.transaction(work, { signal: ending.signal }).catch(() => undefined);
    expect(seen).toEqual(['1', 'mine']);
  });
});

describe('transactions of one process on one key', () => {
  /** Each commit takes a second. */
  async function contend(outcome: () => Promise<boolean>) {
    const { bucket } = openBucket();
    vi.spyOn(bucket, 'commit').mockImplementation(() => sleep(1000).then(outcome));
    const ending = new AbortController();
    const calls = [undefined, ending.signal, undefined, undefined].map((signal) =>
      observe(bucket.transaction((tx) => tx.increment('k'), { signal })),
    );
    await settle();
    return { ending, listOutcomes: () => calls.map((call) => call.outcome) };
  }

  test('commit one after the other, and one that is aborted leaves at once', async () => {
    const { ending, listOutcomes } = await contend(async () => true);
    ending.abort('enough');
    await settle();
    expect(listOutcomes()).toEqual(['pending', 'enough', 'pending', 'pending']);
    await pass(2000);
    expect(listOutcomes()).toEqual([1, 'enough', 1, 'pending']);
  });

  test('do not time out one after the other in an outage', async () => {
    const { listOutcomes } = await contend(() => Promise.reject(OUTAGE));
    await pass(2000);
    expect(listOutcomes()).toEqual(Array(4).fill('NO_LEADER'));
  });

  test('wait two seconds for each one that hangs', async () => {
    const queue = new ConflictQueue(openBucket().bucket.clock.startTimer);
    const grants = [0, 1, 2].map(() => observe(queue.reserve(['k']).granted.then(() => performance.now())));
    await pass(4000);
    expect([grants.map(({ outcome }) => outcome), queue.isReserved(['k'])]).toEqual([[0, 2000, 4000], true]);
  });
});

describe('a key with a TTL of 9 s', () => {
  const KEEP = { keepTtl: true };

  test.each<[string, (tx: Transaction) => unknown, number | undefined]>([
    ['touch', (tx) => tx.touch('k', 1000), 1000],
    ['touch with Infinity', (tx) => tx.touch('k', Number.POSITIVE_INFINITY), undefined],
    ['set and touch', (tx) => [tx.set('k', '1', { ttlMs: 5000 }), tx.touch('k', 1000)], 1000],
    ['touch and set', (tx) => [tx.touch('k', 1000), tx.set('k', '1')], undefined],
    ['touch and a set that keeps it', (tx) => [tx.touch('k', 1000), tx.set('k', '1', KEEP)], 1000],
    ['delete and a set that keeps it', (tx) => [tx.delete('k'), tx.set('k', '1', KEEP)], undefined],
    ['a set that keeps it', (tx) => tx.set('k', '1', KEEP), 9000],
    ['an increment with another', (tx) => tx.increment('k', 1, { ttlMs: 1000 }), 9000],
    ['a push and a set', (tx) => [tx.list('k').push('a'), tx.set('k', '1')], undefined],
  ])('has the same expiry inside and after a transaction with %s', async (_, write, ttlMs) => {
    const { bucket } = openBucket();
    await bucket.set('k', '0', { ttlMs: 9000 });
    const inside = await bucket.transaction(async (tx) => {
      await write(tx);
      return await tx.getEntry('k');
    });
    const expiresAt = ttlMs === undefined ? undefined : new Date(Date.now() + ttlMs);
    expect([inside, await bucket.getEntry('k')]).toMatchObject([{ expiresAt }, { expiresAt }]);
  });

  test('loses a pending touch and pending elements when it is deleted', async () => {
    const { bucket } = openBucket();
    await bucket.list('k').push('stored');
    await bucket.transaction(async (tx) => {
      tx.touch('k', 1000);
      tx.list('k').push('early');
      tx.delete('k');
      expect([await tx.has('k'), await tx.list('k').length()]).toEqual([false, 0]);
      tx.list('k').push('late');
    });
    await pass(1001);
    expect(await bucket.list('k').slice()).toEqual(['late']);
  });
});

test('a touch of a missing key gives no TTL to a later set that keeps it', async () => {
  const { bucket } = openBucket();
  await bucket.transaction((tx) => [tx.touch('k', 1000), tx.set('k', '1', { keepTtl: true })]);
  expect(await bucket.getEntry('k')).toMatchObject({ expiresAt: undefined });
});

test.each<[string, (tx: Transaction) => void, (tx: Transaction) => Promise<unknown>]>([
  ['has after a push', (tx) => tx.list('k').push('a'), (tx) => tx.has('k')],
  ['get after a push', (tx) => tx.list('k').push('a'), (tx) => tx.get('k')],
  ['the length of a list after a set', (tx) => tx.set('k', 'v'), (tx) => tx.list('k').length()],
  [
    'an increment past the safe integers',
    (tx) => tx.set('k', String(Number.MAX_SAFE_INTEGER)),
    (tx) => tx.increment('k', 2),
  ],
  ['an increment of a number with a leading zero', (tx) => tx.set('k', '01'), (tx) => tx.increment('k')],
])('%s fails instead of returning a wrong result', async (_, write, read) => {
  const { bucket } = openBucket();
  const work = (tx: Transaction) => {
    write(tx);
    return read(tx);
  };
  await expect(bucket.transaction(work)).rejects.toMatchObject({ definite: true });
  expect(await bucket.has('k')).toBe(false);
});

test('tx.has rejects with the error of an outage instead of returning a result', async () => {
  const { bucket } = openBucket();
  vi.spyOn(bucket, 'getEntry').mockRejectedValue(OUTAGE);
  await expect(bucket.transaction((tx) => tx.has('k'))).rejects.toBe(OUTAGE);
});

describe('a write outside a transaction', () => {
  test('that is conditional reports an unknown outcome, and not a failed condition', async () => {
    const { bucket } = openBucket();
    vi.spyOn(bucket.transport, 'call').mockRejectedValue(new QuoinError('OUTCOME_UNKNOWN', 'no reply'));
    await expect(bucket.compareAndSet('k', 'absent', 'v')).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      definite: false,
    });
  });

  test('of many keys starts no more after a failure, and rejects when those in flight have ended', async () => {
    const { bucket } = openBucket();
    const set = vi
      .spyOn(bucket, 'set')
      .mockRejectedValueOnce(OUTAGE)
      .mockImplementation(() => sleep(100).then(() => 1));
    const call = observe(bucket.setMany(Array.from({ length: 1001 }, (_, at) => [String(at), ''] as const)));
    await settle();
    expect(call.outcome).toBe('pending');
    await vi.advanceTimersByTimeAsync(200);
    expect([call.outcome, set.mock.calls.length]).toEqual(['NO_LEADER', 1000]);
  });
});
