/** Sends a long reply as JSON while the client reads it, so that the whole text never exists in memory. */
import { Readable } from 'node:stream';
import { replyToJson } from '../../base/encoding/plain-reply.js';
import { readPackedMembers } from '../../keyspace/packed-replies.js';
import { PackedReply, type Reply, splitAggregate } from '../../keyspace/reply.js';
import { toPlainReply } from '../operations/collection-call.js';

/** A multiple of three, so that the parts of a long value can be encoded as base64 one by one. */
export const JSON_STEP_BYTES = 96 * 1024;

function* encodeLongValue(value: Buffer): Generator<string> {
  yield '{"base64":"';
  for (let at = 0; at < value.length; at += JSON_STEP_BYTES)
    yield value.toString('base64', at, at + JSON_STEP_BYTES);
  yield '"}';
}

function encodePlainScalar(reply: Reply): Iterable<string> {
  if (Buffer.isBuffer(reply) && reply.length > JSON_STEP_BYTES) return encodeLongValue(reply);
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

function* joinIntoSteps(parts: Iterable<string>): Generator<string> {
  let text = '';
  for (const part of parts) {
    text += part;
    if (text.length < JSON_STEP_BYTES) continue;
    yield text;
    text = '';
  }
  if (text !== '') yield text;
}

export function streamJsonParts(parts: Iterable<string>): Readable {
  return Readable.from(joinIntoSteps(parts), { objectMode: false });
}

function* encodeDocument(reply: Reply): Generator<string> {
  yield '{"reply":';
  yield* encodeJsonReply(reply, encodePlainScalar);
  yield '}';
}

export function streamReplyAsJson(reply: Reply): Readable {
  return streamJsonParts(encodeDocument(reply));
}
