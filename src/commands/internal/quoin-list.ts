/**
 * quoin.list cursor prefix limit -> [nextCursor, keys]; nextCursor 0: done
 *
 * Returns at most `limit` keys, or more if several have the same key hash. It returns fewer keys or none, with a cursor, after
 * many keys without a match or when the keys are large.
 */
import { LIMITS } from '../../base/limits.js';
import { NOT_AN_INTEGER, parseCount } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { formatCursor, parseCursor, scanFromCursor } from '../cursor.js';
import { defineCommand } from '../definition.js';
import { AT_CURSOR } from '../shapes.js';

const INVALID_CURSOR = ErrorReply.of('WRONG_ARGUMENTS', 'invalid cursor');

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (parseCursor(args[0]!) === undefined) return INVALID_CURSOR;
  const limit = parseCount(args[2]);
  return limit === undefined || limit === 0 ? NOT_AN_INTEGER : undefined;
}

export const quoinList = defineCommand({
  ...AT_CURSOR,
  name: 'quoin.list',
  id: 103,
  arity: 4,
  flags: ['readonly'],
  category: 'generic',
  summary: 'Iterates over the keys with a prefix.',
  inEventualBuckets: 'scan',
  validate: check,
  cursorKeyHash(args) {
    return parseCursor(args[0]!) ?? 0;
  },
  execute(context, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const prefix = args[1]!;
    const limit = parseCount(args[2])!;
    const keys: Buffer[] = [];
    let sizeBytes = 0;
    const next = scanFromCursor(context, parseCursor(args[0]!)!, LIMITS.maxScanKeys, (key) => {
      if (key.length >= prefix.length && key.compare(prefix, 0, prefix.length, 0, prefix.length) === 0) {
        keys.push(key);
        sizeBytes += key.length;
      }
      return keys.length < limit && sizeBytes < LIMITS.maxKeyPageBytes;
    });
    return [formatCursor(next), keys];
  },
});
