/**
 * Redis keeps small sets of integers sorted by value, and small sorted sets by score, and scans both in one step. It promises no
 * order, but programs have come to rely on this one. The limits are Redis's defaults.
 */

import type { ByteSpan } from '../base/encoding/byte-span.js';
import { ordersSmallSets } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { parseInteger } from '../keyspace/arguments.js';
import type { Section } from '../types/collections/section.js';
import type { MemberSet } from '../types/member-set.js';
import { decodeMember } from '../types/members.js';
import type { SortedSet } from '../types/sorted-set.js';
import type { ExecutionContext } from './definition.js';

const MAX_ORDERED_INTEGERS = 512;
const MAX_SCORED_MEMBERS = 128;
const MAX_SCORED_MEMBER_BYTES = 64;

const isInteger = (member: Buffer): boolean => parseInteger(member) !== undefined;

/** Returns all members, or undefined as soon as one is not accepted. */
function listIfAll(
  section: Section,
  size: number,
  accepts: (member: Buffer) => boolean,
): Buffer[] | undefined {
  const members: Buffer[] = [];
  section.walk((name) => {
    const member = decodeMember(name);
    if (!accepts(member)) return false;
    members.push(member);
    return true;
  });
  return members.length === size ? members : undefined;
}

/** Sorts the members of a set by value if they are few, and all integers. */
export function orderSetMembers(context: ExecutionContext, members: Buffer[]): Buffer[] {
  if (
    !ordersSmallSets(getLevel(context)) ||
    members.length > MAX_ORDERED_INTEGERS ||
    !members.every(isInteger)
  )
    return members;
  return members
    .map((member) => ({ member, value: parseInteger(member)! }))
    .sort((left, right) => (left.value < right.value ? -1 : 1))
    .map(({ member }) => member);
}

/** Visits the members of a set in the order of `orderSetMembers`. */
export function forEachInSetOrder(
  context: ExecutionContext,
  set: MemberSet,
  visit: (member: ByteSpan | Buffer) => void,
): void {
  if (set.size > MAX_ORDERED_INTEGERS) {
    set.forEachMember(visit);
    return;
  }
  const spans: ByteSpan[] = [];
  set.forEachMember((member) => spans.push(member));
  const mayBeIntegers = spans.length > 0 && isInteger(spans[0]!.toBuffer());
  const members = mayBeIntegers
    ? orderSetMembers(
        context,
        spans.map((span) => span.toBuffer()),
      )
    : spans;
  for (const member of members) visit(member);
}

/** Returns the members by value, or undefined unless this is a small set of integers. */
export function listCompactSet(context: ExecutionContext, set: MemberSet): Buffer[] | undefined {
  if (!ordersSmallSets(getLevel(context)) || set.size > MAX_ORDERED_INTEGERS) return undefined;
  const members = listIfAll(set.members, set.size, isInteger);
  return members && orderSetMembers(context, members);
}

/** Returns the members by score, or undefined unless the sorted set is small. */
export function listCompactSortedSet(context: ExecutionContext, set: SortedSet): Buffer[] | undefined {
  if (!ordersSmallSets(getLevel(context)) || set.size > MAX_SCORED_MEMBERS) return undefined;
  return listIfAll(set.scores, set.size, ({ length }) => length <= MAX_SCORED_MEMBER_BYTES)
    ?.map((member) => ({ member, score: set.getScore(member)! }))
    .sort((left, right) => left.score - right.score || left.member.compare(right.member))
    .map(({ member }) => member);
}
