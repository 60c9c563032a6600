/**
 * The memory engine: one bucket's records in a `RecordTable`, with counts and digests by slot. Nothing is durable;
 * `PersistentMemoryEngine` adds that.
 */
import { type KeyMapping, SPREAD } from '../../base/key-mapping.js';
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { recordChecksum, recordDigest } from '../checksum.js';
import type { KeyOrder } from '../key-order/key-order.js';
import type { EngineRecord } from '../record.js';
import { DamageTracker } from '../repair/damage.js';
import { SlotStatistics } from '../slot-statistics.js';
import type {
  AccessTracker,
  DiskWrite,
  Engine,
  EngineKind,
  EngineMergeResult,
  RangeDigest,
  ScanVisitor,
  VersionVisitor,
} from '../types.js';
import { MemoryAccess } from './memory-access.js';
import { RecordTable } from './record-table.js';

export class MemoryEngine implements Engine {
  readonly kind: EngineKind = 'memory';
  /** Records that are on the disk, damaged, and so not in memory. */
  readonly damage = new DamageTracker(
    (keyHash, key) => this.#table.find(keyHash, key) !== 0,
    (keyHash, key) => this.stored(keyHash, key)?.version ?? 0,
  );
  #table = new RecordTable();
  readonly #statistics = new SlotStatistics();
  /** The record that the last `get` found; valid until the next write. */
  #found = 0;
  /** The version of a newer, damaged record that the last merge met. */
  #previousDamagedVersion = 0;
  readonly access: AccessTracker;
  /** Set once, before any write, by the host of a bucket whose keys are kept in order. */
  keyOrder: KeyOrder | undefined;

  protected readonly keyMapping: KeyMapping;

  constructor(keyMapping = SPREAD) {
    this.keyMapping = keyMapping;
    this.access = new MemoryAccess({
      table: () => this.#table,
      found: () => this.#found,
      keyMapping,
      // Not `memoryBytes`, to which subclasses add other memory than that of the records.
      memoryBytes: () => this.#recordBytes(),
      keepOrder: () => this.#keepOrder(),
    });
  }

  prefetch(keyHashes: Float64Array, from: number, to: number): void {
    this.#table.prefetch(keyHashes, from, to);
  }

  get(keyHash: number, key: Buffer): EngineRecord | undefined {
    if (this.damage.size > 0) this.damage.check(keyHash, key);
    const reference = this.#table.find(keyHash, key);
    this.#found = reference;
    return reference === 0 ? undefined : this.#table.record(reference);
  }

  /** The record in memory, ignoring damage on the disk. */
  stored(keyHash: number, key: Buffer): EngineRecord | undefined {
    const reference = this.#table.find(keyHash, key);
    return reference === 0 ? undefined : this.#table.record(reference);
  }

  put(keyHash: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    this.putChecked(keyHash, key, value, version, expiresAtMs, recordChecksum(key, value));
  }

  /** `put` for a caller that has the record's checksum already. */
  putChecked(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void {
    if (this.damage.size > 0) this.damage.heal(keyHash, key);
    const table = this.#table;
    let digest = recordDigest(checksum, key.length, version, expiresAtMs);
    let bytes = key.length + value.length;
    let keys = 1;
    if (table.put(keyHash, key, value, version, expiresAtMs, checksum)) {
      digest -= table.replacedDigest;
      bytes -= table.replacedBytes;
      keys = 0;
    }
    this.#statistics.add(keyHashToSlot(keyHash), keys, digest, bytes);
    if (keys > 0) this.keyOrder?.add(key);
  }

  merge(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
  ): EngineMergeResult {
    const table = this.#table;
    if (this.damage.size > 0 && this.#isOlderThanDamaged(keyHash, key, version)) return 'older';
    const result = table.merge(keyHash, key, value, version, expiresAtMs);
    if (result !== 'applied') return result;
    if (this.damage.size > 0) this.damage.healLostRange(keyHash, key);
    const digest = table.mergedDigest;
    const bytes = key.length + value.length;
    const slot = keyHashToSlot(keyHash);
    if (table.foundRecord)
      this.#statistics.add(slot, 0, digest - table.replacedDigest, bytes - table.replacedBytes);
    else {
      this.#statistics.add(slot, 1, digest, bytes);
      this.keyOrder?.add(key);
    }
    return result;
  }

  /** Returns whether the key has a damaged record with a known, newer version. A record that is at least as new repairs the damage. */
  #isOlderThanDamaged(keyHash: number, key: Buffer, version: number): boolean {
    this.#previousDamagedVersion = 0;
    const damaged = this.damage.find(keyHash, key);
    if (damaged === undefined || damaged.version === 0) return false;
    if (version < damaged.version) {
      this.#previousDamagedVersion = damaged.version;
      return true;
    }
    this.damage.heal(keyHash, key);
    return false;
  }

  get previousVersion(): number {
    return this.damage.size > 0 && this.#previousDamagedVersion > 0
      ? this.#previousDamagedVersion
      : this.#table.foundVersion;
  }

  get previousExpiresAtMs(): number {
    return this.#table.foundExpiresAtMs;
  }

  getVersion(keyHash: number, key: Buffer): number {
    if (this.damage.size > 0) {
      const damaged = this.damage.find(keyHash, key);
      if (damaged !== undefined && damaged.version > 0) return damaged.version;
    }
    const reference = this.#table.find(keyHash, key);
    return reference === 0 ? 0 : this.#table.version(reference);
  }

  remove(keyHash: number, key: Buffer): boolean {
    const table = this.#table;
    const isDamaged = this.damage.size > 0 && this.damage.find(keyHash, key) !== undefined;
    if (isDamaged) this.damage.heal(keyHash, key);
    if (!table.remove(keyHash, key)) return isDamaged;
    this.#statistics.add(keyHashToSlot(keyHash), -1, -table.replacedDigest, -table.replacedBytes);
    this.keyOrder?.remove(key);
    return true;
  }

  discardDamaged(keyHash: number, key: Buffer): void {
    this.remove(keyHash, key);
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor): void {
    const table = this.#table;
    const cursor = table.cursor(fromKeyHash);
    for (; cursor.reference !== 0 && cursor.keyHash < toKeyHash; cursor.next()) {
      if (!visitor(cursor.keyHash, table.key(cursor.reference), table.record(cursor.reference))) return;
    }
  }

  scanVersions(fromKeyHash: number, toKeyHash: number, visitor: VersionVisitor): void {
    const table = this.#table;
    const cursor = table.cursor(fromKeyHash);
    for (; cursor.reference !== 0 && cursor.keyHash < toKeyHash; cursor.next()) {
      const { keyHash, reference } = cursor;
      const version = table.version(reference);
      const expiresAtMs = table.expiresAtMs(reference);
      if (!visitor(keyHash, table.key(reference), version, expiresAtMs, table.digest(reference))) return;
    }
  }

  digestOfRange(fromKeyHash: number, toKeyHash: number): RangeDigest {
    const table = this.#table;
    const cursor = table.cursor(fromKeyHash);
    let digest = 0;
    let count = 0;
    for (; cursor.reference !== 0 && cursor.keyHash < toKeyHash; cursor.next()) {
      digest = (digest + table.digest(cursor.reference)) >>> 0;
      count++;
    }
    return { digest, count };
  }

  /**
   * Copies records from `fromKeyHash` on into a list of writes, up to about this number and size, but never separates keys with
   * equal key hashes. Returns the key hash to continue with.
   */
  collectWrites(
    fromKeyHash: number,
    toKeyHash: number,
    maxRecords: number,
    maxBytes: number,
    into: DiskWrite[],
  ): number {
    const table = this.#table;
    const cursor = table.cursor(fromKeyHash);
    let bytes = 0;
    let lastKeyHash = -1;
    for (; cursor.reference !== 0 && cursor.keyHash < toKeyHash; cursor.next()) {
      const { keyHash, reference } = cursor;
      if ((into.length >= maxRecords || bytes >= maxBytes) && keyHash !== lastKeyHash) return keyHash;
      lastKeyHash = keyHash;
      const { value, version, expiresAtMs } = table.record(reference);
      const key = table.key(reference);
      bytes += key.length + value.length;
      into.push({ keyHash, key, value, version, expiresAtMs, checksum: table.checksum(reference) });
    }
    return toKeyHash;
  }

  keyCount(): number {
    return this.#statistics.keyCount;
  }

  keyCountInSlot(slot: number): number {
    return this.#statistics.keysInSlot(slot);
  }

  addSlotBytes(sizes: Float64Array): void {
    this.#statistics.addSlotBytes(sizes);
  }

  digestOfSlot(slot: number): number {
    return this.#statistics.digestOfSlot(slot);
  }

  clearSlot(slot: number): void {
    this.damage.clearRange(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
    if (this.#statistics.keysInSlot(slot) === 0) return;
    this.#table.removeSlot(slot);
    this.#statistics.clearSlot(slot);
    this.keyOrder?.clearedSlot(slot);
  }

  clear(): void {
    this.damage.clear();
    this.#table.clear();
    this.#statistics.clear();
    this.keyOrder?.clear();
  }

  /** Moves all records into a table that keeps the order of use, slot by slot, so that few records exist twice at a time. */
  #keepOrder(): void {
    const old = this.#table;
    const fresh = new RecordTable({ keepsOrder: true });
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#statistics.keysInSlot(slot) === 0) continue;
      const end = slotToFirstKeyHash(slot + 1);
      const cursor = old.cursor(slotToFirstKeyHash(slot));
      for (; cursor.reference !== 0 && cursor.keyHash < end; cursor.next()) {
        const { keyHash, reference } = cursor;
        const { value, version, expiresAtMs } = old.record(reference);
        fresh.put(keyHash, old.key(reference), value, version, expiresAtMs, old.checksum(reference));
      }
      old.removeSlot(slot);
    }
    this.#table = fresh;
    this.#found = 0;
  }

  #recordBytes(): number {
    return this.#table.memoryBytes + this.#statistics.memoryBytes;
  }

  memoryBytes(): number {
    return this.#recordBytes();
  }

  dataBytes(): number {
    return this.#statistics.dataBytes;
  }
}
