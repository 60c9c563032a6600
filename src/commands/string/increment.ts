/**
 * Implements INCR, DECR, INCRBY and DECRBY: 64-bit signed addition to a decimal text, where an absent key counts as 0. The expiry
 * of the key is kept.
 */
import {
  addIntegers,
  encodeInteger,
  type Integer,
  NOT_AN_INTEGER,
  parseInteger,
} from '../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { ExecutionContext } from '../definition.js';

export const OVERFLOW = ErrorReply.of('WRONG_ARGUMENTS', 'increment or decrement would overflow');

export function increment(context: ExecutionContext, key: Buffer, by: Integer): Reply {
  const { keyspace } = context;
  const old = keyspace.get(key);
  const current = old === undefined ? 0 : parseInteger(old.value);
  if (current === undefined) return NOT_AN_INTEGER;
  const sum = addIntegers(current, by);
  if (sum === undefined) return OVERFLOW;
  keyspace.put(key, encodeInteger(sum), old === undefined ? keyspace.defaultExpiryMs() : old.expiresAtMs);
  return sum;
}
