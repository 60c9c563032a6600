/** Estimates how many entries, or pending entries, the commands on streams read. */

import { ErrorReply } from '../../keyspace/reply.js';
import type { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { Stream } from '../../types/stream/stream.js';
import type { StreamId } from '../../types/stream/stream-id.js';
import type { ReadRequest } from './read-request.js';

export function estimateRange(
  sizes: CollectionSizes,
  key: Buffer,
  start: StreamId,
  end: StreamId,
  limit: number,
): number {
  return sizes.countPart(key, limit, () => {
    const stream = Stream.find(sizes.keyspace, key);
    return stream === undefined ? 0 : stream.countBefore(end) - stream.countBefore(start) + 1;
  });
}

/** Without `consumerName` it counts the pending entries of the whole group. */
export function estimatePending(
  { keyspace }: CollectionSizes,
  key: Buffer,
  groupName: Buffer,
  consumerName?: Buffer,
): number {
  const group = Stream.find(keyspace, key)?.group(groupName);
  const consumer = consumerName && group?.consumer(consumerName);
  return consumerName !== undefined && consumer === undefined ? 0 : (group?.pendingCount(consumer) ?? 0);
}

/** For XREAD and XREADGROUP. */
export function estimateRead(sizes: CollectionSizes, request: ReadRequest | ErrorReply): number {
  if (request instanceof ErrorReply) return 0;
  const { keys, ids, count, group } = request;
  const estimateStream = (key: Buffer, id: ReadRequest['ids'][number]): number => {
    if (id === '$') return 0;
    if (group !== undefined && id !== '>')
      return Math.min(count, estimatePending(sizes, key, group.name, group.consumer));
    return sizes.countPart(key, count, () => {
      const stream = Stream.find(sizes.keyspace, key);
      const lastRead = id === '>' ? group && stream?.group(group.name)?.lastId : id;
      return stream === undefined || lastRead === undefined
        ? 0
        : stream.length - stream.countBefore(lastRead);
    });
  };
  return keys.reduce((sum, key, n) => sum + estimateStream(key, ids[n]!), 0);
}
