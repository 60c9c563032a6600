/** INCRBY key increment */
import { NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { increment } from './increment.js';

export const incrby = defineCommand({
  ...ONE_KEY,
  name: 'incrby',
  id: 20,
  arity: 3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Adds a number to an integer value.',
  syntax: 'key increment',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    return parseInteger(args[1]!) === undefined ? NOT_AN_INTEGER : undefined;
  },
  execute(context, args) {
    const by = parseInteger(args[1]!);
    return by === undefined ? NOT_AN_INTEGER : increment(context, args[0]!, by);
  },
});
