/**
 * Verifies the export of a bucket. An export has no cut, but a bucket whose digest is the same before and after has kept all its
 * records, so the export must have as many keys as the bucket counts.
 */
import { QuoinError } from '../../base/errors.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { formatKeyCount } from '../backup/progress.js';
import type { Connection } from '../redis/connection.js';

interface ExportTotals {
  readonly keys: number;
  readonly digest: number;
  readonly mayCountExpired: boolean;
}

/** Returns the totals of a bucket, or the reason why it has no exact ones. */
async function readTotals(connection: Connection, name: string): Promise<ExportTotals | string> {
  const [reply] = await connection.retry(name, [['QUOIN.DIGEST']]);
  if (reply instanceof RespError) return `its totals are not available: ${connection.toError(reply).message}`;
  if (!Array.isArray(reply)) return 'an eventual bucket has no exact total';
  const [keys = 0, digest = 0, damagedSlots, expiringGroups] = reply.map(Number);
  if (damagedSlots !== 0) return 'it has damaged records, which the copy lacks';
  return { keys, digest, mayCountExpired: expiringGroups !== 0 };
}

/**
 * Runs `copy`, which resolves to the number of keys that it has read, and rejects if keys are missing. Resolves to the reason if
 * that cannot be told.
 */
export async function verifyExport(
  connection: Connection,
  name: string,
  copy: () => Promise<number>,
): Promise<string | undefined> {
  const before = await readTotals(connection, name);
  const copied = await copy();
  if (typeof before === 'string') return before;
  const after = await readTotals(connection, name);
  if (typeof after === 'string') return after;
  // A key that was created and deleted in between leaves the digest as it was.
  if (after.digest !== before.digest || after.keys !== before.keys || copied > after.keys)
    return `it changed during the export, which has ${formatKeyCount(copied)}; it had ${before.keys} before and ${after.keys} after`;
  if (copied === after.keys) return undefined;
  const finding = `${copied} of its ${formatKeyCount(after.keys)} were read`;
  if (after.mayCountExpired) return `${finding}, and the others may have expired`;
  throw new QuoinError('BACKUP_FAILED', `the export of bucket '${name}' is incomplete: ${finding}`, {
    remedy: 'Run it again.',
  });
}
