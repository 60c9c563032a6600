/** Intersection, union and difference of sets. The generators are lazy, so the sets must not change while they are consumed. */

import type { KeySpace } from '../key-space-contract.js';
import { MemberSet } from './member-set.js';

/** Throws `Refusal` when any of the keys has another type. */
function setsUnder(keyspace: KeySpace, keys: readonly Buffer[]): (MemberSet | undefined)[] {
  return keys.map((key) => MemberSet.find(keyspace, key));
}

export function* intersectionOf(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  const sets = setsUnder(keyspace, keys);
  const present = sets.filter((set) => set !== undefined);
  if (present.length < sets.length) return;
  const [smallest, ...others] = present.sort((left, right) => left.size - right.size);
  for (const member of smallest?.all() ?? []) if (others.every((set) => set.has(member))) yield member;
}

export function* unionOf(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  const seen = new Set<string>();
  for (const set of setsUnder(keyspace, keys))
    for (const member of set?.all() ?? []) {
      const name = member.toString('latin1');
      if (seen.has(name)) continue;
      seen.add(name);
      yield member;
    }
}

export function* differenceOf(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  const [first, ...others] = setsUnder(keyspace, keys);
  for (const member of first?.all() ?? []) if (!others.some((set) => set?.has(member) === true)) yield member;
}
