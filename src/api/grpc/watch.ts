/** `KV.Watch`: the changes of a bucket, one reply for each transaction. */
import type { ServerWritableStream } from '@grpc/grpc-js';
import { LIMITS } from '../../base/limits.js';
import { CHANGE_TYPES } from '../../keyspace/change.js';
import type { WatchEvent } from '../../services/watch/watch.js';
import { EventStream, listWatchNeeds } from '../operations/watch.js';
import type { GrpcGateway } from './gateway.js';
import type { ChangeMessage, WatchReply, WatchRequest } from './messages.js';
import { fieldToBuffer, resolveBucket } from './operations.js';
import { sendWhenItFits } from './replies.js';

const NOTHING = Buffer.alloc(0);
/** `CHANGE_TYPE_RESET` has the enum value after those of `CHANGE_TYPES`. */
const RESET = { type: CHANGE_TYPES.length, key: NOTHING, value: NOTHING, version: 0 };

function toChangeMessages(
  { kind, changes }: WatchEvent,
  positions: readonly string[],
): readonly ChangeMessage[] {
  if (kind === 'reset') return [{ ...RESET, position: positions[0]!, endsCommit: true }];
  return changes.map(({ type, ...change }, at) => ({
    ...change,
    type: CHANGE_TYPES.indexOf(type),
    position: positions[at]!,
    endsCommit: at === changes.length - 1,
  }));
}

/** Resolves when the client has ended the call. */
export async function streamWatch(
  gateway: GrpcGateway,
  call: ServerWritableStream<WatchRequest, WatchReply>,
): Promise<void> {
  const { request } = call;
  const watched = {
    bucket: resolveBucket(gateway, request.bucket),
    prefix: fieldToBuffer(request.prefix),
    after: request.after || undefined,
  };
  const stream = new EventStream(gateway.node, watched, gateway.guard(listWatchNeeds(watched)));
  call.on('cancelled', () => stream.close());
  try {
    while (!stream.isClosed) {
      const events = await stream.next(LIMITS.watchProgressMs);
      const replies = events.map((event) => ({
        changes: toChangeMessages(event, stream.formatChangePositions(event)),
        position: stream.formatPosition(event),
      }));
      const { position } = stream;
      if (events.length === 0 && position !== undefined) replies.push({ changes: [], position });
      for (const reply of replies) {
        const sizeBytes = reply.changes.reduce((sum, { value }) => sum + value.length, 0);
        await sendWhenItFits(call, reply, sizeBytes);
      }
    }
  } finally {
    stream.close();
  }
}
