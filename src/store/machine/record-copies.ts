/**
 * Copies of a group's records as of one entry of its log, made while commands continue.
 *
 * Slots are read one after the other, bucket by bucket, and each in the order of key hashes: a large one in many steps. A record
 * that a command replaces or removes where the copy has not read yet is added to the copy before it changes. So every record of
 * the copy is included exactly once: when it is replaced, or when the scan reaches it; newer records are recognized by their
 * version. Only a key that gets an older record back, as in a rollback, has to be remembered.
 *
 * The groups of a node share its engines, and their copies are informed of every change by any group: a slot that migrates to
 * another group while it waits to be read is not lost.
 *
 * A copy may be *followed*: then it continues with every change since its entry, divided by later entries into numbered intervals
 * (*moments*). Base records and changes share one stream, so that an older record of a key never comes after a newer one.
 *
 * Invariants:
 * - a copy has no record newer than its entry, and each older one exactly once, or else it fails (`copy-totals.ts`);
 * - the data that waits to be taken is bounded: a copy that cannot keep up with the writes fails, and the writes do not wait.
 */
import { ByteWriter } from '../../base/encoding/bytes.js';
import { asError } from '../../base/errors.js';
import { isElementsBucket, toElementsBucketId } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { isTruncatedKey, padKey } from '../../engine/legacy/truncated-keys.js';
import type { EngineRecord } from '../../engine/record.js';
import type { Engine } from '../../engine/types.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { PrefixSnapshots } from '../snapshots/prefix-snapshots.js';
import { CopyTotals } from './copy-totals.js';

/** A block is complete once it has grown past this. */
const BLOCK_BYTES = 256 * 1024;
/** A remembered key takes about this much memory besides its bytes. */
const KEY_OVERHEAD_BYTES = 64;

/** Some records of a copy, one after the other: bucketId varint | key bytes | value bytes | version varint | expiresAtMs varint. */
export interface RecordBlock {
  readonly records: number;
  readonly bytes: Buffer;
  /** The moment to which the changes in this block belong, or 0 if the copy is not followed. */
  readonly moment: number;
}

/** The tags written before each record of a followed copy. */
export const FOLLOWED = { base: 0, written: 1, removed: 2 } as const;

export function writeCopiedRecord(
  writer: ByteWriter,
  bucketId: number,
  key: Buffer,
  record: EngineRecord,
): void {
  writer.varint(bucketId);
  writer.bytes(key);
  writer.bytes(record.value);
  writer.varint(record.version);
  writer.varint(record.expiresAtMs);
}

const NOTHING: EngineRecord = { value: Buffer.alloc(0), version: 0, expiresAtMs: 0 };

/** Informed of every change of a node's records, by any group. */
export interface RecordWatcher {
  /** The slot to watch. If absent, all slots are watched. */
  readonly slot?: number;
  /** A record is about to be written, replaced or removed. */
  changing(bucketId: number, keyHash: number, key: Buffer, engine: Engine): void;
  written(bucketId: number, keyHash: number, key: Buffer, record: EngineRecord): void;
  removed(bucketId: number, keyHash: number, key: Buffer): void;
  /** All records of a slot are about to be removed. */
  clearing(bucketId: number, slot: number, engine: Engine): void;
  /** The bucket is dropped: all its slots were cleared before. */
  dropped(bucketId: number): void;
  /** A replica is about to replace or discard its state, without reporting the records that change. */
  replacing?(logNumber: number): void;
}

export interface GroupCopyOptions {
  /** The log whose replacement fails the copy. */
  readonly logNumber?: number;
  readonly slots: readonly number[];
  /** The engines by bucket id. */
  readonly engines: ReadonlyMap<number, Engine>;
  /** Records with a higher version are newer than the copy. */
  readonly throughVersion: number;
  /** Records that have expired by this time are left out. */
  readonly logTimeMs: number;
  /** The group's time minus cluster time, for converting the expiry of keys. */
  readonly aheadMs: number;
  /** Whether the copy continues with all later changes. */
  readonly follows: boolean;
  /** Whether the copy is of use although damaged records are missing from it. */
  readonly mayBeIncomplete?: boolean;
}

/**
 * Returns whether an expired record may be omitted. An expired collection may not: its metadata record counts its remaining
 * elements, and is needed to remove them.
 */
function canBeLeftOut(bucketId: number, { value }: EngineRecord): boolean {
  return !isElementsBucket(bucketId) && getStoredType(value) === 'string';
}

function toRecordId(bucketId: number, key: Buffer): string {
  return `${bucketId}:${key.toString('latin1')}`;
}

export class GroupCopy implements RecordWatcher {
  readonly totals: CopyTotals;
  readonly #options: GroupCopyOptions;
  readonly #engines: Map<number, Engine>;
  /** For each slot, 1 if it must still be read, at least in part. */
  readonly #waiting = new Uint8Array(SLOT_COUNT);
  readonly #isOwned = new Uint8Array(SLOT_COUNT);
  #slotsLeft = 0;
  #nextSlot = 0;
  /** The buckets that remain to be read in `#nextSlot`, in order. Undefined if that slot has not been started. */
  #bucketsLeft: number[] | undefined;
  /** The key hash up to which the first of `#bucketsLeft` has been read. */
  #nextKeyHash = 0;
  readonly #blocks: RecordBlock[] = [];
  #blockedBytes = 0;
  /** Once all slots have been read, this many of the first blocks may still contain base records. */
  #baseBlocksLeft = 0;
  /** The unread keys whose record has an old version, but was written after the cut. */
  readonly #reinstalled = new Set<string>();
  #reinstalledBytes = 0;
  readonly #writer = new ByteWriter(BLOCK_BYTES);
  #count = 0;
  /** The moment to which current changes belong. */
  #moment = 0;
  /** The limit on buffered data, which consists of what one step has read and the records replaced since. */
  #boundBytes: number = LIMITS.maxCopyBacklogBytes;
  #failure: string | undefined;

  constructor(options: GroupCopyOptions) {
    this.#options = options;
    this.#engines = new Map(options.engines);
    this.totals = new CopyTotals(options.engines, options.slots);
    this.#moment = options.follows ? 1 : 0;
    for (const slot of options.slots) {
      this.#waiting[slot] = 1;
      this.#isOwned[slot] = 1;
      this.#slotsLeft++;
    }
  }

  get slots(): readonly number[] {
    return this.#options.slots;
  }

  /** The last slot counts until its records have been taken. */
  get slotsLeft(): number {
    return this.#baseBlocksLeft > 0 ? 1 : this.#slotsLeft;
  }

  /** Why the copy can no longer be used; undefined while it can. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Returns the next block of records, or undefined if there are no more. */
  take(): RecordBlock | undefined {
    if (this.#failure !== undefined) return undefined;
    while (this.#blocks.length === 0 && this.#slotsLeft > 0) this.#readNext();
    if (this.#blocks.length === 0) this.#endBlock();
    const block = this.#blocks.shift();
    if (block !== undefined) this.#blockedBytes -= block.bytes.length;
    if (this.#baseBlocksLeft > 0) this.#baseBlocksLeft--;
    return block;
  }

  /** Reads the next slot, or a part of it that fills a block. */
  #readNext(): void {
    while (this.#waiting[this.#nextSlot] === 0) this.#nextSlot++;
    const slot = this.#nextSlot;
    if (this.#bucketsLeft === undefined) {
      this.#bucketsLeft = [...this.#engines.keys()];
      this.#nextKeyHash = slotToFirstKeyHash(slot);
    }
    for (let [bucketId] = this.#bucketsLeft; bucketId !== undefined; [bucketId] = this.#bucketsLeft) {
      const engine = this.#engines.get(bucketId);
      if (engine !== undefined && !this.#readRecords(bucketId, slot, engine)) break;
      this.#bucketsLeft.shift();
      this.#nextKeyHash = slotToFirstKeyHash(slot);
    }
    this.#boundBytes = this.#blockedBytes + LIMITS.maxCopyBacklogBytes;
    if (this.#bucketsLeft.length > 0) return;
    this.#bucketsLeft = undefined;
    this.#waiting[slot] = 0;
    if (--this.#slotsLeft === 0) this.#finishBase();
  }

  #finishBase(): void {
    this.#endBlock();
    this.#baseBlocksLeft = this.#blocks.length;
    const mismatch = this.totals.findMismatch();
    if (mismatch !== undefined && this.#options.mayBeIncomplete !== true) this.fail(mismatch);
  }

  /** Continues reading a bucket until a block is full. Returns whether it has reached the end of the slot. */
  #readRecords(bucketId: number, slot: number, engine: Engine): boolean {
    if (engine.keyCountInSlot(slot) === 0) return true;
    const blocksBefore = this.#blocks.length;
    let lastKeyHash = -1;
    let isWhole = true;
    engine.scan(this.#nextKeyHash, slotToFirstKeyHash(slot + 1), (keyHash, key, record) => {
      // Keys with the same key hash are read together, because the next step starts at a key hash.
      if (this.#blocks.length > blocksBefore && keyHash !== lastKeyHash) {
        this.#nextKeyHash = keyHash;
        isWhole = false;
        return false;
      }
      lastKeyHash = keyHash;
      this.#add(bucketId, keyHash, key, record);
      return true;
    });
    return isWhole;
  }

  #add(bucketId: number, keyHash: number, key: Buffer, record: EngineRecord): void {
    const { throughVersion, logTimeMs, aheadMs } = this.#options;
    const { version, expiresAtMs } = record;
    if (version > throughVersion) return;
    if (this.#reinstalled.size > 0 && this.#reinstalled.delete(toRecordId(bucketId, key))) {
      this.#reinstalledBytes -= key.length + KEY_OVERHEAD_BYTES;
      return;
    }
    const isTruncated = isTruncatedKey(bucketId, keyHash, key);
    if (isTruncated) this.totals.noteTruncatedKey(bucketId);
    this.totals.add(bucketId, keyHash, key, record);
    if (expiresAtMs !== 0 && expiresAtMs <= logTimeMs && canBeLeftOut(bucketId, record)) return;
    // The padding keeps a restore from mistaking a truncated key for a valid one.
    const copiedKey = isTruncated ? padKey(key) : key;
    this.#write(FOLLOWED.base, bucketId, copiedKey, record, aheadMs);
  }

  #write(tag: number, bucketId: number, key: Buffer, record: EngineRecord, aheadMs: number): void {
    const { value, version, expiresAtMs } = record;
    const expiry = expiresAtMs === 0 ? 0 : Math.max(1, expiresAtMs - aheadMs);
    if (this.#options.follows) this.#writer.u8(tag);
    writeCopiedRecord(this.#writer, bucketId, key, { value, version, expiresAtMs: expiry });
    this.#count++;
    if (this.#writer.lengthBytes >= BLOCK_BYTES) this.#endBlock();
  }

  /** The last moment whose changes have all been taken, including earlier ones. */
  get takenMoment(): number {
    return (this.#blocks[0]?.moment ?? this.#moment) - 1;
  }

  /** Assigns all changes so far to this moment, or to earlier ones. */
  mark(moment: number): void {
    this.#endBlock();
    this.#moment = moment + 1;
  }

  #isFollowed(bucketId: number, keyHash: number): boolean {
    const { follows } = this.#options;
    return (
      follows &&
      this.#engines.has(bucketId) &&
      this.#isOwned[keyHashToSlot(keyHash)] === 1 &&
      this.#failure === undefined
    );
  }

  written(bucketId: number, keyHash: number, key: Buffer, record: EngineRecord): void {
    // The copy already has the record that this key had at the cut, if there was one.
    if (record.version <= this.#options.throughVersion && this.#mayTake(bucketId, keyHash))
      this.#keep(() => {
        this.#reinstalled.add(toRecordId(bucketId, key));
        this.#reinstalledBytes += key.length + KEY_OVERHEAD_BYTES;
      });
    if (this.#isFollowed(bucketId, keyHash))
      this.#keep(() => this.#write(FOLLOWED.written, bucketId, key, record, this.#options.aheadMs));
  }

  removed(bucketId: number, keyHash: number, key: Buffer): void {
    if (this.#isFollowed(bucketId, keyHash))
      this.#keep(() => this.#write(FOLLOWED.removed, bucketId, key, NOTHING, 0));
  }

  #endBlock(): void {
    if (this.#count === 0) return;
    const bytes = this.#writer.take();
    this.#blocks.push({ records: this.#count, bytes, moment: this.#moment });
    this.#blockedBytes += bytes.length;
    this.#count = 0;
  }

  /** Returns whether the copy has yet to read this position. */
  #mayTake(bucketId: number, keyHash: number): boolean {
    const slot = keyHashToSlot(keyHash);
    if (this.#waiting[slot] === 0 || !this.#engines.has(bucketId) || this.#failure !== undefined)
      return false;
    if (slot !== this.#nextSlot || this.#bucketsLeft === undefined) return true;
    return bucketId === this.#bucketsLeft[0]
      ? keyHash >= this.#nextKeyHash
      : this.#bucketsLeft.includes(bucketId);
  }

  changing(bucketId: number, keyHash: number, key: Buffer, engine: Engine): void {
    if (!this.#mayTake(bucketId, keyHash)) return;
    this.#keep(() => {
      const record = engine.get(keyHash, key);
      if (record !== undefined) this.#add(bucketId, keyHash, key, record);
    });
  }

  clearing(bucketId: number, slot: number, engine: Engine): void {
    const [start, end] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
    if (this.#mayTake(bucketId, end - 1))
      this.#keep(() =>
        engine.scan(start, end, (keyHash, key, record) => {
          if (this.#mayTake(bucketId, keyHash)) this.#add(bucketId, keyHash, key, record);
          return this.#blockedBytes <= this.#boundBytes;
        }),
      );
    if (!this.#isFollowed(bucketId, start)) return;
    engine.scanVersions(start, end, (keyHash, key) => {
      this.removed(bucketId, keyHash, key);
      return this.#failure === undefined;
    });
  }

  /**
   * Runs `read` and fails the copy if it throws or the backlog is too large. A damaged record can still be replaced, so it must
   * not make a write fail.
   */
  #keep(read: () => void): void {
    try {
      read();
    } catch (error) {
      this.fail(asError(error).message);
    }
    if (this.#blockedBytes + this.#reinstalledBytes > this.#boundBytes)
      this.fail('keys were overwritten or removed faster than the backup was written');
  }

  fail(reason: string): void {
    this.#failure ??= reason;
    this.#reinstalled.clear();
    this.#blocks.length = 0;
    this.#blockedBytes = 0;
  }

  dropped(bucketId: number): void {
    this.#engines.delete(bucketId);
  }

  replacing(logNumber: number): void {
    if (logNumber === this.#options.logNumber && (this.#slotsLeft > 0 || this.#options.follows))
      this.fail('the replica that was being copied has replaced its state');
  }
}

/**
 * The copies in progress on a node, of groups and of single slots (`store/slots/slot-stream.ts`). Some hundred slots may be copied at a
 * time, and each write concerns one slot.
 */
export class RecordCopies {
  readonly #copies = new Set<RecordWatcher>();
  /** Copies of single slots, by slot. */
  readonly #ofSlots = new Map<number, Set<RecordWatcher>>();
  /** Whether any copy is in progress. It is checked before each write, since most of the time there is none. */
  isCopying = false;
  readonly snapshots: PrefixSnapshots = new PrefixSnapshots((isWatching) =>
    isWatching ? this.begin(this.snapshots) : this.end(this.snapshots),
  );

  begin(copy: RecordWatcher): void {
    const { slot } = copy;
    if (slot === undefined) this.#copies.add(copy);
    else this.#ofSlots.set(slot, (this.#ofSlots.get(slot) ?? new Set()).add(copy));
    this.isCopying = true;
  }

  end(copy: RecordWatcher): void {
    this.#copies.delete(copy);
    const ofSlot = copy.slot === undefined ? undefined : this.#ofSlots.get(copy.slot);
    ofSlot?.delete(copy);
    if (ofSlot?.size === 0) this.#ofSlots.delete(copy.slot!);
    this.isCopying = this.#copies.size + this.#ofSlots.size > 0;
  }

  #forEach(slot: number, notify: (copy: RecordWatcher) => void): void {
    for (const copy of this.#copies) notify(copy);
    for (const copy of this.#ofSlots.get(slot) ?? []) notify(copy);
  }

  changing(bucketId: number, keyHash: number, key: Buffer, engine: Engine): void {
    this.#forEach(keyHashToSlot(keyHash), (copy) => copy.changing(bucketId, keyHash, key, engine));
  }

  written(bucketId: number, keyHash: number, key: Buffer, record: EngineRecord): void {
    this.#forEach(keyHashToSlot(keyHash), (copy) => copy.written(bucketId, keyHash, key, record));
  }

  removed(bucketId: number, keyHash: number, key: Buffer): void {
    this.#forEach(keyHashToSlot(keyHash), (copy) => copy.removed(bucketId, keyHash, key));
  }

  clearing(bucketId: number, slot: number, engine: Engine): void {
    this.#forEach(slot, (copy) => copy.clearing(bucketId, slot, engine));
  }

  replacing(logNumber: number): void {
    for (const copy of this.#copies) copy.replacing?.(logNumber);
  }

  /** The bucket is dropped, with the elements of its collections. */
  dropped(bucketId: number): void {
    for (const id of [bucketId, toElementsBucketId(bucketId)]) {
      for (const copy of this.#copies) copy.dropped(id);
      for (const ofSlot of this.#ofSlots.values()) for (const copy of ofSlot) copy.dropped(id);
    }
  }
}
