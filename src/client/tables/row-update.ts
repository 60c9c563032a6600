/**
 * Makes input for the schema out of what the callback of `update` returns. The callback gets the schema's output, which lacks the
 * *hidden* fields: those that are stored, but that the schema strips. The caller has checked that the schema does not misread that
 * output: it reads it unchanged, or rejects it.
 *
 * Invariants:
 * - a part that the callback has changed is input as it is, and an unchanged one keeps its stored form;
 * - hidden fields stay in an object that is unchanged or was changed in place, and in no other; if that needs a guess, the update rejects;
 * - if the schema accepts what the callback has returned, the input reads the same.
 */
import { QuoinError } from '../../base/errors.js';
import {
  alignWithOutput,
  copyPlainData,
  findDifferingPath,
  getOwnField,
  hasFields,
  isInstance,
  type RetainedFields,
  retainFields,
} from '../json/values.js';
import { listChanged, matchCopies } from './writes/element-copies.js';
import { type ElementPair, pairElements } from './writes/element-pairs.js';

/** Resolves to the schema's output, or to undefined if the schema rejects the input. */
type Parse = (input: unknown) => Promise<object | undefined>;

/** A part of a row before an update. */
interface RowOrigin extends ElementPair {
  readonly read: unknown;
}

interface MergedRow {
  readonly input: unknown;
  /** The hidden fields in the input, which must be stored. */
  readonly retained: RetainedFields;
}

/** With `unpaired`, no element of a changed array keeps its hidden fields. */
type MergeMode = 'paired' | 'unpaired';

/** What has happened to an object: the names of its changed fields, or the name of the field that it has moved to, as JSON. */
type Change = string;

/** Each attempt reads the whole row. This many find the harmful one of 30,000 changes. */
const MAX_ATTEMPTS = 32;

type RowChildren = ReadonlyMap<string, RowOrigin>;
const NO_CHILDREN: RowChildren = new Map();

const areEqual = (one: unknown, other: unknown): boolean => findDifferingPath(one, other) === undefined;

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;
const hasInnerParts = (value: unknown): boolean => isObject(value) && Object.values(value).some(isObject);

function findChildren({ stored, read }: RowOrigin): RowChildren {
  if (Array.isArray(stored) && Array.isArray(read))
    return new Map(
      pairElements(stored, read).map((pair, at) => [String(at), { ...pair, read: read[at] as unknown }]),
    );
  if (!hasFields(stored) || !hasFields(read)) return NO_CHILDREN;
  return new Map(
    Object.entries(read).map(([name, part]) => [name, { stored: getOwnField(stored, name), read: part }]),
  );
}

const hasDroppedElements = ({ stored, read }: RowOrigin): boolean =>
  Array.isArray(stored) && Array.isArray(read) && stored.length > read.length;

function listHiddenNames({ stored, read }: RowOrigin): string[] {
  return hasFields(stored) && hasFields(read)
    ? Object.keys(stored).filter((name) => !Object.hasOwn(read, name))
    : [];
}

/** The hidden fields of an element without a pair can be neither kept nor erased. */
function rejectGuess(fieldAtRisk: string | undefined): void {
  if (fieldAtRisk === undefined) return;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `the callback of update changes an array whose elements cannot be matched with the stored ones, and the update could erase their field ${JSON.stringify(fieldAtRisk)}, which the schema ignores`,
    {
      remedy:
        'Declare the elements and the objects in them with z.looseObject to keep it, change them in place instead of copying them, or replace the array with update(key, fields).',
    },
  );
}

/** Returns a hidden field that `row` has more often than `other`. */
function findLostField(row: MergedRow, other: MergedRow): string | undefined {
  const list = ({ retained }: MergedRow) =>
    Map.groupBy(
      [...retained.values()].flatMap((names) => [...names]),
      (name) => name,
    );
  const kept = list(other);
  return list(row)
    .entries()
    .find(([name, uses]) => uses.length > (kept.get(name)?.length ?? 0))?.[0];
}

export class RowUpdate {
  readonly #before: RowOrigin;
  /** The origin of each object that the callback gets. */
  readonly #origins = new Map<unknown, RowOrigin>();
  readonly #children = new Map<RowOrigin, RowChildren>();

  /** `row` is what the callback is about to get. It may mutate that, so `before.read` is a second copy. */
  constructor(row: object, before: RowOrigin) {
    this.#before = before;
    this.#addOrigins(row, before);
  }

  #addOrigins(part: unknown, origin: RowOrigin): void {
    if (!isObject(part)) return;
    // A derived field may hold an object that is stored at another path.
    if (origin.stored !== undefined || !this.#origins.has(part)) this.#origins.set(part, origin);
    if (!hasInnerParts(part)) return;
    for (const [name, child] of this.#getChildren(origin)) this.#addOrigins(getOwnField(part, name), child);
  }

  #getChildren(origin: RowOrigin): RowChildren {
    const children = this.#children.get(origin) ?? findChildren(origin);
    this.#children.set(origin, children);
    return children;
  }

  async merge(returned: unknown, parse: Parse): Promise<MergedRow> {
    const asReturned = { input: returned, retained: new Map() };
    if (!hasFields(returned) || areEqual(this.#before.stored, this.#before.read)) return asReturned;
    const read = (input: unknown) => parse(copyPlainData(input));
    const output = await read(returned);
    const unpaired = this.#mergeRow(returned, 'unpaired');
    // The pairs of elements may be wrong, so they count only if the row reads as it would without them, or as it was returned.
    const expected = output ?? (await read(unpaired.input)) ?? returned;
    const check = async (merged: MergedRow): Promise<MergedRow | undefined> => {
      // A default may differ at each read, so the comparison may need those of the output.
      const completed = alignWithOutput(merged.input, expected, merged.retained);
      if (areEqual(expected, await read(completed)))
        return { input: completed, retained: retainFields(completed) };
      return areEqual(expected, await read(merged.input)) ? merged : undefined;
    };
    const changes = new Set<Change>();
    const paired = this.#mergeRow(returned, 'paired', (change) => changes.add(change).has(change));
    let merged = await check(paired);
    // Where the schema drops elements, the field that a read reveals may be that of a dropped twin.
    if (merged === undefined && !this.#children.keys().some(hasDroppedElements))
      merged = await this.#mergeWithoutRevealed(returned, changes, check);
    if (merged !== undefined) return merged;
    // A row that the schema rejects gets the schema's error instead.
    if (expected !== returned) rejectGuess(findLostField(paired, unpaired));
    return (await check(unpaired)) ?? (output === undefined ? unpaired : asReturned);
  }

  /** Another variant or place may read a hidden field, so the objects whose change reveals one lose theirs. */
  async #mergeWithoutRevealed(
    returned: object,
    changes: ReadonlySet<Change>,
    check: (merged: MergedRow) => Promise<MergedRow | undefined>,
  ): Promise<MergedRow | undefined> {
    const attempt = (kept: ReadonlySet<Change>) =>
      check(this.#mergeRow(returned, 'paired', (change) => kept.has(change)));
    const halve = (group: readonly Change[]): Change[][] =>
      group.length < 2 ? [] : [group.slice(0, group.length >> 1), group.slice(group.length >> 1)];
    let harmless = new Set<Change>();
    let best = await attempt(harmless);
    if (best === undefined) return undefined;
    // The loop also visits the groups that it adds.
    const groups = halve([...changes]);
    for (const group of groups.values().take(MAX_ATTEMPTS)) {
      const kept = harmless.union(new Set(group));
      const merged = await attempt(kept);
      if (merged === undefined) groups.push(...halve(group));
      else [best, harmless] = [merged, kept];
    }
    return best;
  }

  #mergeRow(returned: object, mode: MergeMode, keepsAfter = (_change: Change) => true): MergedRow {
    const pairsElements = mode === 'paired';
    const retained: RetainedFields = new Map();
    const newParts = new Map<unknown, unknown>();
    const mergeFields = (part: object, origin: RowOrigin, keepsHidden: boolean): object => {
      const children = this.#getChildren(origin);
      const hidden = keepsHidden ? listHiddenNames(origin).filter((name) => !Object.hasOwn(part, name)) : [];
      const merged = Object.fromEntries([
        ...Object.entries(part)
          .filter(([name, field]) => !this.#isUnchangedDefault(field, children.get(name)))
          .map(([name, field]) => [name, mergePart(field, children.get(name), name)]),
        ...hidden.map((name) => [name, getOwnField(origin.stored as object, name)]),
      ]) as object;
      retained.set(merged, new Set(hidden));
      return merged;
    };
    const mergeElements = (part: readonly unknown[], origin: RowOrigin, place: string): unknown[] => {
      const children = [...this.#getChildren(origin).values()];
      const own = new Map(children.map((child) => [child.read, child]));
      // A copy stands for an equal element that has not come back itself.
      const returnedParts = new Set(part.map((element) => this.#origins.get(element)?.read));
      const copies = matchCopies(
        new Map(part.entries().filter(([, element]) => !this.#origins.has(element))),
        new Map(children.entries().filter(([, { read }]) => !returnedParts.has(read))),
      );
      for (const doubtful of copies.doubtful) rejectGuess(this.#findHiddenName(doubtful));
      return part.map((element, at) => {
        const known = this.#origins.get(element);
        return mergePart(element, known ? own.get(known.read) : copies.origins.get(at), place);
      });
    };
    // A new object may hold some that the callback has got.
    const mergeNewPart = (part: unknown, place: string): unknown => {
      if (!pairsElements || !hasInnerParts(part) || newParts.has(part)) return newParts.get(part) ?? part;
      // A cycle ends at this entry.
      newParts.set(part, part);
      if (Array.isArray(part))
        newParts.set(
          part,
          part.map((child) => mergePart(child, undefined, place)),
        );
      else if (hasFields(part) && !isInstance(part)) {
        const fields = Object.entries(part).map(([name, child]) => [name, mergePart(child, undefined, name)]);
        newParts.set(part, Object.fromEntries(fields));
      }
      return newParts.get(part);
    };
    const mergePart = (part: unknown, atPath: RowOrigin | undefined, place: string): unknown => {
      // An object may have moved, or lie at two paths.
      const known = this.#origins.get(part);
      const origin = pairsElements && known !== undefined && known.read !== atPath?.read ? known : atPath;
      if (origin === undefined) return mergeNewPart(part, place);
      if (origin !== atPath && !keepsAfter(JSON.stringify(place))) return part;
      if (origin.stored === undefined) {
        if (isObject(part)) rejectGuess(origin.fieldAtRisk);
        return part;
      }
      if (this.#isUnchanged(part, origin) && !(pairsElements && this.#hasMovedPart(part, origin.read))) {
        this.#retainHiddenFields(origin, retained);
        return origin.stored;
      }
      if (Array.isArray(part)) return pairsElements ? mergeElements(part, origin, place) : part;
      if (!hasFields(part) || !hasFields(origin.stored) || isInstance(part)) return part;
      const hasHidden = known?.read === origin.read && listHiddenNames(origin).length > 0;
      return mergeFields(
        part,
        origin,
        hasHidden && keepsAfter(JSON.stringify(listChanged(origin.read, part))),
      );
    };
    // The writer keeps the hidden fields of the row itself.
    return { input: mergeFields(returned, this.#before, false), retained };
  }

  #findHiddenName(origin: RowOrigin): string | undefined {
    const retained: RetainedFields = new Map();
    this.#retainHiddenFields(origin, retained);
    return [...retained.values()].flatMap((names) => [...names])[0];
  }

  #retainHiddenFields(origin: RowOrigin, retained: RetainedFields): void {
    const names = listHiddenNames(origin);
    if (names.length > 0) retained.set(origin.stored as object, new Set(names));
    if (!hasInnerParts(origin.read)) return;
    const children = [...this.#getChildren(origin).values()];
    // Without a pair, any field may be hidden.
    if (children.some(({ fieldAtRisk }) => fieldAtRisk !== undefined)) retainFields(origin.stored, retained);
    else for (const child of children) this.#retainHiddenFields(child, retained);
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
