/**
 * Validates the arguments of bucket methods before anything is sent, identically for an embedded node and over the network. Each
 * check throws WRONG_ARGUMENTS.
 */

import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { getTypeTag } from '../json/values.js';
import { KnownOptions } from '../known-options.js';
import type { TransactionSetOptions } from '../transactions/types.js';
import {
  type Bytes,
  type CallOptions,
  type ChangeOptions,
  type EntriesOptions,
  type ExpiryOptions,
  type ReadOptions,
  type ScanOptions,
  toBuffer,
  type WriteOptions,
} from './bucket.js';
import type { WatchOptions } from './changes.js';
import { quoteKeyText, toKeyText } from './key-errors.js';

/** The options of all methods together. */
const OPTION_NAMES: Record<
  | keyof (ReadOptions & WriteOptions & EntriesOptions & WatchOptions & TransactionSetOptions)
  | 'dryRun'
  | 'where'
  | 'filter'
  | 'offset',
  true
> = {
  r: true,
  w: true,
  ttlMs: true,
  keepTtl: true,
  maxStalenessMs: true,
  prefix: true,
  pageSize: true,
  signal: true,
  from: true,
  to: true,
  reverse: true,
  limit: true,
  keysOnly: true,
  after: true,
  token: true,
  dryRun: true,
  where: true,
  filter: true,
  offset: true,
};
const BUCKET_OPTIONS = new KnownOptions('a bucket', OPTION_NAMES);
const TABLE_OPTIONS = new KnownOptions('a table', OPTION_NAMES);

/** An application may pass a held lock, `{ signal, token }`, to every call, and one `{ r, w }` to every call on a key. */
const CALL_OPTIONS = ['signal', 'token'];
const KEY_OPTIONS = [...CALL_OPTIONS, 'r', 'w'];
const RANGE_OPTIONS = [...CALL_OPTIONS, 'prefix', 'pageSize', 'from', 'to', 'reverse', 'limit'];
const ROW_RANGE_OPTIONS = [...CALL_OPTIONS, 'where', 'prefix', 'from', 'to', 'reverse', 'limit', 'after'];
const ROW_WRITE_OPTIONS = [...CALL_OPTIONS, 'ttlMs', 'keepTtl'];
const METHOD_OPTIONS = {
  get: [...KEY_OPTIONS, 'maxStalenessMs'],
  has: KEY_OPTIONS,
  set: [...KEY_OPTIONS, 'ttlMs'],
  compareAndSet: [...KEY_OPTIONS, 'ttlMs', 'keepTtl'],
  delete: KEY_OPTIONS,
  increment: [...KEY_OPTIONS, 'ttlMs'],
  touch: KEY_OPTIONS,
  getAndDelete: KEY_OPTIONS,
  getOrSet: [...KEY_OPTIONS, 'ttlMs'],
  transaction: KEY_OPTIONS,
  'tx.set': ['ttlMs', 'keepTtl'],
  'a queue': CALL_OPTIONS,
  snapshot: CALL_OPTIONS,
  'table.import': CALL_OPTIONS,
  'table.get': CALL_OPTIONS,
  'table.getMany': CALL_OPTIONS,
  'table.delete': CALL_OPTIONS,
  'table.rewrite': CALL_OPTIONS,
  'table.check': CALL_OPTIONS,
  'table.drop': CALL_OPTIONS,
  'table.dropIndex': CALL_OPTIONS,
  'table.prepare': [...CALL_OPTIONS, 'dryRun'],
  'table.insert': ROW_WRITE_OPTIONS,
  'table.set': ROW_WRITE_OPTIONS,
  'table.setMany': ROW_WRITE_OPTIONS,
  'table.setIfAbsent': ROW_WRITE_OPTIONS,
  'table.update': ROW_WRITE_OPTIONS,
  'table.entries': [...ROW_RANGE_OPTIONS, 'filter'],
  'table.count': [...ROW_RANGE_OPTIONS, 'filter'],
  'table.clear': ROW_RANGE_OPTIONS,
  'table.watch': [...CALL_OPTIONS, 'prefix', 'after'],
  'table.page': [...ROW_RANGE_OPTIONS, 'filter', 'offset'],
  'tx.entries': ['prefix', 'pageSize', 'from', 'to', 'reverse', 'limit'],
  'tx.increment': ['ttlMs'],
  scan: [...CALL_OPTIONS, 'prefix', 'pageSize'],
  entries: [...RANGE_OPTIONS, 'keysOnly'],
  'json().entries': RANGE_OPTIONS,
  watch: [...CALL_OPTIONS, 'prefix', 'after'],
} satisfies Record<string, readonly string[]>;

/** Rejects options that the method would ignore, and a call such as `scan('user:')`, which would yield all keys. */
export function checkBucketOptions(method: keyof typeof METHOD_OPTIONS, options: object | undefined): void {
  if (options === undefined) return;
  const known = METHOD_OPTIONS[method];
  if (known.includes('prefix') && isKeyFilter(options))
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `${method} takes an object with options, such as { prefix: 'user:' }`,
    );
  (method.startsWith('table.') ? TABLE_OPTIONS : BUCKET_OPTIONS).checkFor(method, known, options);
  // A watch has a signal of its own for the transport, and takes null for none.
  if (!method.endsWith('watch') || (options as CallOptions | null)?.signal !== null) checkSignal(options);
}

/** A transport could otherwise send a write first, and fail on the signal afterwards. */
export function checkSignal(options: CallOptions | null): void {
  const signal = options?.signal;
  if (signal !== undefined && typeof signal?.addEventListener !== 'function')
    throw new QuoinError('WRONG_ARGUMENTS', 'signal must be an AbortSignal, such as controller.signal');
}

/** Returns whether a prefix, a list or a pattern stands in the place of options. */
function isKeyFilter(options: unknown): boolean {
  return Boolean(options) && options !== '*' && getTypeTag(options) !== 'Object';
}

const BUCKET_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;
export const DEFAULT_PAGE_SIZE = 1000;
/** The longest TTL that every transport can carry: 15 digits of milliseconds, about 31 thousand years. */
const MAX_TTL_MS = 1e15 - 1;

export function checkBucketName(name: string): string {
  if (typeof name === 'string' && BUCKET_NAME.test(name) && name.length <= LIMITS.maxBucketNameBytes)
    return name;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `a bucket name has letters, digits, '.', '_' and '-', at most ${LIMITS.maxBucketNameBytes} of them, and starts with a letter or digit`,
  );
}

const POSITION = /^[\w-]+$/;

export function parseWatchOptions(options: WatchOptions): {
  readonly prefix: Buffer;
  readonly after: string | undefined;
} {
  checkBucketOptions('watch', options);
  const { prefix = '', after } = options;
  if (after === undefined || (typeof after === 'string' && POSITION.test(after)))
    return { prefix: toBuffer(prefix), after };
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    "after must be the position of a change, or '0' for the present state",
  );
}

/** Returns the TTL as `checkTtl` does, or undefined for the bucket's default. */
export function parseTtl(options: ExpiryOptions | undefined): number | undefined {
  const ttlMs = options?.ttlMs;
  return ttlMs === undefined ? undefined : checkTtl(ttlMs);
}

/** Like `parseTtl`, for the writes that can keep an expiry. */
export function parseKeptTtl(options: TransactionSetOptions | undefined): number | 'keep' | undefined {
  const keepTtl = options?.keepTtl ?? false;
  if (keepTtl === false) return parseTtl(options);
  if (keepTtl === true && options?.ttlMs === undefined) return 'keep';
  throw new QuoinError('WRONG_ARGUMENTS', 'keepTtl must be true or false, and excludes ttlMs');
}

/** Returns the TTL as the transports carry it, with 0 for none. A caller's 0 is rejected: it may mean "never" or "no time left". */
export function checkTtl(ttlMs: number): number {
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= MAX_TTL_MS) return ttlMs;
  if (ttlMs === Number.POSITIVE_INFINITY) return 0;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    'ttlMs must be a whole number of milliseconds from 1 on, or Infinity for no expiry',
    { remedy: 'Pass Infinity for a value that never expires. Delete a value that has no time left.' },
  );
}

/** Returns the fencing token of a lock, or undefined if the call has none. */
export function parseFencingToken(options: ChangeOptions | undefined): number | undefined {
  const fencingToken = options?.token;
  if (fencingToken === undefined || (Number.isSafeInteger(fencingToken) && fencingToken > 0))
    return fencingToken;
  throw new QuoinError('WRONG_ARGUMENTS', 'token must be a fencing token issued by a lock');
}

/** Validates the amount that `increment` adds. */
export function checkIncrement(by: number): number {
  if (Number.isSafeInteger(by)) return by;
  throw new QuoinError('WRONG_ARGUMENTS', 'an increment must be a whole number, below 2^53');
}

/** Rejects a sum that a number may have rounded: two increments could return the same one. */
export function checkSum(sum: number, key: Bytes, state: 'written' | 'not written'): number {
  if (Number.isSafeInteger(sum)) return sum;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `the sum is outside ±(2^53 - 1), where a number is not exact; it was ${state} (key ${quoteKeyText(key)})`,
    {
      key: toKeyText(key),
      remedy: 'Read the counter as text, and change it with BigInt in a transaction or with a Redis client.',
      hasTakenEffect: state === 'written',
    },
  );
}

const TRUE_VALUES: readonly unknown[] = [true, 1, 'true', '1'];
const FALSE_VALUES: readonly unknown[] = [undefined, false, null, 0, 'false', '0', ''];

/** Also accepts the forms that a boolean has in a query or an environment variable. */
export function parseFlag(name: string, value: boolean | undefined): boolean {
  if (FALSE_VALUES.includes(value)) return false;
  if (TRUE_VALUES.includes(value)) return true;
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be true or false`);
}

export function checkCallback(name: string, callback: unknown): void {
  if (typeof callback !== 'function') throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a function`);
}

/** Returns the quorum size for one call, or undefined for the bucket's default. The node checks it against the bucket's n. */
export function parseQuorumSize(
  name: 'r' | 'w',
  options: (ReadOptions & WriteOptions) | undefined,
): number | undefined {
  const replicas = options?.[name];
  if (replicas === undefined || (Number.isSafeInteger(replicas) && replicas >= 1)) return replicas;
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a whole number from 1 to the bucket's n`);
}

/** Returns the maximum staleness of a read, in milliseconds. */
export function parseMaxStaleness(options: ReadOptions | undefined): number | undefined {
  const maxStalenessMs = options?.maxStalenessMs;
  if (maxStalenessMs === undefined || (Number.isSafeInteger(maxStalenessMs) && maxStalenessMs >= 0))
    return maxStalenessMs;
  throw new QuoinError('WRONG_ARGUMENTS', 'maxStalenessMs must be a whole number of milliseconds');
}

/** The version that a compare-and-set expects. */
export function checkExpectedVersion(expected: number | 'absent'): number | 'absent' {
  if (expected === 'absent' || (Number.isSafeInteger(expected) && expected > 0)) return expected;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    "expected must be a version that an earlier call returned, or 'absent'",
  );
}

export function parsePageSize(options: ScanOptions): number {
  checkBucketOptions('scan', options);
  return checkPageSize(options.pageSize);
}

export function checkPageSize(pageSize = DEFAULT_PAGE_SIZE): number {
  if (Number.isInteger(pageSize) && pageSize >= 1 && pageSize <= LIMITS.maxListedKeys) return pageSize;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `pageSize must be a whole number from 1 to ${LIMITS.maxListedKeys}`,
  );
}

/** Returns the maximum number of results; infinity if there is no limit. */
export function checkLimit(limit: number | undefined): number {
  if (limit === undefined) return Number.POSITIVE_INFINITY;
  if (Number.isSafeInteger(limit) && limit >= 1) return limit;
  throw new QuoinError('WRONG_ARGUMENTS', 'limit must be a whole number from 1 on');
}

/**
 * `EntriesOptions` with defaults applied. The bytes are copies, because the caller may modify its buffers before the last page is
 * read.
 */
export interface EntriesRequest {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly prefix: Buffer;
  readonly isReverse: boolean;
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly pageSize: number;
}

export function toEntriesRequest(options: EntriesOptions = {}): EntriesRequest {
  checkBucketOptions('entries', options);
  const pageSize = checkPageSize(options.pageSize);
  const { from = '', to = '', prefix = '', reverse, limit, keysOnly } = options;
  const copyBytes = (bytes: Bytes): Buffer => Buffer.from(toBuffer(bytes));
  return {
    from: copyBytes(from),
    to: copyBytes(to),
    prefix: copyBytes(prefix),
    isReverse: parseFlag('reverse', reverse),
    limit: checkLimit(limit),
    keysOnly: parseFlag('keysOnly', keysOnly),
    pageSize,
  };
}
