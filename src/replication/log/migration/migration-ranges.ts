/** Converts between single migrating slots and the ranges of the cluster map. */
import type { ArrivedSlots } from '../../../cluster/map-change.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';

export function toRanges(slots: readonly MigratingSlot[]): ArrivedSlots[] {
  const ranges: { first: number; last: number; movement: number }[] = [];
  for (const { slot, move } of slots) {
    const last = ranges.at(-1);
    if (last !== undefined && last.last === slot - 1 && last.movement === move) last.last = slot;
    else ranges.push({ first: slot, last: slot, movement: move });
  }
  return ranges;
}

export function toSlots({ first, last, movement }: ArrivedSlots): MigratingSlot[] {
  return Array.from({ length: last - first + 1 }, (_, offset) => ({ slot: first + offset, move: movement }));
}

/** Returns a function that finds the range with a slot's migration. */
export function indexRanges<Range extends ArrivedSlots>(
  ranges: readonly Range[],
): (moved: MigratingSlot) => Range | undefined {
  const byMove = new Map<number, Map<number, Range>>();
  for (const range of ranges) {
    const bySlot = byMove.get(range.movement) ?? new Map<number, Range>();
    byMove.set(range.movement, bySlot);
    for (let slot = range.first; slot <= range.last; slot++) bySlot.set(slot, range);
  }
  return ({ slot, move }) => byMove.get(move)?.get(slot);
}
