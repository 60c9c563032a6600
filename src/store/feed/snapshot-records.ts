/**
 * Reads a snapshot of a bucket's records as of the last applied entry, in chunks ordered by key hash. Watchers start from
 * it when the history does not reach back to their position.
 */

import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import type { EngineRecord } from '../../engine/record.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import { decodeChunksMetadata } from '../../types/collections/stored-value.js';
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
  let deadCount = 0;
  let slot = keyHashToSlot(fromKeyHash);
  if (!isReadable(slot)) return undefined;
  for (; slot < SLOT_COUNT && isReadable(slot); slot++) {
    if (keyspace === undefined || (keyspace.keyCountInSlot(slot) === 0 && !keyspace.hasDamage)) continue;
    const end = slotToFirstKeyHash(slot + 1);
    for (let keyHash = Math.max(fromKeyHash, slotToFirstKeyHash(slot)); keyHash < end;) {
      if (leftBytes <= 0 || deadCount >= KEYS_AT_ONCE) return { records, nextKeyHash: keyHash };
      const some = readBatch(keyspace, keyHash, end, leftBytes);
      // A record cannot be read here, so the read stops before it. Another replica can serve it.
      if (some === undefined) return records.length === 0 ? undefined : { records, nextKeyHash: keyHash };
      for (const record of some.records) leftBytes -= sizeOfChange(record);
      records.push(...some.records);
      deadCount += some.deadCount;
      keyHash = some.nextKeyHash;
    }
  }
  return { records, nextKeyHash: slotToFirstKeyHash(slot) };
}

/**
 * Reads the records of the next batch of keys. Keys with the same hash are never separated. Returns undefined if a record is
 * damaged, or too large for the free memory.
 */
function readBatch(
  keyspace: BucketKeySpace,
  fromKeyHash: number,
  endKeyHash: number,
  maxBytes: number,
): (SnapshotRecords & { readonly deadCount: number }) | undefined {
  const keys: { readonly keyHash: number; readonly key: Buffer }[] = [];
  const records: KeyChangeRecord[] = [];
  let leftBytes = maxBytes;
  let nextKeyHash = endKeyHash;
  let [lastKeyHash, deadCount] = [-1, 0];
  const visit = (keyHash: number, liveKey?: Buffer): boolean => {
    if (keys.length + deadCount >= KEYS_AT_ONCE && keyHash !== lastKeyHash) {
      nextKeyHash = keyHash;
      return false;
    }
    lastKeyHash = keyHash;
    if (liveKey === undefined) deadCount++;
    else keys.push({ keyHash, key: Buffer.from(liveKey) });
    return true;
  };
  try {
    keyspace.scan(fromKeyHash, endKeyHash, visit, visit);
    for (const { keyHash, key } of keys) {
      if (leftBytes <= 0 && keyHash !== records.at(-1)!.keyHash)
        return { records, nextKeyHash: keyHash, deadCount };
      const current = keyspace.find(key);
      if (current === undefined) continue;
      const { version, expiresAtMs } = current;
      const value = copyValue(keyspace, key, current);
      if (value === undefined) return undefined;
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
  return { records, nextKeyHash, deadCount };
}

/** Returns undefined if the node has no memory for the value now. */
function copyValue(keyspace: BucketKeySpace, key: Buffer, record: EngineRecord): Buffer | undefined {
  const chunks = decodeChunksMetadata(record.value);
  if (chunks === undefined) return Buffer.from(readDisplayValue(keyspace, key, record));
  // Small requests depend on the reserve, so it is only for a value that might never fit otherwise.
  const usesReserve = MEMORY_GUARD.isTooLarge(2 * chunks.length);
  // Joined chunks are a copy already.
  const fits = MEMORY_GUARD.admitsWatcher({ bufferBytes: chunks.length, usesReserve });
  return fits ? readDisplayValue(keyspace, key, record) : undefined;
}
