/** The key hashes of clustered elements, which are part of the format on disk and between nodes. */
import { describe, expect, test } from 'vitest';
import { getKeyMapping, hashElementKey, toElementsBucketId } from '../../src/base/key-mapping.js';
import { hash32, KEY_HASH_END, slotToFirstKeyHash } from '../../src/base/slots.js';
import { openStores } from '../../src/engine/disk/open-stores.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import { ENGINES } from '../../src/engine/engines.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { Engine } from '../../src/engine/types.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { bucketOf, plain, TestMachine } from '../support/nodes/test-machine.js';
import { createTestDirectory } from '../support/test-directory.js';

const ELEMENTS_ID = toElementsBucketId(0);
const PLACES = getKeyMapping({ id: ELEMENTS_ID });
const CLUSTERED = 0x20;
const VALUE = Buffer.alloc(64, 'v');

/** Returns the key of a list's element in slot 5. */
function makeKey(firstIdByte: number, position: number): Buffer {
  const key = Buffer.from('000500010203040506070809010010000000000000', 'hex');
  key[2] = firstIdByte;
  key.writeUInt32BE(position, key.length - 4);
  return key;
}

function makeList(firstIdByte: number, length: number): Buffer[] {
  return Array.from({ length }, (_, index) => makeKey(firstIdByte, index * 16));
}

/** Returns how often a scan goes from one key to another that differs in more than its last byte. */
function countJumps(engine: Engine): number {
  let jumps = 0;
  let previous = '';
  engine.scanVersions(0, KEY_HASH_END, (_token, key) => {
    const prefix = key.toString('hex', 0, key.length - 1);
    if (prefix !== previous) jumps++;
    previous = prefix;
    return true;
  });
  return jumps;
}

describe('tokens', () => {
  test('of clustered elements never change', () => {
    const positions = [0x00, 0x01, 0x0f, 0x10, 0x11, 0xf0, 0xff, 0x100];
    const tokens = positions.map((position) =>
      PLACES.computeKeyHash(makeKey(CLUSTERED, position)).toString(16),
    );
    expect(tokens).toEqual([
      '171bc45528',
      '171bc4552c',
      '171bc45564',
      '171bc45568',
      '175bc4556c',
      '171bc458e8',
      '16dbc45924',
      '17162be2f0',
    ]);
  });

  test('of all ids that level 1 can have are plain hashes', () => {
    for (let first = 0; first < 256; first++) {
      if (first >>> 5 === 1) continue;
      const key = makeKey(first, 17);
      expect(PLACES.computeKeyHash(key)).toBe(slotToFirstKeyHash(5) + hash32(key) * 4);
    }
  });

  test('do not depend on the bytes around a key', () => {
    const key = makeKey(CLUSTERED, 17);
    const framed = Buffer.concat([VALUE, key, VALUE]);
    expect(PLACES.computeKeyHash(framed, VALUE.length, VALUE.length + key.length)).toBe(
      PLACES.computeKeyHash(key),
    );
    expect(hashElementKey(key, 0, 2)).toBe(hash32(key, 0, 2));
  });

  test('reveal any changed byte of a key', () => {
    const key = makeKey(CLUSTERED, 32);
    const tokens = new Set([PLACES.computeKeyHash(key)]);
    for (let at = 0; at < key.length; at++)
      for (let change = 1; change < 256; change++) {
        const damaged = Buffer.from(key);
        damaged[at]! ^= change;
        tokens.add(PLACES.computeKeyHash(damaged));
      }
    expect(tokens.size).toBe(1 + key.length * 255);
  });
});

test('a memory engine needs no more memory for clustered elements, also while they come and go', () => {
  const [plainBytes, clusteredBytes] = [0, CLUSTERED].map((firstIdByte) => {
    const engine = new MemoryEngine(PLACES);
    const keys = makeList(firstIdByte, 60_000);
    for (const [index, key] of keys.entries()) {
      engine.put(PLACES.computeKeyHash(key), key, VALUE, 1, 0);
      const oldest = keys[index - 40_000];
      if (oldest !== undefined) engine.remove(PLACES.computeKeyHash(oldest), oldest);
    }
    expect(engine.keyCount()).toBe(40_000);
    return engine.memoryBytes();
  });
  expect(clusteredBytes).toBeLessThanOrEqual(plainBytes! * 1.01);
});

test.each(ENGINES)(
  '%s has both kinds of elements after a restart, clustered ones side by side',
  async (kind) => {
    const directory = createTestDirectory();
    const clock = new RealClock();
    const open = async () => {
      const openDiskStore = () => openStores({ directory, clock, disk: new RealDisk() });
      const host = new EngineHost({ openDiskStore, clock });
      await host.recover();
      return { host, engine: host.open({ id: ELEMENTS_ID, name: 'elements', engine: kind }) };
    };
    const keys = [...makeList(0, 100), ...makeList(CLUSTERED, 1600)];
    const first = await open();
    for (const key of keys) first.engine.put(PLACES.computeKeyHash(key), key, VALUE, 1, 0);
    expect(await new Promise((resolve) => first.host.checkpoint(new Map(), resolve))).toBe(undefined);
    await first.host.close();

    const { host, engine } = await open();
    expect(countJumps(engine)).toBeLessThanOrEqual(200);
    for (const [rank, key] of keys.entries()) {
      expect(engine.get(PLACES.computeKeyHash(key), key)?.value.equals(VALUE)).toBe(true);
      expect(engine.keyOrder?.ranks?.findRank(key)).toBe(rank);
    }
    expect(engine.damage.size).toBe(0);
    await host.close();
  },
);

test('only collections that are created at level 2 are clustered, and older ones stay usable', () => {
  const values = Array.from({ length: 1600 }, (_, number) => `value ${number}`);
  const store = new TestMachine({ level: 1, buckets: [{ ...bucketOf(0), slot: 5 }] });
  store.run('rpush', 'old', ...values);
  const engine = store.engines.engines.get(ELEMENTS_ID)!;
  const oldJumps = countJumps(engine);
  expect(oldJumps).toBeGreaterThan(1500);

  store.level = 2;
  expect(store.run('copy', 'old', 'new')).toBe(1);
  expect(countJumps(engine) - oldJumps).toBeLessThan(120);
  for (const key of ['old', 'new']) {
    store.run('lmove', key, key, 'left', 'right');
    expect(plain(store.run('lrange', key, 0, -1))).toEqual([...values.slice(1), values[0]]);
  }
});

test.each([
  ['list', ['rpush', 'key', VALUE]],
  ['reversed list', ['lpush', 'key', VALUE]],
  ['stream', ['xadd', 'key', '*', 'field', VALUE]],
] as const)('a %s that grows one element at a time is clustered', (_type, [name, ...args]) => {
  const store = new TestMachine();
  for (let count = 0; count < 320; count++) {
    if (count % 16 === 0) store.nowMs++;
    store.run(name, ...args);
  }
  const engine = store.engines.engines.get(ELEMENTS_ID)!;
  expect(engine.keyCount()).toBe(320);
  expect(countJumps(engine)).toBeLessThanOrEqual(21);
});
