/**
 * A table of records in memory, ordered by (key hash, key): the ordered index over the record store. The memory engine uses one,
 * and so does every generation of a ledger, with tombstones for keys removed from the layers below.
 *
 * Invariant: a reference is valid until the next write to the table.
 */
import { invariant } from '../../base/errors.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import { keyHashToSlot } from '../../base/slots.js';
import { recordChecksum, recordDigest } from '../checksum.js';
import { mergeOrder } from '../merge-order.js';
import type { EngineRecord } from '../record.js';
import type { EngineMergeResult } from '../types.js';
import { ACCESS_WORDS, AccessOrder } from './access-order.js';
import type { IndexCursor } from './index-cursor.js';
import { OrderedIndex } from './ordered-index.js';
import { RecordStore } from './record-store.js';

/** Approximate size of an index entry: eight bytes at a load between a half and four fifths. */
const INDEX_ENTRY_BYTES = 14;

export class RecordTable {
  readonly #records: RecordStore;
  readonly #index: OrderedIndex;
  /** The order of use, in a table that keeps it. */
  readonly order: AccessOrder | undefined;
  /** Digest and bytes of the record that the last `put`, `merge` or `remove` replaced, if there was one. */
  replacedDigest = 0;
  replacedBytes = 0;
  replacedTombstone = false;
  /** The record that the last `merge` found; version and expiry are 0 when there was none. */
  foundRecord = false;
  foundVersion = 0;
  foundExpiresAtMs = 0;
  /** Contribution of the last applied `merge` to the digest of its slot. */
  mergedDigest = 0;

  constructor(options: { readonly keepsOrder: boolean } = { keepsOrder: false }) {
    const { keepsOrder } = options;
    this.#records = new RecordStore({ ownWords: keepsOrder ? ACCESS_WORDS : 0, fine: keepsOrder });
    this.#index = new OrderedIndex(this.#records);
    this.order = keepsOrder ? new AccessOrder(this.#records) : undefined;
  }

  /** Number of entries, including tombstones. */
  get count(): number {
    return this.#index.count;
  }

  get memoryBytes(): number {
    return this.#records.memoryBytes + this.#index.memoryBytes + (this.order?.memoryBytes ?? 0);
  }

  /** The part of the memory that is allocated for records. */
  get slabBytes(): number {
    return this.#records.memoryBytes;
  }

  /** The part of the memory that is free for new records. */
  get freeBytes(): number {
    return this.#records.freeBytes;
  }

  /** See `AccessTracker.isFull`. */
  get isFull(): boolean {
    return this.#records.isFull;
  }

  /** Approximate memory for a record with this many bytes of key and value, including its index entry. */
  recordBytes(dataBytes: number): number {
    return this.#records.recordBytes(dataBytes) + INDEX_ENTRY_BYTES;
  }

  /** The reference of a record or tombstone; 0 when there is neither. */
  find(keyHash: number, key: Uint8Array): number {
    return this.#index.find(keyHash, key);
  }

  /** See `Engine.prefetch`. */
  prefetch(keyHashes: Float64Array, from: number, to: number): void {
    this.#index.prefetch(keyHashes, from, to);
  }

  isTombstone(reference: number): boolean {
    return this.#records.isTombstone(reference);
  }

  /** Notes that the layers below lack the key of a record. Only a record with an empty value keeps the mark. */
  markNew(reference: number): void {
    this.#records.markNew(reference);
  }

  isMarkedNew(reference: number): boolean {
    return this.#records.isMarkedNew(reference);
  }

  /** Inserts or replaces. True when there was an entry; then `replacedDigest` and `replacedBytes` describe it. */
  put(
    keyHash: number,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    checksum: number,
    tombstone = false,
  ): boolean {
    const found = this.#index.seek(keyHash, key);
    if (found === 0) {
      const reference = this.#records.allocate(
        keyHash,
        key,
        value,
        version,
        expiresAtMs,
        checksum,
        tombstone,
      );
      this.#index.insertAtSeek(keyHash, key, reference);
      this.order?.add(keyHashToSlot(keyHash), reference);
      return false;
    }
    this.#noteReplaced(found);
    const reference = this.#records.replace(
      found,
      keyHash,
      key,
      value,
      version,
      expiresAtMs,
      checksum,
      tombstone,
    );
    if (reference !== found) this.#index.replaceFound(reference);
    if (this.order !== undefined) this.#noteUse(this.order, keyHashToSlot(keyHash), found, reference);
    return true;
  }

  /**
   * Puts a record unless the stored one is as new (see `Engine.merge`), with a single look-up in the index. For tables without
   * tombstones. When it replaces a record (`foundRecord`), `replacedDigest` and `replacedBytes` describe that one.
   */
  merge(
    keyHash: number,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
  ): EngineMergeResult {
    const found = this.#index.seek(keyHash, key);
    if (found === 0) {
      this.foundRecord = false;
      this.foundVersion = 0;
      this.foundExpiresAtMs = 0;
      const checksum = recordChecksum(key, value);
      this.mergedDigest = recordDigest(checksum, key.length, version, expiresAtMs);
      const reference = this.#records.allocate(keyHash, key, value, version, expiresAtMs, checksum, false);
      this.#index.insertAtSeek(keyHash, key, reference);
      this.order?.add(keyHashToSlot(keyHash), reference);
      return 'applied';
    }
    const records = this.#records;
    const foundVersion = records.version(found);
    const foundExpiresAtMs = records.expiresAtMs(found);
    this.foundRecord = true;
    this.foundVersion = foundVersion;
    this.foundExpiresAtMs = foundExpiresAtMs;
    if (version < foundVersion) return 'older';
    const checksum = recordChecksum(key, value);
    const foundChecksum = records.checksum(found);
    if (version === foundVersion) {
      const order = mergeOrder(expiresAtMs, checksum, foundExpiresAtMs, foundChecksum);
      if (order <= 0) return order === 0 ? 'equal' : 'older';
    }
    this.replacedDigest = recordDigest(foundChecksum, key.length, foundVersion, foundExpiresAtMs);
    this.replacedBytes = key.length + records.valueBytes(found);
    this.mergedDigest = recordDigest(checksum, key.length, version, expiresAtMs);
    const reference = records.replace(found, keyHash, key, value, version, expiresAtMs, checksum, false);
    if (reference !== found) this.#index.replaceFound(reference);
    if (this.order !== undefined) this.#noteUse(this.order, keyHashToSlot(keyHash), found, reference);
    return 'applied';
  }

  /** Removes an entry completely. True when there was one; then `replacedDigest` and `replacedBytes` describe it. */
  remove(keyHash: number, key: Uint8Array): boolean {
    const found = this.#index.seek(keyHash, key);
    if (found === 0) return false;
    this.#noteReplaced(found);
    this.order?.remove(keyHashToSlot(keyHash), found);
    this.#index.removeFound();
    this.#records.free(found);
    return true;
  }

  #noteUse(order: AccessOrder, slot: number, before: number, after: number): void {
    if (before !== after) order.moved(slot, before, after);
    order.touch(slot, after);
  }

  #noteReplaced(reference: number): void {
    this.replacedDigest = this.digest(reference);
    this.replacedBytes = this.dataBytes(reference);
    this.replacedTombstone = this.#records.isTombstone(reference);
  }

  removeSlot(slot: number): void {
    // In a bucket whose keys live together, the slot is the whole table, so its memory can be freed without visiting each record.
    if (this.#index.holdsOnlySlot(slot)) {
      this.clear();
      return;
    }
    this.#index.removeSlot(slot, (reference) => {
      this.order?.remove(slot, reference);
      this.#records.free(reference);
    });
  }

  /**
   * Moves up to `maxRecords` records out of sparse slabs to free their memory; returns the number of moved records. Every
   * record's key hash must be derivable from its key with `keyMapping`.
   */
  compact(maxRecords: number, keyMapping: KeyMapping): number {
    return this.#records.compact(maxRecords, (from, to) => {
      const key = this.#records.key(to);
      const keyHash = keyMapping.computeKeyHash(key);
      invariant(
        this.#index.seek(keyHash, key) === from,
        'a record is not at the position that follows from its key',
      );
      this.#index.replaceFound(to);
      this.order?.moved(keyHashToSlot(keyHash), from, to);
    });
  }

  clear(): void {
    this.#index.clear();
    this.#records.clear();
    this.order?.clear();
  }

  digest(reference: number): number {
    const records = this.#records;
    return recordDigest(
      records.checksum(reference),
      records.keyBytes(reference),
      records.version(reference),
      records.expiresAtMs(reference),
    );
  }

  /** Bytes of key and value. */
  dataBytes(reference: number): number {
    return this.#records.keyBytes(reference) + this.#records.valueBytes(reference);
  }

  key(reference: number): Buffer {
    return this.#records.key(reference);
  }

  checksum(reference: number): number {
    return this.#records.checksum(reference);
  }

  version(reference: number): number {
    return this.#records.version(reference);
  }

  expiresAtMs(reference: number): number {
    return this.#records.expiresAtMs(reference);
  }

  compare(reference: number, keyHash: number, key: Uint8Array): number {
    return this.#records.compare(reference, keyHash, key);
  }

  record(reference: number): EngineRecord {
    const records = this.#records;
    return {
      value: records.value(reference),
      version: records.version(reference),
      expiresAtMs: records.expiresAtMs(reference),
    };
  }

  /** A cursor at the first entry of `fromKeyHash` or later; valid until the next write. */
  cursor(fromKeyHash: number): IndexCursor {
    return this.#index.cursor(fromKeyHash);
  }
}
