/**
 * XINFO STREAM key [FULL [COUNT count]], XINFO GROUPS key, XINFO CONSUMERS key group
 *
 * Unlike in Redis, there is no radix tree. `radix-tree-keys` is the number of blocks (`types/stream/stream.ts`), and
 * `radix-tree-nodes` one more.
 */

import { tracksActiveTime } from '../../base/legacy/entry-rules.js';
import { FIRST_LEVEL } from '../../base/levels.js';
import {
  clampToSafe,
  isKeyword,
  NO_SUCH_KEY,
  NOT_AN_INTEGER,
  parseInteger,
  toInteger,
} from '../../keyspace/arguments.js';
import { isArrayReply, MapReply, type Reply } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import { NEVER_ACTIVE, type StreamGroup, UNKNOWN } from '../../types/stream/stream-group.js';
import { formatStreamId, MAX_ID } from '../../types/stream/stream-id.js';
import { type CommandDefinition, defineCommand, type ExecutionContext } from '../definition.js';
import { GroupProgress } from './progress.js';
import { entryReply, noGroup } from './replies.js';
import { withSubcommands, wrongOptions } from './subcommands.js';

/** Entries and pending entries that FULL lists without COUNT. */
const DEFAULT_COUNT = 10;

type Fields = Readonly<Record<string, Reply>>;

function toMapReply(fields: Fields): MapReply {
  return new MapReply(Object.entries(fields).map(([name, value]) => [Buffer.from(name, 'latin1'), value]));
}

function describePosition(group: StreamGroup, progress: GroupProgress): Fields {
  const lag = progress.computeLag(group);
  return {
    'last-delivered-id': formatStreamId(group.lastId),
    'entries-read': group.entriesRead === UNKNOWN ? null : toInteger(group.entriesRead),
    lag: lag === undefined ? null : toInteger(BigInt.asIntN(64, lag)),
  };
}

function describeCounters(stream: Stream): Fields {
  const { blockCount } = stream;
  return {
    length: stream.length,
    'radix-tree-keys': blockCount,
    'radix-tree-nodes': blockCount + 1,
    'last-generated-id': formatStreamId(stream.lastId),
    'max-deleted-entry-id': formatStreamId(stream.maxDeletedId),
    'entries-added': toInteger(stream.entriesAdded),
    'recorded-first-entry-id': formatStreamId(stream.firstId),
  };
}

function fullGroup(group: StreamGroup, progress: GroupProgress, count: number, level: number): Reply {
  return toMapReply({
    name: group.name,
    ...describePosition(group, progress),
    'pel-count': group.pendingCount(),
    pending: group
      .pendingRange(0n, MAX_ID, count)
      .map((entry) => [
        formatStreamId(entry.id),
        group.nameOfOwner(entry),
        entry.deliveredAtMs,
        toInteger(entry.deliveries),
      ]),
    consumers: group.consumers().map((consumer) =>
      toMapReply({
        name: consumer.name,
        'seen-time': consumer.seenAtMs,
        ...(tracksActiveTime(level) && { 'active-time': consumer.activeAtMs }),
        'pel-count': group.pendingCount(consumer),
        pending: group
          .pendingRange(0n, MAX_ID, count, { consumer })
          .map((entry) => [formatStreamId(entry.id), entry.deliveredAtMs, toInteger(entry.deliveries)]),
      }),
    ),
  });
}

function describeStream({ keyspace, level = FIRST_LEVEL }: ExecutionContext, args: readonly Buffer[]): Reply {
  const stream = Stream.find(keyspace, args[1]!);
  if (stream === undefined) return NO_SUCH_KEY;
  const [full, option, arg, ...others] = args.slice(2);
  if (full === undefined)
    return toMapReply({
      ...describeCounters(stream),
      groups: stream.groupCount,
      'first-entry': stream.range(0n, MAX_ID, 1).map(entryReply)[0] ?? null,
      'last-entry': stream.range(0n, MAX_ID, 1, true).map(entryReply)[0] ?? null,
    });
  const hasCount =
    option !== undefined && arg !== undefined && isKeyword(option, 'COUNT') && others.length === 0;
  if (!isKeyword(full, 'FULL') || (option !== undefined && !hasCount)) return wrongOptions('XINFO', args);
  const given = hasCount ? parseInteger(arg) : DEFAULT_COUNT;
  if (given === undefined) return NOT_AN_INTEGER;
  const count = given < 0 ? DEFAULT_COUNT : clampToSafe(given) || Number.POSITIVE_INFINITY;
  const progress = new GroupProgress(stream, level);
  return toMapReply({
    ...describeCounters(stream),
    entries: stream.range(0n, MAX_ID, count).map(entryReply),
    groups: stream.groups().map((group) => fullGroup(group, progress, count, level)),
  });
}

function describeGroups({ keyspace, level = FIRST_LEVEL }: ExecutionContext, args: readonly Buffer[]): Reply {
  const stream = Stream.find(keyspace, args[1]!);
  if (stream === undefined) return NO_SUCH_KEY;
  const progress = new GroupProgress(stream, level);
  return stream.groups().map((group) =>
    toMapReply({
      name: group.name,
      consumers: group.consumerCount,
      pending: group.pendingCount(),
      ...describePosition(group, progress),
    }),
  );
}

function describeConsumers(
  { keyspace, nowMs, level = FIRST_LEVEL }: ExecutionContext,
  args: readonly Buffer[],
): Reply {
  const stream = Stream.find(keyspace, args[1]!);
  if (stream === undefined) return NO_SUCH_KEY;
  const group = stream.group(args[2]!);
  if (group === undefined) return noGroup(args[1]!, args[2]!);
  return group.consumers().map((consumer) =>
    toMapReply({
      name: consumer.name,
      pending: group.pendingCount(consumer),
      idle: Math.max(0, nowMs - consumer.seenAtMs),
      ...(tracksActiveTime(level) && {
        inactive:
          consumer.activeAtMs === NEVER_ACTIVE ? NEVER_ACTIVE : Math.max(0, nowMs - consumer.activeAtMs),
      }),
    }),
  );
}

/** Converts the timestamps in the reply to FULL to the client's clock. In a pending entry the time is the second-to-last item. */
function withTimesBehind(reply: Reply, aheadMs: number, name = ''): Reply {
  const shifted = (atMs: Reply): Reply => (typeof atMs === 'number' ? atMs - aheadMs : atMs);
  if (reply instanceof MapReply)
    return new MapReply(
      reply.entries.map(([key, value]) => [
        key,
        withTimesBehind(value, aheadMs, Buffer.isBuffer(key) ? key.toString('latin1') : ''),
      ]),
    );
  if (name === 'seen-time' || (name === 'active-time' && reply !== NEVER_ACTIVE)) return shifted(reply);
  if (!isArrayReply(reply) || name === 'entries') return reply;
  return reply.map((item) =>
    name === 'pending' && isArrayReply(item)
      ? item.with(-2, shifted(item.at(-2)!))
      : withTimesBehind(item, aheadMs),
  );
}

export const xinfo: CommandDefinition = defineCommand({
  ...withSubcommands('xinfo', [
    {
      name: 'consumers',
      arity: 4,
      usage: '<key> <group>',
      summary: 'List the consumers of a group.',
      execute: describeConsumers,
    },
    {
      name: 'groups',
      arity: 3,
      usage: '<key>',
      summary: 'List the groups of a stream.',
      execute: describeGroups,
    },
    {
      name: 'stream',
      arity: -3,
      usage: '<key> [FULL [COUNT <count>]]',
      summary: 'Describe a stream; with FULL also its entries, groups and consumers.',
      execute: describeStream,
    },
  ]),
  id: 393,
  flags: ['readonly'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Describes a stream, its groups or the consumers of a group.',
  syntax: '(CONSUMERS|GROUPS|STREAM) key [argument...]',
  complexity: 'O(N) for N groups, consumers or entries that are returned',
  timedFromArguments: 3,
  estimateElements(sizes, [, key, , , limit]) {
    // Only STREAM FULL COUNT has that many arguments.
    const count = limit && parseInteger(limit);
    if (count === undefined || count < 0) return 0;
    const stream = Stream.find(sizes.keyspace, key!);
    const bound = clampToSafe(count) || Number.POSITIVE_INFINITY;
    return stream === undefined ? 0 : Math.min(bound, stream.length) + Math.min(bound, stream.pendingCount);
  },
  estimateBytes: (sizes, args, count) =>
    count === 0 ? 0 : sizes.measure(args[1]!, [{ first: 0, end: count }]),
  onOtherClock: (args, aheadMs) => ({
    definition: xinfo,
    args,
    restore: (reply) => withTimesBehind(reply, aheadMs),
  }),
});
