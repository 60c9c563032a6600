/** HRANDFIELD key [count [WITHVALUES]]; a negative count may return a field several times */
import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, PairsReply } from '../../keyspace/reply.js';
import { Hash } from '../../types/hash.js';
import { parsePickCount, pickMembers, SeededRandom } from '../../types/picks.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length === 1) return undefined;
  const count = parsePickCount(args[1]!);
  if (count instanceof ErrorReply) return count;
  return args.length > 3 || (args.length === 3 && !isKeyword(args[2]!, 'WITHVALUES'))
    ? SYNTAX_ERROR
    : undefined;
}

export const hrandfield = defineCommand({
  ...ONE_KEY,
  name: 'hrandfield',
  id: 214,
  arity: -2,
  flags: ['readonly'],
  category: 'hash',
  since: '6.2.0',
  summary: 'Returns fields that are chosen at random.',
  syntax: 'key [count [WITHVALUES]]',
  complexity: 'O(N) for N fields that are returned',
  validate: check,
  estimateElements: (sizes, args) => sizes.countPicks(args[0]!, args[1]),
  estimateBytes: (sizes, args, count) => sizes.measurePicks(args[0]!, count),
  execute({ keyspace, seed = 0 }, args) {
    const count = args[1] === undefined ? undefined : parsePickCount(args[1]);
    if (count instanceof ErrorReply) return count;
    const hash = Hash.find(keyspace, args[0]!);
    if (hash === undefined) return count === undefined ? null : [];
    const pairs: [Buffer, Buffer][] = [];
    for (const field of pickMembers(hash.fields, hash.size, count ?? 1, new SeededRandom(seed))) {
      // The field may have expired.
      const record = hash.get(field);
      if (record !== undefined) pairs.push([field, record.value]);
    }
    if (count === undefined) return pairs[0]?.[0] ?? hash.names()[0] ?? null;
    return args.length < 3 ? pairs.map(([field]) => field) : new PairsReply(pairs);
  },
});
