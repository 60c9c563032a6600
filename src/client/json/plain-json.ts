/**
 * JSON that rejects a value whose content it would drop. It accepts primitives, arrays, plain objects, the results of `toJSON`,
 * and instances that keep their state in public fields.
 */
import type { TextCodec } from './options.js';
import { getTypeTag, hasOnlyHiddenState, listClasses } from './values.js';

const BOXED_TYPES: ReadonlySet<string> = new Set(['Number', 'String', 'Boolean']);

function isKeptInFields(value: object, tag: string): boolean {
  if (hasOnlyHiddenState(value)) return false;
  if (tag === 'Object') return true;
  if (tag === 'Error') return (value as Error).message === '' || Object.keys(value).includes('message');
  // A built-in type has its content in internal slots, whatever fields a subclass adds.
  return !listClasses(value).some(({ source }) => source.includes('[native code]'));
}

/** Returns the name of what JSON cannot represent, or undefined. */
function findLoss(value: unknown, isElement: boolean): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value);
  // An object omits its methods, but an array would get a null.
  if (typeof value === 'function' || typeof value === 'symbol') return isElement ? typeof value : undefined;
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  if (Object.getPrototypeOf(value) === Object.prototype) return undefined;
  const tag = getTypeTag(value);
  if (BOXED_TYPES.has(tag)) return tag === 'Number' ? findLoss(Number(value), isElement) : undefined;
  if (isKeptInFields(value, tag)) return undefined;
  return tag === 'Object' ? 'form for an instance without public fields or toJSON' : tag;
}

function rejectLoss(this: Readonly<Record<string, unknown>>, name: string, value: unknown): unknown {
  const isInvalidDate = value === null && getTypeTag(this[name]) === 'Date';
  const loss = isInvalidDate ? 'invalid date' : findLoss(value, Array.isArray(this));
  if (loss === undefined) return value;
  throw new Error(`${name === '' ? '' : `${name}: `}JSON has no ${loss}`);
}

export const PLAIN_JSON: TextCodec = {
  stringify: (value) => JSON.stringify(value, rejectLoss),
  parse: (text): unknown => JSON.parse(text),
};
