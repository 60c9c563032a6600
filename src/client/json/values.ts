/** Compares and merges the values that schemas take and return. It uses type tags, because a value may come from another realm. */

type Fields = Readonly<Record<string, unknown>>;

/** Returns `Object`, `Array`, `Date`, `Set` and so on. */
export function getTypeTag(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/** Returns whether an object has a class other than `Object`. An array has one. */
export function isInstance(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value);
  return prototype !== null && Reflect.getPrototypeOf(prototype) !== null;
}

/** Returns whether an object is an instance without public fields. Whatever state it has cannot be inspected. */
export function isOpaque(value: object): boolean {
  return isInstance(value) && Object.values(value).every((field) => typeof field === 'function');
}

export function hasFields(value: unknown): value is Fields {
  return getTypeTag(value) === 'Object' && typeof (value as Fields).toJSON !== 'function';
}

/** `instanceof` would miss the promises of async functions where a library such as Zone.js has replaced the global `Promise`. */
export function isThenable<Value>(value: Value | Promise<Value>): value is Promise<Value> {
  return typeof (value as Partial<Promise<Value>> | null | undefined)?.then === 'function';
}

export function getOwnField(fields: object, name: string): unknown {
  return Object.hasOwn(fields, name) ? (fields as Fields)[name] : undefined;
}

/** Undefined removes the field. An assignment would take a field named `__proto__` for the prototype. */
export function putField(parent: object, name: string | number, value: unknown): void {
  if (value === undefined) Reflect.deleteProperty(parent, name);
  else Object.defineProperty(parent, name, { value, enumerable: true, writable: true, configurable: true });
}

/** Copies plain objects and arrays at any depth. Other values are shared. */
export function copyPlainData(value: unknown, copies = new Map<unknown, object>()): unknown {
  const isPlain = Array.isArray(value) || (hasFields(value) && !isInstance(value));
  if (!isPlain || copies.has(value)) return copies.get(value) ?? value;
  const copy = Array.isArray(value) ? [...(value as unknown[])] : { ...value };
  copies.set(value, copy);
  for (const [name, part] of Object.entries(copy)) Reflect.set(copy, name, copyPlainData(part, copies));
  return copy;
}

/** Returns an object whose own fields have the content of `value`. */
export function toContent(value: object, tag: string): object {
  if (tag === 'Set' || tag === 'Map') return [...(value as Iterable<unknown>)];
  if (tag === 'ArrayBuffer') return new Uint8Array(value as ArrayBuffer);
  if (tag === 'RegExp' || tag === 'Error') return [(value as RegExp | Error).toString()];
  const { toJSON } = value as Fields;
  return typeof toJSON === 'function' && !ArrayBuffer.isView(value) ? [toJSON.call(value)] : value;
}

/** Returns the path of the first difference, or undefined if there is none. An undefined field equals a missing one. */
export function findDifferingPath(
  left: unknown,
  right: unknown,
  compared = new Map<object, unknown>(),
): string[] | undefined {
  if (left === right || Object.is(left, right)) return undefined;
  // A schema's transform creates its functions again for each value.
  if (typeof left === 'function' && typeof right === 'function') return undefined;
  const tag = getTypeTag(left);
  if (typeof left !== 'object' || left === null || typeof right !== 'object' || tag !== getTypeTag(right))
    return [];
  // A codec that does not know the class returns an empty object, which has the same fields.
  if (hasFields(left) && isOpaque(left) && !isOpaque(right as object)) return [];
  // A codec may support cycles.
  if (compared.get(left) === right) return undefined;
  compared.set(left, right);
  const [one, other] = [toContent(left, tag), toContent(right as object, tag)];
  for (const name of new Set([...Object.keys(one), ...Object.keys(other)])) {
    const path = findDifferingPath(getOwnField(one, name), getOwnField(other, name), compared);
    if (path !== undefined) return one === left ? [name, ...path] : [];
  }
  return undefined;
}

/** For objects of a schema's input, the fields that are stored even if the schema strips them. */
export type RetainedFields = Map<object, ReadonlySet<string>>;

/** Marks all fields of a value as retained, at any depth. */
export function retainFields(value: unknown, retained: RetainedFields = new Map()): RetainedFields {
  if (hasFields(value)) retained.set(value, new Set(Object.keys(value)));
  if (hasFields(value) || Array.isArray(value))
    for (const part of Object.values(value)) retainFields(part, retained);
  return retained;
}

/**
 * Returns a schema's input with the fields of its output: without the stripped ones, and with the defaults. The other values stay
 * those of the input, because a read transforms them again.
 */
export function alignWithOutput(
  input: unknown,
  output: unknown,
  retained?: RetainedFields,
  addsDefaults = true,
): unknown {
  if (input === undefined) return addsDefaults ? output : undefined;
  if (input === output) return output;
  if (Array.isArray(input) && Array.isArray(output) && input.length === output.length)
    return input.map((item, index) => alignWithOutput(item, output[index], retained, addsDefaults));
  if (!hasFields(input) || !hasFields(output)) return input;
  // The input's order is kept, because a list compares its values as text.
  const names = [...new Set([...Object.keys(input), ...Object.keys(output)])].filter(
    (name) =>
      (Object.hasOwn(output, name) && (addsDefaults || Object.hasOwn(input, name))) ||
      retained?.get(input)?.has(name) === true,
  );
  return Object.fromEntries(
    names.map((name) => [
      name,
      alignWithOutput(getOwnField(input, name), getOwnField(output, name), retained, addsDefaults),
    ]),
  );
}
