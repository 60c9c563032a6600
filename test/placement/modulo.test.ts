import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { computeShard, listShardMoves, modulo } from '../../src/placement/modulo.js';
import { describeMoves } from '../../src/placement/moves.js';
import { nodesOf, runCount, slotCounts } from './support.js';

test('each group owns one range, all of the same length', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 100 }), (count) => {
      const placed = modulo(nodesOf(count), 3);
      const counts = [...slotCounts(placed).values()];
      expect(runCount(placed)).toBe(count);
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
    }),
    { seed: 1, numRuns: 25 },
  );
});

test('the documented examples: groups of the slots at the beginning of each quarter', () => {
  const starts = [0, 4096, 8192, 12288];
  expect(starts.map((slot) => computeShard(slot, 2))).toEqual([0, 0, 1, 1]);
  expect(starts.map((slot) => computeShard(slot, 3))).toEqual([0, 0, 1, 2]);
  expect(starts.map((slot) => computeShard(slot, 4))).toEqual([0, 2, 1, 3]);
});

test('among a power of two groups it is the remainder of the slot with its bits in reverse order', () => {
  const reversed = (slot: number): number =>
    Number.parseInt([...slot.toString(2).padStart(14, '0')].reverse().join(''), 2);
  for (const count of [1, 2, 4, 8, 64])
    for (let slot = 0; slot < SLOT_COUNT; slot += 37)
      expect(computeShard(slot, count)).toBe(reversed(slot) % count);
});

test('twice as many groups: a slot stays, or goes to the group whose number is higher by the old count', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 0, max: SLOT_COUNT - 1 }),
      fc.integer({ min: 1, max: 512 }),
      (slot, count) => {
        expect(computeShard(slot, 2 * count) % count).toBe(computeShard(slot, count));
      },
    ),
    { seed: 2, numRuns: 500 },
  );
});

test.each([1, 2, 4, 8, 5])('doubling %d nodes moves half of the slots, each to one certain node', (count) => {
  const moves = describeMoves(
    modulo(nodesOf(count), 3),
    modulo(nodesOf(2 * count), 3, modulo(nodesOf(count), 3)),
  );
  expect(Math.abs(moves.movedSlotCount - SLOT_COUNT / 2)).toBeLessThanOrEqual(count === 5 ? count : 0);
  expect(moves.slots.map(({ from, to }) => [from, to])).toEqual(
    Array.from({ length: count }, (_, place) => [place + 1, place + 1 + count]),
  );
});

test('different weights are refused: all nodes have the same share', () => {
  const nodes = nodesOf(3).map((node, place) => ({ ...node, weight: place === 2 ? 2 : 1 }));
  expect(() => modulo(nodes, 3)).toThrow(
    expect.objectContaining({
      code: 'PLACEMENT_INVALID',
      message: expect.stringContaining("nodes 'n01' and 'n03' have different weights"),
    }),
  );
});

test('the moves of a slot lead from the first group to its current one', () => {
  for (const count of [1, 3, 4, 48])
    for (let slot = 0; slot < SLOT_COUNT; slot += 37) {
      const moves = listShardMoves(slot, [count]).reverse();
      const path = moves.flatMap(({ from, to }) => [from, to]);
      const ends = [moves[0]?.from ?? computeShard(slot, count), ...path, computeShard(slot, count)];
      for (let step = 0; step < ends.length; step += 2) expect(ends[step]).toBe(ends[step + 1]);
      for (const { movement: after, from, to } of moves)
        expect([from, to]).toEqual([computeShard(slot, after / 2), computeShard(slot, after)]);
    }
});
