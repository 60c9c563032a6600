/**
 * XADD and XTRIM.
 *
 * An id that XADD generates uses the time of the log entry, so it is the same on every replica. Where the log's clock is ahead of
 * the client's, the entry has `*@ms` in place of `*`, and the difference is subtracted. Clients cannot send that form.
 */
import { wrongArgumentCount } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import {
  formatStreamId,
  getIdMs,
  INVALID_ID,
  isSign,
  MAX_ID,
  parseId,
  type StreamId,
  streamId,
} from '../../types/stream/stream-id.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { STREAM_CHANGE } from './events.js';
import { invalid, toValidationError } from './replies.js';
import { checkTrimOptions, parseOptions, type StreamTrimOptions, trim, withLimits } from './trimming.js';

const ZERO_ID = invalid('The ID specified in XADD must be greater than 0-0');
const LOW_ID = invalid('The ID specified in XADD is equal or smaller than the target stream top item');
const EXHAUSTED = invalid('The stream has exhausted the last possible ID, unable to add more items');

const ON_OTHER_CLOCK = /^\*@(-?\d{1,15})$/;
/** No valid id is longer. */
const MAX_ID_BYTES = 128;

/** The id argument: `*`, `ms-*` or a complete id. */
type WantedId = { readonly aheadMs: number } | { readonly ms: bigint } | { readonly id: StreamId };

interface Addition {
  readonly options: StreamTrimOptions;
  readonly wanted: WantedId;
}

function parseWantedId(arg: Buffer, isFromLog: boolean): WantedId | undefined {
  if (isSign(arg, '*')) return { aheadMs: 0 };
  const text = arg.toString('latin1', 0, MAX_ID_BYTES);
  const aheadMs = isFromLog ? ON_OTHER_CLOCK.exec(text)?.[1] : undefined;
  if (aheadMs !== undefined) return { aheadMs: Number(aheadMs) };
  const isOpen = text.endsWith('-*');
  const id = parseId(isOpen ? Buffer.from(`${text.slice(0, -1)}0`, 'latin1') : arg);
  if (id === undefined) return undefined;
  return isOpen ? { ms: getIdMs(id) } : { id };
}

function parseAddition(args: readonly Buffer[], isFromLog: boolean): Addition | ErrorReply {
  const options = parseOptions(args, true, isFromLog);
  if (options instanceof ErrorReply) return options;
  const arg = args[options.end];
  const wanted = arg && parseWantedId(arg, isFromLog);
  if (arg !== undefined && wanted === undefined) return INVALID_ID;
  const rejection = checkTrimOptions(options, true);
  if (rejection !== undefined) return rejection;
  const fieldArgCount = args.length - options.end - 1;
  if (wanted === undefined || fieldArgCount < 2 || fieldArgCount % 2 !== 0) return wrongArgumentCount('xadd');
  return 'id' in wanted && wanted.id === 0n ? ZERO_ID : { options, wanted };
}

function nextId(lastId: StreamId, wanted: WantedId, nowMs: number): StreamId | ErrorReply {
  if (lastId === MAX_ID) return EXHAUSTED;
  if ('id' in wanted) return wanted.id > lastId ? wanted.id : LOW_ID;
  const ms = 'ms' in wanted ? wanted.ms : BigInt(Math.max(0, Math.floor(nowMs - wanted.aheadMs)));
  const id = ms > getIdMs(lastId) ? streamId(ms, 0n) : lastId + 1n;
  return 'ms' in wanted && getIdMs(id) !== ms ? LOW_ID : id;
}

export const xadd: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'xadd',
  id: 380,
  arity: -5,
  flags: ['write', 'denyoom', 'fast'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Appends an entry to a stream, and returns its id.',
  syntax: 'key [NOMKSTREAM] [(MAXLEN|MINID) [=|~] threshold [LIMIT count]] id (field value)...',
  complexity: 'O(log N) for N entries',
  validate: (args) => toValidationError(parseAddition(args, false)),
  withLimits,
  onOtherClock(args, aheadMs) {
    const addition = parseAddition(args, true);
    if (addition instanceof ErrorReply || !('aheadMs' in addition.wanted)) return undefined;
    const arg = Buffer.from(`*@${Math.round(addition.wanted.aheadMs + aheadMs)}`, 'latin1');
    return { definition: xadd, args: args.with(addition.options.end, arg) };
  },
  execute({ keyspace, nowMs }, args) {
    const addition = parseAddition(args, true);
    if (addition instanceof ErrorReply) return addition;
    const { options, wanted } = addition;
    const stream = options.createsStream ? Stream.open(keyspace, args[0]!) : Stream.find(keyspace, args[0]!);
    if (stream === undefined) return null;
    const id = nextId(stream.lastId, wanted, nowMs);
    if (id instanceof ErrorReply) return id;
    stream.add({ id, fields: args.slice(options.end + 1) }, options.blockEntries);
    if (trim(stream, options) > 0) keyspace.commandId = STREAM_CHANGE.addAndTrim;
    stream.save();
    return formatStreamId(id);
  },
});

function parseTrim(args: readonly Buffer[], isFromLog: boolean): StreamTrimOptions | ErrorReply {
  const options = parseOptions(args, false, isFromLog);
  return options instanceof ErrorReply ? options : (checkTrimOptions(options, false) ?? options);
}

export const xtrim = defineCommand({
  ...ONE_KEY,
  name: 'xtrim',
  id: 381,
  arity: -4,
  flags: ['write'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Removes the oldest entries of a stream, and returns their number.',
  syntax: 'key (MAXLEN|MINID) [=|~] threshold [LIMIT count]',
  complexity: 'O(log N) for N entries; many are removed in the background',
  validate: (args) => toValidationError(parseTrim(args, false)),
  withLimits,
  execute({ keyspace }, args) {
    const options = parseTrim(args, true);
    if (options instanceof ErrorReply) return options;
    const stream = Stream.find(keyspace, args[0]!);
    if (stream === undefined) return 0;
    const count = trim(stream, options);
    if (count > 0) stream.save();
    return count;
  },
});
