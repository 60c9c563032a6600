/**
 * Computes the summaries (section fingerprints) of large slots that this replica is about to request
 * (`store/slots/slot-summary.ts`), in short steps. The content of these slots does not change meanwhile.
 */

import { TimeBudget } from '../../../base/time-budget.js';
import type { Clock } from '../../../env/env.js';
import type { SlotSummary, TransferMachine } from '../../../store/machine/roles.js';

/** The share of the event loop's time for computing fingerprints. */
export const FINGERPRINT_SHARE = 0.5;
const MAX_SECTIONS_PER_TICK = 16;
const NO_SECTIONS: readonly number[] = [];

interface KnownSummary {
  /** The entry since which the slot is missing. A slot that goes missing again has other content. */
  readonly since: number | undefined;
  readonly summary: SlotSummary;
}

export class SlotSummaries {
  readonly #machine: Pick<TransferMachine, 'slotRepairs' | 'transfers'>;
  readonly #time: TimeBudget;
  readonly #summaries = new Map<number, KnownSummary>();

  constructor(
    machine: Pick<TransferMachine, 'slotRepairs' | 'transfers'>,
    clock: Pick<Clock, 'monotonicMs'>,
  ) {
    this.#machine = machine;
    this.#time = new TimeBudget(clock, FINGERPRINT_SHARE);
  }

  /** Returns the fingerprints of a slot's sections: none for a small slot, and undefined while they are still being computed. */
  getSections(slot: number): readonly number[] | undefined {
    const since = this.#machine.slotRepairs.getSince(slot);
    const known = this.#summaries.get(slot);
    const summary = known?.since === since ? known?.summary : this.#machine.transfers.summarizeSlot(slot);
    if (summary === undefined) return NO_SECTIONS;
    if (summary !== known?.summary) this.#summaries.set(slot, { since, summary });
    return summary.isComplete ? summary.fingerprints : undefined;
  }

  get isEmpty(): boolean {
    return this.#summaries.size === 0;
  }

  get areComplete(): boolean {
    return [...this.#summaries.values()].every(({ summary }) => summary.isComplete);
  }

  advance(): void {
    let left = MAX_SECTIONS_PER_TICK;
    this.#time.run(() => {
      for (const { summary } of this.#summaries.values())
        for (; left > 0 && !summary.isComplete && this.#time.hasTime(); left--) summary.advance();
    });
  }

  /** Called when the slot gets other content, or is not needed any more. */
  delete(slot: number): void {
    this.#summaries.delete(slot);
  }

  clear(): void {
    this.#summaries.clear();
  }
}
