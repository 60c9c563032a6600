/** What the real pulse thread reads about its event loop. */
import { pbkdf2 } from 'node:crypto';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { findThreadStatistics, openProcessorTime, SharedLoop } from '../../src/env/real/pulse/shared-loop.js';

test("a loop's processor time leaves out the work of other threads, where the system counts it", async () => {
  const path = findThreadStatistics();
  const readers = [openProcessorTime(path), openProcessorTime('/no/such/file')];
  const before = readers.map((read) => read());
  await promisify(pbkdf2)('password', 'salt', 300_000, 64, 'sha512');
  const [loopMs, processMs] = readers.map((read, index) => read() - before[index]!);
  expect(loopMs! < processMs! / 2).toBe(process.platform === 'linux');
});

test('both sides of the shared memory see the same times', () => {
  const loop = new SharedLoop();
  const thread = new SharedLoop(loop.cells);
  loop.planTick(1234);
  for (const workMs of [100, 25.5]) thread.addWork(workMs);
  expect(thread.readDueMs()).toBeCloseTo(1234, -1);
  expect(loop.readWorkedMs()).toBe(125.5);
});
