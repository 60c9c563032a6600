/** The checker of the power drill, on the calls of a log that writes during its sync. */
import { expect, test } from 'vitest';
import { SyncOrder } from '../support/power/sync-order.js';

const SEGMENT = '/disk/n1/log/1.log';
const WRITE = `1 pwrite64(5<${SEGMENT}>, ""..., 10, 0) = 10`;
const WRITE_END = '1 pwrite64(6</disk/n1/log.end>, ""..., 10, 0) = 10';
const OVERLAP = [
  WRITE,
  `2 fdatasync(5<${SEGMENT}> <unfinished ...>`,
  WRITE,
  '2 <... fdatasync resumed>) = 0',
  WRITE_END,
];

function countViolations(calls: readonly string[], defersSyncs: boolean): number {
  const order = new SyncOrder('/disk/n1', [SEGMENT], defersSyncs);
  for (const call of ['1 fsync(4</disk/n1/log>) = 0', ...calls]) order.read(call);
  return order.violations.size;
}

test('only a log with deferred syncs may write during the sync that log.end records', () => {
  expect([countViolations(OVERLAP, true), countViolations(OVERLAP, false)]).toEqual([0, 1]);
});

test('with deferred syncs, each write to log.end still needs a sync of its own', () => {
  expect(countViolations([...OVERLAP, WRITE_END], true)).toBe(1);
});
