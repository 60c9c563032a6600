/** `table.import` takes the lines of an export. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Bucket } from '../../../src/client/index.js';
import { exportRows } from '../../../src/client/inspection/table-export.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});
const declare = () =>
  bucket.table('users', z.object({ id: z.int(), email: z.string() }), {
    key: ['id'],
    unique: { byEmail: ['email'] },
    upgrade: ({ mail, ...row }: Record<string, unknown>) => {
      if (mail === 'throws') throw new TypeError('no address');
      return { email: mail, ...row };
    },
  });
const toLine = (id: number, more?: object) => JSON.stringify({ row: { id, mail: `m${id}` }, ...more });
const createLines = (length: number) => Array.from({ length }, (_, id) => toLine(id));
const inHours = (hours: number) => ({ expiresAt: new Date(Date.now() + hours * 3_600_000) });

test('an import commits batches, applies upgrade, and keeps the expiry of each row', async () => {
  const users = declare();
  await users.set({ id: 1, email: 'replaced' }, { ttlMs: 60_000 });
  const lines = createLines(450);
  for (const id of [0, 440]) lines[id] = toLine(id, inHours(2));
  lines[1] = toLine(1, { expiresAt: null });
  lines[2] = toLine(2, inHours(-1));
  async function* readLines() {
    yield* [`\ufeff${lines[0]}\r`, ...lines.slice(1), ''];
  }
  const { writes } = await countRequests(store, async () =>
    expect(await users.import(readLines())).toBe(449),
  );
  expect(writes).toBeLessThanOrEqual(6);
  const rows = (await collect(exportRows(bucket, 'users'))).flat();
  expect(rows.slice(0, 3).map(({ row }) => row)).toEqual([0, 1, 3].map((id) => ({ id, email: `m${id}` })));
  // The fake node has a clock of its own.
  await bucket.set('soon', '', { ttlMs: 60_000 });
  const nowMs = (await bucket.getEntry('soon'))!.expiresAt!.getTime();
  const expiring = rows.flatMap(({ row, expiresAt }) =>
    expiresAt === null ? [] : [[row?.id, Math.round((expiresAt.getTime() - nowMs) / 3_600_000)]],
  );
  expect(expiring).toEqual([
    [0, 2],
    [440, 2],
  ]);
});

test.each<[string, unknown, object]>([
  ['is no JSON', '{"row":', { code: 'WRONG_ARGUMENTS' }],
  ['is a bare row', '{"id":1,"email":"a"}', { code: 'WRONG_ARGUMENTS' }],
  ['is no text', Buffer.from(toLine(999)), { code: 'WRONG_ARGUMENTS' }],
  [
    'has an expiry without a zone',
    toLine(999, { expiresAt: '2099-01-01T00:00:00' }),
    { code: 'WRONG_ARGUMENTS' },
  ],
  ['fails validation', '{"row":{"id":999}}', { issues: [expect.anything()] }],
  ['makes upgrade throw', '{"row":{"mail":"throws"}}', { cause: expect.any(TypeError) }],
  [
    'repeats a unique value',
    '{"row":{"id":999,"mail":"m3"}}',
    { duplicate: { table: 'users', index: 'byEmail' } },
  ],
  [
    'fits into no key',
    JSON.stringify({ row: { id: 999, mail: 'x'.repeat(70_000) } }),
    { code: 'KEY_TOO_LARGE' },
  ],
])('an import names a line that %s, and has set exactly the rows before it', async (_, line, expected) => {
  const users = declare();
  const lines = [...createLines(350).with(236, line as string), 'a later fault'];
  await expect(users.import(lines)).rejects.toMatchObject({
    ...expected,
    message: expect.stringMatching(/^line 237: [^;]*(; file[^;]*)?; the lines before it are imported/),
  });
  expect([await users.count(), await users.count({ to: [236] })]).toEqual([236, 236]);
});

test('an import rejects one text in place of lines, and a call inside a transaction', async () => {
  const users = declare();
  await expect(users.import(toLine(1))).rejects.toThrow('import takes lines');
  await expect(bucket.transaction(() => users.import([toLine(1)]))).rejects.toThrow(/transaction/);
});
