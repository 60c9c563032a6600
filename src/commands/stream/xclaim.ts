/** XCLAIM and XAUTOCLAIM: a consumer takes over pending entries. Both drop pending entries that are no longer in the stream. */

import {
  clampToSafe,
  encodeInteger,
  INT64_MAX,
  isKeyword,
  parseInteger,
  quoteArg,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { DroppedReply, ErrorReply, type Reply } from '../../keyspace/reply.js';
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { Stream } from '../../types/stream/stream.js';
import type { PendingEntry, StreamGroup } from '../../types/stream/stream-group.js';
import {
  formatStreamId,
  INVALID_ID,
  MAX_ID,
  parseId,
  parseStart,
  type StreamId,
} from '../../types/stream/stream-id.js';
import { type CommandDefinition, defineCommand, type ExecutionContext } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { touchConsumer } from './consumers.js';
import { estimatePending } from './estimates.js';
import { invalid, noKeyOrGroup, toValidationError } from './replies.js';

const WRONG_COUNT = invalid('COUNT must be > 0');
const DEFAULT_COUNT = 100;
const MAX_COUNT = INT64_MAX / 16n;
/** XAUTOCLAIM looks at this many pending entries for each that it may claim. */
const ATTEMPTS = 10;

interface ClaimOptions {
  readonly consumerName: Buffer;
  readonly minIdleMs: number;
  /** JUSTID: the reply has no fields, and the claim is not counted as a delivery. */
  isIdAlone: boolean;
  /** The delivery time that claimed entries get. It defaults to now. */
  delivered?: { readonly idleMs: number } | { readonly atMs: number; readonly index: number };
  /** The delivery count that claimed entries get (RETRYCOUNT). If it is negative, they keep counting as usual. */
  deliveries: bigint;
}

/** The claims of one command. */
class Claims {
  readonly replies: ReplyBuilder;
  count = 0;
  readonly #stream: Stream;
  readonly #group: StreamGroup;
  readonly #claimOptions: ClaimOptions;
  readonly #context: ExecutionContext;
  readonly #nowMs: number;
  #owner: number | undefined;

  constructor(stream: Stream, group: StreamGroup, claimOptions: ClaimOptions, context: ExecutionContext) {
    // XCLAIM can name one large entry many times.
    this.replies = new ReplyBuilder(context, 'array', false);
    this.#stream = stream;
    this.#group = group;
    this.#claimOptions = claimOptions;
    this.#context = context;
    this.#nowMs = context.nowMs;
  }

  takeIfIdle({ id, deliveredAtMs, deliveries }: PendingEntry): void {
    const { minIdleMs } = this.#claimOptions;
    if (minIdleMs <= 0 || this.#nowMs - deliveredAtMs >= minIdleMs) this.take(id, deliveries);
  }

  take(id: StreamId, deliveriesSoFar: bigint): void {
    const { consumerName, isIdAlone, deliveries } = this.#claimOptions;
    this.#owner ??= touchConsumer(this.#context, this.#stream, this.#group, consumerName).number;
    this.#group.putPending({
      id,
      owner: this.#owner,
      deliveredAtMs: this.#deliveredAtMs,
      deliveries: deliveries >= 0n ? deliveries : deliveriesSoFar + (isIdAlone ? 0n : 1n),
    });
    this.count++;
    this.replies.add(isIdAlone ? formatStreamId(id) : [formatStreamId(id), this.#stream.readFields(id)!]);
  }

  /** A time before 1970 or in the future counts as now. */
  get #deliveredAtMs(): number {
    const { delivered = { idleMs: 0 } } = this.#claimOptions;
    const atMs = 'atMs' in delivered ? delivered.atMs : this.#nowMs - delivered.idleMs;
    return atMs < 0 || atMs > this.#nowMs ? this.#nowMs : atMs;
  }
}

function parseClaimOptions(args: readonly Buffer[], command: string): ClaimOptions | ErrorReply {
  const minIdleMs = parseInteger(args[3]!);
  if (minIdleMs === undefined) return invalid(`Invalid min-idle-time argument for ${command}`);
  return { consumerName: args[2]!, minIdleMs: clampToSafe(minIdleMs), isIdAlone: false, deliveries: -1n };
}

interface Claim extends ClaimOptions {
  readonly ids: StreamId[];
  /** FORCE: entries that are not pending are claimed too. */
  isForced: boolean;
  lastId: StreamId;
}

/** Parses the option whose value is at `index` into `claim`. */
function readOption(claim: Claim, args: readonly Buffer[], index: number): ErrorReply | undefined {
  const [option, arg] = [args[index - 1]!, args[index]];
  const name = ['IDLE', 'TIME', 'RETRYCOUNT', 'LASTID'].find((each) => isKeyword(option, each));
  if (name === undefined || arg === undefined)
    return invalid(`Unrecognized XCLAIM option '${quoteArg(option)}'`);
  if (name === 'LASTID') {
    const id = parseId(arg);
    if (id === undefined) return INVALID_ID;
    claim.lastId = id;
    return undefined;
  }
  const value = parseInteger(arg);
  if (value === undefined) return invalid(`Invalid ${name} option argument for XCLAIM`);
  if (name === 'RETRYCOUNT') claim.deliveries = BigInt(value);
  else
    claim.delivered = name === 'IDLE' ? { idleMs: clampToSafe(value) } : { atMs: clampToSafe(value), index };
  return undefined;
}

function parseClaim(args: readonly Buffer[]): Claim | ErrorReply {
  const claimOptions = parseClaimOptions(args, 'XCLAIM');
  if (claimOptions instanceof ErrorReply) return claimOptions;
  const claim: Claim = { ...claimOptions, ids: [], isForced: false, lastId: 0n };
  let i = 4;
  for (; i < args.length; i++) {
    const id = parseId(args[i]!);
    if (id === undefined) break;
    claim.ids.push(id);
  }
  for (; i < args.length; i++) {
    if (isKeyword(args[i]!, 'FORCE')) claim.isForced = true;
    else if (isKeyword(args[i]!, 'JUSTID')) claim.isIdAlone = true;
    else {
      const error = readOption(claim, args, ++i);
      if (error !== undefined) return error;
    }
  }
  return claim;
}

export const xclaim: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'xclaim',
  id: 391,
  arity: -6,
  flags: ['write', 'fast'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Transfers pending entries of a group to another consumer, and returns them.',
  syntax:
    'key group consumer min-idle-time id... [IDLE milliseconds] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]',
  complexity: 'O(log N) for each id, with N pending entries',
  validate: (args) => checkNameLengths([args[2]!]),
  timedFromArguments: 6,
  onOtherClock(args, aheadMs) {
    const claim = parseClaim(args);
    const delivered = claim instanceof ErrorReply ? undefined : claim.delivered;
    if (delivered === undefined || !('atMs' in delivered) || delivered.atMs < 0) return undefined;
    const atMs = Math.max(0, Math.round(delivered.atMs + aheadMs));
    return { definition: xclaim, args: args.with(delivered.index, encodeInteger(atMs)) };
  },
  execute(context, args) {
    const { keyspace } = context;
    const stream = Stream.find(keyspace, args[0]!);
    const group = stream?.group(args[1]!);
    if (stream === undefined || group === undefined) return noKeyOrGroup(args[0]!, args[1]!);
    const claim = parseClaim(args);
    if (claim instanceof ErrorReply) return claim;
    if (claim.lastId > group.lastId) {
      group.lastId = claim.lastId;
      group.save();
    }
    const claims = new Claims(stream, group, claim, context);
    for (const id of claim.ids) {
      const pending = group.pending(id);
      if (!stream.has(id)) group.acknowledge(id);
      else if (pending !== undefined) claims.takeIfIdle(pending);
      else if (claim.isForced) claims.take(id, 1n);
    }
    return claims.replies.finish();
  },
});

interface Search extends ClaimOptions {
  readonly start: StreamId;
  count: number;
}

function parseSearch(args: readonly Buffer[]): Search | ErrorReply {
  const claimOptions = parseClaimOptions(args, 'XAUTOCLAIM');
  if (claimOptions instanceof ErrorReply) return claimOptions;
  const start = parseStart(args[4]!);
  if (start instanceof ErrorReply) return start;
  const search = { ...claimOptions, start, count: DEFAULT_COUNT };
  for (let i = 5; i < args.length; i++) {
    if (isKeyword(args[i]!, 'COUNT') && i + 1 < args.length) {
      const count = parseInteger(args[++i]!);
      if (count === undefined || count < 1 || count > MAX_COUNT) return WRONG_COUNT;
      search.count = clampToSafe(count);
    } else if (isKeyword(args[i]!, 'JUSTID')) search.isIdAlone = true;
    else return SYNTAX_ERROR;
  }
  return search;
}

export const xautoclaim = defineCommand({
  ...ONE_KEY,
  name: 'xautoclaim',
  id: 392,
  arity: -6,
  flags: ['write', 'fast'],
  category: 'stream',
  since: '6.2.0',
  summary:
    'Transfers pending entries that have been idle for long enough to another consumer, and returns them.',
  syntax: 'key group consumer min-idle-time first-id [COUNT count] [JUSTID]',
  complexity: 'O(M log N) for a COUNT of M, with N pending entries',
  validate: (args) => toValidationError(parseSearch(args)) ?? checkNameLengths([args[2]!]),
  estimateElements(sizes, args) {
    const search = parseSearch(args);
    if (search instanceof ErrorReply) return 0;
    return Math.min(search.count * ATTEMPTS, estimatePending(sizes, args[0]!, args[1]!));
  },
  execute(context, args) {
    const { keyspace } = context;
    const search = parseSearch(args);
    if (search instanceof ErrorReply) return search;
    const stream = Stream.find(keyspace, args[0]!);
    const group = stream?.group(args[1]!);
    if (stream === undefined || group === undefined) return noKeyOrGroup(args[0]!, args[1]!);
    const claims = new Claims(stream, group, search, context);
    const lost: Reply[] = [];
    let [next] = group.pendingRange(search.start, MAX_ID, 1);
    for (let left = search.count * ATTEMPTS; next !== undefined && left > 0; left--) {
      if (claims.count + lost.length === search.count) break;
      if (stream.has(next.id)) claims.takeIfIdle(next);
      else {
        group.acknowledge(next.id);
        lost.push(formatStreamId(next.id));
      }
      [next] = group.pendingRange(next.id + 1n, MAX_ID, 1);
    }
    const claimed = claims.replies.finish();
    return claimed instanceof DroppedReply ? claimed : [formatStreamId(next?.id ?? 0n), claimed, lost];
  },
});
