/** XACK and XPENDING. */

import {
  clampToSafe,
  encodeInteger,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
  toInteger,
} from '../../keyspace/arguments.js';
import { ErrorReply, NULL_ARRAY, type Reply } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import type { StreamGroup } from '../../types/stream/stream-group.js';
import {
  formatStreamId,
  MAX_ID,
  parseEnd,
  parseIds,
  parseStart,
  type StreamId,
} from '../../types/stream/stream-id.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { estimatePending } from './estimates.js';
import { noKeyOrGroup, toValidationError } from './replies.js';

export const xack = defineCommand({
  ...ONE_KEY,
  name: 'xack',
  id: 389,
  arity: -4,
  flags: ['write', 'fast'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Acknowledges pending entries of a group, and returns their number.',
  syntax: 'key group id...',
  complexity: 'O(log N) for each id, with N pending entries',
  execute({ keyspace }, args) {
    const group = Stream.find(keyspace, args[0]!)?.group(args[1]!);
    if (group === undefined) return 0;
    const ids = parseIds(args.slice(2));
    return ids instanceof ErrorReply ? ids : ids.filter((id) => group.acknowledge(id)).length;
  },
});

interface Query {
  readonly minIdleMs: number;
  readonly start: StreamId;
  readonly end: StreamId;
  readonly count: number;
  readonly consumerName: Buffer | undefined;
}

/** Returns undefined for the summary form of the command. */
function parse(args: readonly Buffer[]): Query | undefined | ErrorReply {
  if (args.length === 2) return undefined;
  if (args.length < 5 || args.length > 8) return SYNTAX_ERROR;
  const hasIdle = isKeyword(args[2]!, 'IDLE');
  const minIdleMs = hasIdle ? parseInteger(args[3]!) : 0;
  if (minIdleMs === undefined) return NOT_AN_INTEGER;
  const [startArg, endArg, countArg, consumerName] = args.slice(hasIdle ? 4 : 2);
  if (countArg === undefined) return SYNTAX_ERROR;
  const count = parseInteger(countArg);
  if (count === undefined) return NOT_AN_INTEGER;
  const start = parseStart(startArg!);
  if (start instanceof ErrorReply) return start;
  const end = parseEnd(endArg!);
  if (end instanceof ErrorReply) return end;
  return {
    minIdleMs: clampToSafe(minIdleMs),
    start,
    end,
    count: Math.max(0, clampToSafe(count)),
    consumerName,
  };
}

function summarizePending(group: StreamGroup): Reply {
  const [first] = group.pendingRange(0n, MAX_ID, 1);
  if (first === undefined) return [0, null, null, NULL_ARRAY];
  const owners = group.consumers().flatMap((consumer) => {
    const count = group.pendingCount(consumer);
    return count === 0 ? [] : [[consumer.name, encodeInteger(count)]];
  });
  return [group.pendingCount(), formatStreamId(first.id), formatStreamId(group.lastPendingId!), owners];
}

function listPending(
  group: StreamGroup,
  { minIdleMs, start, end, count, consumerName }: Query,
  nowMs: number,
): Reply {
  const consumer = consumerName && group.consumer(consumerName);
  if (consumerName !== undefined && consumer === undefined) return [];
  const deliveredByMs = minIdleMs > 0 ? nowMs - minIdleMs : Number.POSITIVE_INFINITY;
  return group
    .pendingRange(start, end, count, { consumer, deliveredByMs })
    .map((entry) => [
      formatStreamId(entry.id),
      consumerName ?? group.nameOfOwner(entry),
      Math.max(0, nowMs - entry.deliveredAtMs),
      toInteger(entry.deliveries),
    ]);
}

export const xpending = defineCommand({
  ...ONE_KEY,
  name: 'xpending',
  id: 390,
  arity: -3,
  flags: ['readonly'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Returns the entries that consumers of a group have received and not acknowledged.',
  syntax: 'key group [[IDLE min-idle-time] first-id last-id count [consumer]]',
  complexity: 'O(N) for N entries that are looked at, or N consumers in the summary',
  validate: (args) => toValidationError(parse(args)),
  estimateElements(sizes, args) {
    const query = parse(args);
    if (query === undefined || query instanceof ErrorReply) return 0;
    const pendingCount = estimatePending(sizes, args[0]!, args[1]!, query.consumerName);
    // With IDLE it may skip any number of entries.
    return query.minIdleMs > 0 ? pendingCount : Math.min(pendingCount, query.count);
  },
  execute({ keyspace, nowMs }, args) {
    const query = parse(args);
    if (query instanceof ErrorReply) return query;
    const group = Stream.find(keyspace, args[0]!)?.group(args[1]!);
    if (group === undefined) return noKeyOrGroup(args[0]!, args[1]!);
    return query === undefined ? summarizePending(group) : listPending(group, query, nowMs);
  },
});
