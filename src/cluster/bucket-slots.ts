/**
 * Chooses the slot of a bucket whose keys live together (`base/key-mapping.ts`).
 *
 * Invariants:
 * - no two such buckets share a slot;
 * - the choice follows from the map and the change alone, so that all nodes make the same choice;
 * - the slot belongs to one of the groups that the proposer found emptiest, and among them to one with the fewest such buckets,
 *   because each of them is as large as its slot.
 */
import { invariant } from '../base/errors.js';
import { isOneRun } from '../base/slot-runs.js';
import { mix32 } from '../base/slots.js';
import type { BucketDescription } from '../keyspace/types.js';
import { type BucketSpecification, type ClusterMap, plannedOwners } from './map.js';

type Slots = Pick<ClusterMap, 'slotOwners' | 'moves' | 'buckets'>;

/** Assigns a slot to a new bucket if its specification asks for `keys: 'together'`. */
export function withAssignedSlot(
  map: Slots,
  bucket: BucketDescription,
  { keys }: Pick<BucketSpecification, 'keys'>,
  emptiestGroups: readonly number[] = [],
): BucketDescription {
  return keys === 'together' ? { ...bucket, slot: chooseSlot(map, bucket, new Set(emptiestGroups)) } : bucket;
}

function chooseSlot(map: Slots, { id }: BucketDescription, emptiest: ReadonlySet<number>): number {
  const taken = new Set(map.buckets.flatMap(({ slot }) => slot ?? []));
  const groups = new Map<number, { readonly group: number; buckets: number; readonly free: number[] }>();
  const owners = plannedOwners(map);
  if (taken.size === 0 && isOneRun(owners)) return mix32(id) % owners.length;
  for (let slot = 0; slot < owners.length; slot++) {
    const group = owners[slot]!;
    let found = groups.get(group);
    if (found === undefined) {
      found = { group, buckets: 0, free: [] };
      groups.set(group, found);
    }
    if (taken.has(slot)) found.buckets++;
    else found.free.push(slot);
  }
  const [chosen] = [...groups.values()]
    .filter(({ free }) => free.length > 0)
    .sort(
      (left, right) =>
        Number(emptiest.has(right.group)) - Number(emptiest.has(left.group)) ||
        left.buckets - right.buckets ||
        left.group - right.group,
    );
  // Hashing spreads such buckets over the group's slots, so that a later split of the group also splits its buckets.
  const slot = chosen?.free[mix32(id) % chosen.free.length];
  invariant(slot !== undefined, 'there are more slots than buckets');
  return slot;
}
