/**
 * Large checkpoints, which reach the home store in several commits, and checkpoints that run out of space after they have been
 * decided.
 */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { SimulatedSideStore } from '../../sim/env/side-store.js';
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
