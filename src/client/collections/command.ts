/**
 * The interface between typed handles and a bucket: running a Redis command on a key. Every transport implements it without
 * knowing about the handles.
 */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import type { Bucket, ChangeOptions } from '../bucket/bucket.js';
import { unexpectedResponse } from '../calls/call.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import type { ApplicationClock } from '../timers.js';

export interface EncodedCommand {
  /** In capitals, as traces show it. */
  readonly name: string;
  /** The arguments after the name, including the key. They are no longer modified. */
  readonly args: readonly Buffer[];
}

export interface CollectionCommand extends EncodedCommand {
  readonly key: Buffer;
  readonly isWrite: boolean;
  /** The reply may be large, so other calls should not wait behind it. */
  readonly isBulky?: boolean;
  /** An idempotent command with a deadline is also sent to another node after this long, and the first reply counts. */
  readonly hedgeAfterMs?: number;
  /** Commands that share this object go first to the node that has answered the last one, whose address the transport keeps here. */
  readonly affinity?: { node?: NodeAddress };
}

export interface CollectionCommandRunner extends Pick<Bucket, 'delete'> {
  readonly clock: ApplicationClock;
  /** Throws inside the callback of a transaction on the bucket. */
  rejectOuterCall(): void;
  /** The fencing token in `options` applies only to writes. */
  runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply>;
  /**
   * Waits until a blocking command would get something, without running it. Returns false after `waitMs`, or after the longest
   * time that one request may wait.
   */
  waitUntilReady(command: EncodedCommand, waitMs: number, signal: AbortSignal): Promise<boolean>;
}

export function decodeBytesReply(reply: PlainReply | undefined): Buffer {
  if (Buffer.isBuffer(reply)) return reply;
  throw unexpectedResponse('something else in place of bytes');
}

export function decodeTextReply(reply: PlainReply | undefined): string {
  return decodeBytesReply(reply).toString('utf8');
}

export function decodeIntegerReply(reply: PlainReply | undefined): number {
  if (typeof reply === 'number') return reply;
  throw unexpectedResponse('something else in place of a number');
}

/** Parses a number that is sent as text. */
export function decodeFloatReply(reply: PlainReply | undefined): number {
  return Number(decodeTextReply(reply).replace('inf', 'Infinity'));
}

/** Null counts as an empty list. */
export function decodeListReply(reply: PlainReply | undefined): readonly PlainReply[] {
  if (reply === null) return [];
  if (Array.isArray(reply)) return reply as readonly PlainReply[];
  throw unexpectedResponse('something else in place of a list');
}

/** Splits a flat list into pairs. */
export function decodePairsReply(reply: PlainReply | undefined): (readonly [Buffer, Buffer])[] {
  const items = decodeListReply(reply);
  const pairs: (readonly [Buffer, Buffer])[] = [];
  for (let at = 0; at < items.length; at += 2)
    pairs.push([decodeBytesReply(items[at]), decodeBytesReply(items[at + 1])]);
  return pairs;
}
