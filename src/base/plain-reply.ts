/** Replies of commands as bucket handles get them, and their form in JSON. */
import { LIMITS } from './limits.js';

/** The shapes of RESP2: maps and pairs are flat lists, and scores are text. */
export type PlainReply = null | number | Buffer | readonly PlainReply[];

type JsonReply = null | number | string | { readonly base64: string } | readonly JsonReply[];

/** Bytes become text where that gives the same bytes again. Long ones always become base64, since escapes can make a text six times as long. */
export function replyToJson(reply: PlainReply): JsonReply {
  if (reply === null || typeof reply === 'number') return reply;
  if (!Buffer.isBuffer(reply)) return reply.map(replyToJson);
  const text = reply.length > LIMITS.maxPipelinedValueBytes ? undefined : reply.toString('utf8');
  return text === undefined || text.includes('\ufffd') ? { base64: reply.toString('base64') } : text;
}
