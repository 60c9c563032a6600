/** Runs: adjacent slots with one owner. Few runs make a short table of slots. */
import { SLOT_COUNT } from '../base/slots.js';

export interface Run {
  readonly first: number;
  readonly length: number;
  readonly owner: number;
}

export function findRuns(owners: Uint16Array): Run[] {
  const runs: Run[] = [];
  let first = 0;
  for (let slot = 1; slot <= SLOT_COUNT; slot++) {
    const owner = owners[first]!;
    if (slot < SLOT_COUNT && owners[slot] === owner) continue;
    runs.push({ first, length: slot - first, owner });
    first = slot;
  }
  return runs;
}
