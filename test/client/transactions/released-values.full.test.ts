/** A program that obeys the remedy of a refused write keeps the meaning of what the last release has stored. */
import { createHash } from 'node:crypto';
import { afterAll, expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket, connect } from '../../../src/client/index.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';
import { beforeEachWithBucket, collect, recordWarnings } from './setup.js';

let bucket: Bucket;
let released: Bucket;
let client: ReturnType<typeof connect> | undefined;
const connectReleased = beforeAllWithReleasedClient();
beforeEachWithBucket('an embedded node', (fresh, _, nodes) => {
  client ??= connectReleased({ nodes });
  [bucket, released] = [fresh, client.bucket(fresh.name)];
  // The released client warns of these schemas.
  recordWarnings();
});
afterAll(() => client?.close());

const key = ['id'] as const;
const hash = (text: string): string => createHash('sha256').update(text).digest('hex');
const toCents = (euros: number): number => Math.round(euros * 100);
const Before = z.object({
  id: z.int(),
  name: z.string(),
  price: z.number().transform(toCents),
  token: z.string().transform(hash),
});
const After = z.object({ id: z.int(), name: z.string(), cents: z.int(), tokenHash: z.string() });
const upgrade = ({ price, token, ...row }: Record<string, unknown>) =>
  price === undefined ? row : { ...row, cents: toCents(price as number), tokenHash: hash(token as string) };
const GIVEN = { id: 1, name: 'tea', price: 19.99, token: 'sesame' };
const MIGRATED = { id: 1, name: 'green tea', cents: 1999, tokenHash: hash('sesame') };
const readStore = async (): Promise<string> =>
  (await collect(bucket.entries())).map(({ value }) => value).join();

test('the rows of a table keep their prices and hashes in new fields, and lose their clear text', async () => {
  await released.table('products', Before, { key, version: 1 }).set(GIVEN);
  const before = bucket.table('products', Before, { key });
  await expect(before.set(GIVEN)).rejects.toMatchObject({
    remedy: expect.stringMatching(/new field.*upgrade.*dropped.*version.*prepare\(\).*update\(key, fields\)/),
  });
  expect(await before.update(1, { name: 'black tea' })).toMatchObject({ price: 1999, token: hash('sesame') });

  await expect(bucket.table('products', After, { key, upgrade, version: 2 }).prepare()).rejects.toMatchObject(
    {
      remedy: expect.stringContaining('dropped: ["price","token"]'),
    },
  );
  const after = bucket.table('products', After, { key, upgrade, dropped: ['price', 'token'], version: 2 });
  await after.prepare();
  expect(await readStore()).not.toContain('sesame');
  await after.set({ ...(await after.get(1))!, name: 'green tea' });
  expect(await after.update(1, (row) => row)).toEqual(MIGRATED);
});

test('a JSON value keeps its price and hash in new fields, and loses its clear text when it is written', async () => {
  await released.json(Before).set('tea', GIVEN);
  await expect(bucket.json(Before).set('tea', GIVEN)).rejects.toMatchObject({
    remedy: expect.stringMatching(/new field.*upgrade/),
  });
  const after = bucket.json(After, { upgrade });
  await after.set('tea', { ...(await after.get('tea'))!, name: 'green tea' });
  expect(await after.get('tea')).toEqual(MIGRATED);
  expect(await readStore()).not.toContain('sesame');
});

test('a waiting job keeps its price and hash in new fields', async () => {
  await released.queue('orders', Before).add({ ...GIVEN, name: 'green tea' }, { id: 'tea' });
  await expect(bucket.queue('orders', Before).add(GIVEN)).rejects.toMatchObject({
    remedy: expect.stringMatching(/new field.*upgrade/),
  });
  const handled = Promise.withResolvers<unknown>();
  const worker = bucket.queue('orders', After, { upgrade }).work(({ value }) => handled.resolve(value));
  expect(await handled.promise).toEqual(MIGRATED);
  await worker.stop();
});

test('both remedies for a date without a schema store the bytes of the released client, and read them', async () => {
  const session = { user: 'ada', at: new Date(5), roles: ['admin'] };
  await released.json().set('old', session);
  await expect(bucket.json().set('new', session)).rejects.toMatchObject({
    remedy: expect.stringMatching(
      /z\.looseObject\(\{ at: z\.coerce\.date\(\) \}\).*JSON\.parse\(JSON\.stringify/,
    ),
  });
  const sessions = bucket.json(z.looseObject({ at: z.coerce.date() }));
  await sessions.set('schema', session);
  await bucket.json().set('plain', JSON.parse(JSON.stringify(session)));
  const [old, ...others] = await bucket.getMany(['old', 'schema', 'plain']);
  expect([others, await sessions.get('old')]).toEqual([[old, old], session]);
});
