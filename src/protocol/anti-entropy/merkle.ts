/**
 * The Merkle tree over the key hash space of one bucket and group (Merkle 1987), without a stored tree: the leaves' digests are
 * the slots' digests, which the store keeps anyway, and all others are computed when needed.
 *
 * A node of the tree is a range of key hashes. Its level determines the width: the root spans all key hashes, each level is a
 * sixteenth of the one above, except for the slots' own level, which is a quarter of theirs, since 16384 is not a power of 16.
 * Below the slots the tree continues down to single key hashes, by scanning the records.
 *
 *   level      0    1    2    3    4     5    ...  12
 *   log2 width 48   44   40   36   34    30        2
 *                                  slot            key hash
 *
 * Invariants:
 * - digests of slots and below are the sums of their records' digests; above they are sums over the slots that are not empty, so
 *   that two replicas with the same records have the same digests, whatever else they know;
 * - above the slots a digest depends on the session's salt: two different states that look alike in one session do not in the next.
 */
import { KEY_HASHES_PER_SLOT, mix32 } from '../../base/slots.js';
import type { ReplicaContents } from './types.js';

const WIDTH_BITS = [48, 44, 40, 36, 34, 30, 26, 22, 18, 14, 10, 6, 2] as const;

/** The level whose ranges are slots. */
export const SLOT_LEVEL = 4;
/** The level whose ranges are single key hashes. */
export const KEY_HASH_LEVEL = WIDTH_BITS.length - 1;

/** Number of key hashes in a range of this level. */
export function rangeWidth(level: number): number {
  return 2 ** WIDTH_BITS[level]!;
}

/** Number of ranges on this level: their indexes are below it. */
export function rangesAt(level: number): number {
  return 2 ** (48 - WIDTH_BITS[level]!);
}

/** Number of ranges of the next level in one range of this level. */
export function countChildren(level: number): number {
  return 2 ** (WIDTH_BITS[level]! - WIDTH_BITS[level + 1]!);
}

/** Bytes for the position of a key hash within a range of this level, without the two zero bits. */
export function offsetBytes(level: number): number {
  return Math.ceil((WIDTH_BITS[level]! - 2) / 8);
}

/** Index of the first of the ascending slots that is not below `slot`. */
function lowerBound(slots: readonly number[], slot: number): number {
  let low = 0;
  let high = slots.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (slots[middle]! < slot) low = middle + 1;
    else high = middle;
  }
  return low;
}

function holdsSlot(slots: readonly number[], slot: number): boolean {
  return slots[lowerBound(slots, slot)] === slot;
}

function saltedDigest(digest: number, slot: number, salt: number): number {
  return mix32(mix32(digest ^ salt) + Math.imul(slot + 1, 0x9e3779b1));
}

/** Returns the digest of the slots from `fromSlot` up to, but not including, `toSlot`. */
function computeSlotsDigest(
  contents: ReplicaContents,
  bucketId: number,
  slots: readonly number[],
  fromSlot: number,
  toSlot: number,
  salt: number,
): number {
  let sum = 0;
  for (let i = lowerBound(slots, fromSlot); i < slots.length; i++) {
    const slot = slots[i]!;
    if (slot >= toSlot) break;
    const digest = contents.digestOfSlot(bucketId, slot);
    if (digest !== 0) sum += saltedDigest(digest, slot, salt);
  }
  return sum >>> 0;
}

/** The digest of all slots of a group in a bucket, 64 bits in two halves. */
export function rootDigest(
  contents: ReplicaContents,
  bucketId: number,
  slots: readonly number[],
  salt: number,
): { readonly low: number; readonly high: number } {
  const otherSalt = mix32(salt + 1);
  let low = 0;
  let high = 0;
  for (const slot of slots) {
    const digest = contents.digestOfSlot(bucketId, slot);
    if (digest === 0) continue;
    low += saltedDigest(digest, slot, salt);
    high += saltedDigest(digest, slot, otherSalt);
  }
  return { low: low >>> 0, high: high >>> 0 };
}

/** Digests of the children of a range, and from the slots' level down the number of records in each. */
export interface ChildDigests {
  readonly digests: readonly number[];
  /** Empty when the children are above the slots. */
  readonly counts: readonly number[];
}

export function childDigests(
  contents: ReplicaContents,
  bucketId: number,
  slots: readonly number[],
  level: number,
  index: number,
  salt: number,
): ChildDigests {
  const children = countChildren(level);
  if (level + 1 > SLOT_LEVEL) return digestsBelowSlot(contents, bucketId, level, index, children);
  const digests: number[] = [];
  const counts: number[] = [];
  const slotsPerChild = rangeWidth(level + 1) / KEY_HASHES_PER_SLOT;
  for (let child = 0; child < children; child++) {
    const fromSlot = (index * children + child) * slotsPerChild;
    if (level + 1 < SLOT_LEVEL) {
      digests.push(computeSlotsDigest(contents, bucketId, slots, fromSlot, fromSlot + slotsPerChild, salt));
    } else {
      const held = holdsSlot(slots, fromSlot);
      digests.push(held ? contents.digestOfSlot(bucketId, fromSlot) : 0);
      counts.push(held ? contents.keyCountInSlot(bucketId, fromSlot) : 0);
    }
  }
  return { digests, counts };
}

function digestsBelowSlot(
  contents: ReplicaContents,
  bucketId: number,
  level: number,
  index: number,
  children: number,
): ChildDigests {
  const digests = new Array<number>(children).fill(0);
  const counts = new Array<number>(children).fill(0);
  const width = rangeWidth(level);
  const childWidth = rangeWidth(level + 1);
  const fromKeyHash = index * width;
  contents.scanVersions(
    bucketId,
    fromKeyHash,
    fromKeyHash + width,
    (keyHash, _key, _version, _expiry, digest) => {
      const child = Math.floor((keyHash - fromKeyHash) / childWidth);
      digests[child] = (digests[child]! + digest) >>> 0;
      counts[child]!++;
      return true;
    },
  );
  return { digests, counts };
}
