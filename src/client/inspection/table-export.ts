/**
 * Reads the stored rows of a table with their expiry.
 *
 * Invariant: it holds one page of keys and one batch of rows, whatever the size of the table.
 */
import type { Bucket } from '../bucket/bucket.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { hasFields } from '../json/values.js';
import { groupIntoBatches } from '../tables/index-pages.js';
import { type StoredFields, tryParseFields } from '../tables/layout.js';
import { requireAllKeys } from '../tables/visibility.js';
import { inspectTable } from './tables.js';

const CONCURRENT_READS = 64;

export interface ExportedRow {
  readonly key: string;
  /** The row is undefined if other code has overwritten it with something other than a JSON object. */
  readonly row: StoredFields | undefined;
  readonly expiresAt: Date | null;
}

/** A range has no expiries, so each row is read by its key, which gives its value and its expiry as of one moment. */
async function readExportedRow(bucket: Bucket, keyBytes: Buffer): Promise<ExportedRow[]> {
  const key = keyBytes.toString('utf8');
  try {
    const entry = await bucket.getEntry(keyBytes);
    if (entry === undefined) return [];
    const row = tryParseFields(entry.value);
    return [{ key, row: hasFields(row) ? row : undefined, expiresAt: entry.expiresAt ?? null }];
  } catch (error) {
    if (!hasErrorCode(error, 'WRONG_TYPE')) throw error;
    return [{ key, row: undefined, expiresAt: null }];
  }
}

/** Yields batches in the order of the primary key. Rejects if the table does not exist, or the user may read only a part of it. */
export async function* exportRows(bucket: Bucket, name: string): AsyncIterable<ExportedRow[]> {
  await inspectTable(bucket, name);
  const prefix = `table:${name}:row:`;
  await requireAllKeys(bucket, name, prefix, undefined);
  const keys = bucket.entries({ prefix, keysOnly: true });
  for await (const batch of groupIntoBatches(keys, CONCURRENT_READS))
    yield (await Promise.all(batch.map(({ keyBytes }) => readExportedRow(bucket, keyBytes)))).flat();
}
