/**
 * Lists the files of memory engines again when their note is lost. The files do not say where the last checkpoint ended, so the
 * result may include a later one that a crash has interrupted. The caller must treat its records as damaged.
 */
import { keyHashToSlot, SLOT_COUNT } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { BLOCK_HEADER_BYTES, type BlockSpan, blockBytes, readBlockHeader } from './blocks.js';
import { createPart, encodeFilesNote, type SizedPart, tableOfFile } from './files-note.js';
import type { PartSlotRange } from './part.js';
import { PART_SLOTS } from './table-change.js';

interface SurveyedFile {
  readonly file: number;
  readonly path: string;
  /** Undefined if the first block is unreadable. */
  readonly slots: PartSlotRange | undefined;
  /** The end of the blocks that follow each other without a break. */
  readonly sizeBytes: number;
  readonly isWhole: boolean;
}

interface SalvagedFiles {
  readonly note: Buffer;
  readonly tables: readonly string[];
  /** The paths of the files that the note omits, wholly or in part. */
  readonly omitted: readonly string[];
}

export function salvageFiles(disk: Disk, directory: string): SalvagedFiles {
  const found = new Map<string, SurveyedFile[]>();
  let next = 1;
  for (const name of disk.list(directory)) {
    const parsed = tableOfFile(name);
    if (parsed === undefined) continue;
    const { table, file } = parsed;
    found.set(table, [...(found.get(table) ?? []), surveyFile(disk, `${directory}/${name}`, file)]);
    next = Math.max(next, file + 1);
  }
  const tables = new Map<string, SizedPart[]>();
  const omitted = new Set([...found.values()].flat().map(({ path }) => path));
  for (const [table, files] of found) {
    // A file replaces those with the same slots and a lower number.
    const usable = files.filter(({ sizeBytes }) => sizeBytes > 0).sort((a, b) => b.file - a.file);
    const newest = usable[0]?.slots ?? { fromSlot: 0, toSlot: SLOT_COUNT };
    const layout = newest.toSlot - newest.fromSlot === SLOT_COUNT ? [newest] : PART_SLOTS;
    const parts = layout.map((range) => {
      const chosen = usable.find(
        ({ slots }) => slots?.fromSlot === range.fromSlot && slots.toSlot === range.toSlot,
      );
      if (chosen?.isWhole === true) omitted.delete(chosen.path);
      const sizeBytes = chosen?.sizeBytes ?? 0;
      return {
        part: createPart(disk, directory, table, chosen?.file ?? next++, range, sizeBytes),
        sizeBytes,
      };
    });
    tables.set(table, parts);
  }
  return { note: encodeFilesNote(next, tables), tables: [...tables.keys()], omitted: [...omitted] };
}

function surveyFile(disk: Disk, path: string, file: number): SurveyedFile {
  const opened = disk.open(path, { create: false });
  try {
    const fileBytes = opened.sizeBytes();
    let slots: PartSlotRange | undefined;
    let last: BlockSpan | undefined;
    let sizeBytes = 0;
    while (sizeBytes < fileBytes) {
      const header = readBlockHeader(opened.readAt(sizeBytes, BLOCK_HEADER_BYTES));
      if (header === undefined || sizeBytes + BLOCK_HEADER_BYTES + header.payloadBytes > fileBytes) break;
      const { before } = header;
      // An earlier crash may have left blocks that later checkpoints have overwritten only in part.
      if (last !== undefined && before.payloadBytes > 0 && !areSpansEqual(before, last)) break;
      // The first block has no predecessor, and describes the whole part in its place.
      slots ??= {
        fromSlot: keyHashToSlot(before.firstKeyHash),
        toSlot: keyHashToSlot(before.lastKeyHash) + 1,
      };
      last = header;
      sizeBytes += blockBytes(header.payloadBytes);
    }
    return { file, path, slots, sizeBytes, isWhole: sizeBytes >= fileBytes };
  } finally {
    opened.close();
  }
}

function areSpansEqual(a: BlockSpan, b: BlockSpan): boolean {
  return (
    a.firstKeyHash === b.firstKeyHash && a.lastKeyHash === b.lastKeyHash && a.payloadBytes === b.payloadBytes
  );
}
