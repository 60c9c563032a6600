/**
 * SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA] [STORE destination], and SORT_RO, which has no
 * STORE.
 *
 * Patterns name other keys, so they need a bucket whose keys live together, and a user who may read all keys.
 *
 * Differences from Redis: ALPHA compares bytes, as Redis does in the C locale. Elements with equal weights under ALPHA keep their
 * order.
 */

import { LIMITS } from '../../base/limits.js';
import {
  clampToSafe,
  EMPTY,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { CommandRejection, WRONG_TYPE } from '../../types/collections/command-rejection.js';
import { decodeMetadata, getStoredType, type ValueType } from '../../types/collections/stored-value.js';
import type { ValueSizes } from '../../types/collections/value-sizes.js';
import { Hash } from '../../types/hash.js';
import { List } from '../../types/list.js';
import { MemberSet } from '../../types/member-set.js';
import { parseScore } from '../../types/scores.js';
import { SortedSet } from '../../types/sorted-set.js';
import type { KeyShape } from '../command-keys.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const NO_SCORE = new CommandRejection(
  ErrorReply.of('WRONG_ARGUMENTS', "One or more scores can't be converted into double"),
);
const TOO_LARGE = new CommandRejection(
  ErrorReply.of(
    'VALUE_TOO_LARGE',
    `the patterns of a SORT read up to ${LIMITS.maxCombinedBytes} bytes; use LIMIT or fewer patterns`,
  ),
);
/** The bytes that each lookup counts against `maxCombinedBytes`, in addition to its pattern and value. */
const BYTES_OF_LOOK_UP = 128;
const ITSELF = Buffer.from('#');

interface SortOptions {
  /** The BY pattern. If it is undefined, the elements are their own weights. */
  by?: Buffer;
  /** False after a BY pattern without `*`. */
  isSorted: boolean;
  offset: number;
  /** The count of LIMIT. A negative count means all. */
  count: number;
  readonly gets: Buffer[];
  isDescending: boolean;
  isAlpha: boolean;
  /** The index of the destination key among the arguments. */
  storeAt?: number;
}

/** Parses the option at index `at`, which takes a value, into `sorting`. Returns the number of arguments consumed. */
function readOption(
  sorting: SortOptions,
  args: readonly Buffer[],
  at: number,
  mayStore: boolean,
): number | ErrorReply {
  const [arg, value, second] = [args[at]!, args[at + 1], args[at + 2]];
  if (value === undefined) return SYNTAX_ERROR;
  if (second !== undefined && isKeyword(arg, 'LIMIT')) {
    const [offset, count] = [parseInteger(value), parseInteger(second)];
    if (offset === undefined || count === undefined) return NOT_AN_INTEGER;
    sorting.offset = Math.max(0, clampToSafe(offset));
    sorting.count = clampToSafe(count);
    return 3;
  }
  if (mayStore && isKeyword(arg, 'STORE')) sorting.storeAt = at + 1;
  else if (isKeyword(arg, 'GET')) sorting.gets.push(value);
  else if (!isKeyword(arg, 'BY')) return SYNTAX_ERROR;
  else if (value.includes('*')) sorting.by = value;
  else sorting.isSorted = false;
  return 2;
}

function parse(args: readonly Buffer[], mayStore: boolean): SortOptions | ErrorReply {
  const sorting: SortOptions = {
    isSorted: true,
    offset: 0,
    count: -1,
    gets: [],
    isDescending: false,
    isAlpha: false,
  };
  for (let at = 1; at < args.length; at++) {
    const arg = args[at]!;
    if (isKeyword(arg, 'ASC') || isKeyword(arg, 'DESC')) sorting.isDescending = isKeyword(arg, 'DESC');
    else if (isKeyword(arg, 'ALPHA')) sorting.isAlpha = true;
    else {
      const consumed = readOption(sorting, args, at, mayStore);
      if (consumed instanceof ErrorReply) return consumed;
      at += consumed - 1;
    }
  }
  return sorting;
}

function typeOfKey(keyspace: KeySpace, key: Buffer): ValueType | undefined {
  const record = keyspace.find(key);
  return record && getStoredType(record.value);
}

/** Resolves patterns: `weight_*` names a string, `user_*->age` a field of a hash, and `#` the element itself. */
class Patterns {
  readonly #keyspace: KeySpace;
  readonly #sizes: ValueSizes | undefined;
  readonly #maxBytes: number;
  readBytes = 0;

  /** With `sizes` the command is only being measured, and stops before it reads more than would fit. */
  constructor(keyspace: KeySpace, sizes?: ValueSizes) {
    this.#keyspace = keyspace;
    this.#sizes = sizes;
    this.#maxBytes = Math.min(LIMITS.maxCombinedBytes, sizes?.maxBytes ?? LIMITS.maxCombinedBytes);
  }

  /** Returns null if there is no such value. */
  resolve(pattern: Buffer, element: Buffer): Buffer | null {
    const value = pattern.equals(ITSELF) ? element : this.#lookUp(pattern, element);
    this.#addBytes(BYTES_OF_LOOK_UP + pattern.length + (value?.length ?? 0));
    return value ?? null;
  }

  #addBytes(sizeBytes: number): void {
    this.readBytes += sizeBytes;
    if (this.readBytes > this.#maxBytes) throw TOO_LARGE;
  }

  #lookUp(pattern: Buffer, element: Buffer): Buffer | undefined {
    const star = pattern.indexOf('*');
    if (star < 0 || element.length > LIMITS.maxKeyBytes) return undefined;
    const arrow = pattern.indexOf('->', star);
    const hasField = arrow >= 0 && arrow + 2 < pattern.length;
    const key = Buffer.concat([
      pattern.subarray(0, star),
      element,
      pattern.subarray(star + 1, hasField ? arrow : undefined),
    ]);
    const type = key.length > LIMITS.maxKeyBytes ? undefined : typeOfKey(this.#keyspace, key);
    if (type !== (hasField ? 'hash' : 'string')) return undefined;
    const stringBytes = hasField ? 0 : (this.#sizes?.measure(key) ?? 0);
    if (this.readBytes + stringBytes > this.#maxBytes) this.#addBytes(stringBytes);
    return (
      hasField ? Hash.find(this.#keyspace, key)?.get(pattern.subarray(arrow + 2)) : this.#keyspace.get(key)
    )?.value;
  }
}

/** A missing or empty weight is 0, and spaces before a number do not matter. */
function parseWeight(weight: Buffer | null): number {
  if (weight === null) return 0;
  const integer = parseInteger(weight);
  if (typeof integer === 'number') return integer;
  const zero = weight.indexOf(0);
  const text = weight.toString('latin1', 0, zero < 0 ? undefined : zero);
  const score = text === '' ? 0 : parseScore(Buffer.from(text.replace(/^[\t-\r ]*/, ''), 'latin1'));
  if (score === undefined) throw NO_SCORE;
  return score;
}

function sorted(
  elements: readonly Buffer[],
  { by, isAlpha, isDescending }: SortOptions,
  patterns: Patterns,
): Buffer[] {
  const weighted = elements.map((element) => {
    const weight = by === undefined ? element : patterns.resolve(by, element);
    return { element, weight, score: isAlpha ? 0 : parseWeight(weight) };
  });
  const direction = isDescending ? -1 : 1;
  weighted.sort((one, other) => {
    if (!isAlpha)
      return (
        direction * (one.score === other.score ? one.element.compare(other.element) : one.score - other.score)
      );
    if (one.weight !== null && other.weight !== null) return direction * one.weight.compare(other.weight);
    return direction * (Number(one.weight !== null) - Number(other.weight !== null));
  });
  return weighted.map(({ element }) => element);
}

/** The elements of a list or sorted set within LIMIT, in its own order. No others are read. */
function inOwnOrder(source: List | SortedSet, { offset, count, isDescending }: SortOptions): Buffer[] {
  const size = source instanceof List ? source.length : source.size;
  const taken = Math.min(size - offset, count < 0 ? size : count);
  if (taken <= 0) return [];
  const first = isDescending ? size - offset - taken : offset;
  const elements =
    source instanceof List
      ? source.range(first, taken)
      : source.members({ first, end: first + taken }).map(({ member }) => member);
  return isDescending ? elements.reverse() : elements;
}

function chosenElements(keyspace: KeySpace, key: Buffer, sorting: SortOptions, patterns: Patterns): Buffer[] {
  const { isSorted, offset, count } = sorting;
  const type = typeOfKey(keyspace, key);
  if (type === undefined) return [];
  let elements: Buffer[];
  if (type === 'set') {
    elements = MemberSet.find(keyspace, key)!.all();
    // A set has no order of its own, so it is sorted by bytes, as Redis does for STORE and in scripts.
    if (!isSorted)
      elements.sort((one, other) => (sorting.isDescending ? other.compare(one) : one.compare(other)));
  } else if (type === 'list' || type === 'zset') {
    const source = type === 'list' ? List.find(keyspace, key)! : SortedSet.find(keyspace, key)!;
    if (!isSorted) return inOwnOrder(source, sorting);
    elements = source instanceof List ? source.all() : source.all().map(({ member }) => member);
  } else throw WRONG_TYPE;
  return (isSorted ? sorted(elements, sorting, patterns) : elements).slice(
    offset,
    count < 0 ? undefined : offset + count,
  );
}

function selectValues(
  keyspace: KeySpace,
  key: Buffer,
  sorting: SortOptions,
  patterns: Patterns,
): (Buffer | null)[] {
  const { gets } = sorting;
  const elements = chosenElements(keyspace, key, sorting, patterns);
  return gets.length === 0
    ? elements
    : elements.flatMap((element) => gets.map((pattern) => patterns.resolve(pattern, element)));
}

function run(keyspace: KeySpace, args: readonly Buffer[], sorting: SortOptions): Reply {
  const { by, gets, storeAt } = sorting;
  if (keyspace.keyMapping?.areTogether !== true) {
    if (by !== undefined) return ErrorReply.of('NOT_SUPPORTED', 'BY option of SORT denied in Cluster mode.');
    if (gets.some((pattern) => !pattern.equals(ITSELF)))
      return ErrorReply.of('NOT_SUPPORTED', 'GET option of SORT denied in Cluster mode.');
  }
  const values = selectValues(keyspace, args[0]!, sorting, new Patterns(keyspace));
  if (storeAt === undefined) return values;
  keyspace.remove(args[storeAt]!);
  const list = List.open(keyspace, args[storeAt]!);
  list.append(values.map((value) => value ?? EMPTY));
  list.save();
  return values.length;
}

function estimateSort(sizes: CollectionSizes, args: readonly Buffer[], sorting: SortOptions): number {
  const { isSorted, offset, count, gets, storeAt } = sorting;
  const size = sizes.count(args[0]!);
  const chosen = Math.max(0, Math.min(size - offset, count < 0 ? size : count));
  const results = sizes.store(
    storeAt === undefined ? undefined : args[storeAt],
    chosen * Math.max(1, gets.length),
  );
  const readsAll = isSorted || typeOfKey(sizes.keyspace, args[0]!) === 'set';
  return Math.max(readsAll ? size : 0, results);
}

function measureElements(
  sizes: ValueSizes,
  key: Buffer,
  { isSorted, offset, count, isDescending }: SortOptions,
): number {
  const stored = sizes.keyspace.find(sizes.locate(key))?.value;
  const metadata = stored && decodeMetadata(stored);
  if (isSorted || metadata === undefined || metadata.type === 'set') return sizes.measure(key);
  const taken = Math.min(metadata.count - offset, count < 0 ? metadata.count : count);
  const first = isDescending ? metadata.count - offset - taken : offset;
  return sizes.measure(key, [{ first, end: first + taken }]);
}

/** Only a run shows which values the patterns read. It is not needed where their own limit fits. */
function measureSort(sizes: ValueSizes, key: Buffer, sorting: SortOptions): number {
  const { keyspace, maxBytes } = sizes;
  const elementBytes = measureElements(sizes, key, sorting);
  const hasPatterns = sorting.by !== undefined || sorting.gets.length > 0;
  if (!hasPatterns || elementBytes > maxBytes || elementBytes + LIMITS.maxCombinedBytes <= maxBytes)
    return elementBytes;
  const patterns = new Patterns(keyspace, sizes);
  try {
    selectValues(keyspace, sizes.locate(key), sorting, patterns);
  } catch (error) {
    // The command also holds what it has read before it fails.
    if (!(error instanceof CommandRejection)) throw error;
  }
  return elementBytes + patterns.readBytes;
}

function getKeyShape(args: readonly Buffer[]): KeyShape {
  const sorting = parse(args, true);
  const storeAt = sorting instanceof ErrorReply ? undefined : sorting.storeAt;
  return storeAt === undefined ? ONE_KEY : { firstKey: 1, lastKey: storeAt + 1, keyStep: storeAt };
}

function sortingCommand(mayStore: boolean) {
  return {
    ...ONE_KEY,
    arity: -2,
    category: 'generic',
    inEventualBuckets: 'collection',
    rightsCategories: ['set', 'sortedset', 'list', 'dangerous'],
    syntax: `key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC|DESC] [ALPHA]${mayStore ? ' [STORE destination]' : ''}`,
    complexity: 'O(N log N) for N elements',
    validate(args) {
      const sorting = parse(args, mayStore);
      return sorting instanceof ErrorReply ? sorting : undefined;
    },
    readsAnyKey(args) {
      const sorting = parse(args, mayStore);
      if (sorting instanceof ErrorReply || (sorting.by === undefined && sorting.gets.length === 0))
        return undefined;
      return `${sorting.by === undefined ? 'GET' : 'BY'} option of SORT denied due to insufficient ACL permissions.`;
    },
    estimateElements(sizes, args) {
      const sorting = parse(args, mayStore);
      return sorting instanceof ErrorReply ? 0 : estimateSort(sizes, args, sorting);
    },
    estimateBytes(sizes, args) {
      const sorting = parse(args, mayStore);
      if (sorting instanceof ErrorReply) return 0;
      const destination = sorting.storeAt === undefined ? undefined : args[sorting.storeAt];
      return sizes.store(destination, measureSort(sizes, args[0]!, sorting));
    },
    execute({ keyspace }, args) {
      const sorting = parse(args, mayStore);
      return sorting instanceof ErrorReply ? sorting : run(keyspace, args, sorting);
    },
  } satisfies Partial<CommandDefinition>;
}

export const sort = defineCommand({
  ...sortingCommand(true),
  getKeyShape,
  name: 'sort',
  id: 420,
  flags: ['write', 'denyoom'],
  since: '1.0.0',
  summary: 'Sorts the elements of a list, set or sorted set, and returns or stores them.',
  keyAccess: ['read', 'write'],
});

export const sortRo = defineCommand({
  ...sortingCommand(false),
  name: 'sort_ro',
  id: 421,
  // Redis reports `movablekeys` because BY and GET read further keys, though the arguments name only one.
  flags: ['readonly', 'movablekeys'],
  since: '7.0.0',
  summary: 'Returns the elements of a list, set or sorted set, sorted.',
});
