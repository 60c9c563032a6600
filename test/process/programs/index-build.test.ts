/** An index is added to `QUOIN_ROWS` rows while older code writes. */
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { cleanUp, newDirectory, quoin } from '../../support/processes/applications.js';

const ROWS = Number(process.env.QUOIN_ROWS ?? (IS_CAMPAIGN ? 1_000_000 : 500));
const BATCH_ROWS = 100;
const WRITE_PAUSE_MS = 20;
/**
 * A build lists a row, reads it and its entry, and commits both. Each batch also reads and checks the catalog. Then `prepare` lists
 * the rows once more, to find what clients of 0.9 have left.
 */
const KEYS_PER_ROW = 6.1;
/** At any size, `prepare` takes a lock, and changes the catalog twice. */
const KEYS_PER_BUILD = 30;
/** A write conflicts with one batch at most, which is then repeated in halves. */
const KEYS_PER_CONFLICT = KEYS_PER_ROW * BATCH_ROWS;
const User = z.object({ id: z.int(), email: z.string() });

afterEach(cleanUp);

/** Counts the keys that a handle lists, reads and commits. A spy would keep all their values. */
function countWork({ transport }: StructureBucket) {
  const work = { keys: 0, conflicts: 0 };
  const call = transport.call.bind(transport);
  const commit = transport.commit.bind(transport);
  const listEntries = transport.listEntries.bind(transport);
  transport.call = (...args) => {
    work.keys++;
    return call(...args);
  };
  transport.commit = (...args) => {
    work.keys += args[0].length;
    const outcome = commit(...args);
    outcome.catch(() => work.conflicts++);
    return outcome;
  };
  transport.listEntries = async (...args) => {
    const page = await listEntries(...args);
    work.keys += page.items.length;
    return page;
  };
  return work;
}

test(`a unique index on ${ROWS} rows is complete, and takes a constant amount of work for each row`, async () => {
  await using store = await quoin.open(newDirectory());
  const [bucket, builder] = [store.bucket(), store.bucket() as StructureBucket];
  const declaration = { key: ['id'], unique: { byEmail: ['email'] } } as const;
  const old = bucket.table('users', User, { key: ['id'] });
  const current = bucket.table('users', User, declaration);
  const emails = new Map<number, string>();
  for (let from = 0; from < ROWS; from += BATCH_ROWS) {
    const rows = Array.from({ length: BATCH_ROWS }, (_, at) => ({
      id: from + at,
      email: `user${from + at}`,
    }));
    await bucket.transaction(async (tx) => {
      await Promise.all(rows.map(({ id }) => tx.table(old).get(id)));
      for (const row of rows) await tx.table(old).set(row);
    });
    for (const { id, email } of rows) emails.set(id, email);
  }

  await expect(current.set({ id: 0, email: 'user1' })).rejects.toThrow('is not built');
  const work = countWork(builder);
  let isBuilt = false;
  let writes = 0;
  const write = async (table: Pick<typeof old, 'set' | 'delete'>, parity: number): Promise<void> => {
    for (let round = 1; !isBuilt; round++, writes++) {
      // A tenth of the ids are new, and the two writers share none.
      const id = 2 * Math.floor(((round * 0.618) % 1) * ROWS * 0.55) + parity;
      const email = `changed${round}.${parity}`;
      if (round % 3 === 0) expect(await table.delete(id)).toBe(emails.delete(id));
      else await table.set({ id, email }).then(() => emails.set(id, email));
      await delay(WRITE_PAUSE_MS);
    }
  };
  const building = builder
    .table('users', User, declaration)
    .prepare()
    .finally(() => {
      isBuilt = true;
    });
  await Promise.all([building, write(old, 0), write(old, 1)]);
  expect(work.keys).toBeGreaterThan(ROWS);
  expect(work.conflicts).toBeLessThanOrEqual(writes);
  expect(work.keys).toBeLessThan(
    KEYS_PER_BUILD + KEYS_PER_ROW * (ROWS + writes) + KEYS_PER_CONFLICT * work.conflicts,
  );

  let [entries, matches] = [0, 0];
  for await (const _ of bucket.entries({ prefix: 'table:users:index:', keysOnly: true })) entries++;
  for await (const { value } of current.index('byEmail').entries())
    matches += Number(emails.get(value.id) === value.email);
  expect([entries, matches]).toEqual([emails.size, emails.size]);
}, 3_600_000);
