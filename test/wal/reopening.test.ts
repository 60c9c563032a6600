/** A process leaves unsynced work in the system's cache, the next one builds on it, and then the power fails. */
import { expect, test, vi } from 'vitest';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { ManualClock, quietDisk } from '../support/fakes/manual-env.js';
import { DIRECTORY, END_PATH, entry, REACH_PATH } from './log-harness.js';

function createMachine() {
  const disk = quietDisk();
  const clock = new ManualClock();
  const options = { syncStrategy: 'blocking', manifestPath: REACH_PATH, endPath: END_PATH } as const;
  const open = () => openLog(disk, clock, DIRECTORY, options);
  /** Opens the log and commits an entry. Returns the error of the commit. */
  const append = (index: number, beforeCommit = () => {}): Error | undefined => {
    const log = open();
    const onDurable = vi.fn<(error: Error | undefined) => void>();
    log.append(1, [entry(index, 1, Buffer.alloc(20_000, index))]);
    beforeCommit();
    log.commit(onDurable);
    clock.run();
    return onDurable.mock.calls[0]![0];
  };
  return { disk, open, append };
}

test('a segment whose name a killed process did not sync survives a power failure after the next start', () => {
  const { disk, open, append } = createMachine();
  vi.spyOn(disk, 'syncDirectory')
    .mockImplementationOnce(() => {})
    .mockImplementationOnce(() => {
      throw new Error('killed');
    });
  expect(open).toThrow('killed');
  expect(append(1)).toBeUndefined();
  disk.machine.crash('lose');
  expect(open().group(1).lastIndex()).toBe(1);
});

test('a batch whose sync has failed survives a power failure once the next start has read it', () => {
  const { disk, open, append } = createMachine();
  const { machine } = disk;
  const { faults } = machine;
  for (let index = 1; index <= 10; index++) {
    const failure = append(open().group(1).lastIndex() + 1, () => {
      machine.faults = { ...faults, syncFailureRate: 1 };
    });
    expect(failure).toMatchObject({ code: 'SYNC_FAILED' });
    machine.faults = faults;
    const recovered = open().group(1).lastIndex();
    machine.crash('lose');
    expect(open().group(1).lastIndex()).toBe(recovered);
  }
  expect(open().group(1).lastIndex()).toBeGreaterThan(0);
});
