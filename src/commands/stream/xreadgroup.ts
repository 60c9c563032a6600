/**
 * XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]
 *
 * `execute` never waits. When it replies with a null array it has changed nothing: as in Redis 7.0, a consumer is created when it
 * is first served.
 */

import { getLevel } from '../../base/levels.js';
import { ErrorReply, NestedMapReply, NULL_ARRAY, type Reply } from '../../keyspace/reply.js';
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { Stream } from '../../types/stream/stream.js';
import type { StreamGroup } from '../../types/stream/stream-group.js';
import { formatStreamId, MAX_ID, type StreamId } from '../../types/stream/stream-id.js';
import { defineCommand, type ExecutionContext } from '../definition.js';
import { MOVING_KEYS } from '../shapes.js';
import { countUndelivered, getBlockingGroupRead } from './blocking-reads.js';
import { touchConsumer } from './consumers.js';
import { estimateRead } from './estimates.js';
import { GroupProgress } from './progress.js';
import { getReadKeyShape, parseReadRequest, type ReadRequest } from './read-request.js';
import { entryReply, noKeyOrGroup } from './replies.js';

/** Delivers entries that no consumer of the group has received yet. Returns undefined if there are none. */
function deliverNew(
  stream: Stream,
  group: StreamGroup,
  request: ReadRequest,
  context: ExecutionContext,
): Reply | undefined {
  const ids = stream.ids(group.lastId + 1n, MAX_ID, request.count);
  if (ids.length === 0) return undefined;
  const reply = new ReplyBuilder(context).build(ids, (id) =>
    entryReply({ id, fields: stream.readFields(id)! }),
  );
  recordDeliveries(context, stream, group, request.group!.consumer, ids, request.skipsPending);
  return reply;
}

/** Advances the group past its next entries, which become pending for the consumer. */
export function recordDeliveries(
  context: ExecutionContext,
  stream: Stream,
  group: StreamGroup,
  consumer: Buffer,
  ids: readonly StreamId[],
  skipsPending = false,
): void {
  const { nowMs } = context;
  const owner = touchConsumer(context, stream, group, consumer).number;
  const progress = new GroupProgress(stream, getLevel(context));
  for (const id of ids) {
    progress.advance(group, id);
    if (!skipsPending) group.putPending({ id, owner, deliveredAtMs: nowMs, deliveries: 1n });
  }
  group.save();
}

/** Redelivers the consumer's pending entries after an id. An entry that is no longer in the stream comes without fields. */
function deliverAgain(
  stream: Stream,
  group: StreamGroup,
  request: ReadRequest,
  context: ExecutionContext,
  after: StreamId,
): Reply {
  const { nowMs } = context;
  const consumer = touchConsumer(context, stream, group, request.group!.consumer, { isActive: false });
  const pendingEntries = group.pendingRange(after + 1n, MAX_ID, request.count, { consumer });
  return new ReplyBuilder(context).build(pendingEntries, (pending) => {
    const fields = stream.readFields(pending.id);
    if (fields !== undefined)
      group.putPending({ ...pending, deliveredAtMs: nowMs, deliveries: pending.deliveries + 1n });
    return [formatStreamId(pending.id), fields ?? NULL_ARRAY];
  });
}

export const xreadgroup = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: getReadKeyShape,
  name: 'xreadgroup',
  id: 387,
  arity: -7,
  flags: ['write', 'blocking'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Delivers new or pending entries of streams to a consumer of a group.',
  syntax: '(GROUP group consumer) [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key... id...',
  complexity: 'O(M log N) for each stream of N entries, M of which are returned',
  keyAccess: ['read'],
  validate(args) {
    const request = parseReadRequest(args, true);
    return request instanceof ErrorReply ? request : checkNameLengths([request.group!.consumer]);
  },
  getBlockingRequest: (args) => getBlockingGroupRead(args, quoinWokenRead),
  estimateElements: (sizes, args) => estimateRead(sizes, parseReadRequest(args, true)),
  execute(context, args) {
    const { keyspace } = context;
    const request = parseReadRequest(args, true);
    if (request instanceof ErrorReply) return request;
    const { name } = request.group!;
    const streams: Stream[] = [];
    for (const key of request.keys) {
      const stream = Stream.find(keyspace, key);
      if (stream?.group(name) === undefined)
        return noKeyOrGroup(key, name, ' in XREADGROUP with GROUP option');
      streams.push(stream);
    }
    const found: [Reply, Reply][] = [];
    for (const [n, stream] of streams.entries()) {
      // The group is read again, because a key may be listed twice.
      const group = stream.group(name)!;
      const id = request.ids[n];
      const entries =
        typeof id === 'bigint'
          ? deliverAgain(stream, group, request, context, id)
          : deliverNew(stream, group, request, context);
      if (entries !== undefined) found.push([request.keys[n]!, entries]);
    }
    return found.length === 0 ? NULL_ARRAY : new NestedMapReply(found);
  },
});

/**
 * XREADGROUP of one stream for a consumer that was blocked. Redis gives such a consumer different errors if the stream or the
 * group is gone.
 */
export const quoinWokenRead = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: getReadKeyShape,
  name: 'quoin.woken-read',
  id: 439,
  arity: xreadgroup.arity,
  flags: ['write'],
  category: 'stream',
  summary: 'Delivers new entries of a stream to a consumer that has waited.',
  estimateElements: (sizes, args) => estimateRead(sizes, parseReadRequest(args, true)),
  execute(context, args) {
    const request = parseReadRequest(args, true);
    if (request instanceof ErrorReply) return request;
    const count = countUndelivered(context.keyspace, request.keys[0]!, request.group!.name);
    if (count instanceof ErrorReply) return count;
    // The state machine runs it as a client command, so that its changes are undone if it hits a damaged record.
    const { control, bucketId = 0 } = context;
    return control?.execute(bucketId, xreadgroup.id, args) ?? xreadgroup.execute(context, args);
  },
});
