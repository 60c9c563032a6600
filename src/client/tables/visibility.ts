/**
 * A listing leaves out the keys that its user may not read, so a walk could take a part of a table for the whole.
 *
 * Invariant: a call that acts on all keys with a prefix checks the right to them before its first effect.
 */
import { QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import { hasErrorCode } from '../bucket/key-errors.js';

/** Rejects with NOT_PERMITTED. It reads the prefix itself, which a pattern for only some of the longer keys does not match. */
export async function requireAllKeys(
  bucket: Bucket,
  tableName: string,
  prefix: string | Buffer,
  signal: AbortSignal | undefined,
): Promise<void> {
  try {
    await bucket.getEntry(prefix, { signal });
  } catch (error) {
    if (!hasErrorCode(error, 'NOT_PERMITTED')) throw error;
    throw new QuoinError(
      'NOT_PERMITTED',
      `the call covers keys of table '${tableName}' that this user may not read: it needs all that begin with '${prefix.toString()}'`,
      { cause: error, remedy: `Make the call as a user with the pattern ~table:${tableName}:*.` },
    );
  }
}
