/** The slots of one replica group as sorted, disjoint runs, with the queries that the state machine needs. */
import { isOneRun } from '../../base/slot-runs.js';
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';

/** Adjacent slots, both ends included. */
export interface SlotRange {
  readonly first: number;
  readonly last: number;
}

/** The runs of slots that `owners` (16384 group ids) gives to a group. */
export function listSlotRanges(owners: Uint16Array, group: number): SlotRange[] {
  if (isOneRun(owners)) return owners[0] === group ? [{ first: 0, last: SLOT_COUNT - 1 }] : [];
  const ranges: SlotRange[] = [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (owners[slot] !== group) continue;
    const first = slot;
    while (slot + 1 < SLOT_COUNT && owners[slot + 1] === group) slot++;
    ranges.push({ first, last: slot });
  }
  return ranges;
}

export class SlotSet {
  #ranges: readonly SlotRange[];
  readonly #owned = new Uint8Array(SLOT_COUNT);
  #members: ReadonlySet<number> | undefined;

  constructor(ranges: readonly SlotRange[]) {
    for (const range of ranges) this.#owned.fill(1, range.first, range.last + 1);
    this.#ranges = listSlotRanges(new Uint16Array(this.#owned), 1);
  }

  /** Sorted, disjoint and not adjacent. */
  get ranges(): readonly SlotRange[] {
    return this.#ranges;
  }

  /** Replaces the slots. `owned` has a 1 for each slot in the set. */
  replace(owned: Uint8Array): void {
    this.#owned.set(owned);
    this.#ranges = listSlotRanges(new Uint16Array(owned), 1);
    this.#members = undefined;
  }

  /** The individual slots, computed when first needed. */
  get members(): ReadonlySet<number> {
    this.#members ??= new Set(this.toArray());
    return this.#members;
  }

  /** Returns the individual slots in ascending order. */
  toArray(): number[] {
    const slots: number[] = [];
    this.forEachSlot((slot) => slots.push(slot));
    return slots;
  }

  owns(slot: number): boolean {
    return this.#owned[slot] === 1;
  }

  /** Returns the first key hash after the run that contains `keyHash`, or `keyHash` itself when it is in no run. */
  findRunEnd(keyHash: number): number {
    const slot = keyHashToSlot(keyHash);
    for (const range of this.ranges)
      if (slot >= range.first && slot <= range.last) return slotToFirstKeyHash(range.last + 1);
    return keyHash;
  }

  /** Visits the parts of [fromKeyHash, toKeyHash) that are owned, in order, until the visitor returns false. */
  forEachPart(
    fromKeyHash: number,
    toKeyHash: number,
    visitor: (fromKeyHash: number, toKeyHash: number) => boolean,
  ): void {
    for (const range of this.ranges) {
      const start = Math.max(fromKeyHash, slotToFirstKeyHash(range.first));
      const end = Math.min(toKeyHash, slotToFirstKeyHash(range.last + 1));
      if (start < end && !visitor(start, end)) return;
    }
  }

  forEachSlot(visitor: (slot: number) => void): void {
    for (const range of this.ranges) for (let slot = range.first; slot <= range.last; slot++) visitor(slot);
  }
}
