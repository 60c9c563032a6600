/**
 * Reads the few keys by which a table checks a call.
 *
 * Invariant: these reads bypass the caller's transaction and any near cache, so they add no conflict.
 */
import { toEntriesRequest } from '../../bucket/arguments.js';
import type { EntriesOptions, Entry, KeyedEntry } from '../../bucket/bucket.js';
import { hasErrorCode } from '../../bucket/key-errors.js';
import type { StructureBucket } from '../../transactions/structures.js';

/** Returns the first page of a range that has any keys: `pageSize` of them, or fewer if they are large. */
export async function peekRange(
  { transport }: StructureBucket,
  options: EntriesOptions & { readonly pageSize: number },
): Promise<readonly KeyedEntry[]> {
  const query = toEntriesRequest(options);
  for (let cursor: string | undefined; ;) {
    const page = await transport.listEntries(query, query.pageSize, cursor, options.signal);
    cursor = page.cursor ?? undefined;
    if (page.items.length > 0 || cursor === undefined) return page.items;
  }
}

export function peekEntry(
  { transport }: StructureBucket,
  key: string,
  signal: AbortSignal | undefined,
): Promise<Entry | undefined> {
  return transport.call('getEntry', key, {}, signal);
}

/** A user may have the right to a call, but not to the other keys that its check reads. The call then goes unchecked. */
export function ignoreDenial(error: unknown): undefined {
  if (!hasErrorCode(error, 'NOT_PERMITTED', 'NOT_SUPPORTED', 'LEVEL_TOO_LOW', 'UNKNOWN_COMMAND')) throw error;
}
