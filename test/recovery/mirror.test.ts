/** A log that is written to two directories, one of which fails for a while. */

import { describe, expect, test, vi } from 'vitest';
import type { DiskView } from '../../sim/env/disk.js';
import { sealJson } from '../../src/base/encoding/sealed-json.js';
import { QuoinError } from '../../src/base/errors.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import type { Clock, Disk } from '../../src/env/env.js';
import { MirrorCatchUp } from '../../src/recovery/mirror/catch-up.js';
import { DirectoryMirror } from '../../src/recovery/mirror/mirror.js';
import { DISK_TIMEOUT_MS, MirroredDisk, SIDES } from '../../src/recovery/mirror/mirrored-disk.js';
import { reconcile } from '../../src/recovery/mirror/reconcile.js';
import { newestCopy, StoreCopy } from '../../src/recovery/mirror/store-copy.js';
import { writeEndMarker } from '../../src/wal/end-marker.js';
import { mergeSegments } from '../../src/wal/merge-segments.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { memoryDisk } from '../engine/support/machine.js';
import { ManualClock, manualEnv, quietDisk } from '../support/fakes/manual-env.js';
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

test.each(SIDES.flatMap((side) => [4096, 0].map((fillBytes) => [side, fillBytes] as const)))(
  'a start completes a segment that could not grow on the full disk of the %s, from one that ends with %i zeros',
  (side, fillBytes) => {
    const clock = new ManualClock();
    const disk = new FaultyDisk();
    const log = openLog(disk, clock, '/data/log', { syncStrategy: 'background', fillBytes });
    for (let index = 1; index <= 3; index++) {
      log.append(1, [{ index, term: 1, payload: Buffer.from(`entry ${index}`) }]);
      log.commit(() => {});
      for (let tick = 0; tick < 10; tick++) {
        clock.run();
        disk.completeSync();
      }
    }
    const whole = disk.bytes(`/data/${SEGMENT}`);
    const stopped = quietDisk();
    for (const directory of Object.values(DIRECTORIES)) {
      stopped.makeDirectory(`${directory}/log`);
      stopped.replace(`${directory}/node.json`, sealJson({ incarnation: 'one' }));
      stopped.replace(`${directory}/${SEGMENT}`, whole);
    }
    stopped.replace(`${DIRECTORIES[side]}/${SEGMENT}`, whole.subarray(0, whole.indexOf('entry 2')));
    expect(reconcile({ disk: stopped, logger: SILENT_LOGGER, directories: DIRECTORIES })).toBe(0);
    for (const directory of Object.values(DIRECTORIES))
      expect(stopped.read(`${directory}/${SEGMENT}`).equals(whole)).toBe(true);
  },
);

test.each(SIDES)('a start keeps the batches behind a damaged header that the %s has missed', (side) => {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  const log = openLog(disk, clock, '/data/log', { syncStrategy: 'background' });
  const [stale, , whole] = [1, 2, 3].map((index) => {
    log.append(1, [{ index, term: 1, payload: Buffer.from(`entry ${index}`) }]);
    log.commit(() => {});
    for (let tick = 0; tick < 10; tick++) {
      clock.run();
      disk.completeSync();
    }
    return Buffer.from(disk.bytes(`/data/${SEGMENT}`));
  });
  whole![whole!.findIndex((byte, at) => byte !== stale![at])]! ^= 1;
  const merged = side === 'primary' ? mergeSegments(stale!, whole!) : mergeSegments(whole!, stale!);
  expect(merged?.bytes.includes('entry 3')).toBe(true);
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

test.each(['node.json', 'store/data.mdb'])(
  'a failed mirror is not overwritten when another volume with %s appears in its place',
  async (name) => {
    const clock = new ManualClock();
    const disk = quietDisk();
    for (const path of ['/data/log', '/mirror/store']) disk.makeDirectory(path);
    disk.replace('/data/node.json', sealJson({ incarnation: 'one' }));
    disk.replace(`/mirror/${name}`, sealJson({ incarnation: 'another' }));
    const mirrored = new MirroredDisk({ disk, clock, directories: DIRECTORIES, onChange: () => {} });
    mirrored.lose('mirror', new Error('unplugged'));
    const catchUp = new MirrorCatchUp(mirrored, { hold: () => () => {} }, async () => {});
    for (const nowMs of [1, 60_000]) catchUp.tick(nowMs);
    await Promise.resolve();
    expect(disk.exists('/mirror/log')).toBe(false);
  },
);

test('a retry on a read-only mirror closes the segment, so that dropping it frees its space', async () => {
  const clock = new ManualClock();
  const disk = quietDisk();
  for (const path of ['/data/log', '/mirror/log']) disk.makeDirectory(path);
  for (const path of [SEGMENT, 'log/0000000002.log']) disk.replace(`/data/${path}`, Buffer.from('entry'));
  const mirrored = new MirroredDisk({ disk, clock, directories: DIRECTORIES, onChange: () => {} });
  mirrored.lose('mirror', FAILURE);
  const open = disk.open.bind(disk);
  const closes: unknown[] = [];
  const opening = vi.spyOn(disk, 'open').mockImplementation((path, options) => {
    if (path.startsWith('/mirror')) throw FAILURE;
    const file = open(path, options);
    closes.push(vi.spyOn(file, 'close'));
    return file;
  });
  const catchUp = new MirrorCatchUp(mirrored, { hold: () => () => {} }, async () => {});
  for (const nowMs of [1, 60_000]) catchUp.tick(nowMs);
  await vi.waitFor(() => expect(opening).toHaveBeenCalledWith(`/mirror/${SEGMENT}`, { create: true }));
  for (const close of closes) expect(close).toHaveBeenCalledOnce();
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

test.each(SIDES)('the %s gets its folder of the log back from the other directory', (side) => {
  const other = DIRECTORIES[side === 'primary' ? 'mirror' : 'primary'];
  const disk = writeFiles({
    '/data/node.json': IDENTITY,
    '/mirror/node.json': IDENTITY,
    [`${other}/${SEGMENT}`]: CONTENT,
  });
  reconcile({ disk, logger: SILENT_LOGGER, directories: DIRECTORIES });
  expect(disk.exists(`${DIRECTORIES[side]}/log`)).toBe(true);
  expect(disk.read(`${DIRECTORIES[side]}/${SEGMENT}`).equals(CONTENT)).toBe(true);
});

const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');
const END = 'log.end';

function writeFiles(files: Record<string, Uint8Array>): DiskView {
  const disk = memoryDisk();
  disk.replaceInBackground = (path, bytes, callback) => {
    setImmediate(() => {
      disk.replace(path, bytes);
      callback(undefined);
    });
  };
  for (const [path, bytes] of Object.entries(files)) {
    disk.makeDirectory(path.slice(0, path.lastIndexOf('/')));
    disk.replace(path, bytes);
  }
  return disk;
}

const mirror = (disk: Disk, clock: Clock = new ManualClock()): MirroredDisk =>
  new MirroredDisk({ disk, clock, directories: DIRECTORIES, onChange: () => {} });

test.each([
  [undefined, undefined, undefined, undefined],
  [FAILURE, undefined, undefined, 'primary'],
  [undefined, FAILURE, undefined, 'mirror'],
  [FAILURE, FAILURE, FAILURE, 'primary'],
])('a sync waits for both directories, and fails only with both (%s, %s)', (first, second, outcome, lost) => {
  const disk = new FaultyDisk();
  const sync = vi.spyOn(disk, 'syncDirectoryInBackground').mockImplementation(() => {});
  const mirrored = mirror(disk);
  const onSynced = vi.fn();
  mirrored.syncDirectoryInBackground('/data/log', onSynced);
  expect(sync.mock.calls.map(([path]) => path)).toEqual(['/data/log', '/mirror/log']);
  sync.mock.calls[0]![1](first);
  expect(onSynced).not.toHaveBeenCalled();
  sync.mock.calls[1]![1](second);
  expect([onSynced.mock.calls, mirrored.lost]).toEqual([[[outcome]], lost]);
});

test('a sync fails if one directory fails and the other hangs', () => {
  const disk = new FaultyDisk();
  const clock = new ManualClock();
  const onSynced = vi.fn();
  mirror(disk, clock).open(`/data/${END}`, { create: true }).sync(onSynced);
  disk.failSyncs = true;
  disk.completeSync();
  clock.elapse(DISK_TIMEOUT_MS);
  expect(onSynced.mock.calls).toEqual([[expect.any(Error)]]);
});

test('blocking syncs reach both directories, and fail with the last one', () => {
  const disk = writeFiles({ '/data/node.json': IDENTITY, '/mirror/node.json': IDENTITY });
  const mirrored = mirror(disk);
  const file = mirrored.open(`/data/${END}`, { create: true });
  file.writeAt(0, CONTENT);
  file.syncBlocking();
  mirrored.syncDirectory('/data');
  disk.machine.crash('lose');
  for (const side of SIDES) expect(disk.read(`${DIRECTORIES[side]}/${END}`).equals(CONTENT)).toBe(true);
  disk.machine.faults = { ...disk.machine.faults, syncFailureRate: 1 };
  expect(() => file.syncBlocking()).toThrow('failed');
});

describe('a power failure loses nothing of a mirror', () => {
  const FILES = { '/data/node.json': IDENTITY, [`/data/${SEGMENT}`]: CONTENT, [`/data/${END}`]: CONTENT };

  function expectEqualAfterCrash(disk: DiskView, names = [SEGMENT, END, 'node.json']): void {
    disk.machine.crash('lose');
    for (const name of names)
      expect(disk.read(`/mirror/${name}`).equals(disk.read(`/data/${name}`)), name).toBe(true);
  }

  test('that has got its first copy', () => {
    const disk = writeFiles(FILES);
    reconcile({ disk, logger: SILENT_LOGGER, directories: DIRECTORIES });
    expectEqualAfterCrash(disk);
  });

  test('whose end marker has been brought up to date', () => {
    const disk = writeFiles({ '/data/node.json': IDENTITY, '/mirror/node.json': IDENTITY });
    for (const [sequence, directory] of ['/mirror', '/data'].entries()) {
      writeEndMarker(disk, `${directory}/${END}`, { segment: 1, salt: 1, sequence }, false);
      disk.syncDirectory(directory);
    }
    reconcile({ disk, logger: SILENT_LOGGER, directories: DIRECTORIES });
    expectEqualAfterCrash(disk, [END]);
  });

  test('that has caught up', async () => {
    const disk = writeFiles(FILES);
    const open = disk.open.bind(disk);
    disk.open = (path, options) => {
      const file = open(path, options);
      file.writeInBackground = (position, parts, callback) => {
        file.writeAt(position, Buffer.concat(parts));
        setImmediate(callback, undefined);
      };
      return file;
    };
    const mirrored = mirror(disk);
    mirrored.lose('mirror', FAILURE);
    await new Promise<void>((resolve) => {
      const catchUp = new MirrorCatchUp(mirrored, { hold: () => () => resolve() }, async () => {});
      for (const nowMs of [0, 60_000]) catchUp.tick(nowMs);
    });
    expect(mirrored.lost).toBeUndefined();
    expectEqualAfterCrash(disk);
  });
});

describe('the copy of the store in a mirror', () => {
  function prepare() {
    const disk = writeFiles({ '/mirror/node.json': IDENTITY });
    const copyTo = vi.fn(async (_directory: string) => {});
    const onOutcome = vi.fn();
    const copy = new StoreCopy({ disk, clock: new ManualClock(), mirror: '/mirror', copyTo, onOutcome });
    const makeCopy = async (): Promise<void> => {
      const ended = new Promise((resolve) => onOutcome.mockImplementation(() => setImmediate(resolve)));
      copy.tick(Number.MAX_SAFE_INTEGER);
      await ended;
    };
    return { disk, copy, copyTo, makeCopy };
  }

  test('keeps the log from the checkpoint before its beginning, once it is complete', async () => {
    const { disk, copy, copyTo, makeCopy } = prepare();
    expect(copy.limit(1, 10, 10)).toBe(0);
    const during: unknown[] = [];
    copyTo.mockImplementation(async () => {
      await new Promise(setImmediate);
      during.push(copy.limit(1, 20, 20), newestCopy(disk, '/mirror'));
    });
    await makeCopy();
    expect(during).toEqual([0, undefined]);
    expect([copy.limit(1, 30, 30), copy.limit(1, 30, 5)]).toEqual([10, 5]);
    expect(newestCopy(disk, '/mirror')).toBe('/mirror/store-1');
  });

  test('does not overwrite the complete copy, and is forgotten durably when it fails', async () => {
    const { disk, copy, copyTo, makeCopy } = prepare();
    copy.limit(1, 10, 10);
    await makeCopy();
    copyTo.mockRejectedValue(FAILURE);
    copy.tick(Number.POSITIVE_INFINITY);
    await copy.ended();
    disk.machine.crash('lose');
    expect(copyTo.mock.calls).toEqual([['/mirror/store-1'], ['/mirror/store-2']]);
    expect([newestCopy(disk, '/mirror'), copy.limit(1, 30, 30)]).toEqual([undefined, 30]);
  });

  test('keeps the log while it is made, also after the earlier copies were forgotten', async () => {
    const { copy, copyTo, makeCopy } = prepare();
    await copy.forget();
    copy.limit(1, 10, 10);
    let compactTo = 0;
    copyTo.mockImplementation(async () => {
      compactTo = copy.limit(1, 20, 20);
    });
    await makeCopy();
    expect(compactTo).toBe(10);
  });

  test('is repeated at once if the mirror has returned while it was made', async () => {
    const { copy, copyTo, makeCopy } = prepare();
    const onEnded = vi.fn();
    copy.limit(1, 10, 10);
    copy.request(onEnded);
    copyTo.mockImplementationOnce(() => copy.forget());
    await makeCopy();
    expect(onEnded).not.toHaveBeenCalled();
    copy.tick(new ManualClock().monotonicMs());
    await vi.waitFor(() => expect(onEnded).toHaveBeenCalledOnce());
    expect(copyTo).toHaveBeenCalledTimes(2);
  });

  test.each([
    ['no longer keeps', 'mirror', 10],
    ['still keeps', 'primary', 0],
  ] as const)('%s the log when the %s has failed', (_, side, compactTo) => {
    const disk = quietDisk();
    const env = manualEnv('failed side', disk);
    disk.makeDirectory('/data');
    const both = new DirectoryMirror({ env, logger: SILENT_LOGGER, dataDir: '/data', mirrorDir: '/mirror' });
    both.keepStore(async () => {});
    vi.spyOn(disk, 'replace').mockImplementation((path) => {
      if (path.startsWith(DIRECTORIES[side])) throw FAILURE;
    });
    both.disk.replace('/data/log.json', IDENTITY);
    expect(both.limit(1, 10, 10)).toBe(compactTo);
  });
});

test.each([
  ['a mirror that is newer', 'one', 3, 'LOST_DISK'],
  ['the mirror of another directory', 'other', 2, 'FOREIGN_DIRECTORY'],
])('%s is rejected, and not overwritten', (_what, incarnation, number, code) => {
  const disk = writeFiles({
    '/data/node.json': IDENTITY,
    '/data/starts.json': sealJson({ number: 2 }),
    '/mirror/node.json': sealJson({ incarnation }),
    '/mirror/starts.json': sealJson({ number }),
  });
  const before = disk.machine.image();
  expect(() => reconcile({ disk, logger: SILENT_LOGGER, directories: DIRECTORIES })).toThrow(
    expect.objectContaining({ code }),
  );
  expect(disk.machine.image()).toEqual(before);
});
