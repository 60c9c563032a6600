/** APPEND key value */
import { LIMITS } from '../../base/limits.js';
import { STRING_TOO_LARGE } from '../../keyspace/arguments.js';
import { findString, writeInto } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const append = defineCommand({
  ...ONE_KEY,
  name: 'append',
  id: 14,
  arity: 3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '2.0.0',
  summary: 'Adds bytes to the end of a value; an absent key counts as empty.',
  syntax: 'key value',
  complexity: 'O(N) for N bytes of the new value',
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    const { keyspace } = context;
    const key = args[0]!;
    const tail = args[1]!;
    const old = findString(keyspace, key);
    if (old === undefined) {
      keyspace.put(key, tail, keyspace.defaultExpiryMs());
      return tail.length;
    }
    if (old.value.length + tail.length > LIMITS.maxValueBytes) return STRING_TOO_LARGE;
    return writeInto(keyspace, key, old, old.value.length, tail);
  },
});
