/** Decides whether the node has the memory to hold a reply until its client has read it (`base/memory/guard.ts`). */
import { LIMITS } from '../base/limits.js';
import { MEMORY_GUARD, MEMORY_SHORT_MESSAGE } from '../base/memory/guard.js';
import { unpackReply } from './packed-replies.js';
import { DroppedReply, ErrorReply, type Reply } from './reply.js';
import { countReplyValues, estimateReplyBytes, hasPackedPart } from './reply-size.js';

/** The heap that one value of an unpacked reply takes, with the lists that its receiver makes of it. */
const VALUE_HEAP_BYTES = 160;

export const MEMORY_SHORT = ErrorReply.of('OVERLOADED', MEMORY_SHORT_MESSAGE);
export const READ_TOO_LARGE = ErrorReply.of(
  'REQUEST_TOO_LARGE',
  'the read needs more memory than the node has (limits.memory); use ranges, counts or a scan',
);

/** Returns the error for a read that was stopped when it held this much. */
export function rejectRead(heldBytes: number): ErrorReply {
  return MEMORY_GUARD.isTooLarge(heldBytes) ? READ_TOO_LARGE : MEMORY_SHORT;
}

/** Returns the error for a write that would hold more at once than the node allows. */
export function checkWriteBytes(heldBytes: number): ErrorReply | undefined {
  const { maxWriteBytes } = MEMORY_GUARD;
  if (maxWriteBytes === 0 || heldBytes <= maxWriteBytes) return undefined;
  return ErrorReply.of(
    'REQUEST_TOO_LARGE',
    `the request would hold too much data at once, and the limit is ${Math.floor(maxWriteBytes / 2 ** 20)} MiB with this node's limits.memory; divide it into smaller ones`,
  );
}

/** The reply may have come from another node, so its text is compared. */
export function isRejectedForMemory(reply: Reply): boolean {
  return (
    reply instanceof ErrorReply && (reply.text === MEMORY_SHORT.text || reply.text === READ_TOO_LARGE.text)
  );
}

/** Returns the reply, or the error that replaces it. Short replies are always kept. */
export function admitReply(reply: Reply, isWrite: boolean, usesReserve = isWrite): Reply {
  if (reply instanceof DroppedReply) return isWrite ? reply : rejectRead(reply.estimatedBytes);
  const sizeBytes = estimateReplyBytes(reply);
  if (sizeBytes <= (isWrite ? LIMITS.maxRememberedReplyBytes : LIMITS.maxShortResponseBytes)) return reply;
  if (MEMORY_GUARD.mayKeep(sizeBytes, sizeBytes, usesReserve)) return reply;
  return isWrite ? new DroppedReply(sizeBytes) : rejectRead(sizeBytes);
}

/** Returns the reply without packed parts, or an error if the heap cannot hold it in that form. */
export function admitUnpacked(reply: Reply, isWrite: boolean): Reply {
  if (!hasPackedPart(reply)) return reply;
  const sizeBytes = estimateReplyBytes(reply);
  const heapBytes = countReplyValues(reply) * VALUE_HEAP_BYTES;
  if (sizeBytes <= LIMITS.maxRememberedReplyBytes || MEMORY_GUARD.admits({ heapBytes, usesReserve: isWrite }))
    return unpackReply(reply);
  return isWrite ? new DroppedReply(sizeBytes) : rejectRead(heapBytes);
}
