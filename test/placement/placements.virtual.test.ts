/** Invariants that hold for every placement strategy. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { PLACEMENTS } from '../../src/placement/index.js';
import type { Placed, PlacedNode } from '../../src/placement/placement.js';
import { anyHistory, comparable, follow, movedSlots, nodesOf } from './support.js';

const anyZones = fc.array(fc.constantFrom('a', 'b', 'c', 'd'), { minLength: 1, maxLength: 12 });

function refused(message: string): unknown {
  return expect.objectContaining({ code: 'PLACEMENT_INVALID', message: expect.stringContaining(message) });
}

describe.each(Object.entries(PLACEMENTS))('%s placement', (_name, place) => {
  test('gives every slot to one group, and each node a group that prefers it', async () => {
    await fc.assert(
      fc.property(anyHistory(), fc.integer({ min: 1, max: 5 }), (history, replicas) => {
        for (const [time, { groups, slotOwners }] of follow(place, history, replicas).entries()) {
          const ids = groups.map(({ id }) => id);
          expect(ids).toEqual([...new Set(ids)].sort((left, right) => left - right));
          expect(slotOwners).toHaveLength(SLOT_COUNT);
          expect(ids).toEqual(expect.arrayContaining([...new Set(slotOwners)]));
          const nodes = history[time]!.map(({ id }) => id);
          expect(groups.map(({ members }) => members[0]).sort()).toEqual([...nodes].sort());
          for (const { members } of groups) {
            expect(members).toHaveLength(Math.min(replicas, nodes.length));
            expect(nodes).toEqual(expect.arrayContaining([...new Set(members)]));
            expect(new Set(members).size).toBe(members.length);
          }
        }
      }),
      { seed: 1, numRuns: 25 },
    );
  });

  test('keeps the group of a node that stays, and never gives its id to another', async () => {
    await fc.assert(
      fc.property(anyHistory(), (history) => {
        const owners = new Map<number, string>();
        let previous: Placed | undefined;
        for (const placed of follow(place, history)) {
          for (const { id, members } of placed.groups) {
            expect(owners.get(id) ?? members[0]).toBe(members[0]);
            owners.set(id, members[0]!);
            expect(id).toBeLessThan(placed.nextGroup);
            const before = previous?.groups.find((group) => group.members[0] === members[0]);
            expect(before?.id ?? id).toBe(id);
          }
          previous = placed;
        }
      }),
      { seed: 2, numRuns: 25 },
    );
  });

  test('does not depend on the order in which nodes and groups are listed', async () => {
    const anyOrder = fc.iterator(fc.nat(), { minLength: Infinity });
    const shuffled = <Item>(items: readonly Item[], order: Iterator<number>): Item[] =>
      items
        .map((item) => ({ item, at: order.next().value as number }))
        .sort((left, right) => left.at - right.at)
        .map(({ item }) => item);
    await fc.assert(
      fc.property(anyHistory(), anyOrder, (history, order) => {
        let previous: Placed | undefined;
        for (const nodes of history) {
          const placed = place(nodes, 3, previous);
          const mixed = previous && { ...previous, groups: shuffled(previous.groups, order) };
          expect(comparable(place(shuffled(nodes, order), 3, mixed))).toEqual(comparable(placed));
          previous = placed;
        }
      }),
      { seed: 3, numRuns: 20 },
    );
  });

  test('changes nothing when nothing has changed', async () => {
    await fc.assert(
      fc.property(anyZones, fc.integer({ min: 1, max: 4 }), (zones, replicas) => {
        const nodes = nodesOf(zones);
        const placed = place(nodes, replicas);
        expect(comparable(place(nodes, replicas, placed))).toEqual(comparable(placed));
      }),
      { seed: 4, numRuns: 25 },
    );
  });

  test('spreads groups over as many zones as there are and members to fill them, also when nodes come and go', async () => {
    await fc.assert(
      fc.property(anyZones, anyZones, fc.integer({ min: 1, max: 5 }), (before, after, replicas) => {
        const nodes = nodesOf(after).map((node) => ({ ...node, id: `${node.id}${node.zone}` }));
        const earlier = nodesOf(before).map((node) => ({ ...node, id: `${node.id}${node.zone}` }));
        const zoneOf = new Map(nodes.map(({ id, zone }) => [id, zone]));
        const zones = new Set(zoneOf.values()).size;
        for (const { members } of place(nodes, replicas, place(earlier, replicas)).groups) {
          const spread = new Set(members.map((member) => zoneOf.get(member))).size;
          expect(spread).toBe(Math.min(zones, members.length));
        }
      }),
      { seed: 5, numRuns: 20 },
    );
  });

  test('takes a cluster map as it is: with group 0, which holds no slots, and without a next group', () => {
    const { groups, slotOwners, ...placed } = place(nodesOf(3), 3);
    const map = { groups: [{ id: 0, members: ['n01', 'n02', 'n03'] }, ...groups], slotOwners };
    expect(comparable(place(nodesOf(4), 3, map))).toEqual(
      comparable(place(nodesOf(4), 3, { groups, slotOwners, ...placed })),
    );
  });

  test('places 1,000 nodes, and one more', () => {
    const nodes = nodesOf(Array.from({ length: 1001 }, (_, position) => `zone-${position % 3}`));
    const placed = place(nodes.slice(0, 1000), 3);
    const grown = place(nodes, 3, placed);
    expect([placed.groups.length, grown.groups.length]).toEqual([1000, 1001]);
    expect(movedSlots(placed, grown).length).toBeGreaterThan(0);
  });

  test('starts over with new groups when all nodes are replaced', () => {
    const strangers = nodesOf(3).map((node) => ({ ...node, id: `other-${node.id}` }));
    const { groups, slotOwners, nextGroup } = place(strangers, 3, place(nodesOf(3), 3));
    expect([groups.map(({ id }) => id), nextGroup]).toEqual([[4, 5, 6], 7]);
    expect(new Set(slotOwners)).toEqual(new Set([4, 5, 6]));
  });

  test.each([0, -1, Number.NaN, Number.POSITIVE_INFINITY, LIMITS.maxNodeWeight + 1])(
    'refuses the weight %d',
    (weight) => {
      const nodes = nodesOf(3).map((node) => (node.id === 'n02' ? { ...node, weight } : node));
      expect(() => place(nodes, 3)).toThrow(
        refused(`node 'n02' has weight ${weight}; it must be greater than 0`),
      );
    },
  );

  test('refuses no nodes, too many, two of one name, and more groups than there are ids', () => {
    const twins: PlacedNode[] = [...nodesOf(2), ...nodesOf(1)];
    const tooMany = LIMITS.maxStorageNodes + 1;
    expect(() => place([], 3)).toThrow(refused('there is no node that stores data'));
    expect(() => place(nodesOf(tooMany), 3)).toThrow(refused(`at most ${LIMITS.maxStorageNodes} can`));
    expect(() => place(twins, 3)).toThrow(refused("two nodes have the id 'n01'"));
    const worn = { ...place(nodesOf(1), 3), nextGroup: LIMITS.maxGroupId };
    expect(place(nodesOf(2), 3, worn).groups.at(-1)?.id).toBe(LIMITS.maxGroupId);
    expect(() => place(nodesOf(3), 3, worn)).toThrow(refused('all group ids'));
  });
});
