import {
  ErrorReply,
  isArrayReply,
  MapReply,
  PairsReply,
  type Reply,
  SetReply,
  SimpleString,
} from './reply.js';

const MEMBER_BYTES = 16;

/** Returns the approximate size of a reply. It decides which replies sessions remember, so it must not change within a level. */
export function estimateReplyBytes(reply: Reply): number {
  if (Buffer.isBuffer(reply)) return reply.length;
  if (isArrayReply(reply)) {
    let sum = 0;
    for (const member of reply) sum += MEMBER_BYTES + estimateReplyBytes(member);
    return sum;
  }
  if (reply instanceof SetReply) return estimateReplyBytes(reply.members);
  if (reply instanceof MapReply) return estimateReplyBytes(reply.entries);
  if (reply instanceof PairsReply) return estimateReplyBytes(reply.pairs);
  if (reply instanceof ErrorReply || reply instanceof SimpleString) return reply.text.length;
  return 0;
}
