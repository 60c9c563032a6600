/**
 * The order of an engine's keys as a trial sees it: the stored order, plus the keys that the trial has added, minus those that it has
 * removed.
 *
 * Invariants: the stored order does not change during the trial; it has every removed key and no added one.
 */

import { compareBytes, encodeLatin1 } from '../../../base/encoding/short-bytes.js';
import { type KeyRange, rangeBefore } from '../../../base/key-range.js';
import type { KeyRanks, OrderVisitor } from '../../../engine/types.js';
import { bisect, SortedKeys } from './sorted-keys.js';

/** After this many removed keys in a row a walk jumps by rank. Otherwise a loop that pops from one end would take quadratic time. */
const MAX_SKIPPED = 16;
/** For each direction, a trial remembers the removed keys at the start of this many ranges. */
const MAX_REMOVED_RUNS = 64;
const ZERO_BYTE = Buffer.alloc(1);

const toName = (key: Buffer): string => key.toString('latin1');

export class OverlayOrder implements KeyRanks {
  readonly #stored: KeyRanks;
  readonly #meter: (bytes: number) => void;
  readonly #added = new SortedKeys();
  readonly #removed = new SortedKeys();
  readonly #storedRanks = new Map<string, number>();
  /**
   * For the bound at which a walk began, the stored key up to which all are removed. Each pop from a queue would otherwise pass the
   * keys of the earlier ones.
   */
  readonly #removedRuns = { forward: new Map<string, Buffer>(), reverse: new Map<string, Buffer>() };
  /** By how much the result of the last `findRank` differs from the stored rank. */
  #lastShift = 0;

  /** `meter` is called for each key that is visited, and may end the trial. */
  constructor(stored: KeyRanks, meter: (bytes: number) => void) {
    this.#stored = stored;
    this.#meter = meter;
  }

  /** Records that a key has appeared or disappeared. */
  toggle(name: string, isStored: boolean, isPresent: boolean): void {
    const keys = isStored ? this.#removed : this.#added;
    if (isStored === isPresent) keys.delete(name);
    else keys.add(name);
    if (!isStored || !isPresent) return;
    this.#removedRuns.forward.clear();
    this.#removedRuns.reverse.clear();
  }

  findRank(key: Buffer): number {
    this.#meter(key.length);
    this.#lastShift = this.#countShift(toName(key));
    return this.#stored.findRank(key) + this.#lastShift;
  }

  /** Returns by how much the trial has changed the rank of a key. */
  #countShift(name: string): number {
    return this.#added.countBefore(name) - this.#removed.countBefore(name);
  }

  /** Returns the stored rank of an added or removed key. Searches ask for the same few again and again. */
  #findStoredRank(name: string): number {
    let rank = this.#storedRanks.get(name);
    if (rank === undefined) {
      rank = this.#stored.findRank(encodeLatin1(name));
      this.#storedRanks.set(name, rank);
    }
    return rank;
  }

  keyAt(rank: number): Buffer | undefined {
    this.#meter(0);
    // Fast path: callers count from a key whose rank they have just requested, and usually the trial has changed nothing between
    // the two keys.
    const guess = this.#stored.keyAt(rank - this.#lastShift);
    if (guess !== undefined) {
      const name = toName(guess);
      if (this.#countShift(name) === this.#lastShift && !this.#removed.has(name)) return guess;
    }
    return this.#searchRank(rank);
  }

  #searchRank(rank: number): Buffer | undefined {
    const added = this.#added;
    const findRank = (i: number): number => {
      const name = added.at(i)!;
      return this.#findStoredRank(name) + i - this.#removed.countBefore(name);
    };
    const addedBefore = bisect(added.size, (i) => findRank(i) < rank);
    if (addedBefore < added.size && findRank(addedBefore) === rank)
      return encodeLatin1(added.at(addedBefore)!);
    return this.#findKept(rank - addedBefore);
  }

  /** Returns the key with this rank among the stored keys that have not been removed. */
  #findKept(rank: number): Buffer | undefined {
    if (rank < 0) return undefined;
    const removed = this.#removed;
    const removedBefore = bisect(removed.size, (i) => this.#findStoredRank(removed.at(i)!) - i <= rank);
    return this.#stored.keyAt(rank + removedBefore);
  }

  walk(range: KeyRange, isReverse: boolean, visitor: OrderVisitor): void {
    const added = this.#added;
    const first = added.size === 0 ? 0 : added.countBefore(toName(range.from));
    const end =
      first === added.size || range.to === undefined ? added.size : added.countBefore(toName(range.to));
    let rank = isReverse ? end - 1 : first;
    /** Visits the added keys that come before a stored one, or all that are left. Returns whether the walk goes on. */
    const visitAdded = (storedName?: string): boolean => {
      for (; rank >= first && rank < end; rank += isReverse ? -1 : 1) {
        const name = added.at(rank)!;
        if (storedName !== undefined && name < storedName === isReverse) break;
        this.#meter(name.length);
        if (!visitor(encodeLatin1(name))) return false;
      }
      return true;
    };
    let shouldContinue = true;
    this.#walkKept(range, isReverse, (key) => {
      this.#meter(key.length);
      shouldContinue = (first >= end || visitAdded(toName(key))) && visitor(key);
      return shouldContinue;
    });
    if (shouldContinue) visitAdded();
  }

  /** Visits the stored keys that have not been removed. */
  #walkKept(range: KeyRange, isReverse: boolean, visitor: OrderVisitor): void {
    const removed = this.#removed;
    if (removed.size === 0) {
      this.#stored.walk(range, isReverse, visitor);
      return;
    }
    const runs = isReverse ? this.#removedRuns.reverse : this.#removedRuns.forward;
    const bound = isReverse ? range.to : range.from;
    const start = bound && toName(bound);
    let runEnd = start === undefined ? undefined : runs.get(start);
    let rest: KeyRange | undefined = runEnd === undefined ? range : rangeBefore(range, runEnd, !isReverse);
    if (rest.to !== undefined && compareBytes(rest.from, rest.to) >= 0) return;
    let isInRun = true;
    while (rest !== undefined) {
      const skipped: Buffer[] = [];
      this.#stored.walk(rest, isReverse, (key) => {
        if (removed.has(toName(key))) {
          if (isInRun) runEnd = key;
          return skipped.push(key) < MAX_SKIPPED;
        }
        isInRun = false;
        skipped.length = 0;
        return visitor(key);
      });
      const last = skipped[MAX_SKIPPED - 1];
      rest = last && this.#skipRemoved(rest, last, isReverse);
    }
    if (start !== undefined && runEnd !== undefined && runs.size < MAX_REMOVED_RUNS) runs.set(start, runEnd);
  }

  /** Returns the rest of a range, starting at the first key after the removed `key` that has not been removed. */
  #skipRemoved({ from, to }: KeyRange, key: Buffer, isReverse: boolean): KeyRange | undefined {
    const keptBefore = this.#stored.findRank(key) - this.#removed.countBefore(toName(key));
    const next = this.#findKept(isReverse ? keptBefore - 1 : keptBefore);
    if (next === undefined || next.compare(from) < 0 || (to !== undefined && next.compare(to) >= 0))
      return undefined;
    return isReverse ? { from, to: Buffer.concat([next, ZERO_BYTE]) } : { from: next, to };
  }
}
