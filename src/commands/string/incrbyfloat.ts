/** INCRBYFLOAT key increment */
import { NOT_A_FLOAT } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import {
  addExtendedFloats,
  formatExtendedFloat,
  INFINITY,
  parseExtendedFloat,
  ZERO,
} from '../../types/extended-float.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const NOT_FINITE = ErrorReply.of('WRONG_ARGUMENTS', 'increment would produce NaN or Infinity');

export const incrbyfloat = defineCommand({
  ...ONE_KEY,
  name: 'incrbyfloat',
  id: 22,
  arity: 3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '2.6.0',
  summary: 'Adds a decimal number to a value.',
  syntax: 'key increment',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    return parseExtendedFloat(args[1]!) === undefined ? NOT_A_FLOAT : undefined;
  },
  execute(context, args) {
    const { keyspace } = context;
    const key = args[0]!;
    const old = keyspace.get(key);
    const current = old === undefined ? ZERO : parseExtendedFloat(old.value);
    const by = parseExtendedFloat(args[1]!);
    if (current === undefined || by === undefined) return NOT_A_FLOAT;
    if (current === INFINITY || by === INFINITY) return NOT_FINITE;
    const sum = addExtendedFloats(current, by);
    if (sum === INFINITY) return NOT_FINITE;
    const value = Buffer.from(formatExtendedFloat(sum), 'latin1');
    keyspace.put(key, value, old === undefined ? keyspace.defaultExpiryMs() : old.expiresAtMs);
    return value;
  },
});
