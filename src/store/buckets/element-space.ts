/**
 * The elements of all collections of one bucket, in the slots of one group: records of a hidden bucket, which are replicated,
 * migrated, repaired and copied as all records are. Its keys are in order (`engine/key-order/element-order.ts`).
 *
 * Removing or replacing a collection deletes its metadata record. If it has few elements, they are deleted with it; otherwise
 * they stay under a removal marker, and the leader deletes them in batches, as if they had expired. The same happens
 * to a large range that a collection discards, as a trimmed stream does.
 *
 * Invariants:
 * - elements whose metadata record is gone are invisible, because no other collection gets their id;
 * - a replica without this bucket is equivalent to one where it is empty.
 */

import { invariant } from '../../base/errors.js';
import { type KeyRange, toKeyRange } from '../../base/key-range.js';
import { clustersElements } from '../../base/legacy/entry-rules.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import { quoinExpire } from '../../commands/internal/buckets/quoin-expire.js';
import { commandById } from '../../commands/registry.js';
import type { EngineRecord } from '../../engine/record.js';
import { getIntactRecord } from '../../engine/repair/damage.js';
import type { BlockSlice, KeyRanks, OrderVisitor, SliceRequest } from '../../engine/types.js';
import {
  type CollectionId,
  collectionPrefix,
  decodeRemovalMarker,
  encodeRemovalEnd,
  getCollectionId,
  isRemovalMarkerKey,
  newCollectionId,
  ownerKey,
  removalMarkerKey,
  toClusteredId,
} from '../../keyspace/element-keys.js';
import { JoinedStrings } from '../../keyspace/joined-strings.js';
import { ListIndex } from '../../keyspace/list-index.js';
import type { BucketDescription, MovedRecord } from '../../keyspace/types.js';
import {
  decodeChunksMetadata,
  decodeMetadata,
  encodeMetadata,
} from '../../types/collections/stored-value.js';
import { ChunkedString } from '../../types/large-strings/chunked-string.js';
import { BucketKeySpace, type ElementKeySpace, type KeySpaceParts } from './bucket-key-space.js';
import { Garbage, SLICE } from './garbage.js';

/** Up to this many elements are deleted immediately with their collection. */
const FEW = 16;
/** A discarded range of up to this many elements is deleted immediately. */
const FEW_OF_RANGE = 256;

export class ElementSpace extends BucketKeySpace implements ElementKeySpace {
  readonly #owner: BucketKeySpace;
  readonly #isTrial: boolean;
  readonly garbage: Garbage;
  /** The number of collections that the current command has created. */
  #created = { version: 0, count: 0 };
  readonly joined = new JoinedStrings();
  readonly listIndex: ListIndex | undefined;

  constructor(bucket: BucketDescription, owner: BucketKeySpace, parts: KeySpaceParts) {
    super(bucket, parts, owner.readMeter);
    this.#owner = owner;
    this.#isTrial = parts.isTrial === true;
    this.listIndex = this.#isTrial ? new ListIndex() : undefined;
    // An overlay is not shared, and an entry in a WeakMap would keep its whole trial alive until the next major collection.
    this.garbage = this.#isTrial ? new Garbage(this.engine) : Garbage.open(this.engine);
  }

  get isMetered(): boolean {
    return this.undo !== undefined;
  }

  get storedBytes(): number {
    return this.engine.dataBytes();
  }

  get isLocalRead(): boolean {
    return this.#isTrial ? commandById(this.#owner.commandId)?.isWrite === false : this.readMeter.isActive;
  }

  hasLoss(slot: number): boolean {
    const { damage } = this.engine;
    if (damage.size === 0) return false;
    const parts = damage.listParts(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
    for (const { isLost } of parts) if (isLost) return true;
    return false;
  }

  newId(slot: number): CollectionId {
    if (this.#created.version !== this.version) this.#created = { version: this.version, count: 0 };
    const plainId = newCollectionId(this.version, slot, this.#created.count++);
    const id = clustersElements(this.#owner.level) ? toClusteredId(plainId) : plainId;
    // The engine skips its searches below `read` and `has`, so a metered command is charged for the same steps.
    this.engine.keyOrder?.noteNewCollection?.(collectionPrefix(slot, id));
    return id;
  }

  // Single elements. Expired ones are returned too: the collection type decides how to handle them.

  read(key: Buffer): EngineRecord | undefined {
    const record = this.engine.get(this.keyMapping.computeKeyHash(key), key);
    this.undo?.spend(key.length + (record?.value.length ?? 0));
    this.readMeter.noteRecord(record?.value.length ?? 0);
    return record;
  }

  measureValue(key: Buffer): number {
    const keyHash = this.keyMapping.computeKeyHash(key);
    return this.engine.measureValue?.(keyHash, key) ?? this.engine.get(keyHash, key)?.value.length ?? 0;
  }

  has(key: Buffer): boolean {
    const keyHash = this.keyMapping.computeKeyHash(key);
    const { damage } = this.engine;
    if (damage.size > 0) damage.check(keyHash, key);
    this.undo?.spend(key.length);
    return this.engine.getVersion(keyHash, key) !== 0;
  }

  write(key: Buffer, value: Buffer, expiresAtMs: number): void {
    this.install(key, value, this.version, expiresAtMs);
  }

  erase(key: Buffer): boolean {
    return this.uninstall(key);
  }

  override install(key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    if (expiresAtMs !== 0 && isRemovalMarkerKey(key)) this.garbage.invalidateMarker(key);
    this.listIndex?.noteWrite(key);
    super.install(key, value, version, expiresAtMs);
  }

  override uninstall(key: Buffer): boolean {
    if (isRemovalMarkerKey(key)) this.garbage.invalidateMarker(key);
    return super.uninstall(key);
  }

  isExpiredAt(expiresAtMs: number): boolean {
    if (!this.isExpired({ expiresAtMs })) return false;
    this.#owner.noteClock(expiresAtMs);
    return true;
  }

  // Key order

  /** Throws `RecordDamaged` when elements of the slot may be missing. */
  #requireIntact(slot: number): void {
    this.engine.damage.requireIntact(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
  }

  #getRanks(slot: number): KeyRanks {
    this.#requireIntact(slot);
    const { keyOrder } = this.engine;
    invariant(keyOrder?.ranks !== undefined, 'the elements of collections are not in order');
    return keyOrder.ranks;
  }

  batch<Result>(work: () => Result): Result {
    const { keyOrder } = this.engine;
    return keyOrder?.batch === undefined ? work() : keyOrder.batch(work);
  }

  findRank(key: Buffer): number {
    return this.#getRanks(this.keyMapping.computeSlot(key)).findRank(key);
  }

  keyAt(slot: number, rank: number): Buffer | undefined {
    const key = this.#getRanks(slot).keyAt(rank);
    this.readMeter.noteRecord(key?.length ?? 0);
    return key;
  }

  walkKeys(
    slot: number,
    from: Buffer,
    to: Buffer | undefined,
    isReverse: boolean,
    visitor: OrderVisitor,
  ): void {
    this.#getRanks(slot).walk({ from, to }, isReverse, (key) => {
      this.undo?.spend(key.length);
      this.readMeter.noteRecord(key.length);
      return visitor(key);
    });
  }

  readRange(slot: number, request: SliceRequest): BlockSlice | undefined {
    // All replicas must charge a logged script of level 1 for the same steps.
    if (this.isMetered && !this.readMeter.isActive) return undefined;
    this.#requireIntact(slot);
    const slice = this.engine.ranges?.read(request);
    if (slice === undefined) return undefined;
    const sizeBytes = slice.block.countBytes(slice.first, slice.end);
    this.undo?.spend(sizeBytes);
    this.readMeter.noteRecords(slice.end - slice.first, sizeBytes);
    return slice;
  }

  /** Updates the owner record, if there is one, after a collection was renamed. */
  renamed(slot: number, id: CollectionId, newKey: Buffer): void {
    const name = ownerKey(slot, id);
    if (this.has(name)) this.write(name, newKey, 0);
  }

  // Removed collections

  /** Returns up to `limit` keys of a range. */
  #listKeys(slot: number, { from, to }: KeyRange, limit: number): Buffer[] {
    const keys: Buffer[] = [];
    this.walkKeys(slot, from, to, false, (key) => keys.push(key) < limit);
    return keys;
  }

  /** Removes the elements or chunks of a stored value that is about to be removed from the owner bucket. */
  removeElements(slot: number, stored: Buffer): void {
    const chunks = decodeChunksMetadata(stored);
    if (chunks !== undefined) new ChunkedString(this, slot, chunks).erase();
    const metadata = decodeMetadata(stored);
    if (metadata?.id === undefined) return;
    const prefix = collectionPrefix(slot, metadata.id);
    const keys = this.#listKeys(slot, toKeyRange({ prefix }), FEW + 1);
    if (keys.length > FEW) this.#writeRemovalMarker(prefix, Buffer.alloc(0));
    else for (const key of keys) this.erase(key);
  }

  discardRange(slot: number, from: Buffer, to: Buffer, count: number): void {
    if (count > FEW_OF_RANGE) this.#writeRemovalMarker(from, encodeRemovalEnd(to));
    else for (const key of this.#listKeys(slot, { from, to }, count)) this.erase(key);
  }

  discardedRanges(slot: number, id: CollectionId): KeyRange[] {
    const notes = toKeyRange({ prefix: removalMarkerKey(collectionPrefix(slot, id)) });
    return this.#listKeys(slot, notes, Number.POSITIVE_INFINITY).map(
      (note) => decodeRemovalMarker(note, this.read(note)!.value)!,
    );
  }

  /** Writes a removal marker. An empty `end` covers all keys that begin with `from`. */
  #writeRemovalMarker(from: Buffer, end: Buffer): void {
    this.write(removalMarkerKey(from), end, Math.max(1, this.nowMs));
  }

  /** Deletes the next batch of elements under a removal marker, or an element that has expired. */
  override removeExpired(key: Buffer, version: number): boolean {
    const keyHash = this.keyMapping.computeKeyHash(key);
    const slot = keyHashToSlot(keyHash);
    if (!this.mayWrite(slot)) return false;
    const record = this.engine.get(keyHash, key);
    if (record === undefined || record.version !== version || !this.isExpired(record)) return false;
    const range = decodeRemovalMarker(key, record.value);
    if (range === undefined) return this.#expire(slot, key);
    const keys = this.#listKeys(slot, range, SLICE);
    for (const each of keys) this.erase(each);
    this.garbage.invalidateMarker(key);
    return keys.length < SLICE && this.erase(key);
  }

  /** Removes an expired element, and the collection too if that was its last element. */
  #expire(slot: number, key: Buffer): boolean {
    this.#owner.prepare(this.version, this.nowMs, this.nowMs, false);
    this.#owner.commandId = quoinExpire.id;
    this.erase(key);
    const id = getCollectionId(key);
    const ownersKey = this.read(ownerKey(slot, id))?.value;
    const record = ownersKey === undefined ? undefined : this.#owner.find(ownersKey);
    if (ownersKey === undefined || record === undefined) return true;
    const metadata = decodeMetadata(record.value);
    if (metadata?.id === undefined || !metadata.id.equals(id) || metadata.count === 0) return true;
    const count = metadata.count - 1;
    if (count === 0) this.#owner.remove(ownersKey);
    else this.#owner.putStored(ownersKey, encodeMetadata({ ...metadata, count }), record.expiresAtMs);
    return true;
  }

  /** Includes the garbage. */
  get #engineBytes(): number {
    const { access } = this.engine;
    return access === undefined ? 0 : access.memoryBytes() - access.freeBytes();
  }

  usedBytes(): number {
    return Math.max(0, this.#engineBytes - this.garbage.sizeBytes);
  }

  overheadBytes(): number {
    return this.engine.access?.overheadBytes() ?? 0;
  }

  estimateElementBytes(stored: Buffer): number {
    const bytesPerElement = this.#engineBytes / Math.max(1, this.engine.keyCount());
    const metadata = decodeMetadata(stored);
    return (
      decodeChunksMetadata(stored)?.length ??
      (metadata?.id === undefined ? 0 : bytesPerElement * metadata.count)
    );
  }

  override countRemovedWith(key: Buffer): number {
    if (!isRemovalMarkerKey(key)) return 1;
    const { engine } = this;
    const marker = getIntactRecord(engine, this.keyMapping.computeKeyHash(key), key);
    const range = marker && decodeRemovalMarker(key, marker.value);
    const ranks = engine.keyOrder?.ranks;
    if (range?.to === undefined || ranks === undefined || engine.damage.size > 0) return SLICE;
    return 1 + Math.min(SLICE, ranks.findRank(range.to) - ranks.findRank(range.from));
  }

  override clearRange(fromKeyHash: number, toKeyHash: number): void {
    super.clearRange(fromKeyHash, toKeyHash);
    this.#invalidateRange(fromKeyHash, toKeyHash);
  }

  override replaceRange(fromKeyHash: number, toKeyHash: number, records: readonly MovedRecord[]): void {
    super.replaceRange(fromKeyHash, toKeyHash, records);
    this.#invalidateRange(fromKeyHash, toKeyHash);
  }

  #invalidateRange(fromKeyHash: number, toKeyHash: number): void {
    for (let slot = keyHashToSlot(fromKeyHash); slot <= keyHashToSlot(toKeyHash - 1); slot++)
      this.garbage.invalidateSlot(slot);
  }

  override clearSlot(slot: number): void {
    super.clearSlot(slot);
    this.garbage.invalidateSlot(slot);
  }
}
