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
import { ByteReader, ByteWriter } from '../../base/bytes.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { firstTokenOfSlot, tokenOf } from '../../base/slots.js';
import { startOfLostRange, unlessDamaged } from '../../engine/damage.js';
import type { Engine } from '../../engine/types.js';
import type { OpenBuckets } from '../open-buckets.js';
import { beginSlotEntry, SLOT_ENTRY } from '../slots/slot-entries.js';
import { readSlotPart } from '../slots/slot-stream.js';
import type { SlotMove, SlotTable } from '../slots/slot-table.js';
import type { MovedRecord } from '../types.js';

/** The limits of one batch: a number of records, and a size as a multiple of a part's. A batch has at least one record. */
const PIECE_RECORDS = 10_000;
const PIECE_PARTS = 4;

/** Identifies the staged parts of a stream (`../slots/slot-stream.ts`). */
export interface StagedParts {
  /** Number of the stream. Later streams have greater numbers. */
  readonly stream: number;
  /** Number of parts that are staged. */
  readonly parts: number;
}

export interface Arrival extends SlotMove, StagedParts {
  /**
   * Once the slot is imported, the records before this key hash are in their buckets. It is undefined while parts are still
   * arriving.
   */
  readonly broughtTo: number | undefined;
  /** Some staged records cannot be read here. */
  readonly isDamaged: boolean;
  /** The number of records that are in their buckets, or undefined if an earlier version of Quoin did not count them. */
  readonly broughtRecords: number | undefined;
}

/** Flags of an arrival in the encoded state. They are added up. */
const ADOPTED = 1;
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

function stagedKey({ bucketId, key }: StagedName): Buffer {
  const writer = new ByteWriter(key.length + 8);
  writer.varint(bucketId);
  writer.raw(key);
  return writer.take();
}

function nameOf(staged: Buffer): StagedName {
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
  expects({ slot, move }: SlotMove, { stream, parts }: StagedParts): boolean {
    const arrival = this.#arrival;
    if (parts === 0 && this.#host.table.mayAdopt({ slot, move })) {
      if (arrival === undefined) return true;
      // A delayed entry must not undo later parts.
      const isOlder = arrival.slot === slot && arrival.move === move && stream <= arrival.stream;
      return !isOlder && arrival.broughtTo === undefined;
    }
    return this.isStaged({ slot, move }, { stream, parts });
  }

  /** Returns whether exactly these parts of the slot are staged. */
  isStaged({ slot, move }: SlotMove, { stream, parts }: StagedParts): boolean {
    const arrival = this.#arrival;
    return (
      this.#host.table.mayAdopt({ slot, move }) &&
      arrival !== undefined &&
      arrival.broughtTo === undefined &&
      arrival.slot === slot &&
      arrival.move === move &&
      arrival.stream === stream &&
      arrival.parts === parts
    );
  }

  /** Applies an entry with a part. */
  take(moved: SlotMove, reader: ByteReader): void {
    const staged = readStagedParts(reader);
    if (!this.expects(moved, staged)) return;
    const stage = this.#opened();
    if (staged.parts === 0) stage.clear();
    const { slot } = moved;
    const [from, to] = [firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1)];
    readSlotPart(reader, {
      clear: () => stage.clear(),
      // Parts in logs never replace single sections.
      clearSection: () => {},
      clearBucket: (bucketId) => {
        const keys: { readonly token: number; readonly key: Buffer }[] = [];
        stage.scanVersions(from, to, (token, key) => {
          if (nameOf(key).bucketId === bucketId) keys.push({ token, key: Buffer.from(key) });
          return true;
        });
        for (const { token, key } of keys) stage.remove(token, key);
      },
      install: (record) => {
        const { value, version, expiresAtMs } = record;
        stage.put(
          startOfLostRange(record) ?? tokenOf(record.key),
          stagedKey(record),
          value,
          version + 1,
          expiresAtMs,
        );
      },
      remove: (bucketId, key) => {
        stage.remove(tokenOf(key), stagedKey({ bucketId, key }));
      },
    });
    this.#arrival = {
      slot,
      move: moved.move,
      stream: staged.stream,
      parts: staged.parts + 1,
      broughtTo: undefined,
      isDamaged: false,
      broughtRecords: 0,
    };
  }

  /** Imports the slot into the group, once all parts are staged. */
  adopt(moved: SlotMove): void {
    invariant(this.#arrival !== undefined, 'a slot is adopted when it has come');
    const { slot } = moved;
    const { table, buckets } = this.#host;
    table.beginArrival(moved);
    if (table.isHeld(slot)) buckets.beginSlots([slot]);
    this.#arrival = { ...this.#arrival, broughtTo: firstTokenOfSlot(slot) };
  }

  /** Encodes the entry that moves the next batch to the buckets. Returns undefined unless a staged slot has been imported. */
  encodeNext(): Buffer | undefined {
    const arrival = this.#arrival;
    if (arrival?.broughtTo === undefined) return undefined;
    const end = firstTokenOfSlot(arrival.slot + 1);
    let to = end;
    let sizeBytes = 0;
    let count = 0;
    let lastToken = -1;
    const isFull = (): boolean =>
      count >= PIECE_RECORDS || (count > 0 && sizeBytes >= PIECE_PARTS * LIMITS.maxSlotPartBytes);
    this.#opened().scan(arrival.broughtTo, end, (token, _key, { value }) => {
      if (token !== lastToken && isFull()) {
        to = token;
        return false;
      }
      lastToken = token;
      sizeBytes += value.length;
      count++;
      return true;
    });
    const writer = new ByteWriter(64);
    beginSlotEntry(writer, SLOT_ENTRY.bring, [arrival]);
    writer.varint(arrival.broughtTo);
    writer.varint(to);
    return writer.take();
  }

  /** Applies an entry that moves a batch to the buckets. */
  bring({ slot, move }: SlotMove, reader: ByteReader): void {
    const [from, to] = [reader.varint(), reader.varint()];
    const arrival = this.#arrival;
    if (arrival?.slot !== slot || arrival.move !== move || arrival.broughtTo !== from) return;
    const { table, buckets } = this.#host;
    let { isDamaged, broughtRecords } = arrival;
    if (table.isHeld(slot) && !isDamaged) {
      const records = unlessDamaged(() => this.#staged(from, to));
      if (records === undefined) isDamaged = true;
      else {
        buckets.replaceRange(from, to, records);
        if (broughtRecords !== undefined) broughtRecords += records.length;
      }
    }
    if (to < firstTokenOfSlot(slot + 1)) {
      this.#arrival = { ...arrival, broughtTo: to, isDamaged, broughtRecords };
      return;
    }
    if (broughtRecords !== undefined && broughtRecords !== this.#opened().keyCountInSlot(slot))
      isDamaged = true;
    table.endArrival(arrival);
    this.clear();
    if (isDamaged) this.#host.declareMissing([slot]);
  }

  #staged(from: number, to: number): MovedRecord[] {
    const stage = this.#opened();
    const records: MovedRecord[] = [];
    stage.scan(from, to, (_token, key, { value, version, expiresAtMs }) => {
      records.push({ ...nameOf(key), value, version: version - 1, expiresAtMs });
      return true;
    });
    stage.damage.requireWhole(from, to);
    return records;
  }

  /** Drops the staged parts of these slots, whose migration was cancelled or which were imported in another way. */
  forget(slots: readonly SlotMove[]): void {
    const arrival = this.#arrival;
    if (
      arrival !== undefined &&
      arrival.broughtTo === undefined &&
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
    const { broughtTo, isDamaged, broughtRecords } = arrival;
    writer.varint(broughtTo ?? 0);
    writer.u8(
      (broughtTo === undefined ? 0 : ADOPTED) +
        (isDamaged ? DAMAGED : 0) +
        (broughtRecords === undefined ? 0 : COUNTED),
    );
    if (broughtRecords !== undefined) writer.varint(broughtRecords);
  }

  read(reader: ByteReader): void {
    const slot = reader.u16();
    const move = reader.varint();
    const staged = readStagedParts(reader);
    const broughtTo = reader.varint();
    const flags = reader.u8();
    this.#arrival = {
      slot,
      move,
      ...staged,
      broughtTo: (flags & ADOPTED) !== 0 ? broughtTo : undefined,
      isDamaged: (flags & DAMAGED) !== 0,
      broughtRecords: (flags & COUNTED) !== 0 ? reader.varint() : undefined,
    };
  }
}
