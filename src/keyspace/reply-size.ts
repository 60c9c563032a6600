/** Measures replies. */
import { DroppedReply, ErrorReply, getReplyMembers, PackedReply, type Reply, SimpleString } from './reply.js';

export const REPLY_MEMBER_BYTES = 16;
export const MIN_PACKED_VALUES = 128;
/** Beside values of this average size their objects hardly count, and packing would copy them. */
const MAX_PACKED_VALUE_BYTES = 1024;

/** Returns the approximate size of a reply. It decides which replies sessions remember, so it must not change within a level. */
export function estimateReplyBytes(reply: Reply): number {
  if (Buffer.isBuffer(reply)) return reply.length;
  if (typeof reply !== 'object') return 0;
  if (reply instanceof SimpleString) return reply.text.length;
  if (reply instanceof PackedReply || reply instanceof DroppedReply) return reply.estimatedBytes;
  if (reply instanceof ErrorReply) return reply.text.length;
  let sum = 0;
  for (const member of getReplyMembers(reply) ?? []) sum += estimateMemberBytes(member);
  return sum;
}

/** Returns what a member adds to the estimate of its aggregate. */
export function estimateMemberBytes(member: Reply): number {
  return REPLY_MEMBER_BYTES + estimateReplyBytes(member);
}

/** Counts the reply and all that is nested in it. */
export function countReplyValues(reply: Reply): number {
  const members = getReplyMembers(reply);
  if (members === undefined) return reply instanceof PackedReply ? reply.valueCount : 1;
  let count = 1;
  for (const member of members) count += countReplyValues(member);
  return count;
}

export function isWorthPacking(valueCount: number, estimatedBytes: number): boolean {
  return valueCount >= MIN_PACKED_VALUES && estimatedBytes < valueCount * MAX_PACKED_VALUE_BYTES;
}

export function hasPackedPart(reply: Reply): boolean {
  return getReplyMembers(reply)?.some(hasPackedPart) ?? reply instanceof PackedReply;
}
