/**
 * Decides how much of the log stays in memory. Entries that every follower and the local state have read are needed only by a
 * follower that was away for a moment, so a few of them are enough; older ones are on disk. Entries that are still to be read
 * stay as long as the cache has space.
 */
import { LIMITS } from '../base/limits.js';
import type { CacheUse, SegmentPosition } from './entry-table.js';
import type { GroupState } from './group-state.js';

/** The fraction of a limit that is freed at a time. */
const FREED_SHARE = 1 / 8;

export class EntryCache {
  /** Bytes cached by all groups together. */
  readonly use: CacheUse = { bytes: 0 };
  readonly #limitBytes: number;
  readonly #readLimitBytes: number;
  /** No eviction is attempted until the cache exceeds this size. */
  #dueBytes: number;

  constructor(limitBytes: number = LIMITS.logCacheBytes) {
    this.#limitBytes = limitBytes;
    this.#readLimitBytes = Math.min(limitBytes, LIMITS.readLogCacheBytes);
    this.#dueBytes = this.#readLimitBytes;
  }

  /** To be called when entries have been added to this group. */
  keepFewRead({ table, neededAfter }: GroupState, written: SegmentPosition): void {
    const lastIndex = Math.min(neededAfter, table.last - LIMITS.readLogCacheEntries);
    table.evict(table.cachedBytes, written, { lastIndex });
  }

  /** To be called when entries have been added. Entries that are not `written` yet stay. */
  keepInBounds(groups: Iterable<GroupState>, written: SegmentPosition): void {
    if (this.use.bytes <= this.#dueBytes) return;
    const states = [...groups].sort((left, right) => right.table.cachedBytes - left.table.cachedBytes);
    const freedBytes = this.#readLimitBytes * FREED_SHARE;
    this.#evictRead(states, written, this.#readLimitBytes - freedBytes);
    if (this.use.bytes > this.#limitBytes) this.#evictNeeded(states, written);
    this.#dueBytes = Math.min(this.#limitBytes, Math.max(this.#readLimitBytes, this.use.bytes + freedBytes));
  }

  #evictRead(states: readonly GroupState[], written: SegmentPosition, goalBytes: number): void {
    for (const { table, neededAfter } of states) {
      if (this.use.bytes <= goalBytes) return;
      table.evict(this.use.bytes - goalBytes, written, { lastIndex: Math.min(neededAfter, table.last) });
    }
  }

  /** Evicts entries that are still to be read, small ones first: reading them back costs little. */
  #evictNeeded(states: readonly GroupState[], written: SegmentPosition): void {
    const goalBytes = this.#limitBytes * (1 - FREED_SHARE);
    for (const { table, neededAfter } of states) {
      if (this.use.bytes <= goalBytes) return;
      table.evict(this.use.bytes - goalBytes, written, { neededAfter });
    }
    const { neededLogCacheBytes } = LIMITS;
    for (const { table } of states) {
      if (this.use.bytes <= neededLogCacheBytes) return;
      table.evict(this.use.bytes - neededLogCacheBytes, written);
    }
  }
}
