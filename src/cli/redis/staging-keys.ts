/** Names the temporary key under which a large collection is built, before RENAME puts it in place. */
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { computeSlot, crc16, SLOT_COUNT } from '../../base/slots.js';

const MARK = ':quoin-importing:';
/** This many octal digits reach every slot, whatever precedes them. */
const DIGITS = 6;
const ZERO = 0x30;
const SUFFIX = Buffer.from(MARK + '0'.repeat(DIGITS));

export function isStagingKey(key: Buffer): boolean {
  return key.length >= SUFFIX.length && key.toString('latin1', key.length - SUFFIX.length).startsWith(MARK);
}

/** The result is in the slot of the key. It begins with the key if there is space, so that a user's key patterns cover it. */
export function toStagingKey(key: Buffer): Buffer {
  const staging = Buffer.concat(key.length + SUFFIX.length > LIMITS.maxKeyBytes ? [SUFFIX] : [key, SUFFIX]);
  const slot = computeSlot(key);
  // A hash tag decides the slot by itself.
  if (computeSlot(staging) === slot) return staging;
  const start = staging.length - DIGITS;
  const prefixCrc = crc16(staging, 0, start);
  for (let number = 1; crc16(staging, start, staging.length, prefixCrc) % SLOT_COUNT !== slot; number++) {
    invariant(number < 8 ** DIGITS, 'the digits of a staging key reach every slot');
    for (let at = 0; at < DIGITS; at++) staging[start + at] = ZERO + ((number >> (3 * at)) & 7);
  }
  return staging;
}
