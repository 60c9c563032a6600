import { describe, expect, test } from 'vitest';
import { DamageTracker } from '../../src/engine/repair/damage.js';

function restored(bytes: Buffer): DamageTracker {
  const damage = new DamageTracker();
  damage.restore(bytes);
  return damage;
}

describe('what is known of damage', () => {
  test('comes back from its note', () => {
    const damage = new DamageTracker();
    damage.addRange(0, 2 ** 40);
    damage.add(2 ** 41, Buffer.from('key'), 7);
    expect([...restored(damage.encode()).listParts(0, 2 ** 48)]).toEqual([...damage.listParts(0, 2 ** 48)]);
  });

  test('has no range without a key', () => {
    const damage = new DamageTracker();
    damage.addRange(0, 0);
    damage.addRange(5, 5);
    expect(damage.size).toBe(0);
  });

  test('is read from a note that counts a range which it does not have', () => {
    const damage = new DamageTracker();
    damage.addRange(0, 9);
    const bytes = damage.encode();
    bytes[1] = 2;
    expect(restored(bytes).size).toBe(1);
  });
});
