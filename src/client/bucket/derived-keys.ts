/**
 * The keys that `lock`, `once` and `getOrSet` keep among the application's own. Clients of all releases exclude each other
 * through these names, so they cannot change. They are suffixes where possible, which keeps them within the same user's rights.
 */

/** Follows the key whose value `getOrSet` is computing. */
export const MARKER_SUFFIX = ':computing';
/** Follows the name of a job, for its lock and for the time of its last run. */
export const LAST_RUN_SUFFIX = ':last';
/** Follows one of the above when the application uses that key itself. */
export const FALLBACK_SUFFIX = ':quoin';

const LOCK_QUEUE = /^\{lock:.*\}$/s;
const LOCK_LEASE = /^\{lock(:.*)?\}\d+$/s;
const ISO_TIME = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/;
const MAX_TIME_BYTES = 40;

/** Returns the time of a job's last run, or undefined if the value is not one. */
export function parseRunTime(value: Buffer): number | undefined {
  const text = value.toString('latin1', 0, MAX_TIME_BYTES);
  const timeMs = ISO_TIME.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(timeMs) ? undefined : timeMs;
}

/** Recognizes these records by key and value, so that an application's JSON under such a key is not mistaken for one. */
export function isDerivedRecord(key: string, value: Buffer): boolean {
  if (LOCK_QUEUE.test(key)) return /^\d[\d ]*$/.test(value.toString('latin1'));
  if (LOCK_LEASE.test(key)) return LOCK_QUEUE.test(value.toString('latin1'));
  const name = key.endsWith(FALLBACK_SUFFIX) ? key.slice(0, -FALLBACK_SUFFIX.length) : key;
  if (name.endsWith(MARKER_SUFFIX)) return value.length === 0;
  return name.endsWith(LAST_RUN_SUFFIX) && parseRunTime(value) !== undefined;
}

/** Returns whether the key has the form of a lock's records. */
export function isLockKey(key: string): boolean {
  return LOCK_QUEUE.test(key) || LOCK_LEASE.test(key);
}
