/** A field gets another name: what the preview finds, and what becomes of the writes of older code. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../../src/client/index.js';
import { beforeEachWithBucket, collect, recordWarnings } from './setup.js';

type Upgrade = (row: Record<string, unknown>) => unknown;

const COMMON = { id: z.int(), active: z.boolean().default(true) };
const Before = z.object({ ...COMMON, admin: z.boolean().optional(), mail: z.string().optional() });
const After = z.object({
  ...COMMON,
  isAdmin: z.boolean().default(false),
  email: z.string().toLowerCase().optional(),
});

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const openBefore = (upgrade: Upgrade = (row) => row) =>
  bucket.table('guests', Before, { key: ['id'], version: 1, upgrade });
const openAfter = (upgrade: Upgrade) => bucket.table('guests', After, { key: ['id'], version: 2, upgrade });
const readStored = async (part: string): Promise<string> =>
  (await collect(bucket.entries({ prefix: `table:guests:${part}:` }))).map(({ value }) => value).join();

test.each<[string, Upgrade, string[]]>([
  ['a correct renaming', ({ admin, mail, ...row }) => ({ isAdmin: admin, email: mail, ...row }), []],
  [
    'a wrong source',
    ({ admin: _, mail, ...row }) => ({ isAdmin: row.admin, email: mail, ...row }),
    ['admin'],
  ],
  ['a misspelt target', ({ admin, mail, ...row }) => ({ isAdmin: admin, emial: mail, ...row }), ['mail']],
  ['a default that overwrites', (row) => ({ ...row, active: true }), ['active']],
])('the preview of %s reports the fields that it loses', async (_, upgrade, fields) => {
  await openBefore().setMany(
    [0, 1, 2, 3].map((id) => ({ id, active: id !== 1, admin: id === 0, mail: `M${id}` })),
  );
  const { lostFields } = await openAfter(upgrade).prepare({ dryRun: true });
  expect(lostFields.map(({ field }) => field)).toEqual(fields);
});

test.each<[string, (mail: unknown) => object, string[]]>([
  ['a declared field', (email) => ({ email }), []],
  ['a misspelt field', (emial) => ({ emial }), ['mail']],
  ['a declared nested field', (email) => ({ contacts: [{ email }] }), []],
  ['a misspelt nested field', (emial) => ({ contacts: [{ emial }] }), ['mail']],
  ['a misspelt object', (email) => ({ contatcs: [{ email }] }), ['mail']],
  ['a field of any type', (mail) => ({ notes: { old: { mail } } }), []],
])('the preview of a loose schema judges a move to %s', async (_, move, fields) => {
  await openBefore().set({ id: 1, mail: 'a' });
  const Contact = z.looseObject({ email: z.string().optional() });
  const Loose = Contact.extend({
    ...COMMON,
    contacts: z.array(Contact).optional(),
    notes: z.object({ old: z.unknown() }).optional(),
  });
  const upgrade: Upgrade = ({ mail, ...row }) => ({ ...move(mail), ...row });
  const guests = bucket.table('guests', Loose, { key: ['id'], version: 2, upgrade });
  const { invalid, lostFields } = await guests.prepare({ dryRun: true });
  expect([invalid, lostFields.map(({ field }) => field)]).toEqual([0, fields]);
});

test.each<[string, Upgrade, string[]]>([
  ['a misspelt source', ({ admn, mail, ...row }) => ({ isAdmin: admn, email: mail, ...row }), ['admin']],
  ['a copy that keeps its source', (row) => ({ isAdmin: row.admin, email: row.mail, ...row }), []],
])('the preview of %s reports the fields that stay stored but are not read', async (_, upgrade, fields) => {
  const warnings = recordWarnings();
  await openBefore().setMany([0, 1].map((id) => ({ id, admin: id === 0, mail: `m${id}` })));
  expect(await openAfter(upgrade).prepare({ dryRun: true })).toMatchObject({
    lostFields: [],
    hiddenFields: fields.map((field) => ({ field, rows: 2 })),
  });
  expect(warnings).toEqual([]);
});

test.each([{ dryrun: true }, { dry_run: true }, { drRun: true }, 'dryRun', true])(
  'prepare rejects %j instead of migrating',
  async (options) => {
    await openBefore().set({ id: 1, mail: 'kept' });
    await expect(openAfter(({ id }) => ({ id })).prepare(options as never)).rejects.toThrow('dryRun');
    expect(await readStored('row')).toContain('kept');
  },
);

test('a repair keeps a value of older code that the new code does not show, and rejects until upgrade reads it', async () => {
  const [before, after] = [openBefore(), openAfter(({ mail, ...row }) => ({ email: mail, ...row }))];
  await before.set({ id: 1, mail: 'first' });
  await after.prepare();
  await before.set({ id: 1, mail: 'second' });
  for (let call = 0; call < 2; call++)
    await expect(after.prepare()).rejects.toThrow('a value in the field mail');
  expect(await before.get(1)).toMatchObject({ mail: 'second' });
  const corrected = openAfter(({ mail, ...row }) => (mail === undefined ? row : { ...row, email: mail }));
  await corrected.prepare();
  expect([(await corrected.get(1))?.email, await readStored('old')]).toEqual(['second', '']);
});

test('a repair keeps an indexed value for which the new schema has a fallback', async () => {
  const Narrow = z.object({ ...COMMON, mail: z.enum(['known']).catch('known') });
  const after = bucket.table('guests', Narrow, { key: ['id'], indexes: { byMail: ['mail'] }, version: 2 });
  await after.prepare();
  await openBefore().setMany([1, 2].map((id) => ({ id, mail: 'older' })));
  await after.prepare();
  expect(await openBefore().get(1)).toMatchObject({ mail: 'older' });
});

test("with the manual's two deploys, each version reads every write of the other, before and after a repair", async () => {
  const before = openBefore(({ email, ...row }) => ({ mail: email, ...row }));
  const after = openAfter(({ mail, ...row }) => (mail === undefined ? row : { ...row, email: mail }));
  const writes = [
    (mail: string) => before.set({ id: 1, mail }),
    (mail: string) => before.update(1, { mail }),
    (email: string) => after.set({ id: 1, email }),
    (email: string) => after.update(1, (row) => ({ ...row, email })),
  ];
  for (const [step, write] of writes.flatMap((one) => writes.flatMap((other) => [one, other])).entries())
    for (const act of [() => write(`m${step}`), () => before.prepare(), () => after.prepare()]) {
      await act();
      expect([(await before.get(1))?.mail, (await after.get(1))?.email]).toEqual([`m${step}`, `m${step}`]);
    }
});

test('after a rollback, a table that is cleared keeps no marks', async () => {
  const before = openBefore();
  await openAfter((row) => row).prepare();
  await before.setMany([{ id: 1 }, { id: 2 }]);
  expect(await readStored('old')).not.toBe('');
  await before.clear();
  expect(await readStored('old')).toBe('');
});

test('update keeps the stored value of another field whose schema has a fallback', async () => {
  await openBefore().set({ id: 1, mail: 'newer' });
  const Narrow = z.object({ ...COMMON, mail: z.enum(['known']).catch('known') });
  await bucket.table('guests', Narrow, { key: ['id'], version: 1 }).update(1, { active: false });
  expect(await openBefore().get(1)).toMatchObject({ active: false, mail: 'newer' });
});
