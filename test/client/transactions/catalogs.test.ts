/** Changes of a catalog need its lock, and writers respect an index that it lists as not yet built. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import type { Bucket } from '../../../src/client/index.js';
import { TableWriter } from '../../../src/client/tables/writer.js';
import { beforeEachWithBucket } from './setup.js';

const User = z.object({ id: z.int(), name: z.string(), team: z.string() });
const CATALOG = 'table:users:catalog';

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (opened) => {
  bucket = opened;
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

test('while a unique index is built, correcting a duplicate keeps the entry of the other row', async () => {
  const old = bucket.table('users', User, { key: ['id'] });
  const ada = { name: 'Ada', team: 'red' };
  for (const id of [1, 2]) await old.set({ id, ...ada });
  const users = bucket.table('users', User, { key: ['id'], unique: { byName: ['name'] } });
  // An outage leaves the index in the catalog, unfinished.
  const fillIndex = vi.spyOn(TableWriter.prototype, 'fillIndex');
  onTestFinished(() => fillIndex.mockRestore());
  fillIndex.mockRejectedValue(new QuoinError('NO_LEADER', 'an election'));
  await expect(users.prepare()).rejects.toMatchObject({ code: 'NO_LEADER' });
  await old.set({ id: 1, ...ada });
  await old.set({ id: 2, name: 'Grace', team: 'red' });
  await expect(old.set({ id: 3, ...ada })).rejects.toMatchObject({ duplicate: { index: 'byName' } });
});
