/** Command replies as bucket handles receive them, and their JSON encoding. */
import { LIMITS } from '../limits.js';

/** The shapes of RESP2: maps and pairs are flat lists, and scores are text. */
export type PlainReply = null | number | Buffer | readonly PlainReply[];

type JsonReply = null | number | string | { readonly base64: string } | readonly JsonReply[];

/**
 * Encodes bytes as text if they round-trip as UTF-8. Long values always become base64, since escaping can make text six times as
 * long.
 */
export function replyToJson(reply: PlainReply): JsonReply {
  if (reply === null || typeof reply === 'number') return reply;
  if (!Buffer.isBuffer(reply)) return reply.map(replyToJson);
  const text = reply.length > LIMITS.maxPipelinedValueBytes ? undefined : reply.toString('utf8');
  return text === undefined || text.includes('\ufffd') ? { base64: reply.toString('base64') } : text;
}
