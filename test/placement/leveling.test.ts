import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { levelGroups } from '../../src/placement/leveling.js';
import { findRuns } from '../../src/placement/runs.js';

const TOLERANCE = 0.2;

/** Groups 1, 2, ... own equal runs of slots. */
function equalRuns(count: number): Uint16Array {
  return Uint16Array.from({ length: SLOT_COUNT }, (_, slot) => 1 + Math.floor((slot * count) / SLOT_COUNT));
}

const groupsOf = (count: number, weights: readonly number[] = []) =>
  Array.from({ length: count }, (_, place) => ({ id: place + 1, weight: weights[place] ?? 1 }));

function amountsOf(slots: Readonly<Record<number, number>>): Float64Array {
  const amounts = new Float64Array(SLOT_COUNT);
  for (const [slot, amount] of Object.entries(slots)) amounts[Number(slot)] = amount;
  return amounts;
}

function sums(owners: Uint16Array, amounts: Float64Array, count: number): number[] {
  const sums = new Array<number>(count).fill(0);
  for (const [slot, owner] of owners.entries()) sums[owner - 1]! += amounts[slot]!;
  return sums;
}

const moved = (before: Uint16Array, after: Uint16Array): number[] =>
  [...before.keys()].filter((slot) => before[slot] !== after[slot]);

function plan(
  owners: Uint16Array,
  amounts: Float64Array,
  count: number,
  more: { weights?: readonly number[]; leastExcess?: number } = {},
) {
  const { weights, leastExcess = 0 } = more;
  return levelGroups({
    owners,
    groups: groupsOf(count, weights),
    amounts,
    tolerance: TOLERANCE,
    leastExcess,
  });
}

describe('leveling', () => {
  test('moves one of two hot slots of a group, and nothing else', () => {
    const owners = equalRuns(3);
    const amounts = amountsOf({ 10: 100, 20: 100, 6000: 10, 7000: 90, 12000: 10 });
    const { owners: after, hotSlots } = plan(owners, amounts, 3);
    expect([moved(owners, after), after[10], hotSlots]).toEqual([[10], 3, []]);
  });

  test('leaves a slot where it is that alone has more than a fair share, names it, and moves others away from it', () => {
    const owners = equalRuns(3);
    const { owners: after, hotSlots } = plan(
      owners,
      amountsOf({ 10: 1000, 20: 300, 30: 300, 6000: 100, 12000: 100 }),
      3,
    );
    expect([moved(owners, after), hotSlots]).toEqual([[20, 30], [10]]);
  });

  test('moves single slots that are used alike, though they are never measured quite alike', () => {
    const owners = equalRuns(3);
    const amounts = amountsOf({ 10: 100, 800: 100, 1500: 101, 2300: 100, 3900: 100, 4700: 100 });
    expect(moved(owners, plan(owners, amounts, 3).owners)).toHaveLength(4);
  });

  test('moves runs where all slots have about the same, so that the table of slots stays short', () => {
    const owners = equalRuns(4).map((owner) => (owner === 4 ? 1 : owner));
    const { owners: after } = plan(owners, new Float64Array(SLOT_COUNT).fill(1), 4);
    const counts = sums(after, new Float64Array(SLOT_COUNT).fill(1), 4);
    expect(Math.max(...counts)).toBeLessThan((SLOT_COUNT / 4) * (1 + TOLERANCE / 2));
    expect(findRuns(after).length).toBeLessThanOrEqual(6);
    expect(moved(owners, after).length).toBeLessThanOrEqual(SLOT_COUNT / 4);
  });

  test('moves nothing while the excess is below leastExcess', () => {
    const owners = equalRuns(3);
    const amounts = amountsOf({ 10: 3, 20: 3, 30: 3 });
    expect(plan(owners, amounts, 3, { leastExcess: 7 }).owners).toBe(owners);
    expect(moved(owners, plan(owners, amounts, 3, { leastExcess: 6 }).owners)).toHaveLength(2);
    expect(plan(owners, amountsOf({ 10: 3 }), 3, { leastExcess: 7 }).hotSlots).toEqual([]);
  });

  test('moves nothing where nothing was measured, and where there is one group', () => {
    const owners = equalRuns(3);
    expect(plan(owners, new Float64Array(SLOT_COUNT), 3).owners).toBe(owners);
    const alone = equalRuns(1);
    expect(plan(alone, amountsOf({ 1: 5 }), 1).owners).toBe(alone);
  });
});

/** A realistic skewed load: a slot's share falls with its rank. */
const anyLoad = fc.record({
  seed: fc.integer({ min: 1, max: 1_000_000 }),
  count: fc.integer({ min: 2, max: 12 }),
  /** With 0, all used slots have the same load. */
  skew: fc.constantFrom(0, 0.4, 0.7, 0.9),
  used: fc.constantFrom(200, 2000, SLOT_COUNT),
});

function drawn({ seed, skew, used }: { seed: number; skew: number; used: number }): Float64Array {
  const random = new SeededRandom(String(seed));
  const amounts = new Float64Array(SLOT_COUNT);
  // The used slots are sometimes close together, so that some groups have much more load.
  const within = SLOT_COUNT / (1 + Math.floor(random.float() * 4));
  for (let rank = 1; rank <= used; rank++) amounts[Math.floor(random.float() * within)]! += 1 / rank ** skew;
  return amounts;
}

const PARAMETERS = { seed: 7, numRuns: 20 };

describe('whatever the load', () => {
  test('the busiest group ends within the tolerance, except for indivisible slots', async () => {
    await fc.assert(
      fc.property(anyLoad, (load) => {
        const amounts = drawn(load);
        const owners = equalRuns(load.count);
        const { owners: after, hotSlots } = plan(owners, amounts, load.count);
        const share = amounts.reduce((sum, amount) => sum + amount, 0) / load.count;
        const largest = Math.max(...amounts);
        // A hot slot makes its group busy, whatever else it has; others come as close as single slots allow.
        const bound = hotSlots.length > 0 ? largest + share * TOLERANCE : share * (1 + TOLERANCE);
        expect(Math.max(...sums(after, amounts, load.count))).toBeLessThanOrEqual(bound + largest);
      }),
      PARAMETERS,
    );
  });

  test('the same measurements give the same plan, and after it nothing more moves', async () => {
    await fc.assert(
      fc.property(anyLoad, (load) => {
        const amounts = drawn(load);
        const first = plan(equalRuns(load.count), amounts, load.count);
        const again = plan(equalRuns(load.count), amounts, load.count);
        // `expect` takes a tenth of a second for such lists.
        expect(moved(first.owners, again.owners)).toEqual([]);
        expect(plan(first.owners, amounts, load.count).owners).toBe(first.owners);
      }),
      PARAMETERS,
    );
  });

  test('a plan moves at most the excess load and one more slot', async () => {
    await fc.assert(
      fc.property(anyLoad, (load) => {
        const amounts = drawn(load);
        const owners = equalRuns(load.count);
        const share = amounts.reduce((sum, amount) => sum + amount, 0) / load.count;
        const excess = sums(owners, amounts, load.count).reduce(
          (sum, each) => sum + Math.max(0, each - share),
          0,
        );
        const { owners: after } = plan(owners, amounts, load.count);
        const amountMoved = moved(owners, after).reduce((sum, slot) => sum + amounts[slot]!, 0);
        expect(amountMoved).toBeLessThanOrEqual(excess + Math.max(...amounts) + 1e-6);
      }),
      PARAMETERS,
    );
  });

  test('measurements that vary by a tenth move nothing after a plan', async () => {
    await fc.assert(
      fc.property(anyLoad, (load) => {
        const amounts = drawn(load);
        const { owners, hotSlots } = plan(equalRuns(load.count), amounts, load.count);
        fc.pre(hotSlots.length === 0);
        const share = amounts.reduce((sum, amount) => sum + amount, 0) / load.count;
        // Where single slots are large the plan itself stops further from the shares.
        fc.pre(Math.max(...sums(owners, amounts, load.count)) <= share * (1 + TOLERANCE / 4));
        const random = new SeededRandom(`noise ${load.seed}`);
        const noisy = amounts.map((amount) => amount * (0.9 + random.float() * 0.2));
        expect(plan(owners, noisy, load.count).owners).toBe(owners);
      }),
      PARAMETERS,
    );
  });
});
