/** Finds the elements of removed collections that the leaders have yet to delete, and that a compaction would copy. */
import { isElementsBucket, slotPrefix } from '../../base/key-mapping.js';
import { toKeyRange } from '../../base/key-range.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { parseBucketId } from '../../engine/disk/table-names.js';
import type { Engine } from '../../engine/types.js';
import { isChunkKey, removalMarkerKey } from '../../keyspace/element-keys.js';

const LOOKUPS_PER_SLICE = 512;

export function isElementsTable(name: string): boolean {
  return isElementsBucket(parseBucketId(name) ?? 0);
}

/** `pause` is awaited between slices of the search, because a bucket whose keys are spread needs a lookup in every slot. */
export async function hasRemovalMarker(engine: Engine, pause?: () => Promise<void>): Promise<boolean> {
  let lookups = 0;
  let isFound = false;
  const visit = (key: Buffer): boolean => {
    // The marker of a large string belongs to an upload that may still be assigned to a key.
    isFound = !isChunkKey(key);
    return !isFound;
  };
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (engine.keyCountInSlot(slot) === 0) continue;
    engine.keyOrder?.ranks?.walk(toKeyRange({ prefix: removalMarkerKey(slotPrefix(slot)) }), false, visit);
    if (isFound) return true;
    if (++lookups % LOOKUPS_PER_SLICE === 0) await pause?.();
  }
  return false;
}
