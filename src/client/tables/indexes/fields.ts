/**
 * A field of a key or an index, and how to reach its values in a row. It is a top-level name, or a path such as `address.city`,
 * `tags[]` or `lines[].sku`.
 *
 * Invariants:
 * - a path passes through one array at most;
 * - null, a missing field and an array without other elements all have no value.
 */
import { QuoinError } from '../../../base/errors.js';
import { getOwnField, hasFields } from '../../json/values.js';
import { toKeyScalar } from '../tuples.js';

type Fields = Readonly<Record<string, unknown>>;

const PATH = /^[^.[\]]+(\.[^.[\]]+)*(\[\](\.[^.[\]]+)*)?$/;
/** Stands for the value where a row has an array that the path does not name, or something else than the one that it names. */
const MISSHAPEN = Object.freeze({});

export function looksLikePath(name: string): boolean {
  return name.includes('.') || name.includes('[]');
}

function getNested(start: unknown, names: readonly string[]): unknown {
  let value = start;
  for (const name of names) {
    if (Array.isArray(value)) return MISSHAPEN;
    if (typeof value !== 'object' || value === null) return undefined;
    value = getOwnField(value, name);
  }
  return value;
}

/** Returns a copy. It creates no parent for a value that is undefined. */
function setNested(parent: unknown, [name, ...rest]: readonly string[], value: unknown): unknown {
  if (name === undefined) return value;
  if (!hasFields(parent) && value === undefined) return parent;
  const fields = hasFields(parent) ? parent : {};
  return { ...fields, [name]: setNested(getOwnField(fields, name), rest, value) };
}

export class IndexField {
  readonly name: string;
  readonly isPath: boolean;
  /** The names from the row down to the value. The first is a top-level field. */
  readonly names: readonly string[];
  /** The names down to the array, or all. */
  readonly #outer: readonly string[];
  /** The names inside each element, if there is an array. */
  readonly #inner: readonly string[] | undefined;

  /** Throws WRONG_ARGUMENTS for a malformed path. */
  constructor(name: string, allowsPath: boolean) {
    this.name = name;
    this.isPath = allowsPath && looksLikePath(name);
    if (this.isPath && !PATH.test(name))
      throw new QuoinError('WRONG_ARGUMENTS', `the field '${name}' of an index is no path`, {
        remedy: "Write a path with one array at most, such as 'address.city', 'tags[]' or 'lines[].sku'.",
      });
    const [outer = '', inner] = this.isPath ? name.split('[]') : [name];
    this.#outer = this.isPath ? outer.split('.') : [name];
    this.#inner = inner?.split('.').slice(1);
    this.names = [...this.#outer, ...(this.#inner ?? [])];
  }

  get isArray(): boolean {
    return this.#inner !== undefined;
  }

  /** Returns the values as the row has them, also those that no key can hold. */
  listValues(row: object): unknown[] {
    const found = this.isPath ? getNested(row, this.#outer) : this.#getTopLevel(row);
    if (found === undefined || found === null) return [];
    const inner = this.#inner;
    if (inner === undefined) return [found];
    if (!Array.isArray(found)) return [MISSHAPEN];
    return found
      .map((element) => getNested(element, inner))
      .filter((value) => value !== undefined && value !== null);
  }

  /** A schema may return an instance whose class has a getter for the field. */
  #getTopLevel(row: object): unknown {
    return toKeyScalar((row as Fields)[this.name]) === undefined
      ? getOwnField(row, this.name)
      : (row as Fields)[this.name];
  }

  /** Returns the first value as a key holds it. */
  getScalar(row: object | undefined): ReturnType<typeof toKeyScalar> {
    return toKeyScalar(
      this.isPath && row ? this.listValues(row)[0] : (row as Fields | undefined)?.[this.name],
    );
  }

  /** Two rows have the same entries for this field if the results are identical. */
  summarize(row: object | undefined): unknown {
    if (!this.isArray || row === undefined) return this.getScalar(row);
    const values = this.listValues(row).map((value) => JSON.stringify(toKeyScalar(value)) ?? '');
    return [...new Set(values)].sort().join();
  }

  /** Returns a copy of the row in which this is the only value. */
  withValue(row: unknown, value: unknown): Fields {
    if (this.#inner === undefined) return setNested(row, this.#outer, value) as Fields;
    const elements = getNested(row, this.#outer);
    const first: unknown = Array.isArray(elements) ? elements.find(hasFields) : undefined;
    return setNested(row, this.#outer, [setNested(first, this.#inner, value)]) as Fields;
  }

  /** Like `withValue`, but an array keeps its length, and each element gets the value. */
  withValueInAll(row: unknown, value: unknown): Fields {
    const [inner, elements] = [this.#inner, getNested(row, this.#outer)];
    if (inner === undefined || !Array.isArray(elements)) return this.withValue(row, value);
    const changed = elements.map((element) => setNested(element, inner, value));
    return setNested(row, this.#outer, changed) as Fields;
  }

  /** Like `withValue`, but only the element at this position gets the value, and the others stay. */
  withValueAt(row: unknown, at: number, value: unknown): Fields {
    const [inner, elements] = [this.#inner, getNested(row, this.#outer)];
    if (inner === undefined || !Array.isArray(elements) || at >= elements.length)
      return this.withValue(row, value);
    return setNested(row, this.#outer, elements.with(at, setNested(elements[at], inner, value))) as Fields;
  }

  /** Returns the one value that `row` has in addition to all those of `others`, if that is all that differs. */
  findAddedValue(row: object, others: object): unknown {
    const left = this.listValues(row);
    for (const other of this.listValues(others).map(toKeyScalar)) {
      const at = left.findIndex((value) => toKeyScalar(value) === other);
      if (at < 0) return undefined;
      left.splice(at, 1);
    }
    return left.length === 1 ? left[0] : undefined;
  }

  /** Returns a copy of `row` with the values of `source`. Elements keep their other fields if both arrays have the same length. */
  withValuesFrom(row: Fields, source: object): Fields {
    const [inner, own, wanted] = [this.#inner, getNested(row, this.#outer), getNested(source, this.#outer)];
    const isAligned =
      inner !== undefined && Array.isArray(own) && Array.isArray(wanted) && own.length === wanted.length;
    const merged = isAligned
      ? own.map((element, at) => setNested(element, inner, getNested(wanted[at], inner)))
      : wanted;
    return setNested(row, this.#outer, merged) as Fields;
  }

  /** Returns whether the row has a value under the other reading of the name: as a path, or as one top-level name. */
  isMisread(row: Fields): boolean {
    if (this.isPath) return Object.hasOwn(row, this.name) && !Object.hasOwn(row, this.names[0]!);
    if (!looksLikePath(this.name) || Object.hasOwn(row, this.name)) return false;
    return (getNested(row, this.name.replace(/\[\].*/s, '').split('.')) ?? null) !== null;
  }
}

const PARSED = new WeakMap<readonly string[], readonly IndexField[]>();

export function getIndexFields(index: {
  readonly fields: readonly string[];
  readonly paths?: true | undefined;
}): readonly IndexField[] {
  let parsed = PARSED.get(index.fields);
  if (parsed === undefined) {
    parsed = index.fields.map((name) => new IndexField(name, index.paths === true));
    PARSED.set(index.fields, parsed);
  }
  return parsed;
}
