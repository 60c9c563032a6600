import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { computeKeyHash } from '../../src/base/slots.js';
import { diskKey } from '../../src/engine/disk/record-codec.js';
import { canRecoverFromError, loadRocksDb } from '../../src/engine/rocksdb/library.js';
import { avoidWriteStall } from '../../src/engine/rocksdb/write-stall.js';
import { RealClock } from '../../src/env/real/clock.js';
import { testDiskStore } from './support/disk-store-conformance.js';
import { commit, contents, writeOf } from './support/disk-writes.js';
import { removeDirectory, temporaryDirectory } from './support/lmdb.js';
import { openStoresFor } from './support/stores.js';

/** Flips the bit through the library, because RocksDB would detect a change in its files. */
async function flipValueBit(directory: string, table: string, key: Buffer, value: Buffer): Promise<void> {
  const { RocksLevel } = loadRocksDb();
  const database = new RocksLevel(join(directory, 'rocksdb'), {});
  await database.open({});
  const name = Buffer.from(table);
  const storedKey = Buffer.concat([Buffer.from([name.length]), name, diskKey(computeKeyHash(key), key)]);
  const stored = Buffer.from(database._getManySync([storedKey], { valueEncoding: 'buffer' })[0]!);
  stored[stored.indexOf(value) + 3]! ^= 4;
  const batch = database._chainedBatch();
  batch._put(storedKey, stored, {});
  batch._writeSync({ sync: true });
  batch.close(() => {});
  await database.close();
}

testDiskStore('RocksDB beside LMDB', async () => {
  const directory = temporaryDirectory();
  return {
    open: () => openStoresFor(directory, 'rocksdb'),
    flipValueBit: (table, key, value) => flipValueBit(directory, table, key, value),
    destroy: async () => removeDirectory(directory),
  };
});

test('a damaged file is reported with the code that a damaged LMDB file has', async () => {
  const directory = temporaryDirectory();
  const value = 'v'.repeat(1000);
  let stores = await openStoresFor(directory, 'rocksdb');
  stores.openTable('t');
  await commit(stores, {
    tables: new Map([['t', Array.from({ length: 1000 }, (_, i) => writeOf(`key ${i}`, value))]]),
  });
  // At the next start RocksDB makes a sorted file of its log.
  for (let start = 0; start < 2; start++) {
    await stores.close();
    stores = await openStoresFor(directory, 'rocksdb');
  }
  expect(contents(stores.openTable('t')).length).toBe(1000);
  await stores.close();
  const sorted = readdirSync(join(directory, 'rocksdb')).filter((name) => name.endsWith('.sst'));
  expect(sorted.length).toBeGreaterThan(0);
  for (const name of sorted) {
    const path = join(directory, 'rocksdb', name);
    const bytes = readFileSync(path);
    writeFileSync(path, bytes.fill(0, 0, bytes.length >> 1));
  }
  const read = async (): Promise<void> => {
    const damaged = await openStoresFor(directory, 'rocksdb');
    try {
      contents(damaged.openTable('t'));
    } finally {
      await damaged.close();
    }
  };
  await expect(read()).rejects.toEqual(
    expect.objectContaining({
      code: 'CHECKPOINT_DAMAGED',
      message: expect.stringContaining(directory) as string,
    }),
  );
  removeDirectory(directory);
});

test('a RocksDB store that is missing, or out of step with the home store, is rejected', async () => {
  const directory = temporaryDirectory();
  const own = join(directory, 'rocksdb');
  const copy = join(directory, 'copy');
  const write = async (version: number): Promise<void> => {
    const stores = await openStoresFor(directory, 'rocksdb');
    stores.openTable('t');
    await commit(stores, { tables: new Map([['t', [writeOf('x', `${version}`, version)]]]) });
    // The redo bytes are removed by the next commit that needs no redo.
    await commit(stores, { notes: new Map([['n', Buffer.from('1')]]) });
    await stores.close();
  };
  const rejection = expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' });
  await write(1);
  cpSync(own, copy, { recursive: true });
  await write(2);
  const newest = join(directory, 'newest');
  renameSync(own, newest);
  await expect(openStoresFor(directory, 'rocksdb')).rejects.toEqual(rejection);
  rmSync(own, { recursive: true, force: true });
  renameSync(copy, own);
  await expect(openStoresFor(directory, 'rocksdb')).rejects.toEqual(rejection);
  rmSync(own, { recursive: true });
  renameSync(newest, own);
  const stores = await openStoresFor(directory, 'rocksdb');
  expect(contents(stores.openTable('t'))).toEqual([['x', '2']]);
  await stores.close();
  removeDirectory(directory);
});

test('without the library the engine says what to install', () => {
  const missing = Object.assign(new Error("Cannot find module '@nxtedition/rocksdb'"), {
    code: 'MODULE_NOT_FOUND',
  });
  expect(() =>
    loadRocksDb(() => {
      throw missing;
    }),
  ).toThrow(
    expect.objectContaining({
      code: 'PACKAGE_MISSING',
      message: expect.stringContaining('npm install @nxtedition/rocksdb@12') as string,
    }),
  );
});

test.each([
  ["/lib/x86_64-linux-gnu/libc.so.6: version `GLIBC_2.34' not found", 'ERR_DLOPEN_FAILED'],
  ['No native build was found for platform=linux arch=arm64\n    loaded from: /x', undefined],
])('where the package has no binary that fits the engine says so: %s', (message, code) => {
  expect(() =>
    loadRocksDb(() => {
      throw Object.assign(new Error(message), { code });
    }),
  ).toThrow(
    expect.objectContaining({
      code: 'NOT_SUPPORTED',
      message: `the engine rocksdb does not run on this machine: ${message.split('\n')[0]}`,
    }),
  );
});

test('a processor without AVX2 is never given the library', () => {
  const load = vi.fn(() => ({}));
  expect(() => loadRocksDb(load, ['fpu', 'avx', 'avx512f'])).toThrow(/does not have AVX2/);
  expect(load).not.toHaveBeenCalled();
  loadRocksDb(load, ['fpu', 'avx', 'avx2']);
  expect(load).toHaveBeenCalledOnce();
});

test.each([['num-running-flushes'], ['num-running-compactions', 'actual-delayed-write-rate']])(
  'a writer waits on the event loop while RocksDB is behind (%s), and retries if that work fails',
  async (...names) => {
    const raised = new Set(names.map((name) => `rocksdb.${name}`));
    const database = { getProperty: (name: string) => (raised.has(name) ? '1' : '0') };
    const failing = avoidWriteStall(database, new RealClock());
    raised.add('rocksdb.background-errors');
    await expect(failing).rejects.toSatisfy(canRecoverFromError);
    const waiting = avoidWriteStall(database, new RealClock());
    raised.delete(`rocksdb.${names[0]}`);
    await expect(waiting).resolves.toBeUndefined();
  },
);
