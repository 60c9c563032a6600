/**
 * Finds the stored values that a migration would erase. A value is safe if it stays in its field, or if it moves to a *target*: one
 * field that the new schema reads, and that has the value in every row. Equal values in some rows prove nothing, since flags and
 * small numbers are often equal by chance.
 *
 * Invariants:
 * - a field that the limits below keep from being tracked counts as lost;
 * - a field that the table names in `dropped` never does, nor one within it.
 */
import { hidesValue } from '../json/hidden-values.js';
import { copyPlainData, findDifferingPath, getOwnField, hasFields } from '../json/values.js';
import {
  type FieldPath,
  listChildPaths,
  listFieldValues,
  mapFieldValues,
  removeField,
} from './field-paths.js';
import { parseStoredFields, type StoredFields } from './layout.js';
import { type EncodedRow, type RowFormat, toRowBytes } from './row-format.js';
import { toKeyScalar } from './tuples.js';

/** Rows that use their fields as a map would otherwise need as much memory as the table. */
const MAX_TRACKED_FIELDS = 1000;
/** The output of a schema may have cycles. */
const MAX_TARGET_DEPTH = 16;
const FALSE_TEXT = /^(false|no|n|off|disabled|0)$/i;
const ISO_DATE = /^\d{4}-\d\d-\d\d/;
const UNDECLARED_FIELD = 'a field that no schema declares';

/** A field of one row whose value does not stay there. */
interface DisplacedField {
  readonly source: string;
  /** The name in the report, which is that of the outermost field that is removed. */
  readonly name: string;
  /** The fields that have the value afterwards, each with whether `upgrade` has been seen to copy it there. */
  readonly targets: ReadonlyMap<string, boolean>;
}

export interface FieldChanges {
  readonly displaced: readonly DisplacedField[];
  readonly shown: readonly string[];
}

const toPathKey = (path: FieldPath): string => JSON.stringify(path);
const isWithin = (path: FieldPath, outer: FieldPath): boolean => outer.every((name, at) => path[at] === name);
const listValues = (row: unknown, path: FieldPath): unknown[] =>
  listFieldValues(row, path).filter((value) => value !== null);

/** A number that becomes text in its own field loses nothing, and neither does the reverse. */
const toText = (value: unknown): unknown =>
  typeof value === 'number' || typeof value === 'boolean' ? String(value) : value;

/** Returns NaN unless the value is a date, or the ISO text of one. */
function parseTimeMs(value: unknown): number {
  const text = toKeyScalar(value);
  return typeof text === 'string' && ISO_DATE.test(text) ? Date.parse(text) : Number.NaN;
}

/** Returns whether `current` has all that `old` has, in the same order. It may have gained fields and elements. */
function includesValue(current: unknown, old: unknown): boolean {
  if (old === null) return true;
  if (hasFields(old))
    return Object.entries(old).every(([name, part]) =>
      includesValue(hasFields(current) ? getOwnField(current, name) : undefined, part),
    );
  if (!Array.isArray(old)) return toKeyScalar(current) === old;
  let found = 0;
  for (const element of Array.isArray(current) ? (current as unknown[]) : [])
    if (found < old.length && includesValue(element, old[found])) found++;
  return found === old.length;
}

class RowComparison {
  readonly displaced: DisplacedField[] = [];
  /** The fields that have a value in the row as the new code reads it, the outer ones first. */
  readonly shown: FieldPath[] = [];
  readonly #format: RowFormat;
  readonly #before: StoredFields;
  readonly #upgraded: unknown;
  readonly #row: EncodedRow;

  constructor(format: RowFormat, before: StoredFields, upgraded: unknown, row: EncodedRow) {
    this.#format = format;
    this.#before = before;
    this.#upgraded = upgraded;
    this.#row = row;
    this.#addShown([]);
    for (const path of this.shown) if (path.length < MAX_TARGET_DEPTH) this.#addShown(path);
  }

  #addShown(parent: FieldPath): void {
    const { value } = this.#row;
    for (const path of listChildPaths(value, parent))
      if (this.shown.length < MAX_TRACKED_FIELDS && listValues(value, path).length > 0) this.shown.push(path);
  }

  /** `removed` is the outer field that is gone, if one is. */
  async visit(path: FieldPath, removed?: FieldPath): Promise<void> {
    if (path.length > 0 && this.#format.dropped.includes(path.join('.'))) return;
    const [old, current] = [listValues(this.#before, path), listValues(this.#row.stored, path)];
    if (includesValue(current, old) || includesValue(current.map(toText), old.map(toText))) return;
    const isObject = old.every(hasFields);
    const stays = current.length > 0;
    if (stays && !isObject && (await this.#isNormalized(path, old))) return;
    const targets = await this.#findTargets(path, old, stays);
    if (isObject && targets.length === 0) {
      for (const child of listChildPaths(this.#before, path))
        await this.visit(child, removed ?? (current.some(hasFields) ? undefined : path));
      return;
    }
    this.displaced.push({
      source: toPathKey(path),
      name: (removed ?? path).join('.'),
      targets: await this.#traceCopies(path, old, targets),
    });
  }

  /** Returns whether the field would store only a part of the old values, as when the schema shortens or rounds them. */
  #isReduced(path: FieldPath, old: readonly unknown[]): boolean {
    if (includesValue(listValues(this.#row.stored, path), old)) return false;
    const read = listValues(this.#row.value, path);
    const [oldTimes, readTimes] = [old.map(parseTimeMs), read.map(parseTimeMs)];
    if ([...oldTimes, ...readTimes].every(Number.isFinite)) return !includesValue(readTimes, oldTimes);
    const isNegated = old.some((value, at) => read[at] === true && FALSE_TEXT.test(String(value)));
    const mayBeRounded = read.some((value) => Number.isInteger(value) && !Number.isSafeInteger(value));
    // Zero has no significant digits, so it would pass for another form of any text without digits.
    const isZeroed =
      read.includes(0) && old.some((value) => typeof value === 'string' && /^\D+$/.test(value));
    return isNegated || mayBeRounded || isZeroed || hidesValue(old, read);
  }

  /** Returns whether the schema alone turns the old values into those that are read in the field, and loses nothing of them. */
  async #isNormalized(path: FieldPath, old: readonly unknown[]): Promise<boolean> {
    if (this.#isReduced(path, old)) return false;
    if (includesValue(listValues(this.#upgraded, path), old))
      return !(await this.#format.ignoresField(this.#upgraded, path, this.#row.value));
    if (old.length > 1) return false;
    const input = mapFieldValues(this.#upgraded, path, () => old[0]);
    const read = listValues(await this.#format.tryParse(copyPlainData(input)), path);
    return (
      read.length > 0 &&
      findDifferingPath(read, listValues(this.#row.value, path)) === undefined &&
      !(await this.#format.ignoresField(input, path, this.#row.value))
    );
  }

  /** The value of a field that stays can only move into that field, as when text becomes an object. */
  async #findTargets(source: FieldPath, old: readonly unknown[], stays: boolean): Promise<FieldPath[]> {
    const targets: FieldPath[] = [];
    if (source.length === 0 || this.displaced.length >= MAX_TRACKED_FIELDS) return targets;
    for (const path of this.shown) {
      if (stays && !isWithin(path, source)) continue;
      const read = listValues(this.#row.value, path);
      // A longer list that had the value all along is not a copy of the field.
      if (read.length > old.length && includesValue(listValues(this.#before, path), old)) continue;
      const isInput = !old.some(hasFields) && includesValue(listValues(this.#upgraded, path), old);
      const hasValue = includesValue(read, old) || (isInput && (await this.#isNormalized(path, old)));
      if (hasValue && !(await this.#isUndeclared(path))) targets.push(path);
    }
    return targets;
  }

  /** A loose object passes a misspelt field on. Within such an object, a field of the type `unknown` looks the same. */
  async #isUndeclared(path: FieldPath): Promise<boolean> {
    if (!(await this.#takesAnyValue(path))) return false;
    const parent = path.slice(0, -1);
    if (parent.length > 0 && (await this.#takesAnyValue(parent))) return await this.#isUndeclared(parent);
    return await this.#takesAnyValue([...parent, UNDECLARED_FIELD]);
  }

  async #takesAnyValue(path: FieldPath): Promise<boolean> {
    const probe = Symbol('any value');
    const input = copyPlainData(this.#upgraded);
    for (const parent of listFieldValues(input, path.slice(0, -1)).filter(hasFields))
      Reflect.set(parent, path.at(-1)!, probe);
    return listFieldValues(await this.#format.tryParse(input), path).includes(probe);
  }

  /** `upgrade` copies a value if it fills an empty target with it, and does not without the source. */
  async #traceCopies(source: FieldPath, old: readonly unknown[], targets: readonly FieldPath[]) {
    if (targets.length === 0) return new Map<string, boolean>();
    const upgrade = (row: StoredFields) => this.#format.upgrade(toRowBytes(row)).catch(() => undefined);
    const emptied = targets.filter((path) => !isWithin(source, path)).reduce(removeField, this.#before);
    const [given, withheld] = [await upgrade(emptied), await upgrade(removeField(emptied, source))];
    const holds = (row: unknown, path: FieldPath) => includesValue(listValues(row, path), old);
    return new Map(targets.map((path) => [toPathKey(path), holds(given, path) && !holds(withheld, path)]));
  }
}

/** `migrated` is what a migration would make of the stored `bytes`. */
export async function compareFields(
  format: RowFormat,
  bytes: Buffer,
  migrated: EncodedRow,
): Promise<FieldChanges> {
  const comparison = new RowComparison(
    format,
    parseStoredFields(bytes),
    await format.upgrade(bytes),
    migrated,
  );
  await comparison.visit([]);
  return { displaced: comparison.displaced, shown: comparison.shown.map(toPathKey) };
}

interface Target {
  rows: number;
  isCopy: boolean;
}

/** Returns the entry of a field. One that exceeds the limit is not kept. */
function trackField<Entry>(entries: Map<string, Entry>, field: string, first: Entry): Entry {
  if (!entries.has(field) && entries.size < MAX_TRACKED_FIELDS) entries.set(field, first);
  return entries.get(field) ?? first;
}

/** Learns from all rows where each field moves. */
export class FieldMoves {
  readonly #sources = new Map<string, { rows: number; readonly targets: Map<string, Target> }>();
  readonly #shown = new Map<string, { rows: number }>();

  add({ displaced, shown }: FieldChanges): void {
    for (const field of shown) trackField(this.#shown, field, { rows: 0 }).rows++;
    for (const { source, targets } of displaced) {
      const moves = trackField(this.#sources, source, { rows: 0, targets: new Map<string, Target>() });
      moves.rows++;
      for (const [field, isCopy] of targets) {
        const target = trackField(moves.targets, field, { rows: 0, isCopy });
        target.rows++;
        target.isCopy ||= isCopy;
      }
    }
  }

  /** Returns the target that has each field's value in most rows, and whether any row may lose a value despite them. */
  chooseTargets(): { readonly targets: ReadonlyMap<string, string>; readonly hasLosses: boolean } {
    const chosen = new Map<string, string>();
    let hasLosses = this.#sources.size === MAX_TRACKED_FIELDS;
    for (const [source, { rows, targets }] of this.#sources) {
      // A field that `upgrade` does not fill must be a twin: equal in all rows, and missing wherever the source is.
      const [best] = [...targets]
        .filter(
          ([field, target]) =>
            target.isCopy || (target.rows === rows && this.#shown.get(field)?.rows === rows),
        )
        .sort(([, one], [, other]) => other.rows - one.rows);
      if (best !== undefined) chosen.set(source, best[0]);
      hasLosses ||= best?.[1].rows !== rows;
    }
    return { targets: chosen, hasLosses };
  }
}
