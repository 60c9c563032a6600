/** Each step of the log waits for the writes and syncs that it relies on, and fails with them. */

import { describe, expect, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { readNewestMarker, writeEndMarker } from '../../src/wal/end-marker.js';
import { rebuildLog } from '../../src/wal/rebuild.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { ManualClock, quietDisk } from '../support/fakes/manual-env.js';
import { FaultyDisk } from './faulty-disk.js';
import { contents, DIRECTORY, END_PATH, entry, LogHarness, segmentPath } from './log-harness.js';

const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');

/** With this chance, a power failure keeps the names of files and none of their unsynced sectors. */
const LOSES_SECTORS = (): number => 0.1;

function beginCommit({ log, clock }: LogHarness) {
  const onDurable = vi.fn<(error: Error | undefined) => void>();
  log.commit(onDurable);
  clock.run();
  return onDurable;
}

/** Fills several segments with entries of group 1, and queues their compaction. */
function fillAndCompact(harness: LogHarness): void {
  for (let index = 1; index <= 30; index++) {
    harness.log.append(1, [entry(index, 1, Buffer.alloc(300))]);
    harness.commit();
  }
  harness.log.compact(1, 30);
}

describe('an old segment', () => {
  test('is not removed while the sync of the copy of its vote is in flight', () => {
    const harness = new LogHarness({ segmentBytes: 2048, syncStrategy: 'background' });
    const remove = vi.spyOn(harness.disk, 'removeInBackground');
    harness.log.saveHardState(5, { term: 3, votedFor: 'n1' });
    fillAndCompact(harness);
    const onDurable = beginCommit(harness);
    while (onDurable.mock.calls.length === 0) {
      expect(remove).not.toHaveBeenCalled();
      harness.disk.completeSync();
      harness.clock.run();
    }
    expect(remove).toHaveBeenCalled();
  });

  test('stays when the sync of the copy of its vote fails', () => {
    const harness = new LogHarness({ segmentBytes: 4096 });
    const remove = vi.spyOn(harness.disk, 'removeInBackground');
    harness.log.saveHardState(5, { term: 3, votedFor: 'n1' });
    fillAndCompact(harness);
    harness.disk.onWrite = () => {
      harness.disk.failSyncs = true;
    };
    expect(harness.commit()).toMatchObject({ code: 'SYNC_FAILED' });
    expect(remove).not.toHaveBeenCalled();
  });

  test('stays for the quiet groups that one batch cannot copy', () => {
    const harness = new LogHarness({ segmentBytes: 2048, relocationBytes: 200 });
    const quiet = Array.from({ length: 40 }, (_, at) => 2 + at);
    for (const group of quiet) harness.log.append(group, [entry(1, 1, 'x'.repeat(150))]);
    fillAndCompact(harness);
    harness.commit();
    const log = harness.restart();
    expect(quiet.filter((group) => log.group(group).lastIndex() !== 1)).toEqual([]);
    expect(harness.disk.exists(segmentPath(1))).toBe(true);
  });
});

describe('a commit', () => {
  test('fails when the background write of its batch fails', () => {
    const harness = new LogHarness();
    harness.disk.capacityBytes = harness.disk.usedBytes() + 1000;
    harness.log.append(1, [entry(1, 1, Buffer.alloc(LIMITS.maxEntryBytes + 1))]);
    expect(harness.commit()).toMatchObject({ code: 'DISK_FULL' });
  });

  test('fails when the end marker cannot be written', () => {
    const harness = new LogHarness({ endPath: END_PATH });
    harness.disk.onWrite = (path) => {
      if (path === END_PATH) throw FAILURE;
    };
    harness.log.append(1, [entry(1, 1)]);
    expect(harness.commit()).toBe(FAILURE);
  });

  test('fails when the file for which the log was held cannot be stored', () => {
    const harness = new LogHarness();
    const release = harness.log.hold();
    harness.log.append(1, [entry(1, 1)]);
    const onDurable = beginCommit(harness);
    release(FAILURE);
    harness.settle();
    expect(onDurable.mock.calls).toEqual([[FAILURE]]);
    expect(harness.restart().group(1).lastIndex()).toBe(0);
  });

  test('that waits for disk space keeps its batch while the next one is gathered', () => {
    const harness = new LogHarness();
    harness.disk.capacityBytes = harness.disk.usedBytes();
    harness.log.append(1, [entry(1, 1, 'first')]);
    const onDurable = beginCommit(harness);
    harness.log.append(1, [entry(2, 1, 'later')]);
    harness.disk.capacityBytes = Number.POSITIVE_INFINITY;
    expect(harness.commit()).toBeUndefined();
    expect(onDurable.mock.calls).toEqual([[undefined]]);
    expect(contents(harness.restart(), 1)).toMatchObject({ entries: ['1/1/first', '2/1/later'] });
  });

  test('that removes a group waits for its sync, even with sync: never', () => {
    const harness = new LogHarness({ sync: 'never', endPath: END_PATH });
    harness.log.saveHardState(1, { term: 1, votedFor: 'n1' });
    harness.commit();
    harness.log.removeGroup(1);
    harness.commit();
    harness.disk.crash(LOSES_SECTORS);
    expect(harness.reopen().groups()).toEqual([]);
  });
});

test('a new log opens after a power failure that precedes its first batch', () => {
  const harness = new LogHarness({ endPath: END_PATH });
  harness.disk.crash(LOSES_SECTORS);
  expect(harness.reopen().groups()).toEqual([]);
});

describe('a log that is opened in the background', () => {
  /** The last process has left an entry that is not synced. */
  function reopenAfterKill(): LogHarness {
    const harness = new LogHarness({ sync: 'never', endPath: END_PATH });
    harness.log.append(1, [entry(1, 1)]);
    harness.commit();
    harness.disk.kill();
    harness.reopen({ ...harness.options, opensInBackground: true });
    harness.log.append(1, [entry(2, 1)]);
    return harness;
  }

  test('acknowledges nothing before the entries that it has found, and all names, are durable', () => {
    const harness = reopenAfterKill();
    const onDurable = beginCommit(harness);
    while (harness.disk.pendingSyncs > 0) {
      expect(onDurable).not.toHaveBeenCalled();
      harness.disk.completeSync();
      harness.clock.run();
    }
    expect(onDurable.mock.calls).toEqual([[undefined]]);
    harness.disk.crash(LOSES_SECTORS);
    expect(contents(harness.reopen(), 1)).toMatchObject({ entries: ['1/1/entry 1'] });
  });

  test('fails its commits when these syncs fail', () => {
    const harness = reopenAfterKill();
    harness.disk.failSyncs = true;
    expect(harness.commit()).toMatchObject({ code: 'DISK_FAILED' });
  });
});

test.each([segmentPath(1), END_PATH, DIRECTORY, '/data'])(
  'a new log that is opened in the background acknowledges nothing before %s is synced',
  (slowPath) => {
    const disk = new FaultyDisk();
    const clock = new ManualClock();
    const delayed: (() => void)[] = [];
    const endSync = (path: string, callback: (error: undefined) => void): void => {
      if (path === slowPath) delayed.push(() => callback(undefined));
      else clock.defer(() => callback(undefined));
    };
    const open = disk.open.bind(disk);
    disk.open = (path, options) =>
      Object.assign(open(path, options), { sync: (callback: () => void) => endSync(path, callback) });
    disk.syncDirectoryInBackground = endSync;
    const options = { syncStrategy: 'blocking', endPath: END_PATH, opensInBackground: true } as const;
    const log = openLog(disk, clock, DIRECTORY, options);
    const onDurable = vi.fn();
    log.append(1, [entry(1, 1)]);
    log.commit(onDurable);
    clock.run();
    expect(onDurable).not.toHaveBeenCalled();
    delayed.pop()!();
    clock.run();
    expect(onDurable.mock.calls).toEqual([[undefined]]);
  },
);

test('a rebuilt log and its end marker survive a power failure, and no old segment returns', () => {
  const disk = quietDisk();
  const clock = new ManualClock();
  const open = () => openLog(disk, clock, DIRECTORY, { syncStrategy: 'blocking', endPath: END_PATH });
  const old = open();
  old.append(1, [entry(1, 1)]);
  old.commit(() => {});
  clock.run();
  const hardState = { term: 4, votedFor: 'n2' };
  const end = rebuildLog(
    { disk, clock, directory: DIRECTORY, owner: 0, reached: { segment: 1, sequence: 1 } },
    [{ number: 1, base: { index: 5, term: 2 }, hardState, entries: [entry(6, 3)] }],
  );
  writeEndMarker(disk, END_PATH, end, true);
  disk.machine.crash('lose');

  expect(disk.exists(segmentPath(1))).toBe(false);
  expect(readNewestMarker(END_PATH, disk.read(END_PATH))).toEqual({ ...end, syncsLater: true });
  const log = open();
  expect(contents(log, 1)).toEqual({ base: 5, baseTerm: 2, entries: ['6/3/entry 6'] });
  expect(log.group(1).recovered.hardState).toEqual(hardState);
});

test('a vote that a restart has read is copied before its segment is removed', () => {
  const harness = new LogHarness({ segmentBytes: 2048 });
  const vote = { term: 3, votedFor: 'n1' };
  harness.log.saveHardState(5, vote);
  harness.log.resetTo(6, 9, 2);
  harness.log.append(7, [entry(1, 4)]);
  harness.log.compact(7, 1);
  harness.commit();
  harness.restart();
  fillAndCompact(harness);
  harness.commit();
  expect(harness.disk.exists(segmentPath(1))).toBe(false);

  const log = harness.restart();
  expect([5, 6, 7].map((group) => log.group(group).recovered)).toMatchObject([
    { hardState: vote },
    { compactedIndex: 9, compactedTerm: 2 },
    { compactedIndex: 1, compactedTerm: 4 },
  ]);
});

test('a removed group does not return when its segment is removed', () => {
  const harness = new LogHarness({ segmentBytes: 2048 });
  harness.log.saveHardState(5, { term: 3, votedFor: 'n1' });
  harness.log.resetTo(5, 9, 2);
  harness.log.removeGroup(5);
  fillAndCompact(harness);
  harness.commit();
  expect(harness.restart().groups()).toEqual([1]);
});

test('the position of a snapshot outlasts the segment that it was written to', () => {
  const harness = new LogHarness({ segmentBytes: 2048 });
  harness.log.resetTo(5, 9, 2);
  fillAndCompact(harness);
  harness.commit();
  expect(contents(harness.restart(), 5)).toEqual({ base: 9, baseTerm: 2, entries: [] });
});
