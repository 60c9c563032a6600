import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RangePage } from '../../src/commands/internal/range-page.js';

const ENTRIES = fc.uniqueArray(
  fc.record({
    key: fc.uint8Array({ maxLength: 2 }).map((bytes) => Buffer.from(bytes)),
    sizeBytes: fc.integer({ min: 1, max: 50 }),
  }),
  { maxLength: 60, selector: ({ key }) => key.toString('hex') },
);

test('a page keeps the first entries of those that come in any order', async () => {
  await fc.assert(
    fc.property(
      ENTRIES,
      fc.boolean(),
      fc.integer({ min: 1, max: 30 }),
      fc.integer({ min: 1, max: 600 }),
      (entries, isReverse, maxEntries, maxBytes) => {
        const page = new RangePage({ isReverse, maxEntries, maxBytes });
        for (const entry of entries) page.add(entry);
        const sorted = entries.toSorted((one, other) => one.key.compare(other.key) * (isReverse ? -1 : 1));
        const found = page.entries();
        expect(found).toEqual(sorted.slice(0, found.length));
        expect(page.next).toEqual(sorted[found.length]?.key);

        const sizeBytes = found.reduce((sum, entry) => sum + entry.sizeBytes, 0);
        expect(found.length).toBeLessThanOrEqual(maxEntries);
        if (found.length > 1) expect(sizeBytes).toBeLessThanOrEqual(maxBytes);
        if (entries.length > 0) expect(found.length).toBeGreaterThan(0);
      },
    ),
    { seed: 5, numRuns: 300 },
  );
});

test('a page that ends before a key keeps nothing from there on', () => {
  const page = new RangePage({ isReverse: false, maxEntries: 10, maxBytes: 1000 });
  const entryOf = (name: string) => ({ key: Buffer.from(name), sizeBytes: 1 });
  for (const name of ['d', 'a', 'c']) page.add(entryOf(name));
  page.endBefore(Buffer.from('c'));
  page.endBefore(Buffer.from('x'));
  for (const name of ['b', 'c', 'e']) page.add(entryOf(name));
  expect(page.entries().map(({ key }) => key.toString())).toEqual(['a', 'b']);
  expect(page.next?.toString()).toBe('c');
});
