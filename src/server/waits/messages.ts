/**
 * The messages between the node of a waiting client and the leader that keeps its line. Any of them may be lost or come twice. `number`
 * names a wait among those of its node's process.
 */
import { buffer, type Codec, flag, listOf, variants, varint } from '../../base/codec.js';

/** The wait gets in line, or keeps its place. After a turn it also says that the attempt got nothing. */
export interface Joining {
  readonly kind: 'join';
  readonly number: number;
  /** True: no leader has confirmed yet that there is nothing for it. */
  readonly isNew: boolean;
  readonly bucketId: number;
  readonly commandId: number;
  readonly args: readonly Buffer[];
}

export type WaitRequest = Joining | { readonly kind: 'leave'; readonly number: number };

/** `queued`: the wait has its place. `turn`: it may run its command, because there is something for its demand with this index. */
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
