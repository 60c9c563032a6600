/** A log that is written to two directories, one of which fails for a while. */
import { expect, test } from 'vitest';
import type { DiskView } from '../../sim/env/disk.js';
import { sealJson } from '../../src/base/encoding/sealed-json.js';
import { QuoinError } from '../../src/base/errors.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { MirrorCatchUp } from '../../src/recovery/mirror/catch-up.js';
import { MirroredDisk, SIDES } from '../../src/recovery/mirror/mirrored-disk.js';
import { reconcile } from '../../src/recovery/mirror/reconcile.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { ManualClock, quietDisk } from '../support/fakes/manual-env.js';
import { FaultyDisk } from '../wal/faulty-disk.js';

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
  const catchUp = new MirrorCatchUp(mirrored, log, async () => {});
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

test('a mirror with slow syncs returns under write load', async () => {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  const mirrored = new MirroredDisk({ disk, clock, directories: DIRECTORIES, onChange: () => {} });
  const log = openLog(mirrored, clock, '/data/log', { syncStrategy: 'background', endPath: '/data/log.end' });
  mirrored.lose('mirror', new Error('unplugged'));
  for (const name of ['a', 'b', 'c', 'd']) mirrored.replace(`/data/${name}.json`, Buffer.from('{}'));
  const replace = disk.replaceInBackground.bind(disk);
  disk.replaceInBackground = (path, bytes, callback) => {
    clock.setTimer(path.startsWith('/mirror') ? 2000 : 0, () => replace(path, bytes, callback));
  };
  const catchUp = new MirrorCatchUp(mirrored, log, async () => {});
  for (let index = 1; index < 600 && mirrored.lost !== undefined; index++) {
    log.append(1, [{ index, term: 1, payload: Buffer.from('entry') }]);
    log.commit(() => {});
    catchUp.tick(clock.monotonicMs());
    clock.advance(100);
    clock.run();
    while (disk.pendingSyncs > 0) disk.completeSync();
    for (let micro = 0; micro < 10; micro++) await Promise.resolve();
  }
  expect(mirrored.lost).toBeUndefined();
  expect(areEqual(disk)).toBe(true);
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

const CONTENT = Buffer.alloc(10_000, 'x');
const IDENTITY = sealJson({ incarnation: 'one' });

/** Reconciles these files until the disk is full, and once more with free space. Then the machine loses power. */
function reconcileTwice(files: Record<string, Uint8Array>, freeBytes: number): DiskView {
  const disk = quietDisk();
  for (const [path, bytes] of Object.entries(files)) {
    disk.makeDirectory(path.slice(0, path.lastIndexOf('/')));
    disk.replace(path, bytes);
  }
  const options = { disk, logger: SILENT_LOGGER, directories: DIRECTORIES };
  disk.machine.freeBytes = freeBytes;
  expect(() => reconcile(options)).toThrow(expect.objectContaining({ code: 'DISK_FULL' }));
  disk.machine.empty();
  reconcile(options);
  disk.machine.crash('lose');
  return disk;
}

test('a store is restored whole, with its redo, although the first attempt found the disk full', () => {
  const names = ['memory/a', 'redo/b', 'data.mdb'];
  const files = {
    '/mirror/node.json': IDENTITY,
    '/mirror/store-copy.json': sealJson({ format: 1, directory: 'store-1' }),
    ...Object.fromEntries(names.map((name) => [`/mirror/store-1/${name}`, CONTENT])),
  };
  const disk = reconcileTwice(files, 2.5 * CONTENT.length);
  for (const name of names) expect(disk.read(`/data/store/${name}`).equals(CONTENT), name).toBe(true);
});

test('the first copy to a mirror continues after an interruption', () => {
  const disk = reconcileTwice({ '/data/node.json': IDENTITY, [`/data/${SEGMENT}`]: CONTENT }, 100);
  expect(disk.read(`/mirror/${SEGMENT}`).equals(CONTENT)).toBe(true);
});
