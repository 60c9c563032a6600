/** Only the catalog of the transaction's store counts, and only the holder of a table's lock changes it. */
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../../src/client/index.js';
import { beforeEachWithBucket } from './setup.js';

const User = z.object({ id: z.int(), name: z.string(), team: z.string() });
const CATALOG = 'table:users:catalog';

let bucket: Bucket;
let otherStore: Bucket;
beforeEachWithBucket('an embedded node', (opened) => {
  bucket = opened;
});
beforeEachWithBucket('an embedded node', (opened) => {
  otherStore = opened;
});

test("a table that joins a transaction of another store maintains that store's indexes", async () => {
  const users = bucket.table('users', User, { key: ['id'], indexes: { byName: ['name'] } });
  const others = otherStore.table('users', User, { key: ['id'], indexes: { byTeam: ['team'] } });
  await users.prepare();
  await others.prepare();
  // With different versions, the commit would notice the wrong catalog.
  expect((await bucket.getEntry(CATALOG))?.version).toBe((await otherStore.getEntry(CATALOG))?.version);
  await otherStore.transaction((tx) => tx.table(users).insert({ id: 1, name: 'Ada', team: 'red' }));
  expect(await others.index('byTeam').count()).toBe(1);
});

test('prepare changes no catalog after it has lost its lock', async () => {
  await bucket.table('users', User, { key: ['id'] }).insert({ id: 1, name: 'Ada', team: 'red' });
  const before = await bucket.getText(CATALOG);
  const token = await bucket.lock(CATALOG, (held) => held.token);
  const { signal } = new AbortController();
  vi.spyOn(bucket, 'lock').mockImplementation(async (_, work) => await work({ token, signal }));
  const users = bucket.table('users', User, { key: ['id'], indexes: { byName: ['name'] } });
  await expect(users.prepare()).rejects.toMatchObject({ code: 'LOCK_LOST' });
  expect(await bucket.getText(CATALOG)).toBe(before);
});
