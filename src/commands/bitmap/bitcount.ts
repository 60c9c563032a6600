/** BITCOUNT key [start end [BYTE | BIT]] */
import { SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type BitRange, parseBitRange, resolveBitRange } from '../../types/bits.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

/** Number of ones in each byte value. */
const ONES = Uint8Array.from({ length: 256 }, (_, byte) => {
  let count = 0;
  for (let left = byte; left > 0; left >>= 1) count += left & 1;
  return count;
});

function countOnes(value: Buffer, { first, end }: BitRange): number {
  const firstByte = Math.floor(first / 8);
  const lastByte = Math.floor((end - 1) / 8);
  let count = 0;
  for (let at = firstByte; at <= lastByte; at++) count += ONES[value[at]!]!;
  // Subtracts bits of the first and last byte that are outside of the range.
  count -= ONES[value[firstByte]! >> (8 - (first % 8))]!;
  return count - ONES[value[lastByte]! & ((1 << (7 - ((end - 1) % 8))) - 1)]!;
}

export const bitcount = defineCommand({
  ...ONE_KEY,
  name: 'bitcount',
  id: 48,
  arity: -2,
  flags: ['readonly'],
  category: 'bitmap',
  since: '2.6.0',
  summary: 'Counts the bits that are set in a value or a part of it.',
  syntax: 'key [start end [BYTE|BIT]]',
  complexity: 'O(N) for N bytes looked at',
  inEventualBuckets: 'read',
  validate(args) {
    // A start without an end is an error, unlike in BITPOS.
    if (args.length === 2) return SYNTAX_ERROR;
    const parsed = parseBitRange(args.slice(1));
    return parsed instanceof ErrorReply ? parsed : undefined;
  },
  execute(context, args) {
    const parsed = args.length === 2 ? SYNTAX_ERROR : parseBitRange(args.slice(1));
    if (parsed instanceof ErrorReply) return parsed;
    const { start, end = -1 } = parsed;
    const value = context.keyspace.get(args[0]!)?.value;
    // Decided by the arguments alone, as in Redis: in a short value both could mean the first byte.
    if (start < 0 && end < start) return 0;
    const range = value === undefined ? undefined : resolveBitRange(value, parsed);
    return value === undefined || range === undefined ? 0 : countOnes(value, range);
  },
});
