/** XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]. `execute` never waits. */

import { ErrorReply, isArrayReply, NestedMapReply, NULL_ARRAY, type Reply } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import { MAX_ID } from '../../types/stream/stream-id.js';
import { defineCommand } from '../definition.js';
import { MOVING_KEYS } from '../shapes.js';
import { getBlockingRead } from './blocking-reads.js';
import { estimateRead } from './estimates.js';
import { getReadKeyShape, parseReadRequest } from './read-request.js';
import { buildRangeReply, toValidationError } from './replies.js';

export const xread = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: getReadKeyShape,
  name: 'xread',
  id: 386,
  arity: -4,
  flags: ['readonly', 'blocking'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Returns the entries of streams that come after the given ids.',
  syntax: '[COUNT count] [BLOCK milliseconds] STREAMS key... id...',
  complexity: 'O(log N+M) for each stream of N entries, M of which are returned',
  validate: (args) => toValidationError(parseReadRequest(args, false)),
  getBlockingRequest: getBlockingRead,
  estimateElements: (sizes, args) => estimateRead(sizes, parseReadRequest(args, false)),
  execute(context, args) {
    const { keyspace } = context;
    const request = parseReadRequest(args, false);
    if (request instanceof ErrorReply) return request;
    const found: [Reply, Reply][] = [];
    for (const [n, key] of request.keys.entries()) {
      const stream = Stream.find(keyspace, key);
      const id = request.ids[n];
      if (stream === undefined || typeof id !== 'bigint') continue;
      const entries = buildRangeReply(context, stream, { start: id + 1n, end: MAX_ID, count: request.count });
      if (!isArrayReply(entries) || entries.length > 0) found.push([key, entries]);
    }
    return found.length === 0 ? NULL_ARRAY : new NestedMapReply(found);
  },
});
