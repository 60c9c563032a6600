/**
 * Receives a slot that is too large for one entry of the log. The records come in parts, one entry each, while the source group
 * still serves the slot. Every replica stages them in a table on its disk. When all parts are there, the group imports the slot.
 * Further entries then move the records to the tables of their buckets in batches, so that no iteration of the event loop takes
 * long.
 *
 * At most one such slot arrives in each log at a time.
 *
 * Invariants:
 * - the log alone determines which parts are staged, and how far they have been moved;
 * - while parts arrive, the content that this node's engines hold of the slot for another group is kept;
 * - either all staged records reach the buckets, or the slot is declared missing here: a damaged page may hide records without an
 *   error.
 *
 * Legacy: only logs and checkpoints of Quoin 0.2 have such slots. This file can go when their data directories are no longer read.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { computeKeyHash, slotToFirstKeyHash } from '../../base/slots.js';
import { startOfLostRange, unlessDamaged } from '../../engine/repair/damage.js';
import type { Engine } from '../../engine/types.js';
import type { MovedRecord } from '../../keyspace/types.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import { beginSlotEntry, SLOT_ENTRY } from '../slots/slot-entries.js';
import { readSlotPart } from '../slots/slot-stream.js';
import type { MigratingSlot, SlotTable } from '../slots/slot-table.js';

/** The limits of one batch: a number of records, and a size as a multiple of a part's. A batch has at least one record. */
const BATCH_RECORDS = 10_000;
const BATCH_PARTS = 4;

/** Identifies the staged parts of a stream (`../slots/slot-stream.ts`). */
export interface StagedParts {
  /** Number of the stream. Later streams have greater numbers. */
  readonly stream: number;
  /** Number of parts that are staged. */
  readonly parts: number;
}

export interface Arrival extends MigratingSlot, StagedParts {
  /**
   * Once the slot is imported, the records before this key hash are in their buckets. It is undefined while parts are still
   * arriving.
   */
  readonly installedTo: number | undefined;
  /** Some staged records cannot be read here. */
  readonly isDamaged: boolean;
  /** The number of records that are in their buckets, or undefined if an earlier version of Quoin did not count them. */
  readonly installedRecords: number | undefined;
}

/** Flags of an arrival in the encoded state. They are added up. */
const IMPORTED = 1;
const DAMAGED = 2;
const COUNTED = 4;

export function writeStagedParts(writer: ByteWriter, { stream, parts }: StagedParts): void {
  writer.varint(stream);
  writer.varint(parts);
}

export function readStagedParts(reader: ByteReader): StagedParts {
  return { stream: reader.varint(), parts: reader.varint() };
}

/** A key in the staging table, which all buckets share. */
interface StagedName {
  readonly bucketId: number;
  readonly key: Buffer;
}

function encodeStagedKey({ bucketId, key }: StagedName): Buffer {
  const writer = new ByteWriter(key.length + 8);
  writer.varint(bucketId);
  writer.raw(key);
  return writer.take();
}

function decodeStagedKey(staged: Buffer): StagedName {
  const reader = new ByteReader(staged);
  return { bucketId: reader.varint(), key: reader.raw(reader.remainingBytes) };
}

export interface SlotArrivalsHost {
  readonly table: SlotTable;
  readonly buckets: OpenBuckets;
  /** Opens the staging table, which is ordered by key hash. */
  openStage(): Engine;
  /** Called for a slot whose staged records cannot be read here. */
  declareMissing(slots: Iterable<number>): void;
}

export class SlotArrivals {
  readonly #host: SlotArrivalsHost;
  #arrival: Arrival | undefined;
  #stage: Engine | undefined;

  constructor(host: SlotArrivalsHost) {
    this.#host = host;
  }

  get current(): Arrival | undefined {
    return this.#arrival;
  }

  #opened(): Engine {
    this.#stage ??= this.#host.openStage();
    return this.#stage;
  }

  /** Returns whether an entry with this part would have an effect. Here `parts` is the index of the part itself. */
  expects({ slot, move }: MigratingSlot, { stream, parts }: StagedParts): boolean {
    const arrival = this.#arrival;
    if (parts === 0 && this.#host.table.mayImport({ slot, move })) {
      if (arrival === undefined) return true;
      // A delayed entry must not undo later parts.
      const isOlder = arrival.slot === slot && arrival.move === move && stream <= arrival.stream;
      return !isOlder && arrival.installedTo === undefined;
    }
    return this.isStaged({ slot, move }, { stream, parts });
  }

  /** Returns whether exactly these parts of the slot are staged. */
  isStaged({ slot, move }: MigratingSlot, { stream, parts }: StagedParts): boolean {
    const arrival = this.#arrival;
    return (
      this.#host.table.mayImport({ slot, move }) &&
      arrival !== undefined &&
      arrival.installedTo === undefined &&
      arrival.slot === slot &&
      arrival.move === move &&
      arrival.stream === stream &&
      arrival.parts === parts
    );
  }

  /** Applies an entry with a part. */
  stagePart(moved: MigratingSlot, reader: ByteReader): void {
    const staged = readStagedParts(reader);
    if (!this.expects(moved, staged)) return;
    const stage = this.#opened();
    if (staged.parts === 0) stage.clear();
    const { slot } = moved;
    const [from, to] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
    readSlotPart(reader, {
      clear: () => stage.clear(),
      // Parts in logs never replace single sections.
      clearSection: () => {},
      clearBucket: (bucketId) => {
        const keys: { readonly keyHash: number; readonly key: Buffer }[] = [];
        stage.scanVersions(from, to, (keyHash, key) => {
          if (decodeStagedKey(key).bucketId === bucketId) keys.push({ keyHash, key: Buffer.from(key) });
          return true;
        });
        for (const { keyHash, key } of keys) stage.remove(keyHash, key);
      },
      install: (record) => {
        const { value, version, expiresAtMs } = record;
        stage.put(
          startOfLostRange(record) ?? computeKeyHash(record.key),
          encodeStagedKey(record),
          value,
          version + 1,
          expiresAtMs,
        );
      },
      remove: (bucketId, key) => {
        stage.remove(computeKeyHash(key), encodeStagedKey({ bucketId, key }));
      },
    });
    this.#arrival = {
      slot,
      move: moved.move,
      stream: staged.stream,
      parts: staged.parts + 1,
      installedTo: undefined,
      isDamaged: false,
      installedRecords: 0,
    };
  }

  /** Imports the slot into the group, once all parts are staged. */
  importSlot(moved: MigratingSlot): void {
    invariant(this.#arrival !== undefined, 'a slot is adopted when it has come');
    const { slot } = moved;
    const { table, buckets } = this.#host;
    table.beginArrival(moved);
    if (table.isHeld(slot)) buckets.beginSlots([slot]);
    this.#arrival = { ...this.#arrival, installedTo: slotToFirstKeyHash(slot) };
  }

  /** Encodes the entry that moves the next batch to the buckets. Returns undefined unless a staged slot has been imported. */
  encodeNext(): Buffer | undefined {
    const arrival = this.#arrival;
    if (arrival?.installedTo === undefined) return undefined;
    const end = slotToFirstKeyHash(arrival.slot + 1);
    let to = end;
    let sizeBytes = 0;
    let count = 0;
    let lastKeyHash = -1;
    const isFull = (): boolean =>
      count >= BATCH_RECORDS || (count > 0 && sizeBytes >= BATCH_PARTS * LIMITS.maxSlotPartBytes);
    this.#opened().scan(arrival.installedTo, end, (keyHash, _key, { value }) => {
      if (keyHash !== lastKeyHash && isFull()) {
        to = keyHash;
        return false;
      }
      lastKeyHash = keyHash;
      sizeBytes += value.length;
      count++;
      return true;
    });
    const writer = new ByteWriter(64);
    beginSlotEntry(writer, SLOT_ENTRY.installBatch, [arrival]);
    writer.varint(arrival.installedTo);
    writer.varint(to);
    return writer.take();
  }

  /** Applies an entry that moves a batch to the buckets. */
  installBatch({ slot, move }: MigratingSlot, reader: ByteReader): void {
    const [from, to] = [reader.varint(), reader.varint()];
    const arrival = this.#arrival;
    if (arrival?.slot !== slot || arrival.move !== move || arrival.installedTo !== from) return;
    const { table, buckets } = this.#host;
    let { isDamaged, installedRecords } = arrival;
    if (table.isHeld(slot) && !isDamaged) {
      const records = unlessDamaged(() => this.#staged(from, to));
      if (records === undefined) isDamaged = true;
      else {
        buckets.replaceRange(from, to, records);
        if (installedRecords !== undefined) installedRecords += records.length;
      }
    }
    if (to < slotToFirstKeyHash(slot + 1)) {
      this.#arrival = { ...arrival, installedTo: to, isDamaged, installedRecords };
      return;
    }
    if (installedRecords !== undefined && installedRecords !== this.#opened().keyCountInSlot(slot))
      isDamaged = true;
    table.endArrival(arrival);
    this.clear();
    if (isDamaged) this.#host.declareMissing([slot]);
  }

  #staged(from: number, to: number): MovedRecord[] {
    const stage = this.#opened();
    const records: MovedRecord[] = [];
    stage.scan(from, to, (_keyHash, key, { value, version, expiresAtMs }) => {
      records.push({ ...decodeStagedKey(key), value, version: version - 1, expiresAtMs });
      return true;
    });
    stage.damage.requireIntact(from, to);
    return records;
  }

  /** Drops the staged parts of these slots, whose migration was cancelled or which were imported in another way. */
  forget(slots: readonly MigratingSlot[]): void {
    const arrival = this.#arrival;
    if (
      arrival !== undefined &&
      arrival.installedTo === undefined &&
      slots.some(({ slot }) => slot === arrival.slot)
    )
      this.clear();
  }

  clear(): void {
    if (this.#arrival === undefined) return;
    this.#arrival = undefined;
    this.#opened().clear();
  }

  write(writer: ByteWriter): void {
    const arrival = this.#arrival;
    if (arrival === undefined) return;
    writer.u16(arrival.slot);
    writer.varint(arrival.move);
    writeStagedParts(writer, arrival);
    const { installedTo, isDamaged, installedRecords } = arrival;
    writer.varint(installedTo ?? 0);
    writer.u8(
      (installedTo === undefined ? 0 : IMPORTED) +
        (isDamaged ? DAMAGED : 0) +
        (installedRecords === undefined ? 0 : COUNTED),
    );
    if (installedRecords !== undefined) writer.varint(installedRecords);
  }

  read(reader: ByteReader): void {
    const slot = reader.u16();
    const move = reader.varint();
    const staged = readStagedParts(reader);
    const installedTo = reader.varint();
    const flags = reader.u8();
    this.#arrival = {
      slot,
      move,
      ...staged,
      installedTo: (flags & IMPORTED) !== 0 ? installedTo : undefined,
      isDamaged: (flags & DAMAGED) !== 0,
      installedRecords: (flags & COUNTED) !== 0 ? reader.varint() : undefined,
    };
  }
}
