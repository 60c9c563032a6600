/**
 * Tracks which group's keys the engines of this node hold in each slot. The groups of a node share its engines, and apply their
 * logs independently. So when a slot migrates, the target group may already hold it on this node while the source group is still
 * behind.
 *
 * Migrations (`move`) are numbered in order. The engines hold the content that came with the latest migration, and the previous
 * holder is told not to touch the slot any more.
 *
 * Invariant: a group claims a slot only after the migration is committed in its log. Then no other group needs the content of
 * earlier holders any more.
 */
import { SLOT_COUNT } from '../../base/slots.js';

export interface SlotHolder {
  /** Called when another group takes over the slot on this node. */
  onTakenOver(slot: number): void;
  /** Returns whether the holder has the whole slot, as the source group froze it for this migration. */
  hasFrozen(slot: number, move: number): boolean;
  /** Returns the number of the migration that has brought the slot to the holder, or is bringing it. */
  getArrival(slot: number): number;
}

/** Replaces the migration number while a slot is still being fetched for a group that does not own it yet (`incoming-slots.ts`). */
const FETCHED = -1;

export class SlotHolders {
  readonly #holders = new Array<SlotHolder | undefined>(SLOT_COUNT);
  /** The number of the migration that brought each slot to its holder, or 0 if the holder had the slot from the beginning. */
  readonly #moves = new Float64Array(SLOT_COUNT);

  /**
   * Returns false if another group already holds the slot through a later migration. `isStarting` means that the holder's state
   * has not been restored yet, so slots that another group is fetching stay with that group.
   */
  claim(slot: number, move: number, holder: SlotHolder, isStarting = false): boolean {
    const current = this.#holders[slot];
    if (current !== undefined && current !== holder) {
      if (move <= this.#moves[slot]! || (isStarting && this.#moves[slot] === FETCHED)) return false;
      current.onTakenOver(slot);
    }
    this.#holders[slot] = holder;
    this.#moves[slot] = move;
    return true;
  }

  mayClaim(slot: number, move: number, holder: SlotHolder): boolean {
    return (this.#holders[slot] ?? holder) === holder || move > this.#moves[slot]!;
  }

  /**
   * Holds a slot for a group that will own it through this migration. While the content is incomplete, any group that owns the
   * slot can take it over. Once it is complete, it counts as newer than that of any earlier owner.
   */
  keep(slot: number, move: number, holder: SlotHolder, isWhole: boolean): void {
    const current = this.#holders[slot];
    if (current !== holder) current?.onTakenOver(slot);
    this.#holders[slot] = holder;
    this.#moves[slot] = isWhole ? move - 0.5 : FETCHED;
  }

  /** Returns whether this node holds the slot through a later migration, which proves that this one has ended. */
  isHeldAfter(slot: number, move: number): boolean {
    return (this.#holders[slot]?.getArrival(slot) ?? 0) > move;
  }

  /** Returns whether this node has the whole slot, as the source group froze it for this migration. */
  hasFrozen(slot: number, move: number): boolean {
    return this.#holders[slot]?.hasFrozen(slot, move) === true;
  }

  release(slot: number, holder: SlotHolder): void {
    if (this.#holders[slot] === holder) this.#holders[slot] = undefined;
  }
}
