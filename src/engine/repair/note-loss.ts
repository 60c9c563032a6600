/**
 * Describes which notes a store may have lost. Notes are sorted by name, so an unreadable page can only have held the names between
 * its readable neighbours. Any other note that is not found has never existed.
 */

/** Name of the note which says that this store was rebuilt from a damaged one, and has lost notes. */
export const LOST_NOTES_NOTE = 'stores/lost-notes';

/** The home store's list of its tables, by which a rebuild notices a missing one. */
export const TABLES_NOTE = 'stores/tables';

/** The names from the first one up to, but not including, the second one. */
export type NameRange = readonly [from: string, to: string];

export const ALL_NAMES: NameRange = ['', '\uffff'];

/** No checksum covers a note's name, so a damaged one is recognized by its form. */
const NOTE_NAME =
  /^(group\/\d+|stores\/(tables|memory|redo|redo-files|lost-notes)|engine\/([\d-]+|[a-z-]+\d*|stores\/redo)\/(damage|recount|slots\/\d+))$/;

/** The content of `LOST_NOTES_NOTE`. */
export interface NoteLoss {
  /** The lost names whose consequences the next start has yet to record (`recovery/lost-notes.ts`). */
  readonly names: readonly NameRange[];
  /** The last index of each log at that start, by log number. Earlier versions do not read it. */
  readonly logEnds: Readonly<Record<number, number>>;
}

export function isNoteName(name: string): boolean {
  return NOTE_NAME.test(name);
}

export function toNameRange(name: string): NameRange {
  return [name, `${name}\0`];
}

export function includesName(ranges: readonly NameRange[], name: string): boolean {
  return ranges.some(([from, to]) => from <= name && name < to);
}

export function intersectNames(some: readonly NameRange[], others: readonly NameRange[]): NameRange[] {
  return some.flatMap(([from, to]) =>
    others
      .map(([start, end]): NameRange => [from > start ? from : start, to < end ? to : end])
      .filter(([start, end]) => start < end),
  );
}

export function encodeNoteLoss(loss: NoteLoss): Buffer {
  const isEmpty = loss.names.length === 0 && Object.keys(loss.logEnds).length === 0;
  return Buffer.from(isEmpty ? '1' : JSON.stringify(loss));
}

/** The number 1 has neither field. Earlier versions write it, and check only whether the note exists. */
export function decodeNoteLoss(note: Buffer | undefined): NoteLoss {
  const { names = [], logEnds = {} } = JSON.parse(note?.toString() ?? '{}') as Partial<NoteLoss>;
  return { names, logEnds };
}
