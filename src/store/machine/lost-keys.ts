/**
 * Finds the keys that an operator must delete or restore when records are lost on every replica.
 *
 * An element has only the id of its collection, so the keys of its slot are searched for that id. A lost range does not even have
 * ids, so there the search finds the collections that lack elements. A slot can be of any size, and is searched in steps.
 *
 * Invariant: the search changes no record, and no key counts as used.
 */
import { isElementsBucket, toOwnerBucketId } from '../../base/key-mapping.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import { type DamagedPart, describePart, formatWholeKey, unlessDamaged } from '../../engine/repair/damage.js';
import { getCollectionId } from '../../keyspace/element-keys.js';
import { findMiscount } from '../../types/collections/recount.js';
import { findElementsId } from '../../types/collections/stored-value.js';
import type { BucketKeySpace } from '../buckets/bucket-key-space.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';

/** A step reads about this many bytes. Each record and each slot counts as `OVERHEAD_BYTES` more. */
const STEP_BYTES = 1 << 20;
const OVERHEAD_BYTES = 1024;

interface SlotSearch {
  readonly bucketId: number;
  /** The ids of the collections with lost elements, in hex. */
  readonly ids: Set<string>;
  hasLostRange: boolean;
  nextKeyHash: number;
}

interface LostKey {
  readonly bucketId: number;
  /** The key or the range, formatted for the log. */
  readonly name: string;
}

export class LostKeys {
  readonly #buckets: OpenBuckets;
  /** The searches by bucket and slot. */
  readonly #searches = new Map<string, SlotSearch>();
  readonly #found: LostKey[] = [];
  #leftBytes = 0;

  constructor(buckets: OpenBuckets) {
    this.#buckets = buckets;
  }

  /** Adds a lost part. `slots` are the group's slots in its range. */
  add(bucketId: number, part: DamagedPart, slots: readonly number[]): void {
    if (!isElementsBucket(bucketId) || part.key === undefined)
      this.#found.push({ bucketId, name: describePart(part) });
    if (!isElementsBucket(bucketId)) return;
    for (const slot of slots) {
      const name = `${bucketId}/${slot}`;
      const search = this.#searches.get(name) ?? {
        bucketId: toOwnerBucketId(bucketId),
        ids: new Set<string>(),
        hasLostRange: false,
        nextKeyHash: 0,
      };
      // A running search may have passed the key already.
      search.nextKeyHash = slotToFirstKeyHash(slot);
      if (part.key === undefined) search.hasLostRange = true;
      else search.ids.add(getCollectionId(part.key).toString('hex'));
      this.#searches.set(name, search);
    }
  }

  /** Takes a step, and returns the keys that were found since the last one. */
  advance(): readonly LostKey[] {
    this.#leftBytes = STEP_BYTES;
    for (const [name, search] of this.#searches) {
      const keyspace = this.#buckets.get(search.bucketId)?.keyspace;
      if (keyspace === undefined || this.#continueSearch(keyspace, search)) this.#searches.delete(name);
      this.#leftBytes -= OVERHEAD_BYTES;
      if (this.#leftBytes <= 0) break;
    }
    return this.#found.splice(0);
  }

  /** Returns whether the search is complete. */
  #continueSearch(keyspace: BucketKeySpace, search: SlotSearch): boolean {
    const { bucketId, ids, hasLostRange, nextKeyHash } = search;
    const owners: Buffer[] = [];
    const candidates: Buffer[] = [];
    let isAtEnd = true;
    keyspace.engine.scan(
      nextKeyHash,
      slotToFirstKeyHash(keyHashToSlot(nextKeyHash) + 1),
      (keyHash, key, { value }) => {
        // Keys with the same key hash are read together, because the next step resumes at a hash.
        isAtEnd = this.#leftBytes > 0 || keyHash === search.nextKeyHash;
        search.nextKeyHash = keyHash;
        if (!isAtEnd) return false;
        this.#leftBytes -= key.length + value.length + OVERHEAD_BYTES;
        const id = findElementsId(value);
        if (id === undefined) return true;
        if (ids.delete(id.toString('hex'))) owners.push(Buffer.from(key));
        else if (hasLostRange) candidates.push(Buffer.from(key));
        return true;
      },
    );
    for (const key of [...owners, ...candidates.filter((one) => lacksElements(keyspace, one))])
      this.#found.push({ bucketId, name: formatWholeKey(key) });
    return isAtEnd || (ids.size === 0 && !hasLostRange);
  }
}

function lacksElements(keyspace: BucketKeySpace, key: Buffer): boolean {
  keyspace.prepare(keyspace.version, keyspace.nowMs, keyspace.nowMs, true);
  return unlessDamaged(() => findMiscount(keyspace, key) !== undefined) ?? true;
}
