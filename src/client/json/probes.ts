/**
 * Lets a check run a schema several times. A schema may be asynchronous, but with a synchronous one a value must be encoded before
 * its caller can modify it. So a check is a generator that yields each result, and only a promise makes it wait.
 */
import { copyPlainData, getOwnField, isThenable, putField } from './values.js';

export type Probing<Result> = Generator<unknown, Result, unknown>;

export interface SchemaProbe {
  /** Returns the schema's output without `upgrade`, or undefined if the schema rejects the input. */
  parse(input: unknown): Probing<unknown>;
  /** Returns whether a read would give `expected` if this were stored. */
  readsAs(stored: unknown, expected: unknown): Probing<boolean>;
}

/** The names of fields, and the positions in arrays, that lead to a part of a value. */
export type PartPath = readonly (string | number)[];

/** Each probe validates the whole value, so a record with many keys would otherwise take quadratic time. */
export const MAX_PROBES = 64;

export function* waitFor<Value>(value: Value | Promise<Value>): Probing<Value> {
  return (isThenable(value) ? yield value : value) as Value;
}

export function runProbing<Result>(
  probing: Probing<Result>,
  step = probing.next(),
): Result | Promise<Result> {
  if (step.done === true) return step.value;
  return Promise.resolve(step.value).then(
    (value) => runProbing(probing, probing.next(value)),
    (error: unknown) => runProbing(probing, probing.throw(error)),
  );
}

/** Returns a name such as `lines.price`, which all elements of an array share. It is empty for the whole value. */
export function toFieldName(path: PartPath): string {
  return path.filter((name) => typeof name === 'string').join('.');
}

export function getPart(whole: unknown, path: PartPath): unknown {
  return path.reduce((part, name) => getOwnField(Object(part) as object, String(name)), whole);
}

/** Returns a copy with other values at these paths, none of which lies within another. Undefined removes a field. */
export function replaceParts(
  whole: unknown,
  paths: readonly PartPath[],
  createPart: (path: PartPath) => unknown,
): unknown {
  const holder = [copyPlainData(whole)];
  for (const path of paths) {
    const steps = [0, ...path];
    putField(getPart(holder, steps.slice(0, -1)) as object, steps.at(-1)!, copyPlainData(createPart(path)));
  }
  return holder[0];
}
