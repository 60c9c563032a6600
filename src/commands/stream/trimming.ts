/**
 * The options of XADD and XTRIM: [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]]
 *
 * In the log, `BLOCKS entries` comes first if `stream-node-max-entries` was changed. Clients cannot send that option.
 */
import {
  clampToSafe,
  encodeInteger,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { DEFAULT_LIMITS, type EncodingLimits } from '../../types/collections/encoding-limits.js';
import type { Stream } from '../../types/stream/stream.js';
import { INVALID_ID, isSign, parseId, type StreamId } from '../../types/stream/stream-id.js';
import { invalid } from './replies.js';

const TWO_THRESHOLDS = invalid('syntax error, MAXLEN and MINID options at the same time are not compatible');
const NEGATIVE_LENGTH = invalid('The MAXLEN argument must be >= 0.');
const NEGATIVE_LIMIT = invalid('The LIMIT argument must be >= 0.');
const LIMIT_ALONE = invalid('syntax error, LIMIT cannot be used without specifying a trimming strategy');
const NO_THRESHOLD = invalid('syntax error, XTRIM must be called with a trimming strategy');
const EXACT_LIMIT = invalid('syntax error, LIMIT cannot be used without the special ~ option');

/** The maximum number of blocks that an approximate trim without LIMIT removes. */
const DEFAULT_BLOCKS = 100;
const BLOCKS = Buffer.from('BLOCKS');

type Threshold = { readonly maxLength: number } | { readonly minId: StreamId };

export interface StreamTrimOptions {
  threshold: Threshold | undefined;
  isApproximate: boolean;
  /** The maximum number of entries to remove. 0 means no limit. */
  limit: number | undefined;
  createsStream: boolean;
  blockEntries: number;
  /** The index of the first argument after the options. */
  end: number;
}

function parseCount(arg: Buffer, whenNegative: ErrorReply): number | ErrorReply {
  const count = parseInteger(arg);
  if (count === undefined) return NOT_AN_INTEGER;
  return count < 0 ? whenNegative : clampToSafe(count);
}

function parseThreshold(option: Buffer, arg: Buffer): Threshold | ErrorReply {
  if (isKeyword(option, 'MINID')) {
    const minId = parseId(arg);
    return minId === undefined ? INVALID_ID : { minId };
  }
  const maxLength = parseCount(arg, NEGATIVE_LENGTH);
  return maxLength instanceof ErrorReply ? maxLength : { maxLength };
}

export function withLimits(
  args: readonly Buffer[],
  { streamBlockEntries }: EncodingLimits,
): readonly Buffer[] {
  if (streamBlockEntries === DEFAULT_LIMITS.streamBlockEntries) return args;
  return [args[0]!, BLOCKS, encodeInteger(streamBlockEntries), ...args.slice(1)];
}

/** Parses the options after the key, up to the first argument that is not an option. */
export function parseOptions(
  args: readonly Buffer[],
  isAdding: boolean,
  isFromLog: boolean,
): StreamTrimOptions | ErrorReply {
  const hasBlocks = isFromLog && args[1]!.equals(BLOCKS);
  const options: StreamTrimOptions = {
    threshold: undefined,
    isApproximate: false,
    limit: undefined,
    createsStream: true,
    blockEntries: hasBlocks ? Number(args[2]!.toString('latin1')) : DEFAULT_LIMITS.streamBlockEntries,
    end: hasBlocks ? 3 : 1,
  };
  for (; options.end < args.length; options.end++) {
    const [arg, next] = [args[options.end]!, args[options.end + 1]];
    if (next !== undefined && (isKeyword(arg, 'MAXLEN') || isKeyword(arg, 'MINID'))) {
      if (options.threshold !== undefined) return TWO_THRESHOLDS;
      const hasSign = options.end + 2 < args.length && (isSign(next, '~') || isSign(next, '='));
      options.isApproximate = hasSign && isSign(next, '~');
      options.end += hasSign ? 2 : 1;
      const threshold = parseThreshold(arg, args[options.end]!);
      if (threshold instanceof ErrorReply) return threshold;
      options.threshold = threshold;
    } else if (next !== undefined && isKeyword(arg, 'LIMIT')) {
      const limit = parseCount(next, NEGATIVE_LIMIT);
      if (limit instanceof ErrorReply) return limit;
      options.limit = limit;
      options.end++;
    } else if (!isAdding) return SYNTAX_ERROR;
    else if (isKeyword(arg, 'NOMKSTREAM')) options.createsStream = false;
    else break;
  }
  return options;
}

/** Rejects invalid combinations of options. */
export function checkTrimOptions(
  { threshold, limit, isApproximate }: StreamTrimOptions,
  isAdding: boolean,
): ErrorReply | undefined {
  if (threshold === undefined && (limit ?? 0) > 0) return LIMIT_ALONE;
  if (threshold === undefined && !isAdding) return NO_THRESHOLD;
  return limit !== undefined && !isApproximate ? EXACT_LIMIT : undefined;
}

/** Returns the number of removed entries. */
export function trim(stream: Stream, options: StreamTrimOptions): number {
  const { threshold, isApproximate, limit = DEFAULT_BLOCKS * options.blockEntries } = options;
  if (threshold === undefined) return 0;
  const excess =
    'minId' in threshold
      ? stream.countBefore(threshold.minId)
      : Math.max(0, stream.length - threshold.maxLength);
  const count = isApproximate ? stream.inWholeBlocks(limit === 0 ? excess : Math.min(excess, limit)) : excess;
  stream.trim(count);
  return count;
}
