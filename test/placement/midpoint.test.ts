import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { ownedRanges } from '../../src/cluster/map-codec.js';
import { midpoint } from '../../src/placement/midpoint.js';
import { describeMoves } from '../../src/placement/moves.js';
import { anyHistory, follow, nodesOf, runCount, slotCounts } from './support.js';

describe('midpoint placement', () => {
  test('begins with an equal run for each node', () => {
    expect(ownedRanges(midpoint(nodesOf(4), 3).slotOwners)).toEqual([
      { first: 0, last: 4095, group: 1 },
      { first: 4096, last: 8191, group: 2 },
      { first: 8192, last: 12287, group: 3 },
      { first: 12288, last: 16383, group: 4 },
    ]);
  });

  test('puts a new node into the middle of the widest range, the first of equals', () => {
    const [two, three, four, five] = follow(midpoint, [nodesOf(2), nodesOf(3), nodesOf(4), nodesOf(5)]);
    expect(describeMoves(two!, three!).slots).toMatchObject([
      { from: 1, to: 3, ranges: [{ first: 4096, last: 8191 }] },
    ]);
    expect(describeMoves(three!, four!).slots).toMatchObject([
      { from: 2, to: 4, ranges: [{ first: 12288, last: 16383 }] },
    ]);
    expect(describeMoves(four!, five!).slots).toMatchObject([
      { from: 1, to: 5, ranges: [{ first: 2048, last: 4095 }] },
    ]);
  });

  test('has a new node exchange slots with one other, and members change only in the groups before it', () => {
    const all = Array.from({ length: 20 }, (_, more) => nodesOf(5 + more));
    const placed = follow(midpoint, all);
    for (const [time, next] of placed.slice(1).entries()) {
      const { slots, members } = describeMoves(placed[time]!, next);
      expect(slots).toHaveLength(1);
      expect(members.map(({ joining }) => joining.length).sort()).toEqual([1, 1, 3]);
    }
  });

  test('gives the range of a node that leaves to the one before it, round the end of the ring too', () => {
    const three = midpoint(nodesOf(3), 3);
    const without = (id: string) =>
      midpoint(
        nodesOf(3).filter((node) => node.id !== id),
        3,
        three,
      );
    expect(describeMoves(three, without('n02')).slots).toMatchObject([{ from: 2, to: 1 }]);
    expect(describeMoves(three, without('n01')).slots).toMatchObject([{ from: 1, to: 3 }]);
  });

  test('divides by weight', () => {
    const [first, second] = nodesOf(2);
    const grown = midpoint([first!, { ...second!, weight: 3 }], 1, midpoint([first!], 1));
    expect([...slotCounts(grown).values()]).toEqual([SLOT_COUNT / 4, (SLOT_COUNT * 3) / 4]);
  });

  test('has one range for each node at all times', async () => {
    await fc.assert(
      fc.property(anyHistory([1, 2, 10]), (history) => {
        for (const placed of follow(midpoint, history)) {
          // One of them may go on from the last slot to the first.
          expect(runCount(placed) - placed.groups.length).toBeLessThanOrEqual(1);
          expect(Math.min(...slotCounts(placed).values())).toBeGreaterThan(0);
        }
      }),
      { seed: 1, numRuns: 20 },
    );
  });
});
