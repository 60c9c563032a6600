/**
 * Validates the arguments of typed handles and converts them to command arguments. The functions throw WRONG_ARGUMENTS for
 * invalid input.
 */
import { QuoinError } from '../../base/errors.js';
import { checkSignal } from '../bucket/arguments.js';
import { KnownOptions } from '../known-options.js';
import type { AddOptions, ClaimOptions, FollowOptions, IdRange, TrimOptions } from './stream-types.js';
import type { RangeOptions, ScoreRange, TakeOptions } from './types.js';

type StreamOptions = AddOptions & TrimOptions & IdRange & FollowOptions & ClaimOptions;

/** An id that sorts before the ids of all entries. */
export const FIRST_ID = '0-0';
const ID = /^\d{1,20}(-\d{1,20})?$/;

/** The options of all methods together. */
const OPTIONS = new KnownOptions<TakeOptions & RangeOptions & ScoreRange & StreamOptions>('a collection', {
  signal: true,
  token: true,
  waitMs: true,
  pageSize: true,
  reverse: true,
  limit: true,
  min: true,
  max: true,
  id: true,
  maxLength: true,
  minId: true,
  from: true,
  to: true,
  after: true,
  minIdleMs: true,
});

/** A held lock, `{ signal, token }`, may be passed to every call. */
const CALL_OPTIONS = ['signal', 'token'];
const POP_OPTIONS = [...CALL_OPTIONS, 'waitMs'];
const SCORE_OPTIONS = [...CALL_OPTIONS, 'min', 'max'];
const PAGE_OPTIONS = [...CALL_OPTIONS, 'pageSize'];

/** The valid options by kind of iterator, or by the command that a method runs. All other methods accept `CALL_OPTIONS`. */
const METHOD_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  'a loop over a hash, list or set': PAGE_OPTIONS,
  'a loop over a sorted set': [...PAGE_OPTIONS, 'min', 'max', 'reverse', 'limit'],
  'a loop over a stream': [...PAGE_OPTIONS, 'from', 'to', 'reverse', 'limit'],
  follow: [...PAGE_OPTIONS, 'after'],
  LPOP: POP_OPTIONS,
  RPOP: POP_OPTIONS,
  ZPOPMIN: POP_OPTIONS,
  ZPOPMAX: POP_OPTIONS,
  ZCOUNT: SCORE_OPTIONS,
  ZREMRANGEBYSCORE: SCORE_OPTIONS,
  ZRANK: [...CALL_OPTIONS, 'reverse'],
  ZREVRANK: [...CALL_OPTIONS, 'reverse'],
  ZRANGE: [...CALL_OPTIONS, 'reverse'],
  XADD: [...CALL_OPTIONS, 'id', 'maxLength'],
  XTRIM: [...CALL_OPTIONS, 'maxLength', 'minId'],
  XGROUP: [...CALL_OPTIONS, 'after'],
  XREADGROUP: [...POP_OPTIONS, 'limit'],
  XAUTOCLAIM: [...CALL_OPTIONS, 'minIdleMs', 'limit'],
};

/**
 * Reports options that the method ignores. Throws if an extra value is passed in place of the options, as in `list.push('a',
 * 'b')`, which would otherwise be dropped silently.
 */
export function checkCollectionOptions(method: string, options: unknown): void {
  if (options === undefined || options === null) return;
  if (typeof options !== 'object' || Symbol.iterator in options)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      'the last argument must be an object with options; methods whose name ends in Many take several elements',
    );
  OPTIONS.checkFor(method, METHOD_OPTIONS[method] ?? CALL_OPTIONS, options);
  checkSignal(options);
}

/**
 * Checks the argument of a multi-element method. A string is iterable too, but is rejected, since the caller hardly
 * means its characters.
 */
export function checkIterable<Item>(items: Iterable<Item>): Iterable<Item> {
  if (typeof items === 'object' && items !== null && Symbol.iterator in items && !ArrayBuffer.isView(items))
    return items;
  throw new QuoinError('WRONG_ARGUMENTS', 'several elements must be given as an array or another iterable');
}

export function toCheckedArray<Item>(items: Iterable<Item>): Item[] {
  return [...checkIterable(items)];
}

/** Like `toCheckedArray`, but also checks that each element is a pair. */
export function toCheckedPairs<Pair extends readonly [unknown, unknown]>(pairs: Iterable<Pair>): Pair[] {
  return toCheckedArray(pairs).map(checkPair);
}

export function checkPair<Pair extends readonly [unknown, unknown]>(pair: Pair): Pair {
  if (Array.isArray(pair) && pair.length === 2) return pair;
  throw new QuoinError('WRONG_ARGUMENTS', 'each element must be a pair: an array of two');
}

export function toIntegerArg(name: string, value: number): string {
  if (Number.isSafeInteger(value)) return String(value);
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a whole number`);
}

export function toFloatArg(name: string, value: number): string {
  if (typeof value === 'number' && !Number.isNaN(value)) return String(value).replace('Infinity', 'inf');
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a number`);
}

/** Converts the arguments of `Array.prototype.slice` to an inclusive first and last index. */
export function toSliceArgs(
  start = 0,
  end = Number.POSITIVE_INFINITY,
): readonly [first: string, last: string] {
  const first = toIntegerArg('start', start);
  if (end === Number.POSITIVE_INFINITY) return [first, '-1'];
  // An `end` of 0 would become -1, which means the last element, so return an empty range instead.
  return toIntegerArg('end', end) === '0' ? ['1', '0'] : [first, String(end - 1)];
}

/** Returns a stream entry id with both its numbers, because Redis's commands complete a missing sequence number in different ways. */
export function toStreamIdArg(name: string, id: string): string {
  if (typeof id === 'string' && ID.test(id)) return id.includes('-') ? id : `${id}-0`;
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a text such as '1798222800000-0'`);
}

export function parseWaitMs(options: TakeOptions | undefined): number {
  const waitMs = options?.waitMs ?? 0;
  if (typeof waitMs === 'number' && waitMs >= 0) return waitMs;
  throw new QuoinError('WRONG_ARGUMENTS', 'waitMs must be a number of milliseconds, or Infinity');
}
