/** A table or queue joins the transactions of its own store under any of its names, and those of no other store. */
import { cpSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../../src/index.js';
import { cleanUp, newDirectory, quoin } from '../../support/processes/applications.js';

const TESTING = 'quoin/testing';
const { createTestStore } = (await import(TESTING)) as typeof import('../../../src/testing/index.js');
const OTHER = { code: 'WRONG_ARGUMENTS', message: expect.stringContaining('belongs to another store') };

const openEvents = (bucket: Bucket) => bucket.table('events', z.object({ id: z.string() }), { key: ['id'] });

afterEach(cleanUp);

test('a table or queue of another store, even of a copy, fails the transaction without effect', async () => {
  const [directory, copy] = [newDirectory(), newDirectory()];
  const original = new quoin.Quoin(directory);
  await original.ready();
  await original.close();
  cpSync(directory, copy, { recursive: true });
  await using shop = new quoin.Quoin(directory);
  await using audit = new quoin.Quoin(copy);
  const [events, mails] = [openEvents(audit.bucket()), audit.queue('mails', z.string())];

  await expect(shop.transaction((tx) => tx.table(events).set({ id: 'a' }))).rejects.toMatchObject(OTHER);
  await expect(shop.transaction((tx) => tx.queue(mails).add('a'))).rejects.toMatchObject(OTHER);
  const misled = shop.transaction(async (tx) => {
    if ((await tx.table(events).get('a')) === undefined) throw new Error('no such event');
  });
  await expect(misled).rejects.toMatchObject(OTHER);
  for await (const key of shop.bucket().scan()) expect.fail(`${key} was written`);

  await shop.transaction(() => events.set({ id: 'b' }));
  await audit.close();
  await expect(shop.transaction((tx) => tx.table(events).get('b'))).rejects.toMatchObject(OTHER);
  // After a hot reload, the tables of a closed instance are still those of its location.
  await openEvents(shop.bucket()).set({ id: 'c' });
  expect(await shop.transaction((tx) => tx.table(openEvents(original.bucket())).delete('c'))).toBe(true);
});

test('a test store, the Quoin that it stands in for, and a client of its URL are one store', async () => {
  const db = new quoin.Quoin(newDirectory());
  await using store = await createTestStore({ for: db });
  await using client = new quoin.Quoin(store.url);
  await using stranger = await createTestStore();
  const buckets = [db, store, client].map((opened) => opened.bucket());
  for (const [at, own] of buckets.entries()) {
    for (const [from, other] of buckets.entries())
      await own.transaction((tx) => tx.table(openEvents(other)).insert({ id: `${at} ${from}` }));
    const foreign = own.transaction((tx) => tx.table(openEvents(stranger.bucket())).count());
    await expect(foreign).rejects.toMatchObject(OTHER);
  }
  expect(await store.outside(() => openEvents(db.bucket()).count())).toBe(9);
});
