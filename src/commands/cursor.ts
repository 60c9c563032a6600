/**
 * Cursors over the key space. A key hash ends with two zero bits, so a cursor is the key hash divided by four, as a decimal; 0
 * starts, and 0 in a reply ends.
 *
 * A cursor only names a position in the order of key hashes. So a key that exists throughout an iteration is returned, whatever is
 * written meanwhile, and no node keeps state for cursors. Keys with the same key hash are never separated. A walk ends at the
 * latest at the end of this group's run of slots; the next group continues from there.
 */

import { forLongText } from '../base/encoding/long-text-pattern.js';
import { boundsDeadKeys } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { LIMITS } from '../base/limits.js';
import { KEY_HASH_END } from '../base/slots.js';
import { clampToSafe, parseInteger } from '../keyspace/arguments.js';
import type { ExecutionContext } from './definition.js';

const CURSOR = forLongText(/^[+-]?\d+$/);

/** Returns the key hash of a cursor, or undefined when it is not a number. A value above the last key hash means the end. */
export function parseCursor(text: Buffer): number | undefined {
  if (text.length === 0) return 0;
  const value = parseInteger(text);
  if (value === undefined) {
    // Redis parses cursors more loosely than integers: it accepts leading zeros and signs, which have no useful meaning here.
    const free = text.toString('latin1');
    if (!CURSOR.test(free)) return undefined;
    const number = Number(free);
    // Only a number near the limit needs `BigInt`, which is slow for long texts.
    if (number > 2 ** 64 || (number === 2 ** 64 && BigInt(free.slice(-20)) >= 2n ** 64n)) return undefined;
    return number >= 0 ? Math.min(number * 4, KEY_HASH_END) : KEY_HASH_END;
  }
  const number = clampToSafe(value);
  return number >= 0 ? Math.min(number * 4, KEY_HASH_END) : KEY_HASH_END;
}

export function formatCursor(keyHash: number): Buffer {
  return Buffer.from(keyHash >= KEY_HASH_END ? '0' : String(keyHash / 4), 'latin1');
}

/** Returns how many dead records a command may skip. The bound changes replies, which the log can hold, so it needs level 3. */
export function getMaxDeadKeys(context: ExecutionContext): number {
  return boundsDeadKeys(getLevel(context)) ? LIMITS.maxScanKeys : Number.POSITIVE_INFINITY;
}

/**
 * Visits live keys from a key hash on until `budget` of them have been visited, the visitor returns false, too many dead keys
 * have been skipped, or the run of slots ends. Returns the key hash to continue with.
 */
export function scanFromCursor(
  context: ExecutionContext,
  fromKeyHash: number,
  budget: number,
  visitor: (key: Buffer, version: number) => boolean,
): number {
  if (fromKeyHash >= KEY_HASH_END) return KEY_HASH_END;
  const { keyspace } = context;
  const end = keyspace.findRunEnd?.(fromKeyHash) ?? KEY_HASH_END;
  let next = end;
  let left = budget;
  let lastKeyHash = -1;
  let deadLeft = getMaxDeadKeys(context);
  const skipDead = (keyHash: number): boolean => {
    if (deadLeft-- <= 0 && keyHash !== lastKeyHash) next = keyHash;
    else if (left > 0) lastKeyHash = keyHash;
    return next === end;
  };
  keyspace.scan(
    fromKeyHash,
    end,
    (keyHash, key, version) => {
      if (left <= 0 && keyHash !== lastKeyHash) {
        next = keyHash;
        return false;
      }
      lastKeyHash = keyHash;
      left--;
      if (!visitor(key, version)) left = 0;
      return true;
    },
    skipDead,
  );
  return next;
}
