/**
 * Reads a snapshot of a bucket's records as of the last applied entry, in chunks ordered by key hash. Watchers start from
 * it when the history does not reach back to their position.
 */
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken } from '../../base/slots.js';
import { RecordDamaged } from '../../engine/damage.js';
import type { Change } from '../change.js';
import type { BucketKeySpace } from '../key-space.js';
import { shownUnder } from '../pieces/pieced-string.js';
import { sizeOfChange } from './change-history.js';

export interface PresentRecords {
  readonly records: readonly Change[];
  /** The key hash at which to continue. There are no further records before it. */
  readonly nextToken: number;
}

export interface PresentRecordsOptions {
  /** Undefined if the group's log has not opened the bucket, which is then empty. */
  readonly keyspace: BucketKeySpace | undefined;
  readonly fromToken: number;
  readonly maxBytes: number;
  /** Returns whether the group owns the slot, and this replica has it as of the last applied entry. */
  readonly isReadable: (slot: number) => boolean;
}

/** Number of keys that are looked up at a time. A slot may be as large as a bucket, and only a few large records fit into one chunk. */
const KEYS_AT_ONCE = 256;

/** Returns undefined when another replica or group must be asked for the first slot. */
export function readPresentRecords(options: PresentRecordsOptions): PresentRecords | undefined {
  const { keyspace, fromToken, maxBytes, isReadable } = options;
  const records: Change[] = [];
  let leftBytes = maxBytes;
  let slot = slotOfToken(fromToken);
  if (!isReadable(slot)) return undefined;
  for (; slot < SLOT_COUNT && isReadable(slot); slot++) {
    if (keyspace === undefined || keyspace.keyCountInSlot(slot) === 0) continue;
    const end = firstTokenOfSlot(slot + 1);
    for (let token = Math.max(fromToken, firstTokenOfSlot(slot)); token < end; ) {
      if (leftBytes <= 0) return { records, nextToken: token };
      const some = readSome(keyspace, token, end, leftBytes);
      // A record is damaged here, so the read stops before it. Another replica can serve it.
      if (some === undefined) return records.length === 0 ? undefined : { records, nextToken: token };
      for (const record of some.records) leftBytes -= sizeOfChange(record);
      records.push(...some.records);
      token = some.nextToken;
    }
  }
  return { records, nextToken: firstTokenOfSlot(slot) };
}

/**
 * Reads the records of the next batch of keys. Keys with the same hash are never separated. Returns undefined if a record is
 * damaged.
 */
function readSome(
  keyspace: BucketKeySpace,
  fromToken: number,
  endToken: number,
  maxBytes: number,
): PresentRecords | undefined {
  const keys: { readonly token: number; readonly key: Buffer }[] = [];
  const records: Change[] = [];
  let leftBytes = maxBytes;
  let nextToken = endToken;
  try {
    keyspace.scan(fromToken, endToken, (token, key) => {
      if (keys.length >= KEYS_AT_ONCE && token !== keys.at(-1)!.token) {
        nextToken = token;
        return false;
      }
      keys.push({ token, key: Buffer.from(key) });
      return true;
    });
    for (const { token, key } of keys) {
      if (leftBytes <= 0 && token !== records.at(-1)!.token) return { records, nextToken: token };
      const present = keyspace.find(key);
      if (present === undefined) continue;
      const { version, expiresAtMs } = present;
      const value = Buffer.from(shownUnder(keyspace, key, present));
      const record: Change = { type: 'put', token, key, value, version, expiresAtMs, commandId: 0 };
      records.push(record);
      leftBytes -= sizeOfChange(record);
    }
  } catch (error) {
    if (error instanceof RecordDamaged) return undefined;
    throw error;
  }
  return { records, nextToken };
}
