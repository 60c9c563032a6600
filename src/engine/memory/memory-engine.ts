/**
 * The memory engine: one bucket's records in a `RecordTable`, with counts and digests by slot. Nothing is durable;
 * `PersistentMemoryEngine` adds that.
 */
import { type KeyPlaces, SPREAD } from '../../base/key-places.js';
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken } from '../../base/slots.js';
import { recordChecksum, recordDigest } from '../checksum.js';
import { Damage } from '../damage.js';
import type { KeyOrder } from '../key-order/key-order.js';
import type { EngineRecord } from '../record.js';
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
  readonly damage = new Damage();
  #table = new RecordTable();
  readonly #statistics = new SlotStatistics();
  /** The record that the last `get` found; valid until the next write. */
  #found = 0;
  /** The version of a newer, damaged record that the last merge met. */
  #previousDamagedVersion = 0;
  readonly access: AccessTracker;
  /** Set once, before any write, by the host of a bucket whose keys are kept in order. */
  keyOrder: KeyOrder | undefined;

  protected readonly places: KeyPlaces;

  constructor(places = SPREAD) {
    this.places = places;
    this.access = new MemoryAccess({
      table: () => this.#table,
      found: () => this.#found,
      places,
      // Not `memoryBytes`, to which subclasses add other memory than that of the records.
      memoryBytes: () => this.#recordBytes(),
      keepOrder: () => this.#keepOrder(),
    });
  }

  prefetch(tokens: Float64Array, from: number, to: number): void {
    this.#table.prefetch(tokens, from, to);
  }

  get(token: number, key: Buffer): EngineRecord | undefined {
    if (this.damage.size > 0) this.damage.check(token, key);
    const reference = this.#table.find(token, key);
    this.#found = reference;
    return reference === 0 ? undefined : this.#table.record(reference);
  }

  /** The record in memory, ignoring damage on the disk. */
  stored(token: number, key: Buffer): EngineRecord | undefined {
    const reference = this.#table.find(token, key);
    return reference === 0 ? undefined : this.#table.record(reference);
  }

  put(token: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    this.putChecked(token, key, value, version, expiresAtMs, recordChecksum(key, value));
  }

  /** `put` for a caller that has the record's checksum already. */
  putChecked(
    token: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void {
    if (this.damage.size > 0) this.damage.heal(token, key);
    const table = this.#table;
    let digest = recordDigest(checksum, key.length, version, expiresAtMs);
    let bytes = key.length + value.length;
    let keys = 1;
    if (table.put(token, key, value, version, expiresAtMs, checksum)) {
      digest -= table.replacedDigest;
      bytes -= table.replacedBytes;
      keys = 0;
    }
    this.#statistics.add(slotOfToken(token), keys, digest, bytes);
    if (keys > 0) this.keyOrder?.add(key);
  }

  merge(token: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): EngineMergeResult {
    const table = this.#table;
    if (this.damage.size > 0 && this.#isOlderThanDamaged(token, key, version)) return 'older';
    const result = table.merge(token, key, value, version, expiresAtMs);
    if (result !== 'applied') return result;
    const digest = table.mergedDigest;
    const bytes = key.length + value.length;
    const slot = slotOfToken(token);
    if (table.foundRecord)
      this.#statistics.add(slot, 0, digest - table.replacedDigest, bytes - table.replacedBytes);
    else {
      this.#statistics.add(slot, 1, digest, bytes);
      this.keyOrder?.add(key);
    }
    return result;
  }

  /** Returns whether the key has a damaged record with a known, newer version. A record that is at least as new repairs the damage. */
  #isOlderThanDamaged(token: number, key: Buffer, version: number): boolean {
    this.#previousDamagedVersion = 0;
    const damaged = this.damage.find(token, key);
    if (damaged === undefined || damaged.version === 0) return false;
    if (version < damaged.version) {
      this.#previousDamagedVersion = damaged.version;
      return true;
    }
    this.damage.heal(token, key);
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

  versionOf(token: number, key: Buffer): number {
    if (this.damage.size > 0) {
      const damaged = this.damage.find(token, key);
      if (damaged !== undefined && damaged.version > 0) return damaged.version;
    }
    const reference = this.#table.find(token, key);
    return reference === 0 ? 0 : this.#table.version(reference);
  }

  remove(token: number, key: Buffer): boolean {
    const table = this.#table;
    const isDamaged = this.damage.size > 0 && this.damage.find(token, key) !== undefined;
    if (isDamaged) this.damage.heal(token, key);
    if (!table.remove(token, key)) return isDamaged;
    this.#statistics.add(slotOfToken(token), -1, -table.replacedDigest, -table.replacedBytes);
    this.keyOrder?.remove(key);
    return true;
  }

  discardDamaged(token: number, key: Buffer): void {
    this.remove(token, key);
  }

  scan(fromToken: number, toToken: number, visitor: ScanVisitor): void {
    const table = this.#table;
    const cursor = table.cursor(fromToken);
    for (; cursor.reference !== 0 && cursor.token < toToken; cursor.next()) {
      if (!visitor(cursor.token, table.key(cursor.reference), table.record(cursor.reference))) return;
    }
  }

  scanVersions(fromToken: number, toToken: number, visitor: VersionVisitor): void {
    const table = this.#table;
    const cursor = table.cursor(fromToken);
    for (; cursor.reference !== 0 && cursor.token < toToken; cursor.next()) {
      const { token, reference } = cursor;
      const version = table.version(reference);
      const expiresAtMs = table.expiresAtMs(reference);
      if (!visitor(token, table.key(reference), version, expiresAtMs, table.digest(reference))) return;
    }
  }

  digestOfRange(fromToken: number, toToken: number): RangeDigest {
    const table = this.#table;
    const cursor = table.cursor(fromToken);
    let digest = 0;
    let count = 0;
    for (; cursor.reference !== 0 && cursor.token < toToken; cursor.next()) {
      digest = (digest + table.digest(cursor.reference)) >>> 0;
      count++;
    }
    return { digest, count };
  }

  /**
   * Copies records from `fromToken` on into a list of writes, up to about this number and size, but never separates keys with
   * equal key hashes. Returns the key hash to continue with.
   */
  gatherWrites(
    fromToken: number,
    toToken: number,
    maxRecords: number,
    maxBytes: number,
    into: DiskWrite[],
  ): number {
    const table = this.#table;
    const cursor = table.cursor(fromToken);
    let bytes = 0;
    let lastToken = -1;
    for (; cursor.reference !== 0 && cursor.token < toToken; cursor.next()) {
      const { token, reference } = cursor;
      if ((into.length >= maxRecords || bytes >= maxBytes) && token !== lastToken) return token;
      lastToken = token;
      const { value, version, expiresAtMs } = table.record(reference);
      const key = table.key(reference);
      bytes += key.length + value.length;
      into.push({ token, key, value, version, expiresAtMs, checksum: table.checksum(reference) });
    }
    return toToken;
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
    this.damage.clearRange(firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1));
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
      const end = firstTokenOfSlot(slot + 1);
      const cursor = old.cursor(firstTokenOfSlot(slot));
      for (; cursor.reference !== 0 && cursor.token < end; cursor.next()) {
        const { token, reference } = cursor;
        const { value, version, expiresAtMs } = old.record(reference);
        fresh.put(token, old.key(reference), value, version, expiresAtMs, old.checksum(reference));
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
