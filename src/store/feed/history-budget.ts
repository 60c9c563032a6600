/**
 * Bounds the memory that the histories of a node use beyond their own limits. A history may exceed its limit for changes that a
 * reader may still need, so that a burst or a large value does not reset watchers that keep up.
 */

import { LIMITS } from '../../base/limits.js';
import type { ChangeHistory } from './change-history.js';

/** The histories are summed up after they have grown by this fraction of the budget. */
const CHECKS_PER_BUDGET = 256;

function findLargest(
  histories: readonly ChangeHistory[],
  measure: (history: ChangeHistory) => number,
): ChangeHistory | undefined {
  let largest: ChangeHistory | undefined;
  for (const history of histories)
    if (measure(history) > (largest === undefined ? 0 : measure(largest))) largest = history;
  return largest;
}

export class HistoryBudget {
  readonly #listHistories: () => readonly ChangeHistory[];
  #uncheckedBytes = 0;

  constructor(listHistories: () => readonly ChangeHistory[]) {
    this.#listHistories = listHistories;
  }

  noteGrowth(bytes: number): void {
    this.#uncheckedBytes += bytes;
    if (this.#uncheckedBytes < LIMITS.maxExcessHistoryBytes / CHECKS_PER_BUDGET) return;
    this.#uncheckedBytes = 0;
    const histories = this.#listHistories();
    let overBytes = -LIMITS.maxExcessHistoryBytes;
    for (const history of histories) overBytes += history.excessChangeBytes + history.excessValueBytes;
    while (overBytes > 0) {
      // Values go first, because only the watchers of their keys need them.
      const history =
        findLargest(histories, ({ excessValueBytes }) => excessValueBytes) ??
        findLargest(histories, ({ excessChangeBytes }) => excessChangeBytes)!;
      overBytes -= history.release(overBytes);
    }
  }
}
