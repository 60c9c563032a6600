/** Transactions that read ranges, beside others of their process that write into them. */
import { AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { toKeyRange } from '../../../src/base/key-range.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Bucket } from '../../../src/client/index.js';
import { startRealTimer } from '../../../src/client/timers.js';
import { RangeQueue } from '../../../src/client/transactions/range-queue.js';
import { beforeEachWithBucket, collect } from './setup.js';

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (opened) => {
  bucket = opened;
});

async function createSeats(count: number) {
  // Without the time limit of reservations, a busy machine causes no rerun, and a deadlock shows.
  const { maxReservationMs } = LIMITS;
  Object.assign(LIMITS, { maxReservationMs: 3_600_000 });
  onTestFinished(() => void Object.assign(LIMITS, { maxReservationMs }));
  const Seat = z.object({ id: z.int(), show: z.string(), price: z.int().default(1) });
  const seats = bucket.table('seats', Seat, { key: ['id'], indexes: { byShow: ['show'] } });
  await bucket.transaction(async (tx) => {
    for (let id = 0; id < count; id++) await tx.table(seats).set({ id, show: 'a' });
  });
  return seats;
}

test.each(['rows', 'an index'])(
  'a transaction that reads %s runs twice under constant inserts, which run once',
  async (kind) => {
    const seats = await createSeats(20);
    let [nextId, insertRuns, runs, isDone] = [20, 0, 0, false];
    const inserters = [1, 2, 3].map(async () => {
      while (!isDone) {
        const id = nextId++;
        await bucket.transaction((tx) => {
          insertRuns++;
          return tx.table(seats).set({ id, show: 'a' });
        });
      }
    });
    const reading = bucket.transaction(async (tx) => {
      if (++runs > 2) return;
      await collect((kind === 'rows' ? tx.table(seats) : tx.table(seats).index('byShow')).entries());
      for (let tick = 0; tick < 50; tick++) await setImmediate();
    });
    await reading.finally(() => (isDone = true));
    await Promise.all(inserters);
    expect([runs, insertRuns]).toEqual([2, nextId - 20]);
  },
);

test("transactions that write into each other's ranges run at most twice", async () => {
  const seats = await createSeats(1);
  const buyers = Array.from({ length: 20 }, async (_, buyer) => {
    const [read, show] = buyer % 2 === 0 ? ['a', 'b'] : ['b', 'a'];
    let runs = 0;
    await bucket.transaction(async (tx) => {
      runs++;
      await collect(
        tx
          .table(seats)
          .index('byShow')
          .entries({ prefix: [read] }),
      );
      await tx.table(seats).set({ id: 1 + buyer, show });
    });
    return runs;
  });
  expect(Math.max(...(await Promise.all(buyers)))).toBe(2);
});

test('a nested transaction does not wait for the reservation of the outer one', async () => {
  const seats = await createSeats(1);
  let runs = 0;
  const rows = await bucket.transaction(async (tx) => {
    if (++runs === 2) await bucket.outside(() => seats.set({ id: 2, show: 'a' }));
    const read = await collect(tx.table(seats).entries());
    if (runs === 1) await bucket.outside(() => seats.set({ id: 1, show: 'a' }));
    return read;
  });
  expect([runs, rows.length]).toEqual([2, 3]);
});

test.each([
  [4, 5, 1],
  [4, 1, 2],
  [HIGHEST_LEVEL, 5, 1],
  [HIGHEST_LEVEL, 1, 2],
])(
  'at level %i a loop prefetches, reads its own writes, and after a change of row %i has %i runs',
  async (level, changed, expected) => {
    store.machine.level = level;
    onTestFinished(() => void Object.assign(store.machine, { level: HIGHEST_LEVEL }));
    const seats = await createSeats(30);
    const interfere = AsyncResource.bind(() => seats.update(changed, (seat) => ({ ...seat, price: 9 })));
    const getEntry = vi.spyOn(bucket, 'getEntry');
    let [runs, fetched] = [0, 0];
    const prices = await bucket.transaction(async (tx) => {
      const seen: number[] = [];
      for await (const { value } of tx.table(seats).index('byShow').entries()) {
        if (seen.push(value.price) === 3) break;
        if (value.id > 0) continue;
        if (runs === 0) fetched = getEntry.mock.calls.filter(([key]) => String(key).includes(':row:')).length;
        await tx.table(seats).set({ id: 2, show: 'a', price: 7 });
        if (++runs === 1) await interfere();
      }
      return seen;
    });
    expect([fetched, runs, prices]).toEqual([level === 4 ? 10 : 0, expected, [1, changed === 1 ? 9 : 1, 7]]);
  },
);

test('a hung reader blocks only writes into its range, and only for a limited time', async () => {
  const queue = new RangeQueue(startRealTimer);
  queue.reserve('shop', [toKeyRange({ prefix: Buffer.from('b') })], []);
  const order: string[] = [];
  await Promise.all(
    ['shop c b1 a', 'shop c a', 'other b1'].map(async (write) => {
      const [name, ...keys] = write.split(' ');
      const reservation = queue.reserve(
        name!,
        [],
        keys.map((key) => Buffer.from(key)),
      );
      await reservation.granted;
      order.push(write);
      reservation.release();
    }),
  );
  expect(order).toEqual(['shop c a', 'other b1', 'shop c b1 a']);
});
