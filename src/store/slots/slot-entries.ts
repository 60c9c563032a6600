/**
 * The log entries that migrate slots between groups. `docs/internals/formats/group.md` has the byte layout.
 *
 *   entry  = mark u8 (2) | kind u8 | slots | rest
 *   slots  = count u32 | (slot u16 | movement varint)*
 *
 * A `compare` entry changes nothing. It marks the moment as of which replicas compare all their slots, or the keys of the listed
 * slots. A `cut` entry changes nothing either: members pause their replies for the number of milliseconds in its `rest`. `freeze`,
 * `forget`, `compare` and `drop` have no `rest`. `migration-applier.ts` and `../legacy/slot-arrivals.ts` describe the `rest` of
 * the other kinds. Batches of commands begin with another mark.
 */
import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { type Codec, record, varint } from '../../base/encoding/codec.js';
import { SLOT_COUNT } from '../../base/slots.js';
import type { MigratingSlot } from './slot-table.js';

const MARK = 2;
/** These numbers are in logs and must not change. */
export const SLOT_ENTRY = {
  freeze: 1,
  importSlots: 2,
  forget: 3,
  compare: 4,
  cut: 5,
  /** The kinds from here on are for a slot that comes in parts (`../legacy/slot-arrivals.ts`). */
  part: 6,
  importStaged: 7,
  installBatch: 8,
  drop: 9,
  /** The group owns the slots from here on. Its replicas have fetched the records before. */
  importFetched: 10,
} as const;

export function isSlotEntry(payload: Buffer): boolean {
  return payload[0] === MARK;
}

export function beginSlotEntry(writer: ByteWriter, kind: number, slots: readonly MigratingSlot[]): void {
  writer.u8(MARK);
  writer.u8(kind);
  writeMigratingSlots(writer, slots);
}

export function encodeFreeze(slots: readonly MigratingSlot[]): Buffer {
  return encode(SLOT_ENTRY.freeze, slots);
}

export function encodeForget(slots: readonly MigratingSlot[]): Buffer {
  return encode(SLOT_ENTRY.forget, slots);
}

/** Writes the entry that drops the staged parts of a slot. */
export function encodeDrop(slots: readonly MigratingSlot[]): Buffer {
  return encode(SLOT_ENTRY.drop, slots);
}

export function encodeCompare(slots: readonly number[]): Buffer {
  return encode(
    SLOT_ENTRY.compare,
    slots.map((slot) => ({ slot, move: 0 })),
  );
}

export function isComparison(payload: Buffer): boolean {
  return payload[0] === MARK && payload[1] === SLOT_ENTRY.compare;
}

export function encodeCut(pauseMs: number): Buffer {
  const writer = new ByteWriter(16);
  beginSlotEntry(writer, SLOT_ENTRY.cut, []);
  writer.varint(pauseMs);
  return writer.take();
}

export function isCut(payload: Buffer): boolean {
  return payload[0] === MARK && payload[1] === SLOT_ENTRY.cut;
}

export function readCutPause(payload: Buffer): number {
  return readSlotEntry(payload).reader.varint();
}

function encode(kind: number, slots: readonly MigratingSlot[]): Buffer {
  const writer = new ByteWriter(64);
  beginSlotEntry(writer, kind, slots);
  return writer.take();
}

export function writeMigratingSlots(writer: ByteWriter, slots: readonly MigratingSlot[]): void {
  writer.u32(slots.length);
  for (const { slot, move } of slots) {
    writer.u16(slot);
    writer.varint(move);
  }
}

export function readMigratingSlots(reader: ByteReader): MigratingSlot[] {
  const slots: MigratingSlot[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const slot = reader.u16();
    if (slot >= SLOT_COUNT) throw new DecodeError(`there is no slot ${slot}`);
    slots.push({ slot, move: reader.varint() });
  }
  return slots;
}

/** The log position at which migrating slots were frozen. */
export interface Freeze {
  /** The source group of the migration. */
  readonly from: number;
  /** Every replica of that group that has applied this entry has frozen them. */
  readonly index: number;
  readonly term: number;
}

export const FREEZE: Codec<Freeze> = record({ from: varint, index: varint, term: varint });

/** The slots that an entry imports after replicas have fetched them, and where they come from. */
export interface FetchedImport {
  readonly slots: readonly MigratingSlot[];
  readonly freeze: Freeze;
}

/** Returns undefined for other entries. */
export function readSlotImport(payload: Buffer): FetchedImport | undefined {
  if (payload[0] !== MARK || payload[1] !== SLOT_ENTRY.importFetched) return undefined;
  const { slots, reader } = readSlotEntry(payload);
  return { slots, freeze: FREEZE.read(reader) };
}

export interface SlotEntry {
  readonly kind: number;
  readonly slots: readonly MigratingSlot[];
  /** Positioned at the rest of the entry. */
  readonly reader: ByteReader;
}

export function readSlotEntry(payload: Buffer): SlotEntry {
  const reader = new ByteReader(payload);
  if (reader.u8() !== MARK) throw new DecodeError('this is no entry about slots');
  const kind = reader.u8();
  return { kind, slots: readMigratingSlots(reader), reader };
}
