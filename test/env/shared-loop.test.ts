/** What the real pulse thread reads about its event loop. */
import { pbkdf2, pbkdf2Sync } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  findThreadStatistics,
  openProcessorTime,
  openProcessTimes,
  openQueuedTime,
  SharedLoop,
} from '../../src/env/real/pulse/shared-loop.js';
import { posixTest } from '../support/posix-test.js';

test("a loop's processor time leaves out the work of other threads, where the system counts it", async () => {
  const path = findThreadStatistics();
  const readers = [openProcessorTime(path), openProcessorTime('/no/such/file')];
  const before = readers.map((read) => read());
  await promisify(pbkdf2)('password', 'salt', 300_000, 64, 'sha512');
  const [loopMs, processMs] = readers.map((read, index) => read() - before[index]!);
  // The loop has work of its own meanwhile, such as collecting the garbage of earlier test files, so no ratio is certain.
  expect(processMs! - loopMs! > 20).toBe(process.platform === 'linux');
});

test("an embedded node's CPU time leaves out the main thread, where the system counts it", () => {
  const readers = [openProcessTimes(true), openProcessTimes(false)];
  const before = readers.map((times) => times.readAllThreadsMs());
  pbkdf2Sync('password', 'salt', 300_000, 64, 'sha512');
  const [embeddedMs, ownMs] = readers.map((times, index) => times.readAllThreadsMs() - before[index]!);
  expect(ownMs! - embeddedMs! > 20).toBe(process.platform === 'linux');
});

posixTest("a loop's long waits in the run queue count, and many short ones do not", () => {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'schedstat');
  writeFileSync(path, '5000000 70000000 3\n');
  const read = openQueuedTime(path);
  writeFileSync(path, '8000000 160000000 33\n');
  expect(read()).toBe(0);
  writeFileSync(path, '9000000 250000000 34\n');
  expect([read(), openProcessorTime(path)(), openQueuedTime(undefined)()]).toEqual([90, 9, 0]);
});

test("the pulse thread's own sampling does not add up in the process's time", () => {
  let user = 0;
  const cpuUsage = vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user, system: 0 }));
  onTestFinished(() => cpuUsage.mockRestore());
  const read = openProcessorTime(undefined);
  const readings = [500, 500, 500, 2000].map((stepMicroseconds) => {
    user += stepMicroseconds;
    return read();
  });
  expect(readings).toEqual([0, 0, 0, 2]);
});

test('where each thread has its own hrtime, both sides agree on when a tick is due', () => {
  process.versions.bun = '1';
  onTestFinished(() => void delete process.versions.bun);
  const loop = new SharedLoop();
  const hrtime = vi.spyOn(process.hrtime, 'bigint').mockReturnValue(0n);
  onTestFinished(() => hrtime.mockRestore());
  loop.planTick(1234);
  expect(new SharedLoop(loop.cells).readDueMs()).toBeCloseTo(1234, -1);
});

test('both sides of the shared memory see the same times', () => {
  const loop = new SharedLoop();
  const thread = new SharedLoop(loop.cells);
  loop.planTick(1234);
  for (const workMs of [100, 25.5]) thread.addWork(workMs);
  expect(thread.readDueMs()).toBeCloseTo(1234, -1);
  expect(loop.readWorkedMs()).toBe(125.5);
});
