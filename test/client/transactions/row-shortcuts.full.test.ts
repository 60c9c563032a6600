/** Plain rows are converted once, and an import reads nothing. Neither shortcut changes what a caller sees. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { Bucket } from '../../../src/client/index.js';
import { encodeTuple } from '../../../src/client/tables/tuples.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { seededRandom } from '../../support/seeded-random.js';
import { ROW_KINDS, type RowKind, recordEncodings, recordRowHistory } from './row-histories.js';
import { beforeEachWithBucket, collect } from './setup.js';

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

function recordTableWarnings(): Set<string> {
  const warnings = new Set<string>();
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => {
    if (String(text).startsWith('table ')) warnings.add(String(text));
  });
  onTestFinished(() => spy.mockRestore());
  return warnings;
}

const User = z.object({ id: z.int(), mail: z.string() });
const createUsers = (from: number, length = 100) =>
  Array.from({ length }, (_, at) => ({ id: from + at, mail: `user${from + at}` }));
const createUnknownOutcome = () => new QuoinError('OUTCOME_UNKNOWN', 'the reply is lost');

/** The reference has an `upgrade` that changes nothing, so it reads each value back, and it reads all rows that it writes. */
async function compareWithReference(
  kind: RowKind,
  seed: number,
  calls: number,
  importShare: number,
): Promise<void> {
  const options = { seed, calls, importShare, warnings: recordTableWarnings(), createUnknownOutcome };
  const history = await recordRowHistory(bucket, kind, { ...options, name: `short${seed}` });
  const reference = await recordRowHistory(
    bucket,
    { ...kind, options: { upgrade: (row) => row } },
    { ...options, name: `whole${seed}`, forgetsBatches: true },
  );
  expect(history).toEqual(reference);
}

describe('results, errors, warnings and stored bytes equal those without shortcuts', () => {
  test.each(Object.keys(ROW_KINDS).map((name, seed) => ({ name, seed })))(
    'with a schema that $name',
    ({ name, seed }) => compareWithReference(ROW_KINDS[name]!, seed, 25, 0),
  );

  test('in imports with duplicates, long keys and lost replies', () =>
    compareWithReference(ROW_KINDS['strips fields']!, 100, 10, 0.8));

  test.each(Object.keys(ROW_KINDS))('for each odd value, with a schema that %s', async (name) => {
    recordTableWarnings();
    const kind = ROW_KINDS[name]!;
    expect(await recordEncodings(kind)).toEqual(
      await recordEncodings({ ...kind, options: { upgrade: (row) => row } }),
    );
  });
});

test('a plain row is validated once when it is written, and parsed once when it is read', async () => {
  const check = vi.fn(() => true);
  const users = bucket.table('users', User.refine(check), { key: ['id'] });
  await users.insert({ id: 1, mail: 'ada' });
  expect(check).toHaveBeenCalledTimes(1);
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  await Promise.all([users.get(1), users.page(), collect(users.entries())]);
  expect(parse.mock.calls.filter(([text]) => text.includes('ada'))).toHaveLength(3);
});

test('a write is refused if its schema accepts an object for its identity, which a read would lose', async () => {
  const admin = { name: 'admin' };
  const Role = z.custom<typeof admin>((role) => role === admin);
  const users = bucket.table('users', User.extend({ role: Role }), { key: ['id'] });
  await expect(users.set({ id: 1, mail: 'ada', role: admin })).rejects.toThrow('could not be read back');
  await expect(bucket.json(Role).set('role', admin)).rejects.toThrow('could not be read back');
});

test('loops and pages skip an invalid row where a library has replaced the global Promise', async () => {
  await bucket.table('users', User, { key: ['id'] }).setMany(createUsers(0, 2));
  const onInvalid = vi.fn();
  const Strict = User.refine(({ id }) => id > 0);
  const users = bucket.table('users', Strict, { key: ['id'], onInvalid });
  const native = Promise;
  vi.stubGlobal('Promise', class extends native<unknown> {});
  onTestFinished(() => void vi.stubGlobal('Promise', native));
  const valid = createUsers(1, 1);
  expect((await users.page()).rows).toEqual(valid);
  expect((await collect(users.entries())).map(({ value }) => value)).toEqual(valid);
  expect(onInvalid).toHaveBeenCalledTimes(2);
});

test('a number in a key has the bits of its double, flipped so that they sort', () => {
  const [random, double] = [seededRandom(1), Buffer.alloc(8)];
  const drawn = Array.from({ length: 1000 }, () => (random() - 0.5) * 10 ** (600 * random() - 300));
  for (const value of [0, 1, -1, Infinity, -Infinity, Number.MIN_VALUE, -Number.MAX_VALUE, ...drawn]) {
    double.writeDoubleBE(value);
    const bits = double.readBigUInt64BE() ^ (value < 0 ? 2n ** 64n - 1n : 2n ** 63n);
    expect(encodeTuple([value])).toBe(`n${bits.toString(16).padStart(16, '0')}#`);
  }
});

describe('setMany after a batch of new rows', () => {
  async function beginImport() {
    const users = bucket.table('users', User, { key: ['id'], unique: { byMail: ['mail'] } });
    await users.prepare();
    await users.setMany(createUsers(0));
    return users;
  }
  const countWrites = async (call: () => Promise<void>) => (await countRequests(store, call)).writes;

  test('sends one commit for each batch, and no read', async () => {
    const users = await beginImport();
    const { commands } = await countRequests(store, () => users.setMany(createUsers(100, 250)));
    expect(commands).toEqual(['quoin.exec', 'quoin.exec', 'quoin.exec']);
    expect(await users.check()).toMatchObject({ rows: 350, missing: 0 });
  });

  test('retries one commit if a row exists, and then reads first, also after a few new rows', async () => {
    const users = await beginImport();
    expect(await countWrites(() => users.setMany(createUsers(50)))).toBe(2);
    for (const rows of [createUsers(0), createUsers(200, 2), createUsers(200, 2)])
      expect(await countWrites(() => users.setMany(rows))).toBe(1);
  });

  test('does not repeat a commit whose outcome is unknown', async () => {
    const users = await beginImport();
    const commit = vi.spyOn((bucket as BucketHandle).transport, 'commit');
    commit.mockRejectedValueOnce(createUnknownOutcome());
    await expect(users.setMany(createUsers(100))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(commit).toHaveBeenCalledTimes(1);
  });

  test('maintains an index that newer code has added meanwhile, and marks its rows for that code', async () => {
    const users = await beginImport();
    const newer = bucket.table('users', User, {
      key: ['id'],
      indexes: { byId: ['id'] },
      version: 2,
      upgrade: (row) => ({ ...row, mail: String(row.mail).toUpperCase() }),
      dropped: ['mail'],
    });
    await newer.prepare();
    await users.setMany(createUsers(100, 400));
    expect(await newer.index('byId').count()).toBe(500);
    await newer.prepare();
    expect(await users.index('byMail').count({ to: ['V'] })).toBe(500);
  });
});
