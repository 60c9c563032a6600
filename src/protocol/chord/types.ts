/** The messages between members of a ring, and what each member knows about the ring. */
import type { NodeId } from '../log-core.js';

/** A position on the ring and its node. A node with several virtual nodes is several members. */
export interface RingMember {
  /** From 0 to the size of the ring (exclusive). */
  readonly position: number;
  readonly node: NodeId;
}

/** A member's view of its neighbours on the ring. */
export interface RingNeighbours {
  readonly predecessor: RingMember | undefined;
  /** The next members clockwise, the nearest first and without a gap; without the member itself. */
  readonly successors: readonly RingMember[];
}

/** A member's response to a lookup of a position. */
export interface RingResponse extends RingNeighbours {
  /** Known members before the requested position, the nearest first. */
  readonly closer: readonly RingMember[];
}

export type ChordMessage =
  | { readonly kind: 'ask'; readonly request: number; readonly target: number }
  | { readonly kind: 'answer'; readonly request: number; readonly response: RingResponse }
  /** The sender has the receiver as its successor. */
  | { readonly kind: 'notify' }
  /** The sender leaves the ring. */
  | { readonly kind: 'leave'; readonly predecessor: RingMember | undefined };

export interface SentMessage {
  readonly to: RingMember;
  readonly message: ChordMessage;
}

/** A message between members of different nodes. */
export interface RingMessage extends SentMessage {
  readonly from: RingMember;
}

export interface ChordTiming {
  /** Interval at which a member compares its successors with the next one's, and renews a finger. */
  readonly periodMs: number;
  /** A member that has not answered for this time counts as dead. */
  readonly timeoutMs: number;
}

/** The member that is responsible for a position, and its neighbours. Its successors hold the replicas. */
export interface Located extends RingNeighbours {
  readonly owner: RingMember;
  /** Number of members of other nodes that were asked. */
  readonly hops: number;
}
