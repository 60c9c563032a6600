/**
 * Reads a slot in parts for another replica, while commands keep changing the slot. The slot can be of any size.
 *
 * The stream reads records in the order of their key hashes. When a command changes a record that has been read already, the stream
 * notes the key and reads the record again later. When only little is left, the stream reads all of it at once. From then on it
 * is *fixed*: the remaining parts come from memory.
 *
 * In that order each key would change another page of the receiver's key order. So the whole of a large bucket on disk is sent
 * in *runs*: the stream collects the keys of a range of key hashes, and then sends their current records in the order of the keys.
 *
 *   part = replaced u8 | rest | count varint, bucketId varint * | records (`slot-records.ts`)
 *
 * A part can start by replacing the whole slot or one *section*, which is a range of key hashes. The receiver can send the
 * fingerprints of its sections, and then the stream skips equal ones. The listed buckets have been emptied since the previous
 * part. A record with version 0 that expires at 1 stands for a removed key.
 *
 * Invariants:
 * - all parts together, applied in order, give the slot as it was when the stream was fixed;
 * - memory is bounded. The stream holds noted keys and those of one run, and at the end about as many values as commands write while
 *   one part is being sent.
 */

import type { ByteReader } from '../../base/encoding/bytes.js';
import type { PartsWriter } from '../../base/encoding/parts-writer.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { copyUnpooled } from '../../base/memory/retained-bytes.js';
import { slotToFirstKeyHash } from '../../base/slots.js';
import { SortedKeyQueue } from '../../engine/key-order/sorted-key-queue.js';
import type { EngineRecord } from '../../engine/record.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import { scanPart } from '../../engine/scan-part.js';
import { DELETED_EXPIRY_MS, type Engine } from '../../engine/types.js';
import type { MovedRecord } from '../../keyspace/types.js';
import type { RecordCopies, RecordWatcher } from '../machine/record-copies.js';
import { computeRangeFingerprint } from './fingerprints.js';
import { readSlotRecords, writeSlotRecords } from './slot-records.js';

/** What a part replaces. These numbers are in logs of earlier versions and must not change. */
const REPLACED = {
  nothing: 0,
  all: 1,
  /** The section's first key hash and its exclusive end follow, as varints. */
  section: 2,
} as const;

/** The approximate number of sections that are compared for one part, if there is time for them. */
const SECTIONS_PER_PART = 10;

/** Amount of data that the stream reads at once to finish. It grows when commands change records faster than parts are sent. */
const FIRST_REST_BYTES = 1024 * 1024;
const REST_GROWTH = 4;

/** The keys of a run may take this share of its size in memory. */
const RUN_MEMORY_SHARE = 1 / 8;

const NOTHING = Buffer.alloc(0);
const GONE: EngineRecord = { value: NOTHING, version: 0, expiresAtMs: DELETED_EXPIRY_MS };
const LOST: EngineRecord = { value: NOTHING, version: 0, expiresAtMs: 0 };

interface BucketCursor {
  readonly engine: Engine;
  /** Records before this key hash have been read. */
  nextKeyHash: number;
  /** The number of keys before `nextKeyHash`. */
  keyCount: number;
  /** Keys before `nextKeyHash` whose records have not been sent yet. */
  run?: SortedRun | undefined;
}

interface SortedRun {
  readonly keys: SortedKeyQueue;
  sizeBytes: number;
  isCollected: boolean;
}

interface Change {
  readonly bucketId: number;
  readonly keyHash: number;
  readonly key: Buffer;
  sizeBytes: number;
}

export interface SlotStreamOptions {
  readonly slot: number;
  /** Engines by bucket. */
  readonly engines: Iterable<readonly [number, Engine]>;
  readonly copies: RecordCopies;
  /** The key mappings of these buckets. A frozen slot keeps the records of a bucket that its group drops meanwhile. */
  readonly keyMappings: ReadonlyMap<number, KeyMapping>;
  /** The receiver's fingerprints of equally long sections, with 0 for unknown. By default the receiver has nothing. */
  readonly heldSections?: readonly number[];
}

/** The first key hash of each section of a slot, and the end of the slot. */
export function computeSectionBounds(slot: number, count: number): number[] {
  const [from, to] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
  const bounds: number[] = [];
  for (let section = 0; section <= count; section++)
    bounds.push(from + Math.floor((section * (to - from)) / count));
  return bounds;
}

type AddRecord = (bucketId: number, key: Buffer, record: EngineRecord) => void;

export class SlotStream implements RecordWatcher {
  readonly slot: number;
  readonly #from: number;
  readonly #to: number;
  readonly #copies: RecordCopies;
  readonly #keyMappings: SlotStreamOptions['keyMappings'];
  readonly #readings = new Map<number, BucketCursor>();
  #held: readonly number[];
  #sections: readonly number[];
  /** Position of the current section. Earlier sections have been read, or are equal at the receiver. */
  #section = 0;
  /** Whether the stream has started to read the current section. */
  #isSectionOpen = false;
  /** Whether the next part is the first one of the current section. */
  #isSectionNew = false;
  /** The last part has compared or collected many keys. The caller should let other work run before the next part. */
  needsPause = false;
  #emptied = new Set<number>();
  readonly #changes = new Map<string, Change>();
  /** Memory that the noted keys take. */
  #notedBytes = 0;
  /** Size of the current values of the noted keys. */
  #changedBytes = 0;
  /** Noted keys of the current round that have not been read again yet. */
  #leftOfRound = 0;
  #restBytes = FIRST_REST_BYTES;
  /** The remaining records of a fixed stream. */
  #rest: MovedRecord[] | undefined;

  constructor({ slot, engines, copies, keyMappings, heldSections = [] }: SlotStreamOptions) {
    this.slot = slot;
    this.#from = slotToFirstKeyHash(slot);
    this.#to = slotToFirstKeyHash(slot + 1);
    this.#copies = copies;
    this.#keyMappings = keyMappings;
    this.#held = heldSections;
    this.#sections = computeSectionBounds(slot, Math.max(1, heldSections.length));
    for (const [bucketId, engine] of engines)
      this.#readings.set(bucketId, { engine, nextKeyHash: this.#from, keyCount: 0 });
    // The stream watches from the start, because buckets can be opened and dropped before the first part.
    copies.begin(this);
  }

  /** Whether all parts together, sent and remaining, are a snapshot of the slot at one moment. */
  get isFixed(): boolean {
    return this.#rest !== undefined;
  }

  /** Whether everything has been sent. */
  get isDone(): boolean {
    return this.#rest?.length === 0;
  }

  /** Whether only recent changes are left. */
  get isNearEnd(): boolean {
    return this.isFixed || (this.#isRead && this.#isLittleLeft);
  }

  get #isLittleLeft(): boolean {
    return this.#notedBytes + this.#changedBytes <= this.#restBytes;
  }

  /** Whether the stream has passed all sections. */
  get #isRead(): boolean {
    return this.#section >= this.#sections.length - 1;
  }

  get #sectionEnd(): number {
    return this.#sections[this.#section + 1] ?? this.#to;
  }

  /** Stops watching the slot. A fixed stream does so by itself. */
  end(): void {
    this.#copies.end(this);
  }

  /**
   * Writes the next part: at least one record, and more until the writer holds `limitBytes`. Throws `RecordDamaged` if a record
   * cannot be read. With `mayEnd`, the stream may become fixed when little is left. Without `hasTime()`, it compares only one section.
   */
  write(writer: PartsWriter, limitBytes: number, mayEnd = true, hasTime = (): boolean => true): void {
    this.needsPause = false;
    if (this.#rest === undefined) this.#skipEqualSections(hasTime);
    this.#writeReplaced(writer);
    writer.varint(this.#emptied.size);
    for (const bucketId of this.#emptied) writer.varint(bucketId);
    this.#emptied = new Set();
    writeSlotRecords(writer, (visitor) => {
      let isEmpty = true;
      const isFull = (): boolean => !isEmpty && writer.totalBytes >= limitBytes;
      const add: AddRecord = (bucketId, key, { value, version, expiresAtMs }) => {
        isEmpty = false;
        visitor(bucketId, key, value, version, expiresAtMs);
      };
      if (this.#rest === undefined) {
        if (!this.#isRead) this.#trimChanges(add, isFull);
        if (this.#isSectionOpen) this.#readSection(add, isFull, limitBytes);
        if (this.#isRead) this.#readChanges(add, isFull);
        if (mayEnd && this.isNearEnd) this.#fix();
      }
      this.#writeRest(add, isFull);
    });
  }

  /** Skips the sections that are equal at the receiver. */
  #skipEqualSections(hasTime: () => boolean): void {
    let leftKeys = SECTIONS_PER_PART * LIMITS.sectionKeys;
    while (!this.#isRead && !this.#isSectionOpen && !this.needsPause) {
      const [from, to] = [this.#sections[this.#section]!, this.#sectionEnd];
      const held = this.#held[this.#section] ?? 0;
      const engines = [...this.#readings].map(([bucketId, { engine }]) => [bucketId, engine] as const);
      if (held === 0 || computeRangeFingerprint(engines, from, to) !== held) {
        this.#isSectionOpen = true;
        this.#isSectionNew = true;
        return;
      }
      for (const reading of this.#readings.values()) {
        const { count } = reading.engine.digestOfRange(from, to);
        reading.keyCount += count;
        reading.nextKeyHash = to;
        leftKeys -= count;
      }
      this.#section++;
      this.needsPause = leftKeys <= 0 || !hasTime();
    }
  }

  #writeReplaced(writer: PartsWriter): void {
    const isNew = this.#isSectionNew;
    this.#isSectionNew = false;
    if (!isNew) writer.u8(REPLACED.nothing);
    else if (this.#held.length === 0) writer.u8(REPLACED.all);
    else {
      writer.u8(REPLACED.section);
      writer.varint(this.#sections[this.#section]!);
      writer.varint(this.#sectionEnd);
    }
  }

  #readSection(add: AddRecord, isFull: () => boolean, limitBytes: number): void {
    const hasMore = ({ nextKeyHash, run }: BucketCursor): boolean =>
      nextKeyHash < this.#sectionEnd || run !== undefined;
    for (const [bucketId, reading] of this.#readings) {
      if (!hasMore(reading)) continue;
      if (isFull()) return;
      if (this.#needsRuns(bucketId, reading.engine))
        reading.run ??= { keys: new SortedKeyQueue(), sizeBytes: 0, isCollected: false };
      const { run } = reading;
      if (run === undefined) this.#readNext(bucketId, reading, add, isFull);
      else if (!run.isCollected) this.#collectRun(bucketId, reading, run, limitBytes);
      else if (!run.keys.take(isFull, (key) => this.#readKey(bucketId, key, add))) reading.run = undefined;
      if (hasMore(reading)) return;
    }
    this.#section++;
    this.#isSectionOpen = false;
  }

  #needsRuns(bucketId: number, engine: Engine): boolean {
    return (
      this.#held.length === 0 &&
      this.#keyMappings.has(bucketId) &&
      engine.kind !== 'memory' &&
      engine.keyCountInSlot(this.slot) > LIMITS.maxUnsortedKeys
    );
  }

  /** Adds as many keys to the run as one part would have. */
  #collectRun(bucketId: number, reading: BucketCursor, run: SortedRun, limitBytes: number): void {
    const endBytes = run.sizeBytes + limitBytes;
    const collect: AddRecord = (_bucketId, key, { value }) => {
      run.keys.add(key);
      run.sizeBytes += key.length + value.length;
    };
    this.#readNext(bucketId, reading, collect, () => run.sizeBytes >= endBytes);
    run.isCollected =
      reading.nextKeyHash >= this.#sectionEnd ||
      Math.max(run.sizeBytes, run.keys.memoryBytes / RUN_MEMORY_SHARE) >= LIMITS.sortedRunBytes;
    this.needsPause = true;
  }

  #readKey(bucketId: number, key: Buffer, add: AddRecord): void {
    const keyHash = this.#keyMappings.get(bucketId)!.computeKeyHash(key);
    add(bucketId, key, this.#readCurrent({ bucketId, keyHash, key }));
  }

  #readNext(bucketId: number, reading: BucketCursor, add: AddRecord, isFull: () => boolean): void {
    reading.nextKeyHash = scanPart(
      reading.engine,
      reading.nextKeyHash,
      this.#sectionEnd,
      isFull,
      (key, record) => {
        reading.keyCount++;
        add(bucketId, key, record);
      },
    );
  }

  /** Reads noted keys early, so that their number stays within the bound. Above it the stream has to start again. */
  #trimChanges(add: AddRecord, isFull: () => boolean): void {
    for (const [name, change] of this.#changes) {
      if (isFull() || this.#notedBytes <= LIMITS.maxTrackedChangeBytes / 2) break;
      this.#readChange(name, change, add);
    }
  }

  #readChanges(add: AddRecord, isFull: () => boolean): void {
    for (const [name, change] of this.#changes) {
      if (isFull() || this.#isLittleLeft) break;
      if (this.#leftOfRound === 0) this.#leftOfRound = this.#changes.size;
      this.#readChange(name, change, add);
      if (--this.#leftOfRound === 0) this.#restBytes *= REST_GROWTH;
    }
  }

  #readChange(name: string, change: Change, add: AddRecord): void {
    add(change.bucketId, change.key, this.#readCurrent(change));
    this.#forget(name, change);
  }

  #readCurrent({ bucketId, keyHash, key }: Omit<Change, 'sizeBytes'>): EngineRecord {
    try {
      return this.#readings.get(bucketId)?.engine.get(keyHash, key) ?? GONE;
    } catch (error) {
      if (error instanceof RecordDamaged && error.isLost) return LOST;
      throw error;
    }
  }

  #fix(): void {
    const rest: MovedRecord[] = [];
    for (const change of this.#changes.values())
      rest.push({ bucketId: change.bucketId, key: change.key, ...this.#readCurrent(change) });
    for (const [bucketId, reading] of this.#readings)
      for (const lost of this.#listLostRecords(reading)) rest.push({ bucketId, ...LOST, ...lost });
    this.#changes.clear();
    this.#rest = rest.reverse();
    this.end();
  }

  /** The records that no replica has. Throws `RecordDamaged` if other records are damaged and can still be repaired. */
  #listLostRecords({ engine, keyCount }: BucketCursor): Iterable<Pick<MovedRecord, 'key' | 'value'>> {
    const { damage } = engine;
    const expected = engine.keyCountInSlot(this.slot);
    // A damaged page may hide records from the scan. The receiver must not take the rest for the whole slot.
    if (
      damage.size === 0 &&
      engine.isCounting?.(this.slot) !== true &&
      keyCount !== expected &&
      engine.digestOfRange(this.#from, this.#to).count !== expected
    )
      damage.addRange(this.#from, this.#to);
    if (damage.size === 0) return [];
    damage.requireIntact(this.#from, this.#to);
    return damage.describe(this.#from, this.#to);
  }

  #writeRest(add: AddRecord, isFull: () => boolean): void {
    const rest = this.#rest;
    while (rest !== undefined && rest.length > 0 && !isFull()) {
      const { bucketId, key, ...record } = rest.pop()!;
      add(bucketId, key, record);
    }
  }

  // Notifications about the changes that commands make

  changing(bucketId: number, keyHash: number, key: Buffer, engine: Engine): void {
    if (keyHash < this.#from || keyHash >= this.#to) return;
    let reading = this.#readings.get(bucketId);
    if (reading === undefined) {
      // The bucket has just been opened, and was empty.
      const nextKeyHash = this.#isSectionOpen
        ? this.#sectionEnd
        : (this.#sections[this.#section] ?? this.#to);
      reading = { engine, nextKeyHash, keyCount: 0 };
      this.#readings.set(bucketId, reading);
    }
    if (keyHash >= reading.nextKeyHash) return;
    if (engine.getVersion(keyHash, key) > 0) reading.keyCount--;
    const name = toChangeName(bucketId, key);
    if (this.#changes.has(name)) return;
    this.#changes.set(name, { bucketId, keyHash, key: copyUnpooled(key), sizeBytes: 0 });
    this.#notedBytes += key.length + CHANGE_BYTES;
    if (this.#notedBytes > LIMITS.maxTrackedChangeBytes) this.#restart();
  }

  written(bucketId: number, keyHash: number, key: Buffer, { value }: EngineRecord): void {
    const reading = this.#readings.get(bucketId);
    if (keyHash < this.#from || reading === undefined || keyHash >= reading.nextKeyHash) return;
    reading.keyCount++;
    this.#resize(this.#changes.get(toChangeName(bucketId, key)), value.length);
  }

  removed(bucketId: number, keyHash: number, key: Buffer): void {
    if (keyHash >= this.#from && keyHash < this.#to)
      this.#resize(this.#changes.get(toChangeName(bucketId, key)), 0);
  }

  #resize(change: Change | undefined, sizeBytes: number): void {
    if (change === undefined) return;
    this.#changedBytes += sizeBytes - change.sizeBytes;
    change.sizeBytes = sizeBytes;
  }

  #forget(name: string, change: Change): void {
    this.#resize(change, 0);
    this.#changes.delete(name);
    this.#notedBytes -= change.key.length + CHANGE_BYTES;
  }

  clearing(bucketId: number, slot: number): void {
    const reading = this.#readings.get(bucketId);
    if (slot !== this.slot || reading === undefined) return;
    this.#emptied.add(bucketId);
    // The receiver empties the bucket in all sections, so its fingerprints are out of date.
    this.#held = this.#held.map(() => 0);
    reading.keyCount = 0;
    reading.run = undefined;
    for (const [name, change] of this.#changes) if (change.bucketId === bucketId) this.#forget(name, change);
    this.#leftOfRound = 0;
  }

  /** Called after all slots of the bucket were cleared. */
  dropped(bucketId: number): void {
    this.#readings.delete(bucketId);
  }

  #restart(): void {
    this.#section = 0;
    this.#isSectionOpen = false;
    this.#held = this.#held.map(() => 0);
    this.#changes.clear();
    this.#notedBytes = 0;
    this.#changedBytes = 0;
    this.#leftOfRound = 0;
    for (const reading of this.#readings.values()) {
      reading.nextKeyHash = this.#from;
      reading.keyCount = 0;
      reading.run = undefined;
    }
  }
}

/** Memory that a noted key takes besides its bytes. */
const CHANGE_BYTES = 200;

function toChangeName(bucketId: number, key: Buffer): string {
  return `${bucketId}/${key.toString('latin1')}`;
}

/** Receives the content of parts. */
export interface SlotPartTarget {
  clear(): void;
  clearSection(fromKeyHash: number, toKeyHash: number): void;
  clearBucket(bucketId: number): void;
  install(record: MovedRecord): void;
  remove(bucketId: number, key: Buffer): void;
}

/** Applies a part to the target. */
export function readSlotPart(reader: ByteReader, target: SlotPartTarget): void {
  const replaced = reader.u8();
  if (replaced === REPLACED.all) target.clear();
  else if (replaced === REPLACED.section) target.clearSection(reader.varint(), reader.varint());
  for (let left = reader.varint(); left > 0; left--) target.clearBucket(reader.varint());
  for (const record of readSlotRecords(reader)) {
    if (record.version === 0 && record.expiresAtMs === DELETED_EXPIRY_MS)
      target.remove(record.bucketId, record.key);
    else target.install(record);
  }
}
