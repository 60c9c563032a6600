/** `quoin restore` against three nodes, while an application uses a table and a queue. */
import { createReadStream, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { RESTORE_FENCE_KEY, RESTORE_MARK_KEY } from '../../../src/base/restore-mark.js';
import { findMoment } from '../../../src/cli/backup/archive.js';
import { run as runWithIo } from '../../../src/cli/run.js';
import { type Bucket, open } from '../../../src/client/index.js';
import { writeBackupFile } from '../../../src/embed/backup-file.js';
import { createTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { expectFailure, MemoryIo, quoin } from '../memory-io.js';

const RESTORING = { code: 'RESTORING', definite: true, retriable: true };
const LONG = { timeout: 60_000 };
let cluster: TestCluster;
let file: string;

function declare(bucket: Bucket) {
  const schema = z.object({ id: z.int(), mail: z.string() });
  const users = bucket.table('users', schema, { key: ['id'], unique: { byMail: ['mail'] } });
  return { bucket, users, mails: bucket.queue('mails', z.string()) };
}

const run = (words: readonly string[], stdin?: Buffer) => quoin([...words, '--url', cluster.url], {}, stdin);
const interrupt = () => run(['restore', '-', '--replace'], readFileSync(file).subarray(0, -10));
const abandon = (...words: string[]) => run(['restore', '--abandon', '--bucket', 'default', ...words]);

beforeAll(async () => {
  cluster = await createTestCluster({
    buckets: [
      { name: 'later', keys: 'spread' },
      { name: 'streams', keys: 'spread' },
      { name: 'eventual', replication: 'quorum' },
    ],
  });
});
afterAll(() => cluster.close());

beforeEach(async () => {
  await cluster.reset();
  const { users, mails } = declare(cluster.bucket());
  await users.setMany([1, 2, 3].map((id) => ({ id, mail: `m${id}` })));
  await mails.add('saved');
  file = join(createTestDirectory(), 'shop.quoin');
  expect((await run(['backup', file])).code).toBe(0);
});

test('tables and queues reject writes through every node until an interrupted restore is finished', async () => {
  expect((await interrupt()).err).toMatch(/whole backup.*quoin restore --abandon --bucket default/);
  const clients = await Promise.all([open(cluster.url), open(cluster.httpUrl)]);
  for (const client of clients) onTestFinished(() => client.close());
  for (const store of [...cluster.nodes, ...clients]) {
    const { bucket, users, mails } = declare(store.bucket());
    await expect(users.insert({ id: 4, mail: 'm4' })).rejects.toMatchObject(RESTORING);
    await expect(users.delete(9)).rejects.toMatchObject(RESTORING);
    await expect(mails.add('new')).rejects.toThrow('quoin restore --abandon --bucket default');
    await bucket.transaction((tx) => tx.set('queue:plain', 'value'));
  }
  expect(await run(['cluster', 'status', '--check'])).toMatchObject({
    code: 1,
    out: expect.stringMatching(/--abandon --bucket default.*not healthy: the restore into default/s),
  });
  expect(await run(['restore', file])).toMatchObject({ code: 0, err: '' });
  expect((await run(['cluster', 'status'])).out).not.toContain('--abandon');
  const { users } = declare(cluster.bucket());
  await users.insert({ id: 4, mail: 'm4' });
  expect(await users.check()).toMatchObject({ rows: 4, duplicates: 0, missing: 0 });
});

test('no duplicate passes a unique index at any moment of a restore, including its flush', async () => {
  const outcomes = new Set<unknown>();
  const ended = new AbortController();
  const writers = cluster.nodes.map(async (node) => {
    const { users } = declare(node.bucket());
    while (!ended.signal.aborted)
      outcomes.add(await users.insert({ id: 4, mail: 'm1' }).catch(({ code }: { code: string }) => code));
  });
  const { code } = await run(['restore', file, '--replace']);
  ended.abort();
  await Promise.all(writers);
  expect([code, outcomes]).toEqual([0, new Set(['CONDITION_FAILED', 'RESTORING'])]);
});

test('a worker takes no job behind the fence, and goes on after the restore', async () => {
  const { bucket, mails } = declare(cluster.bucket());
  await bucket.set(RESTORE_FENCE_KEY, 'writing another-backup');
  const handled: string[] = [];
  const errors: unknown[] = [];
  const worker = mails.work(({ value }) => handled.push(value), {
    onError: (error) => void errors.push(error),
  });
  await expect.poll(() => errors.length + handled.length, LONG).toBeGreaterThan(0);
  expect([handled, errors[0]]).toMatchObject([[], RESTORING]);
  await run(['restore', file, '--replace']);
  await expect.poll(() => handled, LONG).toEqual(['saved']);
  await worker.stop();
});

test('no backup carries the keys of an interrupted restore, and abandoning it empties the bucket', async () => {
  await interrupt();
  expect((await run(['backup', `${file}.half`])).code).toBe(0);
  expect(readFileSync(`${file}.half`).includes('quoin:restor')).toBe(false);
  expectFailure(await run(['restore', '--abandon']), 2, 'USAGE');
  expect((await abandon('--accept-loss')).out).toContain('the bucket is empty');
  const { users } = declare(cluster.bucket());
  await users.insert({ id: 4, mail: 'm1' });
  expect((await abandon()).out).toContain('nothing was changed');
  expect(await users.count()).toBe(1);
});

test('abandoning deletes no write since the interruption unless the loss is accepted', async () => {
  await interrupt();
  await cluster.bucket().set('later', 'value');
  const refused = await abandon();
  expectFailure(refused, 1, 'CONDITION_FAILED');
  expect(refused.err).toMatch(/quoin backup NEW-FILE --bucket default.*--accept-loss/);
  expect(await cluster.bucket().has('later')).toBe(true);
});

test('a backup does not replace the file that an interrupted restore needs', async () => {
  const whole = readFileSync(file);
  await interrupt();
  expect((await run(['backup', file])).err).toContain('CONDITION_FAILED');
  expect(readFileSync(file)).toEqual(whole);
});

test('a backup keeps the file that it replaces, unless it continues it', async () => {
  await declare(cluster.bucket()).users.set({ id: 1, mail: 'changed' });
  expect(await run(['backup', file])).toMatchObject({ code: 0, err: '' });
  const whole = readFileSync(file);
  writeFileSync(`${file}.own`, whole);
  // Each reset stands for a store that has started without its volume, and in which the application writes the same keys.
  for (const copy of [1, 2, 3]) {
    await cluster.reset();
    await declare(cluster.bucket()).users.set({ id: 1, mail: 'changed' });
    expect((await run(['backup', file])).err).toContain(`${file}.kept-${copy}`);
  }
  await cluster.reset();
  expect((await run(['backup', file])).err).toContain(`${file}.kept-`);
  expect(await run(['backup', file])).toMatchObject({ code: 0, err: '' });
  await writeBackupFile(() => createReadStream(file), `${file}.own`, new AbortController().signal);
  for (const path of [file, `${file}.own`]) expect(readFileSync(`${path}.kept-1`)).toEqual(whole);
});

test('a backup of some buckets keeps the file that has keys of another one', async () => {
  expect(await run(['backup', file, '--bucket', 'default'])).toMatchObject({ code: 0, err: '' });
  await cluster.bucket('later').set('key', 'value');
  expect(await run(['backup', file])).toMatchObject({ code: 0, err: '' });
  const whole = readFileSync(file);
  expect((await run(['backup', file, '--bucket', 'default'])).err).toContain("lacks bucket 'later'");
  expect(await run(['backup', file, '--bucket', 'default'])).toMatchObject({ code: 0, err: '' });
  expect(readFileSync(`${file}.kept-1`)).toEqual(whole);
});

test.each([
  ['smaller backups', [3000, 3000, 3000, 3000, 3000, 3000], 6],
  ['larger backups', [80_000, 80_000, 80_000, 80_000, 80_000, 80_000], 6],
  ['two backups of its size', [21_000, 21_000], 3],
])('a kept backup beside older copies outlasts %s, whose copies are bounded', async (_, sizes, copies) => {
  const backUpNewStore = async (sizeBytes: number): Promise<Buffer> => {
    await cluster.reset();
    await cluster.bucket().set('key', Buffer.alloc(sizeBytes));
    expect((await run(['backup', file])).code).toBe(0);
    return readFileSync(file);
  };
  file = join(createTestDirectory(), 'shop.quoin');
  for (const sizeBytes of [25_000, 24_000, 23_000]) await backUpNewStore(sizeBytes);
  const real = await backUpNewStore(20_000);
  for (const sizeBytes of sizes) await backUpNewStore(sizeBytes);
  const kept = readdirSync(dirname(file)).filter((name) => name.includes('.kept-'));
  expect(kept.some((name) => readFileSync(join(dirname(file), name)).equals(real))).toBe(true);
  expect(kept).toHaveLength(copies);
});

test('a kept file stays on its volume, takes no new space, and is not newer than its successor', async () => {
  const link = join(createTestDirectory(), 'link.quoin');
  symlinkSync(file, link);
  const { ino, mtimeMs } = statSync(file);
  await cluster.reset();
  expect((await run(['backup', link])).code).toBe(0);
  expect(statSync(`${file}.kept-1`)).toMatchObject({ ino, mtimeMs });
});

test('a backup keeps a file that only a later release can read', async () => {
  const later = readFileSync(file);
  later[later.indexOf('\n') + 1] = 99;
  writeFileSync(file, later);
  expectFailure(await quoin(['backup', '--check', file]), 1, 'NOT_SUPPORTED');
  expect((await run(['backup', file])).err).toContain(`${file}.kept-1`);
  expect(readFileSync(`${file}.kept-1`)).toEqual(later);
});

test('a backup continues the file of a store whose only key is a collection that grows', async () => {
  await cluster.reset();
  const scores = cluster.bucket().hash('scores');
  await scores.setMany(Object.fromEntries(Array.from({ length: 600 }, (_, at) => [`player${at}`, '1'])));
  await run(['backup', file]);
  await scores.set('newcomer', '1');
  expect(await run(['backup', file])).toMatchObject({ code: 0, err: '' });
});

test('a backup of half a restore warns when it is taken, checked and restored', async () => {
  await interrupt();
  for (const words of [['backup'], ['backup', '--check'], ['restore', '--replace']])
    expect((await run([...words, `${file}.half`])).err).toMatch(/'default'.*restore.*had not finished/);
});

test('an interrupted restore is not resumed with another bucket of the same backup', async () => {
  await cluster.bucket('streams').set('key', 'value');
  await run(['backup', file]);
  await run(['restore', '-', '--bucket', 'default=later'], readFileSync(file).subarray(0, -10));
  expect((await run(['restore', file, '--bucket', 'streams=later', '--replace'])).code).toBe(0);
  expect(await cluster.bucket('later').has('table:users:catalog')).toBe(false);
});

test('the latest point of an archive is rejected while it has half a restore', async () => {
  const folder = createTestDirectory();
  let stop = (): void => undefined;
  const io = Object.assign(new MemoryIo(), {
    onStop: (listener?: () => void) => {
      stop = listener!;
      return () => undefined;
    },
  });
  const archiving = runWithIo(['archive', folder, '--every', '250ms', '--url', cluster.url], io);
  onTestFinished(async () => {
    stop();
    await archiving;
  });
  const hasHalf = async () => {
    const { unverified = [] } = await findMoment(folder, { atMs: undefined, takesNearest: false }, io);
    return unverified.some(({ reason }) => reason === 'restoring');
  };
  await expect.poll(hasHalf, LONG).toBe(false);
  await interrupt();
  await expect.poll(hasHalf, LONG).toBe(true);
  expectFailure(await run(['restore', folder, '--replace']), 1, 'CONDITION_FAILED');
  await run(['restore', file]);
  await expect.poll(hasHalf, LONG).toBe(false);
});

test('a restore that is abandoned while it runs writes no further batch', async () => {
  async function* pause(): AsyncGenerator<Buffer> {
    yield readFileSync(file).subarray(0, -10);
    await abandon('--accept-loss');
    yield readFileSync(file).subarray(-10);
  }
  const io = Object.assign(new MemoryIo(), { stdin: pause() });
  await runWithIo(['restore', '-', '--replace', '--url', cluster.url], io);
  expect(io.err).toContain('CONDITION_FAILED');
  expect(await declare(cluster.bucket()).users.count()).toBe(0);
});

test.each(['default', 'later', 'eventual'])(
  'the status shows an unfinished restore into %s, and the way to keep the bucket as it is',
  async (name) => {
    await cluster.bucket('streams').set('saved', 'value');
    await run(['backup', file]);
    await run(
      ['restore', '-', '--bucket', `streams=${name}`, '--replace'],
      readFileSync(file).subarray(0, -10),
    );
    await cluster.bucket(name).set('saved', 'newer');
    const keep = `restore --abandon --bucket ${name} --keep`;
    const { code, out } = await run(['cluster', 'status', '--check']);
    expect([code, out]).toEqual([1, expect.stringContaining(keep)]);
    expect(out).toContain(name === 'eventual' ? 'again with --overwrite' : 'again without --replace');
    const resumed = await run(['restore', file, '--bucket', `streams=${name}`]);
    expectFailure(resumed, 1, 'BUCKET_NOT_EMPTY');
    expect(resumed.err).toMatch(/--overwrite.*--keep/s);
    expect((await run(keep.split(' '))).out).toContain('keeps its keys');
    await expect.poll(async () => (await run(['cluster', 'status'])).out).not.toContain('--abandon');
    expect(await cluster.bucket(name).getText('saved')).toBe('newer');
    expect((await run(['restore', file, '--bucket', `streams=${name}`, '--overwrite'])).code).toBe(0);
    expect(await cluster.bucket(name).getText('saved')).toBe('value');
  },
);

test('--overwrite sets rows back, but does not merge the backup with rows that it lacks', async () => {
  const { users } = declare(cluster.bucket());
  await users.insert({ id: 4, mail: 'm4' });
  expectFailure(await run(['restore', file, '--overwrite']), 1, 'BUCKET_NOT_EMPTY');
  await users.delete(4);
  await users.delete(1);
  expect(await run(['restore', file, '--overwrite'])).toMatchObject({ code: 0, err: '' });
  expect(await users.check()).toMatchObject({ rows: 3, duplicates: 0, missing: 0 });
});

test('abandoning keeps the keys before the flush, and under the mark of an earlier release, which stops no writer', async () => {
  const { bucket, users } = declare(cluster.bucket());
  await bucket.set(RESTORE_MARK_KEY, 'backup');
  await users.insert({ id: 4, mail: 'm4' });
  await abandon();
  await bucket.set(RESTORE_FENCE_KEY, 'flushing backup');
  await abandon();
  await users.insert({ id: 5, mail: 'm5' });
  expect([await users.count(), await bucket.has(RESTORE_MARK_KEY)]).toEqual([5, false]);
});

test('a restore that an earlier release has finished is not resumed over the rows written since', async () => {
  const { bucket, users } = declare(cluster.bucket());
  await interrupt();
  const fence = await bucket.get(RESTORE_FENCE_KEY);
  await run(['restore', file]);
  await users.set({ id: 1, mail: 'newer' });
  await users.insert({ id: 4, mail: 'm1' });
  // Release 0.8 removes only the mark, and ignores the fence.
  await bucket.set(RESTORE_FENCE_KEY, fence!);
  expectFailure(await run(['restore', file]), 1, 'BUCKET_NOT_EMPTY');
  expect(await users.get(1)).toEqual({ id: 1, mail: 'newer' });
  expect((await run(['restore', file, '--replace'])).code).toBe(0);
  expect(await users.check()).toMatchObject({ rows: 3, duplicates: 0, missing: 0 });
});

test.each(['stands', 'is missing'])(
  'a rerun does not merge the backup with rows that an earlier release has accepted, if the fence %s',
  async (state) => {
    const { bucket, users } = declare(cluster.bucket());
    await interrupt();
    // Release 0.8 ignores the fence, and sets none itself.
    const fence = await bucket.get(RESTORE_FENCE_KEY);
    await bucket.delete(RESTORE_FENCE_KEY);
    await users.delete(1);
    await users.insert({ id: 4, mail: 'm1' });
    if (state === 'stands') await bucket.set(RESTORE_FENCE_KEY, fence!);
    for (const input of [file, '-'])
      expectFailure(await run(['restore', input], readFileSync(file)), 1, 'BUCKET_NOT_EMPTY');
    expect([await users.get(1), await users.get(4)]).toEqual([undefined, { id: 4, mail: 'm1' }]);
    expect((await run(['restore', file, '--replace'])).code).toBe(0);
    expect(await users.check()).toMatchObject({ rows: 3, duplicates: 0, missing: 0 });
  },
);

test('a pipe replaces the buckets that have keys in the backup or are named, and no others', async () => {
  const [later, streams] = [cluster.bucket('later'), cluster.bucket('streams')];
  await streams.stream('staged').add({ field: 'value' });
  await run(['backup', file]);
  for (const bucket of [later, streams]) await bucket.set('new', 'value');
  const { out } = await run(['restore', '-', '--replace'], readFileSync(file));
  expect([await later.has('new'), await streams.has('new')]).toEqual([true, false]);
  expect(out).toBe((await run(['restore', file, '--replace'])).out);
  await run(['restore', '-', '--replace', '--bucket', 'later'], readFileSync(file));
  expect(await later.has('new')).toBe(false);
});

test('one table comes back from a second bucket, as the manual shows', async () => {
  const { users } = declare(cluster.bucket());
  await users.clear();
  await users.insert({ id: 1, mail: 'newer' });
  await run(['restore', file, '--bucket', 'default=before']);
  for await (const { value } of declare(cluster.bucket('before')).users.entries())
    await users.setIfAbsent(value);
  expect([await users.count(), await users.get(1)]).toEqual([3, { id: 1, mail: 'newer' }]);
});
