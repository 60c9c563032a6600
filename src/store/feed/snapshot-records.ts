/**
 * Reads a snapshot of a bucket's records as of the last applied entry, in chunks ordered by key hash. Watchers start from
 * it when the history does not reach back to their position.
 */
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import { readDisplayValue } from '../../types/large-strings/chunked-string.js';
import type { BucketKeySpace } from '../buckets/bucket-key-space.js';
import { sizeOfChange } from './change-history.js';

export interface SnapshotRecords {
  readonly records: readonly KeyChangeRecord[];
  /** The key hash at which to continue. There are no further records before it. */
  readonly nextKeyHash: number;
}

export interface SnapshotRecordsOptions {
  /** Undefined if the group's log has not opened the bucket, which is then empty. */
  readonly keyspace: BucketKeySpace | undefined;
  readonly fromKeyHash: number;
  readonly maxBytes: number;
  /** Returns whether the group owns the slot, and this replica has it as of the last applied entry. */
  readonly isReadable: (slot: number) => boolean;
}

/** Number of keys that are looked up at a time. A slot may be as large as a bucket, and only a few large records fit into one chunk. */
const KEYS_AT_ONCE = 256;

/** Returns undefined when another replica or group must be asked for the first slot. */
export function readSnapshotRecords(options: SnapshotRecordsOptions): SnapshotRecords | undefined {
  const { keyspace, fromKeyHash, maxBytes, isReadable } = options;
  const records: KeyChangeRecord[] = [];
  let leftBytes = maxBytes;
  let slot = keyHashToSlot(fromKeyHash);
  if (!isReadable(slot)) return undefined;
  for (; slot < SLOT_COUNT && isReadable(slot); slot++) {
    if (keyspace === undefined || keyspace.keyCountInSlot(slot) === 0) continue;
    const end = slotToFirstKeyHash(slot + 1);
    for (let keyHash = Math.max(fromKeyHash, slotToFirstKeyHash(slot)); keyHash < end; ) {
      if (leftBytes <= 0) return { records, nextKeyHash: keyHash };
      const some = readBatch(keyspace, keyHash, end, leftBytes);
      // A record is damaged here, so the read stops before it. Another replica can serve it.
      if (some === undefined) return records.length === 0 ? undefined : { records, nextKeyHash: keyHash };
      for (const record of some.records) leftBytes -= sizeOfChange(record);
      records.push(...some.records);
      keyHash = some.nextKeyHash;
    }
  }
  return { records, nextKeyHash: slotToFirstKeyHash(slot) };
}

/**
 * Reads the records of the next batch of keys. Keys with the same hash are never separated. Returns undefined if a record is
 * damaged.
 */
function readBatch(
  keyspace: BucketKeySpace,
  fromKeyHash: number,
  endKeyHash: number,
  maxBytes: number,
): SnapshotRecords | undefined {
  const keys: { readonly keyHash: number; readonly key: Buffer }[] = [];
  const records: KeyChangeRecord[] = [];
  let leftBytes = maxBytes;
  let nextKeyHash = endKeyHash;
  try {
    keyspace.scan(fromKeyHash, endKeyHash, (keyHash, key) => {
      if (keys.length >= KEYS_AT_ONCE && keyHash !== keys.at(-1)!.keyHash) {
        nextKeyHash = keyHash;
        return false;
      }
      keys.push({ keyHash, key: Buffer.from(key) });
      return true;
    });
    for (const { keyHash, key } of keys) {
      if (leftBytes <= 0 && keyHash !== records.at(-1)!.keyHash) return { records, nextKeyHash: keyHash };
      const current = keyspace.find(key);
      if (current === undefined) continue;
      const { version, expiresAtMs } = current;
      const value = Buffer.from(readDisplayValue(keyspace, key, current));
      const record: KeyChangeRecord = {
        type: 'put',
        keyHash,
        key,
        value,
        version,
        expiresAtMs,
        commandId: 0,
      };
      records.push(record);
      leftBytes -= sizeOfChange(record);
    }
  } catch (error) {
    if (error instanceof RecordDamaged) return undefined;
    throw error;
  }
  return { records, nextKeyHash };
}
