/**
 * Tracks the keys whose state does not follow from the replayed commands.
 *
 * A *stale* key has to be copied from the source. A copied key is *ahead* of the stream up to the offset at which it was read: the
 * commands up to there are already part of its value. Commands on stale keys and on keys that are ahead are not replayed.
 */
import { FullSyncNeeded } from '../redis/replication-link.js';

/** Memory limit for the keys that are ahead. Each key counts 64 bytes besides its name. */
const MAX_TRACKED_BYTES = 256 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 64;

interface TrackedKey {
  readonly database: number;
  readonly key: Buffer;
}

const toId = (database: number, key: Buffer): string => `${database}:${key.toString('latin1')}`;

export class RepairList {
  readonly #stale = new Map<string, TrackedKey>();
  /** The keys that are ahead of the stream, ordered by offset. */
  readonly #ahead = new Map<string, TrackedKey & { readonly offset: number }>();
  #aheadBytes = 0;

  get hasStaleKeys(): boolean {
    return this.#stale.size > 0;
  }

  markStale(database: number, keys: readonly Buffer[]): void {
    for (const key of keys) {
      const id = toId(database, key);
      this.#forget(id);
      this.#stale.set(id, { database, key });
    }
  }

  isStale(database: number, key: Buffer): boolean {
    return this.#stale.size > 0 && this.#stale.has(toId(database, key));
  }

  /** Returns whether the key's value already has the effect of the command that ends at this offset. */
  isAhead(database: number, key: Buffer, offset: number): boolean {
    return this.#ahead.size > 0 && (this.#ahead.get(toId(database, key))?.offset ?? 0) >= offset;
  }

  /** Groups the stale keys by their databases. */
  listStale(): Map<number, Buffer[]> {
    const groups = new Map<number, Buffer[]>();
    for (const { database, key } of this.#stale.values())
      if (groups.get(database)?.push(key) === undefined) groups.set(database, [key]);
    return groups;
  }

  markCopied(database: number, key: Buffer, offset: number): void {
    const id = toId(database, key);
    this.#stale.delete(id);
    this.#ahead.set(id, { database, key, offset });
    this.#aheadBytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#aheadBytes > MAX_TRACKED_BYTES)
      throw new FullSyncNeeded('too many keys had to be copied again');
  }

  /**
   * Marks the keys that are ahead as stale, because replaying a flush has removed them too, although they were copied from a
   * later state.
   */
  markFlushed(database: number): void {
    for (const tracked of this.#ahead.values())
      if (tracked.database === database) this.markStale(database, [tracked.key]);
  }

  /** Forgets the keys that the stream has caught up with. */
  advance(offset: number): void {
    for (const [id, tracked] of this.#ahead) {
      if (tracked.offset > offset) return;
      this.#forget(id);
    }
  }

  #forget(id: string): void {
    const tracked = this.#ahead.get(id);
    if (tracked === undefined) return;
    this.#ahead.delete(id);
    this.#aheadBytes -= tracked.key.length + KEY_OVERHEAD_BYTES;
  }
}
