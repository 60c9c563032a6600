/** Transactions of one process that all take the first row of a range, as the consumers of a work list do. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { LIMITS } from '../../../src/base/limits.js';
import type { Bucket } from '../../../src/client/index.js';
import { beforeEachWithBucket } from './setup.js';

const LOOPS = 10;
const TAKES = 10;

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

test.each([false, true])(
  'transactions that compete for the first row (reverse: %s) run at most three times',
  async (reverse) => {
    // Without the time limit of reservations, a busy machine causes no rerun.
    const { maxReservationMs } = LIMITS;
    Object.assign(LIMITS, { maxReservationMs: 3_600_000 });
    onTestFinished(() => void Object.assign(LIMITS, { maxReservationMs }));
    const Ticket = z.object({ id: z.int(), state: z.string() });
    const tickets = bucket.table('tickets', Ticket, { key: ['id'], indexes: { byState: ['state'] } });
    await tickets.setMany(Array.from({ length: LOOPS * TAKES }, (_, id) => ({ id, state: 'open' })));
    const take = async (): Promise<number> => {
      let runs = 0;
      await bucket.transaction(async (tx) => {
        runs++;
        const table = tx.table(tickets);
        for await (const { value } of table
          .index('byState')
          .entries({ prefix: ['open'], limit: 1, reverse })) {
          // A rerun that is slower than the first runs of others must still get its turn.
          if (runs > 1) await sleep(2);
          await table.update(value.id, { state: 'taken' });
        }
      });
      return runs;
    };
    const runs: number[] = [];
    await Promise.all(
      Array.from({ length: LOOPS }, async () => {
        for (let taken = 0; taken < TAKES; taken++) runs.push(await take());
      }),
    );
    expect(await tickets.index('byState').count({ prefix: ['open'] })).toBe(0);
    expect(Math.max(...runs)).toBeLessThanOrEqual(3);
  },
);
