import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { KEY_HASH_END, keyHashToSlot, SLOT_COUNT } from '../../src/base/slots.js';
import { DiskStores } from '../../src/engine/disk/disk-stores.js';
import { openStores } from '../../src/engine/disk/open-stores.js';
import { RedoFiles } from '../../src/engine/disk/redo-files.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import { readNotes } from '../../src/engine/lmdb/find-damage.js';
import { LmdbDiskStore } from '../../src/engine/lmdb/lmdb-disk-store.js';
import { unlessDamaged } from '../../src/engine/repair/damage.js';
import { createPart, FILES_NOTE } from '../../src/engine/sequential/files-note.js';
import { findFileDamage } from '../../src/engine/sequential/find-damage.js';
import { PartWriter } from '../../src/engine/sequential/part.js';
import { salvageFiles } from '../../src/engine/sequential/salvage-files.js';
import { SequentialStore } from '../../src/engine/sequential/sequential-store.js';
import type { DiskStore, DiskWrite, Engine } from '../../src/engine/types.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { Scrubber } from '../../src/recovery/scrubber.js';
import { variants } from '../support/effort.js';
import { testDiskStore } from './support/disk-store-conformance.js';
import { commit, contents, writeOf } from './support/disk-writes.js';
import { removeDirectory, temporaryDirectory } from './support/lmdb.js';
import { memoryDisk } from './support/machine.js';
import { openStoresFor } from './support/stores.js';

const clock = new RealClock();
const disk = new RealDisk();
const BUCKET = { id: 3, name: 'bucket', engine: 'memory' as const };

function filesOf(directory: string): string[] {
  return readdirSync(join(directory, 'memory')).map((name) => join(directory, 'memory', name));
}

function sizeOf(directory: string): number {
  return filesOf(directory).reduce((bytes, path) => bytes + statSync(path).size, 0);
}

/** Returns the damage that `quoin verify` would find. */
function damageOf(directory: string): readonly unknown[] {
  return findFileDamage(disk, `${directory}/memory`, readNotes(disk, directory).note(FILES_NOTE)!);
}

testDiskStore('files of memory engines beside LMDB', async () => {
  const directory = temporaryDirectory();
  return {
    open: () => openStoresFor(directory, 'memory'),
    flipValueBit: async (_table, _key, value) => {
      const [path] = filesOf(directory) as [string];
      const bytes = readFileSync(path);
      const at = bytes.indexOf(value);
      expect(at).toBeGreaterThan(0);
      bytes[at + 3]! ^= 4;
      writeFileSync(path, bytes);
    },
    destroy: async () => removeDirectory(directory),
  };
});

test('a part whose checkpoint fails frees the space of what was synced already', async () => {
  const files = memoryDisk();
  files.makeDirectory('/memory');
  const part = createPart(files, '/memory', 't', 1, { fromSlot: 0, toSlot: SLOT_COUNT }, 0);
  const sizeBytes = (): number => files.read(part.path).length;
  const writer = new PartWriter(files, part);
  writer.add(writeOf('key', 'value'));
  await writer.finish();
  expect(sizeBytes()).toBeGreaterThan(0);
  writer.abandon();
  expect(sizeBytes()).toBe(0);
});

test('a file that is created by a later checkpoint than its part survives a power loss', async () => {
  const files = memoryDisk();
  const home = new SimulatedDiskStore(new SimulatedDiskContents(), { clock });
  const open = (): DiskStore => new SequentialStore(home, { directory: '/memory', clock, disk: files });
  const store = open();
  store.openTable('t', 'memory');
  await commit(store, { tables: new Map([['t', []]]) });
  await commit(store, { tables: new Map([['t', [writeOf('key', 'value')]]]) });
  files.machine.crash('lose');
  expect(contents(open().openTable('t', 'memory'))).toEqual([['key', 'value']]);
});

test('the files of a lost home store are set aside', async () => {
  const options = { directory: '/memory', clock, disk: memoryDisk() };
  const createHome = () => new SimulatedDiskStore(new SimulatedDiskContents(), { clock });
  const store = new SequentialStore(createHome(), options);
  store.openTable('t', 'memory');
  await commit(store, { tables: new Map([['t', [writeOf('key', 'value')]]]) });
  await new SequentialStore(createHome(), options).recover();
  expect(options.disk.list('/memory.damaged')).toEqual(['t.000001']);
});

test('a lost list of files is made again from the newest file of each part, up to its last whole block', async () => {
  const options = { directory: '/memory', clock, disk: memoryDisk() };
  const home = new SimulatedDiskStore(new SimulatedDiskContents(), { clock });
  const store = new SequentialStore(home, options);
  store.openTable('t', 'memory');
  await commit(store, { tables: new Map([['t', [writeOf('flushed', 'value')]]]) });
  // Sizes like these split the table into parts.
  const counts = { keyCountInSlot: () => 1, addSlotBytes: (sizes: Float64Array) => void sizes.fill(1 << 20) };
  await commit(store, {
    tables: new Map([['t', [writeOf('a', '1'), writeOf('b', '2')]]]),
    cleared: new Map([['t', [{ fromKeyHash: 0, toKeyHash: KEY_HASH_END }]]]),
    counts: new Map([['t', counts]]),
  });
  const [replaced, torn] = options.disk
    .list('/memory')
    .sort()
    .map((name) => `/memory/${name}`);
  const file = options.disk.open(torn!, { create: false });
  file.writeAt(512, Buffer.from('QMB1'));
  file.close();
  const { note, omitted } = salvageFiles(options.disk, '/memory');
  expect([...omitted].sort()).toEqual([replaced, torn]);
  await commit(home, { notes: new Map([[FILES_NOTE, note]]) });
  const table = new SequentialStore(home, options).openTable('t', 'memory');
  expect(Object.fromEntries(contents(table))).toEqual({ a: '1', b: '2' });
});

test('a copy has the files of a checkpoint that is decided and not yet complete', async () => {
  const files = memoryDisk();
  const home: DiskStore = new SimulatedDiskStore(new SimulatedDiskContents(), { clock });
  const store = new SequentialStore(home, { directory: '/memory', clock, disk: files });
  const commitHome = home.commit.bind(home);
  home.copyTo = async () => {};
  home.commit = (batch, onDurable) =>
    commitHome(batch, () => void store.copyTo('/copy').then(() => onDurable(undefined), onDurable));
  store.openTable('t', 'memory');
  await commit(store, { tables: new Map([['t', [writeOf('key', 'value')]]]) });
  const copy = new SequentialStore(home, { directory: '/copy/memory', clock, disk: files });
  expect(contents(copy.openTable('t', 'memory'))).toEqual([['key', 'value']]);
});

test('the names of the data file and of its copy are synced', async () => {
  const [directory, copy] = [temporaryDirectory(), temporaryDirectory()];
  const synced: string[] = [];
  const watched = new RealDisk();
  watched.syncDirectory = (path) => void synced.push(...disk.list(path).map((name) => join(path, name)));
  watched.syncDirectoryInBackground = (path, callback) => {
    watched.syncDirectory(path);
    setImmediate(callback, undefined);
  };
  const store = new LmdbDiskStore({ directory, clock, disk: watched });
  await store.copyTo(copy);
  await store.close();
  for (const path of [directory, copy]) removeDirectory(path);
  expect(synced).toEqual(expect.arrayContaining([join(directory, 'data.mdb'), join(copy, 'data.mdb')]));
});

test('a checkpoint for which the home store has no space leaves nothing behind, and can be made again', async () => {
  const files = memoryDisk();
  let isFull = false;
  const home = new SimulatedDiskStore(new SimulatedDiskContents(), { clock, isFull: () => isFull });
  const store = new SequentialStore(home, { directory: '/memory', clock, disk: files });
  const tables = new Map([['t', [writeOf('key', 'value')]]]);
  const sizeBytes = (): number =>
    files.list('/memory').reduce((sum, name) => sum + files.read(`/memory/${name}`).length, 0);
  store.openTable('t', 'memory');
  store.openTable('dropped', 'memory');
  await commit(store, { tables: new Map([['dropped', [writeOf('key', 'value')]]]) });
  const before = sizeBytes();
  store.dropTable('dropped');
  isFull = true;
  await expect(commit(store, { tables })).rejects.toMatchObject({ code: 'DISK_FULL' });
  expect(sizeBytes()).toBe(before);
  isFull = false;
  await commit(store, { tables });
  expect(store.tables()).toEqual(['t']);
  expect(contents(store.openTable('t', 'memory'))).toEqual([['key', 'value']]);
});

test('a checkpoint that is decided keeps its files, though the home store finds no space for the rest', async () => {
  const files = memoryDisk();
  const disks = new SimulatedDiskContents();
  const open = async (isFull: () => boolean): Promise<DiskStore> => {
    const home = new SimulatedDiskStore(disks, { clock, isFull });
    const redoFiles = new RedoFiles({ directory: '/redo', disk: files, clock });
    const openSide = (): never => expect.fail('no other store');
    const stores = new DiskStores({
      clock,
      home,
      openSide,
      redoFiles,
      transactionSize: { writes: 2, bytes: 1000 },
    });
    const store = new SequentialStore(stores, { directory: '/memory', clock, disk: files });
    await store.recover();
    store.openTable('t', 'memory');
    store.openTable('large');
    return store;
  };
  let commits = 0;
  const store = await open(() => commits++ > 0);
  const large = Array.from({ length: 9 }, (_, i) => writeOf(`key ${i}`, 'value'));
  const tables = new Map([
    ['t', [writeOf('key', 'value')]],
    ['large', large],
  ]);
  await expect(commit(store, { tables, throttle: { writeCount: 10, dueShare: () => 1 } })).rejects.toThrow();
  const next = await open(() => false);
  expect(contents(next.openTable('t', 'memory'))).toEqual([['key', 'value']]);
  expect(contents(next.openTable('large')).length).toBe(9);
});

describe('the files of memory engines', () => {
  let directory: string;
  let host: EngineHost;
  let engine: Engine;
  beforeEach(() => {
    directory = temporaryDirectory();
  });
  afterEach(async () => {
    await host.close();
    removeDirectory(directory);
  });

  async function start(
    open = (): DiskStore => openStores({ directory, clock, disk }),
    mergesRecords = false,
  ): Promise<void> {
    host = new EngineHost({ openDiskStore: open, clock });
    await host.recover();
    engine = host.open({ ...BUCKET, mergesRecords });
  }

  function checkpoint(): Promise<void> {
    return new Promise((resolve, reject) => {
      host.checkpoint(new Map(), (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  async function restart(): Promise<void> {
    await host.close();
    await start();
  }

  function put({ keyHash, key, value, version }: DiskWrite): void {
    engine.put(keyHash, key, value!, version, 0);
  }

  const writesOf = (count: number, value: string, version = 1): DiskWrite[] =>
    Array.from({ length: count }, (_, i) => writeOf(`key ${i}`, `${value} ${i}`, version));

  test('are loaded before the bucket is opened, in steps, on request', async () => {
    for (const mergesRecords of [false, true]) {
      directory = temporaryDirectory();
      await start(undefined, mergesRecords);
      for (const write of writesOf(5000, 'value')) put(write);
      await checkpoint();
      for (const { keyHash, key } of writesOf(100, '')) engine.remove(keyHash, key);
      await checkpoint();
      await host.close();
      host = new EngineHost({ openDiskStore: () => openStores({ directory, clock, disk }), clock });
      await host.recover();
      const shares: number[] = [];
      await host.load({ ...BUCKET, mergesRecords }, (share) => {
        shares.push(share);
        return shares.length % 2 === 0 ? Promise.resolve() : undefined;
      });
      expect(shares.length).toBeGreaterThan(1);
      expect(shares).toEqual(shares.toSorted((a, b) => a - b));
      engine = host.open({ ...BUCKET, mergesRecords });
      expect(engine.keyCount()).toBe(4900);
      // From here on it works like any other store.
      for (const { keyHash, key } of writesOf(200, '')) engine.remove(keyHash, key);
      await checkpoint();
      await host.close();
      await start(undefined, mergesRecords);
      expect(engine.keyCount()).toBe(4800);
    }
  });

  test('have the format that is described, for good', async () => {
    await start();
    const { keyHash, key } = writeOf('key', '');
    engine.put(keyHash, key, Buffer.from('value'), 7, 0);
    engine.put(keyHash, Buffer.from('key 2'), Buffer.from('2'), 2 ** 50, 1234567890123);
    await checkpoint();
    engine.remove(keyHash, key);
    await checkpoint();
    const bytes = readFileSync(filesOf(directory)[0]!);
    expect(bytes.length).toBe(512 + 64 + 26);
    expect(bytes.toString('hex').replace(/(00){16,}/g, '...')).toMatchInlineSnapshot(
      `"514d423120859f7e460000008437dccf020000000100000010a9718aefc3000010a9718aefc300000000000000000000ffffffffffff0000000000000000000000e6f355c67409396b10a9718aefc307000000000003056b657976616c756506000afe89c9a7287010a9718aefc30000000000000400cb04fb711f01000005016b6579203232...514d4231ef2425561a00000025bd1abc010000000100000010a9718aefc3000010a9718aefc3000010a9718aefc3000010a9718aefc30000460000000000000001a9ab908a4e42bf4f10a9718aefc300000000000003006b6579"`,
    );
  });

  test('take over what an earlier version had in the home store, with the first checkpoint', async () => {
    await start(
      () =>
        new DiskStores({
          clock,
          home: new LmdbDiskStore({ directory, clock, disk }),
          openSide: () => expect.fail('no other store'),
          redoFiles: new RedoFiles({ directory: `${directory}/redo`, disk, clock }),
        }),
    );
    for (const write of writesOf(3000, 'old')) put(write);
    await checkpoint();
    await restart();
    expect(engine.keyCount()).toBe(3000);
    const digest = engine.digestOfRange(0, KEY_HASH_END);
    // Nothing has changed, and so nothing moves.
    await checkpoint();
    await restart();
    expect(engine.digestOfRange(0, KEY_HASH_END)).toEqual(digest);
    put(writeOf('key 0', 'new', 2));
    engine.remove(writeOf('key 1', '').keyHash, Buffer.from('key 1'));
    await checkpoint();
    await restart();
    expect(engine.keyCount()).toBe(2999);
    expect(engine.get(writeOf('key 0', '').keyHash, Buffer.from('key 0'))?.value.toString()).toBe('new');
    expect(engine.get(writeOf('key 7', '').keyHash, Buffer.from('key 7'))?.value.toString()).toBe('old 7');
    await host.close();
    const home = new LmdbDiskStore({ directory, clock, disk });
    expect(home.tables()).toEqual([]);
    await home.close();
  });

  test.each([false, true])(
    'take little more than what is stored, however often it is replaced (merged: %s)',
    async (mergesRecords) => {
      await start(undefined, mergesRecords);
      const value = 'v'.repeat(60);
      for (let version = 1; version <= 6; version++) {
        for (const write of writesOf(4000, value, version)) put(write);
        await checkpoint();
      }
      // Obsolete files are removed in the background by the next checkpoint.
      await checkpoint();
      await expect.poll(() => sizeOf(directory)).toBeLessThan(3 * engine.dataBytes() + 512 * 1024);
      const digest = engine.digestOfRange(0, KEY_HASH_END);
      await restart();
      expect(engine.digestOfRange(0, KEY_HASH_END)).toEqual(digest);
      engine.clear();
      put(writeOf('last', 'one'));
      await checkpoint();
      await checkpoint();
      await expect.poll(() => sizeOf(directory)).toBeLessThan(1024);
    },
  );

  test('are copied with the home store, while checkpoints go on', async () => {
    await start();
    for (const write of writesOf(3000, 'first')) put(write);
    await checkpoint();
    const copy = temporaryDirectory();
    const copied = host.copyTo(copy);
    for (let version = 2; version < 6; version++) {
      for (const write of writesOf(3000, 'later', version)) put(write);
      await checkpoint();
    }
    await copied;
    await host.close();
    await start(() => openStores({ directory: copy, clock, disk }));
    const values = new Set<string>();
    engine.scan(0, KEY_HASH_END, (_token, _key, { value, version }) => {
      values.add(`${value.toString().split(' ')[0]} ${version}`);
      return true;
    });
    expect(engine.keyCount()).toBe(3000);
    expect(values.size).toBe(1);
    removeDirectory(copy);
  });

  test('are read once by a scrub, which has damaged slots written again', async () => {
    await start();
    for (let version = 1; version <= 3; version++) {
      for (const write of writesOf(1000, `value ${version}`, version)) put(write);
      await checkpoint();
    }
    const [path] = filesOf(directory) as [string];
    const bytes = readFileSync(path);
    bytes[bytes.indexOf('value 3 777')]! ^= 1;
    writeFileSync(path, bytes);
    const scrub = (): number[] => {
      const slots: number[] = [];
      const onDamaged = (_table: string, slot: number): void => void slots.push(slot);
      Array.from(new Scrubber({ clock, engines: host, intervalMs: 1, share: 1, onDamaged }).readAll());
      return slots;
    };
    const open = vi.spyOn(RealDisk.prototype, 'open');
    const slots = scrub();
    const opened = open.mock.calls.length;
    open.mockRestore();
    expect(slots).toEqual([keyHashToSlot(writeOf('key 777', '').keyHash)]);
    expect(opened).toBeLessThan(5);
    await checkpoint();
    expect(scrub()).toEqual([]);
  });

  test('with damage give each key its newest value, or report the key as damaged', async () => {
    await start();
    for (const write of writesOf(1500, 'first')) put(write);
    await checkpoint();
    for (const write of writesOf(300, 'second', 2)) put(write);
    await checkpoint();
    await host.close();
    const original = directory;
    expect(damageOf(directory)).toEqual([]);
    const whole = readFileSync(filesOf(directory)[0]!);
    const middle = whole.length >> 1;
    let damaged = 0;
    const wrongs: ((bytes: Buffer) => Buffer)[] = [
      // Damages the header of the first block, a page within another block, and the end of the file.
      (bytes) => bytes.fill(0, 0, 10),
      (bytes) => bytes.fill(1, middle, middle + 4096),
      (bytes) => bytes.subarray(0, bytes.length - 5000),
      ...Array.from({ length: 3 }, (_, round) => (bytes: Buffer) => {
        for (let at = 700 * (round + 1); at < bytes.length; at += 40_001) bytes[at]! ^= 1 << round;
        return bytes;
      }),
    ];
    for (const wrong of variants(wrongs, 4)) {
      directory = temporaryDirectory();
      cpSync(original, directory, { recursive: true });
      writeFileSync(filesOf(directory)[0]!, wrong(Buffer.from(whole)));
      expect(damageOf(directory).length).toBeGreaterThan(0);
      // The damage stays recorded after the damaged bytes have gone from the files.
      for (let round = 0; round < 2; round++) {
        await start();
        let unreadable = 0;
        for (let i = 0; i < 1500; i++) {
          const { keyHash, key } = writeOf(`key ${i}`, '');
          const found = unlessDamaged(() => ({ record: engine.get(keyHash, key) }));
          if (found === undefined) unreadable++;
          else if (found.record?.value.toString() !== `${i < 300 ? 'second' : 'first'} ${i}`)
            expect.fail(`key ${i} is ${found.record?.value.toString()}`);
        }
        expect(unreadable).toBeGreaterThan(0);
        expect(unreadable + engine.keyCount()).toBe(1500);
        damaged += unreadable;
        await checkpoint();
        await host.close();
      }
      removeDirectory(directory);
    }
    expect(damaged).toBeGreaterThan(200);
    directory = original;
    await start();
  });
});
