/**
 * Decides which of two records with the same key and version is kept, so that all engines choose alike.
 *
 * A key gets each version only once, so this matters only for duplicates of one record, and for a case that must never happen (two
 * nodes that used the same ordinal). A deleted key wins, so that a tie resurrects nothing; then checksum and expiry serve as
 * arbitrary tie-breakers.
 *
 * Invariant: a total order over (deleted, checksum, expiry), the same on every node and never changed.
 */
import { DELETED_EXPIRY_MS } from './types.js';

/** Above 0: the first record wins. 0: they are equal. Below 0: the second record wins. */
export function mergeOrder(
  expiresAtMs: number,
  checksum: number,
  otherExpiresAtMs: number,
  otherChecksum: number,
): number {
  const isDeleted = expiresAtMs === DELETED_EXPIRY_MS;
  if (isDeleted !== (otherExpiresAtMs === DELETED_EXPIRY_MS)) return isDeleted ? 1 : -1;
  if (checksum !== otherChecksum) return checksum > otherChecksum ? 1 : -1;
  return expiresAtMs - otherExpiresAtMs;
}
