/** `quoin table` and `quoin queue`, on data that the client of the last release has written. */
import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { type Client, connect } from '../../../src/client/index.js';
import { CallDispatcher } from '../../../src/client/transport/call-dispatcher.js';
import { NetworkTransport } from '../../../src/client/transport/network-transport.js';
import { type SingleNode, startSingleNode } from '../../support/processes/single-node.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';
import { expectFailure, quoin } from '../memory-io.js';
import { addDeadJobs, fillHelpDesk, HOSTILE_TEXT, openMails } from './help-desk.js';

interface Printed {
  readonly rows: readonly { readonly id: number }[];
  readonly jobs: readonly { readonly id: string }[];
  readonly next: string | null;
}

const connectReleased = beforeAllWithReleasedClient();
let served: SingleNode;
let client: Client;
let environment: Record<string, string>;

const call = (line: string, ...rest: string[]) => quoin([...line.split(' '), ...rest], environment);
const range = (length: number): number[] => Array.from({ length }, (_, index) => index + 1);
const createBucket = (name: string) => client.createBucket({ name, keys: 'together' });

async function readJson<Result = Printed>(line: string, ...rest: string[]): Promise<Result> {
  const { code, out, err } = await call(line, ...rest, '--json');
  expect(code, err).toBe(0);
  return JSON.parse(out) as Result;
}

const readIds = async (options: string) =>
  (await readJson(`table rows tickets ${options}`)).rows.map(({ id }) => id);
const readNames = async (line: string) => (await readJson<{ name: string }[]>(line)).map(({ name }) => name);

beforeAll(async () => {
  served = await startSingleNode();
  const url = `redis://${served.addresses.resp}`;
  environment = { QUOIN_URL: url };
  client = connect({ nodes: [url] });
  const released = connectReleased({ nodes: [url] });
  await fillHelpDesk(released.bucket());
  released.close();
});

afterAll(async () => {
  client.close();
  await served.stop();
});

test('tables and queues are listed', async () => {
  expect((await call('table list')).out.split('\n')).toEqual([
    'table        key          version  indexes',
    'tickets      id           -        byEmail (email) unique, byStatus (status)',
    'tickets.v-2  owner, part  -        -',
    '',
  ]);
  const none = { ready: 0, running: 0, delayed: 0, blocked: 0, dead: 0, expiredLeases: 0, refused: 0 };
  const problems = expect.arrayContaining(['dead jobs']) as unknown;
  expect(await readJson('queue list')).toEqual([
    { ...none, name: 'mails', ready: 1, dead: 3, oldestDueMs: expect.any(Number) as unknown, problems },
    { ...none, name: 'reminders', delayed: 1, oldestDueMs: 0, problems: [] },
  ]);
});

test('rows come in pages, by key or by index', async () => {
  const { out, err } = await call('table rows tickets');
  expect(out).toMatch(/^id +status +email +subject +tags\n1 +open +user1@example.com/);
  expect(await readIds(/--after \w+/.exec(err)![0])).toEqual(range(120).slice(100));
  expect((await readJson('table rows tickets --limit 120')).next).toBeNull();
  expect(await readIds('--from 9 --to 12')).toEqual([9, 10, 11]);
  expect(await readIds('--index byEmail --prefix user7@example.com')).toEqual([7]);
  const closed = '--index byStatus --prefix closed --reverse --limit 2';
  const { next } = await readJson(`table rows tickets ${closed}`);
  expect(await readIds(`${closed} --after ${next}`)).toEqual([114, 111]);
  expect((await readJson('table rows tickets.v-2 --prefix', '["ä: #","1"]')).rows).toEqual([
    { owner: 'ä: #', part: '1' },
  ]);
  expect((await call('table rows tickets.v-2')).out).toMatch(/# +1 .*\n.*# +"1"\n/);
});

test('a bound has the type of the stored keys, unless it is given as a JSON list or in quotes', async () => {
  const bucket = await createBucket('typed');
  const schema = z.object({ id: z.union([z.string(), z.number()]), zip: z.string() });
  const options = { key: ['id'], indexes: { byZip: ['zip'] } } as const;
  const rows = [
    { id: 5, zip: '01067' },
    { id: 4711, zip: '80331' },
    { id: '4711', zip: '10115' },
    { id: '9', zip: 'true' },
  ];
  await bucket.table('mixed', schema, options).setMany(rows);
  await bucket.table('texts', schema, options).setMany(rows.slice(2));
  const read = (line: string) => readJson(`table rows ${line} --bucket typed`);
  for (const [line, ids] of [
    ['texts --prefix 4711', ['4711']],
    ['texts --to 5', ['4711']],
    ['mixed --index byZip --from 10000', ['4711', 4711, '9']],
    ['mixed --index byZip --prefix true', ['9']],
    ['mixed --prefix 4711', [4711, '4711']],
    ['mixed --prefix [4711]', [4711]],
    ['mixed --prefix "4711"', ['4711']],
    ['mixed --from 6', [4711, '9']],
    ['mixed --to 6 --reverse', ['4711', 5]],
  ] as const) {
    expect(
      (await read(line)).rows.map(({ id }) => id),
      line,
    ).toEqual(ids);
    const counted = `table count ${line.replace(' --reverse', '')} --bucket typed`;
    expect((await call(counted)).out, line).toBe(`${ids.length}\n`);
  }
  const { next } = await read('mixed --prefix 4711 --limit 1');
  expect(await read(`mixed --prefix 4711 --after ${next}`)).toMatchObject({
    rows: [{ id: '4711' }],
    next: null,
  });
  expect(await readJson('table count tickets')).toEqual({ count: 120 });
});

test('jobs are listed by their state in pages, and can be deleted', async () => {
  const queue = openMails(await createBucket('jobs'));
  for (const id of ['a', 'b', 'c', 'd']) await queue.add(id, { id });
  for (const id of ['y', 'x']) await queue.add(id, { id, delayMs: id === 'x' ? 3_600_000 : 7_200_000 });
  const worker = queue.work(({ signal }) => once(signal, 'abort'), { onError: () => undefined });
  onTestFinished(() => worker.stop({ waitMs: 0 }));
  await expect.poll(async () => (await queue.get('a'))?.state).toBe('running');
  const listPages = async (options: string): Promise<string[]> => {
    const pages: string[] = [];
    for (let after = ''; ;) {
      const { jobs, next } = await readJson(`queue jobs mails --bucket jobs ${options}${after}`);
      pages.push(jobs.map(({ id }) => id).join(''));
      if (next === null) return pages;
      after = ` --after ${next}`;
    }
  };
  expect(await listPages('--limit 2')).toEqual(['ab', 'cd', 'xy']);
  expect(await listPages('--state ready --limit 2')).toEqual(['bc', 'd']);
  expect(await listPages('--state running')).toEqual(['a']);
  expect(await listPages('--state delayed --limit 1')).toEqual(['x', 'y']);
  expect((await call('queue jobs mails --bucket jobs')).out).toMatch(
    /^id +state +due .*\na +running +- +1 +to a\n/,
  );
  expect((await call('queue delete mails c x --bucket jobs')).out).toBe('Deleted 2 jobs.\n');
  expect(await listPages('--limit 5')).toEqual(['abdy']);
});

test.each(['table rows tickets.v-2', 'queue dead mails'])('%s cannot control a terminal', async (line) => {
  for (const { out } of [await call(line), await call(line, '--json')]) {
    expect(out).toContain('\\u001b[2J\\u009b\\u202e');
    expect(out).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]/u);
  }
});

test.each([
  ['table rows ticket', 1, 'NOT_FOUND'],
  ['table rows tickets --index constructor', 1, 'NOT_FOUND'],
  ['table rows tickets --prefix [1,2]', 1, 'WRONG_ARGUMENTS'],
  ['table rows tickets --after x', 1, 'WRONG_ARGUMENTS'],
  ['table count ticket', 1, 'NOT_FOUND'],
  ['queue jobs mail', 1, 'NOT_FOUND'],
  ['queue jobs mails --after x', 1, 'WRONG_ARGUMENTS'],
  ['queue jobs mails --state dead', 2, 'USAGE'],
  ['queue delete mails missing', 1, 'NOT_FOUND'],
  ['queue dead mail', 1, 'NOT_FOUND'],
  ['queue dead mails --after x', 1, 'WRONG_ARGUMENTS'],
  ['queue retry mail --all', 1, 'NOT_FOUND'],
  ['queue retry mails missing', 1, 'NOT_FOUND'],
  ['queue retry mails', 2, 'USAGE'],
  ['queue retry mails ada --all', 2, 'USAGE'],
])('%s fails', async (line, exitCode, code) => {
  expectFailure(await call(line), exitCode, code);
});

test('dead jobs show their errors, and run once more after a retry', async () => {
  expect((await readJson('queue dead mails')).jobs).toContainEqual(
    expect.objectContaining({ id: HOSTILE_TEXT, attempts: 1, error: `no mailbox for ${HOSTILE_TEXT}` }),
  );
  const bucket = await createBucket('retries');
  const ids = range(120).map(String);
  await addDeadJobs(bucket, 'mails', ids);
  const first = await readJson('queue dead mails --bucket retries');
  const second = await readJson(`queue dead mails --bucket retries --after ${first.next}`);
  expect([...first.jobs, ...second.jobs].map(({ id }) => id).sort()).toEqual(ids.toSorted());
  expect((await call('queue retry mails 1 2 2 --bucket retries')).out).toBe('Retried 2 jobs.\n');
  expect(await readJson('queue retry mails --all --bucket retries')).toEqual({ retried: 118, notDead: [] });
  const values: string[] = [];
  const worker = openMails(bucket).work(({ value }) => values.push(value), { concurrency: 20 });
  await worker.idle();
  await worker.stop();
  expect(values.sort()).toEqual(ids.map((id) => `${id}@example.com`).sort());
  expect((await call('queue dead mails --bucket retries')).out).toBe('No dead jobs.\n');
});

test('overwritten keys and those of other programs hide nothing', async () => {
  const bucket = await createBucket('mixed');
  const names = range(60).map((number) => `q${number}`);
  await Promise.all(names.map((name) => openMails(bucket, name).add('now')));
  await bucket.setMany(
    range(250).flatMap((number) => [[`queue:${number}`, ''] as const, [`queue:q1:a${number}`, ''] as const]),
  );
  await bucket.setMany([
    ['queue:other:dead', 'text'],
    ['table:other:catalog', '{"key":1}'],
  ]);
  expect((await readNames('queue list --bucket mixed')).sort()).toEqual(names.sort());
  await bucket.sortedSet('queue:q1:dead').add('gone', 1);
  expect((await call('queue dead q1 --bucket mixed')).out).toMatch(/gone .* its key was deleted/);

  await bucket.table('__proto__', z.object({ id: z.string() }), { key: ['id'], version: 3 }).set({ id: 'd' });
  expect(await readJson('table list --bucket mixed')).toEqual([
    { name: '__proto__', key: ['id'], indexes: [], version: 3 },
  ]);
  const keys = ['a', 'b', 'c'].map((id) => `table:__proto__:row:s${id}#`);
  await bucket.setMany(keys.map((key, at) => [key, at === 0 ? 'null' : '{']));
  const line = 'table rows __proto__ --bucket mixed --limit 2';
  const page = await readJson(line);
  expect(page).toMatchObject({ rows: [], invalidKeys: keys.slice(0, 2) });
  expect(await readJson(`${line} --after ${page.next}`)).toEqual({
    rows: [{ id: 'd' }],
    invalidKeys: keys.slice(2),
    next: null,
  });
});

test('the number of reads does not grow with rows and jobs', async () => {
  const bucket = await createBucket('large');
  const table = bucket.table('rows', z.object({ id: z.number() }), {
    key: ['id'],
    indexes: { byId: ['id'] },
  });
  await table.setMany(range(1500).map((id) => ({ id })));
  const job = JSON.stringify({ raw: '1', attempts: 1, state: 'dead', error: 'failed' });
  await bucket.setMany(range(1500).map((id) => [`queue:jobs:job:${id}`, job]));
  await bucket.sortedSet('queue:jobs:dead').addMany(range(1500).map((id) => [String(id), id]));
  const ranges = vi.spyOn(NetworkTransport.prototype, 'listEntries');
  const calls = vi.spyOn(CallDispatcher.prototype, 'run');
  onTestFinished(() => void vi.restoreAllMocks());
  for (const [line, maxReads, maxListedKeys] of [
    ['table list', 3, 400],
    ['queue list', 7, 400],
    ['table rows rows --limit 10', 2, 11],
    // The first use of an index samples 100 rows.
    ['table rows rows --limit 10 --index byId --reverse', 15, 111],
    ['queue dead jobs --limit 10 --after 1400', 12, 0],
  ] as const) {
    vi.clearAllMocks();
    await readJson(`${line} --bucket large`);
    const reads = calls.mock.calls.filter(([sent]) => sent.bucket !== undefined).length;
    expect(reads, line).toBeGreaterThan(0);
    expect(reads, line).toBeLessThanOrEqual(maxReads);
    expect(
      ranges.mock.calls.reduce((sum, [, limit]) => sum + limit, 0),
      line,
    ).toBeLessThanOrEqual(maxListedKeys);
  }
});

test('users see and retry only what they may', async () => {
  const password = 'a long password';
  for (const user of [
    'reader +@read ~*',
    'desk +@read +@write ~table:tickets:* ~queue:mails:*',
    'lister +scan ~*',
    'outsider +@read ~* bucket:other',
  ])
    expect(
      (await quoin(`user add ${user} --password-file -`.split(' '), environment, Buffer.from(password))).code,
    ).toBe(0);
  environment.QUOIN_PASSWORD = password;
  onTestFinished(() => void delete environment.QUOIN_PASSWORD);
  expect(await readNames('queue list --user reader')).toEqual(['mails', 'reminders']);
  expectFailure(await call('queue retry mails --all --user reader'), 1, 'NOT_PERMITTED');
  expect((await readJson('queue dead mails --user reader')).jobs).toHaveLength(3);
  expect(await readNames('table list --user desk')).toEqual(['tickets']);
  expect(await readNames('queue list --user desk')).toEqual(['mails']);
  expect((await call('queue list --user desk')).err).toBe('');
  expect((await call('queue list --user lister')).err).toContain('2 queues that this user may not read');
  expect(await readIds('--index byStatus --limit 1 --user desk')).toEqual([3]);
  expect((await call('queue retry mails a/b:c --user desk')).out).toBe('Retried 1 job.\n');
  for (const line of [
    'table rows tickets.v-2 --user desk',
    'queue dead reminders --user desk',
    'table list --user outsider',
  ])
    expectFailure(await call(line), 1, 'NOT_PERMITTED');
});

test("the import of an export applies upgrade, and keeps each row's expiry", async () => {
  const [source, target] = [await createBucket('exported'), await createBucket('imported')];
  const before = source.table('users', z.object({ id: z.int(), mail: z.string() }), { key: ['id'] });
  await before.setMany(range(150).map((id) => ({ id, mail: HOSTILE_TEXT })));
  await before.set({ id: 0, mail: 'expiring' }, { ttlMs: 3_600_000 });
  const { code, out } = await call('table export users --bucket exported');
  expect(code).toBe(0);

  const users = target.table('users', z.object({ id: z.int(), email: z.string() }), {
    key: ['id'],
    upgrade: ({ mail, ...row }: Record<string, unknown>) => ({ email: mail, ...row }),
  });
  expect(await users.import(out.split('\n'))).toBe(151);
  const lines = (await call('table export users --bucket imported --snapshot')).out.trimEnd().split('\n');
  const [first, ...others] = lines.map((line) => JSON.parse(line) as { expiresAt: string });
  expect(Math.round((Date.parse(first!.expiresAt) - Date.now()) / 3_600_000)).toBe(1);
  expect(others).toEqual(range(150).map((id) => ({ row: { id, email: HOSTILE_TEXT }, expiresAt: null })));

  await source.set('table:users:row:broken', 'text');
  const partial = await call('table export users --bucket exported');
  expect([partial.code, partial.out.length]).toEqual([1, out.length]);
  expect((await call('table export usres --bucket exported')).err).toContain('NOT_FOUND');
});
