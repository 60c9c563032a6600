/** SETBIT key offset value */

import { parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { parseBitOffset } from '../../types/bits.js';
import { findString, writeInto } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { ONE_KEY } from '../shapes.js';

const NO_BIT = ErrorReply.of('WRONG_ARGUMENTS', 'bit is not an integer or out of range');

function parse(args: readonly Buffer[]): { readonly offset: number; readonly bit: 0 | 1 } | ErrorReply {
  const offset = parseBitOffset(args[1]!);
  if (offset instanceof ErrorReply) return offset;
  const bit = parseInteger(args[2]!);
  return bit === 0 || bit === 1 ? { offset, bit } : NO_BIT;
}

export const setbit = defineCommand({
  ...ONE_KEY,
  name: 'setbit',
  id: 46,
  arity: 4,
  flags: ['write', 'denyoom'],
  category: 'bitmap',
  since: '2.2.0',
  summary: 'Sets or clears a bit of a value and returns what it was.',
  syntax: 'key offset value',
  complexity: 'O(N) for a value of N bytes',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const parsed = parse(args);
    return parsed instanceof ErrorReply ? parsed : undefined;
  },
  estimateBytes(sizes, args) {
    const parsed = parse(args);
    return parsed instanceof ErrorReply ? 0 : sizes.measureGrowth(args[0]!, parsed.offset / 8);
  },
  execute(context, args) {
    const parsed = parse(args);
    if (parsed instanceof ErrorReply) return parsed;
    const { keyspace } = context;
    const { offset, bit } = parsed;
    const old = findString(keyspace, args[0]!);
    const at = Math.floor(offset / 8);
    const byte = old?.value.subarray(at, at + 1)[0] ?? 0;
    const mask = 1 << (7 - (offset % 8));
    if (at < (old?.value.length ?? 0) && (byte & mask) === bit * mask) noteEvents(context, '');
    writeInto(keyspace, args[0]!, old, at, Buffer.from([bit === 1 ? byte | mask : byte & ~mask]));
    return (byte & mask) === 0 ? 0 : 1;
  },
});
