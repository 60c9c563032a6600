import { expect, test } from 'vitest';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { describeMoves } from '../../src/placement/moves.js';

/** All slots belong to group 1 except for these. */
function ownersOf(changes: Readonly<Record<number, number>>): Uint16Array {
  const owners = new Uint16Array(SLOT_COUNT).fill(1);
  for (const [slot, group] of Object.entries(changes)) owners[Number(slot)] = group;
  return owners;
}

const GROUPS = [
  { id: 1, members: ['a', 'b'] },
  { id: 2, members: ['b', 'c'] },
];

test('nothing moves between equal placements', () => {
  const placed = { groups: GROUPS, slotOwners: ownersOf({}) };
  expect(describeMoves(placed, placed)).toEqual({
    slots: [],
    movedSlotCount: 0,
    members: [],
    joiningCount: 0,
  });
});

test('slots that move are ranges for each pair of groups, up to the last slot', () => {
  const before = { groups: GROUPS, slotOwners: ownersOf({ 5: 2, 6: 2 }) };
  const after = { groups: GROUPS, slotOwners: ownersOf({ 6: 2, 7: 2, 8: 2, 10: 2, 16382: 2, 16383: 2 }) };
  expect(describeMoves(before, after)).toMatchObject({
    slots: [
      {
        ...{ from: 1, to: 2, slotCount: 5 },
        ranges: [
          { first: 7, last: 8 },
          { first: 10, last: 10 },
          { first: 16382, last: 16383 },
        ],
      },
      { from: 2, to: 1, slotCount: 1, ranges: [{ first: 5, last: 5 }] },
    ],
    movedSlotCount: 6,
  });
});

test('members that join copy data, also in new groups; reordering members changes nothing', () => {
  const slotOwners = ownersOf({});
  const after = [
    { id: 1, members: ['b', 'a'] },
    { id: 3, members: ['d', 'c'] },
  ];
  expect(
    describeMoves(
      { groups: [{ id: 0, members: ['a'] }, ...GROUPS], slotOwners },
      { groups: after, slotOwners },
    ),
  ).toMatchObject({
    members: [
      { group: 2, joining: [], leaving: ['b', 'c'] },
      { group: 3, joining: ['d', 'c'], leaving: [] },
    ],
    joiningCount: 2,
  });
});
