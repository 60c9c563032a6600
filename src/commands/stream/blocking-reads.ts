/** What XREAD and XREADGROUP wait for with BLOCK (`commands/blocking.ts`). */

import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { Stream } from '../../types/stream/stream.js';
import { formatStreamId, MAX_ID, type StreamId } from '../../types/stream/stream-id.js';
import { type CommandDefinition, type Demand, defineCommand, type Waiting } from '../definition.js';
import { MOVING_KEYS } from '../shapes.js';
import { getReadKeyShape, parseReadRequest, type ReadRequest } from './read-request.js';

const STREAM_GONE = new ErrorReply('WRONG_ARGUMENTS', 'UNBLOCKED the stream key no longer exists');
const GROUP_GONE = new ErrorReply(
  'WRONG_ARGUMENTS',
  'NOGROUP the consumer group this client was blocked on no longer exists',
);

/** Replies with the arguments of an XREAD in which each `$` is replaced by the last id of its stream, so that it stays the same while the client waits. */
export const quoinStreamEnds = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: getReadKeyShape,
  name: 'quoin.stream-ends',
  id: 438,
  arity: -4,
  flags: ['readonly'],
  category: 'stream',
  summary: 'Replaces $ in the arguments of XREAD.',
  execute({ keyspace }, args) {
    const request = parseReadRequest(args, false);
    if (request instanceof ErrorReply) return request;
    const ids = request.ids.map((id, n) =>
      formatStreamId(typeof id === 'bigint' ? id : (Stream.find(keyspace, request.keys[n]!)?.lastId ?? 0n)),
    );
    return [...args.slice(0, request.idsAt), ...ids];
  },
});

/** Returns the arguments of the same command for only the nth stream. */
function argumentsFor({ keys, idsAt }: ReadRequest, args: readonly Buffer[], n: number): Buffer[] {
  return [...args.slice(0, idsAt - keys.length), keys[n]!, args[idsAt + n]!];
}

function countAfter(stream: Stream, id: StreamId): number {
  // The entries are counted, because a count that is too high would wake clients again and again for nothing.
  return id >= stream.lastId ? 0 : stream.countEntries() - stream.countBefore(id + 1n);
}

export function getBlockingRead(args: readonly Buffer[]): Waiting | undefined {
  const request = parseReadRequest(args, false);
  if (request instanceof ErrorReply || request.blockMs === undefined) return undefined;
  const demands = request.keys.map((key, n): Demand => {
    const id = request.ids[n];
    const after = typeof id === 'bigint' ? id : MAX_ID;
    return {
      key,
      waitQueue: `after ${after}`,
      maxCount: 0,
      args: argumentsFor(request, args, n),
      countAvailable(keyspace) {
        const stream = Stream.find(keyspace, key);
        return stream === undefined ? 0 : countAfter(stream, after);
      },
    };
  });
  const preparation = request.ids.includes('$') ? quoinStreamEnds : undefined;
  return { timeoutMs: request.blockMs, demands, preparation };
}

/**
 * Returns the number of entries that a group has not delivered, or the error for a blocked consumer if the stream or the group is
 * gone.
 */
export function countUndelivered(keyspace: KeySpace, key: Buffer, name: Buffer): number | ErrorReply {
  const record = keyspace.find(key);
  const isStream = record !== undefined && getStoredType(record.value) === 'stream';
  const stream = isStream ? Stream.find(keyspace, key) : undefined;
  if (stream === undefined) return STREAM_GONE;
  const group = stream.group(name);
  return group === undefined ? GROUP_GONE : countAfter(stream, group.lastId);
}

export function getBlockingGroupRead(args: readonly Buffer[], woken: CommandDefinition): Waiting | undefined {
  const request = parseReadRequest(args, true);
  if (request instanceof ErrorReply || request.blockMs === undefined) return undefined;
  // A read of pending entries always replies at once.
  if (request.ids.some((id) => id !== '>')) return undefined;
  const { name } = request.group!;
  const demands = request.keys.map(
    (key, n): Demand => ({
      key,
      waitQueue: `group ${name.toString('latin1')}`,
      maxCount: request.count,
      args: argumentsFor(request, args, n),
      countAvailable(keyspace) {
        const count = countUndelivered(keyspace, key, name);
        // All consumers are woken, and get the error.
        return count instanceof ErrorReply ? Number.POSITIVE_INFINITY : count;
      },
    }),
  );
  return { timeoutMs: request.blockMs, demands, woken };
}
