/**
 * Finds the expired records of one bucket in the slots of one group, oldest first. The result is only a hint: `quoin.expire`
 * checks version and time again, so nothing here is replicated or stored.
 *
 * Invariants:
 * - a record that expires is covered by a bound of the tree, or is among the reported ones;
 * - `find` reports no record while the removal of earlier ones is in flight, unless that takes longer than `RETRY_MS`.
 */
import { KEY_HASHES_PER_SLOT, keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import type { Engine } from '../../engine/types.js';
import type { MissingSlots } from '../slots/missing-slots.js';
import type { SlotSet } from '../slots/slot-ranges.js';
import { ExpiryTree, NO_EXPIRY_MS } from './expiry-tree.js';

/** A range with more records is split. */
const RANGE_RECORDS = 128;
/** A missing slot is tried again after this time, and so is a removal that may have been lost. */
const RETRY_MS = 1000;
/** The work of a round is counted in scanned records. These are the costs of its other steps. */
const RANGE_COST = 8;
const REMOVAL_COST = 4;
/** Keys enter the log, so their size counts too. */
const KEY_BYTES_PER_COST = 64;
/** During a backlog each written record adds twice the work of a removal to the next round, so that no writer outruns the search. */
const WORK_PER_WRITE = 2 * (1 + REMOVAL_COST);
const MAX_EXTRA_WORK = 128 * 1024;

interface ExpiredRecord {
  readonly keyHash: number;
  readonly key: Buffer;
  readonly version: number;
  readonly expiresAtMs: number;
}

export interface ExpiringRecords {
  readonly engine: Engine;
  /** Returns the number of records that the removal of this expired one deletes. */
  countRemovedWith(key: Buffer): number;
}

type Missing = Pick<MissingSlots, 'nextFrom'>;
const NONE_MISSING: Missing = { nextFrom: () => undefined };

function hasMissingSlot(missing: Missing, fromKeyHash: number, toKeyHash: number): boolean {
  return (missing.nextFrom(keyHashToSlot(fromKeyHash)) ?? SLOT_COUNT) <= keyHashToSlot(toKeyHash - 1);
}

export class ExpirySearch {
  readonly #records: ExpiringRecords;
  readonly #slots: SlotSet;
  readonly #tree = new ExpiryTree();
  #reported: ExpiredRecord[] = [];
  #awaitsRemovalUntilMs = 0;
  #workLeft = 0;
  #extraWork = 0;
  /** Whether the last round has used up its work. */
  hasBacklog = false;

  constructor(records: ExpiringRecords, slots: SlotSet) {
    this.#records = records;
    this.#slots = slots;
  }

  /** The log time from which there may be something to find. */
  get dueMs(): number {
    return this.#reported.length > 0 ? 0 : this.#tree.boundMs;
  }

  /** Called for each record that is written. */
  noteWrite(): void {
    if (this.hasBacklog && this.#extraWork < MAX_EXTRA_WORK) this.#extraWork += WORK_PER_WRITE;
  }

  /** Called for each record that is written with an expiry time. */
  add(keyHash: number, expiresAtMs: number): void {
    const keyCount = this.#records.engine.keyCountInSlot(keyHashToSlot(keyHash));
    this.#tree.add(keyHash, expiresAtMs, (KEY_HASHES_PER_SLOT * RANGE_RECORDS) / Math.max(1, keyCount));
  }

  /** Called for a slot that has come from another group, which may have left its records in the shared engine. */
  addSlot(slot: number): void {
    this.#tree.invalidate(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
  }

  noteRemovalApplied(): void {
    this.#awaitsRemovalUntilMs = 0;
  }

  /** Returns records that have expired at `nowMs`. Finding and removing them costs about as much as scanning `work` records. */
  find(work: number, nowMs: number, missing: Missing): readonly ExpiredRecord[] {
    if (nowMs < this.#awaitsRemovalUntilMs) return [];
    // A removal marker stays until its last elements are gone, and any removal can be lost with its leader.
    for (const { keyHash, key, version } of this.#reported)
      if (
        hasMissingSlot(missing, keyHash, keyHash + 1) ||
        this.#records.engine.getVersion(keyHash, key) === version
      )
        this.add(keyHash, nowMs);
    this.#reported = [];
    const found = this.findMore(work + this.#extraWork, nowMs, missing);
    this.#extraWork = 0;
    this.hasBacklog = this.#workLeft <= 0;
    if (found.length > 0) this.#awaitsRemovalUntilMs = nowMs + RETRY_MS;
    return found;
  }

  /** Returns whether `findMore` may find anything. */
  hasMore(nowMs: number): boolean {
    return this.#tree.boundMs <= nowMs;
  }

  /** Continues the search without waiting for the removals in flight, some of whose records it may return again. */
  findMore(work: number, nowMs: number, missing = NONE_MISSING): readonly ExpiredRecord[] {
    const first = this.#reported.length;
    for (this.#workLeft = work; this.#workLeft > 0 && this.hasMore(nowMs); this.#workLeft -= RANGE_COST)
      this.#tree.scanEarliest((from, to) => {
        if (!hasMissingSlot(missing, from, to)) return this.#scan(from, to, nowMs);
        // A missing slot may be unreadable, and must not delay its neighbours.
        return to - from > KEY_HASHES_PER_SLOT ? undefined : nowMs + RETRY_MS;
      });
    return this.#reported.slice(first);
  }

  /** Reports the expired records of a range, and returns the earliest expiry of the others, or undefined if the range is too large. */
  #scan(fromKeyHash: number, toKeyHash: number, nowMs: number): number | undefined {
    const maxCount = toKeyHash - fromKeyHash > 1 ? RANGE_RECORDS : Number.POSITIVE_INFINITY;
    const expired: ExpiredRecord[] = [];
    let boundMs = NO_EXPIRY_MS;
    let count = 0;
    this.#slots.forEachPart(fromKeyHash, toKeyHash, (from, to) => {
      this.#records.engine.scanVersions(from, to, (keyHash, key, version, expiresAtMs) => {
        if (expiresAtMs > nowMs) boundMs = Math.min(boundMs, expiresAtMs);
        else if (expiresAtMs !== 0) expired.push({ keyHash, key, version, expiresAtMs });
        return ++count <= maxCount;
      });
      return count <= maxCount;
    });
    if (count <= maxCount)
      for (const record of expired) {
        if (this.#workLeft > 0) this.#report(record);
        else boundMs = Math.min(boundMs, record.expiresAtMs);
      }
    this.#workLeft -= count;
    return count <= maxCount ? boundMs : undefined;
  }

  #report(record: ExpiredRecord): void {
    const { key } = record;
    this.#workLeft -= REMOVAL_COST * this.#records.countRemovedWith(key) + key.length / KEY_BYTES_PER_COST;
    this.#reported.push(record);
  }
}
