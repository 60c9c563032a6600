/**
 * Maps the keys of a bucket to slots. The mapping follows from the bucket's description (`getKeyMapping`), so no other code needs to
 * check the kind of bucket:
 *
 * - spread: each key has the slot that Redis Cluster gives it;
 * - together: all keys are in the slot that the cluster map has chosen for the bucket;
 * - by prefix: a key begins with its slot number. This is used for the elements of collections, which are records in a hidden
 *   bucket next to the bucket of their collections (`types/collections`).
 *
 * Invariants:
 * - the mapping of a bucket never changes;
 * - the position of a key within its slot, the low 34 bits of its key hash, depends only on the key.
 *
 * Eventual buckets are always spread, so their code uses the functions of `slots.ts` directly.
 */
import { computeKeyHash, computeSlot, hash32, SLOT_COUNT, slotToFirstKeyHash } from './slots.js';

const NO_SLOT = -1;
const SLOT_IN_KEY = -2;
const SLOT_BYTES = 2;

/** Added to a bucket's id to get the id of its hidden elements bucket. User buckets never have ids this high. */
const ELEMENTS_ID = 2 ** 31;

/** The id of the hidden bucket with the elements of a bucket's collections. */
export function toElementsBucketId(bucketId: number): number {
  return bucketId + ELEMENTS_ID;
}

export function isElementsBucket(bucketId: number): boolean {
  return bucketId >= ELEMENTS_ID;
}

/** Returns the id of the user-visible bucket: for a hidden elements bucket, the bucket that it belongs to. */
export function toOwnerBucketId(bucketId: number): number {
  return isElementsBucket(bucketId) ? bucketId - ELEMENTS_ID : bucketId;
}

export class KeyMapping {
  readonly #slot: number;

  /** `slot` is the slot of all keys. If it is omitted, the keys are spread. */
  constructor(slot = NO_SLOT) {
    this.#slot = slot;
  }

  /** Whether all keys share one slot. */
  get areTogether(): boolean {
    return this.#slot >= 0;
  }

  /** The slot of the key in bytes [start, end). */
  computeSlot(bytes: Uint8Array, start = 0, end = bytes.length): number {
    if (this.#slot === NO_SLOT) return computeSlot(bytes, start, end);
    return this.areTogether ? this.#slot : readSlotPrefix(bytes, start);
  }

  /** Returns the key hash of the key in bytes [start, end). */
  computeKeyHash(bytes: Uint8Array, start = 0, end = bytes.length): number {
    if (this.#slot === NO_SLOT) return computeKeyHash(bytes, start, end);
    const hash = this.areTogether ? hash32(bytes, start, end) : hashElementKey(bytes, start, end);
    return slotToFirstKeyHash(this.computeSlot(bytes, start, end)) + hash * 4;
  }

  /** The lowest key hash that a key of the bucket can have. */
  get firstKeyHash(): number {
    return this.areTogether ? slotToFirstKeyHash(this.#slot) : 0;
  }
}

/** Reads the slot from the key's prefix. The modulo keeps it in range if the key is corrupt. */
function readSlotPrefix(bytes: Uint8Array, start: number): number {
  return ((bytes[start]! << 8) | bytes[start + 1]!) % SLOT_COUNT;
}

/** The three highest bits of a collection's id when its elements are clustered. No id of level 1 has them. @level 2 */
export const CLUSTERED_ID = 0x20;
const ID_KIND_MASK = 0xe0;
const CLUSTER_DISTANCE = 2 ** 28;

/** Returns whether the key of an element belongs to a clustered collection. */
export function isClusteredKey(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  const idAt = start + SLOT_BYTES;
  return idAt < end && (bytes[idAt]! & ID_KIND_MASK) === CLUSTERED_ID;
}

/**
 * Returns the 32 bits that locate an element within its slot. In a clustered collection, keys that differ only in their last byte
 * get adjacent key hashes, so neighbours in a list or a stream share a page on disk
 * (docs/internals/decisions/storage/clustered-elements.md).
 *
 * A cluster has at most 31 keys, because the index in memory probes past them one by one. Every byte of the key still affects the
 * result, so a key hash still reveals a damaged key.
 */
export function hashElementKey(bytes: Uint8Array, start = 0, end = bytes.length): number {
  if (!isClusteredKey(bytes, start, end)) return hash32(bytes, start, end);
  const last = bytes[end - 1]!;
  // Stream ids count in steps of 1 and list positions in steps of 16, so the multiples of 16 all join the first cluster.
  const cluster = last % 16 === 0 ? 0 : last >>> 4;
  return (hash32(bytes, start, end - 1) + cluster * CLUSTER_DISTANCE + last) >>> 0;
}

/** The keys of a collection's elements begin with its slot and its id. */
export const COLLECTION_PREFIX_BYTES = 12;

/** Returns a hash that all elements of a collection share. It has 30 bits, so that V8 keeps it as a small integer. */
export function hashCollectionPrefix(key: Uint8Array): number {
  return hash32(key, 0, Math.min(key.length, COLLECTION_PREFIX_BYTES)) >>> 2;
}

/** Returns the prefix of all keys that are mapped to this slot by prefix. */
export function slotPrefix(slot: number): Buffer {
  const prefix = Buffer.allocUnsafe(SLOT_BYTES);
  prefix.writeUInt16BE(slot);
  return prefix;
}

/** The user-facing names of the ways to map a bucket's keys to slots. */
export const KEY_MAPPINGS = ['spread', 'together'] as const;

export const SPREAD = new KeyMapping();
const BY_PREFIX = new KeyMapping(SLOT_IN_KEY);

/** A shared instance for each slot that has been assigned to a `together` bucket. */
const TOGETHER = new Map<number, KeyMapping>();

/** Returns the key-to-slot mapping of a bucket. `id` and `slot` come from its description. */
export function getKeyMapping({
  id = 0,
  slot,
}: {
  readonly id?: number;
  readonly slot?: number;
}): KeyMapping {
  if (isElementsBucket(id)) return BY_PREFIX;
  if (slot === undefined) return SPREAD;
  let mapping = TOGETHER.get(slot);
  if (mapping === undefined) {
    mapping = new KeyMapping(slot);
    TOGETHER.set(slot, mapping);
  }
  return mapping;
}
