/** The order of keys that engines keep for buckets whose keys live together. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SimulatedDiskContents } from '../../sim/env/disk-store.js';
import { getKeyMapping } from '../../src/base/key-mapping.js';
import { isInRange, type KeyRange } from '../../src/base/key-range.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { ENGINES, isSideEngine } from '../../src/engine/engines.js';
import { KeyOrder } from '../../src/engine/key-order/key-order.js';
import { KeyTreePage } from '../../src/engine/key-order/key-page.js';
import { KeyTree } from '../../src/engine/key-order/key-tree.js';
import { PageCache } from '../../src/engine/key-order/page-cache.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { Engine } from '../../src/engine/types.js';
import { effort } from '../support/effort.js';
import { seededRandom } from '../support/seeded-random.js';
import { type HostedHarness, hosted, simulatedStores, storesOnFiles } from './support/hosted-engine.js';

const SLOT = 1234;
const BUCKET = { id: 3, name: 'bucket', slot: SLOT };
const EVERYTHING: KeyRange = { from: Buffer.alloc(0), to: undefined };

/** These keys share a prefix, and are about as long as a disk engine's key limit, or far longer. */
const LONG_KEYS = [1899, 1900, 1901, 1978, 60_000].flatMap((length) =>
  ['', 'a', 'b'].map((last) => Buffer.from('k'.repeat(length) + last)),
);
const KEYS = fc.oneof(
  { weight: 4, arbitrary: fc.uint8Array({ maxLength: 3 }).map((bytes) => Buffer.from(bytes)) },
  { weight: 4, arbitrary: fc.nat(400).map((number) => Buffer.from(`user:${number}`)) },
  { weight: 1, arbitrary: fc.constantFrom(...LONG_KEYS) },
);
const RANGES = fc.record({ from: KEYS, to: fc.option(KEYS, { nil: undefined }) });

function walk(engine: Engine, range = EVERYTHING, isReverse = false): string[] | undefined {
  const found: Buffer[] = [];
  const isKnown = engine.keyOrder?.walk(range, isReverse, (key) => found.push(key) > 0);
  return isKnown === true ? found.map((key) => key.toString('latin1')) : undefined;
}

/** Reads until the order is known: some keys are put in order by each read. */
function walkWhenKnown(engine: Engine, range = EVERYTHING): string[] {
  for (let read = 0; read < 20; read++) {
    const found = walk(engine, range);
    if (found !== undefined) return found;
  }
  return expect.fail('the order never becomes known');
}

function put(engine: Engine, key: Buffer): void {
  engine.put(getKeyMapping(BUCKET).computeKeyHash(key), key, Buffer.from('v'), 1, 0);
}

function remove(engine: Engine, key: Buffer): void {
  engine.remove(getKeyMapping(BUCKET).computeKeyHash(key), key);
}

function expectOrder(engine: Engine, keys: ReadonlySet<string>, range: KeyRange): void {
  const sorted = [...keys].map((key) => Buffer.from(key, 'latin1')).sort((a, b) => a.compare(b));
  const wanted = sorted.filter((key) => isInRange(range, key)).map((key) => key.toString('latin1'));
  const found = walkWhenKnown(engine, range);
  // A diff of long keys could not be read.
  if (found.join() !== wanted.join()) expect.fail(`${found.length} keys instead of ${wanted.length}`);
  expect(walk(engine, range, true)?.join()).toBe(wanted.toReversed().join());
}

type Step =
  | { readonly kind: 'put' | 'remove'; readonly keys: readonly Buffer[] }
  | { readonly kind: 'clear' | 'clear slot' | 'begin checkpoint' | 'end checkpoint' | 'restart' };

const STEPS: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({ kind: fc.constant('put' as const), keys: fc.array(KEYS, { maxLength: 60 }) }),
  },
  {
    weight: 5,
    arbitrary: fc.record({ kind: fc.constant('remove' as const), keys: fc.array(KEYS, { maxLength: 60 }) }),
  },
  { weight: 1, arbitrary: fc.constantFrom({ kind: 'clear' as const }, { kind: 'clear slot' as const }) },
  { weight: 3, arbitrary: fc.constant({ kind: 'begin checkpoint' as const }) },
  { weight: 2, arbitrary: fc.constant({ kind: 'end checkpoint' as const }) },
  { weight: 1, arbitrary: fc.constant({ kind: 'restart' as const }) },
);

async function carryOut(harness: HostedHarness, keys: Set<string>, step: Step): Promise<void> {
  const engine = harness.engine();
  switch (step.kind) {
    case 'put':
      for (const key of step.keys) {
        put(engine, key);
        keys.add(key.toString('latin1'));
      }
      return;
    case 'remove':
      for (const key of step.keys) {
        remove(engine, key);
        keys.delete(key.toString('latin1'));
      }
      return;
    case 'clear':
    case 'clear slot':
      if (step.kind === 'clear') engine.clear();
      else engine.clearSlot(SLOT);
      keys.clear();
      return;
    case 'begin checkpoint':
      harness.beginCheckpoint();
      return;
    case 'end checkpoint':
      await harness.endCheckpoint();
      return;
    case 'restart':
      await harness.restart();
  }
}

describe.each(ENGINES)('the order of the keys of a %s engine', (engine) => {
  test.each([
    ['the simulated store', () => hosted({ ...BUCKET, engine }, simulatedStores()), effort(25)],
    [
      'real files',
      () => hosted({ ...BUCKET, engine }, storesOnFiles()),
      effort(isSideEngine(engine) ? 3 : 5),
    ],
  ] as const)('over %s is that of a sorted list, whatever is written', async (_store, open, numRuns) => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(STEPS, RANGES), { maxLength: 25 }), async (steps) => {
        const harness = open();
        const keys = new Set<string>();
        try {
          for (const [step, range] of steps) {
            await carryOut(harness, keys, step);
            expectOrder(harness.engine(), keys, range);
          }
        } finally {
          await harness.close();
        }
      }),
      { seed: 3, numRuns },
    );
  });
});

describe('an order on disk', () => {
  const names = Array.from({ length: 3000 }, (_, number) => `key:${number}`);

  /** Writes all keys to a disk, which then loses something. */
  async function reopened(lose: (disk: SimulatedDiskContents) => void): Promise<HostedHarness> {
    const disk = new SimulatedDiskContents();
    const stores = simulatedStores(disk);
    const before = hosted({ ...BUCKET, engine: 'lmdb' }, stores);
    for (const name of names) put(before.engine(), Buffer.from(name));
    await before.restart();
    await before.close();
    lose(disk);
    return hosted({ ...BUCKET, engine: 'lmdb' }, stores);
  }

  test('is there after a restart', async () => {
    const harness = await reopened(() => {});
    expect(walk(harness.engine())).toEqual(names.toSorted());
    await harness.close();
  });

  test('is built again when it is missing', async () => {
    const harness = await reopened((disk) => disk.tables.delete('order-3'));
    expect(walk(harness.engine())).toBeUndefined();
    expect(walkWhenKnown(harness.engine())).toEqual(names.toSorted());
    await harness.restart();
    expect(walk(harness.engine())).toEqual(names.toSorted());
    await harness.close();
  });

  test('is built again when one of its pages is damaged', async () => {
    const harness = await reopened((disk) => {
      const table = disk.tables.get('order-3')!;
      const cursor = table.cursor(0);
      for (let page = 0; page < 5; page++) cursor.next();
      disk.damage('order-3', cursor.keyHash, table.key(cursor.reference));
    });
    expect(walkWhenKnown(harness.engine())).toEqual(names.toSorted());
    await harness.close();
  });

  test('agrees with the records after a crash at any moment of a checkpoint', async () => {
    for (let turns = 0; turns < 40; turns += 3) {
      const harness = hosted({ ...BUCKET, engine: 'lmdb' }, simulatedStores());
      for (const name of names.slice(0, 60)) put(harness.engine(), Buffer.from(name));
      await harness.restart();
      for (const name of names.slice(0, 30)) remove(harness.engine(), Buffer.from(name));
      for (const name of names.slice(60, 90)) put(harness.engine(), Buffer.from(name));
      harness.beginCheckpoint();
      for (let turn = 0; turn < turns; turn++) await nextTurn();
      await harness.crash();
      const stored: string[] = [];
      harness.engine().scanVersions(0, KEY_HASH_END, (_token, key) => stored.push(key.toString()) > 0);
      expect(stored).toHaveLength(60);
      expect(walk(harness.engine())).toEqual(stored.sort());
      await harness.close();
    }
  });

  test('goes with its bucket, and starts empty when the bucket is recreated', async () => {
    const disk = new SimulatedDiskContents();
    const harness = hosted({ ...BUCKET, engine: 'lmdb' }, simulatedStores(disk));
    put(harness.engine(), Buffer.from('a'));
    harness.beginCheckpoint();
    await harness.endCheckpoint();
    expect(disk.tables.has('order-3')).toBe(true);
    harness.drop();
    put(harness.engine(), Buffer.from('b'));
    expect(walk(harness.engine())).toEqual(['b']);
    await harness.restart();
    expect(walk(harness.engine())).toEqual(['b']);
    harness.drop();
    harness.beginCheckpoint();
    await harness.endCheckpoint();
    expect(disk.tables.has('order-3')).toBe(false);
    await harness.close();
  });
});

test('the order of many keys in memory is built by several reads, while keys come and go', () => {
  const engine = new MemoryEngine();
  const names = Array.from({ length: 5000 }, (_, number) => `key:${number}`);
  for (const name of names) put(engine, Buffer.from(name));
  engine.keyOrder = new KeyOrder(engine, new MemoryEngine());
  expect(walk(engine)).toBeUndefined();
  put(engine, Buffer.from('new'));
  for (const name of names.slice(0, 500)) remove(engine, Buffer.from(name));
  expect(walkWhenKnown(engine)).toEqual([...names.slice(500), 'new'].sort());
});

test('a page of keys is stored as docs/internals/formats/store.md says', () => {
  const names = ['', 'user:1', 'user:12', 'user:2'];
  const page = new KeyTreePage(1);
  for (const child of [2, 0, 3, 1]) page.add(Buffer.from(names[child]!), child);
  expect(page.view().toString('hex')).toBe('000000' + '0006757365723a3101' + '06013202' + '05013203');
  const loaded = new KeyTreePage(1, page.view());
  expect(names.map((_, index) => loaded.keyAt(index).toString())).toEqual(names);
  expect(loaded.children).toEqual([0, 1, 2, 3]);
});

test('a page that is changed in place has the bytes of one that is written in order', async () => {
  const write = (keys: readonly Buffer[]): KeyTreePage => {
    const page = new KeyTreePage(1);
    for (const key of keys) page.add(key, key.length);
    return page;
  };
  const uniqueKeys = fc.uniqueArray(KEYS, {
    minLength: 4,
    maxLength: 20,
    selector: (key) => key.toString('latin1'),
  });
  await fc.assert(
    fc.property(uniqueKeys, fc.nat(), fc.nat(), (keys, one, other) => {
      const page = write(keys);
      page.remove(page.find(keys[0]!), keys[0]!);
      const sorted = keys.slice(1).sort((a, b) => a.compare(b));
      const first = one % sorted.length;
      const count = 1 + (other % (sorted.length - first));
      page.removeAll(first, first + count);
      sorted.splice(first, count);
      return page.count === sorted.length && page.view().equals(write(sorted).view());
    }),
    { seed: 3, numRuns: effort(100) },
  );
});

test('a page finds the same places and keys after any earlier searches and changes', () => {
  const random = seededRandom(9);
  const drawKey = (): Buffer =>
    Buffer.from(
      Array.from({ length: Math.floor(random() * 6) }, () => [0, 1, 255][Math.floor(random() * 3)]!),
    );
  const page = new KeyTreePage(1);
  for (let step = 0; step < 5000; step++) {
    const key = drawKey();
    const place = page.find(key);
    const loaded = new KeyTreePage(1, page.view());
    const index = place.index + (step % 3);
    if (index < page.count && !page.keyAt(index).equals(loaded.keyAt(index)))
      expect.fail(`key ${index} differs`);
    const fromStart = loaded.find(key);
    if (JSON.stringify(place) !== JSON.stringify(fromStart)) expect(place).toEqual(fromStart);
    if (!place.isFound) page.insert(place, key, step);
    else if (random() < 0.5) page.remove(place, key);
  }
  expect(page.count).toBeGreaterThan(100);
});

describe('a tree that was asked for a rank', () => {
  test.each([
    ['all', 2 ** 24],
    ['some', 100_000],
    ['none', 1],
  ])('knows the place of each key, whatever changes, with %s of its pages cached', (_share, maxBytes) => {
    const pages = new MemoryEngine();
    const cache = new PageCache(maxBytes);
    const tree = new KeyTree(pages, cache);
    tree.begin();
    expect(tree.keyCount).toBe(0);
    const random = seededRandom(5);
    const integer = (bound: number): number => Math.floor(random() * bound);
    const keyOf = (number: number): string => `${String(number).padStart(5, '0')}${'x'.repeat(number % 90)}`;
    const present = new Set<string>();
    for (const share of [0.9, 0.3, 0.8]) {
      for (let change = 0; change < 3000; change++) {
        const key = keyOf(integer(20_000));
        if (random() < share) {
          tree.add(Buffer.from(key));
          present.add(key);
        } else {
          tree.remove(Buffer.from(key));
          present.delete(key);
        }
      }
      expect(cache.memoryBytes).toBeLessThan(maxBytes + 50_000);
      const start = integer(20_000);
      const range = { from: Buffer.from(keyOf(start)), to: Buffer.from(keyOf(start + integer(8000))) };
      tree.removeRange(range);
      for (const key of present) if (isInRange(range, Buffer.from(key))) present.delete(key);
      const sorted = [...present].sort();
      expect(tree.keyCount).toBe(sorted.length);
      const wrong = sorted.findIndex(
        (key, rank) => tree.keyAt(rank)?.toString() !== key || tree.findRank(Buffer.from(key)) !== rank,
      );
      expect(wrong).toBe(-1);
      expect(tree.keyAt(sorted.length)).toBeUndefined();
      expect(tree.findRank(Buffer.from('~'))).toBe(sorted.length);
    }
    cache.flush();
    expect([cache.memoryBytes, cache.dirtyBytes]).toEqual([0, 0]);
    const stored: string[] = [];
    new KeyTree(pages, new PageCache()).walk(EVERYTHING, true, (key) => stored.push(key.toString()) > 0);
    expect(stored.join()).toBe([...present].sort().reverse().join());
    tree.removeRange(EVERYTHING);
    cache.flush();
    expect([tree.keyCount, pages.keyCount()]).toEqual([0, 1]);
  });
});

describe('a tree of keys', () => {
  test('has them in order, however they come and go, and shrinks with them', () => {
    const pages = new MemoryEngine();
    const cache = new PageCache();
    const tree = new KeyTree(pages, cache);
    tree.begin();
    const random = seededRandom(17);
    const integer = (bound: number): number => Math.floor(random() * bound);
    const present = new Set<string>();
    let most = 0;
    for (const share of [0.9, 0.5, 0.1, 0]) {
      for (let change = 0; change < 6000; change++) {
        // Numbers of different lengths share prefixes, and the suffix makes the keys large.
        const name = `${integer(3)}/${integer(10 ** (1 + integer(4)))}${'x'.repeat(120)}`;
        if (random() < share) {
          tree.add(Buffer.from(name));
          present.add(name);
        } else {
          tree.remove(Buffer.from(name));
          present.delete(name);
        }
      }
      const found: string[] = [];
      tree.walk(EVERYTHING, false, (key) => found.push(key.toString()) > 0);
      expect(found).toEqual([...present].sort());
      cache.flush();
      most = Math.max(most, pages.keyCount());
    }
    // That is more pages than one inner page can refer to.
    expect(most).toBeGreaterThan(300);
    for (const name of present) tree.remove(Buffer.from(name));
    cache.flush();
    expect(pages.keyCount()).toBe(1);
  });
});
