/** Which writes are retried on a full disk, and in which order. */

import { describe, expect, test, vi } from 'vitest';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { QuoinError } from '../../src/base/errors.js';
import { RetryingStore } from '../../src/engine/disk/retrying-store.js';
import { RetryingDisk } from '../../src/recovery/disk-space/retrying-disk.js';
import { ManualClock } from '../support/fakes/manual-env.js';
import { FaultyDisk } from '../wal/faulty-disk.js';

test('the log is not retried while the small reserve is lent to a map', () => {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  const full = new QuoinError('DISK_FULL', 'no space left');
  const events: string[] = [];
  disk.replaceInBackground = (_path, _bytes, callback) => {
    if (events.includes('lent')) clock.setTimer(300, () => callback(undefined));
    else callback(full);
  };
  const lendSpace = () => {
    events.push('lent');
    return () => events.push('reserved');
  };
  const retrying = new RetryingDisk({ disk, clock, onRefused: () => false, lendSpace });
  retrying.retryInBackground(
    (done) => {
      events.push('log');
      done(full);
    },
    () => {},
  );
  retrying.replaceInBackground('/data/newest-map.json', Buffer.from('{}'), () => {});
  clock.advance(400);
  expect(events).toEqual(['log', 'lent', 'reserved', 'log']);
});

const FULL = new QuoinError('DISK_FULL', 'no space left');
const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');

function createRetrying() {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  return {
    clock,
    disk,
    retrying: new RetryingDisk({ disk, clock, onRefused: () => true, lendSpace: () => () => {} }),
  };
}

test('a sync that finds the disk full is not retried', () => {
  const { disk, retrying } = createRetrying();
  const inner = disk.open('/log', { create: true });
  disk.open = () => inner;
  inner.sync = (callback) => callback(FULL);
  vi.spyOn(inner, 'syncBlocking').mockImplementationOnce(() => {
    throw FULL;
  });
  const file = retrying.open('/log', { create: false });
  const onSynced = vi.fn();
  file.sync(onSynced);
  expect(onSynced.mock.calls).toEqual([[FULL]]);
  expect(() => file.syncBlocking()).toThrow(FULL);
});

test.each([
  ['at once', [FAILURE], FAILURE],
  ['with the reserve', [FULL, FAILURE], FAILURE],
  ['in a retry', [FULL, FULL, FULL, FAILURE], FAILURE],
  ['only for lack of space', [FULL, FULL, FULL, undefined], undefined],
])('a replacement that fails %s reports its last outcome once', (_when, outcomes, expected) => {
  const { clock, disk, retrying } = createRetrying();
  const left = [...outcomes];
  disk.replaceInBackground = (_path, _bytes, callback) => callback(left.shift());
  const onStored = vi.fn();
  retrying.replaceInBackground('/map', Buffer.from('{}'), onStored);
  clock.advance(1000);
  expect([onStored.mock.calls, left]).toEqual([[[expected]], []]);
});

test('a stop fails the write that waits for space, and later ones at once', () => {
  const { clock, retrying } = createRetrying();
  const onWritten = vi.fn();
  retrying.retryInBackground((done) => done(FULL), onWritten);
  retrying.stop();
  retrying.retryInBackground((done) => done(FULL), onWritten);
  expect([onWritten.mock.calls, clock.waitingMs]).toEqual([[[FULL], [FULL]], []]);
});

test('a blocking write that fails for another reason than space is not retried', () => {
  const write = vi.fn().mockImplementationOnce(() => {
    throw FAILURE;
  });
  expect(() => createRetrying().retrying.write(write)).toThrow(FAILURE);
});

describe('a commit to a store', () => {
  function beginCommit(error: Error) {
    const clock = new ManualClock();
    const store = new SimulatedDiskStore(new SimulatedDiskContents(), { clock });
    const commit = vi
      .spyOn(store, 'commit')
      .mockImplementationOnce((_batch, done) => clock.defer(() => done(error)));
    const hasFreeSpace = vi.fn(() => false);
    const retrying = new RetryingStore({ store, clock, hasFreeSpace });
    const onDurable = vi.fn();
    retrying.commit({ tables: new Map(), notes: new Map() }, onDurable);
    return { clock, retrying, commit, hasFreeSpace, onDurable };
  }

  test('that fails for another reason than space is not retried', () => {
    const { clock, retrying, onDurable } = beginCommit(FAILURE);
    clock.run();
    expect([onDurable.mock.calls, retrying.blockingError]).toEqual([[[FAILURE]], undefined]);
  });

  test('is repeated only when there is space again', () => {
    const { clock, retrying, commit, hasFreeSpace, onDurable } = beginCommit(FULL);
    clock.run();
    clock.advance(1000);
    expect([commit.mock.calls.length, retrying.blockingError]).toEqual([1, FULL]);
    hasFreeSpace.mockReturnValue(true);
    clock.advance(1000);
    clock.run();
    expect([onDurable.mock.calls, retrying.blockingError]).toEqual([[[undefined]], undefined]);
  });

  test.each(['before', 'after'])('fails for good if the store is closed %s the disk rejects it', (when) => {
    const { clock, retrying, onDurable } = beginCommit(FULL);
    if (when === 'after') clock.run();
    void retrying.close();
    clock.run();
    expect([onDurable.mock.calls, clock.waitingMs]).toEqual([[[FULL]], []]);
  });
});
