/** The state that a read has seen, by which the reads of a connection are kept in order (`node/routing/read-order.ts`). */

/** The times that decide for how long a reply holds while its keys do not change (`embed/local-reads`). */
export interface ReadValidity {
  /** The log's time at the read. */
  readonly timeMs: number;
  /** The first expiry of a record in the reply by the log's clock, or 0 if none expires. */
  readonly nextExpiryMs: number;
  /** How far the log's clock is ahead of the one by which replies give expiry. */
  readonly aheadMs: number;
}

export interface ReadPosition {
  readonly logNumber: number;
  /** Indexes of two terms do not compare, because a primary's successor may give them to other entries. */
  readonly term: number;
  /** The last entry that was applied completely. */
  readonly index: number;
  /** The number of commands of the next entry that were applied too. */
  readonly offset: number;
  /** Only a node with `Env.revisions` gives this, for a read of a replica that has all slots and no damage in the bucket. */
  readonly validity?: ReadValidity;
}

/** A reply with this position shows some state, which compares with no other. No log has its number. */
export const INCOMPARABLE: ReadPosition = { logNumber: 2 ** 32, term: 0, index: 0, offset: 0 };

/** Returns whether `position` is certain to show all that `other` shows. An undefined position is unknown. */
export function isAtOrAfter(position: ReadPosition | undefined, other: ReadPosition | undefined): boolean {
  if (position === undefined || other === undefined) return false;
  if (position.logNumber === INCOMPARABLE.logNumber) return false;
  if (position.logNumber !== other.logNumber || position.term !== other.term) return false;
  return position.index === other.index ? position.offset >= other.offset : position.index > other.index;
}

interface ReadState {
  readonly logNumber: number;
  readonly term: number;
  readonly appliedIndex: number;
  readonly machine: { reflectedThrough(appliedIndex: number): number };
}

/** Returns the position of a replica, or undefined while slots from a snapshot are ahead of its applied index. */
export function getReadPosition(replica: ReadState, offset = 0): ReadPosition | undefined {
  const { logNumber, term, appliedIndex: index, machine } = replica;
  return machine.reflectedThrough(index) === index ? { logNumber, term, index, offset } : undefined;
}
