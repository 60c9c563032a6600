/** XLEN, XRANGE and XREVRANGE. */

import {
  clampToSafe,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply, NULL_ARRAY } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import { parseEnd, parseStart } from '../../types/stream/stream-id.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { estimateRange } from './estimates.js';
import { buildRangeReply, type EntryRange, toValidationError } from './replies.js';

export const xlen = defineCommand({
  ...ONE_KEY,
  name: 'xlen',
  id: 382,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Returns the number of entries in a stream.',
  syntax: 'key',
  complexity: 'O(1)',
  keyAccess: ['none'],
  execute: ({ keyspace }, args) => Stream.find(keyspace, args[0]!)?.length ?? 0,
});

function parse(args: readonly Buffer[], isReverse: boolean): EntryRange | ErrorReply {
  const start = parseStart(args[isReverse ? 2 : 1]!);
  if (start instanceof ErrorReply) return start;
  const end = parseEnd(args[isReverse ? 1 : 2]!);
  if (end instanceof ErrorReply) return end;
  let count = Number.POSITIVE_INFINITY;
  for (let i = 3; i < args.length; i += 2) {
    if (!isKeyword(args[i]!, 'COUNT') || i + 1 === args.length) return SYNTAX_ERROR;
    const given = parseInteger(args[i + 1]!);
    if (given === undefined) return NOT_AN_INTEGER;
    count = Math.max(0, clampToSafe(given));
  }
  return { start, end, count };
}

function defineRange(
  isReverse: boolean,
  details: Pick<CommandDefinition, 'name' | 'id' | 'summary'>,
): CommandDefinition {
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: -4,
    flags: ['readonly'],
    category: 'stream',
    since: '5.0.0',
    syntax: `key ${isReverse ? 'last-id first-id' : 'first-id last-id'} [COUNT count]`,
    complexity: 'O(log N+M) for N entries, M of which are returned',
    validate: (args) => toValidationError(parse(args, isReverse)),
    estimateElements(sizes, args) {
      const range = parse(args, isReverse);
      return range instanceof ErrorReply
        ? 0
        : estimateRange(sizes, args[0]!, range.start, range.end, range.count);
    },
    execute(context, args) {
      const { keyspace } = context;
      const range = parse(args, isReverse);
      if (range instanceof ErrorReply) return range;
      const stream = Stream.find(keyspace, args[0]!);
      if (stream === undefined) return [];
      if (range.count === 0) return NULL_ARRAY;
      return buildRangeReply(context, stream, range, isReverse);
    },
  });
}

export const xrange = defineRange(false, {
  name: 'xrange',
  id: 383,
  summary: 'Returns the entries of a stream from one id to another.',
});

export const xrevrange = defineRange(true, {
  name: 'xrevrange',
  id: 384,
  summary: 'Returns the entries of a stream from one id to another, the last one first.',
});
