/**
 * Parses the options of a range of rows, whose bounds are given by name (`where`) or by position (`prefix`, `from` and `to`).
 *
 * Invariant: each option only narrows the range, so a forged position cannot reach rows outside it.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { endOfPrefix, type KeyRange, rangeBefore, restOfRange, toKeyRange } from '../../base/key-range.js';
import { checkLimit, parseFlag } from '../bucket/arguments.js';
import { hasFields } from '../json/values.js';
import { isFieldOfHeldLock, warn } from '../known-options.js';
import type { TableScan } from './index-pages.js';
import type { TableLayout } from './layout.js';
import { encodeLeadingTuple, encodeTuple } from './tuples.js';
import type { KeyPart, RowRangeOptions } from './types.js';

export type UncheckedRowRange = Omit<RowRangeOptions<never>, 'prefix' | 'from' | 'to'> &
  Partial<Record<'where' | 'prefix' | 'from' | 'to' | 'filter', unknown>>;

/** A value that a range compares with one field. */
export interface FieldBound {
  readonly field: string;
  readonly value: KeyPart;
  /** The bound applies among the rows whose earlier fields have these values. */
  readonly leading: readonly KeyPart[];
}

interface BoundedRange {
  readonly prefix: string;
  readonly range: KeyRange;
  readonly bounds: readonly FieldBound[];
}

const POSITION = /^([0-9a-f]{2})*$/;
const POSITIONAL_BOUNDS = ['prefix', 'from', 'to'] as const;
const CLEAR_BOUNDS = ['where', ...POSITIONAL_BOUNDS, 'after', 'limit'];
const CLEAR_OPTIONS = [...CLEAR_BOUNDS, 'reverse', 'signal', 'token'];

/** The keys of all rows that have the operand's value begin with `key`, whose last byte ends the value. */
const OPERATORS = new Map<string, (range: KeyRange, key: Buffer) => KeyRange>([
  ['gt', (range, key) => restOfRange(range, endOfPrefix(key)!, false)],
  ['gte', (range, key) => restOfRange(range, key, false)],
  ['lt', (range, key) => rangeBefore(range, key, false)],
  ['lte', (range, key) => rangeBefore(range, endOfPrefix(key)!, false)],
  ['startsWith', (range, key) => toKeyRange({ ...range, prefix: key.subarray(0, -1) })],
]);

function listBounds(
  fields: readonly string[],
  leading: readonly KeyPart[],
  values: unknown = [],
): FieldBound[] {
  return (values as readonly KeyPart[]).map((value, at, all) => ({
    field: fields[leading.length + at]!,
    value,
    leading: [...leading, ...all.slice(0, at)],
  }));
}

function parsePositional(base: string, fields: readonly string[], options: UncheckedRowRange): BoundedRange {
  const prefix = base + encodeLeadingTuple('prefix', fields, options.prefix);
  const equal = (options.prefix ?? []) as readonly KeyPart[];
  const from = encodeLeadingTuple('from', fields.slice(equal.length), options.from);
  const to = encodeLeadingTuple('to', fields.slice(equal.length), options.to);
  const toKey = (bound: string): Buffer => Buffer.from(prefix + bound);
  return {
    prefix,
    range: toKeyRange({ prefix: toKey(''), from: toKey(from), to: to === '' ? undefined : toKey(to) }),
    bounds: [
      ...listBounds(fields, [], equal),
      ...listBounds(fields, equal, options.from),
      ...listBounds(fields, equal, options.to),
    ],
  };
}

function toWhereError(fields: readonly string[], problem: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `where ${problem}`, {
    remedy: `Give values for the first fields of [${fields.join(', ')}], and for the next one any of ${[...OPERATORS.keys()].join(', ')}. Other conditions need an index, or the filter of page.`,
  });
}

/** Returns the fields of `where` with their values or conditions, in the order of the key. */
function listWhereFields(fields: readonly string[], options: UncheckedRowRange): [string, unknown][] {
  const { where } = options;
  const mixed = POSITIONAL_BOUNDS.find((name) => options[name] !== undefined);
  if (mixed !== undefined) throw toWhereError(fields, `cannot be combined with ${mixed}`);
  if (!hasFields(where)) throw toWhereError(fields, 'must be an object with fields');
  const names = Object.keys(where);
  const unknown = names.find((name) => !fields.includes(name));
  if (unknown !== undefined)
    throw toWhereError(fields, `has the field ${unknown}, which is not one of [${fields.join(', ')}]`);
  const used = fields.slice(0, fields.findLastIndex((field) => names.includes(field)) + 1);
  const gap = used.slice(0, -1).find((field) => !names.includes(field) || hasFields(where[field]));
  if (gap !== undefined)
    throw toWhereError(fields, `needs one value for the field ${gap}, which comes before ${used.at(-1)}`);
  return used.map((field) => [field, where[field]]);
}

function parseWhere(base: string, fields: readonly string[], options: UncheckedRowRange): BoundedRange {
  const bounds: FieldBound[] = [];
  let leading: readonly KeyPart[] = [];
  let prefix = base;
  const addBound = (field: string, value: unknown): string => {
    if (value === undefined || value === null)
      throw toWhereError(fields, `has ${value} for the field ${field}`);
    bounds.push({ field, value: value as KeyPart, leading });
    try {
      return prefix + encodeTuple([value]);
    } catch (error) {
      throw toWhereError(fields, `has an invalid value for the field ${field}: ${asError(error).message}`);
    }
  };
  let range = toKeyRange({});
  for (const [field, wanted] of listWhereFields(fields, options)) {
    if (!hasFields(wanted)) {
      prefix = addBound(field, wanted);
      leading = [...leading, wanted as KeyPart];
      continue;
    }
    for (const [operator, value] of Object.entries(wanted)) {
      const narrow = OPERATORS.get(operator);
      if (narrow === undefined)
        throw toWhereError(fields, `has the unknown operator ${operator} for the field ${field}`);
      if (operator === 'startsWith' && typeof value !== 'string')
        throw toWhereError(fields, `needs text in startsWith for the field ${field}`);
      range = narrow(range, Buffer.from(addBound(field, value)));
    }
  }
  return { prefix, range: toKeyRange({ ...range, prefix: Buffer.from(prefix) }), bounds };
}

/** `base` is what the keys of the rows, or of the index, begin with. Throws WRONG_ARGUMENTS. */
export function parseRowRange(
  base: string,
  fields: readonly string[],
  options: UncheckedRowRange,
): { readonly scan: TableScan; readonly bounds: readonly FieldBound[] } {
  const limit = checkLimit(options.limit);
  const parse = options.where === undefined ? parsePositional : parseWhere;
  const { prefix, range, bounds } = parse(base, fields, options);
  const isReverse = parseFlag('reverse', options.reverse);
  const after = options.after ?? '';
  if (typeof after !== 'string' || !POSITION.test(after))
    throw new QuoinError('WRONG_ARGUMENTS', 'after must be the position of a row');
  const left =
    after === ''
      ? range
      : rangeBefore(range, Buffer.concat([Buffer.from(base), Buffer.from(after, 'hex')]), !isReverse);
  return { scan: { prefix, range: left, isReverse, limit, signal: options.signal }, bounds };
}

function toClearError(problem: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `clear ${problem}`, {
    remedy: `Pass some of ${CLEAR_OPTIONS.join(', ')}, or nothing to delete all rows.`,
  });
}

const isEmptyObject = (value: unknown): boolean => hasFields(value) && Object.keys(value).length === 0;

/** A read accepts an empty bound. Here it would delete more rows than the caller has meant. */
export function checkClearOptions(layout: TableLayout, options: unknown): void {
  if (!hasFields(options))
    throw toClearError("takes an object with options, such as { where: { user: 'ada' } }");
  for (const [name, value] of Object.entries(options)) {
    if (!CLEAR_OPTIONS.includes(name) && !isFieldOfHeldLock(name, options))
      throw toClearError(`has no option ${name}`);
    if (!CLEAR_BOUNDS.includes(name)) continue;
    if (value === undefined || value === null) throw toClearError(`has got ${value} for ${name}`);
    // An empty `to` looks as if no row came before it, but sets no bound.
    const isEmptyEnd = name === 'to' && Array.isArray(value) && value.length === 0;
    if (value === '' || isEmptyObject(value) || isEmptyEnd) throw toClearError(`has got an empty ${name}`);
  }
  for (const [field, wanted] of Object.entries(options.where ?? {}))
    if (isEmptyObject(wanted) || (hasFields(wanted) && wanted.startsWith === ''))
      throw toClearError(`has got an empty condition for the field ${field}`);
  // The types do not reveal a forgotten prefix if two fields have the same one.
  const { name, key } = layout;
  for (const bound of options.prefix === undefined ? [options.from, options.to] : [])
    if (Array.isArray(bound) && bound.length > 0 && bound.length < key.length)
      warn(
        `table '${name}': clear has no prefix, so its bound applies to the field ${key[0]}, the first of [${key.join(', ')}]; name the fields with where`,
      );
}

/** A caller who passes a range, a key or the name of an index does not mean to lose the whole table. */
export function checkDropOptions({ key }: TableLayout, options: unknown = {}): void {
  // A held lock has a token, and so may the key of a table.
  const selectors = [...CLEAR_BOUNDS, ...key.filter((field) => !CLEAR_OPTIONS.includes(field))];
  const isOptions = typeof options === 'object' && !Array.isArray(options);
  if (!isOptions || selectors.some((name) => name in (options ?? {})))
    throw new QuoinError('WRONG_ARGUMENTS', 'drop deletes the whole table, and takes no range, key or name', {
      remedy: 'Use clear for a range, delete for a row, and dropIndex for an index.',
    });
}
