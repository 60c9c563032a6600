/**
 * Large checkpoints, which reach the home store in several commits, and checkpoints that run out of space after they have been
 * decided.
 */

import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { SimulatedSideStore } from '../../sim/env/side-store.js';
import { QuoinError } from '../../src/base/errors.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { DiskStores } from '../../src/engine/disk/disk-stores.js';
import { REDO_SYNC_BYTES, RedoFiles } from '../../src/engine/disk/redo-files.js';
import { RetryingSideStore } from '../../src/engine/disk/retrying-side-store.js';
import { RetryingStore } from '../../src/engine/disk/retrying-store.js';
import { noteName } from '../../src/engine/engine-host.js';
import { RECOUNT_NOTE } from '../../src/engine/ledger/ledger-engine.js';
import { DAMAGE_NOTE, DamageTracker } from '../../src/engine/repair/damage.js';
import { PartWriter } from '../../src/engine/sequential/part.js';
import { SequentialStore } from '../../src/engine/sequential/sequential-store.js';
import type { DiskBatch, DiskWrite } from '../../src/engine/types.js';
import { commit, contents, writeOf } from './support/disk-writes.js';
import { clock, memoryDisk } from './support/machine.js';

const TABLE = '3';
const KEYS = 40;
const PORTION = { writes: 7, bytes: 10_000 };

const writesOf = (value: string): DiskWrite[] =>
  Array.from({ length: KEYS }, (_, i) => writeOf(`key ${i}`, i % 5 === 4 ? undefined : `${value} ${i}`));

const batchOf = (value: string): Partial<DiskBatch> => ({
  tables: new Map([[TABLE, writesOf(value)]]),
  notes: new Map([['value', Buffer.from(value)]]),
  throttle: { writeCount: KEYS, dueShare: () => 1 },
});

describe('a large checkpoint', () => {
  let home: SimulatedDiskContents;
  let files: ReturnType<typeof memoryDisk>;
  beforeEach(() => {
    home = new SimulatedDiskContents();
    files = memoryDisk();
  });

  /** A process whose home store makes this number of commits, and then dies. */
  async function open(
    commitsLeft = Number.POSITIVE_INFINITY,
  ): Promise<{ stores: DiskStores; died: Promise<void> }> {
    const store = new SimulatedDiskStore(home, { clock });
    let left = commitsLeft;
    const own = store.commit.bind(store);
    const died = new Promise<void>((resolve) => {
      store.commit = (batch, onDurable) => {
        if (left-- > 0) own(batch, onDurable);
        else resolve();
      };
    });
    const redoFiles = new RedoFiles({ directory: '/redo', disk: files, clock });
    const openSide = (): never => expect.fail('no other store');
    const stores = new DiskStores({ clock, home: store, openSide, redoFiles, transactionSize: PORTION });
    await stores.recover();
    stores.openTable(TABLE);
    return { stores, died };
  }

  test('is there as a whole or not at all, wherever the power fails', async () => {
    const { stores } = await open();
    await commit(stores, batchOf('old'));
    const old = contents(stores.openTable(TABLE));
    expect(old.length).toBe(32);
    const before = home.copy();
    const found: string[] = [];
    for (let commits = 0; found.at(-1) !== 'ended'; commits++) {
      home.putBack(before);
      const { stores: dying, died } = await open(commits);
      const ended = commit(dying, batchOf('new')).then(() => 'ended');
      const outcome = await Promise.race([ended, died.then(() => 'died')]);
      files.machine.crash('lose');
      const { stores: next } = await open();
      const value = next.note('value')!.toString();
      expect(contents(next.openTable(TABLE))).toEqual(
        old.map(([key, stored]) => [key, stored.replace('old', value)]),
      );
      expect(files.list('/redo')).toEqual([]);
      files.syncDirectory('/redo');
      found.push(outcome === 'ended' ? outcome : value);
    }
    // The note decides; then come the portions, and the note that all is there.
    expect(found).toEqual(['old', ...Array.from({ length: 7 }, () => 'new'), 'ended']);
  });

  test('is completed by the next start if the stores are closed meanwhile', async () => {
    const { stores } = await open();
    const committed = commit(stores, batchOf('new'));
    await stores.close();
    await committed;
    expect(files.list('/redo').length).toBe(1);
    const { stores: next } = await open();
    expect([next.note('value')?.toString(), contents(next.openTable(TABLE)).length]).toEqual(['new', 32]);
  });

  /** Begins a commit of 9,000 writes. The first quarter of `dueShare` is the time of the redo. */
  function beginThrottled(dueShare: () => number, writesPerPage = 1) {
    const store = new SimulatedDiskStore(home, { clock });
    Object.assign(store, { file: { writesPerPage } });
    const own = store.commit.bind(store);
    const sizes: number[] = [];
    store.commit = ({ tables, notes }, onDurable) => {
      const writes = [...(tables.get(TABLE) ?? [])];
      if (writes.length > 0) sizes.push(writes.length);
      own({ tables: new Map([[TABLE, writes]]), notes }, onDurable);
    };
    const redoFiles = new RedoFiles({ directory: '/redo', disk: files, clock });
    const stores = new DiskStores({
      clock,
      home: store,
      openSide: () => expect.fail('no other store'),
      redoFiles,
    });
    store.openTable(TABLE);
    const writes = Array.from({ length: 9000 }, (_, i) => writeOf(`key ${i}`, 'value'));
    const throttle = { writeCount: writes.length, dueShare };
    return { stores, sizes, committed: commit(stores, { tables: new Map([[TABLE, writes]]), throttle }) };
  }

  test('writes only what is due, and large transactions when it is late', async () => {
    let dueWrites = 99.5;
    const { sizes, committed } = beginThrottled(() => 1 / 4 + ((3 / 4) * dueWrites) / 9000);
    await waitFor('the first transaction', 10_000, () => sizes[0]);
    dueWrites = 9000;
    await committed;
    expect(sizes).toEqual([100, 8192, 708]);
  });

  test('waits for a larger transaction while its writes share pages', async () => {
    let dueWrites = 499.5;
    let pollCount = 0;
    const { sizes, committed } = beginThrottled(() => {
      pollCount++;
      return 1 / 4 + ((3 / 4) * dueWrites) / 9000;
    }, 10);
    await waitFor('the first transaction', 10_000, () => sizes[0]);
    [dueWrites, pollCount] = [800, 0];
    await waitFor('some rests', 10_000, () => pollCount > 5 || undefined);
    dueWrites = 9000;
    await committed;
    expect(sizes).toEqual([500, 8192, 308]);
  });

  test('that is ahead of its schedule does not hold up the closing of the stores', async () => {
    const { stores, sizes, committed } = beginThrottled(() => 0.26);
    await waitFor('the first transaction', 10_000, () => sizes[0]);
    await Promise.all([stores.close(), committed]);
    expect(sizes).toHaveLength(1);
    expect(contents((await open()).stores.openTable(TABLE))).toHaveLength(9000);
  });

  test.each([
    ['in steps while it has time', 0.99, 4],
    ['once when it is late', 1, 1],
  ])('syncs its redo %s', async (_name, dueShare, syncCount) => {
    const sync = vi.spyOn(PartWriter.prototype, 'sync');
    onTestFinished(() => sync.mockRestore());
    const writes = Array.from({ length: 7 }, (_, i) => writeOf(`key ${i}`, 'x'.repeat(REDO_SYNC_BYTES / 2)));
    const redoFiles = new RedoFiles({ directory: '/redo', disk: files, clock });
    const { note } = await redoFiles.write(new Map([[TABLE, writes]]), {
      writeCount: 100,
      dueShare: () => dueShare,
    });
    expect(sync).toHaveBeenCalledTimes(syncCount);
    expect([...redoFiles.open(note).get(TABLE)!.writes]).toHaveLength(writes.length);
  });

  test('whose redo is damaged leaves keys that are known to be damaged, and no wrong values', async () => {
    const { stores, died } = await open(1);
    void commit(stores, batchOf('new'));
    await died;
    const [name] = files.list('/redo') as [string];
    const file = files.open(`/redo/${name}`, { create: false });
    const bytes = file.readAt(0, file.sizeBytes());
    bytes[bytes.indexOf('new 7')]! ^= 1;
    file.writeAt(0, bytes);
    const { stores: next } = await open();
    const found = contents(next.openTable(TABLE));
    expect(found.length).toBe(31);
    expect(found.every(([key, value]) => value === key.replace('key', 'new'))).toBe(true);
    const damage = new DamageTracker();
    damage.restore(next.note(noteName(TABLE, DAMAGE_NOTE))!);
    expect([...damage.listParts(0, KEY_HASH_END)].map(({ key }) => key?.toString())).toEqual(['key 7']);
    expect(next.note(noteName(TABLE, RECOUNT_NOTE))).toBeDefined();
  });

  test('has few files open at a time, however many tables it is about', async () => {
    let openNow = 0;
    let most = 0;
    const openFile = files.open.bind(files);
    files.open = (path, options) => {
      const file = openFile(path, options);
      const close = file.close.bind(file);
      file.close = () => {
        openNow--;
        close();
      };
      most = Math.max(most, ++openNow);
      return file;
    };
    const redoFiles = new RedoFiles({ directory: '/redo', disk: files, clock });
    const tables = new Map(Array.from({ length: 300 }, (_, table) => [String(table), writesOf('value')]));
    await redoFiles.write(tables, undefined);
    expect(files.list('/redo').length).toBe(300);
    expect(most).toBeLessThan(100);
    expect(openNow).toBe(0);
  });
});

describe('a disk that is full', () => {
  const KINDS = ['lmdb', 'rocksdb', 'memory'] as const;
  const files = memoryDisk();
  const home = new SimulatedDiskContents();
  const side = new SimulatedDiskContents();

  /** Opens all stores of a process, nested as in a node. */
  async function open(isFull: { home: boolean; side: boolean }): Promise<RetryingStore> {
    const store = new SimulatedDiskStore(home, { clock, isFull: () => isFull.home });
    const stores = new DiskStores({
      clock,
      home: new RetryingStore({ store, clock }),
      openSide: (kind) =>
        new RetryingSideStore({
          store: new SimulatedSideStore(side, { clock, kind, isFull: () => isFull.side }),
          clock,
        }),
      redoFiles: new RedoFiles({ directory: '/redo', disk: files, clock }),
    });
    const all = new SequentialStore(stores, { directory: '/memory', disk: files, clock });
    await all.recover();
    for (const kind of KINDS) all.openTable(kind, kind);
    return new RetryingStore({ store: all, clock });
  }

  const batchOfAll = (value: string): Partial<DiskBatch> => ({
    tables: new Map(KINDS.map((table) => [table, [writeOf('key', value)]])),
  });

  test('holds up a checkpoint that was decided before, and does not fail it', async () => {
    const isFull = { home: false, side: true };
    const stores = await open(isFull);
    const committed = commit(stores, batchOfAll('value'));
    await waitFor('the refusal', 10_000, () => stores.blockingError);
    expect(stores.failure).toBeUndefined();
    isFull.side = false;
    await committed;
    expect(stores.blockingError).toBeUndefined();
    expect(contents(stores.openTable('rocksdb', 'rocksdb'))).toEqual([['key', 'value']]);
    await stores.close();
  });

  test.each(['home', 'side'] as const)('does not prevent closing the stores (%s)', async (full) => {
    const isFull = { home: false, side: false, [full]: true };
    const stores = await open(isFull);
    const committed = commit(stores, batchOfAll('newer'));
    await waitFor('the refusal', 10_000, () => stores.blockingError);
    await Promise.all([expect(committed).rejects.toMatchObject({ code: 'DISK_FULL' }), stores.close()]);
    const next = await open({ home: false, side: false });
    const value = full === 'side' ? 'newer' : 'value';
    for (const kind of KINDS) expect(contents(next.openTable(kind, kind))).toEqual([['key', value]]);
    await next.close();
  });
});

describe('a checkpoint with a redo', () => {
  const FULL = new QuoinError('DISK_FULL', 'no space left');
  const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');

  async function open(home = new SimulatedDiskContents(), side = new SimulatedDiskContents()) {
    const files = memoryDisk();
    const store = new SimulatedDiskStore(home, { clock });
    const redoFiles = new RedoFiles({ directory: '/redo', disk: files, clock });
    const stores = new DiskStores({
      clock,
      home: store,
      openSide: (kind) => new SimulatedSideStore(side, { clock, kind }),
      existingSides: side.tables.size > 0 ? ['rocksdb'] : [],
      redoFiles,
      transactionSize: PORTION,
    });
    await stores.recover();
    stores.openTable(TABLE);
    /** Fails one commit of the home store, after this many others. */
    const failCommit = (earlier: number, error: Error): void => {
      const own = store.commit.bind(store);
      let left = earlier;
      store.commit = (batch, done) => (left-- === 0 ? clock.defer(() => done(error)) : own(batch, done));
    };
    return { home, side, files, redoFiles, stores, failCommit };
  }

  function writeToSide(stores: DiskStores): Promise<void> {
    stores.openTable('side', 'rocksdb');
    return commit(stores, { tables: new Map([['side', [writeOf('key', 'value')]]]) });
  }

  test.each([
    ['at its commit point', 0, FAILURE],
    ['after its commit point', 1, FAILURE],
    ['after its commit point for lack of space', 1, FULL],
    ['in its last transaction', 7, FAILURE],
  ])('that fails %s keeps its files, and no other follows', async (_when, earlier, error) => {
    const { files, stores, failCommit } = await open();
    failCommit(earlier, error);
    await expect(commit(stores, batchOf('new'))).rejects.toBe(error);
    await expect(commit(stores, {})).rejects.toBe(error);
    expect([stores.failure, files.list('/redo').length]).toEqual([error, 1]);
  });

  test.each(['content', 'name'])('is not committed if the sync of the %s of a file fails', async (what) => {
    const { files, stores } = await open();
    files.makeDirectory('/redo');
    const fail = (callback: (error: Error) => void): void => clock.defer(() => callback(FAILURE));
    const openFile = files.open.bind(files);
    if (what === 'name') files.syncDirectoryInBackground = (_path, callback) => fail(callback);
    else files.open = (path, options) => Object.assign(openFile(path, options), { sync: fail });
    await expect(commit(stores, batchOf('new'))).rejects.toThrow('input/output error');
    expect(stores.note('value')).toBeUndefined();
  });

  test('that finds the disk full leaves no file, and can be repeated with its drops', async () => {
    const { files, stores } = await open();
    await writeToSide(stores);
    stores.dropTable('side');
    files.machine.freeBytes = 0;
    await expect(commit(stores, batchOf('new'))).rejects.toMatchObject({ code: 'DISK_FULL' });
    expect(files.list('/redo')).toEqual([]);
    files.machine.empty();
    await commit(stores, batchOf('new'));
    expect([stores.tables(), files.list('/redo')]).toEqual([[TABLE], []]);
  });

  test('syncs the name of a new folder, and the content of each of many files', async () => {
    const files = memoryDisk();
    const redoFiles = new RedoFiles({ directory: '/store/redo', disk: files, clock });
    const syncNames = vi.spyOn(files, 'syncDirectoryInBackground');
    const tables = new Map(Array.from({ length: 70 }, (_, table) => [`${table}`, [writeOf('key', 'value')]]));
    const { note } = await redoFiles.write(tables, undefined);
    files.machine.crash('lose');
    const redo = redoFiles.open(note);
    expect([...redo.values()].flatMap(({ writes }) => [...writes])).toHaveLength(70);
    expect(syncNames.mock.calls.map(([path]) => path)).toEqual(['/store', '/store/redo']);
  });

  test('that ends during a copy of the store is in the copy, and is removed afterwards', async () => {
    const { files, redoFiles } = await open();
    const { remove } = await redoFiles.write(new Map([[TABLE, writesOf('new')]]), undefined);
    const names = files.list('/redo');
    await redoFiles.copyWith(async () => remove(), '/copy');
    expect([files.list('/copy/redo'), files.list('/redo')]).toEqual([names, []]);
  });

  test.each(['an older side store', 'an older home store', 'a home store without a side'])(
    'is not continued with %s',
    async (what) => {
      const { home, side, stores } = await open();
      const empty = home.copy();
      await writeToSide(stores);
      const [oldHome, oldSide] = [home.copy(), side.copy()];
      await writeToSide(stores);
      if (what === 'an older side store') side.putBack(oldSide);
      else home.putBack(what === 'an older home store' ? oldHome : empty);
      await expect(open(home, side)).rejects.toMatchObject({ code: 'CHECKPOINT_DAMAGED' });
    },
  );
});
