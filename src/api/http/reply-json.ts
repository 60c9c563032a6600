/** Sends a long reply as JSON while the client reads it, so that the whole text never exists in memory. */
import { replyToJson } from '../../base/encoding/plain-reply.js';
import { readPackedMembers } from '../../keyspace/packed-replies.js';
import { PackedReply, type Reply, splitAggregate } from '../../keyspace/reply.js';
import { toPlainReply } from '../operations/collection-call.js';
import { JSON_STEP_BYTES, LongValue } from './json-stream.js';

function encodePlainScalar(reply: Reply): Iterable<string> {
  if (Buffer.isBuffer(reply) && reply.length > JSON_STEP_BYTES) return new LongValue(reply, false).encode();
  return [JSON.stringify(replyToJson(toPlainReply(reply)))];
}

/** Yields the JSON text of a reply. Aggregates become lists, as in RESP2. */
export function* encodeJsonReply(
  reply: Reply,
  encodeScalar: (scalar: Reply) => Iterable<string>,
): Generator<string> {
  const aggregate =
    reply instanceof PackedReply
      ? { shape: reply.shape, members: readPackedMembers(reply) }
      : splitAggregate(reply);
  if (aggregate === undefined) {
    yield* encodeScalar(reply);
    return;
  }
  const isFlattened = aggregate.shape === 'map' || aggregate.shape === 'pairs';
  let separator = '';
  yield '[';
  for (const member of aggregate.members)
    for (const item of isFlattened ? (member as readonly Reply[]) : [member]) {
      yield separator;
      yield* encodeJsonReply(item, encodeScalar);
      separator = ',';
    }
  yield ']';
}

export function* encodeReplyDocument(reply: Reply): Generator<string> {
  yield '{"reply":';
  yield* encodeJsonReply(reply, encodePlainScalar);
  yield '}';
}
