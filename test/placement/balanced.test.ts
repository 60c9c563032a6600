import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { ownedRanges } from '../../src/cluster/map-codec.js';
import { balanced } from '../../src/placement/balanced.js';
import { modulo } from '../../src/placement/modulo.js';
import { describeMoves } from '../../src/placement/moves.js';
import type { Placed, PlacedNode } from '../../src/placement/placement.js';
import { ring } from '../../src/placement/ring.js';
import { anyHistory, follow, movedSlots, nodesOf, runCount, slotCounts } from './support.js';

const WEIGHTS = [0.1, 0.5, 1, 1.5, 2, 7, 100];

describe('groups of a first map', () => {
  test('prefer each node once and its successors behind it, where all zones are alike', () => {
    expect(balanced(nodesOf(4), 3).groups).toEqual([
      { id: 1, members: ['n01', 'n02', 'n03'] },
      { id: 2, members: ['n02', 'n03', 'n04'] },
      { id: 3, members: ['n03', 'n04', 'n01'] },
      { id: 4, members: ['n04', 'n01', 'n02'] },
    ]);
  });

  test('pass over a successor of the same zone for one of another, and use all nodes alike', () => {
    const groups = balanced(nodesOf(['a', 'a', 'b', 'b']), 2).groups;
    expect(groups.map(({ members }) => members)).toEqual([
      ['n01', 'n04'],
      ['n02', 'n03'],
      ['n03', 'n02'],
      ['n04', 'n01'],
    ]);
  });
});

describe('slots of a first map', () => {
  test('are one run for each group, in order', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 12 }), (count) => {
        const placed = balanced(nodesOf(count), 3);
        expect(ownedRanges(placed.slotOwners).map(({ group }) => group)).toEqual(
          placed.groups.map(({ id }) => id),
        );
      }),
      { seed: 3, numRuns: 12 },
    );
  });

  test('differ by no more than one slot from the share that the weight asks for', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.float({ min: 0.25, max: 8, noNaN: true }), { minLength: 1, maxLength: 10 }),
        (weights) => {
          const nodes = nodesOf(weights.length).map((node, place) => ({ ...node, weight: weights[place]! }));
          const counts = slotCounts(balanced(nodes, 3));
          const total = weights.reduce((sum, weight) => sum + weight, 0);
          for (const [position, weight] of weights.entries()) {
            const share = (SLOT_COUNT * weight) / total;
            expect(Math.abs((counts.get(position + 1) ?? 0) - share)).toBeLessThanOrEqual(1);
          }
        },
      ),
      { seed: 4 },
    );
  });
});

/** The fewest slots that must move until equal nodes differ by at most 1 %, or one slot: every band of counts is tried. */
function fewestMoves(before: Placed, nodes: readonly PlacedNode[]): number {
  const counts = slotCounts(before);
  const staying = nodes.map(
    ({ id }) => counts.get(before.groups.find(({ members }) => members[0] === id)?.id ?? 0) ?? 0,
  );
  const vacant = SLOT_COUNT - staying.reduce((sum, count) => sum + count, 0);
  let fewest = SLOT_COUNT;
  for (let low = 0; low * nodes.length <= SLOT_COUNT; low++) {
    const high = Math.max(low + 1, Math.floor(low * 1.01));
    if (high * nodes.length < SLOT_COUNT) continue;
    const given = staying.reduce((sum, count) => sum + Math.max(0, count - high), vacant);
    const taken = staying.reduce((sum, count) => sum + Math.max(0, low - count), 0);
    fewest = Math.min(fewest, Math.max(given, taken));
  }
  return fewest;
}

describe('when nodes come and go', () => {
  test('slots for each unit of weight differ by at most 1 %, or each node is within one slot of its share', async () => {
    await fc.assert(
      fc.property(anyHistory(WEIGHTS), (history) => {
        for (const [time, placed] of follow(balanced, history).entries()) {
          const nodes = new Map(history[time]!.map((node) => [node.id, node]));
          const total = history[time]!.reduce((sum, { weight }) => sum + weight, 0);
          const counts = slotCounts(placed);
          const shares = placed.groups.map(({ id, members }) => {
            const { weight } = nodes.get(members[0]!)!;
            return { count: counts.get(id)!, weight, share: (SLOT_COUNT * weight) / total };
          });
          const each = shares.map(({ count, weight }) => count / weight);
          if (Math.max(...each) <= Math.min(...each) * 1.01) continue;
          for (const { count, share } of shares) expect(Math.abs(count - share)).toBeLessThanOrEqual(1);
        }
      }),
      { seed: 5, numRuns: 30 },
    );
  });

  test('nothing moves when nothing has changed, whatever the weights', async () => {
    await fc.assert(
      fc.property(anyHistory(WEIGHTS), ([nodes]) => {
        const first = balanced(nodes!, 3);
        expect(movedSlots(first, balanced(nodes!, 3, first))).toEqual([]);
      }),
      { seed: 9, numRuns: 30 },
    );
  });

  test('no plan moves fewer slots, whatever the placement was before', async () => {
    const anyBefore = fc.constantFrom(balanced, ring, modulo);
    await fc.assert(
      fc.property(anyBefore, anyHistory(), (first, [start, ...rest]) => {
        let previous = first(start!, 3);
        for (const nodes of rest) {
          const placed = balanced(nodes, 3, previous);
          expect(movedSlots(previous, placed)).toHaveLength(fewestMoves(previous, nodes));
          previous = placed;
        }
      }),
      { seed: 6, numRuns: 20 },
    );
  });

  test('no node both gives slots and takes some', async () => {
    await fc.assert(
      fc.property(anyHistory(WEIGHTS), (history) => {
        const all = follow(balanced, history);
        for (const [time, placed] of all.slice(1).entries()) {
          const { slots } = describeMoves(all[time]!, placed);
          const sources = new Set(slots.map(({ from }) => from));
          expect(slots.filter(({ to }) => sources.has(to))).toEqual([]);
        }
      }),
      { seed: 7, numRuns: 25 },
    );
  });

  test('the fourth of four takes a quarter, and gives its own back when it leaves', () => {
    const three = balanced(nodesOf(3), 3);
    const four = balanced(nodesOf(4), 3, three);
    const moved = movedSlots(three, four);
    expect(moved.length).toBeLessThanOrEqual(SLOT_COUNT * 0.26);
    expect(new Set(moved.map((slot) => four.slotOwners[slot]))).toEqual(new Set([4]));
    expect(movedSlots(four, balanced(nodesOf(3), 3, four))).toEqual(moved);
  });

  test('the table of slots stays short while a cluster grows node by node and shrinks again', () => {
    const sizes = [...Array.from({ length: 18 }, (_, more) => 3 + more), ...[15, 10, 5, 3]];
    const all = follow(
      balanced,
      sizes.map((size) => nodesOf(size)),
    );
    // The n-th node must get slots from all others, and a piece of the table touches two of them at most.
    for (const [time, placed] of all.entries())
      expect(runCount(placed)).toBeLessThanOrEqual(Math.max(...sizes.slice(0, time + 1)) * 8);
  });

  test('a new node joins as many groups as the others are in, and no other membership changes', () => {
    const three = balanced(nodesOf(3), 3);
    const four = balanced(nodesOf(4), 3, three);
    const { members, joiningCount } = describeMoves(three, four);
    // Three for its own group, and two in which it takes the place of another.
    expect(joiningCount).toBe(5);
    expect(members.filter(({ group }) => group !== 4).flatMap(({ joining }) => joining)).toEqual([
      'n04',
      'n04',
    ]);
  });

  test('every node is in as many groups as the others, or one more', async () => {
    await fc.assert(
      fc.property(anyHistory(), (history) => {
        for (const { groups } of follow(balanced, history)) {
          const loads = new Map<string, number>();
          for (const member of groups.flatMap(({ members }) => members))
            loads.set(member, (loads.get(member) ?? 0) + 1);
          expect(Math.max(...loads.values()) - Math.min(...loads.values())).toBeLessThanOrEqual(1);
        }
      }),
      { seed: 8, numRuns: 20 },
    );
  });

  test('a node that leaves is replaced in its groups, and no other node is', () => {
    const five = balanced(nodesOf(5), 3);
    const without = nodesOf(5).filter(({ id }) => id !== 'n03');
    const changes = describeMoves(five, balanced(without, 3, five)).members;
    expect(changes.map(({ group, leaving }) => [group, leaving])).toEqual([
      [1, ['n03']],
      [2, ['n03']],
      [3, ['n03', 'n04', 'n05']],
    ]);
  });
});
