/** Sends a long reply as JSON while the client reads it, so that the whole text never exists in memory. */
import { Readable } from 'node:stream';
import { replyToJson } from '../../base/encoding/plain-reply.js';
import { readPackedMembers } from '../../keyspace/packed-replies.js';
import { PackedReply, type Reply, splitAggregate } from '../../keyspace/reply.js';
import { toPlainReply } from '../operations/collection-call.js';

/** A multiple of three, so that the parts of a long value can be encoded as base64 one by one. */
const STEP_BYTES = 96 * 1024;

function* encodeLongValue(value: Buffer): Generator<string> {
  yield '{"base64":"';
  for (let at = 0; at < value.length; at += STEP_BYTES) yield value.toString('base64', at, at + STEP_BYTES);
  yield '"}';
}

/** Yields the text of `replyToJson(toPlainReply(reply))`. */
function* encode(reply: Reply): Generator<string> {
  const aggregate =
    reply instanceof PackedReply
      ? { shape: reply.shape, members: readPackedMembers(reply) }
      : splitAggregate(reply);
  if (aggregate === undefined) {
    if (Buffer.isBuffer(reply) && reply.length > STEP_BYTES) yield* encodeLongValue(reply);
    else yield JSON.stringify(replyToJson(toPlainReply(reply)));
    return;
  }
  const isFlattened = aggregate.shape === 'map' || aggregate.shape === 'pairs';
  let separator = '';
  yield '[';
  for (const member of aggregate.members)
    for (const item of isFlattened ? (member as readonly Reply[]) : [member]) {
      yield separator;
      yield* encode(item);
      separator = ',';
    }
  yield ']';
}

function* encodeDocument(reply: Reply): Generator<string> {
  let text = '{"reply":';
  for (const part of encode(reply)) {
    text += part;
    if (text.length < STEP_BYTES) continue;
    yield text;
    text = '';
  }
  yield `${text}}`;
}

export function streamReplyAsJson(reply: Reply): Readable {
  return Readable.from(encodeDocument(reply), { objectMode: false });
}
