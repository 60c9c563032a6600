/**
 * Makes input for the schema out of what the callback of `update` returns. The callback gets the schema's output, which lacks the
 * *hidden* fields: those that are stored, but that the schema strips. The caller has checked that the schema does not misread that
 * output: it reads it unchanged, or rejects it.
 *
 * Invariants:
 * - a part that the callback has changed is input as it is, and an unchanged one keeps its stored form;
 * - hidden fields stay only in an object that is unchanged or was changed in place;
 * - if the schema accepts what the callback has returned, the input reads the same.
 */
import { QuoinError } from '../../base/errors.js';
import {
  alignWithOutput,
  copyPlainData,
  findDifferingPath,
  getOwnField,
  getTypeTag,
  hasFields,
  isInstance,
  type RetainedFields,
  retainFields,
  toContent,
} from '../json/values.js';
import { isSimilarElement, pairElements } from './writes/element-pairs.js';

/** Resolves to the schema's output, or to undefined if the schema rejects the input. */
type Parse = (input: unknown) => Promise<object | undefined>;

/** A part of a row before an update. */
interface RowOrigin {
  readonly stored: unknown;
  readonly read: unknown;
}

interface MergedRow {
  readonly input: unknown;
  /** The hidden fields in the input, which must be stored. */
  readonly retained: RetainedFields;
}

const areEqual = (one: unknown, other: unknown): boolean => findDifferingPath(one, other) === undefined;

function listChildren({ stored, read }: RowOrigin): [name: string, origin: RowOrigin][] {
  if (Array.isArray(stored) && Array.isArray(read))
    return pairElements(stored, read).map((element, at) => [
      String(at),
      { stored: element, read: read[at] as unknown },
    ]);
  if (!hasFields(stored) || !hasFields(read)) return [];
  return Object.entries(read).map(([name, part]) => [
    name,
    { stored: getOwnField(stored, name), read: part },
  ]);
}

function listHiddenNames({ stored, read }: RowOrigin): string[] {
  return hasFields(stored) && hasFields(read)
    ? Object.keys(stored).filter((name) => !Object.hasOwn(read, name))
    : [];
}

/** An element that is paired only by its position may be another one, so its hidden fields can be neither kept nor erased. */
function checkElementPair(origin: RowOrigin): void {
  const [hidden] = listHiddenNames(origin);
  if (hidden === undefined || isSimilarElement(origin.stored, origin.read)) return;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `the callback of update changes an element of an array, whose stored field ${JSON.stringify(hidden)} the schema ignores, and the update would erase that field`,
    {
      remedy:
        'Declare the elements with z.looseObject to keep it, or return a copy of the element to remove it.',
    },
  );
}

function retainHiddenFields(origin: RowOrigin, retained: RetainedFields): void {
  const names = listHiddenNames(origin);
  if (names.length > 0) retained.set(origin.stored as object, new Set(names));
  for (const [, child] of listChildren(origin)) retainHiddenFields(child, retained);
}

/** Returns a text that equal values share, whatever the order of their fields. */
function toContentKey(value: unknown, ancestors: readonly object[] = []): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object' || value === null) return String(value);
  if (ancestors.includes(value)) return 'cycle';
  const fields = Object.entries(toContent(value, getTypeTag(value)))
    .filter(([, field]) => field !== undefined)
    .map(([name, field]) => `${name}:${toContentKey(field, [...ancestors, value])}`);
  return `{${fields.sort().join()}}`;
}

export class RowUpdate {
  readonly #before: RowOrigin;
  /** The origin of each object that the callback gets. */
  readonly #origins = new Map<unknown, RowOrigin>();

  /** `row` is what the callback is about to get. It may mutate that, so `before.read` is a second copy. */
  constructor(row: object, before: RowOrigin) {
    this.#before = before;
    this.#addOrigins(row, before);
  }

  #addOrigins(part: unknown, origin: RowOrigin): void {
    if (typeof part !== 'object' || part === null) return;
    this.#origins.set(part, origin);
    for (const [name, child] of listChildren(origin)) this.#addOrigins(getOwnField(part, name), child);
  }

  async merge(returned: unknown, parse: Parse): Promise<MergedRow> {
    const asReturned = { input: returned, retained: new Map() };
    if (!hasFields(returned) || areEqual(this.#before.stored, this.#before.read)) return asReturned;
    const read = (input: unknown) => parse(copyPlainData(input));
    const [paired, unpaired] = [this.#mergeRow(returned, true), this.#mergeRow(returned, false)];
    const output = await read(returned);
    // The pairs of elements may be wrong, so they count only if the row reads as it would without them, or as it was returned.
    const expected = output ?? (await read(unpaired.input)) ?? returned;
    for (const merged of [paired, unpaired]) {
      // A default may differ at each read, so the comparison may need those of the output.
      const completed = alignWithOutput(merged.input, expected, merged.retained);
      if (areEqual(expected, await read(completed)))
        return { input: completed, retained: retainFields(completed) };
      if (areEqual(expected, await read(merged.input))) return merged;
    }
    return output === undefined ? unpaired : asReturned;
  }

  #mergeRow(returned: object, pairsElements: boolean): MergedRow {
    const retained: RetainedFields = new Map();
    const mergeFields = (part: object, origin: RowOrigin, keepsHidden: boolean): object => {
      const children = new Map(listChildren(origin));
      const hidden = keepsHidden ? listHiddenNames(origin).filter((name) => !Object.hasOwn(part, name)) : [];
      const merged = Object.fromEntries([
        ...Object.entries(part)
          .filter(([name, field]) => !this.#isUnchangedDefault(field, children.get(name)))
          .map(([name, field]) => [name, mergePart(field, children.get(name))]),
        ...hidden.map((name) => [name, getOwnField(origin.stored as object, name)]),
      ]) as object;
      retained.set(merged, new Set(hidden));
      return merged;
    };
    const mergePart = (part: unknown, atPath: RowOrigin | undefined, isElement = false): unknown => {
      // An object may have moved.
      const origin = (pairsElements ? this.#origins.get(part) : undefined) ?? atPath;
      if (origin?.stored === undefined) return part;
      if (this.#isUnchanged(part, origin) && !(pairsElements && this.#hasMovedPart(part, origin.read))) {
        retainHiddenFields(origin, retained);
        return origin.stored;
      }
      if (Array.isArray(part)) {
        if (!pairsElements) return part;
        // A copy stands for an equal element that has not come back itself.
        const returnedParts = new Set(part.map((element) => this.#origins.get(element)?.read));
        const others = listChildren(origin).filter(([, { read }]) => !returnedParts.has(read));
        const former = Map.groupBy(others, ([, { read }]) => toContentKey(read));
        return part.map((element: unknown) => {
          const copied = this.#origins.has(element) ? undefined : former.get(toContentKey(element))?.shift();
          return mergePart(element, copied?.[1], true);
        });
      }
      if (!hasFields(part) || !hasFields(origin.stored) || isInstance(part)) return part;
      const isInPlace = this.#origins.get(part)?.read === origin.read;
      if (isInPlace && isElement) checkElementPair(origin);
      return mergeFields(part, origin, isInPlace);
    };
    // The writer keeps the hidden fields of the row itself.
    return { input: mergeFields(returned, this.#before, false), retained };
  }

  #isUnchanged(part: unknown, origin: RowOrigin): boolean {
    return areEqual(origin.read, part) && !this.#hasNewInstance(part);
  }

  /** Equal objects that have changed places may differ in their hidden fields. A copy of an object is taken as a whole. */
  #hasMovedPart(part: unknown, read: unknown, seen = new Set<unknown>()): boolean {
    if (seen.has(part)) return false;
    if (!Array.isArray(part)) {
      const origin = this.#origins.get(part);
      if (origin === undefined || !hasFields(part)) return false;
      if (origin.read !== read) return true;
    }
    seen.add(part);
    return Object.entries(part).some(([name, child]) =>
      this.#hasMovedPart(child, getOwnField(read as object, name), seen),
    );
  }

  /** The schema supplies such a field again, and may not take it as input. */
  #isUnchangedDefault(field: unknown, origin: RowOrigin | undefined): boolean {
    return origin !== undefined && origin.stored === undefined && this.#isUnchanged(field, origin);
  }

  /** An instance may have private fields, so one that the callback has created counts as changed. */
  #hasNewInstance(part: unknown, seen = new Set<unknown>()): boolean {
    if (seen.has(part) || !(Array.isArray(part) || hasFields(part))) return false;
    if (hasFields(part) && isInstance(part)) return !this.#origins.has(part);
    seen.add(part);
    return Object.values(part).some((child) => this.#hasNewInstance(child, seen));
  }
}
