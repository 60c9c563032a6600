/** LREM key count element */

import { clampToSafe, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import type { ErrorReply } from '../../keyspace/reply.js';
import { List } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { estimateSearch } from './search-size.js';

function check(args: readonly Buffer[]): ErrorReply | undefined {
  return parseInteger(args[1]!) === undefined ? NOT_AN_INTEGER : undefined;
}

export const lrem = defineCommand({
  ...ONE_KEY,
  name: 'lrem',
  id: 291,
  arity: 4,
  flags: ['write'],
  category: 'list',
  since: '1.0.0',
  summary: 'Removes elements that are equal to a value, and returns how many there were.',
  syntax: 'key count element',
  complexity: 'O(N) for N elements',
  validate: check,
  estimateElements(sizes, args) {
    const count = clampToSafe(parseInteger(args[1]!) ?? 1);
    const matchCount = count === 0 ? Number.POSITIVE_INFINITY : Math.abs(count);
    return estimateSearch(sizes, args[0]!, { value: args[2]!, matchCount, isReverse: count < 0 });
  },
  execute({ keyspace }, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const list = List.find(keyspace, args[0]!);
    if (list === undefined) return 0;
    const count = clampToSafe(parseInteger(args[1]!)!);
    const limit = count === 0 ? Number.POSITIVE_INFINITY : Math.abs(count);
    const removedCount = list.removeEqual(args[2]!, limit, count < 0);
    if (removedCount > 0) list.save();
    return removedCount;
  },
});
