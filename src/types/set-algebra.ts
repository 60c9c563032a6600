/** Intersection, union and difference of sets. The generators are lazy, so the sets must not change while they are consumed. */

import type { KeySpace } from '../keyspace/key-space.js';
import { MemberSet } from './member-set.js';

/** Throws `CommandRejection` when any of the keys has another type. */
function findSets(keyspace: KeySpace, keys: readonly Buffer[]): (MemberSet | undefined)[] {
  return keys.map((key) => MemberSet.find(keyspace, key));
}

export function* intersectSets(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  const sets = findSets(keyspace, keys);
  const existing = sets.filter((set) => set !== undefined);
  if (existing.length < sets.length) return;
  const [smallest, ...others] = existing.sort((left, right) => left.size - right.size);
  for (const member of smallest?.all() ?? []) if (others.every((set) => set.has(member))) yield member;
}

export function* uniteSets(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  const seen = new Set<string>();
  for (const set of findSets(keyspace, keys))
    for (const member of set?.all() ?? []) {
      const name = member.toString('latin1');
      if (seen.has(name)) continue;
      seen.add(name);
      yield member;
    }
}

export function* subtractSets(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  const [first, ...others] = findSets(keyspace, keys);
  for (const member of first?.all() ?? []) if (!others.some((set) => set?.has(member) === true)) yield member;
}
