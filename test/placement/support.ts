/** Helpers that create nodes for placements and inspect the results. */
import * as fc from 'fast-check';
import { SLOT_COUNT } from '../../src/base/slots.js';
import type { Placed, PlacedNode, Placement } from '../../src/placement/placement.js';

/** `n01`, `n02`, ..., which is also the order of their ids, with these zones; or as many nodes of one zone. */
export function nodesOf(zones: readonly string[] | number): PlacedNode[] {
  const list = typeof zones === 'number' ? Array.from({ length: zones }, () => '') : zones;
  return list.map((zone, position) => ({ id: idOf(position + 1), zone, weight: 1 }));
}

const idOf = (number: number): string => `n${String(number).padStart(2, '0')}`;

/** Returns a form that `expect` compares quickly: two lists of 16384 slots take it a tenth of a second. */
export function comparable({ slotOwners, ...rest }: Placed): object {
  return { ...rest, slotOwners: Buffer.from(Uint16Array.from(slotOwners).buffer).toString('hex') };
}

/** Slots of each group, those without any included. */
export function slotCounts({ groups, slotOwners }: Placed): Map<number, number> {
  const counts = new Map(groups.map(({ id }) => [id, 0]));
  for (const owner of slotOwners) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  return counts;
}

export function runCount({ slotOwners }: Placed): number {
  return slotOwners.reduce((runs, owner, slot) => runs + (owner === slotOwners[slot - 1] ? 0 : 1), 0);
}

export function movedSlots(before: Placed, after: Placed): number[] {
  return Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter(
    (slot) => before.slotOwners[slot] !== after.slotOwners[slot],
  );
}

/** The nodes of a cluster at several times: they come, go, come back and change their weight. */
export const anyHistory = (weights: readonly number[] = [1]): fc.Arbitrary<PlacedNode[][]> =>
  fc.array(
    fc.uniqueArray(
      fc.record({
        id: fc.integer({ min: 1, max: 14 }).map(idOf),
        zone: fc.constant(''),
        weight: fc.constantFrom(...weights),
      }),
      { selector: ({ id }) => id, minLength: 1, maxLength: 14 },
    ),
    { minLength: 1, maxLength: 5 },
  );

/** The placements at these times, each made of the one before. */
export function follow(place: Placement, history: readonly PlacedNode[][], replicas = 3): Placed[] {
  const all: Placed[] = [];
  for (const nodes of history) all.push(place(nodes, replicas, all.at(-1)));
  return all;
}
