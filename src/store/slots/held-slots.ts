/**
 * One group's view of the node's table of slots (`local-slots.ts`), in which the slots of other groups are `empty`.
 *
 * Invariants:
 * - the sets here are indexes of that table, and only its transitions change them;
 * - no slot reflects a later entry than `reflectedThrough`.
 */
import { invariant } from '../../base/errors.js';
import { SLOT_COUNT } from '../../base/slots.js';
import type { LocalSlots, SlotHolder } from './local-slots.js';
import type { SlotRange } from './slot-ranges.js';
import {
  type BehindCopy,
  CURRENT_COPY,
  EMPTY_COPY,
  isIncoming,
  isUnderRepair,
  type SlotCopy,
  type SlotEvent,
} from './slot-states.js';

interface HeldSlotsHost extends Pick<SlotHolder, 'isLeaving' | 'clearRecords'> {
  /** Is called when the result of `has` changes for a slot. */
  onHeldChanged(): void;
}

export class HeldSlots implements SlotHolder {
  readonly node: LocalSlots;
  readonly #host: HeldSlotsHost;
  readonly #incoming = new Set<number>();
  readonly #underRepair = new Set<number>();
  readonly #behind = new Map<number, BehindCopy>();
  readonly #ahead = new Set<number>();
  readonly #installing = new Set<number>();
  #reflectedThrough = 0;
  /** The number of slots for which `has` is true. */
  #count = 0;

  constructor(node: LocalSlots, host: HeldSlotsHost) {
    this.node = node;
    this.#host = host;
  }

  /** The slots that are `fetching` or `fetched`. */
  get incoming(): ReadonlySet<number> {
    return this.#incoming;
  }

  /** The slots that are `missing` or `behind`. */
  get underRepair(): ReadonlySet<number> {
    return this.#underRepair;
  }

  get ahead(): ReadonlySet<number> {
    return this.#ahead;
  }

  get behind(): ReadonlyMap<number, BehindCopy> {
    return this.#behind;
  }

  /** Whether no slot is under repair or ahead of the log. */
  get areAllCurrent(): boolean {
    return this.#underRepair.size === 0 && this.#ahead.size === 0;
  }

  get hasEverySlot(): boolean {
    return this.#count === SLOT_COUNT;
  }

  getCopy(slot: number): SlotCopy {
    return this.node.getHolder(slot) === this ? this.node.getCopy(slot) : EMPTY_COPY;
  }

  /** Returns whether the node's copy is part of the group's state. An incoming slot is not. */
  has(slot: number): boolean {
    return this.node.getHolder(slot) === this && (this.#incoming.size === 0 || !this.#incoming.has(slot));
  }

  hasFetched(slot: number, move: number): boolean {
    return this.getCopy(slot).state === 'fetched' && this.node.getMove(slot) === move;
  }

  transition(event: SlotEvent, slot: number, after: SlotCopy, move = this.node.getMove(slot)): void {
    this.node.transition(event, slot, this, after, move);
  }

  /** Takes a range at once if no group holds a slot of it, and returns whether it did. */
  loadEmptyRange(range: SlotRange, move: number): boolean {
    if (!this.node.loadEmptyRange(range, this, move)) return false;
    this.#count += range.last - range.first + 1;
    this.#host.onHeldChanged();
    return true;
  }

  /** Gives up all slots but the incoming ones. */
  release(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (this.has(slot)) this.transition('release', slot, EMPTY_COPY);
    this.#reflectedThrough = 0;
    invariant(this.#count === 0, 'a group counts the slots that it holds');
    invariant(this.#listUnsettled().length === 0, 'a group has no state for a slot that it has released');
  }

  /** Makes all slots `current` before the group drops its buckets, which would skip the other slots. */
  resetStates(): void {
    for (const slot of this.#listUnsettled()) this.transition('load', slot, CURRENT_COPY);
  }

  #listUnsettled(): number[] {
    return [...this.#underRepair, ...this.#ahead, ...this.#installing];
  }

  // Slots that come with a snapshot

  /** The last entry that a slot of the latest snapshot reflects, or 0 once the log has passed it. */
  get reflectedThrough(): number {
    return this.#reflectedThrough;
  }

  /** Returns the last entry that the slot reflects through a snapshot, or 0. */
  getReflectedIndex(slot: number): number {
    const copy = this.getCopy(slot);
    return copy.state === 'ahead' ? copy.index : 0;
  }

  /** Returns whether the slot already reflects the entry with this index. */
  reflects(slot: number, index: number): boolean {
    return this.#ahead.size > 0 && index <= this.getReflectedIndex(slot);
  }

  /** Called before records from another replica replace some of the slot's. */
  overwrite(slot: number): void {
    const copy = this.getCopy(slot);
    if (isUnderRepair(copy)) copy.repair.age = undefined;
    else if (copy.state === 'current' || copy.state === 'ahead')
      this.transition('overwrite', slot, { state: 'installing' });
  }

  /** Records that a slot of a snapshot is whole, as of this entry. Its sender may be behind the sender of the metadata. */
  install(slot: number, index: number): void {
    this.#reflectedThrough = Math.max(this.#reflectedThrough, index);
    if (this.has(slot)) this.transition('install', slot, { state: 'ahead', index });
  }

  /** Called before an entry is applied. Returns whether it is the first that no slot of the latest snapshot reflects. */
  reach(index: number): boolean {
    invariant(this.#installing.size === 0, 'no entry is applied while a slot is partly installed');
    const isAhead = this.#reflectedThrough > 0 || this.#ahead.size > 0;
    if (!isAhead || index <= this.#reflectedThrough) return false;
    for (const slot of this.#ahead) this.transition('reach', slot, CURRENT_COPY);
    this.#reflectedThrough = 0;
    return true;
  }

  // Calls from the node's table

  isLeaving(slot: number, move: number): boolean {
    return this.#host.isLeaving(slot, move);
  }

  clearRecords(slot: number): void {
    this.#host.clearRecords(slot);
  }

  onTransition(slot: number, before: SlotCopy, after: SlotCopy): void {
    const left = this.#findIndex(before);
    const entered = this.#findIndex(after);
    if (left !== entered) left?.delete(slot);
    entered?.add(slot);
    if (after.state === 'behind') this.#behind.set(slot, after);
    else if (before.state === 'behind') this.#behind.delete(slot);
    const wasHeld = before.state !== 'empty' && !isIncoming(before);
    if (wasHeld === this.has(slot)) return;
    this.#count += wasHeld ? -1 : 1;
    this.#host.onHeldChanged();
  }

  #findIndex(copy: SlotCopy): Set<number> | undefined {
    if (isIncoming(copy)) return this.#incoming;
    if (isUnderRepair(copy)) return this.#underRepair;
    if (copy.state === 'ahead') return this.#ahead;
    return copy.state === 'installing' ? this.#installing : undefined;
  }
}
