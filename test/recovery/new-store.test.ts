/** The creation of an LMDB store meets a full disk or a crash. */
import { open } from 'lmdb';
import { expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { LmdbDiskStore, NOTES } from '../../src/engine/lmdb/lmdb-disk-store.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { createTestDirectory } from '../support/test-directory.js';

function prepare() {
  const directory = createTestDirectory();
  return { directory, clock: new RealClock(), disk: new RealDisk() };
}

test('LMDB creates no file on a full disk', () => {
  const options = prepare();
  options.disk.open = (path, mode) => {
    const file = new RealDisk().open(path, mode);
    file.writeAt = () => {
      throw new QuoinError('DISK_FULL', 'no space left');
    };
    return file;
  };
  expect(() => new LmdbDiskStore(options)).toThrow('no space left');
  expect(options.disk.list(options.directory)).toEqual([]);
});

test('a store opens after a crash that came before its first note', async () => {
  const options = prepare();
  const root = open({ path: options.directory, noSubdir: false, overlappingSync: false });
  root.openDB(NOTES, { encoding: 'binary', keyEncoding: 'binary' });
  await root.close();
  const store = new LmdbDiskStore(options);
  expect(store.noteNames()).toHaveLength(1);
  await store.close();
});
