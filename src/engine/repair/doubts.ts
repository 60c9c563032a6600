/**
 * The ranges of key hashes in which an engine may lack records without knowing which, because its list of damage was lost. The
 * records that it has there are right. A key without a record is *in doubt*: damage may have destroyed it.
 *
 * Invariant: the ranges are sorted and disjoint.
 */
import { LIMITS } from '../../base/limits.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import type { KeyHashRange } from '../record.js';

interface Doubt extends KeyHashRange {
  readonly key: undefined;
  readonly version: 0;
  readonly isDoubt: true;
  isLost: boolean;
}

export class Doubts {
  readonly #ranges: Doubt[] = [];

  get size(): number {
    return this.#ranges.length;
  }

  /** Returns the position of the first range that ends after this key hash. */
  #search(keyHash: number): number {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#ranges[middle]!.toKeyHash > keyHash) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Returns the first range that overlaps these key hashes. */
  find(from: number, to = from + 1): Doubt | undefined {
    const range = this.#ranges[this.#search(from)];
    return range !== undefined && range.fromKeyHash < to ? range : undefined;
  }

  *list(from: number, to: number): Generator<Doubt> {
    for (let at = this.#search(from); (this.#ranges[at]?.fromKeyHash ?? to) < to; at++)
      yield this.#ranges[at]!;
  }

  add(from: number, to: number, isLost: boolean): void {
    const [before, after] = [this.find(from - 1), this.find(to)];
    const fromKeyHash = before?.isLost === isLost ? before.fromKeyHash : from;
    const toKeyHash = after?.isLost === isLost ? after.toKeyHash : to;
    this.clear(fromKeyHash, toKeyHash);
    const range: Doubt = { fromKeyHash, toKeyHash, key: undefined, version: 0, isDoubt: true, isLost };
    this.#ranges.splice(this.#search(fromKeyHash), 0, range);
  }

  clear(from: number, to: number): void {
    const overlapping = [...this.list(from, to)];
    if (from >= to || overlapping.length === 0) return;
    const rest = [
      { ...overlapping[0]!, toKeyHash: from },
      { ...overlapping.at(-1)!, fromKeyHash: to },
    ].filter(({ fromKeyHash, toKeyHash }) => fromKeyHash < toKeyHash);
    this.#ranges.splice(this.#search(from), overlapping.length, ...rest);
  }

  /** Ends the doubt about one key hash. The limit applies to each slot, because all replicas of a slot must decide alike. */
  exempt(keyHash: number): void {
    const slot = keyHashToSlot(keyHash);
    const exemptCount =
      this.#search(slotToFirstKeyHash(slot + 1) - 1) - this.#search(slotToFirstKeyHash(slot));
    if (exemptCount < LIMITS.maxDeletionsInDoubt) this.clear(keyHash, keyHash + 1);
  }
}
