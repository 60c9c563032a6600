/**
 * The changes of a checkpoint to a table: parts grow by the changed records, and parts that are mostly dead, or too large, are
 * rewritten.
 *
 * Invariant: the table shows nothing of the changes before `apply`.
 */
import { SLOT_COUNT, slotOfToken, TOKEN_END } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import type { TokenRange } from '../record.js';
import type { DiskWrite, StoredCounts } from '../types.js';
import { SLICE_BYTES, type WriteSlices } from '../write-slices.js';
import { BlockKind, RECORD_FIELDS_BYTES } from './blocks.js';
import type { SizedPart } from './files-note.js';
import type { Gathered } from './gathered.js';
import { type Part, PartWriter, type SlotRange } from './part.js';
import type { SequentialTable } from './sequential-table.js';

/** A part is rewritten when its file is larger than its records need by this factor, plus the slack. */
const MAX_GROWTH = 1.5;
/** A table that needs more is kept in `PARTS` parts, so that a rewrite copies little at once. */
const ONE_PART_BYTES = 32 << 20;
const PARTS = 64;
const WHOLE: SlotRange = { fromSlot: 0, toSlot: SLOT_COUNT };

export interface ChangeOptions {
  readonly disk: Disk;
  /** Creates a part without content. */
  readonly newPart: (table: string, slots: SlotRange) => Part;
  /** Dead bytes that a part may have regardless of its size. */
  readonly slackBytes: number;
}

/** Throttles the writes of all tables, which share the event loop with requests. */
export class PacedWrites {
  readonly #slices: WriteSlices;
  written = 0;

  constructor(slices: WriteSlices) {
    this.#slices = slices;
  }

  /** Counts a write. Returns true if the caller must await `pause` before the next one. */
  isOver(sizeBytes: number): boolean {
    this.written++;
    return this.#slices.isOver(sizeBytes);
  }

  pause(): Promise<void> {
    return this.#slices.pause(this.written);
  }
}

interface ChangedPart {
  readonly part: Part;
  /** The current content, for a part that is rewritten. */
  readonly source: ((fromToken: number, toToken: number) => Iterable<Gathered>) | undefined;
  writer: PartWriter | undefined;
}

export class TableChange {
  readonly table: SequentialTable;
  readonly #disk: Disk;
  readonly #parts: readonly ChangedPart[];
  readonly #cleared: readonly TokenRange[];
  /** Approximate number of rewritten records. */
  copiedRecords = 0;

  constructor(
    table: SequentialTable,
    cleared: readonly TokenRange[],
    counts: StoredCounts | undefined,
    { disk, newPart, slackBytes }: ChangeOptions,
  ) {
    this.table = table;
    this.#disk = disk;
    const isCleared = cleared.some(({ fromToken, toToken }) => fromToken <= 0 && toToken >= TOKEN_END);
    this.#cleared = isCleared ? [] : cleared;
    const needed = counts && new Needed(counts);
    const layout = (): SlotRange[] =>
      needed !== undefined && needed.bytesIn(WHOLE) > ONE_PART_BYTES ? PART_SLOTS : [WHOLE];
    const begin = (slots: SlotRange, source?: ChangedPart['source']): ChangedPart => {
      if (source !== undefined) this.copiedRecords += needed?.keysIn(slots) ?? 0;
      return { part: newPart(table.name, slots), source, writer: undefined };
    };
    const gather = (from: number, to: number): Iterable<Gathered> => table.gather(from, to);
    if (isCleared || (table.parts.length === 0 && table.earlier === undefined))
      this.#parts = layout().map((slots) => begin(slots));
    else if (table.earlier !== undefined || layout().length > table.parts.length)
      this.#parts = layout().map((slots) => begin(slots, gather));
    else
      this.#parts = table.parts.map((part) => {
        const isWorn =
          needed !== undefined && part.sizeBytes > needed.bytesIn(part) * MAX_GROWTH + slackBytes;
        return isWorn ? begin(part, gather) : { part, source: undefined, writer: undefined };
      });
  }

  /** Writes all changes to the files. */
  async write(writes: Iterable<DiskWrite>, paced: PacedWrites): Promise<void> {
    for (const changed of this.#parts) if (changed.source !== undefined) await this.#copy(changed, paced);
    for (const { fromToken, toToken } of this.#cleared)
      for (const changed of this.#parts) {
        const from = Math.max(fromToken, changed.part.fromToken);
        const to = Math.min(toToken, changed.part.toToken);
        if (from < to) this.#writer(changed).mark(BlockKind.cleared, from, to);
      }
    const partsPerSlot = this.#parts.length / SLOT_COUNT;
    for (const write of writes) {
      // A large value gets an event loop iteration to itself.
      if (write.value !== undefined && write.value.length >= SLICE_BYTES) await paced.pause();
      const changed = this.#parts[Math.floor(slotOfToken(write.token) * partsPerSlot)]!;
      if (paced.isOver(this.#writer(changed).add(write))) await paced.pause();
    }
    for (const { writer } of this.#parts) writer?.rest();
  }

  #writer(changed: ChangedPart): PartWriter {
    changed.writer ??= new PartWriter(this.#disk, changed.part);
    return changed.writer;
  }

  async #copy(changed: ChangedPart, paced: PacedWrites): Promise<void> {
    const { part, source } = changed;
    for (const { records, damage } of source!(part.fromToken, part.toToken)) {
      for (const { fromToken, toToken, key, version } of damage.partsIn(0, TOKEN_END))
        if (key === undefined) this.#writer(changed).mark(BlockKind.unreadable, fromToken, toToken);
        else
          this.#writer(changed).add(
            { token: fromToken, key, value: undefined, version, expiresAtMs: 0 },
            true,
          );
      for (const cursor = records.cursor(0); cursor.reference !== 0; cursor.next()) {
        const { token, reference } = cursor;
        const { value, version, expiresAtMs } = records.record(reference);
        const checksum = records.checksum(reference);
        const write = { token, key: records.key(reference), value, version, expiresAtMs, checksum };
        if (paced.isOver(this.#writer(changed).add(write))) await paced.pause();
      }
      await paced.pause();
    }
    changed.writer?.rest();
  }

  /** Makes the changes durable. */
  async finish(): Promise<void> {
    await Promise.all(this.#parts.flatMap(({ writer }) => (writer === undefined ? [] : [writer.finish()])));
  }

  abandon(): void {
    for (const { writer } of this.#parts) writer?.abandon();
  }

  /** The parts, with their sizes after this change. */
  get parts(): readonly SizedPart[] {
    return this.#parts.map(({ part, writer }) => ({ part, sizeBytes: writer?.sizeBytes ?? part.sizeBytes }));
  }

  /** Makes the changes visible in the table. Returns the files that have become obsolete. */
  apply(): string[] {
    const before = this.table.parts;
    for (const { part, writer } of this.#parts)
      if (writer !== undefined) part.grow(writer.sizeBytes, writer.blocks);
    this.table.parts = this.#parts.map(({ part }) => part);
    this.table.earlier = undefined;
    return before.filter((part) => !this.table.parts.includes(part)).map(({ path }) => path);
  }
}

const PART_SLOTS: SlotRange[] = Array.from({ length: PARTS }, (_, part) => ({
  fromSlot: (part * SLOT_COUNT) / PARTS,
  toSlot: ((part + 1) * SLOT_COUNT) / PARTS,
}));

/** Bytes that the records of a table need in files. */
class Needed {
  readonly #counts: StoredCounts;
  readonly #dataBytes = new Float64Array(SLOT_COUNT);

  constructor(counts: StoredCounts) {
    this.#counts = counts;
    counts.addSlotBytes(this.#dataBytes);
  }

  keysIn({ fromSlot, toSlot }: SlotRange): number {
    let keys = 0;
    for (let slot = fromSlot; slot < toSlot; slot++) keys += this.#counts.keyCountInSlot(slot);
    return keys;
  }

  bytesIn(slots: SlotRange): number {
    let bytes = this.keysIn(slots) * RECORD_FIELDS_BYTES;
    for (let slot = slots.fromSlot; slot < slots.toSlot; slot++) bytes += this.#dataBytes[slot]!;
    return bytes;
  }
}
