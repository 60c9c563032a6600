/** HINCRBY key field increment */
import { addIntegers, encodeInteger, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { OVERFLOW } from '../string/increment.js';

const NO_INTEGER_THERE = ErrorReply.of('WRONG_ARGUMENTS', 'hash value is not an integer');

export const hincrby = defineCommand({
  ...ONE_KEY,
  name: 'hincrby',
  id: 212,
  arity: 4,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Adds a number to the integer in a field.',
  keyAccess: ['both'],
  syntax: 'key field increment',
  complexity: 'O(1)',
  validate: (args) => (parseInteger(args[2]!) === undefined ? NOT_AN_INTEGER : undefined),
  execute({ keyspace }, args) {
    const by = parseInteger(args[2]!);
    if (by === undefined) return NOT_AN_INTEGER;
    const hash = Hash.open(keyspace, args[0]!);
    const old = hash.get(args[1]!);
    const current = old === undefined ? 0 : parseInteger(old.value);
    if (current === undefined) return NO_INTEGER_THERE;
    const sum = addIntegers(current, by);
    if (sum === undefined) return OVERFLOW;
    hash.set(args[1]!, encodeInteger(sum), old?.expiresAtMs);
    hash.save();
    return sum;
  },
});
