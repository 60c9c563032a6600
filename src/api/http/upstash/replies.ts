/** Encodes replies as the JSON of Upstash's REST API: `{"result"}` with the shapes of RESP2, or `{"error"}`. */
import { StringDecoder } from 'node:string_decoder';
import {
  BigNumberReply,
  ErrorReply,
  FormattedReply,
  type Reply,
  SimpleString,
  VerbatimReply,
} from '../../../keyspace/reply.js';
import { toPlainReply } from '../../operations/collection-call.js';
import { JSON_STEP_BYTES } from '../json-stream.js';
import { encodeJsonReply } from '../reply-json.js';

export type UpstashEncoding = 'utf8' | 'base64';

function* encodeString(bytes: Buffer, encoding: UpstashEncoding): Generator<string> {
  if (bytes.length <= JSON_STEP_BYTES) {
    yield JSON.stringify(bytes.toString(encoding));
    return;
  }
  // The decoder keeps a character that spans two steps.
  const decoder = new StringDecoder(encoding);
  yield '"';
  for (let at = 0; at < bytes.length; at += JSON_STEP_BYTES)
    yield JSON.stringify(decoder.write(bytes.subarray(at, at + JSON_STEP_BYTES))).slice(1, -1);
  yield `${decoder.end()}"`;
}

function encodeScalar(reply: Reply, encoding: UpstashEncoding): Iterable<string> {
  if (typeof reply === 'bigint') return [String(reply)];
  // The format cannot mark an error within the list that a script returns, so that error becomes its text.
  if (reply instanceof ErrorReply || reply instanceof VerbatimReply)
    return encodeString(Buffer.from(reply.text), encoding);
  if (reply instanceof BigNumberReply) return encodeString(Buffer.from(reply.digits), encoding);
  const plain = reply instanceof FormattedReply ? reply.bytes : toPlainReply(reply);
  return Buffer.isBuffer(plain) ? encodeString(plain, encoding) : [JSON.stringify(plain)];
}

export function* encodeUpstashReply(reply: Reply, encoding: UpstashEncoding): Generator<string> {
  if (reply instanceof ErrorReply) yield JSON.stringify({ error: reply.text });
  // Clients do not decode this result from base64, but they do decode an OK within a list.
  else if (reply instanceof SimpleString && reply.text === 'OK') yield '{"result":"OK"}';
  else {
    yield '{"result":';
    yield* encodeJsonReply(reply, (scalar) => encodeScalar(scalar, encoding));
    yield '}';
  }
}

export function* encodeUpstashBatch(replies: readonly Reply[], encoding: UpstashEncoding): Generator<string> {
  yield '[';
  for (const [index, reply] of replies.entries()) {
    if (index > 0) yield ',';
    yield* encodeUpstashReply(reply, encoding);
  }
  yield ']';
}
