/** A log that is written to two directories, one of which fails for a while. */
import { expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { MirrorCatchUp } from '../../src/recovery/mirror/catch-up.js';
import { MirroredDisk, SIDES } from '../../src/recovery/mirror/mirrored-disk.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { FaultyDisk } from '../wal/faulty-disk.js';
import { ManualClock } from '../wal/manual-clock.js';

const DIRECTORIES = { primary: '/data', mirror: '/mirror' };
const SEGMENT = 'log/0000000001.log';

const areEqual = (disk: FaultyDisk): boolean =>
  disk.bytes(`/mirror/${SEGMENT}`).equals(disk.bytes(`/data/${SEGMENT}`));

test.each(SIDES)('goes on without the %s while that fails, and catches it up', async (side) => {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  const changes: string[] = [];
  const mirrored = new MirroredDisk({
    disk,
    clock,
    directories: DIRECTORIES,
    onChange: (changed, error) => changes.push(`${changed} ${error === undefined ? 'back' : 'lost'}`),
  });
  const log = openLog(mirrored, clock, '/data/log', { syncStrategy: 'background', endPath: '/data/log.end' });
  let index = 0;
  const commit = (): void => {
    index++;
    log.append(1, [{ index, term: 1, payload: Buffer.from(`entry ${index}`) }]);
    const outcomes: (Error | undefined)[] = [];
    log.commit((error) => outcomes.push(error));
    for (let turn = 0; turn < 10; turn++) {
      clock.run();
      disk.completeSync();
    }
    expect(outcomes).toEqual([undefined]);
  };
  commit();
  expect(areEqual(disk)).toBe(true);
  disk.onWrite = (path) => {
    if (path.startsWith(DIRECTORIES[side]))
      throw new QuoinError('DISK_FAILED', `${path}: input/output error`);
  };
  commit();
  commit();
  expect(changes).toEqual([`${side} lost`]);
  expect(areEqual(disk)).toBe(false);

  disk.onWrite = () => {};
  const catchUp = new MirrorCatchUp(mirrored, () => {});
  for (let turn = 0; turn < 50 && mirrored.lost !== undefined; turn++) {
    catchUp.tick(clock.monotonicMs());
    clock.elapse(1000);
    clock.run();
    disk.completeSync();
    for (let micro = 0; micro < 10; micro++) await Promise.resolve();
  }
  expect(changes).toEqual([`${side} lost`, `${side} back`]);
  commit();
  expect(areEqual(disk)).toBe(true);
  expect(disk.bytes(`/mirror/${SEGMENT}`).includes('entry 4')).toBe(true);
});

test('a directory that hangs holds writes up for a few seconds only', () => {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  const lost: string[] = [];
  const mirrored = new MirroredDisk({
    disk,
    clock,
    directories: DIRECTORIES,
    onChange: (side) => lost.push(side),
  });
  const file = mirrored.open('/data/log/x', { create: true });
  file.writeAt(0, Buffer.from('x'));
  const outcomes: (Error | undefined)[] = [];
  file.sync((error) => outcomes.push(error));
  disk.completeSync();
  clock.elapse(4000);
  expect(outcomes).toEqual([]);
  clock.elapse(2000);
  expect(outcomes).toEqual([undefined]);
  expect(lost).toEqual(['mirror']);
});
