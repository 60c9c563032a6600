/**
 * The latest changes of one bucket in one group, in the order of the group's log, bounded in bytes.
 *
 * Large values are counted apart and are dropped without their changes, so they never push out the changes of other keys. Changes
 * and values that a reader may still need can exceed the limit (`history-budget.ts`).
 *
 * Invariants:
 * - the history has every change whose version is above `since`;
 * - versions ascend. All changes of one command or transaction have the same version, and are dropped together.
 */

import { LIMITS } from '../../base/limits.js';
import { QueuePool } from '../../base/memory/retained-bytes.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';

export interface HistoryPart {
  readonly changes: readonly KeyChangeRecord[];
  /** Whether these are all changes in the requested range. If false, more follow. */
  readonly isAll: boolean;
}

/** Memory for a change besides its key and value. */
const OVERHEAD_BYTES = 200;
/** The front of the list is cut off once it has this many dropped changes, and they are half of it. */
const COMPACTED_LENGTH = 1024;
/** How many calls of `age` a change, or a large value, survives beyond the limit after it was added or read. */
const CHANGE_GRACE = 5;
const VALUE_GRACE = 30;
const NO_BYTES = Buffer.alloc(0);
/** Replaces dropped changes until the list is cut, so that their memory is free at once. */
const DROPPED: KeyChangeRecord = {
  type: 'delete',
  keyHash: 0,
  key: NO_BYTES,
  value: NO_BYTES,
  version: 0,
  expiresAtMs: 0,
  commandId: 0,
};

export function sizeOfChange({ key, value }: KeyChangeRecord): number {
  return key.length + value.length + OVERHEAD_BYTES;
}

export function hasLargeValue({ value }: KeyChangeRecord): boolean {
  return value.length > LIMITS.maxSmallChangeValueBytes;
}

export function omitValue(change: KeyChangeRecord): KeyChangeRecord {
  return { ...change, value: NO_BYTES, isValueOmitted: true };
}

/** Within one version only the last change of a key counts: no client has seen the others. */
export function keepLastPerKey(changes: readonly KeyChangeRecord[]): readonly KeyChangeRecord[] {
  if (changes.length < 2) return changes;
  return [...new Map(changes.map((change) => [change.key.toString('latin1'), change])).values()];
}

export class ChangeHistory {
  since: number;
  /** The version of the last command that emptied the bucket. */
  clearedAt = 0;
  /** When the history was last requested; undefined if never. */
  usedAtMs: number | undefined;
  /** The limit for the changes, and separately for their large values. */
  #maxBytes: number = LIMITS.maxChangeHistoryBytes;
  readonly #pool = new QueuePool();
  #changeBytes = 0;
  #valueBytes = 0;
  #changes: KeyChangeRecord[] = [];
  /** Position of the oldest change. Those before it are dropped. */
  #first = 0;
  /** No change before this position has a large value. */
  #firstValue = 0;
  /** For each interval between calls of `age`, newest first, the version above which readers may still need the changes. */
  readonly #needed: number[] = [];
  #changesNeededAbove = Number.POSITIVE_INFINITY;
  #valuesNeededAbove = Number.POSITIVE_INFINITY;

  constructor(since: number) {
    this.since = since;
  }

  get excessChangeBytes(): number {
    return Math.max(0, this.#changeBytes - this.#maxBytes);
  }

  get excessValueBytes(): number {
    return Math.max(0, this.#valueBytes - this.#maxBytes);
  }

  add(change: KeyChangeRecord): void {
    this.#changes.push({
      ...change,
      key: this.#pool.detach(change.key),
      value: this.#pool.detach(change.value),
    });
    const valueBytes = hasLargeValue(change) ? change.value.length : 0;
    this.#valueBytes += valueBytes;
    this.#changeBytes += sizeOfChange(change) - valueBytes;
    this.#trim();
  }

  limitTo(maxBytes: number): void {
    this.#maxBytes = maxBytes;
    this.#trim();
  }

  /** Lets the changes above this version exceed the limit for a while. */
  retainAbove(version: number): void {
    this.#needed[0] = Math.min(version, this.#needed[0] ?? version);
    this.#changesNeededAbove = Math.min(version, this.#changesNeededAbove);
    this.#valuesNeededAbove = Math.min(version, this.#valuesNeededAbove);
  }

  /** Called every second after the first `retainAbove`, with the version that the log has reached. */
  age(reached: number): void {
    if (this.#needed.length === 0) return;
    if (this.#needed.unshift(reached) > VALUE_GRACE) this.#needed.pop();
    this.#changesNeededAbove = Math.min(...this.#needed.slice(0, CHANGE_GRACE));
    this.#valuesNeededAbove = Math.min(...this.#needed);
    this.#trim();
  }

  #trim(): void {
    while (this.excessValueBytes > 0 && this.#findOldestValue().version <= this.#valuesNeededAbove)
      this.#dropOldestValue();
    while (this.excessChangeBytes > 0 && this.#changes[this.#first]!.version <= this.#changesNeededAbove)
      this.#dropOldest();
  }

  /** Frees about this much of the excess, whether readers need it or not. Returns by how much the excess has fallen. */
  release(bytes: number): number {
    const measure = (): number => this.excessChangeBytes + this.excessValueBytes;
    const before = measure();
    if (this.excessValueBytes > 0) this.#dropOldestValue();
    else while (this.excessChangeBytes > 0 && before - measure() < bytes) this.#dropOldest();
    return before - measure();
  }

  /** Returns the oldest change with a large value. There must be one. */
  #findOldestValue(): KeyChangeRecord {
    while (!hasLargeValue(this.#changes[this.#firstValue]!)) this.#firstValue++;
    return this.#changes[this.#firstValue]!;
  }

  #dropOldestValue(): void {
    const change = this.#findOldestValue();
    this.#valueBytes -= change.value.length;
    this.#changes[this.#firstValue] = omitValue(change);
  }

  #dropOldest(): void {
    const changes = this.#changes;
    const { version } = changes[this.#first]!;
    for (; changes[this.#first]?.version === version; this.#first++) {
      const change = changes[this.#first]!;
      const valueBytes = hasLargeValue(change) ? change.value.length : 0;
      this.#valueBytes -= valueBytes;
      this.#changeBytes -= sizeOfChange(change) - valueBytes;
      changes[this.#first] = DROPPED;
    }
    this.since = version;
    const isDue = this.#first >= Math.max(COMPACTED_LENGTH, changes.length / 2);
    if (!isDue && this.#first < changes.length) return;
    this.#changes = changes.slice(this.#first);
    this.#firstValue = Math.max(0, this.#firstValue - this.#first);
    this.#first = 0;
  }

  /** Forgets all changes up to this version. */
  restart(version: number): void {
    this.#changes = [];
    this.#first = 0;
    this.#firstValue = 0;
    this.#changeBytes = 0;
    this.#valueBytes = 0;
    this.since = version;
  }

  /** Returns whether there is a change above this version. */
  hasAfter(version: number): boolean {
    return (this.#changes.at(-1)?.version ?? 0) > version;
  }

  /** Returns the changes above one version and up to another, as many as fit, but all or none of the same version. */
  between(version: number, through: number, maxBytes: number): HistoryPart {
    const changes = this.#changes;
    let from = this.#first;
    let end = changes.length;
    while (from < end) {
      const middle = (from + end) >>> 1;
      if (changes[middle]!.version > version) end = middle;
      else from = middle + 1;
    }
    let sizeBytes = 0;
    for (end = from; (changes[end]?.version ?? Number.POSITIVE_INFINITY) <= through; end++) {
      const change = changes[end]!;
      if (sizeBytes > maxBytes && change.version !== changes[end - 1]!.version)
        return { changes: changes.slice(from, end), isAll: false };
      sizeBytes += sizeOfChange(change);
    }
    return { changes: changes.slice(from, end), isAll: true };
  }
}
