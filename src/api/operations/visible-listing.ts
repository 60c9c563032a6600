/**
 * The listings of `listing.ts` for a user. The store knows no users, so the client's node leaves out what the user may not read.
 *
 * Invariant: no entry, cursor or error names a hidden key, and no outcome depends on how a hidden name compares with a text that
 * the user has chosen. Otherwise it could find the name letter by letter.
 */
import type { VisibleKeys } from '../../access/rights.js';
import { QuoinError } from '../../base/errors.js';
import { getKeyMapping } from '../../base/key-mapping.js';
import {
  findRangePrefix,
  isEmptyRange,
  type KeyRange,
  restOfRange,
  startsWithBytes,
  toKeyRange,
} from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { formatCursor } from '../../commands/cursor.js';
import type { RangeEntry, RangeQuery, RangeResponse } from '../../commands/internal/range-query.js';
import { EMPTY } from '../../keyspace/arguments.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ReadConsistency } from '../../replication/request.js';
import { type AccessControl, type Caller, checkRights } from '../auth/access-control.js';
import type { Gateway, PreparedCommand, SubmitOptions } from './gateway.js';
import { type KeyPage, type ListQuery, readKeyPage, readRangePage } from './listing.js';

/** The least number of keys that one read asks for where hidden keys may fill its page. */
const MIN_FILTERED_KEYS = 1000;
/** Each further read of a range asks for this many times the keys, so that few reads pass many hidden keys. */
const LIMIT_GROWTH = 8;
/** Both bounds of an empty range. An empty upper bound would mean none. */
const EMPTY_RANGE_BOUND = Buffer.alloc(1);

/** The user for whom keys are listed. */
export interface Viewer {
  readonly access: AccessControl;
  readonly caller: Caller;
}

interface RangeOptions {
  readonly consistency: ReadConsistency;
  /** Ends a long search among hidden keys. */
  readonly hasLeft: () => boolean;
}

/** Throws unless the user may list keys now. Returns undefined if it sees all. */
function checkViewer({ access, caller }: Viewer, bucket: string): VisibleKeys | undefined {
  checkRights(access, caller, { right: 'scan', bucket });
  return caller.account.rights.findVisibleKeys(bucket);
}

function throwRedacted(error: unknown, visible: VisibleKeys | undefined): never {
  if (visible === undefined || !(error instanceof QuoinError) || error.code !== 'VALUE_DAMAGED') throw error;
  throw new QuoinError(error.code, visible.redactDamageError(error.message));
}

/** Ends a page after `limit` keys. A cursor cannot separate keys that have the same key hash. */
function shortenPage(bucket: BucketDescription, page: KeyPage, limit: number): KeyPage {
  const { keys } = page;
  const mapping = getKeyMapping(bucket);
  for (let end = limit; end < keys.length; end++) {
    const keyHash = mapping.computeKeyHash(keys[end]!);
    if (keyHash !== mapping.computeKeyHash(keys[end - 1]!))
      return { keys: keys.slice(0, end), cursor: formatCursor(keyHash).toString() };
  }
  return page;
}

export async function readVisibleKeys(
  gateway: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  query: ListQuery,
  viewer: Viewer,
  options?: SubmitOptions,
): Promise<KeyPage> {
  const before = checkViewer(viewer, bucket.name);
  const prefix = before === undefined ? query.prefix : before.findSearchPrefix(query.prefix);
  if (prefix === undefined) return { keys: [], cursor: undefined };
  const limit = before?.hasAllWith(prefix) === false ? Math.max(query.limit, MIN_FILTERED_KEYS) : query.limit;
  const page = await readKeyPage(gateway, bucket, { ...query, prefix, limit }, options).catch(
    (error: unknown) => throwRedacted(error, before),
  );
  // The rights may have changed during the read.
  const visible = checkViewer(viewer, bucket.name);
  if (before === undefined && visible === undefined) return page;
  const keys = page.keys.filter((key) => startsWithBytes(key, query.prefix) && visible?.has(key) !== false);
  return shortenPage(bucket, { keys, cursor: page.cursor }, query.limit);
}

/** Throws NOT_PERMITTED if the user may read no key with the range's prefix. A table without the right must not look empty. */
function checkForeignRange(
  { access, caller }: Viewer,
  bucket: string,
  visible: VisibleKeys,
  range: KeyRange,
): void {
  const prefix = findRangePrefix(range);
  if (!isEmptyRange(range) && visible.findSearchPrefix(prefix) === undefined)
    checkRights(access, caller, { right: 'scan', bucket, prefix });
}

/**
 * The cursor of a range is the name of its next key, so the read goes on until that is a visible one. A page with values needs the
 * right `get` for each of its keys.
 */
export async function readVisibleRange(
  gateway: Pick<Gateway, 'node'>,
  bucket: BucketDescription,
  query: Omit<RangeQuery, 'keyHash'>,
  viewer: Viewer,
  { consistency, hasLeft }: RangeOptions,
): Promise<Omit<RangeResponse, 'keyHash'>> {
  const { isReverse, withValues } = query;
  let visible = checkViewer(viewer, bucket.name);
  const parts = visible?.splitRange(query.range) ?? [query.range];
  if (visible !== undefined && parts.length === 0)
    checkForeignRange(viewer, bucket.name, visible, query.range);
  if (isReverse) parts.reverse();
  const entries: RangeEntry[] = [];
  let sizeBytes = 0;
  let { limit } = query;
  let hasMetHiddenKey = false;
  for (let range = parts.shift(); range !== undefined;) {
    const page = await readRangePage(gateway, bucket, { ...query, range, limit }, consistency).catch(
      (error: unknown) => throwRedacted(error, visible),
    );
    visible = checkViewer(viewer, bucket.name);
    for (const entry of page.entries) {
      const { key } = entry;
      if (visible?.has(key) === false) {
        hasMetHiddenKey = true;
        continue;
      }
      sizeBytes += entry.sizeBytes;
      if (entries.length === query.limit || (entries.length > 0 && sizeBytes > LIMITS.maxKeyPageBytes))
        return { entries, next: key };
      if (withValues) checkRights(viewer.access, viewer.caller, { right: 'get', bucket: bucket.name, key });
      entries.push(entry);
    }
    const { next } = page;
    if (next === undefined) {
      range = parts.shift();
      continue;
    }
    hasMetHiddenKey ||= visible?.has(next) === false;
    // A page that hidden keys have shortened would show where they lie.
    if (!hasMetHiddenKey) return { entries, next };
    if (hasLeft()) throw new QuoinError('CLOSED', 'the client has disconnected');
    range = restOfRange(range, next, isReverse);
    limit = Math.min(limit * LIMIT_GROWTH, LIMITS.maxListedKeys);
  }
  return { entries, next: undefined };
}

/**
 * Checks the rights to `quoin.check-range`, and returns the command that counts the keys which the user's listing of the range
 * has. The store cannot skip hidden keys, so this throws NOT_PERMITTED if some may lie between the visible ones.
 */
export function authorizeRangeCheck(
  viewer: Viewer,
  bucket: string,
  command: PreparedCommand,
): PreparedCommand {
  const visible = checkViewer(viewer, bucket);
  if (visible === undefined) return command;
  const [from, to, count = EMPTY] = command.args;
  const parts = visible.splitRange(toKeyRange({ from, to }));
  const [first] = parts;
  if (first === undefined) return { ...command, args: [EMPTY_RANGE_BOUND, EMPTY_RANGE_BOUND, count] };
  const range = { from: first.from, to: parts.at(-1)?.to };
  const prefix = findRangePrefix(range);
  if (!visible.hasAllWith(prefix))
    checkRights(viewer.access, viewer.caller, { right: 'scan', bucket, prefix });
  return { ...command, args: [range.from, range.to ?? EMPTY, count] };
}
