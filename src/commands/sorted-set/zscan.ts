/** ZSCAN key cursor [MATCH pattern] [COUNT count], and ZRANDMEMBER key [count [WITHSCORES]] */

import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import {
  checkCursor,
  EMPTY_SCAN_REPLY,
  parseMemberScan,
  scanMembers,
  scanWhole,
} from '../../types/members.js';
import { parsePickCount, pickMembers, SeededRandom } from '../../types/picks.js';
import { formatScore } from '../../types/scores.js';
import { SortedSet } from '../../types/sorted-set.js';
import { listCompactSortedSet } from '../compact-order.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { membersReply } from './zrange.js';

export const zscan = defineCommand({
  ...ONE_KEY,
  name: 'zscan',
  id: 344,
  arity: -3,
  flags: ['readonly'],
  category: 'sorted-set',
  since: '2.8.0',
  summary: 'Iterates over the members of a sorted set, with their scores.',
  syntax: 'key cursor [MATCH pattern] [COUNT count]',
  complexity: 'O(COUNT) for each call, O(N) for a whole iteration over N members',
  validate: (args) => checkCursor(args[1]!),
  execute(context, args) {
    const set = SortedSet.find(context.keyspace, args[0]!);
    if (set === undefined) return EMPTY_SCAN_REPLY;
    const options = parseMemberScan(args.slice(1));
    if (options instanceof ErrorReply) return options;
    const whole = options.from === 0 ? listCompactSortedSet(context, set) : undefined;
    const { next, members } =
      whole !== undefined ? scanWhole(whole, options) : scanMembers(set.scores, options);
    const found = members.flatMap((member) => [member, Buffer.from(formatScore(set.getScore(member)!))]);
    return [Buffer.from(String(next)), found];
  },
});

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length === 1) return undefined;
  const count = parsePickCount(args[1]!);
  if (count instanceof ErrorReply) return count;
  return args.length > 3 || (args.length === 3 && !isKeyword(args[2]!, 'WITHSCORES'))
    ? SYNTAX_ERROR
    : undefined;
}

export const zrandmember = defineCommand({
  ...ONE_KEY,
  name: 'zrandmember',
  id: 343,
  arity: -2,
  flags: ['readonly'],
  category: 'sorted-set',
  since: '6.2.0',
  summary: 'Returns members that are chosen at random.',
  syntax: 'key [count [WITHSCORES]]',
  complexity: 'O(N) for N members that are returned',
  validate: check,
  estimateElements: (sizes, args) => sizes.countPicks(args[0]!, args[1]),
  estimateBytes: (sizes, args, count) => sizes.measurePicks(args[0]!, count),
  execute({ keyspace, seed = 0 }, args) {
    const count = args[1] === undefined ? undefined : parsePickCount(args[1]);
    if (count instanceof ErrorReply) return count;
    const set = SortedSet.find(keyspace, args[0]!);
    const picked =
      set === undefined ? [] : pickMembers(set.scores, set.size, count ?? 1, new SeededRandom(seed));
    if (count === undefined) return picked[0] ?? null;
    const members = picked.map((member) => ({ member, score: set!.getScore(member)! }));
    return membersReply(members, args.length > 2);
  },
});
