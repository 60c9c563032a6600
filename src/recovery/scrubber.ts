/**
 * Reads all stored data in the background, slot by slot, so that damage is found while other replicas are intact. Otherwise,
 * damage to data that is rarely written and never read would be noticed only after the last intact replica is gone.
 *
 * Reading verifies the checksum of each record. Then the records of the slot are compared with its stored digest, which detects
 * records that have vanished from the disk or reappeared. A slot that is read in several batches is compared only if it has the
 * same digest at each of them. The keys of collections are passed on, to have their counts checked (`collection-scrubber.ts`).
 *
 * The files of a table in memory have their records in the order of writing, so they are read once, before its slots.
 *
 * Invariant: the scrubber uses at most its share of the event loop's time, even if a round takes very long.
 */
import { QuoinError } from '../base/errors.js';
import { isElementsBucket } from '../base/key-mapping.js';
import { SLOT_COUNT, slotToFirstKeyHash } from '../base/slots.js';
import { TimeBudget } from '../base/time-budget.js';
import { parseBucketId } from '../engine/disk/table-names.js';
import type { EngineHost, HostedTable } from '../engine/engine-host.js';
import { isTruncatedKey } from '../engine/legacy/truncated-keys.js';
import type { RangeDigest } from '../engine/types.js';
import type { Clock } from '../env/env.js';
import { isMarked } from '../types/collections/stored-value.js';

/** Maximum fraction of the event loop's time that the scrubber uses. */
const SHARE = 0.02;
/** The largest batch. A batch also ends when its time is used up. */
const BATCH_BYTES = 256 * 1024;
const BUSY_PAUSE_MS = 20;
const NOTHING: RangeDigest = { digest: 0, count: 0 };
/** Fraction of the interval after which the first round begins. */
const FIRST_ROUND_SHARE = 1 / 24;

const isSameDigest = (one: RangeDigest, other: RangeDigest): boolean =>
  one.digest === other.digest && one.count === other.count;

export interface ScrubberOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly engines: Pick<EngineHost, 'storedTables'>;
  /** The interval between rounds, or 0 to disable scrubbing. */
  readonly intervalMs: number;
  /**
   * Called when a slot of a table is damaged or does not have the expected content. `isLost` means that there is no intact copy
   * of it in memory.
   */
  readonly onDamaged: (table: string, slot: number, error: Error, isLost: boolean) => void;
  /** Default: `SHARE`. */
  readonly share?: number;
  /** Absent: the counts of collections are not checked. */
  readonly collections?: {
    /** True while the checker cannot accept more keys. */
    readonly isBusy: boolean;
    check(bucketId: number, key: Buffer): void;
  };
}

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly #budget: TimeBudget;
  #nextRoundMs: number;
  #nextStepMs = 0;
  /** Names of the tables that remain in this round. The last one is being read. */
  #tables: string[] = [];
  /** The search for damage in the files of the current table while it runs, and then its result. Neither is there for other tables. */
  #search: Iterator<void, ReadonlyMap<number, Error>> | undefined;
  #searched: HostedTable['disk'];
  #fileDamage: ReadonlyMap<number, Error> | undefined;
  #slot = 0;
  #keyHash = 0;
  /** The digest of the current slot at each batch so far, or undefined if it has changed. It may change back before the last one. */
  #expected: RangeDigest | undefined;
  /** The digest of the batches read so far. */
  #found: RangeDigest = NOTHING;
  /** Keys of the last batch that may have collections, and are not checked yet. */
  readonly #unchecked: { readonly bucketId: number; readonly key: Buffer }[] = [];
  /** Whether the current slot has a truncated key. Its stored digest counts the key at full length, so it cannot be compared. */
  #hasTruncatedKey = false;
  scrubbedBytes = 0;
  rounds = 0;

  constructor(options: ScrubberOptions) {
    this.#options = options;
    this.#budget = new TimeBudget(options.clock, options.share ?? SHARE);
    this.#nextRoundMs = options.clock.monotonicMs() + options.intervalMs * FIRST_ROUND_SHARE;
  }

  /** When `tick` next has work to do. */
  get nextDueMs(): number {
    if (this.#options.intervalMs === 0) return Number.POSITIVE_INFINITY;
    return this.#tables.length === 0 ? Math.max(this.#nextRoundMs, this.#nextStepMs) : this.#nextStepMs;
  }

  /** Reads one batch when it is due. Call it regularly. */
  tick(nowMs: number): void {
    const { engines, intervalMs, collections } = this.#options;
    if (intervalMs === 0 || nowMs < this.#nextStepMs) return;
    if (this.#tables.length === 0) {
      if (nowMs < this.#nextRoundMs) return;
      this.#nextRoundMs = nowMs + intervalMs;
      this.#tables = [...engines.storedTables().keys()];
    }
    if (collections?.isBusy === true) {
      this.#nextStepMs = nowMs + BUSY_PAUSE_MS;
      return;
    }
    this.#budget.run(() => {
      if (this.#unchecked.length === 0) this.#step();
      while (this.#unchecked.length > 0 && collections?.isBusy === false && this.#budget.hasTime()) {
        const { bucketId, key } = this.#unchecked.pop()!;
        collections.check(bucketId, key);
      }
    });
    this.#nextStepMs = this.#budget.nextDueMs;
  }

  /** Reads a whole round, and yields before each short step. It takes the place of `tick`. */
  *readAll(): Generator<void> {
    this.#tables = [...this.#options.engines.storedTables().keys()];
    while (this.#tables.length > 0) {
      yield;
      this.#budget.run(() => {
        do this.#step();
        while (this.#tables.length > 0 && this.#budget.hasTime());
      });
    }
  }

  #step(): void {
    const name = this.#tables.at(-1)!;
    const table = this.#options.engines.storedTables().get(name);
    if (table !== undefined && this.#searchFiles(table)) return;
    // Slots without keys are skipped.
    while (table !== undefined && this.#slot < SLOT_COUNT && table.engine.keyCountInSlot(this.#slot) === 0)
      this.#nextSlot();
    if (table === undefined || this.#slot === SLOT_COUNT) {
      this.#tables.pop();
      this.#beginSearch(undefined);
      this.#slot = 0;
      this.#keyHash = 0;
      if (this.#tables.length === 0) this.rounds++;
      return;
    }
    try {
      const damage = this.#fileDamage?.get(this.#slot);
      if (damage !== undefined) throw damage;
      const from = Math.max(this.#keyHash, slotToFirstKeyHash(this.#slot));
      const isWhole = this.#read(table, parseBucketId(name));
      this.#note(table, from, isWhole ? slotToFirstKeyHash(this.#slot + 1) : this.#keyHash);
      if (!isWhole) return;
      this.#verify(table);
    } catch (error) {
      // Other errors do not concern a single slot.
      if (!(error instanceof QuoinError) || error.code !== 'VALUE_DAMAGED') throw error;
      // The copy in memory is intact, and is written to the disk again.
      table.engine.rewriteSlot?.(this.#slot);
      this.#options.onDamaged(name, this.#slot, error, table.disk === undefined);
    }
    this.#nextSlot();
  }

  /** Takes a step of the search in the table's files. Returns false if it is done, or the table needs none. */
  #searchFiles({ disk }: HostedTable): boolean {
    // A table may be dropped and made again between two steps.
    if (disk !== this.#searched) this.#beginSearch(disk);
    if (this.#fileDamage !== undefined) return false;
    const step = this.#search?.next();
    if (step?.done === true) this.#fileDamage = step.value;
    return step !== undefined;
  }

  #beginSearch(disk: HostedTable['disk']): void {
    this.#searched = disk;
    this.#search = disk?.findDamage?.();
    this.#fileDamage = undefined;
  }

  #nextSlot(): void {
    this.#slot++;
    this.#hasTruncatedKey = false;
    this.#keyHash = slotToFirstKeyHash(this.#slot);
  }

  /** Reads the next batch of the current slot. Returns true at the end of the slot. */
  #read({ engine, disk }: HostedTable, bucketId: number | undefined): boolean {
    const checksCollections = bucketId !== undefined && this.#options.collections !== undefined;
    let left = BATCH_BYTES;
    let lastKeyHash = -1;
    let isWhole = true;
    (this.#fileDamage === undefined ? (disk ?? engine) : engine).scan(
      Math.max(this.#keyHash, slotToFirstKeyHash(this.#slot)),
      slotToFirstKeyHash(this.#slot + 1),
      (keyHash, key, { value }) => {
        // Keys with the same key hash are read together, because the next batch resumes at a hash.
        if (lastKeyHash !== -1 && keyHash !== lastKeyHash && (left <= 0 || !this.#budget.hasTime())) {
          this.#keyHash = keyHash;
          isWhole = false;
          return false;
        }
        lastKeyHash = keyHash;
        if (bucketId !== undefined && isTruncatedKey(bucketId, keyHash, key)) this.#hasTruncatedKey = true;
        if (checksCollections && !isElementsBucket(bucketId) && isMarked(value))
          this.#unchecked.push({ bucketId, key: Buffer.from(key) });
        left -= key.length + value.length;
        this.scrubbedBytes += key.length + value.length;
        return true;
      },
    );
    return isWhole;
  }

  #getExpectedDigest({ engine }: HostedTable): RangeDigest {
    return { digest: engine.digestOfSlot(this.#slot), count: engine.keyCountInSlot(this.#slot) };
  }

  /** Adds the digest of a batch that was just read. */
  #note(table: HostedTable, fromKeyHash: number, toKeyHash: number): void {
    // For a table with a copy in memory, the digest describes that copy.
    if (table.disk !== undefined) return;
    const current = this.#getExpectedDigest(table);
    if (fromKeyHash === slotToFirstKeyHash(this.#slot)) {
      this.#expected = current;
      this.#found = NOTHING;
    } else if (this.#expected !== undefined && !isSameDigest(current, this.#expected))
      this.#expected = undefined;
    const { digest, count } = table.engine.digestOfRange(fromKeyHash, toKeyHash);
    this.#found = { digest: (this.#found.digest + digest) >>> 0, count: this.#found.count + count };
  }

  #verify(table: HostedTable): void {
    if (table.disk !== undefined || this.#hasTruncatedKey || table.engine.isCounting?.(this.#slot) === true)
      return;
    if (this.#expected !== undefined && !isSameDigest(this.#expected, this.#found))
      throw new QuoinError('VALUE_DAMAGED', `slot ${this.#slot} does not hold the records that were written`);
  }
}
