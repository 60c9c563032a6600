/** Damaged LMDB files are rebuilt from their readable records. Unreadable records are reported, never treated as absent. */

import {
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { open } from 'lmdb';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { getKeyMapping, toElementsBucketId } from '../../src/base/key-mapping.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeKeyHash, KEY_HASH_END } from '../../src/base/slots.js';
import { openStores } from '../../src/engine/disk/open-stores.js';
import { diskKey } from '../../src/engine/disk/record-codec.js';
import { REDO_FILES_NOTE, RedoFiles } from '../../src/engine/disk/redo-files.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import { LmdbDiskStore } from '../../src/engine/lmdb/lmdb-disk-store.js';
import { DamageTracker, RecordDamaged } from '../../src/engine/repair/damage.js';
import { readKeptNote, rebuildStores } from '../../src/engine/repair/rebuild-stores.js';
import { commitTo } from '../../src/engine/repair/salvaged-store.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { writeOf } from './support/disk-writes.js';
import { hideLastKeys, removeDirectory, spoilHeaders, temporaryDirectory, zeroLeaf } from './support/lmdb.js';

const clock = new RealClock();
const disk = new RealDisk();
const BUCKET = { id: 3, name: 'bucket', engine: 'lmdb' as const };

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => removeDirectory(directory));

function host(): EngineHost {
  return new EngineHost({ openDiskStore: () => openStores({ directory, clock, disk }), clock });
}

function checkpoint(engines: EngineHost): Promise<void> {
  return new Promise((resolve, reject) => {
    engines.checkpoint(new Map([['group/1', Buffer.from('note')]]), (error) =>
      error === undefined ? resolve() : reject(error),
    );
  });
}

test('whatever is damaged, each key has its value or is known to be damaged', async () => {
  const writes = Array.from({ length: 600 }, (_, i) =>
    writeOf(`key ${i}`, 'v'.repeat(i % 50 === 0 ? 9000 : 200)),
  );
  const before = host();
  const engine = before.open(BUCKET);
  for (const { keyHash, key, value, version } of writes) engine.put(keyHash, key, value!, version, 0);
  await checkpoint(before);
  engine.put(writes[0]!.keyHash, writes[0]!.key, Buffer.from('later'), 2, 0);
  await checkpoint(before);
  await before.close();
  const file = join(directory, 'data.mdb');
  const whole = readFileSync(file);
  const random = new SeededRandom('damage');
  let damaged = 0;
  let notes = 0;
  for (let round = 0; round < 12; round++) {
    const bytes = Buffer.from(whole);
    // A few bytes anywhere, or a page of zeros.
    if (round % 4 === 0) bytes.subarray(4096 * random.integer(whole.length / 4096)).fill(0, 0, 4096);
    else for (let i = 0; i < 8; i++) bytes[random.integer(bytes.length)]! ^= 1 + random.integer(255);
    writeFileSync(file, bytes);
    await rebuildStores({ directory, clock, disk });
    const after = host();
    await after.recover();
    if (after.note('group/1')?.toString() === 'note') notes++;
    const rebuilt = after.open(BUCKET);
    let readable = 0;
    for (const [i, { keyHash, key, value }] of writes.entries()) {
      try {
        const found = rebuilt.get(keyHash, key)?.value.toString();
        if (found !== (i === 0 ? 'later' : value!.toString()))
          throw new Error(`round ${round}: key ${i} is ${found?.slice(0, 9)}`);
        readable++;
      } catch (error) {
        if (!(error instanceof RecordDamaged)) throw error;
        damaged++;
      }
    }
    expect(rebuilt.digestOfRange(0, KEY_HASH_END).count).toBe(rebuilt.keyCount());
    expect(rebuilt.keyCount()).toBe(readable);
    await after.close();
  }
  expect(damaged).toBeGreaterThan(20);
  expect(notes).toBe(12);
});

test.each([
  ['a page', 18, 0x22],
  ['a node', undefined, 0x04],
])('flags of %s at which LMDB would end the process are found before', async (_what, place, flags) => {
  const engines = host();
  const { keyHash, key, value } = writeOf('key', 'value');
  engines.open(BUCKET).put(keyHash, key, value!, 1, 0);
  await checkpoint(engines);
  await engines.close();
  const file = join(directory, 'data.mdb');
  const bytes = readFileSync(file);
  // The only node of the only leaf: its key is at offset 8 and its flags are at offset 4.
  const node = bytes.indexOf(diskKey(keyHash, key)) - 8;
  bytes[place === undefined ? node + 4 : node - (node % 4096) + place] = flags;
  writeFileSync(file, bytes);
  expect(() => host().note('group/1')).toThrow(expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' }));
});

test('a rebuild falls back to the previous checkpoint if the notes of the last one are lost', async () => {
  const engines = host();
  const engine = engines.open(BUCKET);
  const { keyHash, key } = writeOf('key', '');
  for (const text of ['first', 'second', 'third']) {
    engine.put(keyHash, key, Buffer.from(text), 1, 0);
    await new Promise((resolve) => engines.checkpoint(new Map([['group/1', Buffer.from(text)]]), resolve));
  }
  await engines.close();
  zeroLeaf(directory, 'notes');
  zeroLeaf(directory, 'table/stores/notes');
  const file = join(directory, 'data.mdb');
  const damaged = readFileSync(file);
  writeFileSync(`${file}.damaged`, 'left by an earlier rebuild');
  expect(await rebuildStores({ directory, clock, disk })).toMatchObject({
    hasMissingNotes: false,
    damagedParts: 0,
  });
  // Only the damaged file has the records of the last checkpoint.
  expect(readFileSync(`${file}.damaged`).equals(damaged)).toBe(true);
  const rebuilt = host();
  expect(rebuilt.note('group/1')?.toString()).toBe('second');
  expect(rebuilt.open(BUCKET).get(keyHash, key)?.value.toString()).toBe('second');
  await rebuilt.close();
});

test.each([
  [REDO_FILES_NOTE, true, false],
  ['group/2', true, true],
  ['group/2', false, true],
])(
  'both copies of the note %s are lost; with redo: %s; other logs resume: %s',
  async (lost, hasRedo, resumes) => {
    const notes = new Map<string, Buffer>([['group/1', Buffer.from('note')]]);
    if (hasRedo) {
      const files = new RedoFiles({ directory: join(directory, 'redo'), disk, clock });
      notes.set(
        REDO_FILES_NOTE,
        (await files.write(new Map([['3', [writeOf('key', 'value')]]]), undefined)).note,
      );
    }
    const marker = Buffer.from('to be damaged');
    const store = new LmdbDiskStore({ directory, clock, disk });
    // The second commit leaves no intact earlier checkpoint to fall back to.
    for (let count = 0; count < 2; count++)
      await commitTo(store, { tables: new Map(), notes: notes.set(lost, marker) });
    await store.close();
    const file = join(directory, 'data.mdb');
    const bytes = readFileSync(file);
    while (bytes.includes(marker)) bytes[bytes.indexOf(marker)]! ^= 1;
    writeFileSync(file, bytes);
    expect(readKeptNote({ directory, clock, disk }, 'group/1') !== undefined).toBe(resumes);
    expect(await rebuildStores({ directory, clock, disk })).toMatchObject({ hasMissingNotes: true });
    const rebuilt = host();
    await rebuilt.recover();
    expect(rebuilt.note('group/1') !== undefined).toBe(resumes);
    if (!resumes) {
      const { keyHash, key } = writeOf('key', '');
      expect(() => rebuilt.open(BUCKET).get(keyHash, key)).toThrow(RecordDamaged);
      expect(DamageTracker.decode(rebuilt.note('engine/3/damage')).hasDoubt(keyHash)).toBe(true);
      expect(readdirSync(join(directory, 'redo.damaged'))).toEqual(['3.000001']);
    }
    await rebuilt.close();
    // A single node without its state tries a rebuild at every start.
    await rebuildStores({ directory, clock, disk });
    expect(readFileSync(`${file}.damaged`).equals(bytes)).toBe(true);
  },
);

test.each([
  ['a rebuild', 'file'],
  ['a rebuild that was interrupted between its moves', 'file.damaged'],
])('%s keeps a symbolic link to the data file', async (_what, name) => {
  const engines = host();
  await checkpoint(engines);
  await engines.close();
  const [link, other] = [join(directory, 'data.mdb'), join(directory, 'other')];
  disk.makeDirectory(other);
  renameSync(link, join(other, name));
  symlinkSync('other/file', link);
  writeFileSync(join(other, 'file.rebuilt'), 'left over');
  await rebuildStores({ directory, clock, disk });
  expect(readlinkSync(link)).toBe('other/file');
  expect(readdirSync(other)).toEqual(['file', 'file.damaged']);
  const rebuilt = host();
  expect(rebuilt.note('group/1')?.toString()).toBe('note');
  await rebuilt.close();
});

test('a key that a damaged page hides while the store is open does not count as absent', async () => {
  const engines = host();
  const engine = engines.open(BUCKET);
  for (let i = 0; i < 300; i++) {
    const { keyHash, key, value, version } = writeOf(`key ${i}`, 'v'.repeat(100));
    engine.put(keyHash, key, value!, version, 0);
  }
  await checkpoint(engines);
  // The most recent writes stay in memory until the next checkpoint.
  const { keyHash: other } = writeOf('other', '');
  engine.put(other, Buffer.from('other'), Buffer.from('1'), 1, 0);
  await checkpoint(engines);
  const hidden = hideLastKeys(directory, 'table/3');
  expect(hidden.length).toBeGreaterThan(5);
  for (const key of hidden)
    if (key.toString() !== 'other')
      expect(() => engine.get(computeKeyHash(key), key)).toThrow(
        expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' }),
      );
  await engines.close();
});

test.each([
  ['number', 0],
  ['transaction', 12],
  ['end of the free space', 23],
])('a damaged %s of a page is noticed before LMDB goes by it, and at the next start', async (_, at) => {
  const engines = host();
  const engine = engines.open(BUCKET);
  const put = (i: number, value: string): void => {
    const { keyHash, key } = writeOf(`key ${i}`, '');
    engine.put(keyHash, key, Buffer.from(value), 1, 0);
  };
  for (let i = 0; i < 300; i++) put(i, 'v'.repeat(100));
  await checkpoint(engines);
  spoilHeaders(directory, 'table/3', at);
  put(7, 'newer');
  const damaged = expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' });
  await expect(checkpoint(engines)).rejects.toEqual(damaged);
  await engines.close();
  expect(() => host().note('group/1')).toThrow(damaged);
});

test('damage is remembered as it was', () => {
  const damage = new DamageTracker();
  const { keyHash, key } = writeOf('key', 'value');
  damage.add(keyHash, key, 7);
  damage.addRange(10, 20);
  damage.clearRange(12, 14);
  damage.addLost(5, Buffer.from('lost'));
  const restored = new DamageTracker();
  restored.restore(damage.encode());
  expect([...restored.listParts(0, KEY_HASH_END)]).toEqual([...damage.listParts(0, KEY_HASH_END)]);
  expect([...restored.listParts(12, 14)]).toEqual([]);
  expect(() => restored.requireIntact(14, 15)).toThrow(RecordDamaged);
  restored.requireIntact(0, 10);
});

/** A RocksDB store of 2000 records whose files are sorted, as they are after some time. */
async function withRocksDb(): Promise<{
  readonly writes: ReturnType<typeof writeOf>[];
  readonly files: string[];
}> {
  const writes = Array.from({ length: 2000 }, (_, i) => writeOf(`key ${i}`, 'v'.repeat(500)));
  for (let start = 0; start < 3; start++) {
    const engines = host();
    await engines.recover();
    const engine = engines.open({ ...BUCKET, engine: 'rocksdb' });
    if (start === 0)
      for (const { keyHash, key, value, version } of writes) engine.put(keyHash, key, value!, version, 0);
    await checkpoint(engines);
    await engines.close();
  }
  const files = readdirSync(join(directory, 'rocksdb')).filter((name) => name.endsWith('.sst'));
  return { writes, files: files.map((name) => join(directory, 'rocksdb', name)) };
}

async function countReadable(writes: readonly ReturnType<typeof writeOf>[]): Promise<number> {
  const after = host();
  await after.recover();
  const engine = after.open({ ...BUCKET, engine: 'rocksdb' });
  let readable = 0;
  for (const { keyHash, key, value } of writes)
    try {
      if (engine.get(keyHash, key)?.value.equals(value!) !== true) expect.fail(`${key.toString()} is wrong`);
      readable++;
    } catch (error) {
      if (!(error instanceof RecordDamaged)) throw error;
    }
  expect(engine.keyCount()).toBe(readable);
  // It takes writes again.
  engine.put(writes[0]!.keyHash, writes[0]!.key, Buffer.from('new'), 9, 0);
  await checkpoint(after);
  expect(engine.get(writes[0]!.keyHash, writes[0]!.key)?.value.toString()).toBe('new');
  await after.close();
  return readable;
}

test('of a damaged RocksDB store all is kept that can be read', async () => {
  const { writes, files } = await withRocksDb();
  expect(files.length).toBeGreaterThan(0);
  for (const file of files) {
    const bytes = readFileSync(file);
    bytes.fill(0x55, bytes.length >> 1, (bytes.length >> 1) + 5000);
    writeFileSync(file, bytes);
  }
  const { damagedParts } = await rebuildStores({ directory, clock, disk });
  expect(damagedParts).toBeGreaterThan(0);
  expect(readdirSync(directory)).toContain('rocksdb.damaged');
  const readable = await countReadable(writes);
  expect(readable).toBeGreaterThan(1000);
  expect(readable).toBeLessThan(2000);
});

test.each(['rocksdb', 'data.mdb'])(
  'without its %s nothing counts as absent that was in RocksDB',
  async (gone) => {
    const { writes } = await withRocksDb();
    if (gone === 'rocksdb') {
      const [name] = readdirSync(join(directory, gone)).filter((file) => file.startsWith('MANIFEST'));
      writeFileSync(join(directory, gone, name!), 'damaged');
    } else rmSync(join(directory, gone));
    const refused = host();
    await expect(refused.recover()).rejects.toThrow(expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' }));
    await refused.close();
    await rebuildStores({ directory, clock, disk });
    expect(await countReadable(writes)).toBe(0);
  },
);

test('a whole RocksDB store is recounted when the store beside it has lost notes', async () => {
  const { writes } = await withRocksDb();
  const home = new LmdbDiskStore({ directory, clock, disk });
  const lost = home.noteNames().filter((name) => name.startsWith('engine/3/slots/'));
  expect(lost.length).toBeGreaterThan(0);
  await commitTo(home, { tables: new Map(), notes: new Map(lost.map((name) => [name, undefined])) });
  await home.close();
  expect(await rebuildStores({ directory, clock, disk })).toMatchObject({ damagedParts: 0 });
  expect(await countReadable(writes)).toBe(writes.length);
});

test.each([
  [4096, 0x20],
  [16_384, 0x41],
  [16_384, 0x10],
])(
  'a store with pages of %i bytes is rebuilt whole when a byte of its page size is %i',
  async (pageSize, byte) => {
    await open({ path: directory, noSubdir: false, pageSize }).close();
    const before = host();
    for (let i = 0; i < 500; i++) {
      const { keyHash, key, value } = writeOf(`key ${i}`, 'value');
      before.open(BUCKET).put(keyHash, key, value!, 1, 0);
    }
    await checkpoint(before);
    await before.close();
    const file = join(directory, 'data.mdb');
    const bytes = readFileSync(file);
    expect(bytes.readUInt32LE(48)).toBe(pageSize);
    bytes[49] = byte;
    writeFileSync(file, bytes);
    await rebuildStores({ directory, clock, disk });
    const after = host();
    expect(after.open(BUCKET).keyCount()).toBe(500);
    await after.close();
  },
);

test('the greatest number of buckets, each with keys and elements, survives a checkpoint and a restart', async () => {
  const buckets = Array.from({ length: LIMITS.maxBuckets }, (_, id) => [
    { ...BUCKET, id, slot: 0 },
    { ...BUCKET, id: toElementsBucketId(id) },
  ]).flat();
  const key = Buffer.alloc(16);
  const keyHash = getKeyMapping({ slot: 0 }).computeKeyHash(key);
  const before = host();
  for (const bucket of buckets) before.open(bucket).put(keyHash, key, key, 1, 0);
  await checkpoint(before);
  await before.close();
  const after = host();
  expect(buckets.filter((bucket) => after.open(bucket).getVersion(keyHash, key) !== 1)).toEqual([]);
  await after.close();
});
