/**
 * Parses the options of a range of rows, whose bounds are given by name (`where`) or by position (`prefix`, `from` and `to`).
 *
 * Invariants:
 * - each option only narrows the range, so a forged position cannot reach rows outside it;
 * - nothing that JSON can express is a condition, so a value from a request selects only the rows that have it;
 * - no bound selects a row whose bounded field is null.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { endOfPrefix, type KeyRange, rangeBefore, restOfRange, toKeyRange } from '../../base/key-range.js';
import { checkLimit, parseFlag } from '../bucket/arguments.js';
import { hasErrorCode, quoteKeyText } from '../bucket/key-errors.js';
import { hasFields } from '../json/values.js';
import { isFieldOfHeldLock } from '../known-options.js';
import type { TableScan } from './index-pages.js';
import type { IndexDefinition, TableLayout } from './layout.js';
import { isNullCondition, isOneOfCondition, isRangeCondition } from './lookups/conditions.js';
import {
  AFTER_NULL,
  checkKeyLength,
  checkLeadingTuple,
  encodeArgument,
  findTupleEnd,
  NULL_PART,
} from './tuples.js';
import type { KeyPart, RowRangeOptions } from './types.js';

export type UncheckedRowRange = Omit<RowRangeOptions<never>, 'prefix' | 'from' | 'to'> &
  Partial<Record<'where' | 'prefix' | 'from' | 'to' | 'filter' | 'offset', unknown>>;

/** A value that a lookup compares with one field. */
export interface FieldBound {
  readonly field: string;
  /** The position of the field in the key or the index. */
  readonly at: number;
  readonly value: KeyPart;
  readonly kind: 'equal' | 'startsWith' | 'order';
  /** The bound applies among the keys that begin with this. */
  readonly prefix: string;
}

export interface RowRange {
  readonly scan: TableScan;
  /** The range with the keys before `after`. */
  readonly whole: KeyRange;
  readonly bounds: readonly FieldBound[];
  /** The first field for which the range asks for null. */
  readonly nullField: string | undefined;
  /** The positions of the fields that have a bound, and so must not be null. `to` is exclusive. */
  readonly bounded: { readonly from: number; readonly to: number };
}

/** Values that replace those of the caller, by their field. They apply to all bounds but those of the kind `order`. */
export type ConvertedValues = ReadonlyMap<string, KeyPart>;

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

/** Collects a range field by field: first the values, and then the bounds of the fields after them. */
class RangeBuilder {
  readonly bounds: FieldBound[] = [];
  prefix: string;
  range = toKeyRange({});
  nullField: string | undefined;
  equalCount = 0;
  boundedCount = 0;
  readonly fields: readonly string[];
  readonly #converted: ConvertedValues | undefined;

  constructor(base: string, fields: readonly string[], converted: ConvertedValues | undefined) {
    this.prefix = base;
    this.fields = fields;
    this.#converted = converted;
  }

  addEqual(option: string, value: unknown): void {
    if (isNullCondition(value)) {
      this.nullField ??= this.fields[this.equalCount];
      this.prefix += NULL_PART;
    } else this.prefix = this.#encode(option, 'equal', this.prefix, this.equalCount, value);
    this.equalCount++;
  }

  /** `values` belong to the fields after those of `addEqual`. */
  addBound(option: string, operator: string, values: readonly unknown[]): void {
    const kind = operator === 'startsWith' ? operator : 'order';
    let key = this.prefix;
    for (const [offset, value] of values.entries())
      key = this.#encode(option, kind, key, this.equalCount + offset, value);
    if (values.length > 0) this.range = OPERATORS.get(operator)!(this.range, Buffer.from(key));
    this.excludeNull(values.length);
  }

  /** Null in the first bounded field lies before the range. The reader skips it in the later ones. */
  excludeNull(fieldCount: number): void {
    this.boundedCount = Math.max(this.boundedCount, fieldCount);
    if (fieldCount > 0) this.range = restOfRange(this.range, Buffer.from(this.prefix + AFTER_NULL), false);
  }

  #encode(option: string, kind: FieldBound['kind'], prefix: string, at: number, given: unknown): string {
    const field = this.fields[at]!;
    const value = (kind === 'order' ? undefined : this.#converted?.get(field)) ?? given;
    const subject = `the value of ${option} for the field ${field}`;
    if (value === undefined || value === null)
      throw new QuoinError('WRONG_ARGUMENTS', `${option} has ${value} for the field ${field}`, {
        remedy: `Pass a value. In an index, where: { ${field}: isNull() } selects the rows without one.`,
      });
    let key: string;
    try {
      key = prefix + encodeArgument(subject, [value]);
    } catch (error) {
      if (hasErrorCode(error, 'KEY_TOO_LARGE')) throw error;
      throw new QuoinError('WRONG_ARGUMENTS', `${subject} is invalid: ${asError(error).message}`);
    }
    checkKeyLength(subject, Buffer.byteLength(key));
    this.bounds.push({ field, at, value: value as KeyPart, kind, prefix });
    return key;
  }
}

function parsePositional(builder: RangeBuilder, options: UncheckedRowRange): void {
  for (const value of checkLeadingTuple('prefix', builder.fields, options.prefix))
    builder.addEqual('prefix', value);
  const rest = builder.fields.slice(builder.equalCount);
  builder.addBound('from', 'gte', checkLeadingTuple('from', rest, options.from));
  builder.addBound('to', 'lt', checkLeadingTuple('to', rest, options.to));
}

function toWhereError(fields: readonly string[], problem: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `where ${problem}`, {
    remedy: `Give values or oneOf() for the first fields of [${fields.join(', ')}], and for the next one range() with any of ${[...OPERATORS.keys()].join(', ')}. Other conditions need an index, or a filter.`,
  });
}

/** The message repeats no value, because the object may come from a request. */
function toPlainObjectError(field: string, given: object): QuoinError {
  const operators = [...OPERATORS.keys()].filter((operator) => Object.hasOwn(given, operator));
  const bounds = (operators.length > 0 ? operators : ['gte', 'lt']).map((operator) => `${operator}: …`);
  return new QuoinError(
    'WRONG_ARGUMENTS',
    `where has a plain object for the field ${field}; a condition is written ${field}: range({ ${bounds.join(', ')} })`,
    { remedy: "Import range from 'quoin'. If the object comes from a request, reject that request instead." },
  );
}

/** Returns the fields of `where` with their values or conditions, in the order of the key. */
function listWhereFields(fields: readonly string[], options: UncheckedRowRange): [string, unknown][] {
  const { where } = options;
  const mixed = POSITIONAL_BOUNDS.find((name) => options[name] !== undefined);
  if (mixed !== undefined) throw toWhereError(fields, `cannot be combined with ${mixed}`);
  if (!hasFields(where) || isRangeCondition(where) || isNullCondition(where) || isOneOfCondition(where))
    throw toWhereError(fields, 'must be an object with fields');
  const names = Object.keys(where);
  const unknown = names.find((name) => !fields.includes(name));
  if (unknown !== undefined)
    throw toWhereError(
      fields,
      `has the field ${quoteKeyText(unknown)}, which is not one of [${fields.join(', ')}]`,
    );
  const used = fields.slice(0, fields.findLastIndex((field) => names.includes(field)) + 1);
  const gap = used.slice(0, -1).find((field) => !names.includes(field) || isRangeCondition(where[field]));
  if (gap !== undefined)
    throw toWhereError(fields, `needs one value for the field ${gap}, which comes before ${used.at(-1)}`);
  return used.map((field) => [field, where[field]]);
}

function parseWhere(builder: RangeBuilder, options: UncheckedRowRange): void {
  const { fields } = builder;
  for (const [field, wanted] of listWhereFields(fields, options)) {
    if (!isRangeCondition(wanted)) {
      if (!isNullCondition(wanted) && hasFields(wanted)) throw toPlainObjectError(field, wanted);
      builder.addEqual('where', wanted);
      continue;
    }
    builder.excludeNull(1);
    for (const [operator, value] of Object.entries(wanted.bounds)) {
      if (!OPERATORS.has(operator))
        throw toWhereError(
          fields,
          `has the unknown operator ${quoteKeyText(operator)} for the field ${field}`,
        );
      if (operator === 'startsWith' && typeof value !== 'string')
        throw toWhereError(fields, `needs text in startsWith for the field ${field}`);
      builder.addBound('where', operator, [value]);
    }
  }
}

function parsePosition(base: string, after: unknown): Buffer {
  if (typeof after === 'string') checkKeyLength('after', base.length + after.length / 2);
  if (typeof after !== 'string' || !POSITION.test(after))
    throw new QuoinError('WRONG_ARGUMENTS', 'after must be the position of a row');
  return Buffer.concat([Buffer.from(base), Buffer.from(after, 'hex')]);
}

/** The position may be a key of another range. In a merge, the values that the ranges fix only break ties (`selection.ts`). */
function skipMerged(
  builder: RangeBuilder,
  whole: KeyRange,
  position: Buffer,
  baseLength: number,
  isReverse: boolean,
): KeyRange {
  const end = baseLength + findTupleEnd(position.toString('latin1', baseLength), builder.equalCount);
  const prefix = Buffer.from(builder.prefix);
  const key = Buffer.concat([prefix, position.subarray(end)]);
  const followsOnTie = prefix.compare(position.subarray(0, end)) === (isReverse ? -1 : 1);
  return followsOnTie ? restOfRange(whole, key, isReverse) : rangeBefore(whole, key, !isReverse);
}

/** `base` is what the keys of the rows, or of the index, begin with. Throws WRONG_ARGUMENTS or KEY_TOO_LARGE. */
export function parseRowRange(
  base: string,
  fields: readonly string[],
  options: UncheckedRowRange,
  converted?: ConvertedValues,
  isMerged = false,
): RowRange {
  const limit = checkLimit(options.limit);
  const builder = new RangeBuilder(base, fields, converted);
  (options.where === undefined ? parsePositional : parseWhere)(builder, options);
  const { prefix, bounds, nullField, equalCount, boundedCount } = builder;
  const isReverse = parseFlag('reverse', options.reverse);
  const whole = toKeyRange({ ...builder.range, prefix: Buffer.from(prefix) });
  const after = options.after ?? '';
  let range = whole;
  if (after !== '') {
    const position = parsePosition(base, after);
    range = isMerged
      ? skipMerged(builder, whole, position, base.length, isReverse)
      : rangeBefore(whole, position, !isReverse);
  }
  return {
    scan: { prefix, range, isReverse, limit, signal: options.signal },
    whole,
    bounds,
    nullField,
    bounded: { from: equalCount, to: equalCount + boundedCount },
  };
}

/** Copies the options, because the caller may reuse them before a miss makes the reader parse them again. */
export function captureValues({ where, prefix, ...options }: UncheckedRowRange): UncheckedRowRange {
  return {
    ...options,
    where: hasFields(where) ? { ...where } : where,
    prefix: Array.isArray(prefix) ? [...(prefix as unknown[])] : prefix,
  };
}

/** With `after`, the next page would skip as many rows again. */
export function parseOffset({ offset = 0, after }: UncheckedRowRange): number {
  if (typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0)
    throw new QuoinError('WRONG_ARGUMENTS', 'offset must be a whole number from 0 on');
  if (offset > 0 && (after ?? '') !== '')
    throw new QuoinError('WRONG_ARGUMENTS', 'offset cannot be combined with after', {
      remedy: 'Leave out offset when you continue from the next of a page.',
    });
  return offset;
}

function toClearError(problem: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `clear ${problem}`, {
    remedy: `Pass some of ${CLEAR_OPTIONS.join(', ')}, or nothing to delete all rows.`,
  });
}

const isEmptyObject = (value: unknown): boolean => hasFields(value) && Object.keys(value).length === 0;

/** A read accepts an empty bound. Here it would delete more rows than the caller has meant. */
export function checkClearOptions(
  layout: TableLayout,
  index: IndexDefinition | undefined,
  options: unknown,
): void {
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
    if (isRangeCondition(wanted) && (isEmptyObject(wanted.bounds) || wanted.bounds.startsWith === ''))
      throw toClearError(`has got an empty condition for the field ${field}`);
  const [{ name }, key] = [layout, index?.fields ?? layout.key];
  if (index !== undefined && (options.where ?? options.prefix ?? options.from ?? options.to) === undefined)
    throw new QuoinError('WRONG_ARGUMENTS', `clear of index '${index.name}' deletes rows, and needs where`, {
      remedy: 'Use clear of the table to delete all rows, and dropIndex to remove the index.',
    });
  // The types do not reveal a forgotten prefix if two fields have the same one.
  for (const bound of (options.prefix ?? options.where) === undefined ? [options.from, options.to] : [])
    if (Array.isArray(bound) && bound.length > 0 && bound.length < key.length)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `table '${name}': clear has no prefix, so its bound would apply to the field ${key[0]}, the first of [${key.join(', ')}]`,
        {
          remedy:
            'Name the fields with where, or add the prefix. prefix: [] says that the first field is meant.',
        },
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
