/**
 * The messages between the node of a blocked client and the leader that owns its wait queue. Any of them may be lost,
 * duplicated or overtaken. `number` identifies a wait within its node's process, for as long as it stays with one leader.
 */
import { buffer, type Codec, flag, listOf, variants, varint } from '../../base/encoding/codec.js';

/** Adds the wait to the queue, or renews its entry. After a wake-up it also reports that the attempt got nothing. */
export interface JoinQueueRequest {
  readonly kind: 'join';
  readonly number: number;
  /** True until a leader has confirmed that nothing is available for the wait. */
  readonly isNew: boolean;
  readonly bucketId: number;
  readonly commandId: number;
  readonly args: readonly Buffer[];
}

export type WaitRequest = JoinQueueRequest | { readonly kind: 'leave'; readonly number: number };

/**
 * `queued` confirms that the wait is in the queue. 'turn' is a wake-up: the wait may run its command, because elements are
 * available for its demand with this index.
 */
export type WaitNotice =
  | { readonly kind: 'queued'; readonly number: number }
  | { readonly kind: 'turn'; readonly number: number; readonly demand: number };

export const waitRequest: Codec<WaitRequest> = variants<WaitRequest, 'kind'>('kind', {
  join: [1, { number: varint, isNew: flag, bucketId: varint, commandId: varint, args: listOf(buffer) }],
  leave: [2, { number: varint }],
});

export const waitNotice: Codec<WaitNotice> = variants<WaitNotice, 'kind'>('kind', {
  queued: [1, { number: varint }],
  turn: [2, { number: varint, demand: varint }],
});
