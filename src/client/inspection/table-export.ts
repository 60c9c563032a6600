/**
 * Reads the stored rows of a table with their expiry.
 *
 * Invariant: it holds one page of rows, which is bounded in bytes, whatever the size of the table.
 */
import { toExpiryDate } from '../../base/expiry-date.js';
import { toEntriesRequest } from '../bucket/arguments.js';
import type { Bucket } from '../bucket/bucket.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { hasFields } from '../json/values.js';
import { type StoredFields, tryParseFields } from '../tables/layout.js';
import { readRowPages } from '../tables/snapshot.js';
import { requireAllKeys } from '../tables/visibility.js';
import type { StructureBucket } from '../transactions/structures.js';
import { inspectTable } from './tables.js';

const CONCURRENT_READS = 64;

export interface ExportedRow {
  readonly key: string;
  /** The row is undefined if other code has overwritten it with something other than a JSON object. */
  readonly row: StoredFields | undefined;
  readonly expiresAt: Date | null;
}

function toExportedRow(key: Buffer, value?: Buffer, expiresAt?: Date): ExportedRow {
  const row = value && tryParseFields(value);
  return { key: key.toString('utf8'), row: hasFields(row) ? row : undefined, expiresAt: expiresAt ?? null };
}

async function readExportedRow(bucket: Bucket, key: Buffer): Promise<ExportedRow[]> {
  try {
    const entry = await bucket.getEntry(key);
    return entry === undefined ? [] : [toExportedRow(key, entry.value, entry.expiresAt)];
  } catch (error) {
    if (!hasErrorCode(error, 'WRONG_TYPE')) throw error;
    return [toExportedRow(key)];
  }
}

/** Below level 6 no range has expiries, so each row is read again. The listing has values, because they bound its pages in bytes. */
async function* exportByKeys(bucket: StructureBucket, prefix: string): AsyncIterable<ExportedRow[]> {
  const query = toEntriesRequest({ prefix });
  let cursor: string | undefined;
  do {
    const page = await bucket.transport.listEntries(query, CONCURRENT_READS, cursor, undefined);
    yield (await Promise.all(page.items.map(({ keyBytes }) => readExportedRow(bucket, keyBytes)))).flat();
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
}

/** Yields batches in the order of the primary key. Rejects if the table does not exist, or the user may read only a part of it. */
export async function* exportRows(
  bucket: Bucket,
  name: string,
  mode: 'latest' | 'snapshot' = 'latest',
): AsyncIterable<ExportedRow[]> {
  await inspectTable(bucket, name);
  const prefix = `table:${name}:row:`;
  await requireAllKeys(bucket, name, prefix, undefined);
  // Every bucket is a `BucketHandle`, whose internal members the public type hides.
  const handle = bucket as StructureBucket;
  let hasBegun = false;
  try {
    for await (const page of readRowPages(handle, [name], mode, undefined)) {
      hasBegun = true;
      yield page.map(({ key, entry }) => toExportedRow(key, entry.value, toExpiryDate(entry.expiresAtMs)));
    }
  } catch (error) {
    if (hasBegun || mode === 'snapshot' || !hasErrorCode(error, 'UNKNOWN_COMMAND', 'LEVEL_TOO_LOW'))
      throw error;
    yield* exportByKeys(handle, prefix);
  }
}
