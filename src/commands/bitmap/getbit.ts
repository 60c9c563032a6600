/** GETBIT key offset */
import { EMPTY } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { bitAt, parseBitOffset } from '../../types/bits.js';
import { findString } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const getbit = defineCommand({
  ...ONE_KEY,
  name: 'getbit',
  id: 47,
  arity: 3,
  flags: ['readonly', 'fast'],
  category: 'bitmap',
  since: '2.2.0',
  summary: 'Returns a bit of a value.',
  syntax: 'key offset',
  complexity: 'O(1)',
  inEventualBuckets: 'read',
  validate(args) {
    const offset = parseBitOffset(args[1]!);
    return offset instanceof ErrorReply ? offset : undefined;
  },
  execute(context, args) {
    const offset = parseBitOffset(args[1]!);
    if (offset instanceof ErrorReply) return offset;
    const at = Math.floor(offset / 8);
    return bitAt(findString(context.keyspace, args[0]!)?.value.subarray(at, at + 1) ?? EMPTY, offset % 8);
  },
});
