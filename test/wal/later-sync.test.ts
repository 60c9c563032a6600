/** Logs that acknowledge commits before syncing them: what a process crash and a power failure may lose. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import type { LogOptions } from '../../src/wal/write-ahead-log.js';
import { END_PATH, entry, LogHarness, segmentPath } from './log-harness.js';

const ONE = segmentPath(1);
const SECTOR_BYTES = 512;

/** Commits one entry, and runs until that is answered or only syncs are left. */
function commit(harness: LogHarness, index: number, payload?: Buffer): { answered: boolean } {
  const outcome = { answered: false };
  harness.log.append(1, [entry(index, 1, payload)]);
  harness.log.commit((error) => {
    expect(error).toBeUndefined();
    outcome.answered = true;
  });
  expect(outcome.answered).toBe(false);
  harness.clock.run();
  return outcome;
}

function logOf(sync: LogOptions['sync'], options: LogOptions = {}): LogHarness {
  return new LogHarness({ endPath: END_PATH, ...(sync === undefined ? {} : { sync }), ...options });
}

/** Simulates a power failure. */
function losePower(harness: LogHarness): void {
  harness.disk.crash(() => 0);
}

function syncLog(harness: LogHarness): Error | undefined {
  harness.log.demandSync();
  return harness.commit();
}

describe.each(['interval', 'never'] as const)('a log with sync: %s', (sync) => {
  test('answers a commit that is written, and loses nothing when the process dies', () => {
    const harness = logOf(sync);
    const { syncs } = harness.disk;
    for (let index = 1; index <= 5; index++) expect(commit(harness, index).answered).toBe(true);
    expect(harness.disk.syncs).toBe(syncs);
    expect(harness.restart().group(1).lastIndex()).toBe(5);
  });

  test('opens after a power failure with what was synced', () => {
    const harness = logOf(sync);
    commit(harness, 1);
    syncLog(harness);
    for (let index = 2; index <= 5; index++) commit(harness, index);
    losePower(harness);
    expect(harness.reopen().group(1).lastIndex()).toBe(1);
  });

  test('answers a vote only when it is durable, and nothing behind it before', () => {
    const harness = logOf(sync);
    const answered: string[] = [];
    harness.log.saveHardState(1, { term: 7, votedFor: 'n2' });
    harness.log.commit(() => answered.push('vote'));
    harness.clock.run();
    harness.log.append(1, [entry(1, 7)]);
    harness.log.commit(() => answered.push('entry'));
    harness.clock.run();
    expect(answered).toEqual([]);
    harness.disk.completeSync();
    harness.clock.run();
    expect(answered).toEqual(['vote', 'entry']);
    losePower(harness);
    expect(harness.reopen().group(1).recovered).toMatchObject({ hardState: { term: 7, votedFor: 'n2' } });
  });

  test('begins a segment only when the one before is durable', () => {
    const harness = logOf(sync, { segmentBytes: 1024 });
    for (let index = 1; index <= 4; index++) commit(harness, index, Buffer.alloc(600, index));
    harness.settle();
    expect(harness.disk.exists(segmentPath(2))).toBe(true);
    losePower(harness);
    expect(harness.reopen().group(1).lastIndex()).toBeGreaterThanOrEqual(2);
  });

  test('syncs what is left when it is closed', async () => {
    const harness = logOf(sync);
    commit(harness, 1);
    const closed = harness.log.close();
    harness.settle();
    await closed;
    losePower(harness);
    expect(harness.reopen().group(1).lastIndex()).toBe(1);
  });

  test('tells the next commit that a sync has failed', () => {
    const harness = logOf(sync);
    commit(harness, 1);
    harness.disk.failSyncs = true;
    expect(syncLog(harness)).toMatchObject({ code: 'SYNC_FAILED' });
    harness.log.append(1, [entry(2, 1)]);
    expect(harness.commit()).toMatchObject({ code: 'SYNC_FAILED' });
  });
});

test('a log with sync: interval is synced in the background, and goes on meanwhile', () => {
  const harness = logOf('interval');
  commit(harness, 1);
  expect(harness.disk.pendingSyncs).toBe(0);
  harness.clock.elapse(LIMITS.logSyncIntervalMs);
  expect(harness.disk.pendingSyncs).toBe(1);
  expect(commit(harness, 2).answered).toBe(true);
  harness.disk.completeSync();
  losePower(harness);
  expect(harness.reopen().group(1).lastIndex()).toBe(1);
});

test('a log with sync: interval waits for a sync that takes too long', () => {
  const harness = logOf('interval');
  commit(harness, 1);
  harness.clock.elapse(LIMITS.logSyncIntervalMs);
  harness.clock.elapse(LIMITS.logSyncLagMs + 1);
  const late = commit(harness, 2);
  expect(late.answered).toBe(false);
  harness.settle();
  expect(late.answered).toBe(true);
});

describe('a tail that a power failure has torn out of order', () => {
  /** Batches 2 to 4 in sectors of their own; the third is gone, the fourth is whole. */
  function tornLog(sync: LogOptions['sync']): LogHarness {
    const harness = logOf(sync);
    commit(harness, 1);
    if (sync === 'always') harness.settle();
    else syncLog(harness);
    for (let index = 2; index <= 4; index++) {
      commit(harness, index, Buffer.alloc(4 * SECTOR_BYTES, index));
      if (sync === 'always') harness.settle();
    }
    harness.disk.tamper(ONE, (bytes) => bytes.fill(0, 6 * SECTOR_BYTES, 7 * SECTOR_BYTES));
    return harness;
  }

  test.each(['interval', 'never', 'always'] as const)(
    'ends before its first hole, also when sync is %s by now',
    (now) => {
      const harness = tornLog('interval');
      harness.disk.kill();
      const log = harness.reopen({ ...harness.options, sync: now });
      expect(log.group(1).lastIndex()).toBe(2);
      // Nothing of the old tail is left that could be mistaken for a new batch.
      log.append(1, [entry(3, 2, 'new')]);
      expect(harness.commit()).toBeUndefined();
      expect(harness.restart().group(1).lastIndex()).toBe(3);
    },
  );

  test('is damage where each batch was synced before the next', () => {
    const harness = tornLog('always');
    expect(() => harness.restart()).toThrow(expect.objectContaining({ code: 'LOG_DAMAGED' }));
  });

  test('is damage before the last batch that was synced', () => {
    const harness = tornLog('interval');
    harness.disk.tamper(ONE, (bytes) => bytes.fill(0, 60, 80));
    expect(() => harness.restart()).toThrow(expect.objectContaining({ code: 'LOG_DAMAGED' }));
  });
});

test('what was never synced is durable once the log has been opened', () => {
  const harness = logOf('never');
  for (let index = 1; index <= 3; index++) commit(harness, index, Buffer.alloc(SECTOR_BYTES));
  harness.restart();
  losePower(harness);
  expect(harness.reopen().group(1).lastIndex()).toBe(3);
});

test('a log that is synced always again takes a hole for damage', () => {
  const harness = logOf('interval');
  commit(harness, 1);
  harness.disk.kill();
  harness.reopen({ ...harness.options, sync: 'always' });
  for (let index = 2; index <= 4; index++) {
    commit(harness, index, Buffer.alloc(4 * SECTOR_BYTES, index));
    harness.settle();
  }
  harness.disk.tamper(ONE, (bytes) => bytes.fill(0, 6 * SECTOR_BYTES, 7 * SECTOR_BYTES));
  harness.disk.kill();
  expect(() => harness.reopen({ ...harness.options, sync: 'interval' })).toThrow(
    expect.objectContaining({ code: 'LOG_DAMAGED' }),
  );
});

test('a log that was always synced before opens after a power failure has left a hole', () => {
  const harness = logOf('always');
  commit(harness, 1);
  harness.disk.kill();
  harness.disk.mayWriteDuringSync = true;
  harness.reopen({ ...harness.options, sync: 'never' });
  for (let index = 2; index <= 4; index++) commit(harness, index, Buffer.alloc(4 * SECTOR_BYTES, index));
  harness.disk.tamper(ONE, (bytes) => bytes.fill(0, 6 * SECTOR_BYTES, 7 * SECTOR_BYTES));
  losePower(harness);
  expect(harness.reopen().group(1).lastIndex()).toBe(2);
});

test('a segment is deleted only when the copy of its vote is durable', () => {
  const harness = logOf('never', { segmentBytes: SECTOR_BYTES });
  const vote = { term: 1, votedFor: 'n2' };
  harness.log.saveHardState(2, vote);
  harness.log.append(1, [entry(1, 1, Buffer.alloc(SECTOR_BYTES))]);
  harness.commit();
  harness.log.compact(1, 1);
  harness.commit();
  expect(harness.disk.exists(ONE)).toBe(false);
  losePower(harness);
  expect(harness.reopen().group(2).recovered.hardState).toEqual(vote);
});

test('a log with sync: interval syncs in the next interval what it has written during a sync', () => {
  const harness = logOf('interval');
  commit(harness, 1);
  harness.clock.elapse(LIMITS.logSyncIntervalMs);
  commit(harness, 2);
  harness.disk.completeSync();
  harness.clock.elapse(LIMITS.logSyncIntervalMs);
  harness.disk.completeSync();
  losePower(harness);
  expect(harness.reopen().group(1).lastIndex()).toBe(2);
});

test('a log with sync: never starts no sync by itself', () => {
  const harness = logOf('never');
  syncLog(harness);
  expect(commit(harness, 1).answered).toBe(true);
  harness.clock.elapse(10 * LIMITS.logSyncIntervalMs);
  expect(harness.disk.pendingSyncs).toBe(0);
});

test('the end marker names no batch that was written during the sync', () => {
  const harness = logOf('interval');
  commit(harness, 1);
  harness.clock.elapse(LIMITS.logSyncIntervalMs);
  commit(harness, 2);
  harness.disk.completeSync();
  // Only the marker reaches the disk before the power fails.
  harness.disk.tamper(END_PATH, (bytes) => bytes);
  losePower(harness);
  expect(harness.reopen().group(1).lastIndex()).toBe(1);
});

test('a commit that arrives during a background write is answered after it', () => {
  const harness = logOf('never');
  const outcomes = [commit(harness, 1, Buffer.alloc(LIMITS.maxEntryBytes + 1)), commit(harness, 2)];
  harness.settle();
  expect(outcomes).toEqual([{ answered: true }, { answered: true }]);
});

test('a vote in a batch that is written in the background is synced before its commit is answered', () => {
  const harness = logOf('never');
  harness.log.saveHardState(1, { term: 7, votedFor: 'n2' });
  commit(harness, 1, Buffer.alloc(LIMITS.maxEntryBytes + 1));
  harness.settle();
  losePower(harness);
  expect(harness.reopen().group(1).recovered.hardState).toEqual({ term: 7, votedFor: 'n2' });
});

test('a large entry is admitted once the one before is written, without a sync', () => {
  const harness = logOf('never');
  const admit = vi.fn();
  onTestFinished(changeLimits({ maxWaitingLogBytes: 1000 }));
  harness.log.append(1, [entry(1, 1, Buffer.alloc(2000))]);
  harness.log.admitLargeEntry(admit);
  harness.commit();
  expect(admit).toHaveBeenCalledTimes(1);
});

test('a start writes all batches again whose sync had failed', () => {
  const harness = logOf('never');
  for (let index = 1; index <= 3; index++) commit(harness, index, Buffer.alloc(SECTOR_BYTES, index));
  const written: Buffer[] = [];
  harness.disk.onWrite = (_path, _position, bytes) => written.push(Buffer.from(bytes));
  harness.restart();
  for (let index = 1; index <= 3; index++)
    expect(Buffer.concat(written).includes(Buffer.alloc(SECTOR_BYTES, index))).toBe(true);
});
