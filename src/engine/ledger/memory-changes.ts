/**
 * Remembers for the next checkpoint which records of a persistent memory engine differ from the disk.
 *
 * - `CopiedChanges`: copies of the written records, in a ledger. A checkpoint shows one instant, as needed for a log that is
 *   replayed from there.
 * - `MarkedChanges`: for records that merge by version. Replaying their journal over them is idempotent: a record that is there
 *   already changes nothing. So a checkpoint need not show one instant, and nothing is copied: a bitmap remembers which ranges of
 *   key hashes were written to, and the checkpoint reads the live records of these ranges while it runs. A record that is written
 *   after the checkpoint has begun may be on disk with it or not. Both are right: the journal from the beginning of the
 *   checkpoint on is kept and merges it again, and its range is marked in the new bitmap as well.
 *
 *   Keys that are removed for good (purged, evicted) leave no version behind. They are kept in a table of their own, off the
 *   heap, and removed from the disk; a key that exists again by then is written instead.
 *
 * Invariants of `MarkedChanges`:
 * - for each key the disk shows, after a checkpoint, a state that the key had between the checkpoint's beginning and end;
 * - a key in memory that differs from the disk is in a marked range, of the bitmap in use or of the frozen one;
 * - a key on the disk and not in memory is among the removed ones, or in a cleared slot, of either generation.
 */
import { invariant } from '../../base/errors.js';
import { KEY_HASH_END, keyHashToSlot } from '../../base/slots.js';
import { recordChecksum } from '../checksum.js';
import type { MemoryEngine } from '../memory/memory-engine.js';
import type { RecordTable } from '../memory/record-table.js';
import type { DiskWrite } from '../types.js';
import { DirtyRanges } from './dirty-ranges.js';
import { Ledger, LedgerGeneration, type WriteBack } from './ledger.js';

/** Records copied for a checkpoint in one step; no cursor stays open while other code writes. */
const BUFFERED_RECORDS = 64;
const BUFFERED_BYTES = 256 * 1024;
const NO_NOTES: ReadonlyMap<string, Buffer | undefined> = new Map();

export interface MemoryChanges {
  /** Called for each written record. The engine passes `checksum` if it has already computed it. */
  written(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum?: number,
  ): void;
  removed(keyHash: number, key: Buffer): void;
  clearedSlot(slot: number): void;
  cleared(): void;
  prefetch(keyHashes: Float64Array, from: number, to: number): void;
  readonly memoryBytes: number;
  /** The part of the memory that is not on the disk yet. */
  readonly unwrittenBytes: number;
  freeze(): WriteBack | undefined;
  writtenBack(): void;
}

export class CopiedChanges implements MemoryChanges {
  readonly #ledger = new Ledger({ keepsWritten: false });

  written(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum = recordChecksum(key, value),
  ): void {
    this.#ledger.active.table.put(keyHash, key, value, version, expiresAtMs, checksum);
  }

  removed(keyHash: number, key: Buffer): void {
    this.#ledger.active.putTombstone(keyHash, key);
  }

  clearedSlot(slot: number): void {
    this.#ledger.active.clearSlot(slot);
  }

  cleared(): void {
    this.#ledger.active.clear();
  }

  prefetch(keyHashes: Float64Array, from: number, to: number): void {
    this.#ledger.active.table.prefetch(keyHashes, from, to);
  }

  get memoryBytes(): number {
    return this.#ledger.memoryBytes;
  }

  get unwrittenBytes(): number {
    return this.#ledger.unwrittenBytes;
  }

  freeze(): WriteBack | undefined {
    return this.#ledger.freeze()?.writeBack(NO_NOTES);
  }

  writtenBack(): void {
    this.#ledger.writtenBack();
  }
}

/** The changes between two checkpoints. */
interface Generation {
  readonly marked: DirtyRanges;
  /** Tombstones of removed keys, and marks of cleared slots; no records. */
  readonly removals: LedgerGeneration;
}

export class MarkedChanges implements MemoryChanges {
  readonly #memory: MemoryEngine;
  #active: Generation;
  #frozen: Generation | undefined;
  /** False until something of this bucket may be on the disk: then no removal needs to be written. */
  #isOnDisk: boolean;

  constructor(memory: MemoryEngine, isOnDisk: boolean) {
    this.#memory = memory;
    this.#isOnDisk = isOnDisk;
    this.#active = this.#newGeneration();
  }

  #newGeneration(): Generation {
    return { marked: new DirtyRanges(this.#memory.keyCount()), removals: new LedgerGeneration() };
  }

  written(keyHash: number): void {
    this.#active.marked.mark(keyHash);
  }

  removed(keyHash: number, key: Buffer): void {
    const { removals } = this.#active;
    // In a slot cleared since the last checkpoint nothing is left on the disk.
    if (this.#isOnDisk && !removals.hidesSlot(keyHashToSlot(keyHash))) removals.putTombstone(keyHash, key);
  }

  clearedSlot(slot: number): void {
    if (this.#isOnDisk) this.#active.removals.clearSlot(slot);
  }

  cleared(): void {
    if (this.#isOnDisk) this.#active.removals.clear();
  }

  prefetch(): void {}

  get memoryBytes(): number {
    return countMemoryBytes(this.#active) + countMemoryBytes(this.#frozen);
  }

  /** Counts only removed keys: written records are not held twice. */
  get unwrittenBytes(): number {
    return this.#active.removals.memoryBytes + (this.#frozen?.removals.memoryBytes ?? 0);
  }

  freeze(): WriteBack | undefined {
    invariant(this.#frozen === undefined, 'changes are frozen while others are written back');
    const frozen = this.#active;
    if (frozen.removals.isEmpty && frozen.marked.isEmpty) return undefined;
    this.#frozen = frozen;
    this.#active = this.#newGeneration();
    this.#isOnDisk = true;
    return {
      cleared: frozen.removals.clearedRanges(),
      writes: { [Symbol.iterator]: () => this.#writes(frozen) },
      // An upper bound: when only some of the keys were written to, the checkpoint ends earlier than it might.
      writeCount: this.#memory.keyCount() + frozen.removals.table.count,
      notes: NO_NOTES,
    };
  }

  writtenBack(): void {
    this.#frozen = undefined;
  }

  /** Yields the changes to write, each in its state at the time it is requested. */
  *#writes(generation: Generation): Generator<DiskWrite> {
    for (const { fromKeyHash, toKeyHash } of generation.marked.parts()) {
      let next = fromKeyHash;
      while (next < toKeyHash) {
        const buffered: DiskWrite[] = [];
        next = this.#memory.collectWrites(next, toKeyHash, BUFFERED_RECORDS, BUFFERED_BYTES, buffered);
        yield* buffered;
      }
    }
    yield* this.#removals(generation);
    // Keys removed before the writer reached them still have the record of an earlier checkpoint on disk.
    yield* this.#removals(this.#active);
  }

  /** Yields the current state of each removed key. More keys may be removed meanwhile. */
  *#removals({ removals }: Generation): Generator<DiskWrite> {
    let next = 0;
    while (next < KEY_HASH_END) {
      const buffered: { readonly keyHash: number; readonly key: Buffer }[] = [];
      next = collectKeys(removals.table, next, buffered);
      for (const { keyHash, key } of buffered) {
        const existing = this.#memory.stored(keyHash, key);
        if (existing === undefined) yield { keyHash, key, value: undefined, version: 0, expiresAtMs: 0 };
        else yield { keyHash, key, ...existing };
      }
    }
  }
}

/** Copies keys from `fromKeyHash` on, either all keys with one key hash or none. Returns the key hash to continue with. */
function collectKeys(
  table: RecordTable,
  fromKeyHash: number,
  into: { keyHash: number; key: Buffer }[],
): number {
  let lastKeyHash = -1;
  for (const cursor = table.cursor(fromKeyHash); cursor.reference !== 0; cursor.next()) {
    const { keyHash, reference } = cursor;
    if (into.length >= BUFFERED_RECORDS && keyHash !== lastKeyHash) return keyHash;
    lastKeyHash = keyHash;
    into.push({ keyHash, key: table.key(reference) });
  }
  return KEY_HASH_END;
}

function countMemoryBytes(generation: Generation | undefined): number {
  return generation === undefined ? 0 : generation.marked.memoryBytes + generation.removals.memoryBytes;
}
