/**
 * Quorums while the replicas of a slot change: the old and the new replicas are the two parts of one set, and each part needs a
 * quorum of its own (`cluster/replica-changes.ts` has the reason). Members are represented as a bit mask: bit 0 is this node, and
 * bit i + 1 is the set's other member i.
 */
import type { ReplicaPart, ReplicaSet } from './types.js';

export const SELF = 1;

export function toMemberBit(other: number): number {
  return 2 << other;
}

function countBits(bits: number): number {
  let count = 0;
  for (let left = bits; left !== 0; left &= left - 1) count++;
  return count;
}

/**
 * Returns by how many `members` exceed the quorum, in the part with the fewest to spare. A negative result is the number that are
 * missing. If the replicas are not changing, the set itself is the only part.
 */
export function quorumMargin(
  parts: readonly ReplicaPart[],
  members: number,
  count: 'r' | 'w',
  wanted: number,
): number {
  let least = Number.POSITIVE_INFINITY;
  for (const part of parts) {
    const needed = Math.min(part.size, part[count] ?? wanted);
    least = Math.min(least, countBits(members & part.members) - needed);
  }
  return least;
}

export interface PartMembers {
  readonly members: readonly string[];
  readonly r?: number | undefined;
  readonly w?: number | undefined;
}

/** One set of these replicas, in which each of the two lists needs a quorum. */
export function jointSet(self: string, now: PartMembers, before: PartMembers): ReplicaSet {
  const members = [...new Set([...now.members, ...before.members])];
  const others = members.filter((member) => member !== self);
  const parts = [now, before].map(({ members: some, r, w }) => ({
    members: some.reduce((bits, id) => bits | (id === self ? SELF : toMemberBit(others.indexOf(id))), 0),
    size: some.length,
    r,
    w,
  }));
  return { members, includesSelf: members.includes(self), others, parts };
}
