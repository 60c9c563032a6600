/** Adds up the counts and digests of slots, as far as damage leaves them exact. */
import { KEY_HASH_END, keyHashToSlot } from '../../base/slots.js';
import type { Engine, RangeDigest } from '../types.js';

export interface SlotTotals extends RangeDigest {
  /** The sums omit these slots, whose statistics may include records that cannot be read. */
  readonly damagedSlots: ReadonlySet<number>;
}

function findDamagedSlots({ damage }: Engine): Set<number> {
  const slots = new Set<number>();
  for (const { fromKeyHash, toKeyHash } of damage.listParts(0, KEY_HASH_END)) {
    const last = keyHashToSlot(Math.min(toKeyHash, KEY_HASH_END) - 1);
    for (let slot = keyHashToSlot(fromKeyHash); slot <= last; slot++) slots.add(slot);
  }
  return slots;
}

export function sumSlots(engine: Engine, slots: Iterable<number>): SlotTotals {
  const damaged = engine.damage.size === 0 ? undefined : findDamagedSlots(engine);
  const totals = { count: 0, digest: 0, damagedSlots: new Set<number>() };
  if (damaged === undefined && engine.keyCount() === 0) return totals;
  for (const slot of slots) {
    const count = engine.keyCountInSlot(slot);
    if (damaged?.has(slot) === true || (count > 0 && engine.isCounting?.(slot) === true))
      totals.damagedSlots.add(slot);
    else if (count > 0) {
      totals.count += count;
      totals.digest = (totals.digest + engine.digestOfSlot(slot)) >>> 0;
    }
  }
  return totals;
}
