/**
 * Tells group 0 which of the slots that are planned to leave this node's groups are empty. These become active together, and are frozen
 * without being copied first. The mark only affects the length of the pause: whatever such a slot holds at its freeze is fetched.
 */
import { LIMITS } from '../../../base/limits.js';
import { decodeSlots, findNextMoves } from '../../../cluster/active-slots.js';
import type { ClusterMap } from '../../../cluster/map.js';
import type { MigrationReport } from '../../../cluster/map-change.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import { toRanges } from './migration-ranges.js';

const CHECK_INTERVAL_MS = 200;
/** A marked slot that has grown beyond this size is copied before its freeze, like any other. */
const MAX_MARKED_SLOT_BYTES = 4096;

export interface EmptySlotsOptions {
  readonly map: () => ClusterMap | undefined;
  readonly leads: (group: number) => boolean;
  /** Returns the bytes in each slot on this node, over all buckets. */
  readonly measureSlots: () => Float64Array;
  /** Changes the map. The promise never rejects. */
  readonly report: (report: MigrationReport) => Promise<void>;
}

export class EmptySlots {
  readonly #options: EmptySlotsOptions;
  #nextCheckMs = 0;
  #isReporting = false;

  constructor(options: EmptySlotsOptions) {
    this.#options = options;
  }

  tick(nowMs: number): void {
    const { leads, measureSlots, report } = this.#options;
    const map = this.#options.map();
    if (map?.activeSlots === undefined) return;
    if (nowMs < this.#nextCheckMs || this.#isReporting) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    const moves = map.moves?.filter(({ from }) => leads(from)) ?? [];
    if (moves.length === 0) return;
    const sizes = measureSlots();
    const marks = decodeSlots(map.emptySlots);
    const next = [...findNextMoves({ ...map, moves })].map(([slot, { movement }]) => ({
      slot,
      move: movement,
    }));
    const marked = next.filter(({ slot }) => marks[slot] === 1);
    const grown = marked.filter(({ slot }) => sizes[slot]! > MAX_MARKED_SLOT_BYTES);
    const empty = marked.length === 0 && map.movesPausedSince === undefined ? selectEmpty(next, sizes) : [];
    if (empty.length + grown.length === 0) return;
    this.#isReporting = true;
    void report({ change: 'mark-empty-slots', empty: toRanges(empty), grown: toRanges(grown) }).then(() => {
      this.#isReporting = false;
    });
  }
}

/** Selects only whole batches, because single slots would split the map into thousands of ranges. */
function selectEmpty(slots: readonly MigratingSlot[], sizes: Float64Array): MigratingSlot[] {
  const { maxMigratingSlots, maxEmptyMigratingSlots } = LIMITS;
  const empty: MigratingSlot[] = [];
  for (let at = 0; at < slots.length && empty.length < maxEmptyMigratingSlots; at += maxMigratingSlots) {
    const batch = slots.slice(at, at + maxMigratingSlots);
    if (batch.every(({ slot }) => sizes[slot] === 0)) empty.push(...batch);
  }
  return empty.length > maxMigratingSlots ? empty : [];
}
