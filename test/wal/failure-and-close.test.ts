/** What a log does with the work in flight when it is held, fails or is closed. */
import { describe, expect, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { diskError } from '../../src/env/real/disk-errors.js';
import type { LogOptions } from '../../src/wal/write-ahead-log.js';
import { END_PATH, entry, LogHarness, REACH_PATH, segmentPath } from './log-harness.js';

const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');

/** Appends an entry to group 1, and runs its commit until only the disk has work. */
function beginWrite({ log, clock }: LogHarness, sizeBytes = 10) {
  const onDurable = vi.fn<(error: Error | undefined) => void>();
  log.append(1, [entry(log.group(1).lastIndex() + 1, 1, Buffer.alloc(sizeBytes))]);
  log.commit(onDurable);
  clock.run();
  return onDurable;
}

/** Returns a function that tells whether the log has ended. */
function beginClose({ log }: LogHarness): () => Promise<boolean> {
  const closing = log.close().then(() => true);
  return () => Promise.race([closing, new Promise<boolean>((resolve) => setImmediate(resolve, false))]);
}

/** Returns a log whose first of several unneeded segments is being removed. */
function beginRemovals(options: LogOptions = {}) {
  const harness = new LogHarness({ segmentBytes: 512, ...options });
  for (let count = 0; count < 4; count++) {
    beginWrite(harness, 600);
    harness.settle();
  }
  const remove = vi.spyOn(harness.disk, 'removeInBackground').mockImplementation(() => {});
  harness.log.compact(1, 4);
  harness.commit();
  expect(remove.mock.calls.map(([path]) => path)).toEqual([segmentPath(1)]);
  return { harness, remove, endRemoval: remove.mock.calls[0]![1] };
}

test('a commit waits while its new segment cannot be opened for lack of descriptors', () => {
  const harness = new LogHarness({ segmentBytes: 512 });
  beginWrite(harness, 600);
  harness.settle();
  const open = vi.spyOn(harness.disk, 'open').mockImplementation((path) => {
    throw diskError(Object.assign(new Error('open'), { code: 'EMFILE' }), 'open', path);
  });
  const setTimer = vi.spyOn(harness.clock, 'setTimer').mockReturnValue({ cancel: () => {} });
  const onDurable = beginWrite(harness);
  harness.settle();
  expect(onDurable).not.toHaveBeenCalled();
  open.mockRestore();
  setTimer.mock.calls[0]![1]();
  harness.settle();
  expect(onDurable.mock.calls).toEqual([[undefined]]);
});

describe('a hold', () => {
  test('lasts until all other holds are released too', () => {
    const harness = new LogHarness();
    const [first, second] = [harness.log.hold(), harness.log.hold()];
    const onDurable = beginWrite(harness);
    first();
    harness.settle();
    expect([harness.log.isHeld, onDurable.mock.calls]).toEqual([true, []]);
    second();
    harness.settle();
    expect(onDurable.mock.calls).toEqual([[undefined]]);
  });

  test('whose file could not be stored never ends', () => {
    const { log } = new LogHarness();
    log.hold()(FAILURE);
    expect([log.isHeld, log.failure]).toEqual([true, FAILURE]);
  });

  test('that ends during a sync lets no second batch overtake it', () => {
    const harness = new LogHarness({ syncStrategy: 'background' });
    beginWrite(harness);
    const release = harness.log.hold();
    const onDurable = beginWrite(harness);
    const { writes } = harness.disk;
    release();
    harness.clock.run();
    expect(harness.disk.writes).toBe(writes);
    harness.settle();
    expect(onDurable.mock.calls).toEqual([[undefined]]);
  });
});

describe('a new segment', () => {
  test.each([segmentPath(2), REACH_PATH])('gets no batch if %s cannot be written', (failing) => {
    const harness = new LogHarness({ segmentBytes: 512 });
    const { disk } = harness;
    beginWrite(harness, 600);
    const replace = disk.replaceInBackground.bind(disk);
    disk.replaceInBackground = (path, bytes, callback) =>
      path === failing ? disk.schedule(() => callback(FAILURE)) : replace(path, bytes, callback);
    const onDurable = beginWrite(harness);
    harness.settle();
    expect(onDurable.mock.calls).toEqual([[FAILURE]]);
    expect(harness.restart().group(1).lastIndex()).toBe(1);
  });

  test.each([false, true])('waits for the deferred sync of the last one (it fails: %s)', (fails) => {
    const harness = new LogHarness({ segmentBytes: 512, sync: 'never' });
    const create = vi.spyOn(harness.disk, 'replaceInBackground');
    beginWrite(harness, 600);
    const onDurable = beginWrite(harness);
    expect(create).not.toHaveBeenCalled();
    harness.disk.failSyncs = fails;
    harness.settle();
    expect(create.mock.calls.length > 0).toBe(!fails);
    expect(onDurable.mock.calls).toMatchObject([[fails ? { code: 'SYNC_FAILED' } : undefined]]);
  });
});

describe('the removal of segments', () => {
  test('takes one at a time, whatever is committed meanwhile', () => {
    const { harness, remove, endRemoval } = beginRemovals();
    beginWrite(harness);
    harness.settle();
    expect(remove).toHaveBeenCalledTimes(1);
    endRemoval(undefined);
    expect(remove.mock.calls.map(([path]) => path)).toEqual([1, 2].map(segmentPath));
  });

  test('fails the log with its first error, and leaves no gap', () => {
    const { harness, remove, endRemoval } = beginRemovals();
    endRemoval(FAILURE);
    expect(harness.commit()).toBe(FAILURE);
    expect(remove).toHaveBeenCalledTimes(1);
  });

  test('stops when the log fails', () => {
    const { harness, remove, endRemoval } = beginRemovals();
    harness.log.hold()(FAILURE);
    endRemoval(undefined);
    expect(remove).toHaveBeenCalledTimes(1);
  });

  test('delays the end of a closed log by the one in flight', async () => {
    const { harness, remove, endRemoval } = beginRemovals();
    const hasEnded = beginClose(harness);
    expect(await hasEnded()).toBe(false);
    endRemoval(undefined);
    expect([await hasEnded(), remove.mock.calls.length]).toEqual([true, 1]);
  });
});

describe('a log that syncs later', () => {
  test('does not repeat a failed sync, even at its close', async () => {
    const harness = new LogHarness({ sync: 'interval' });
    beginWrite(harness);
    harness.clock.elapse(LIMITS.logSyncIntervalMs);
    beginWrite(harness);
    harness.disk.failSyncs = true;
    harness.settle();
    expect(harness.log.failure).toMatchObject({ code: 'SYNC_FAILED' });

    const hasEnded = beginClose(harness);
    harness.clock.elapse(LIMITS.logSyncIntervalMs);
    expect([harness.disk.pendingSyncs, await hasEnded()]).toEqual([0, true]);
  });

  test('ends with a failure if the sync at its close fails', async () => {
    const harness = new LogHarness({ sync: 'never' });
    beginWrite(harness);
    const hasEnded = beginClose(harness);
    expect(await hasEnded()).toBe(false);
    harness.disk.failSyncs = true;
    harness.settle();
    expect([await hasEnded(), harness.log.failure]).toMatchObject([true, { code: 'SYNC_FAILED' }]);
  });

  test('rejects a commit that waits for its sync when it is closed', () => {
    const harness = new LogHarness({ sync: 'never' });
    harness.log.demandSync();
    const onDurable = beginWrite(harness);
    beginClose(harness);
    harness.settle();
    expect(onDurable.mock.calls).toMatchObject([[{ code: 'SHUTTING_DOWN' }]]);
  });

  test('fails a demanded sync if the end marker cannot be written', () => {
    const harness = new LogHarness({ sync: 'never', endPath: END_PATH });
    harness.disk.onWrite = (path) => {
      if (path === END_PATH) throw FAILURE;
    };
    harness.log.demandSync();
    const onDurable = beginWrite(harness);
    harness.settle();
    expect(onDurable.mock.calls).toEqual([[FAILURE]]);
  });
});

test('a log that is closed during a sync writes no further batch', async () => {
  const harness = new LogHarness({ syncStrategy: 'background' });
  beginWrite(harness);
  const onDurable = beginWrite(harness);
  const hasEnded = beginClose(harness);
  expect(await hasEnded()).toBe(false);
  harness.settle();
  expect([await hasEnded(), onDurable.mock.calls]).toMatchObject([true, [[{ code: 'SHUTTING_DOWN' }]]]);
  expect(harness.restart().group(1).lastIndex()).toBe(1);
});

test('a log that is closed before its scheduled write leaves its files alone', () => {
  const harness = new LogHarness();
  harness.log.append(1, [entry(1, 1)]);
  harness.log.commit(() => {});
  beginClose(harness);
  harness.settle();
  expect(harness.restart().group(1).lastIndex()).toBe(0);
});

test('a log that is closed while it creates a segment ends afterwards', async () => {
  const harness = new LogHarness({ segmentBytes: 512 });
  beginWrite(harness, 600);
  beginWrite(harness);
  const hasEnded = beginClose(harness);
  expect(await hasEnded()).toBe(false);
  harness.settle();
  expect(await hasEnded()).toBe(true);
});

test('a log that is closed during a background write ends although the write fails', async () => {
  const harness = new LogHarness();
  harness.disk.capacityBytes = harness.disk.usedBytes();
  beginWrite(harness);
  const hasEnded = beginClose(harness);
  harness.settle();
  expect(await hasEnded()).toBe(true);
});

test('a commit fails with a blocking write that the disk rejects', () => {
  const harness = new LogHarness();
  harness.disk.onWrite = () => {
    harness.disk.onWrite = () => {};
    throw FAILURE;
  };
  const onDurable = beginWrite(harness);
  harness.settle();
  expect(onDurable.mock.calls).toEqual([[FAILURE]]);
});
