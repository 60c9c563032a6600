/** The order of elements when many are added in a batch. */
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { ElementOrder } from '../../src/engine/key-order/element-order.js';
import { KeyBatch } from '../../src/engine/key-order/key-batch.js';
import { PageCache } from '../../src/engine/key-order/page-cache.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';

const TOKEN = 4;

function createOrder(cache?: PageCache) {
  const [engine, pages] = [new MemoryEngine(), new MemoryEngine()];
  const order = new ElementOrder(engine, pages, cache);
  return { order, pages, engine };
}

function listKeys(order: ElementOrder): string[] {
  const keys: string[] = [];
  order.walk({ from: Buffer.alloc(0), to: undefined }, false, (key) => keys.push(key.toString('latin1')) > 0);
  return keys;
}

test('batches keep the order and the ranks, wherever their keys fall', () => {
  const { order } = createOrder();
  const expected = new Set<string>();
  // The order checks itself against its engine once, at its first use.
  expect(listKeys(order)).toEqual([]);
  let state = 1;
  const random = (bound: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return state % bound;
  };
  for (const prefix of ['m', 'a', '\xff', 'm', 'm5', 'm'.repeat(1500), '', 'm\x00', 'm']) {
    order.batch(() => {
      for (let left = prefix.length > 2 ? 20 : 700; left > 0; left--) {
        const text = `${prefix}${random(5000)}`;
        const isRemoved = random(300) === 0;
        order.add(Buffer.from(text, 'latin1'));
        expected.add(text);
        if (!isRemoved) continue;
        order.remove(Buffer.from(text, 'latin1'));
        expected.delete(text);
      }
    });
    const sorted = [...expected].sort();
    expect(listKeys(order).join()).toBe(sorted.join());
    for (let rank = 0; rank < sorted.length; rank += 37) {
      expect(order.findRank(Buffer.from(sorted[rank]!, 'latin1'))).toBe(rank);
      expect(order.keyAt(rank)?.toString('latin1')).toBe(sorted[rank]);
    }
  }
});

test('a batch shows its keys to reads, and keeps them when its work fails', () => {
  const { order, engine } = createOrder();
  engine.keyOrder = order;
  const put = (key: string) => engine.put(TOKEN, Buffer.from(key), Buffer.alloc(0), 1, 0);
  const work = (): never => {
    put('b');
    expect(listKeys(order)).toEqual(['b']);
    put('a');
    throw new Error('stopped');
  };
  expect(() => order.batch(work)).toThrow('stopped');
  expect(listKeys(order)).toEqual(['a', 'b']);
});

test('a batch writes far fewer pages than keys, also when few pages are cached', () => {
  const { order, pages } = createOrder(new PageCache(16_000));
  const writes = vi.spyOn(pages, 'put');
  order.batch(() => {
    for (let number = 0; number < 5000; number++) order.add(Buffer.from(`key ${(number * 7919) % 5000}`));
  });
  expect(writes.mock.calls.length).toBeLessThan(500);
});

test('the keys of a batch are sorted by their bytes, also if some repeat or begin with others', async () => {
  const key = fc.array(fc.constantFrom('\x00', 'a', '\xff', 'long'.repeat(100)), { maxLength: 5 });
  const batch = new KeyBatch();
  await fc.assert(
    fc.property(fc.array(key, { maxLength: 300, size: 'max' }), (keys) => {
      const texts = keys.map((parts) => parts.join(''));
      batch.clear();
      for (const text of texts) batch.add(Buffer.from(text, 'latin1'));
      batch.sort();
      expect(texts.map((_, rank) => batch.keyAt(rank).toString('latin1'))).toEqual(texts.sort());
    }),
  );
});
