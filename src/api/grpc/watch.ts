/** `KV.Watch`: the changes of a bucket, one reply for each transaction. */
import type { ServerWritableStream } from '@grpc/grpc-js';
import { LIMITS } from '../../base/limits.js';
import { SNAPSHOT_POSITION } from '../../base/watch/position-text.js';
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

/** Clients refuse a longer message by default. */
const DEFAULT_RECEIVED_BYTES = 4 * 1024 * 1024;
/** The tags, lengths and numbers of a change take at most this much. */
const CHANGE_FRAMING_BYTES = 32;

/**
 * The positions of many small changes are longer than the changes. A client that refuses their reply could never pass that commit,
 * so a reply that they alone would make too long has none inside the commit. A watcher that resumes there is reset.
 */
function fitPositions({ changes }: WatchEvent, positions: readonly string[]): readonly string[] {
  const changeBytes = changes.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  const replyBytes = positions.reduce(
    (sum, { length }) => sum + length + CHANGE_FRAMING_BYTES,
    changeBytes + positions.at(-1)!.length,
  );
  if (replyBytes <= DEFAULT_RECEIVED_BYTES || changeBytes > DEFAULT_RECEIVED_BYTES) return positions;
  return positions.map((position, at) => (at === positions.length - 1 ? position : SNAPSHOT_POSITION));
}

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
        changes: toChangeMessages(event, fitPositions(event, stream.formatChangePositions(event))),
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
