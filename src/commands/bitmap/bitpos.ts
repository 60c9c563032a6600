/** BITPOS key bit [start [end [BYTE | BIT]]] */
import { NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type BitRange, type BitRangeArgs, bitAt, parseBitRange, resolveBitRange } from '../../types/bits.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const NO_BIT = ErrorReply.of('WRONG_ARGUMENTS', 'The bit argument must be 1 or 0.');

function parse(args: readonly Buffer[]): { readonly bit: 0 | 1; readonly range: BitRangeArgs } | ErrorReply {
  const bit = parseInteger(args[1]!);
  if (bit === undefined) return NOT_AN_INTEGER;
  if (bit !== 0 && bit !== 1) return NO_BIT;
  const range = parseBitRange(args.slice(2));
  return range instanceof ErrorReply ? range : { bit, range };
}

/** Returns the offset of the first such bit in the range, or -1. */
function findBit(value: Buffer, bit: 0 | 1, { first, end }: BitRange): number {
  const withoutIt = bit === 1 ? 0 : 0xff;
  let offset = first;
  while (offset < end) {
    if (offset % 8 === 0 && value[offset / 8] === withoutIt) offset += 8;
    else if (bitAt(value, offset) === bit) return offset;
    else offset++;
  }
  return -1;
}

export const bitpos = defineCommand({
  ...ONE_KEY,
  name: 'bitpos',
  id: 49,
  arity: -3,
  flags: ['readonly'],
  category: 'bitmap',
  since: '2.8.7',
  summary: 'Finds the first bit that is set, or clear, in a value or a part of it.',
  syntax: 'key bit [start [end [BYTE|BIT]]]',
  complexity: 'O(N) for N bytes looked at',
  inEventualBuckets: 'read',
  validate(args) {
    const parsed = parse(args);
    return parsed instanceof ErrorReply ? parsed : undefined;
  },
  execute(context, args) {
    const parsed = parse(args);
    if (parsed instanceof ErrorReply) return parsed;
    const { bit, range } = parsed;
    const value = context.keyspace.get(args[0]!)?.value;
    if (value === undefined) return bit === 1 ? -1 : 0;
    const part = resolveBitRange(value, range);
    if (part === undefined) return -1;
    const found = findBit(value, bit, part);
    // Without an `end` argument, the value counts as padded with zeros on the right.
    return found === -1 && bit === 0 && range.end === undefined ? part.end : found;
  },
});
