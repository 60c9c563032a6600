/** The difference between two placements: which slots move from which group to which, and which nodes join and leave groups. */
import { SLOT_COUNT } from '../base/slots.js';
import type { PreviousPlacement } from './placement.js';

/** Slots that move from one group to another. */
export interface PlannedTransfer {
  readonly from: number;
  readonly to: number;
  readonly slotCount: number;
  /** Adjacent slots, both ends included, ascending. */
  readonly ranges: readonly { readonly first: number; readonly last: number }[];
}

export interface MembershipMove {
  readonly group: number;
  /** These nodes copy the group's data. */
  readonly joining: readonly string[];
  readonly leaving: readonly string[];
}

export interface PlacementMoves {
  /** Sorted by `from`, then `to`. */
  readonly slots: readonly PlannedTransfer[];
  readonly movedSlotCount: number;
  /** Groups whose members change, including new and removed groups, sorted by id. */
  readonly members: readonly MembershipMove[];
  /** Number of joining members in all groups. */
  readonly joiningCount: number;
}

export function describeMoves(previous: PreviousPlacement, next: PreviousPlacement): PlacementMoves {
  const slots = slotMoves(previous.slotOwners, next.slotOwners);
  const members = memberChanges(previous, next);
  return {
    slots,
    movedSlotCount: slots.reduce((sum, { slotCount }) => sum + slotCount, 0),
    members,
    joiningCount: members.reduce((sum, { joining }) => sum + joining.length, 0),
  };
}

function slotMoves(before: Uint16Array, after: Uint16Array): PlannedTransfer[] {
  const moves = new Map<string, { from: number; to: number; ranges: { first: number; last: number }[] }>();
  for (let first = 0; first < SLOT_COUNT; first++) {
    const [from, to] = [before[first]!, after[first]!];
    if (from === to) continue;
    let last = first;
    while (before[last + 1] === from && after[last + 1] === to) last++;
    const key = `${from} ${to}`;
    const move = moves.get(key) ?? { from, to, ranges: [] };
    move.ranges.push({ first, last });
    moves.set(key, move);
    first = last;
  }
  return [...moves.values()]
    .map((move) => ({
      ...move,
      slotCount: move.ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0),
    }))
    .sort((left, right) => left.from - right.from || left.to - right.to);
}

function memberChanges(
  previous: Pick<PreviousPlacement, 'groups'>,
  next: Pick<PreviousPlacement, 'groups'>,
): MembershipMove[] {
  const indexMembers = ({ groups }: Pick<PreviousPlacement, 'groups'>): Map<number, readonly string[]> =>
    new Map(groups.filter(({ id }) => id !== 0).map(({ id, members }) => [id, members]));
  const [before, after] = [indexMembers(previous), indexMembers(next)];
  return [...new Set([...before.keys(), ...after.keys()])]
    .sort((left, right) => left - right)
    .map((group) => {
      const [old, now] = [before.get(group) ?? [], after.get(group) ?? []];
      return {
        group,
        joining: now.filter((member) => !old.includes(member)),
        leaving: old.filter((member) => !now.includes(member)),
      };
    })
    .filter(({ joining, leaving }) => joining.length + leaving.length > 0);
}
