/**
 * The note that lists the files of the tables of memory engines, and the committed length of each. It is in the home store, and so
 * from the same instant as all other notes. JSON with `next`, the number of the next file, and `tables`, by name lists of [file,
 * first slot, end slot, bytes].
 */
import type { Disk } from '../../env/env.js';
import { getTableKeyMapping } from '../disk/table-names.js';
import { Part, type PartSlotRange } from './part.js';

export const FILES_NOTE = 'stores/memory';

type StoredPart = readonly [file: number, fromSlot: number, toSlot: number, sizeBytes: number];

interface FilesNote {
  readonly next: number;
  readonly tables: Readonly<Record<string, readonly StoredPart[]>>;
}

/** A part of a table, and the committed length of its file. */
export interface SizedPart {
  readonly part: Part;
  readonly sizeBytes: number;
}

export function encodeFilesNote(next: number, tables: ReadonlyMap<string, readonly SizedPart[]>): Buffer {
  const stored = [...tables].map(([name, parts]): [string, StoredPart[]] => [
    name,
    parts.map(({ part: { file, fromSlot, toSlot }, sizeBytes }) => [file, fromSlot, toSlot, sizeBytes]),
  ]);
  const note: FilesNote = { next, tables: Object.fromEntries(stored) };
  return Buffer.from(JSON.stringify(note));
}

export function decodeFilesNote(
  note: Buffer,
  disk: Disk,
  directory: string,
): { readonly next: number; readonly tables: ReadonlyMap<string, readonly Part[]> } {
  const { next, tables } = JSON.parse(note.toString()) as FilesNote;
  const parts = Object.entries(tables).map(([name, stored]): [string, Part[]] => [
    name,
    stored.map(([file, fromSlot, toSlot, sizeBytes]) =>
      createPart(disk, directory, name, file, { fromSlot, toSlot }, sizeBytes),
    ),
  ]);
  return { next, tables: new Map(parts) };
}

export function listNotedTables(note: Buffer | undefined): string[] {
  return note === undefined ? [] : Object.keys((JSON.parse(note.toString()) as FilesNote).tables);
}

export function createPart(
  disk: Disk,
  directory: string,
  table: string,
  file: number,
  slots: PartSlotRange,
  sizeBytes: number,
): Part {
  const path = `${directory}/${fileName(table, file)}`;
  return new Part(disk, file, path, slots, sizeBytes, getTableKeyMapping(table));
}

/** The file name includes the table's name, for human readers and for recovery if the note is lost. */
function fileName(table: string, file: number): string {
  return `${encodeURIComponent(table)}.${String(file).padStart(6, '0')}`;
}

/** Parses a file name. Returns undefined if the file does not belong to a table. */
export function tableOfFile(name: string): { readonly table: string; readonly file: number } | undefined {
  const [, table, file] = /^(.*)\.(\d{6,})$/.exec(name) ?? [];
  return table === undefined ? undefined : { table: decodeURIComponent(table), file: Number(file) };
}
