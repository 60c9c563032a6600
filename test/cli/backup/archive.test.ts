import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { findMoment, removeExpiredFiles } from '../../../src/cli/backup/archive.js';
import { momentOption } from '../../../src/cli/backup/time.js';
import { BackupEncoder } from '../../../src/services/backup/format.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { MemoryIo } from '../memory-io.js';

const NOON_MS = Date.UTC(2026, 11, 20, 12);
let folder: string;

beforeEach(() => {
  folder = createTestDirectory();
});

/** A file with moments at these seconds after noon. `everyMs`: undefined for an older file, which does not have it. */
function archived(seconds: readonly number[], everyMs?: number, namedSecond = seconds[0]!): void {
  const encoder = new BackupEncoder();
  const atMs = NOON_MS + seconds[0]! * 1000;
  const head = { id: 'a', cluster: 'quoin', quoin: '0.2.0', atMs, buckets: [] };
  const chunks = encoder.metadata(everyMs === undefined ? head : { ...head, everyMs });
  for (const [moment, second] of seconds.entries())
    chunks.push(...encoder.moment({ moment, atMs: NOON_MS + second * 1000 }));
  const name = new Date(NOON_MS + namedSecond * 1000).toISOString().replaceAll(/[-:.]/g, '');
  writeFileSync(join(folder, `${name}.follow.quoin`), Buffer.concat(chunks));
}

/** Returns the second that is restored when `second` is requested. */
async function found(second: number | undefined, takesNearest = false): Promise<number> {
  const atMs = second === undefined ? undefined : NOON_MS + second * 1000;
  return ((await findMoment(folder, { atMs, takesNearest }, new MemoryIo())).atMs - NOON_MS) / 1000;
}

test('a time between two moments selects the earlier moment', async () => {
  archived([0, 2, 4.1, 6.1], 2000);
  expect([await found(0), await found(3.9), await found(4.1), await found(5)]).toEqual([0, 2, 4.1, 4.1]);
  expect(await found(undefined)).toBe(6.1);
});

test('a time in a gap is refused with the moments around it, unless the nearest will do', async () => {
  archived([0, 2, 4], 2000);
  archived([60, 62], 2000);
  expect(await found(8)).toBe(4);
  await expect(found(8.1)).rejects.toMatchObject({
    code: 'NOT_FOUND',
    message:
      'the archive does not hold 2026-12-20 12:00:08.100 UTC: the moment before it is 2026-12-20 12:00:04.000 UTC, the one after it is 2026-12-20 12:01:00.000 UTC',
  });
  expect([await found(8.1, true), await found(50, true)]).toEqual([4, 60]);
});

test('a time behind the last moment, or before the first, is refused', async () => {
  archived([1, 2.7], 2000);
  expect(await found(2.7)).toBe(2.7);
  await expect(found(2.8)).rejects.toThrow(/before it is .*12:00:02\.700 UTC, there is none after it/);
  await expect(found(0)).rejects.toThrow(/it begins later, the one after it is .*12:00:01\.000 UTC/);
  expect([await found(900, true), await found(0, true)]).toEqual([2.7, 1]);
});

test('the previous file has the moments during the full copy of the next one', async () => {
  archived([0, 2, 4, 6, 8], 2000);
  archived([3, 9, 11], 2000);
  expect([await found(3.5), await found(6.5), await found(8.5), await found(9.5)]).toEqual([3, 6, 8, 9]);
});

test.each([
  ["the node's clock", 5, 10],
  ["the archive's clock too", 3605, 3605.001],
])('later moments win over those from when %s was an hour ahead', async (_, secondName, thirdName) => {
  archived([0, 2, 4], 2000);
  archived([3605, 3607], 2000, secondName);
  archived([10, 12, 14], 2000, thirdName);
  expect([await found(3), await found(13), await found(undefined), await found(3000, true)]).toEqual([
    2, 12, 14, 14,
  ]);
  archived([3604, 3608], 2000, 3606);
  expect(await found(3606)).toBe(3604);
});

test('a file from a clock that was behind hides no earlier moment', async () => {
  archived([0, 2, 4], 2000);
  archived([-3595, -3593], 2000, 5);
  archived([10, 12], 2000);
  expect(await found(3)).toBe(2);
});

test('a wall clock that jumps ahead expires no further file', async () => {
  const nowMs = Date.now();
  for (const hours of [30, 20, 5, 1]) archived([(nowMs - NOON_MS) / 1000 - hours * 3600]);
  const clock = vi.spyOn(Date, 'now').mockReturnValue(nowMs + 365 * 86_400_000);
  onTestFinished(() => clock.mockRestore());
  await removeExpiredFiles(folder, 10 * 3_600_000);
  expect(readdirSync(folder)).toHaveLength(3);
});

test('a time in a gap within one file is rejected', async () => {
  archived([0, 1, 2, 90, 91], 1000);
  await expect(found(30)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('gaps in an older file without an interval are detected from its earlier moments', async () => {
  archived([0, 30, 60, 90, 600]);
  expect(await found(89)).toBe(60);
  await expect(found(300)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('the moments that an error suggests are accepted as input', async () => {
  archived([0.123, 0.623], 500);
  archived([9.001, 9.501], 500);
  const rejection = await found(5).catch(String);
  const named = [...String(rejection).matchAll(/(?:before|after) it is ([\d :.-]+ UTC)/g)].map(
    ([, text]) => text!,
  );
  expect(named).toHaveLength(2);
  for (const text of named)
    expect(await found((momentOption(text) - NOON_MS) / 1000)).toBe((momentOption(text) - NOON_MS) / 1000);
});
