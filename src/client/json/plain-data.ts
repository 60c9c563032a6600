/**
 * Copies and compares *plain data*: values that cannot be told from what `JSON.parse` makes of their text. So plain data has no
 * `undefined`, `-0` or sparse array, no instance, no getter, and no field that is hidden or frozen.
 */

type Fields = Record<string, unknown>;

/** The limit also ends the walk of a cycle. */
const MAX_DEPTH = 32;

function copyElements(array: readonly unknown[], depth: number): unknown[] | undefined {
  if (Object.values(array).length !== array.length) return undefined;
  const copy: unknown[] = [];
  for (const element of array) {
    const part = tryCopyPlainData(element, depth);
    if (part === undefined) return undefined;
    copy.push(part);
  }
  return copy;
}

function copyFields(fields: Fields, depth: number): Fields | undefined {
  if (Object.getOwnPropertySymbols(fields).length > 0) return undefined;
  const copy: Fields = {};
  for (const name of Object.getOwnPropertyNames(fields)) {
    const field = Object.getOwnPropertyDescriptor(fields, name);
    // An assignment to `__proto__` would set the prototype of the copy.
    if (field?.enumerable !== true || field.writable !== true || name === '__proto__') return undefined;
    const part = tryCopyPlainData(fields[name], depth);
    if (part === undefined) return undefined;
    copy[name] = part;
  }
  return copy;
}

/** Returns a copy that shares nothing with the value, or undefined if the value is not plain data. */
export function tryCopyPlainData(value: unknown, depth = 0): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value;
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0) ? value : undefined;
  if (typeof value !== 'object' || depth === MAX_DEPTH || !Object.isExtensible(value)) return undefined;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== (Array.isArray(value) ? Array.prototype : Object.prototype) || 'toJSON' in value)
    return undefined;
  return Array.isArray(value) ? copyElements(value, depth + 1) : copyFields(value as Fields, depth + 1);
}

/** Compares two results of `tryCopyPlainData`. With `isOrdered`, their fields must have the same order, so their texts are equal. */
export function isSamePlainData(one: unknown, other: unknown, isOrdered: boolean): boolean {
  if (typeof one !== 'object' || one === null || typeof other !== 'object' || other === null)
    return one === other;
  if (Array.isArray(one) || Array.isArray(other))
    return (
      Array.isArray(one) &&
      Array.isArray(other) &&
      one.length === other.length &&
      one.every((element, at) => isSamePlainData(element, other[at], isOrdered))
    );
  const [names, otherNames] = [Object.keys(one), Object.keys(other)];
  return (
    names.length === otherNames.length &&
    names.every(
      (name, at) =>
        (name === otherNames[at] || (!isOrdered && Object.hasOwn(other, name))) &&
        isSamePlainData((one as Fields)[name], (other as Fields)[name], isOrdered),
    )
  );
}

/** Returns whether two equal values of plain data have the same object at some path. */
export function sharesObject(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || one === null) return false;
  return (
    one === other ||
    Object.keys(one).some((name) => sharesObject((one as Fields)[name], (other as Fields)[name]))
  );
}
