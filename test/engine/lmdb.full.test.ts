import { spawnSync } from 'node:child_process';
import { readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { open } from 'lmdb';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { LmdbDiskStore } from '../../src/engine/lmdb/lmdb-disk-store.js';
import { lmdbError } from '../../src/engine/lmdb/lmdb-errors.js';
import type { DiskBatch, DiskTable, DiskWrite } from '../../src/engine/types.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { isTransientDiskError } from '../../src/env/system-errors.js';
import { variants } from '../support/effort.js';
import { testDiskStore } from './support/disk-store-conformance.js';
import { commit, contents, writeOf } from './support/disk-writes.js';
import { openLmdb, removeDirectory, temporaryDirectory, zeroLeaf } from './support/lmdb.js';

function flipBitOf(directory: string, wanted: Buffer): void {
  const path = join(directory, 'data.mdb');
  const bytes = readFileSync(path);
  let found = 0;
  for (let at = bytes.indexOf(wanted); at >= 0; at = bytes.indexOf(wanted, at + 1)) {
    bytes[at + 3]! ^= 4;
    found++;
  }
  expect(found).toBeGreaterThan(0);
  writeFileSync(path, bytes);
}

async function readAll(directory: string): Promise<string> {
  const store = openLmdb(directory);
  try {
    for (const name of store.tables()) contents(store.openTable(name));
    return 'whole';
  } finally {
    await store.close();
  }
}

testDiskStore('LMDB', async () => {
  const directory = temporaryDirectory();
  return {
    open: async () => openLmdb(directory),
    flipValueBit: async (_table, _key, value) => flipBitOf(directory, value),
    destroy: async () => removeDirectory(directory),
  };
});

describe('the LMDB store', () => {
  let directory: string;
  beforeEach(() => {
    directory = temporaryDirectory();
  });
  afterEach(() => removeDirectory(directory));

  test('grows with what is committed to it', async () => {
    const store = openLmdb(directory);
    const table = store.openTable('t');
    for (let batch = 0; batch < 3; batch++) {
      const writes = Array.from({ length: 40 }, (_, i) => writeOf(`${batch} ${i}`, Buffer.alloc(500_000, i)));
      await commit(store, { tables: new Map([['t', writes]]) });
    }
    expect(contents(table).length).toBe(120);
    await store.close();
  });

  test('lets the event loop turn while a large batch is written', async () => {
    const real = new RealClock();
    let pauses = 0;
    const clock = new RealClock();
    clock.defer = (callback) => {
      pauses++;
      real.defer(callback);
    };
    const store = new LmdbDiskStore({ directory, clock, disk: new RealDisk() });
    store.openTable('t');
    await commit(store, {
      tables: new Map([['t', Array.from({ length: 20_000 }, (_, i) => writeOf(`key ${i}`, 'v'))]]),
    });
    // At most 2000 writes in each event loop iteration.
    expect(pauses).toBeGreaterThanOrEqual(9);
    await store.close();
  });

  test('writes half of a batch when half is due, also where all keys crowd in one slot', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const keys = 10_000;
    let written = 0;
    function* writes(): Generator<DiskWrite> {
      for (; written < keys; written++) yield writeOf(`{user}${String(written).padStart(5, '0')}`, 'v');
    }
    // While the writer is on schedule, it polls the due share repeatedly.
    let restedAt = 0;
    let asked = { at: 0, times: 0 };
    const dueShare = (): number => {
      asked = { at: written, times: written === asked.at ? asked.times + 1 : 1 };
      if (asked.times === 3) restedAt = written;
      return restedAt > 0 ? 1 : 0.5;
    };
    await commit(store, { tables: new Map([['t', writes()]]), throttle: { writeCount: keys, dueShare } });
    expect(restedAt).toBeGreaterThanOrEqual(keys / 2);
    expect(restedAt).toBeLessThanOrEqual(keys / 2 + 2000);
    expect(contents(store.openTable('t')).length).toBe(keys);
    await store.close();
  });

  test('counts how many writes of a commit have shared a page', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const measure = async (writes: readonly DiskWrite[]): Promise<number | undefined> => {
      await commit(store, { tables: new Map([['t', writes]]) });
      return store.file.writesPerPage;
    };
    const all = Array.from({ length: 1000 }, (_, i) => writeOf(`key ${i}`, 'v'.repeat(100)));
    all.sort((one, other) => one.keyHash - other.keyHash);
    await measure(all);
    expect(await measure(all)).toBeGreaterThan(10);
    expect(await measure(all.filter((_, i) => i % 100 === 0))).toBe(1);
    expect(await measure([writeOf('large', 'v'.repeat(10_000))])).toBeLessThan(1);
    await store.close();
  });

  test('a table first opened while a commit is in progress is written by the next', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const large = commit(store, {
      tables: new Map([['t', Array.from({ length: 10_000 }, (_, i) => writeOf(`key ${i}`, 'v'))]]),
    });
    await new Promise(setImmediate);
    const late = store.openTable('late');
    expect(contents(late)).toEqual([]);
    await large;
    await commit(store, { tables: new Map([['late', [writeOf('x', '1')]]]) });
    expect(contents(late)).toEqual([['x', '1']]);
    await store.close();
  });

  test('closing waits for a commit in progress', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const large = commit(store, {
      tables: new Map([['t', Array.from({ length: 10_000 }, (_, i) => writeOf(`key ${i}`, 'v'))]]),
    });
    await store.close();
    await large;
    const next = openLmdb(directory);
    expect(contents(next.openTable('t')).length).toBe(10_000);
    await next.close();
  });

  test.each([
    ['DIRECTORY_LOST', ['dropped']],
    ['DISK_FULL', ['t']],
  ] as const)(
    'a commit that ends with %s changes nothing, and only a full disk allows another',
    async (code, tables) => {
      const disk = new RealDisk();
      const store = new LmdbDiskStore({ directory, clock: new RealClock(), disk });
      for (const name of ['dropped', 't']) store.openTable(name);
      await commit(store, { tables: new Map([['dropped', [writeOf('x', '1')]]]) });
      vi.spyOn(disk, 'checkLock').mockImplementationOnce(() => {
        throw new QuoinError(code, 'planted');
      });
      store.dropTable('dropped');
      const batch = {
        tables: new Map([['t', [writeOf('x', '1')]]]),
        notes: new Map([['n', Buffer.from('1')]]),
      };
      await expect(commit(store, batch)).rejects.toMatchObject({ code });
      expect([store.tables(), store.note('n')]).toEqual([['dropped'], undefined]);

      await Promise.allSettled([commit(store, batch)]);
      expect(store.tables()).toEqual(tables);
      await store.close();
    },
  );

  test('a damaged note is refused', async () => {
    const store = openLmdb(directory);
    await commit(store, { notes: new Map([['n', Buffer.from('a note unlike anything else here')]]) });
    await store.close();
    flipBitOf(directory, Buffer.from('a note unlike anything else here'));
    const next = openLmdb(directory);
    expect(() => next.note('n')).toThrow(expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' }));
    await next.close();
  });

  test('a file of another kind, of another program, or of a newer version is refused with its reason', async () => {
    const file = join(directory, 'data.mdb');
    writeFileSync(file, Buffer.alloc(100_000, 'not a database '));
    expect(() => openLmdb(directory)).toThrow(expect.objectContaining({ code: 'FOREIGN_DIRECTORY' }));
    removeDirectory(directory);

    const foreign = open({ path: directory, noSubdir: false, overlappingSync: false, encoding: 'binary' });
    await foreign.put('somebody', Buffer.from('else'));
    await foreign.close();
    expect(() => openLmdb(directory)).toThrow(expect.objectContaining({ code: 'FOREIGN_DIRECTORY' }));
    removeDirectory(directory);

    const store = openLmdb(directory);
    await store.close();
    flipFormat(file);
    expect(() => openLmdb(directory)).toThrow(expect.objectContaining({ code: 'LOG_TOO_NEW' }));
  });

  test('a file whose last pages were freed before they were written opens, and takes writes', async () => {
    const listWrites = (length: number, value: string | undefined) =>
      Array.from({ length }, (_, i) => writeOf(`key-${i}`, value));
    const filling = listWrites(2000, 'v'.repeat(100));
    for (const batches of [[filling, listWrites(1900, undefined)], [filling], [filling]]) {
      const store = openLmdb(directory);
      store.openTable('t');
      for (const writes of batches)
        await commit(store, { tables: new Map([['t', writes]]), notes: new Map([['t', Buffer.from('x')]]) });
      expect(contents(store.openTable('t'))).toHaveLength(batches.length === 1 ? 2000 : 100);
      await store.close();
    }
  });

  test('a file that was cut short is refused instead of ending the process', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const writes = Array.from({ length: 5000 }, (_, i) => writeOf(`key ${i}`, 'v'.repeat(100)));
    await commit(store, { tables: new Map([['t', writes]]) });
    await store.close();
    truncateSync(join(directory, 'data.mdb'), 20_000);
    expect(() => openLmdb(directory)).toThrow(
      expect.objectContaining({ code: 'CHECKPOINT_DAMAGED', message: expect.stringMatching(/cut short/) }),
    );
  });

  test('a page of zeros is reported, wherever it is, instead of ending the process', async () => {
    const store = openLmdb(directory);
    for (const name of ['t', 'u']) store.openTable(name);
    const writes = Array.from({ length: 300 }, (_, i) =>
      writeOf(`key ${i}`, 'v'.repeat(i % 50 === 0 ? 9000 : 400)),
    );
    await commit(store, { tables: new Map([['t', writes]]) });
    // Frees pages, so that there is a free list.
    await commit(store, {
      tables: new Map([
        ['t', writes.slice(0, 150)],
        ['u', writes.slice(0, 9)],
      ]),
    });
    await store.close();
    const file = join(directory, 'data.mdb');
    const whole = readFileSync(file);
    const pageBytes = whole.readUInt32LE(48);
    const found = new Map<string, number>();
    for (let at = 2 * pageBytes; at < whole.length; at += pageBytes) {
      writeFileSync(file, Buffer.from(whole).fill(0, at, at + pageBytes));
      const outcome = await readAll(directory).catch((error: QuoinError) => error.code);
      found.set(outcome, (found.get(outcome) ?? 0) + 1);
    }
    // The outcome is 'whole' only if the damaged page is no longer in use.
    expect([...found.keys()].sort()).toEqual(['CHECKPOINT_DAMAGED', 'VALUE_DAMAGED', 'whole']);
    expect(found.get('CHECKPOINT_DAMAGED')).toBeGreaterThan(20);
  });

  test('a damaged branch is reported in a file of any size', async () => {
    const file = join(directory, 'data.mdb');
    const store = openLmdb(directory);
    store.openTable('t');
    const writes = Array.from({ length: 9000 }, (_, i) => writeOf(`key ${i}`, 'v'.repeat(3000)));
    await commit(store, { tables: new Map([['t', writes]]) });
    await store.close();
    const bytes = readFileSync(file);
    const pageBytes = bytes.readUInt32LE(48);
    let branches = 0;
    for (let at = 2 * pageBytes; at < bytes.length; at += pageBytes) {
      if (bytes.readUInt16LE(at + 18) !== 1) continue;
      branches++;
      bytes.fill(0, at, at + pageBytes);
    }
    expect(branches).toBeGreaterThan(0);
    writeFileSync(file, bytes);
    expect(() => openLmdb(directory)).toThrow(
      expect.objectContaining({
        code: 'CHECKPOINT_DAMAGED',
        message: expect.stringMatching(/page \d+ of 'table\/t'/),
      }),
    );
  });

  test('a damaged leaf of a large file is reported by whatever meets it, and without a read', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const writes = Array.from({ length: 24_000 }, (_, i) => writeOf(`key ${i}`, 'v'.repeat(1500)));
    await commit(store, { tables: new Map([['t', writes]]) });
    await store.close();
    expect(statSync(join(directory, 'data.mdb')).size).toBeGreaterThan(2 ** 25);
    const damagedKey = zeroLeaf(directory, 'table/t');
    const keyHash = damagedKey.readUIntBE(0, 6);
    const key = damagedKey.subarray(6);
    const damage = expect.objectContaining({
      code: 'CHECKPOINT_DAMAGED',
      message: expect.stringMatching(/data\.mdb is damaged: page \d+ of 'table\/t'/) as string,
    });
    const reads: ((table: DiskTable) => unknown)[] = [
      (table) => contents(table),
      (table) => table.scanSummaries(keyHash - 2 ** 36, KEY_HASH_END, () => true),
      (table) => table.scan(keyHash, keyHash + 1, () => true),
      (table) => table.get(keyHash, key),
      (table) => table.summary(keyHash, key),
    ];
    for (const read of reads) {
      const opened = openLmdb(directory);
      expect(() => read(opened.openTable('t'))).toThrow(damage);
      expect(opened.failure).toEqual(damage);
      await opened.close();
    }
    const batches: Partial<DiskBatch>[] = [
      { tables: new Map([['t', [{ keyHash, key, value: undefined, version: 1, expiresAtMs: 0 }]]]) },
      { cleared: new Map([['t', [{ fromKeyHash: keyHash - 2 ** 36, toKeyHash: KEY_HASH_END }]]]) },
    ];
    for (const batch of batches) {
      const opened = openLmdb(directory);
      opened.openTable('t');
      await expect(commit(opened, batch)).rejects.toEqual(damage);
      await opened.close();
    }
    const idle = openLmdb(directory);
    await expect.poll(() => idle.failure).toEqual(damage);
    await idle.close();
  });

  test('a large file that is whole stays readable and writable while it is looked at, and after', async () => {
    const store = openLmdb(directory);
    store.openTable('t');
    const model = new Map<string, string>();
    const write = (from: number, to: number, version: number): DiskWrite[] =>
      Array.from({ length: to - from }, (_, i) => {
        const name = `key ${from + i}`;
        const value = `${version}`.repeat((from + i) % 100 === 0 ? 9000 : 1500);
        model.set(name, value);
        return writeOf(name, value, version);
      });
    await commit(store, { tables: new Map([['t', write(0, 24_000, 1)]]) });
    await store.close();
    const opened = openLmdb(directory);
    const table = opened.openTable('t');
    // Pages are freed and reused while the rest is being checked.
    for (const version of variants([2, 3, 4, 5, 6, 7], 2)) {
      const gone = Array.from({ length: 500 }, (_, i) => `key ${version * 3000 + i}`);
      for (const name of gone) model.delete(name);
      const changes = [
        ...write(version * 1000, version * 1000 + 700, version),
        ...gone.map((name) => writeOf(name, undefined)),
      ];
      await commit(opened, { tables: new Map([['t', changes]]) });
      const found = new Map(contents(table));
      expect(found.size).toBe(model.size);
      expect([...model].filter(([name, value]) => found.get(name) !== value)).toEqual([]);
    }
    expect(opened.failure).toBeUndefined();
    await opened.close();
  });

  test('the summary of a large value is read without allocating a copy', async () => {
    const opened = openLmdb(directory);
    const table = opened.openTable('t');
    const write = writeOf('large', Buffer.alloc(32 << 20, 1));
    await commit(opened, { tables: new Map([['t', [write]]]) });
    // The package copies a value into one buffer, which the first read enlarges.
    table.summary(write.keyHash, write.key);
    const before = process.memoryUsage().arrayBuffers;
    const summary = table.summary(write.keyHash, write.key);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1 << 20);
    expect(summary?.dataBytes).toBe(5 + (32 << 20));
    expect(table.get(write.keyHash, write.key)?.value.length).toBe(32 << 20);
    await opened.close();
  });

  test.each([
    ['ENOSPC', 28],
    ['EDQUOT', 122],
    ['EROFS', 30],
    ['EACCES', 13],
  ])('a commit that the system refuses with %s can be made again', (_name, code) => {
    expect(
      isTransientDiskError(
        lmdbError(Object.assign(new Error('refused'), { code }), 'cannot commit', 'INTERNAL'),
      ),
    ).toBe(true);
  });

  test('when the disk is full the commit fails with that reason, nothing of it remains, and a smaller one succeeds', () => {
    // The shell limits the file size, in blocks of 512 bytes, so writes fail as on a full disk.
    const script = fileURLToPath(new URL('./support/lmdb-full-disk.ts', import.meta.url));
    const run = spawnSync(
      '/bin/sh',
      [
        '-c',
        'trap "" XFSZ; ulimit -f 4000; exec "$0" --import tsx "$1" "$2"',
        process.execPath,
        script,
        directory,
      ],
      { encoding: 'utf8' },
    );
    expect(run.stdout).toBe(
      'DISK_FULL; then durable; holds before\nthe dropped table had 1 record; tables: t\n',
    );
    expect(run.status).toBe(0);
  });
});

/** Raises the store's format number, as a later version would. */
function flipFormat(file: string): void {
  const bytes = readFileSync(file);
  for (let at = bytes.indexOf('quoin-lmdb/1'); at >= 0; at = bytes.indexOf('quoin-lmdb/1', at + 1))
    bytes.write('quoin-lmdb/2', at);
  writeFileSync(file, bytes);
}
