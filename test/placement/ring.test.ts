import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { describeMoves } from '../../src/placement/moves.js';
import type { PlacedNode } from '../../src/placement/placement.js';
import { DEFAULT_VIRTUAL_NODES, ring } from '../../src/placement/ring.js';
import { anyHistory, comparable, follow, movedSlots, nodesOf, slotCounts } from './support.js';

/** Returns the nodes `n01`, `n02`, ... with the given overrides. */
function nodesWith(count: number, changes: Readonly<Record<string, Partial<PlacedNode>>>): PlacedNode[] {
  return nodesOf(count).map((node) => ({ ...node, ...changes[node.id] }));
}

function refused(message: string): unknown {
  return expect.objectContaining({ code: 'PLACEMENT_INVALID', message: expect.stringContaining(message) });
}

describe('ring placement', () => {
  test('moves slots to nodes that come and from nodes that go, and none between the others', async () => {
    await fc.assert(
      fc.property(anyHistory([1, 2]), (history) => {
        const steady = history.map((nodes) => nodes.map((node) => ({ ...node, weight: 1 })));
        const all = follow(ring, steady);
        for (const [time, placed] of all.slice(1).entries()) {
          const before = all[time]!;
          const stays = (group: number): boolean =>
            before.groups.some(({ id }) => id === group) && placed.groups.some(({ id }) => id === group);
          const { slots } = describeMoves(before, placed);
          expect(slots.filter(({ from, to }) => stays(from) && stays(to))).toEqual([]);
        }
      }),
      { seed: 1, numRuns: 20 },
    );
  });

  test('is the same whether the nodes started together or joined one by one', () => {
    const direct = ring(nodesOf(5), 3);
    const grown = follow(ring, [nodesOf(3), nodesOf(4), nodesOf(5)]).at(-1)!;
    expect(comparable(grown)).toEqual(comparable(direct));
  });

  test('gives shares by weight, the closer the more virtual nodes there are', () => {
    const deviation = (virtualNodes: number): number => {
      const nodes = nodesOf(20).map((node, place) => ({ ...node, virtualNodes, weight: 1 + (place % 3) }));
      const total = nodes.reduce((sum, { weight }) => sum + weight, 0);
      const shares = [...slotCounts(ring(nodes, 3)).values()].map(
        (count, place) => (count * total) / (SLOT_COUNT * nodes[place]!.weight),
      );
      return Math.sqrt(shares.reduce((sum, share) => sum + (share - 1) ** 2, 0) / shares.length);
    };
    expect(deviation(1)).toBeGreaterThan(0.3);
    expect(deviation(DEFAULT_VIRTUAL_NODES)).toBeLessThan(0.2);
    expect(deviation(LIMITS.maxVirtualNodes)).toBeLessThan(0.1);
  });

  test('splits a range at a pinned slot, and changes nothing else', () => {
    const before = ring(nodesOf(3), 3);
    const middle = before.slotOwners.findIndex(
      (owner, slot) => owner === 1 && [1, 2, 3].every((more) => before.slotOwners[slot + more] === 1),
    );
    const after = ring(nodesWith(3, { n02: { positions: [middle + 1] } }), 3, before);
    const moved = movedSlots(before, after);
    expect(moved[0]).toBe(middle + 1);
    expect(moved).toEqual(moved.map((_, place) => middle + 1 + place));
    expect(describeMoves(before, after)).toMatchObject({ slots: [{ from: 1, to: 2 }], members: [] });
  });

  test('takes a single hot slot out of a range with two pins', () => {
    const nodes = nodesWith(3, { n01: { positions: [100, 102] }, n02: { positions: [101] } });
    expect([...ring(nodes, 3).slotOwners.slice(100, 103)]).toEqual([1, 2, 1]);
  });

  test('goes on from the last slot to the first', () => {
    const nodes = nodesWith(2, { n01: { virtualNodes: 1 }, n02: { virtualNodes: 1, positions: [16383] } });
    const { slotOwners } = ring(nodes, 1);
    expect([slotOwners[16383], slotOwners[0]]).toEqual([2, 2]);
  });

  test('has the successors on the ring as members, so that a new node changes only the groups before it', () => {
    const all = Array.from({ length: 30 }, (_, more) => ring(nodesOf(5 + more), 3));
    for (const [time, placed] of all.slice(1).entries()) {
      const changes = describeMoves(all[time]!, placed).members;
      expect(changes.map(({ joining }) => joining.length).sort()).toEqual([1, 1, 3]);
    }
  });

  test.each([
    [{ n02: { positions: [7, 16384] } }, "node 'n02' has the position 16384; it must be a slot"],
    [{ n02: { positions: [-1] } }, "node 'n02' has the position -1"],
    [{ n02: { positions: [1.5] } }, "node 'n02' has the position 1.5"],
    [{ n02: { positions: [7, 7] } }, "node 'n02' has the position 7 twice"],
    [
      { n01: { positions: [7] }, n03: { positions: [9, 7] } },
      "nodes 'n01' and 'n03' both have the position 7",
    ],
    [
      { n01: { virtualNodes: 0 } },
      "node 'n01' has 0 virtual nodes; it must be a whole number from 1 to 1024",
    ],
    [{ n01: { virtualNodes: 1025 } }, "node 'n01' has 1025 virtual nodes"],
    [{ n01: { virtualNodes: 2.5 } }, "node 'n01' has 2.5 virtual nodes"],
  ])('refuses %j', (changes, message) => {
    expect(() => ring(nodesWith(3, changes), 3)).toThrow(refused(message));
  });

  test('refuses more positions than can be placed quickly', () => {
    const heavy = nodesOf(20).map((node) => ({ ...node, weight: 1000, virtualNodes: 1024 }));
    expect(() => ring(heavy, 3)).toThrow(refused('divide all weights by the same number'));
  });
});
