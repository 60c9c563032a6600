/**
 * JSON for a handle without a schema or codec, which has nothing that could restore a type. It accepts only what reads back equal:
 * text, finite numbers, booleans, null, and plain objects and arrays of them. A field that is undefined is left out.
 */
import { QuoinError } from '../../base/errors.js';
import { getTypeTag, isInstance, isOpaque } from './values.js';

/** For a value that has a form in JSON. Both ways store what `JSON.stringify` does, so they read the values that exist. */
const CONVERSION_REMEDY =
  'Pass a schema that reads it back, as in json(z.looseObject({ at: z.coerce.date() })), or write JSON.parse(JSON.stringify(value)) and declare the type of that. Both keep the stored bytes.';
export const CODEC_REMEDY =
  'Store what JSON can represent, such as an array for a set, or read a date with z.coerce.date(). For new keys there is json(schema, { codec }), but a codec such as superjson may not read the plain JSON that is stored.';

const hasToJson = (value: object): boolean => typeof (value as { toJSON?: unknown }).toJSON === 'function';

/** Returns what is wrong with a value that JSON would change. */
function findChange(value: unknown, isElement: boolean): { problem: string; remedy: string } | undefined {
  const lose = (what: string) => ({ problem: `JSON has no ${what}`, remedy: CODEC_REMEDY });
  const convert = (problem: string) => ({ problem, remedy: CONVERSION_REMEDY });
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return undefined;
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : lose(String(value));
  if (value === undefined)
    return isElement ? convert('undefined in an array would read back as null') : undefined;
  if (typeof value === 'bigint') return lose('bigint');
  if (typeof value !== 'object') return convert(`a ${typeof value} would not read back`);
  if (!hasToJson(value) && (Array.isArray(value) || !isInstance(value))) return undefined;
  const tag = getTypeTag(value);
  if (tag === 'Date')
    return Number.isNaN(Number(value)) ? lose('invalid date') : convert('a date would read back as text');
  if (hasToJson(value)) return convert('an object would read back as the result of its toJSON');
  if (tag !== 'Object') return lose(tag);
  return isOpaque(value)
    ? lose('form for an instance without public fields')
    : convert('an instance would read back without its class');
}

/** `value` is the result of `toJSON`, so the original is taken from its parent. */
function rejectChange(this: Readonly<Record<string, unknown>>, name: string, value: unknown): unknown {
  const change = findChange(this[name], Array.isArray(this));
  if (change === undefined) return value;
  const { problem, remedy } = change;
  throw new QuoinError('WRONG_ARGUMENTS', name === '' ? problem : `${name}: ${problem}`, { remedy });
}

/** Returns undefined for undefined. */
export function stringifyPlain(value: unknown): string | undefined {
  return JSON.stringify(value, rejectChange);
}
