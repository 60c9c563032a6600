import { expect, test } from 'vitest';
import { TimeBudget } from '../../src/base/time-budget.js';

test('endless work runs in short steps, and gets its share of the time', () => {
  let [nowMs, workedMs, longestMs] = [0, 0, 0];
  const budget = new TimeBudget({ monotonicMs: () => nowMs }, 0.25);
  for (; nowMs < 10_000; nowMs++) {
    const beganMs = nowMs;
    budget.run(() => {
      while (budget.hasTime()) nowMs++;
    });
    workedMs += nowMs - beganMs;
    longestMs = Math.max(longestMs, nowMs - beganMs);
  }
  expect(longestMs).toBe(5);
  expect(workedMs / nowMs).toBeCloseTo(0.25);
});

test('a pause of the process during a step does not suspend the work', () => {
  let nowMs = 0;
  const budget = new TimeBudget({ monotonicMs: () => nowMs }, 0.25);
  budget.run(() => {
    nowMs += 60_000;
  });
  expect(budget.hasTime()).toBe(true);
});
