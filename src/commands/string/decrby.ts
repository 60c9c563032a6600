/** DECRBY key decrement */
import { INT64_MIN, NOT_AN_INTEGER, parseInteger, toInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { increment } from './increment.js';

/** The lowest integer cannot be negated. */
const OVERFLOW = ErrorReply.of('WRONG_ARGUMENTS', 'decrement would overflow');

function check(args: readonly Buffer[]): ErrorReply | undefined {
  const by = parseInteger(args[1]!);
  if (by === undefined) return NOT_AN_INTEGER;
  return by === INT64_MIN ? OVERFLOW : undefined;
}

export const decrby = defineCommand({
  ...ONE_KEY,
  name: 'decrby',
  id: 21,
  arity: 3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Subtracts a number from an integer value.',
  syntax: 'key decrement',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  validate: check,
  execute(context, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const by = parseInteger(args[1]!)!;
    return increment(context, args[0]!, typeof by === 'number' ? -by : toInteger(-by));
  },
});
