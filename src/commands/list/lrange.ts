/** LRANGE key start stop, LTRIM key start stop */

import { FIRST_LEVEL } from '../../base/levels.js';
import { clampToSafe, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { type ErrorReply, OK } from '../../keyspace/reply.js';
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { isRebuildCheaper } from '../../types/collections/collection.js';
import { List } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

function check(args: readonly Buffer[]): ErrorReply | undefined {
  return args.slice(1).some((index) => parseInteger(index) === undefined) ? NOT_AN_INTEGER : undefined;
}

/** Returns the ranks of the range, with `end` exclusive. They are equal if the range is empty. */
function resolveRanks(list: List, args: readonly Buffer[]): { readonly first: number; readonly end: number } {
  const [start, stop] = args.slice(1).map((index) => list.toRank(clampToSafe(parseInteger(index)!)));
  const first = Math.max(0, start!);
  const end = Math.min(list.length, stop! + 1);
  return first < end ? { first, end } : { first: 0, end: 0 };
}

export const lrange = defineCommand({
  ...ONE_KEY,
  name: 'lrange',
  id: 289,
  arity: 4,
  flags: ['readonly'],
  category: 'list',
  since: '1.0.0',
  summary: 'Returns the elements from one index to another.',
  syntax: 'key start stop',
  complexity: 'O(log N+M) for N elements, M of which are returned',
  validate: check,
  estimateElements: (sizes, args) => sizes.countRanks(args[0]!, args[1]!, args[2]!),
  execute(context, args) {
    const { keyspace } = context;
    const error = check(args);
    if (error !== undefined) return error;
    const list = List.find(keyspace, args[0]!);
    if (list === undefined) return [];
    const { first, end } = resolveRanks(list, args);
    const reply = new ReplyBuilder(context);
    list.forEachInRange(first, end - first, (value) => reply.add(value));
    return reply.finish();
  },
});

export const ltrim = defineCommand({
  ...ONE_KEY,
  name: 'ltrim',
  id: 290,
  arity: 4,
  flags: ['write'],
  category: 'list',
  since: '1.0.0',
  summary: 'Removes all elements but those from one index to another.',
  syntax: 'key start stop',
  complexity: 'O(N) for N elements that are removed or that stay, whichever are fewer',
  validate: check,
  estimateElements: (sizes, args) =>
    sizes.countTrim(args[0]!, sizes.countRanks(args[0]!, args[1]!, args[2]!)),
  estimateBytes(sizes, args) {
    const key = sizes.locate(args[0]!);
    const list = check(args) === undefined ? List.find(sizes.keyspace, key) : undefined;
    if (list === undefined) return 0;
    const kept = resolveRanks(list, args);
    const keptCount = kept.end - kept.first;
    // Only a trim that rebuilds the list reads the elements that stay. A single one was admitted when it was written.
    return keptCount > 1 && isRebuildCheaper(list.length - keptCount, list.length)
      ? sizes.measure(args[0]!, [kept])
      : 0;
  },
  execute({ keyspace, level = FIRST_LEVEL }, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const list = List.find(keyspace, args[0]!);
    if (list === undefined) return OK;
    const { first, end } = resolveRanks(list, args);
    list.trim(first, end, level);
    list.save();
    return OK;
  },
});
