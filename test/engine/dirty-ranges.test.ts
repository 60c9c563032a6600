import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { DirtyRanges } from '../../src/engine/ledger/dirty-ranges.js';

const tokens = fc.oneof(
  fc.integer({ min: 0, max: KEY_HASH_END / 4 - 1 }).map((part) => part * 4),
  fc.constantFrom(0, 4, KEY_HASH_END - 4, KEY_HASH_END / 2 - 4, KEY_HASH_END / 2),
  // Adjacent key hashes, so that ranges merge.
  fc.integer({ min: 0, max: 200 }).map((part) => part * (KEY_HASH_END / 2 ** 17)),
);

describe('dirty ranges', () => {
  test('the parts hold every marked token, in order, without overlap, and hardly anything else', async () => {
    await fc.assert(
      fc.property(fc.array(tokens, { maxLength: 60 }), (marked) => {
        const dirty = new DirtyRanges(0);
        for (const token of marked) dirty.mark(token);
        const parts = [...dirty.parts()];
        let end = -1;
        for (const part of parts) {
          expect(part.fromKeyHash).toBeGreaterThan(end);
          expect(part.toKeyHash).toBeGreaterThan(part.fromKeyHash);
          end = part.toKeyHash;
        }
        for (const token of marked)
          expect(parts.some(({ fromKeyHash, toKeyHash }) => token >= fromKeyHash && token < toKeyHash)).toBe(
            true,
          );
        const size = parts.reduce((sum, { fromKeyHash, toKeyHash }) => sum + toKeyHash - fromKeyHash, 0);
        expect(size).toBeLessThanOrEqual(new Set(marked).size * (KEY_HASH_END / 2 ** 17));
        expect(dirty.isEmpty).toBe(marked.length === 0);
      }),
      { seed: 5, numRuns: 300 },
    );
  });

  test('there are four ranges for each key, within bounds', () => {
    expect(new DirtyRanges(0).memoryBytes).toBe(2 ** 17 / 8);
    expect(new DirtyRanges(1_000_000).memoryBytes).toBe(2 ** 22 / 8);
    expect(new DirtyRanges(1_000_000_000).memoryBytes).toBe(2 ** 26 / 8);
  });

  test('ranges of any number hold the last token', () => {
    for (const keys of [0, 1_000_000, 100_000_000]) {
      const dirty = new DirtyRanges(keys);
      dirty.mark(KEY_HASH_END - 4);
      const parts = [...dirty.parts()];
      expect(parts.length).toBe(1);
      expect(parts[0]!.toKeyHash).toBe(KEY_HASH_END);
    }
  });
});
