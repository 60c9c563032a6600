import { describe, expect, test } from 'vitest';
import { ChurningRing, type ChurnOptions, KeysLost } from '../../../sim/chord/keys.js';
import { KEY_MUTATIONS } from '../../../sim/mutations/chord.js';

const CHURN: Omit<ChurnOptions, 'seed'> = {
  nodes: 12,
  virtualNodes: 4,
  keys: 200,
  changeEveryMs: 4000,
  durationMs: 60_000,
  repairedWithinMs: 60_000,
};

describe('a ring whose nodes join, leave and die', () => {
  test('loses no key whose replicas did not all die at once', () => {
    const report = new ChurningRing({ ...CHURN, seed: '4' }).run();
    expect(report).toMatchObject({ lostWithAll: 0 });
    expect(Math.min(report.joined, report.left, report.died)).toBeGreaterThan(0);
  });

  test.each(KEY_MUTATIONS)('is seen to lose keys when $name', (mutation) => {
    const undo = mutation.apply();
    try {
      expect(() => new ChurningRing({ ...CHURN, seed: '4' }).run()).toThrow(KeysLost);
    } finally {
      undo();
    }
  });
});
