/** The paths that Quoin takes on Windows, with that system's errors planted. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ImportJob } from '../../../src/cli/import/job.js';
import { WriteRecord } from '../../../src/cli/import/write-record.js';
import { loadConfiguration } from '../../../src/cli/start/configuration.js';
import { readEditedFile } from '../../../src/cli/up/generated-file.js';
import { readRoster } from '../../../src/cli/up/roster.js';
import { findSupervisor } from '../../../src/cli/up/state.js';
import { readLayout } from '../../../src/embed/cluster-files/cluster-layout.js';
import { TemporaryDirectory } from '../../../src/embed/temporary-directory.js';
import { lmdbError } from '../../../src/engine/lmdb/lmdb-errors.js';
import { POOL_FILES } from '../../../src/env/real/background/background-files.js';
import { findLockHolder } from '../../../src/env/real/directory-lock.js';
import { RealDisk } from '../../../src/env/real/disk.js';
import { formatLock } from '../../../src/env/real/locking/lock-file.js';
import { removeWithOpenFile } from '../../../src/env/real/platform/busy-files.js';
import { readPipeKeys } from '../../../src/env/real/platform/private-pipe.js';
import {
  sendStopRequest,
  toNodeExit,
  watchStopRequests,
} from '../../../src/env/real/platform/process-control.js';
import { readPidNamespace, readProcessStart } from '../../../src/env/real/platform/processes.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { actAsWindows } from './as-windows.js';
import { holdUnshared, refuseCall } from './refused-call.js';

test('a file that a scanner holds for a moment is still replaced, opened, read and removed', async () => {
  const path = `${createTestDirectory()}/file`;
  actAsWindows();
  const rename = vi.fn((from: string, to: string) => POOL_FILES.rename(from, to));
  const disk = new RealDisk({ ...POOL_FILES, rename });
  refuseCall('renameSync', 'EPERM', 2);
  disk.replace(path, Buffer.from('first'));
  rename.mockRejectedValueOnce({ code: 'EPERM' });
  await promisify(disk.replaceInBackground.bind(disk))(path, Buffer.from('second'));
  for (const name of ['openSync', 'readFileSync', 'rmSync'] as const) refuseCall(name, 'EBUSY', 1);
  disk.open(path, { create: false }).close();
  expect(String(disk.read(path))).toBe('second');
  disk.remove(path);
  expect(disk.exists(path)).toBe(false);
});

test.each<[string, (directory: string) => unknown]>([
  ['cluster.json', readRoster],
  ['up.json', findSupervisor],
  ['n1.yaml', (directory) => readEditedFile(`${directory}/n1.yaml`, '')],
  ['n1.yaml', (directory) => loadConfiguration(`${directory}/n1.yaml`, [])],
  ['cluster-layout.json', readLayout],
  ['LOCK.pipe', readPipeKeys],
])('%s is read although a scanner holds it for a moment', (name, read) => {
  const directory = createTestDirectory();
  actAsWindows();
  const contents: Record<string, unknown> = {
    'LOCK.pipe': 'a'.repeat(62),
    'up.json': { pid: process.pid, began: '' },
    'cluster-layout.json': { format: 1, name: 'local', nodes: [] },
  };
  writeFileSync(`${directory}/${name}`, JSON.stringify(contents[name] ?? {}));
  refuseCall('readFileSync', 'EBUSY', 2);
  expect(read(directory)).toBeDefined();
});

test('an open file leaves its directory before both are removed', () => {
  const parent = createTestDirectory();
  mkdirSync(`${parent}/cluster`);
  writeFileSync(`${parent}/cluster/up.log`, '');
  actAsWindows();
  refuseCall('rmSync', 'EIO', 1);
  expect(() => removeWithOpenFile(`${parent}/cluster`, 'up.log')).toThrow('EIO');
  expect(readdirSync(`${parent}/cluster`)).toEqual([]);
  removeWithOpenFile(`${parent}/cluster`, 'up.log');
  expect(readdirSync(parent)).not.toContain('cluster');
});

test('a rename that stays refused fails after two seconds, and leaves no draft', () => {
  const directory = createTestDirectory();
  actAsWindows();
  const wait = vi.spyOn(Atomics, 'wait').mockReturnValue('timed-out');
  onTestFinished(() => wait.mockRestore());
  refuseCall('renameSync', 'EBUSY');
  expect(() => new RealDisk().replace(`${directory}/file`, Buffer.from('new'))).toThrow('in use (EBUSY)');
  expect(wait.mock.calls.reduce((sumMs, call) => sumMs + call[3]!, 0)).toBe(2000);
  expect(readdirSync(directory)).toEqual([]);
});

test('a process obeys a request to stop, but not one for another process or from before its start', () => {
  const directory = createTestDirectory();
  actAsWindows();
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const stop = vi.fn();
  sendStopRequest(directory, process.pid);
  const forget = watchStopRequests(directory, stop);
  sendStopRequest(directory, 2 ** 30);
  vi.advanceTimersByTime(1000);
  expect(stop).not.toHaveBeenCalled();
  sendStopRequest(directory, process.pid);
  vi.advanceTimersByTime(1000);
  expect(stop).toHaveBeenCalled();
  forget();
  expect(readdirSync(directory)).toEqual([`LOCK.stop-${2 ** 30}`]);
});

test('a process is not identified by what /proc says about its id', () => {
  actAsWindows();
  expect([readProcessStart(process.pid), readPidNamespace()]).toEqual(['', '']);
  expect(new RealDisk().pinDirectory(createTestDirectory())).toBeUndefined();
});

test("a process that has got a killed node's id does not count as the holder of its directory", () => {
  const directory = createTestDirectory();
  actAsWindows();
  writeFileSync(`${directory}/LOCK`, formatLock('draft', true, undefined));
  expect(findLockHolder(directory)).toBeUndefined();
  holdUnshared(`${directory}/LOCK.held`);
  expect(findLockHolder(directory)).toBe(process.pid);
});

test('a temporary directory whose files are still open does not fail the exit', async () => {
  const directory = new TemporaryDirectory('quoin-test-');
  const removeAtExit = process.listeners('exit').at(-1)!;
  onTestFinished(() => directory.remove());
  actAsWindows();
  refuseCall('rmSync', 'EBUSY', 1);
  expect(() => removeAtExit(0)).not.toThrow();
});

test.each([true, false])('an import needs no HOME (LOCALAPPDATA is set: %s)', async (isSet) => {
  const directory = createTestDirectory();
  vi.stubEnv('TMPDIR', directory).stubEnv('TEMP', directory);
  onTestFinished(() => void vi.unstubAllEnvs());
  const environment = isSet ? { LOCALAPPDATA: directory } : {};
  actAsWindows();
  const record = WriteRecord.open({ io: { environment }, quoin: { clusterId: 'id' } } as ImportJob, 'source');
  await record.takeOver([], false);
  expect(readdirSync(directory)).toHaveLength(1);
  await record.close();
  expect(readdirSync(directory)).toEqual(isSet ? ['quoin'] : []);
});

test('an access violation counts as a crash, and an ordinary exit code does not', () => {
  actAsWindows();
  expect([0xc000_0005, 1].map((code) => toNodeExit(code, null).signal)).toEqual(['SIGSEGV', null]);
});

test.each([
  [112, 'DISK_FULL', 'no space left'],
  [5, 'DISK_FAILED', 'permission denied'],
  [1117, 'SYNC_FAILED', 'the disk failed to read or write'],
  [122, 'DISK_FAILED', 'its own text'],
])("LMDB's error %i is read as a number of Windows, and gives %s", (number, code, reason) => {
  actAsWindows();
  const error = Object.assign(new Error('its own text'), { code: number });
  expect(lmdbError(error, 'commit', 'DISK_FAILED')).toMatchObject({ code, message: `commit: ${reason}` });
});
