/** A spool and a file of records set aside count as durable only after all their syncs, and fail with each of them. */

import { describe, expect, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { Spool } from '../../src/replication/log/transfer/spool.js';
import { BackupEncoder } from '../../src/services/backup/format.js';
import { SetAsideWriter } from '../../src/services/backup/set-aside-file.js';
import { WallTimes } from '../../src/services/backup/wall-times.js';
import { CopyTotals } from '../../src/store/machine/copy-totals.js';
import { lonelyTime } from '../support/fakes/cluster-time.js';
import { manualEnv, quietDisk } from '../support/fakes/manual-env.js';

type Callback = (error: Error | undefined) => void;

const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');

/** Returns a disk whose syncs end when the test says so. */
function createSlowDisk() {
  const disk = quietDisk();
  const pending = new Map<string, Callback>();
  const open = disk.open.bind(disk);
  disk.open = (path, options) =>
    Object.assign(open(path, options), { sync: (callback: Callback) => pending.set(path, callback) });
  disk.syncDirectoryInBackground = (path, callback) => pending.set(path, callback);
  const endSync = (path: string, error?: Error): void => {
    const callback = pending.get(path)!;
    pending.delete(path);
    callback(error);
  };
  return { disk, endSync };
}

describe('a spool', () => {
  const PATHS = ['/data/spool/a', '/data/spool', '/data'];

  function beginSync() {
    const { disk, endSync } = createSlowDisk();
    const onFailure = vi.fn();
    const spool = new Spool({
      disk,
      directory: '/data/spool',
      name: 'a',
      isNew: true,
      onFailure,
      onClose: () => {},
    });
    spool.append(Buffer.from('first'));
    spool.sync();
    return { spool, endSync, onFailure };
  }

  test('is not synced by a sync that began before its records were replaced', () => {
    const { spool, endSync } = beginSync();
    spool.rewind(0);
    spool.append(Buffer.from('other'));
    for (const path of PATHS) endSync(path);
    expect(spool.isSynced).toBe(false);
    spool.sync();
    endSync(PATHS[0]!);
    expect(spool.isSynced).toBe(true);
  });

  test.each(PATHS)('is synced only after the sync of %s', (last) => {
    const { spool, endSync } = beginSync();
    for (const path of PATHS) if (path !== last) endSync(path);
    expect(spool.isSynced).toBe(false);
    endSync(last);
    expect(spool.isSynced).toBe(true);
  });

  test.each(PATHS)('fails with the sync of %s', (failing) => {
    const { spool, endSync, onFailure } = beginSync();
    for (const path of PATHS) endSync(path, path === failing ? FAILURE : undefined);
    expect([spool.isSynced, onFailure.mock.calls]).toEqual([false, [[FAILURE]]]);
  });

  test('needs another sync for a record that was appended during the first', () => {
    const { spool, endSync } = beginSync();
    spool.append(Buffer.from('second'));
    for (const path of PATHS) endSync(path);
    expect(spool.isSynced).toBe(false);
  });
});

describe('a file of records set aside', () => {
  const PATHS = ['/data/aside/a.partial', '/data/aside', '/data'];

  function beginSync() {
    const { disk, endSync } = createSlowDisk();
    const onKept = vi.fn();
    const totals = new CopyTotals(new Map(), []);
    const env = manualEnv();
    const options = {
      disk,
      directory: '/data/aside',
      name: 'a',
      encoder: new BackupEncoder(),
      metadata: { id: 'a', cluster: 'quoin', quoin: '0.7.0', atMs: 1, buckets: [] },
      request: { copy: { take: () => undefined, totals }, wake: () => {} },
      checkSize: () => {},
      onKept,
      beginWait: vi.fn(),
      onRemoved: () => {},
      wallTimes: new WallTimes({ env, time: lonelyTime(env.clock) }),
    };
    const writer = new SetAsideWriter(options);
    writer.advance();
    return { disk, writer, endSync, onKept };
  }

  test('gets its name after the sync of its content, and is complete after the syncs of its names', () => {
    const { disk, writer, endSync } = beginSync();
    expect(disk.list('/data/aside')).toEqual(['a.partial']);
    for (const path of PATHS) {
      expect(writer.isOver).toBe(false);
      endSync(path);
    }
    expect([writer.isOver, disk.list('/data/aside')]).toEqual([true, ['a']]);
  });

  test.each(PATHS)('is removed and reported if the sync of %s fails', (failing) => {
    const { disk, writer, endSync, onKept } = beginSync();
    for (const path of PATHS.slice(0, PATHS.indexOf(failing))) endSync(path);
    endSync(failing, FAILURE);
    writer.keep();
    expect([writer.isOver, disk.list('/data/aside'), onKept.mock.calls]).toEqual([true, [], [[FAILURE]]]);
  });
});
