/** Assigns instances to members, which take turns in round-robin order. */
import { invariant } from '../../base/errors.js';
import type { NodeId } from '../log-core.js';

/** The instances `from`, `from + step`, ... `through`. If `step` is the number of members, they all belong to one member. */
export interface Turns {
  readonly from: number;
  readonly through: number;
  readonly step: number;
}

export function includes({ from, through, step }: Turns, index: number): boolean {
  return index >= from && index <= through && (index - from) % step === 0;
}

export function* indexesOf({ from, through, step }: Turns): Generator<number> {
  for (let index = from; index <= through; index += step) yield index;
}

/** Returns the instances after `index`, or undefined if there are none. */
export function behind(turns: Turns, index: number): Turns | undefined {
  if (index < turns.from) return turns;
  const from = turns.from + (Math.floor((index - turns.from) / turns.step) + 1) * turns.step;
  return from > turns.through ? undefined : { ...turns, from };
}

/** Returns the instances up to `index`, or undefined if there are none. */
export function upTo(turns: Turns, index: number): Turns | undefined {
  if (index >= turns.through) return turns;
  if (index < turns.from) return undefined;
  return { ...turns, through: index - ((index - turns.from) % turns.step) };
}

export function overlap(a: Turns, b: Turns): boolean {
  if (a.from > b.through || b.from > a.through) return false;
  if (a.step !== b.step) return true;
  return (a.from - b.from) % a.step === 0;
}

/** The order of the members, and so the owner of each instance. The first instance has the number 1. */
export class Order {
  readonly members: readonly NodeId[];

  constructor(members: readonly NodeId[]) {
    this.members = members;
  }

  get size(): number {
    return this.members.length;
  }

  ownerOf(index: number): NodeId {
    const owner = this.members[(index - 1) % this.size];
    invariant(owner !== undefined, 'an instance has no owner');
    return owner;
  }

  /** Returns the first instance of a member after `index`. */
  nextTurn(member: NodeId, index: number): number {
    const rank = this.members.indexOf(member);
    invariant(rank >= 0, 'the next instance of a non-member is requested');
    const ahead = (rank - (index % this.size) + this.size) % this.size;
    return index + 1 + ahead;
  }

  /** Returns a member's instances after `index` and up to `through`, or undefined if there are none. */
  turnsOf(member: NodeId, index: number, through: number): Turns | undefined {
    const from = this.nextTurn(member, index);
    const step = this.size;
    return from > through ? undefined : { from, through: through - ((through - from) % step), step };
  }

  isMajority(votes: number): boolean {
    let count = 0;
    for (let left = votes; left > 0; left >>>= 1) count += left & 1;
    return count * 2 > this.size;
  }
}
