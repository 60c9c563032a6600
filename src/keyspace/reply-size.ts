/** Measures replies. */
import { ByteSpan } from '../base/encoding/byte-span.js';
import {
  DroppedReply,
  ErrorReply,
  getReplyMembers,
  isMemberList,
  PackedReply,
  type Reply,
  type ReplyMember,
  SimpleString,
} from './reply.js';

export const REPLY_MEMBER_BYTES = 16;
export const MIN_PACKED_VALUES = 128;
/** Beside values of this average size their objects hardly count, and packing would copy them. */
const MAX_PACKED_VALUE_BYTES = 1024;

/** Returns the approximate size of a reply. It decides which replies sessions remember, so it must not change within a level. */
export function estimateReplyBytes(reply: Reply): number {
  if (Buffer.isBuffer(reply)) return reply.length;
  if (typeof reply !== 'object') return 0;
  const members = getReplyMembers(reply);
  if (members === undefined) {
    if (reply instanceof PackedReply || reply instanceof DroppedReply) return reply.estimatedBytes;
    return reply instanceof SimpleString || reply instanceof ErrorReply ? reply.text.length : 0;
  }
  let sum = members.length * REPLY_MEMBER_BYTES;
  for (const member of members) sum += Buffer.isBuffer(member) ? member.length : estimateReplyBytes(member);
  return sum;
}

/** The size of an aggregate. */
export interface ReplySize {
  valueCount: number;
  estimatedBytes: number;
}

/** Adds a member to the size of its aggregate. */
export function addMemberSize(size: ReplySize, member: ReplyMember): void {
  size.estimatedBytes += REPLY_MEMBER_BYTES;
  if (member instanceof ByteSpan) {
    size.valueCount++;
    size.estimatedBytes += member.length;
  } else if (isMemberList(member)) {
    size.valueCount++;
    for (const part of member) addMemberSize(size, part);
  } else {
    size.valueCount += countReplyValues(member);
    size.estimatedBytes += estimateReplyBytes(member);
  }
}

/** Counts the reply and all that is nested in it. */
export function countReplyValues(reply: Reply): number {
  if (Buffer.isBuffer(reply)) return 1;
  const members = getReplyMembers(reply);
  if (members === undefined) return reply instanceof PackedReply ? reply.valueCount : 1;
  let count = 1;
  for (const member of members) count += Buffer.isBuffer(member) ? 1 : countReplyValues(member);
  return count;
}

export function isWorthPacking(valueCount: number, estimatedBytes: number): boolean {
  return valueCount >= MIN_PACKED_VALUES && hasSmallValues(valueCount, estimatedBytes);
}

export function hasSmallValues(valueCount: number, estimatedBytes: number): boolean {
  return estimatedBytes < valueCount * MAX_PACKED_VALUE_BYTES;
}

export function hasPackedPart(reply: Reply): boolean {
  return getReplyMembers(reply)?.some(hasPackedPart) ?? reply instanceof PackedReply;
}
