/**
 * The arguments of XREAD and XREADGROUP:
 *
 *   [GROUP group consumer] [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]
 */
import {
  clampToSafe,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { INVALID_ID, isSign, parseId, type StreamId } from '../../types/stream/stream-id.js';
import type { KeyShape } from '../command-keys.js';
import { MOVING_KEYS } from '../shapes.js';
import { invalid } from './replies.js';

const NO_TIMEOUT = invalid('timeout is not an integer or out of range');
const NEGATIVE_TIMEOUT = invalid('timeout is negative');
const UNBALANCED = invalid(
  "Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
);
const GROUP_IN_XREAD = invalid('The GROUP option is only supported by XREADGROUP. You called XREAD instead.');
const NOACK_IN_XREAD = invalid('The NOACK option is only supported by XREADGROUP. You called XREAD instead.');
const GROUP_MISSING = invalid('Missing GROUP option for XREADGROUP');
const LAST_IN_GROUP = invalid(
  'The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.',
);
const NEW_WITHOUT_GROUP = invalid(
  'The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
);

/**
 * The read returns entries after this id. `$` stands for the last id of the stream, and `>` for the last one that the group has
 * delivered.
 */
export type ReadId = StreamId | '$' | '>';

interface ReadOptions {
  /** The BLOCK timeout. If it is undefined the command does not block, and if it is 0 it blocks forever. */
  blockMs: number | undefined;
  /** The maximum number of entries from each stream; infinite without COUNT. */
  count: number;
  group: { readonly name: Buffer; readonly consumer: Buffer } | undefined;
  /** NOACK: delivered entries do not become pending. */
  skipsPending: boolean;
}

export interface ReadRequest extends Readonly<ReadOptions> {
  readonly keys: readonly Buffer[];
  /** One for each key. */
  readonly ids: readonly ReadId[];
  /** Index of the first id among the arguments. */
  readonly idsAt: number;
}

/** Parses the option at index `at` into `options`. Returns the number of arguments consumed. */
function readOption(
  options: ReadOptions,
  args: readonly Buffer[],
  at: number,
  isGroupRead: boolean,
): number | ErrorReply {
  const [arg, first, second] = [args[at]!, args[at + 1], args[at + 2]];
  if (first !== undefined && isKeyword(arg, 'BLOCK')) {
    const blockMs = parseInteger(first);
    if (blockMs === undefined) return NO_TIMEOUT;
    if (blockMs < 0) return NEGATIVE_TIMEOUT;
    options.blockMs = clampToSafe(blockMs);
    return 2;
  }
  if (first !== undefined && isKeyword(arg, 'COUNT')) {
    const count = parseInteger(first);
    if (count === undefined) return NOT_AN_INTEGER;
    options.count = count > 0 ? clampToSafe(count) : Number.POSITIVE_INFINITY;
    return 2;
  }
  if (first !== undefined && second !== undefined && isKeyword(arg, 'GROUP')) {
    options.group = { name: first, consumer: second };
    return isGroupRead ? 3 : GROUP_IN_XREAD;
  }
  if (!isKeyword(arg, 'NOACK')) return SYNTAX_ERROR;
  options.skipsPending = true;
  return isGroupRead ? 1 : NOACK_IN_XREAD;
}

function parseReadId(arg: Buffer, isGroupRead: boolean): ReadId | ErrorReply {
  if (isSign(arg, '$')) return isGroupRead ? LAST_IN_GROUP : '$';
  if (isSign(arg, '>')) return isGroupRead ? '>' : NEW_WITHOUT_GROUP;
  return parseId(arg) ?? INVALID_ID;
}

/** `isGroupRead`: the command is XREADGROUP. */
export function parseReadRequest(args: readonly Buffer[], isGroupRead: boolean): ReadRequest | ErrorReply {
  const options: ReadOptions = {
    blockMs: undefined,
    count: Number.POSITIVE_INFINITY,
    group: undefined,
    skipsPending: false,
  };
  let at = 0;
  while (at < args.length && !isKeyword(args[at]!, 'STREAMS')) {
    const consumed = readOption(options, args, at, isGroupRead);
    if (consumed instanceof ErrorReply) return consumed;
    at += consumed;
  }
  const streamArgCount = args.length - at - 1;
  if (streamArgCount <= 0) return SYNTAX_ERROR;
  if (streamArgCount % 2 !== 0) return UNBALANCED;
  if (isGroupRead && options.group === undefined) return GROUP_MISSING;
  const idsAt = args.length - streamArgCount / 2;
  const ids: ReadId[] = [];
  for (const arg of args.slice(idsAt)) {
    const id = parseReadId(arg, isGroupRead);
    if (id instanceof ErrorReply) return id;
    ids.push(id);
  }
  return { ...options, keys: args.slice(at + 1, idsAt), ids, idsAt };
}

/**
 * Returns the positions of the keys. It skips the options without parsing their values, because it is called several times for a
 * request.
 */
export function getReadKeyShape(args: readonly Buffer[]): KeyShape {
  let at = 0;
  while (at < args.length && !isKeyword(args[at]!, 'STREAMS')) {
    if (isKeyword(args[at]!, 'GROUP')) at += 3;
    else at += isKeyword(args[at]!, 'NOACK') ? 1 : 2;
  }
  const count = (args.length - at - 1) / 2;
  return count > 0 && Number.isInteger(count)
    ? { firstKey: at + 2, lastKey: at + 1 + count, keyStep: 1 }
    : MOVING_KEYS;
}
