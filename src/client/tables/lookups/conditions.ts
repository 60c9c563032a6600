/**
 * The conditions of `where`.
 *
 * Invariant: a condition is known by a symbol, which no parsed request can have. The symbol is registered, so a second copy of the
 * package knows it too.
 */
import { QuoinError } from '../../../base/errors.js';
import { hasFields } from '../../json/values.js';

/** What a field of a primary key or an index can hold. */
export type KeyPart = string | number | boolean | Date;

const CONDITION: unique symbol = Symbol.for('quoin.condition');

/** The bounds of one field. A row must satisfy all of them. */
export interface RangeBounds<Value> {
  readonly gt?: Value;
  readonly gte?: Value;
  readonly lt?: Value;
  readonly lte?: Value;
  readonly startsWith?: Value extends string ? string : never;
}

/** What `range` returns. */
export interface RangeCondition<Value> {
  readonly [CONDITION]: 'range';
  readonly bounds: Omit<RangeBounds<Value>, 'startsWith'> & { readonly startsWith?: string };
}

/** What `isNull` returns. */
export interface NullCondition {
  readonly [CONDITION]: 'isNull';
}

/** What `oneOf` returns. */
export interface OneOfCondition<Value> {
  readonly [CONDITION]: 'oneOf';
  readonly values: readonly Value[];
}

/** Selects the rows whose field lies within bounds, as in `where: { at: range({ lt: date }) }`. Null lies within no bounds. */
export function range<Value extends KeyPart = string>(bounds: RangeBounds<Value>): RangeCondition<Value> {
  if (!hasFields(bounds) || CONDITION in bounds)
    throw new QuoinError('WRONG_ARGUMENTS', 'range takes an object with bounds, such as { gte: 1, lt: 10 }');
  return { [CONDITION]: 'range', bounds: { ...bounds } };
}

/** Selects the rows of an index whose field is null or missing, as in `where: { shippedAt: isNull() }`. */
export function isNull(): NullCondition {
  return { [CONDITION]: 'isNull' };
}

/**
 * Selects the rows whose field has one of up to 1,000 values, as in `where: { authorId: oneOf(followed) }`. They come in the order
 * of the fields after it. An empty list selects no row.
 */
export function oneOf<const Value extends KeyPart>(values: Iterable<Value> & object): OneOfCondition<Value> {
  const isList = typeof values === 'object' && typeof values?.[Symbol.iterator] === 'function';
  const list = isList ? [...values] : undefined;
  if (list === undefined || list.some((value) => getKind(value) !== undefined))
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      'oneOf takes an array or a set of text, numbers, booleans or dates',
    );
  return { [CONDITION]: 'oneOf', values: list };
}

function getKind(value: unknown): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, CONDITION) : undefined;
}

export function isRangeCondition(value: unknown): value is RangeCondition<KeyPart> {
  return getKind(value) === 'range';
}

export function isOneOfCondition(value: unknown): value is OneOfCondition<KeyPart> {
  return getKind(value) === 'oneOf';
}

export function isNullCondition(value: unknown): value is NullCondition {
  return getKind(value) === 'isNull';
}
