import { describe, expect, test } from 'vitest';
import { DamageTracker } from '../../src/engine/repair/damage.js';

function restored(bytes: Buffer): DamageTracker {
  const damage = new DamageTracker();
  damage.restore(bytes);
  return damage;
}

describe('what is known of damage', () => {
  test('is restored from its encoded note', () => {
    const damage = new DamageTracker();
    damage.addRange(0, 2 ** 40);
    damage.add(2 ** 41, Buffer.from('key'), 7);
    expect([...restored(damage.encode()).listParts(0, 2 ** 48)]).toEqual([...damage.listParts(0, 2 ** 48)]);
  });

  test('does not count doubts in its note, so that earlier versions skip them', () => {
    const damage = new DamageTracker();
    damage.addRange(5, 9);
    const without = damage.encode();
    damage.addDoubt({ fromKeyHash: 0, toKeyHash: 20 });
    expect(damage.encode().subarray(0, without.length)).toEqual(without);
    expect(restored(damage.encode()).hasDoubt(0)).toBe(true);
  });

  test('follows many writes into a lost range, which add no work for repairs', () => {
    const damage = new DamageTracker();
    const key = Buffer.from('key');
    damage.addRange(0, 2 ** 48, true);
    const count = 50_000;
    const written = Array.from({ length: count }, (_, n) => ((n * 7919) % count) * 2 ** 31 + 1);
    for (const keyHash of written) {
      damage.heal(keyHash, key);
      damage.requireIntact(0, 2 ** 48);
    }
    const copy = restored(damage.encode());
    expect(copy.size).toBe(count + 1);
    expect(written.filter((at) => copy.find(at, key) !== undefined || !copy.find(at + 1, key))).toEqual([]);
    expect([...copy.listForRepair()]).toHaveLength(64);
    expect([...copy.listForRepair((slot) => slot === 9000)]).toHaveLength(1);
    copy.clearRange(1, 2 ** 48 - 1);
    expect(copy.size).toBe(2);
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
