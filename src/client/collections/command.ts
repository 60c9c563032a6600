/** What the typed handles need of a bucket: one of Redis's commands on a key. Each way to the nodes carries it, and knows nothing of the handles. */
import type { PlainReply } from '../../base/plain-reply.js';
import type { Bucket, ChangeOptions } from '../bucket.js';
import { unexpectedAnswer } from '../call.js';
import type { ApplicationClock } from '../timers.js';

export interface CommandWords {
  /** In capitals, as traces show it. */
  readonly name: string;
  /** The words after the name, the key among them. They do not change any more. */
  readonly args: readonly Buffer[];
}

export interface CollectionCommand extends CommandWords {
  readonly key: Buffer;
  readonly isWrite: boolean;
  /** The reply may be large, so other calls should not wait behind it. */
  readonly isBulky?: boolean;
}

export interface CommandRunner extends Pick<Bucket, 'delete'> {
  readonly clock: ApplicationClock;
  /** A token counts for writes alone. */
  runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply>;
  /** Waits until a blocking command would get something, without running it. False: `waitMs` is over, or the longest time of one request. */
  awaitTurn(command: CommandWords, waitMs: number, signal: AbortSignal): Promise<boolean>;
}

export function bytesIn(reply: PlainReply | undefined): Buffer {
  if (Buffer.isBuffer(reply)) return reply;
  throw unexpectedAnswer('something else in place of bytes');
}

export function textIn(reply: PlainReply | undefined): string {
  return bytesIn(reply).toString('utf8');
}

export function integerIn(reply: PlainReply | undefined): number {
  if (typeof reply === 'number') return reply;
  throw unexpectedAnswer('something else in place of a number');
}

/** A number that comes as text. */
export function floatIn(reply: PlainReply | undefined): number {
  return Number(textIn(reply).replace('inf', 'Infinity'));
}

/** Null counts as an empty list. */
export function itemsIn(reply: PlainReply | undefined): readonly PlainReply[] {
  if (reply === null) return [];
  if (Array.isArray(reply)) return reply as readonly PlainReply[];
  throw unexpectedAnswer('something else in place of a list');
}

/** A flat list, two items at a time. */
export function pairsIn(reply: PlainReply | undefined): (readonly [Buffer, Buffer])[] {
  const items = itemsIn(reply);
  const pairs: (readonly [Buffer, Buffer])[] = [];
  for (let at = 0; at < items.length; at += 2) pairs.push([bytesIn(items[at]), bytesIn(items[at + 1])]);
  return pairs;
}
