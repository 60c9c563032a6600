/**
 * Recomputes the statistics of slots that contain records with damaged headers. Such a record's contribution is unknown, because
 * it is derived from bytes that can no longer be read.
 *
 * A small slot is counted at once. A large one is counted incrementally while its records change: changes to records that have
 * already been counted are also added to the new statistics.
 */
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import type { SlotStatistics } from '../slot-statistics.js';

/** Records that are counted without a pause. */
const RECORDS_AT_ONCE = 4096;

/** Returns false to stop. */
export type CountVisitor = (keyHash: number, digest: number, dataBytes: number) => boolean;

/** An engine whose records are counted. */
export interface CountedRecords {
  /** Visits the readable records in key hash order. */
  visitCounted(fromKeyHash: number, toKeyHash: number, visitor: CountVisitor): void;
}

/** What the records of a slot before `nextKeyHash` contribute to its statistics. */
interface Count {
  readonly slot: number;
  nextKeyHash: number;
  keys: number;
  digest: number;
  bytes: number;
}

export class SlotRecount {
  readonly #statistics: SlotStatistics;
  readonly #records: CountedRecords;
  readonly #slots = new Set<number>();
  /** Key hashes of records with damaged headers, which the statistics exclude, or will exclude after the next count. */
  readonly #excluded = new Set<number>();
  /** The large slot that is being counted. */
  #count: Count | undefined;
  #isCounting = false;

  constructor(statistics: SlotStatistics, records: CountedRecords) {
    this.#statistics = statistics;
    this.#records = records;
  }

  /** Whether there is nothing to count. */
  get isEmpty(): boolean {
    return this.#slots.size === 0;
  }

  /** Whether the engine must report record changes to `changed`. */
  get followsChanges(): boolean {
    return this.#slots.size + this.#excluded.size > 0;
  }

  has(slot: number): boolean {
    return this.#slots.has(slot);
  }

  /** Excludes the record with this key hash, whose header is damaged, and schedules a recount of its slot. */
  exclude(keyHash: number): void {
    if (this.#excluded.has(keyHash)) return;
    const slot = keyHashToSlot(keyHash);
    this.#excluded.add(keyHash);
    this.#slots.add(slot);
    // The count in progress has already included the record, which was still readable then, so it must restart.
    if (this.#count?.slot === slot && keyHash < this.#count.nextKeyHash) this.#count = undefined;
  }

  /** Called when a record was written or removed, with the resulting differences in its slot's statistics. */
  changed(keyHash: number, keys: number, digest: number, bytes: number): void {
    this.#excluded.delete(keyHash);
    const count = this.#count;
    if (count?.slot === keyHashToSlot(keyHash) && keyHash < count.nextKeyHash)
      add(count, keys, digest, bytes);
  }

  clearedSlot(slot: number): void {
    this.#slots.delete(slot);
    if (this.#count?.slot === slot) this.#count = undefined;
    for (const keyHash of this.#excluded) if (keyHashToSlot(keyHash) === slot) this.#excluded.delete(keyHash);
  }

  clear(): void {
    this.#slots.clear();
    this.#excluded.clear();
    this.#count = undefined;
  }

  /** Counts all small slots. */
  countSmall(): void {
    if (this.#isCounting) return;
    for (const slot of this.#slots)
      if (this.#statistics.keysInSlot(slot) <= RECORDS_AT_ONCE)
        this.#advanceRecount(beginCount(slot), Number.POSITIVE_INFINITY);
  }

  /** Counts the next part of a large slot. To be called regularly. */
  advance(): void {
    this.countSmall();
    const [slot] = this.#slots;
    if (slot === undefined || this.#isCounting) return;
    this.#count ??= beginCount(slot);
    this.#advanceRecount(this.#count, RECORDS_AT_ONCE);
  }

  #advanceRecount(count: Count, maxRecords: number): void {
    const { slot } = count;
    const end = slotToFirstKeyHash(slot + 1);
    let leftRecords = maxRecords;
    let lastKeyHash = -1;
    let nextKeyHash = end;
    this.#isCounting = true;
    try {
      this.#records.visitCounted(count.nextKeyHash, end, (keyHash, digest, dataBytes) => {
        if (leftRecords <= 0 && keyHash !== lastKeyHash) {
          nextKeyHash = keyHash;
          return false;
        }
        lastKeyHash = keyHash;
        leftRecords--;
        add(count, 1, digest, dataBytes);
        return true;
      });
    } finally {
      this.#isCounting = false;
    }
    count.nextKeyHash = nextKeyHash;
    if (nextKeyHash < end) return;
    this.#statistics.clearSlot(slot);
    this.#statistics.add(slot, count.keys, count.digest, count.bytes);
    this.#slots.delete(slot);
    if (this.#count?.slot === slot) this.#count = undefined;
  }
}

function beginCount(slot: number): Count {
  return { slot, nextKeyHash: slotToFirstKeyHash(slot), keys: 0, digest: 0, bytes: 0 };
}

function add(count: Count, keys: number, digest: number, bytes: number): void {
  count.keys += keys;
  count.digest = (count.digest + digest) >>> 0;
  count.bytes += bytes;
}
