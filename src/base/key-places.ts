/**
 * Where the keys of a bucket live. Its description says it (`placesOf`), and nothing else asks which kind of bucket it is:
 *
 * - spread: each key has the slot that Redis Cluster gives it;
 * - together: all keys are in the slot that the cluster map has chosen for the bucket;
 * - by prefix: a key begins with its slot. So live the elements of collections, which are records of a hidden bucket beside the bucket
 *   of their collections (`store/collections`).
 *
 * Invariants:
 * - the places of a bucket never change;
 * - the place of a key within its slot, the low 34 bits of its token, follows from the key alone.
 *
 * Eventual buckets are always spread, so their code uses the functions of `slots.ts` directly.
 */
import { firstTokenOfSlot, hash32, SLOT_COUNT, slotOf, tokenOf } from './slots.js';

const NO_SLOT = -1;
const SLOT_IN_KEY = -2;
const SLOT_BYTES = 2;

/** The bucket with the elements has the id of the collections' bucket and this. No bucket of a user has such an id. */
const ELEMENTS_ID = 2 ** 31;

/** The id of the hidden bucket with the elements of a bucket's collections. */
export function elementsIdOf(bucketId: number): number {
  return bucketId + ELEMENTS_ID;
}

export function isOfElements(bucketId: number): boolean {
  return bucketId >= ELEMENTS_ID;
}

/** The id of the bucket as users know it. */
export function ownerIdOf(bucketId: number): number {
  return isOfElements(bucketId) ? bucketId - ELEMENTS_ID : bucketId;
}

export class KeyPlaces {
  readonly #slot: number;

  /** `slot`: of all keys; absent: they are spread. */
  constructor(slot = NO_SLOT) {
    this.#slot = slot;
  }

  /** Do all keys share a slot? */
  get areTogether(): boolean {
    return this.#slot >= 0;
  }

  /** The slot of the key in bytes [start, end). */
  slotOf(bytes: Uint8Array, start = 0, end = bytes.length): number {
    if (this.#slot === NO_SLOT) return slotOf(bytes, start, end);
    return this.areTogether ? this.#slot : slotInKey(bytes, start);
  }

  /** The token of the key in bytes [start, end). */
  tokenOf(bytes: Uint8Array, start = 0, end = bytes.length): number {
    if (this.#slot === NO_SLOT) return tokenOf(bytes, start, end);
    const hash = this.areTogether ? hash32(bytes, start, end) : hashElementKey(bytes, start, end);
    return firstTokenOfSlot(this.slotOf(bytes, start, end)) + hash * 4;
  }

  /** No key has a lower token. */
  get firstToken(): number {
    return this.areTogether ? firstTokenOfSlot(this.#slot) : 0;
  }
}

/** A damaged key may begin with anything. */
function slotInKey(bytes: Uint8Array, start: number): number {
  return ((bytes[start]! << 8) | bytes[start + 1]!) % SLOT_COUNT;
}

/** The three highest bits of a collection's id when its elements are clustered. No id of level 1 has them. @level 2 */
export const CLUSTERED_ID = 0x20;
const ID_KIND_MASK = 0xe0;
const CLUSTER_DISTANCE = 2 ** 28;

/**
 * Returns the 32 bits that locate an element within its slot. In a clustered collection, keys that differ only in their last byte get
 * adjacent tokens, so neighbours in a list or a stream share a page on disk (docs/decisions/clustered-elements.md).
 *
 * A cluster has at most 31 keys, because the index in memory probes past them one by one. Every byte of the key still affects the
 * result, so a token still reveals a damaged key.
 */
export function hashElementKey(bytes: Uint8Array, start = 0, end = bytes.length): number {
  const idAt = start + SLOT_BYTES;
  if (idAt >= end || (bytes[idAt]! & ID_KIND_MASK) !== CLUSTERED_ID) return hash32(bytes, start, end);
  const last = bytes[end - 1]!;
  // Stream ids count in steps of 1 and list positions in steps of 16, so the multiples of 16 all join the first cluster.
  const cluster = last % 16 === 0 ? 0 : last >>> 4;
  return (hash32(bytes, start, end - 1) + cluster * CLUSTER_DISTANCE + last) >>> 0;
}

/** The beginning of all keys that live by prefix in this slot. */
export function slotPrefix(slot: number): Buffer {
  const prefix = Buffer.allocUnsafe(SLOT_BYTES);
  prefix.writeUInt16BE(slot);
  return prefix;
}

/** How a bucket's keys live, as users say it. */
export const KEY_PLACES = ['spread', 'together'] as const;

export const SPREAD = new KeyPlaces();
const BY_PREFIX = new KeyPlaces(SLOT_IN_KEY);

/** One for each slot that a bucket has been given. */
const TOGETHER = new Map<number, KeyPlaces>();

/** The places of a bucket's keys; `id` and `slot`: as in its description. */
export function placesOf({ id = 0, slot }: { readonly id?: number; readonly slot?: number }): KeyPlaces {
  if (isOfElements(id)) return BY_PREFIX;
  if (slot === undefined) return SPREAD;
  let places = TOGETHER.get(slot);
  if (places === undefined) {
    places = new KeyPlaces(slot);
    TOGETHER.set(slot, places);
  }
  return places;
}
