/**
 * Computes the summaries (section fingerprints) of large slots that this replica is about to request
 * (`store/slots/slot-outline.ts`), a few sections per loop iteration. The content of these slots does not change meanwhile.
 */

import type { GroupStateMachine } from '../../store/group-state-machine.js';
import type { SlotOutline } from '../../store/slots/slot-outline.js';

/** The number of sections that one loop iteration processes. */
const SECTIONS_AT_ONCE = 16;
const NO_SECTIONS: readonly number[] = [];

interface KnownOutline {
  /** The entry since which the slot is missing. A slot that goes missing again has other content. */
  readonly since: number | undefined;
  readonly outline: SlotOutline;
}

export class SlotOutlines {
  readonly #machine: GroupStateMachine;
  readonly #outlines = new Map<number, KnownOutline>();

  constructor(machine: GroupStateMachine) {
    this.#machine = machine;
  }

  /** Returns the fingerprints of a slot's sections: none for a small slot, and undefined while they are still being computed. */
  sectionsOf(slot: number): readonly number[] | undefined {
    const since = this.#machine.slotRepairs.sinceOf(slot);
    const known = this.#outlines.get(slot);
    const outline = known?.since === since ? known?.outline : this.#machine.outlineSlot(slot);
    if (outline === undefined) return NO_SECTIONS;
    if (outline !== known?.outline) this.#outlines.set(slot, { since, outline });
    return outline.isComplete ? outline.fingerprints : undefined;
  }

  get isEmpty(): boolean {
    return this.#outlines.size === 0;
  }

  get areComplete(): boolean {
    return [...this.#outlines.values()].every(({ outline }) => outline.isComplete);
  }

  advance(): void {
    for (const { outline } of this.#outlines.values()) {
      if (outline.isComplete) continue;
      outline.advance(SECTIONS_AT_ONCE);
      return;
    }
  }

  /** Called when the slot gets other content, or is not needed any more. */
  delete(slot: number): void {
    this.#outlines.delete(slot);
  }

  clear(): void {
    this.#outlines.clear();
  }
}
