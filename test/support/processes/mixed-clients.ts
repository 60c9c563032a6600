/** Clients of two releases work on one table and one queue, as the instances of an application do during its rolling deploy. */
import { expect } from 'vitest';
import { z } from 'zod';
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import type { Bucket } from '../../../src/client/index.js';
import type { Loops } from '../drills/loops.js';
import { TIMEOUT_MS } from './fleet.js';
import type { FinalCheck } from './steady-workloads.js';

const NAME = 'mixed';
const Order = z.object({ id: z.int(), code: z.string() });
const DECLARATION = { key: ['id'], unique: { byCode: ['code'] }, version: 1 } as const;

/** The newer client also uses the methods that the earlier release lacks, which must work with nodes of both. */
export async function useMixedClients(loops: Loops, earlier: Bucket, next: Bucket): Promise<FinalCheck> {
  const earlierOrders = earlier.table(NAME, Order, DECLARATION);
  const nextOrders = next.table(NAME, Order, DECLARATION);
  await earlierOrders.prepare();
  // The newer client marks its writes from now on, because it declares a lower version than the table has.
  const migrated = next.table(NAME, Order.extend({ isPaid: z.boolean().default(false) }), {
    ...DECLARATION,
    indexes: { byPayment: ['isPaid'] },
    version: 2,
  });
  await migrated.prepare();
  const sides = [earlier, next].map((bucket, side) => {
    const queue = bucket.queue(NAME, z.int(), { attempts: 1000, backoffMs: 100, leaseMs: 3000 });
    const worker = queue.work(({ value, complete }) => complete((tx) => tx.list(NAME).push(String(value))), {
      onError: (error) => {
        // The lease can end during an election.
        if (!hasErrorCode(error, 'LOCK_LOST')) loops.fail('a worker', error);
      },
    });
    return { bucket, orders: side === 0 ? earlierOrders : nextOrders, queue, worker };
  });
  let count = 0;
  loops.repeat('mixed clients', async (id) => {
    const { bucket, orders, queue } = sides[id % sides.length]!;
    const order = { id, code: `code${id}` };
    await bucket.transaction(async (tx) => {
      await tx.table(orders).insert(order);
      await tx.queue(queue).add(id);
    });
    count = id;
    // The client that has not inserted the row changes its unique field.
    const changed = { ...order, code: `changed${id}` };
    await (bucket === earlier
      ? nextOrders.update(id, { code: changed.code })
      : earlierOrders.update(id, () => changed));
    expect(await nextOrders.getMany([id])).toEqual([changed]);
    expect(await earlierOrders.index('byCode').get(changed.code)).toEqual(changed);
  });
  return async () => {
    await expect
      .poll(() => sides[0]!.queue.counts(), { timeout: TIMEOUT_MS, interval: 250 })
      .toEqual({ ready: 0, running: 0, delayed: 0, dead: 0 });
    await Promise.all(sides.map(({ worker }) => worker.stop()));
    const completed = (await next.list(NAME).slice()).map(Number).sort((one, other) => one - other);
    expect(completed).toEqual(Array.from({ length: count }, (_, index) => index + 1));
    // The earlier client leaves no marks, so `prepare` would miss its rows.
    await migrated.rewrite();
    expect(await migrated.index('byPayment').count({ prefix: [false] })).toBe(count);
  };
}
