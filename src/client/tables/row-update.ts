/**
 * Makes input for the schema out of what the callback of `update` returns. The callback gets the schema's output, so writing all of
 * it back would apply transforms twice, and would lose the *hidden* fields: those that are stored, but that the schema strips.
 *
 * Invariants:
 * - a part that the callback has changed is input as it is;
 * - an unchanged part keeps its stored form if writing it back would change what is read;
 * - hidden fields stay only in an object that is unchanged or was changed in place, and never change what is read.
 *   The exception is a field that a transform renames, which stays while its result is unchanged.
 */
import { invariant } from '../../base/errors.js';
import { findDifferingPath, getOwnField, hasFields, type RetainedFields } from '../json/values.js';
import { pairChangedArrays } from './element-pairs.js';
import type { StoredFields } from './layout.js';
import {
  type ElementPairs,
  findFieldOrigin,
  listElementOrigins,
  mapOrigins,
  matchElements,
  type RowOrigin,
  toContentKey,
} from './row-origins.js';

type Path = readonly (string | number)[];
/** Resolves to the schema's output, or to undefined if the schema rejects the input. */
type Parse = (input: unknown) => Promise<object | undefined>;

/** A part that the callback has left alone, and whose stored form differs from what the schema returns. */
interface UnchangedPart extends RowOrigin {
  readonly parent: object;
  readonly path: Path;
  /** Whether the stored form may belong to another element of an array. */
  readonly isGuessed: boolean;
}

/** The hidden fields of an object that the callback has changed. */
interface HiddenFields {
  readonly parent: object;
  readonly path: Path;
  readonly fields: StoredFields;
  /** The object as it was read, and as the callback has returned it. */
  readonly read: StoredFields;
  readonly returned: StoredFields;
  readonly isInPlace: boolean;
}

const isInArray = (path: Path): boolean => path.some((name) => typeof name === 'number');
const areEqual = (one: unknown, other: unknown): boolean => findDifferingPath(one, other) === undefined;

function followPath(value: unknown, path: Path): unknown {
  return path.reduce((part, name) => getOwnField(Object(part) as object, String(name)), value);
}

/** An assignment would take a field named `__proto__` for the prototype. */
function putField(parent: object, name: string | number, value: unknown): void {
  if (value === undefined) Reflect.deleteProperty(parent, name);
  else Object.defineProperty(parent, name, { value, enumerable: true, writable: true, configurable: true });
}

function putParts(parts: readonly UnchangedPart[], form: keyof RowOrigin): void {
  for (const part of parts) putField(part.parent, part.path.at(-1)!, part[form]);
}

function putHiddenFields(objects: readonly HiddenFields[], isPresent: boolean): void {
  for (const { parent, fields } of objects)
    for (const [name, value] of Object.entries(fields)) putField(parent, name, isPresent ? value : undefined);
}

function mapHiddenFields(origin: RowOrigin, hidden: RetainedFields = new Map()): RetainedFields {
  const { stored, read } = origin;
  for (const element of listElementOrigins(origin)) mapHiddenFields(element, hidden);
  if (!hasFields(stored) || !hasFields(read)) return hidden;
  const names = new Set<string>();
  for (const name of Object.keys(stored)) {
    const field = findFieldOrigin(origin, name);
    if (field === undefined) hidden.set(stored, names.add(name));
    else mapHiddenFields(field, hidden);
  }
  return hidden;
}

/** Returns whether the hidden fields of an object bring back some of its unchanged fields, and none of the changed ones. */
function areSources({ path, read, returned }: HiddenFields, without: unknown, restored: unknown): boolean {
  const regained = Object.keys(read).filter(
    (name) =>
      areEqual(read[name], followPath(restored, [...path, name])) &&
      !areEqual(read[name], followPath(without, [...path, name])),
  );
  return regained.length > 0 && regained.every((name) => areEqual(read[name], getOwnField(returned, name)));
}

/** Returns the parts that `output` does not have as they were read. An object may have moved, since a schema can sort an array. */
function listMisread(parts: readonly UnchangedPart[], output: object | undefined, mayMove: boolean) {
  const contents = new Map<object, Set<string>>();
  return parts.filter(({ path, read }) => {
    if (output !== undefined && areEqual(read, followPath(output, path))) return false;
    const siblings = followPath(output, path.slice(0, -1));
    if (!mayMove || !Array.isArray(siblings) || !hasFields(read)) return true;
    if (!contents.has(siblings)) contents.set(siblings, new Set(siblings.map((item) => toContentKey(item))));
    return !contents.get(siblings)!.has(toContentKey(read));
  });
}

export class RowUpdate {
  readonly #before: RowOrigin;
  readonly #parse: Parse;
  /** For each object that the callback gets, its copy in `#before.read`. */
  readonly #copies: ReadonlyMap<unknown, Pick<RowOrigin, 'read'>>;
  readonly #origins = new Map<unknown, RowOrigin>();
  #pairs: ElementPairs = new Map();
  readonly #unchanged: UnchangedPart[] = [];
  readonly #hidden: HiddenFields[] = [];
  readonly #retained: RetainedFields = new Map();
  #input: unknown;

  /** `row` is what the callback is about to get. It may mutate that, so `before.read` is a second copy. */
  constructor(row: object, before: RowOrigin, parse: Parse) {
    this.#before = before;
    this.#parse = parse;
    this.#copies = mapOrigins(row, { stored: before.read, read: before.read });
  }

  /** Returns the input, and the hidden fields in it that must be stored. */
  async merge(returned: unknown): Promise<{ input: unknown; retained: RetainedFields }> {
    invariant(this.#input === undefined, 'an update is merged once');
    this.#pairs = await pairChangedArrays(this.#before, returned, this.#parse);
    const origins = mapOrigins(this.#before.read, this.#before, this.#pairs);
    for (const [part, { read }] of this.#copies)
      if (origins.has(read)) this.#origins.set(part, origins.get(read)!);
    this.#input = this.#copyChanged(returned, this.#before, [], [], false);
    if (this.#unchanged.length + this.#hidden.length > 0) {
      const { kept, output } = await this.#restoreStoredForms();
      for (const part of kept) mapHiddenFields(part, this.#retained);
      if (output !== undefined) await this.#restoreHiddenFields(new Set(kept), output);
    }
    return { input: this.#input, retained: this.#retained };
  }

  /** Copies the changed objects and arrays, so that the caller's stay as they are, and lists the unchanged parts in them. */
  #copyChanged(
    value: unknown,
    origin: RowOrigin,
    path: Path,
    ancestors: readonly unknown[],
    isOriginGuessed: boolean,
  ): unknown {
    if (ancestors.includes(value) || !(Array.isArray(value) || hasFields(value))) return value;
    const listed = this.#unchanged.length + this.#hidden.length;
    const parent = Array.isArray(value) ? [...(value as unknown[])] : { ...value };
    const visit = (
      name: string | number,
      part: unknown,
      from: RowOrigin | undefined,
      isGuessed: boolean,
    ): void => {
      // The callback may have converted a part back to its stored form itself.
      if (from === undefined || areEqual(from.stored, part)) return;
      if (!areEqual(from.read, part)) {
        const copy = this.#copyChanged(part, from, [...path, name], [...ancestors, value], isGuessed);
        if (copy !== part) putField(parent, name, copy);
      } else this.#unchanged.push({ ...from, parent, path: [...path, name], isGuessed });
    };
    if (Array.isArray(value)) {
      const matches = matchElements(value, listElementOrigins(origin, this.#pairs), this.#origins);
      const paired = new Set<RowOrigin | undefined>(this.#pairs.get(origin.read));
      for (const [at, match] of matches.entries())
        visit(at, value[at], match, isOriginGuessed || !paired.has(match));
    } else {
      for (const [name, part] of Object.entries(value))
        visit(name, part, this.#findOrigin(origin, name, part), isOriginGuessed);
      this.#listHiddenFields(parent, value, origin, path);
    }
    return this.#unchanged.length + this.#hidden.length > listed ? parent : value;
  }

  /** An object may have moved from another field. */
  #findOrigin(parent: RowOrigin, name: string, part: unknown): RowOrigin | undefined {
    const [named, moved] = [findFieldOrigin(parent, name), this.#origins.get(part)];
    return named !== undefined && moved?.stored !== undefined ? moved : named;
  }

  #listHiddenFields(parent: object, returned: StoredFields, origin: RowOrigin, path: Path): void {
    const { stored, read } = origin;
    if (!hasFields(stored) || !hasFields(read)) return;
    const hidden = Object.entries(stored).filter(
      ([name]) => !Object.hasOwn(read, name) && !Object.hasOwn(parent, name),
    );
    if (hidden.length === 0) return;
    const names = Object.keys(read);
    // A schema can sort an array, so only its values show that an element is the stored one. `set` keeps the row's own fields.
    const isStoredObject = isInArray(path)
      ? names.every((name) => !Object.hasOwn(stored, name) || areEqual(stored[name], read[name]))
      : path.length > 0;
    const isInPlace = isStoredObject && this.#origins.get(returned) === origin;
    this.#hidden.push({ parent, path, fields: Object.fromEntries(hidden), read, returned, isInPlace });
  }

  async #restoreStoredForms(): Promise<{ kept: UnchangedPart[]; output: object | undefined }> {
    let output = await this.#parse(this.#input);
    let kept = listMisread(this.#unchanged, output, false);
    putParts(kept, 'stored');
    if (kept.length > 0) output = await this.#parse(this.#input);
    output = await this.#restoreSources(output);
    while (output !== undefined) {
      // A field's stored form is its input, even if a changed field affects it. A guessed one may be that of another element.
      const wrong = listMisread(kept, output, true).filter(
        ({ stored, isGuessed }) => stored === undefined || isGuessed,
      );
      if (wrong.length === 0) break;
      // In a sorted array each correction can expose another, so its elements are written back together.
      const arrays = new Set(wrong.map(({ parent }) => parent).filter((parent) => Array.isArray(parent)));
      const dropped = new Set([...wrong, ...kept.filter(({ parent }) => arrays.has(parent as unknown[]))]);
      putParts([...dropped], 'read');
      kept = kept.filter((part) => !dropped.has(part));
      output = await this.#parse(this.#input);
    }
    return { kept, output };
  }

  /** Adds the fields from which a transform makes unchanged fields with other names. Returns the new output. */
  async #restoreSources(without: object | undefined): Promise<object | undefined> {
    if (this.#hidden.length === 0) return without;
    putHiddenFields(this.#hidden, true);
    const restored = await this.#parse(this.#input);
    putHiddenFields(this.#hidden, false);
    // A rejected row does not show which object lacks a field, so only the row itself and objects with computed fields may get theirs.
    const computed = new Set(
      this.#unchanged.flatMap(({ parent, stored }) => (stored === undefined ? [parent] : [])),
    );
    const sources = this.#hidden.filter(
      (object) =>
        (without !== undefined || object.path.length === 0 || computed.has(object.parent)) &&
        areSources(object, without, restored),
    );
    if (sources.length === 0) return without;
    putHiddenFields(sources, true);
    this.#retain(sources);
    return await this.#parse(this.#input);
  }

  async #restoreHiddenFields(kept: ReadonlySet<UnchangedPart>, output: object): Promise<void> {
    const parts = this.#unchanged.filter((part) => !kept.has(part) && mapHiddenFields(part).size > 0);
    putParts(parts, 'stored');
    if (await this.#readsAs(output, parts)) for (const part of parts) mapHiddenFields(part, this.#retained);
    else putParts(parts, 'read');
    const objects = this.#hidden.filter(({ parent, isInPlace }) => isInPlace && !this.#retained.has(parent));
    putHiddenFields(objects, true);
    if (await this.#readsAs(output, objects)) this.#retain(objects);
    else putHiddenFields(objects, false);
  }

  /** Compares only the row's fields that hold `parts`, because another may have a default that differs each time. */
  async #readsAs(expected: object, parts: readonly { readonly path: Path }[]): Promise<boolean> {
    if (parts.length === 0) return true;
    const output = await this.#parse(this.#input);
    const names = [...new Set(parts.map(({ path }) => String(path[0])))];
    return (
      output !== undefined &&
      names.every((name) => areEqual(getOwnField(expected, name), getOwnField(output, name)))
    );
  }

  #retain(objects: readonly HiddenFields[]): void {
    for (const { parent, fields } of objects) this.#retained.set(parent, new Set(Object.keys(fields)));
  }
}
