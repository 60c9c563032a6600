import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { computeKeyHash, KEY_HASH_END, keyHashToSlot, slotToFirstKeyHash } from '../../src/base/slots.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { RecordStore } from '../../src/engine/memory/record-store.js';
import { effort } from '../support/effort.js';
import { testEngine } from './support/conformance.js';

testEngine(
  'the memory engine',
  async () => {
    const engine = new MemoryEngine();
    return { engine: () => engine, close: async () => {} };
  },
  effort(60, 20),
);

testEngine(
  'the memory engine that keeps the order of use',
  async () => {
    const engine = new MemoryEngine();
    engine.access.track();
    engine.access.separate(3, [1, 127, 8191]);
    return { engine: () => engine, close: async () => {} };
  },
  effort(60, 20),
);

const value = Buffer.alloc(64, 'v');

function fill(engine: MemoryEngine, prefix: string, count: number): void {
  for (let i = 0; i < count; i++) {
    const key = Buffer.from(`${prefix}${String(i).padStart(16 - prefix.length, '0')}`);
    engine.put(computeKeyHash(key), key, value, i + 1, 0);
  }
}

describe('the memory of the memory engine', () => {
  test('a key of 16 bytes with a value of 64 costs less than 130 bytes, however keys spread over slots', () => {
    for (const prefix of ['key:', '{a}']) {
      const engine = new MemoryEngine();
      for (const count of [100_000, 150_000]) {
        fill(engine, prefix, count);
        expect(engine.keyCount()).toBe(count);
        expect(engine.memoryBytes() / count).toBeLessThan(130);
      }
    }
  });

  test('an empty bucket and one with few keys cost little', () => {
    const engine = new MemoryEngine();
    expect(engine.memoryBytes()).toBe(0);
    fill(engine, 'key:', 10);
    expect(engine.memoryBytes()).toBeLessThan(100_000);
  });

  test('memory is freed when keys are deleted', () => {
    const engine = new MemoryEngine();
    fill(engine, 'key:', 50_000);
    const full = engine.memoryBytes();
    for (let i = 0; i < 50_000; i++) {
      const key = Buffer.from(`key:${String(i).padStart(12, '0')}`);
      engine.remove(computeKeyHash(key), key);
    }
    expect(engine.memoryBytes()).toBeLessThan(full / 10);
  });

  test.each([false, true])(
    'a slot that has all keys is cleared without a visit to each record (order of use kept: %s)',
    (isTracking) => {
      const engine = new MemoryEngine();
      if (isTracking) engine.access.track();
      fill(engine, '{a}', 20_000);
      const free = vi.spyOn(RecordStore.prototype, 'free');
      onTestFinished(() => free.mockRestore());
      engine.clearSlot(keyHashToSlot(computeKeyHash(Buffer.from('{a}'))));
      expect(free).not.toHaveBeenCalled();
      expect([engine.keyCount(), engine.access.count]).toEqual([0, 0]);
      fill(engine, '{a}', 10);
      expect(engine.digestOfRange(0, KEY_HASH_END).count).toBe(10);
    },
  );

  test('clearing a large slot keeps the only key of another slot', () => {
    const engine = new MemoryEngine();
    fill(engine, '{a}', 20_000);
    fill(engine, '{b}', 1);
    engine.clearSlot(keyHashToSlot(computeKeyHash(Buffer.from('{a}'))));
    expect(engine.digestOfRange(0, KEY_HASH_END).count).toBe(1);
  });

  test('cells of freed records are used again', () => {
    const engine = new MemoryEngine();
    fill(engine, 'key:', 20_000);
    const random = new SeededRandom('cells');
    const before = engine.memoryBytes();
    for (let i = 0; i < 100_000; i++) {
      const key = Buffer.from(`key:${String(random.integer(20_000)).padStart(12, '0')}`);
      if (i % 2 === 0) engine.remove(computeKeyHash(key), key);
      else engine.put(computeKeyHash(key), key, value, i, 0);
    }
    expect(engine.memoryBytes()).toBeLessThanOrEqual(before * 1.05);
  });
});

describe('a very large value', () => {
  const key = Buffer.from('large');
  const token = computeKeyHash(key);
  const large = Buffer.allocUnsafeSlow(2 * 1024 * 1024).fill('x');

  test('is kept as it is, not copied, and freed with its record', () => {
    const engine = new MemoryEngine();
    engine.put(token, key, large, 1, 5);
    const record = engine.get(token, key);
    expect(record).toMatchObject({ version: 1, expiresAtMs: 5 });
    expect(record?.value.equals(large)).toBe(true);
    expect(record?.value.buffer).toBe(large.buffer);
    expect(engine.memoryBytes()).toBeGreaterThan(large.length);
    engine.put(token, key, value, 2, 0);
    expect(engine.get(token, key)).toEqual({ value, version: 2, expiresAtMs: 0 });
    expect(engine.memoryBytes()).toBeLessThan(large.length);
  });

  test('is copied out of a buffer that holds much else', () => {
    const engine = new MemoryEngine();
    const part = large.subarray(10, 1_500_000);
    engine.put(token, key, part, 1, 0);
    const record = engine.get(token, key);
    expect(record?.value.equals(part)).toBe(true);
    expect(record?.value.buffer).not.toBe(large.buffer);
  });
});

describe('the index of the memory engine', () => {
  test('keys of one token, and tokens at the edges of segments, stay ordered and found', () => {
    const engine = new MemoryEngine();
    const tokens = [
      0,
      4,
      slotToFirstKeyHash(128) - 4,
      slotToFirstKeyHash(128),
      KEY_HASH_END - 4,
      KEY_HASH_END - 8,
    ];
    const expected: string[] = [];
    for (const token of tokens) {
      for (let i = 0; i < 1500; i++) {
        const key = Buffer.from(`k${(i * 7919) % 1500}`);
        engine.put(token, key, value, i, 0);
      }
    }
    for (const token of [...tokens].sort((a, b) => a - b)) {
      const names = Array.from({ length: 1500 }, (_, i) => `k${i}`);
      expected.push(...names.sort((a, b) => (a < b ? -1 : 1)).map((name) => `${token} ${name}`));
    }
    const seen: string[] = [];
    engine.scan(0, KEY_HASH_END, (token, key) => {
      seen.push(`${token} ${key.toString()}`);
      return true;
    });
    expect(seen).toEqual(expected);
    for (const token of tokens) {
      for (let i = 0; i < 1500; i += 2) expect(engine.remove(token, Buffer.from(`k${i}`))).toBe(true);
      for (let i = 0; i < 1500; i++)
        if ((engine.get(token, Buffer.from(`k${i}`)) !== undefined) !== (i % 2 === 1))
          throw new Error(`k${i} differs`);
    }
  });

  test('agrees with a map over a long random history in crowded and sparse slots', () => {
    const random = new SeededRandom('history');
    const engine = new MemoryEngine();
    const model = new Map<string, number>();
    for (let i = 1; i <= 300_000; i++) {
      const crowded = random.integer(2) === 0;
      const name = `${crowded ? '{x}' : ''}${random.integer(15_000)}`;
      const key = Buffer.from(name);
      const growing = Math.floor(i / 100_000) % 2 === 0;
      if (random.integer(10) < (growing ? 7 : 3)) {
        engine.put(computeKeyHash(key), key, value.subarray(0, random.integer(64)), i, 0);
        model.set(name, i);
      } else {
        if (engine.remove(computeKeyHash(key), key) !== model.delete(name))
          throw new Error(`removal of ${name} differs`);
      }
    }
    expect(engine.keyCount()).toBe(model.size);
    for (const [name, version] of model) {
      const key = Buffer.from(name);
      if (engine.get(computeKeyHash(key), key)?.version !== version) throw new Error(`${name} differs`);
    }
    let last = -1;
    let count = 0;
    engine.scan(0, KEY_HASH_END, (token) => {
      if (token < last) throw new Error(`token ${token} comes after ${last}`);
      last = token;
      count++;
      return true;
    });
    expect(count).toBe(model.size);
  });
});
