/** Assigns instances to members, which take turns in round-robin order. */
import { invariant } from '../../base/errors.js';
import type { NodeId } from '../log-core.js';

/** The instances `from`, `from + step`, ... `through`. If `step` is the number of members, they all belong to one member. */
export interface InstanceRange {
  readonly from: number;
  readonly through: number;
  readonly step: number;
}

export function includes({ from, through, step }: InstanceRange, index: number): boolean {
  return index >= from && index <= through && (index - from) % step === 0;
}

export function* iterateIndexes({ from, through, step }: InstanceRange): Generator<number> {
  for (let index = from; index <= through; index += step) yield index;
}

/** Returns the instances after `index`, or undefined if there are none. */
export function sliceAfter(range: InstanceRange, index: number): InstanceRange | undefined {
  if (index < range.from) return range;
  const from = range.from + (Math.floor((index - range.from) / range.step) + 1) * range.step;
  return from > range.through ? undefined : { ...range, from };
}

/** Returns the instances up to `index`, or undefined if there are none. */
export function sliceThrough(range: InstanceRange, index: number): InstanceRange | undefined {
  if (index >= range.through) return range;
  if (index < range.from) return undefined;
  return { ...range, through: index - ((index - range.from) % range.step) };
}

export function overlap(a: InstanceRange, b: InstanceRange): boolean {
  if (a.from > b.through || b.from > a.through) return false;
  if (a.step !== b.step) return true;
  return (a.from - b.from) % a.step === 0;
}

/** The order of the members, and so the owner of each instance. The first instance has the number 1. */
export class MemberOrder {
  readonly members: readonly NodeId[];

  constructor(members: readonly NodeId[]) {
    this.members = members;
  }

  get size(): number {
    return this.members.length;
  }

  getOwner(index: number): NodeId {
    const owner = this.members[(index - 1) % this.size];
    invariant(owner !== undefined, 'an instance has no owner');
    return owner;
  }

  /** Returns the first instance of a member after `index`. */
  nextInstance(member: NodeId, index: number): number {
    const rank = this.members.indexOf(member);
    invariant(rank >= 0, 'the next instance of a non-member is requested');
    const ahead = (rank - (index % this.size) + this.size) % this.size;
    return index + 1 + ahead;
  }

  /** Returns a member's instances after `index` and up to `through`, or undefined if there are none. */
  findOwnedRange(member: NodeId, index: number, through: number): InstanceRange | undefined {
    const from = this.nextInstance(member, index);
    const step = this.size;
    return from > through ? undefined : { from, through: through - ((through - from) % step), step };
  }

  isMajority(votes: number): boolean {
    let count = 0;
    for (let left = votes; left > 0; left >>>= 1) count += left & 1;
    return count * 2 > this.size;
  }
}
