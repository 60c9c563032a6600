/**
 * Messages that a script publishes. Every replica may run the script, so none of them sends the messages: they are attached to
 * its reply, and the node that received the client's request publishes them.
 *
 *   reply = [mark, reply of the script, (kind, channel, payload)*]; without messages the reply alone
 */

import { readPackedMembers } from '../../keyspace/packed-replies.js';
import { isArrayReply, PackedReply, type Reply, SimpleString } from '../../keyspace/reply.js';

export interface PublishedMessage {
  readonly channel: Buffer;
  readonly payload: Buffer;
  readonly isSharded: boolean;
}

/** A status reply of a script never contains a newline, so it cannot be mistaken for this mark. */
const MARK = 'published\n';
const FIELDS_PER_MESSAGE = 3;

export function withMessages(reply: Reply, messages: readonly PublishedMessage[]): Reply {
  if (messages.length === 0) return reply;
  const fields = messages.flatMap(({ channel, payload, isSharded }) => [Number(isSharded), channel, payload]);
  return [new SimpleString(MARK), reply, ...fields];
}

function listMembers(reply: Reply): Iterable<Reply> {
  if (reply instanceof PackedReply) return readPackedMembers(reply);
  return isArrayReply(reply) ? reply : [];
}

/** Separates the reply of a script from its messages. */
export function splitMessages(reply: Reply): {
  readonly reply: Reply;
  readonly messages: readonly PublishedMessage[];
} {
  const [first] = listMembers(reply);
  if (!(first instanceof SimpleString) || first.text !== MARK) return { reply, messages: [] };
  const [, own = null, ...fields] = listMembers(reply);
  const messages: PublishedMessage[] = [];
  for (let i = 0; i < fields.length; i += FIELDS_PER_MESSAGE) {
    const [kind, channel, payload] = fields.slice(i, i + FIELDS_PER_MESSAGE);
    if (Buffer.isBuffer(channel) && Buffer.isBuffer(payload))
      messages.push({ channel, payload, isSharded: kind === 1 });
  }
  return { reply: own, messages };
}
