/** LPOP key [count], RPOP key [count] */
import { clampToSafe, parseInteger, wrongArgumentCount } from '../../keyspace/arguments.js';
import { ErrorReply, NULL_ARRAY } from '../../keyspace/reply.js';
import { List, type ListEnd } from '../../types/list.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', 'value is out of range, must be positive');

type Details = Pick<CommandDefinition, 'name' | 'id' | 'summary'>;

function definePop(end: ListEnd, details: Details): CommandDefinition {
  const check = (args: readonly Buffer[]): ErrorReply | undefined => {
    if (args.length > 2) return wrongArgumentCount(details.name);
    const count = args[1] === undefined ? 0 : parseInteger(args[1]);
    return count === undefined || count < 0 ? OUT_OF_RANGE : undefined;
  };
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: -2,
    flags: ['write', 'fast'],
    category: 'list',
    since: '1.0.0',
    keyAccess: ['both'],
    syntax: 'key [count]',
    complexity: 'O(N) for N elements',
    validate: check,
    estimateElements: (sizes, args) => sizes.countRequested(args[0]!, args[1]),
    estimateBytes: (sizes, args, count) => sizes.measureListPop(args[0]!, count, end),
    execute({ keyspace, level }, args) {
      const error = check(args);
      if (error !== undefined) return error;
      const list = List.find(keyspace, args[0]!);
      const count = args[1] === undefined ? undefined : clampToSafe(parseInteger(args[1])!);
      if (list === undefined) return count === undefined ? null : NULL_ARRAY;
      const popped = list.pop(end, count, level);
      if (popped.length > 0) list.save();
      // Nothing is popped from a list that has lost its elements.
      return count === undefined ? (popped[0] ?? null) : popped;
    },
  });
}

export const lpop = definePop('left', {
  name: 'lpop',
  id: 284,
  summary: 'Removes the first elements of a list, and returns them.',
});

export const rpop = definePop('right', {
  name: 'rpop',
  id: 285,
  summary: 'Removes the last elements of a list, and returns them.',
});
