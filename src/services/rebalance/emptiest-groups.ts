/** Finds the groups that may receive a new bucket whose keys live together. */
import { type ClusterMap, plannedOwners } from '../../cluster/map.js';
import type { SlotReport } from './slot-report.js';

/** Groups this close to the smallest count as equal. Otherwise a few bytes would send a whole series of new buckets to one group. */
const EQUAL_SHARE = 0.1;
const EQUAL_BYTES = 1024 * 1024;

/**
 * Returns the groups with the least data. Moving slots count for their target. A group whose size the reports do not tell is
 * included, so that without any report the choice falls back to the number of buckets.
 */
export function findEmptiestGroups(map: ClusterMap, reports: readonly SlotReport[]): number[] {
  const reported = new Set<number>();
  const slotBytes = new Map<number, number>();
  for (const { groups, slots } of reports) {
    for (const { group, isLed } of groups) if (isLed) reported.add(group);
    // During a change of leader two nodes may report the same slot.
    for (const { slot, bytes } of slots) slotBytes.set(slot, Math.max(bytes, slotBytes.get(slot) ?? 0));
  }
  const groupBytes = new Map<number, number>();
  const unknown = new Set<number>();
  for (const [slot, group] of plannedOwners(map).entries()) {
    groupBytes.set(group, (groupBytes.get(group) ?? 0) + (slotBytes.get(slot) ?? 0));
    if (!reported.has(map.slotOwners[slot]!)) unknown.add(group);
  }
  const measured = [...groupBytes].filter(([group]) => !unknown.has(group));
  const leastBytes = Math.min(...measured.map(([, bytes]) => bytes));
  const limitBytes = leastBytes + Math.max(EQUAL_BYTES, leastBytes * EQUAL_SHARE);
  return [...measured.filter(([, bytes]) => bytes <= limitBytes).map(([group]) => group), ...unknown];
}
