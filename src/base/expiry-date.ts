/** A key may expire later than a `Date` can express, for example after `SET key value PX 9007199254740991`. */
const LATEST_DATE_MS = 8.64e15;

/** Returns undefined for 0, which means that the key does not expire. */
export function toExpiryDate(expiresAtMs: number): Date | undefined {
  return expiresAtMs === 0 ? undefined : new Date(Math.min(expiresAtMs, LATEST_DATE_MS));
}
