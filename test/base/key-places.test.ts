import { expect, test } from 'vitest';
import { getKeyMapping, SPREAD } from '../../src/base/key-mapping.js';
import { computeKeyHash, computeSlot, KEY_HASHES_PER_SLOT } from '../../src/base/slots.js';

const KEYS = ['', 'a', '{tag}b', 'a longer key'].map((text) => Buffer.from(text));

test('the keys of a bucket without a slot are where Redis Cluster puts them', () => {
  expect(getKeyMapping({})).toBe(SPREAD);
  for (const key of KEYS) {
    expect(SPREAD.computeSlot(key)).toBe(computeSlot(key));
    expect(SPREAD.computeKeyHash(key)).toBe(computeKeyHash(key));
  }
});

test('the keys of a bucket with a slot are all there, each at its usual place within the slot', () => {
  const places = getKeyMapping({ slot: 5 });
  expect([SPREAD.areTogether, places.areTogether]).toEqual([false, true]);
  for (const key of KEYS) {
    expect(places.computeSlot(key)).toBe(5);
    expect(places.computeKeyHash(key)).toBe(
      5 * KEY_HASHES_PER_SLOT + (computeKeyHash(key) % KEY_HASHES_PER_SLOT),
    );
  }
});
