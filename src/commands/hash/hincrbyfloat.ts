/** HINCRBYFLOAT key field increment */
import { NOT_A_FLOAT } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import {
  addExtendedFloats,
  formatExtendedFloat,
  INFINITY,
  parseExtendedFloat,
  ZERO,
} from '../../types/extended-float.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { NOT_FINITE } from '../string/incrbyfloat.js';

const NO_FLOAT_THERE = ErrorReply.of('WRONG_ARGUMENTS', 'hash value is not a float');
const INFINITE_INCREMENT = ErrorReply.of('WRONG_ARGUMENTS', 'value is NaN or Infinity');

export const hincrbyfloat = defineCommand({
  ...ONE_KEY,
  name: 'hincrbyfloat',
  id: 213,
  arity: 4,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '2.6.0',
  summary: 'Adds a decimal number to the one in a field.',
  keyAccess: ['both'],
  syntax: 'key field increment',
  complexity: 'O(1)',
  validate: (args) => (parseExtendedFloat(args[2]!) === undefined ? NOT_A_FLOAT : undefined),
  execute({ keyspace }, args) {
    const by = parseExtendedFloat(args[2]!);
    if (by === undefined) return NOT_A_FLOAT;
    if (by === INFINITY) return INFINITE_INCREMENT;
    const hash = Hash.open(keyspace, args[0]!);
    const old = hash.get(args[1]!);
    const current = old === undefined ? ZERO : parseExtendedFloat(old.value);
    if (current === undefined) return NO_FLOAT_THERE;
    const sum = current === INFINITY ? INFINITY : addExtendedFloats(current, by);
    if (sum === INFINITY) return NOT_FINITE;
    const value = Buffer.from(formatExtendedFloat(sum), 'latin1');
    hash.set(args[1]!, value, old?.expiresAtMs);
    hash.save();
    return value;
  },
});
