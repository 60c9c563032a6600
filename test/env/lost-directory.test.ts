/** A disk whose locked directory is no longer at its path. */
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { lockDirectory } from '../../src/env/real/directory-lock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { createTestDirectory } from '../support/test-directory.js';
import { until } from './until.js';

const LOST = expect.objectContaining({ code: 'DIRECTORY_LOST' });
const BYTES = Buffer.from('late');

/** Locks a directory through a symbolic link. */
function lockLinked() {
  const home = createTestDirectory();
  const [real, data] = [`${home}/real`, `${home}/data`];
  mkdirSync(real);
  symlinkSync(real, data);
  const disk = new RealDisk();
  const lock = disk.lock(data);
  onTestFinished(() => lock.release());
  return { real, data, disk, lock, guard: lock.guard! };
}

const CHANGES: Record<string, (real: string, data: string) => void> = {
  'was removed or renamed': (real) => renameSync(real, `${real}.old`),
  'was emptied': (real) => rmSync(`${real}/LOCK`),
  'was replaced': (real, data) => {
    cpSync(real, `${real}.copy`, { recursive: true });
    rmSync(data);
    symlinkSync(`${real}.copy`, data);
  },
  'was taken over by another process': (real) => {
    rmSync(`${real}/LOCK`);
    writeFileSync(`${real}/LOCK`, '1\nanother-boot/123\nsecond\nkernel\n');
  },
};

test.each(Object.keys(CHANGES))('a directory that %s is left as it is', async (cause) => {
  const { real, data, disk, lock, guard } = lockLinked();
  const file = disk.open(`${data}/segment`, { create: true });
  onTestFinished(() => file.close());
  CHANGES[cause]!(real, data);
  await until(() => guard.pollLoss() !== undefined);
  expect(guard.findLoss()?.message).toContain(`${data} ${cause}`);
  mkdirSync(real, { recursive: true });
  writeFileSync(`${data}/new`, 'of another store');
  const before = readdirSync(data);
  expect(() => disk.open(`${data}/next`, { create: true })).toThrow(LOST);
  expect(() => disk.replace(`${data}/new`, BYTES)).toThrow(LOST);
  expect(() => disk.move(`${data}/new`, `${data}/moved`)).toThrow(LOST);
  expect(() => disk.makeDirectory(`${data}/log`)).toThrow(LOST);
  expect(() => file.writeAt(0, BYTES)).toThrow(LOST);
  expect(() => file.truncate(0)).toThrow(LOST);
  expect(await new Promise((resolve) => file.writeInBackground(0, [BYTES], resolve))).toEqual(LOST);
  expect(await new Promise((resolve) => file.sync(resolve))).toEqual(LOST);
  expect(await new Promise((resolve) => disk.replaceInBackground(`${data}/new`, BYTES, resolve))).toEqual(
    LOST,
  );
  disk.remove(`${data}/new`);
  disk.removeDirectory(`${data}/new`);
  await new Promise((resolve) => disk.removeInBackground(`${data}/new`, resolve));
  lock.release();
  expect(readdirSync(data)).toEqual(before);
  expect(readFileSync(`${data}/new`, 'utf8')).toBe('of another store');
});

test('the first write after a stall looks the path up', () => {
  const { real, data, disk } = lockLinked();
  const file = disk.open(`${data}/segment`, { create: true });
  onTestFinished(() => file.close());
  file.writeAt(0, BYTES);
  rmSync(`${real}/LOCK`);
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 5000);
  onTestFinished(() => clock.mockRestore());
  expect(() => file.writeAt(0, BYTES)).toThrow(LOST);
});

test('a lock file that was touched, or a look-up that fails, does not count as a loss', () => {
  const { real, data, guard } = lockLinked();
  utimesSync(`${data}/LOCK`, 1, 1);
  expect(guard.findLoss()).toBeUndefined();
  // A cycle of links fails with ELOOP.
  rmSync(data);
  symlinkSync(data, data);
  expect(guard.findLoss()).toBeUndefined();
  rmSync(data);
  symlinkSync(real, data);
});

test('a mirror that was removed is created again', () => {
  const { real, disk, guard } = lockLinked();
  const mirror = `${real}.mirror`;
  disk.makeDirectory(mirror);
  const lock = disk.lock(mirror);
  rmSync(mirror, { recursive: true });
  disk.makeDirectory(`${mirror}/log`);
  lock.release();
  expect(guard.findLoss()).toBeUndefined();
});

test('a borrowed lock still guards the directory after a start that is repeated to repair it', () => {
  const data = createTestDirectory();
  const owned = lockDirectory(data, 'shared');
  onTestFinished(() => owned.release());
  const disk = new RealDisk();
  const lock = disk.borrowLock(owned.held);
  lock.release();
  rmSync(`${data}/LOCK`);
  expect(lock.guard?.findLoss()).toEqual(LOST);
  expect(() => disk.replace(`${data}/new`, BYTES)).toThrow(LOST);
});
