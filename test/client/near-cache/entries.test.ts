import { expect, test } from 'vitest';
import { NearEntries, type NearEntry } from '../../../src/client/near-cache/entries.js';

function entry(name: string, sizeBytes = 700): NearEntry {
  const value = Buffer.alloc(sizeBytes);
  return {
    name,
    value,
    version: 1,
    expiresAt: undefined,
    expiresAtMs: Number.POSITIVE_INFINITY,
    isUsed: false,
  };
}

test('a full near cache evicts the entries that were not read', () => {
  const entries = new NearEntries(10_100);
  for (let n = 0; n < 10; n++) entries.set(entry(String(n)));
  const kept = (): string[] =>
    Array.from({ length: 20 }, (_, n) => String(n)).filter((name) => entries.get(name));
  expect(kept()).toHaveLength(10);
  for (const used of ['0', '3']) entries.get(used)!.isUsed = true;
  for (let n = 10; n < 18; n++) entries.set(entry(String(n)));
  expect(kept()).toEqual(['0', '3', '10', '11', '12', '13', '14', '15', '16', '17']);
  expect(entries.sizeBytes).toBeLessThanOrEqual(10_100);
});

test('an entry larger than the whole cache is not stored, and evicts nothing', () => {
  const entries = new NearEntries(10_000);
  entries.set(entry('small'));
  entries.set(entry('large', 10_000));
  expect([entries.get('small') === undefined, entries.get('large')]).toEqual([false, undefined]);
  entries.delete('small');
  expect(entries.sizeBytes).toBe(0);
});
