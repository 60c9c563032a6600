/**
 * The changes of a checkpoint to a table: parts grow by the changed records, and parts that are mostly dead, or too large, are
 * rewritten.
 *
 * Invariant: the table shows nothing of the changes before `apply`.
 */
import { KEY_HASH_END, keyHashToSlot, SLOT_COUNT } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { SLICE_BYTES, type WriteSlices } from '../disk/write-slices.js';
import type { KeyHashRange } from '../record.js';
import type { DiskWrite, StoredCounts } from '../types.js';
import { BlockKind, RECORD_FIELDS_BYTES } from './blocks.js';
import type { SizedPart } from './files-note.js';
import { type Part, type PartSlotRange, PartWriter } from './part.js';
import type { RangeContent } from './range-content.js';
import type { SequentialTable } from './sequential-table.js';

/** A part is rewritten when its file is larger than its records need by this factor, plus the slack. */
const MAX_GROWTH = 1.5;
/** A table that needs more is kept in `PARTS` parts, so that a rewrite copies little at once. */
const ONE_PART_BYTES = 32 << 20;
const PARTS = 64;
const WHOLE: PartSlotRange = { fromSlot: 0, toSlot: SLOT_COUNT };

export interface TableChangeOptions {
  readonly disk: Disk;
  /** Creates a part without content. */
  readonly newPart: (table: string, slots: PartSlotRange) => Part;
  /** Dead bytes that a part may have regardless of its size. */
  readonly slackBytes: number;
}

/** Throttles the writes of all tables, which share the event loop with requests. */
export class ThrottledWrites {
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
  readonly source: ((fromKeyHash: number, toKeyHash: number) => Iterable<RangeContent>) | undefined;
  writer: PartWriter | undefined;
}

export class TableChange {
  readonly table: SequentialTable;
  readonly #disk: Disk;
  readonly #parts: readonly ChangedPart[];
  readonly #cleared: readonly KeyHashRange[];
  /** Approximate number of rewritten records. */
  copiedRecords = 0;

  constructor(
    table: SequentialTable,
    cleared: readonly KeyHashRange[],
    counts: StoredCounts | undefined,
    { disk, newPart, slackBytes }: TableChangeOptions,
  ) {
    this.table = table;
    this.#disk = disk;
    const isCleared = cleared.some(
      ({ fromKeyHash, toKeyHash }) => fromKeyHash <= 0 && toKeyHash >= KEY_HASH_END,
    );
    this.#cleared = isCleared ? [] : cleared;
    const needed = counts && new RequiredSpace(counts);
    const layout = (): PartSlotRange[] =>
      needed !== undefined && needed.countBytes(WHOLE) > ONE_PART_BYTES ? PART_SLOTS : [WHOLE];
    const begin = (slots: PartSlotRange, source?: ChangedPart['source']): ChangedPart => {
      if (source !== undefined) this.copiedRecords += needed?.countKeys(slots) ?? 0;
      return { part: newPart(table.name, slots), source, writer: undefined };
    };
    const collect = (from: number, to: number): Iterable<RangeContent> => table.collect(from, to);
    if (isCleared || (table.parts.length === 0 && table.legacyTable === undefined))
      this.#parts = layout().map((slots) => begin(slots));
    else if (table.legacyTable !== undefined || layout().length > table.parts.length)
      this.#parts = layout().map((slots) => begin(slots, collect));
    else
      this.#parts = table.parts.map((part) => {
        const needsRewrite =
          needed !== undefined && part.sizeBytes > needed.countBytes(part) * MAX_GROWTH + slackBytes;
        return needsRewrite ? begin(part, collect) : { part, source: undefined, writer: undefined };
      });
  }

  /** Writes all changes to the files. */
  async write(writes: Iterable<DiskWrite>, throttled: ThrottledWrites): Promise<void> {
    for (const changed of this.#parts) if (changed.source !== undefined) await this.#copy(changed, throttled);
    for (const { fromKeyHash, toKeyHash } of this.#cleared)
      for (const changed of this.#parts) {
        const from = Math.max(fromKeyHash, changed.part.fromKeyHash);
        const to = Math.min(toKeyHash, changed.part.toKeyHash);
        if (from < to) this.#writer(changed).mark(BlockKind.cleared, from, to);
      }
    const partsPerSlot = this.#parts.length / SLOT_COUNT;
    for (const write of writes) {
      // A large value gets an event loop iteration to itself.
      if (write.value !== undefined && write.value.length >= SLICE_BYTES) await throttled.pause();
      const changed = this.#parts[Math.floor(keyHashToSlot(write.keyHash) * partsPerSlot)]!;
      if (throttled.isOver(this.#writer(changed).add(write))) await throttled.pause();
    }
    for (const { writer } of this.#parts) writer?.flushBuffer();
  }

  #writer(changed: ChangedPart): PartWriter {
    changed.writer ??= new PartWriter(this.#disk, changed.part);
    return changed.writer;
  }

  async #copy(changed: ChangedPart, throttled: ThrottledWrites): Promise<void> {
    const { part, source } = changed;
    for (const { records, damage } of source!(part.fromKeyHash, part.toKeyHash)) {
      for (const { fromKeyHash, toKeyHash, key, version } of damage.listParts(0, KEY_HASH_END))
        if (key === undefined) this.#writer(changed).mark(BlockKind.unreadable, fromKeyHash, toKeyHash);
        else
          this.#writer(changed).add(
            { keyHash: fromKeyHash, key, value: undefined, version, expiresAtMs: 0 },
            true,
          );
      for (const cursor = records.cursor(0); cursor.reference !== 0; cursor.next()) {
        const { keyHash, reference } = cursor;
        const { value, version, expiresAtMs } = records.record(reference);
        const checksum = records.checksum(reference);
        const write = { keyHash, key: records.key(reference), value, version, expiresAtMs, checksum };
        if (throttled.isOver(this.#writer(changed).add(write))) await throttled.pause();
      }
      await throttled.pause();
    }
    changed.writer?.flushBuffer();
  }

  /** Makes the changes durable. */
  async finish(): Promise<void> {
    await Promise.all(this.#parts.flatMap(({ writer }) => (writer === undefined ? [] : [writer.finish()])));
  }

  /** A part gets its file with its first write, which may come many checkpoints after the part itself. */
  get hasCreatedFile(): boolean {
    return this.#parts.some(({ part, writer }) => writer !== undefined && part.sizeBytes === 0);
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
    this.table.legacyTable = undefined;
    return before.filter((part) => !this.table.parts.includes(part)).map(({ path }) => path);
  }
}

export const PART_SLOTS: PartSlotRange[] = Array.from({ length: PARTS }, (_, part) => ({
  fromSlot: (part * SLOT_COUNT) / PARTS,
  toSlot: ((part + 1) * SLOT_COUNT) / PARTS,
}));

/** Bytes that the records of a table need in files. */
class RequiredSpace {
  readonly #counts: StoredCounts;
  readonly #dataBytes = new Float64Array(SLOT_COUNT);

  constructor(counts: StoredCounts) {
    this.#counts = counts;
    counts.addSlotBytes(this.#dataBytes);
  }

  countKeys({ fromSlot, toSlot }: PartSlotRange): number {
    let keys = 0;
    for (let slot = fromSlot; slot < toSlot; slot++) keys += this.#counts.keyCountInSlot(slot);
    return keys;
  }

  countBytes(slots: PartSlotRange): number {
    let bytes = this.countKeys(slots) * RECORD_FIELDS_BYTES;
    for (let slot = slots.fromSlot; slot < slots.toSlot; slot++) bytes += this.#dataBytes[slot]!;
    return bytes;
  }
}
