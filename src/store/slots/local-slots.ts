/**
 * The holder, the migration and the state of each slot on this node, for one kind of log.
 *
 * The groups of a node share its engines, so the node has one copy of a slot. They apply their logs independently, so two of them
 * may own the slot according to their logs (`slot-table.ts`). Migrations are numbered in order, and the copy belongs to the group
 * that got it with the latest one.
 *
 * Invariants:
 * - a slot has one holder, unless it is `empty`;
 * - holder, migration and state change only by the transitions of `slot-states.ts`;
 * - no group takes a whole copy from another one for an earlier migration, unless the target hands it back to its source.
 */
import { InvariantViolation } from '../../base/errors.js';
import { SLOT_COUNT } from '../../base/slots.js';
import type { SlotRange } from './slot-ranges.js';
import {
  CURRENT_COPY,
  EMPTY_COPY,
  isIncoming,
  isUnderRepair,
  SLOT_TRANSITIONS,
  type SlotCopy,
  type SlotEvent,
  type SlotTransition,
} from './slot-states.js';

/** A group's replica on this node. */
export interface SlotHolder {
  /** Returns whether the group's log has frozen the slot for this migration. */
  isLeaving(slot: number, move: number): boolean;
  clearRecords(slot: number): void;
  /** Is called after each transition. A slot of another holder counts as `empty`. */
  onTransition(slot: number, before: SlotCopy, after: SlotCopy): void;
}

/** Copying these is many times faster than filling a new array. */
const NO_HOLDERS = new Array<SlotHolder | undefined>(SLOT_COUNT).fill(undefined);
const EMPTY_COPIES = new Array<SlotCopy>(SLOT_COUNT).fill(EMPTY_COPY);

export class LocalSlots {
  readonly #holders = NO_HOLDERS.slice();
  readonly #moves = new Float64Array(SLOT_COUNT);
  readonly #copies = EMPTY_COPIES.slice();

  getHolder(slot: number): SlotHolder | undefined {
    return this.#holders[slot];
  }

  /** Returns the migration that has brought the slot to its holder or is bringing it, or 0 if there is none. */
  getMove(slot: number): number {
    return this.#moves[slot]!;
  }

  getCopy(slot: number): SlotCopy {
    return this.#copies[slot]!;
  }

  /** Returns whether a group gets the copy if its log has the slot through this migration. */
  mayClaim(slot: number, move: number, group: SlotHolder): boolean {
    const { state } = this.getCopy(slot);
    // A migration can be cancelled until its freeze, so a partial copy yields to any owner.
    if (state === 'empty' || state === 'fetching') return true;
    if (state === 'fetched') return move >= this.getMove(slot);
    return this.#holders[slot] === group || move > this.getMove(slot);
  }

  /** Returns whether this node has the whole slot, as the source group froze it for this migration. */
  hasFrozen(slot: number, move: number): boolean {
    const { state } = this.getCopy(slot);
    if (state === 'fetched') return this.getMove(slot) === move;
    return (state === 'current' || state === 'ahead') && this.#holders[slot]!.isLeaving(slot, move);
  }

  /** Changes the state of a slot, which `group` then holds through the migration `move`. */
  transition(event: SlotEvent, slot: number, group: SlotHolder, after: SlotCopy, move: number): void {
    const { from, to, by }: SlotTransition = SLOT_TRANSITIONS[event];
    const holder = this.#holders[slot];
    const before = this.getCopy(slot);
    if (after.state !== to || (from !== 'any' && !from.includes(before.state)))
      throw new InvariantViolation(
        `${event} cannot take slot ${slot} from ${before.state} to ${after.state}`,
      );
    if (!this.#hasRole(by, slot, group, move))
      throw new InvariantViolation(`only its ${by} may ${event} slot ${slot}, which is ${before.state}`);
    // Damaged records may be unreadable, and only the repair that ends here knows of them.
    const isStillRepaired = holder === group && isUnderRepair(after);
    if (isUnderRepair(before) && by !== 'holder' && !isStillRepaired) holder?.clearRecords(slot);
    this.#holders[slot] = to === 'empty' ? undefined : group;
    this.#moves[slot] = to === 'empty' ? 0 : move;
    this.#copies[slot] = after;
    if (holder !== group) holder?.onTransition(slot, before, EMPTY_COPY);
    group.onTransition(slot, holder === group ? before : EMPTY_COPY, after);
  }

  /** Makes the transition `load` for a whole range, without `onTransition`. Does nothing and returns false unless all of it is `empty`. */
  loadEmptyRange({ first, last }: SlotRange, group: SlotHolder, move: number): boolean {
    if (this.#holders.slice(first, last + 1).some(Boolean)) return false;
    this.#holders.fill(group, first, last + 1);
    this.#moves.fill(move, first, last + 1);
    this.#copies.fill(CURRENT_COPY, first, last + 1);
    return true;
  }

  #hasRole(role: SlotTransition['by'], slot: number, group: SlotHolder, move: number): boolean {
    const isHolder = this.#holders[slot] === group;
    switch (role) {
      case 'holder':
        return isHolder && move === this.getMove(slot);
      case 'owner':
        return this.mayClaim(slot, move, group);
      case 'target':
        // A group whose log is behind may need the slot for an earlier import than the one that it has fetched it for.
        return move >= this.getMove(slot) || (isHolder && isIncoming(this.getCopy(slot)));
      case 'source':
        return group.isLeaving(slot, this.getMove(slot));
    }
  }
}
