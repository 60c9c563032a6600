/**
 * Reads the records of a bucket as of the last applied entry, part by part in the order of tokens. Watchers begin with them when the
 * history does not reach back to their position.
 */
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken } from '../../base/slots.js';
import { RecordDamaged } from '../../engine/damage.js';
import type { BucketKeySpace } from '../key-space.js';
import { shownUnder } from '../pieces/pieced-string.js';
import { type Change, sizeOfChange } from './change-history.js';

export interface PresentRecords {
  readonly records: readonly Change[];
  /** There are no further records before this token. */
  readonly nextToken: number;
}

export interface PresentRecordsOptions {
  /** Undefined: the group's log has not opened the bucket, so it is empty. */
  readonly keyspace: BucketKeySpace | undefined;
  readonly fromToken: number;
  readonly maxBytes: number;
  /** Returns whether the group owns the slot, and this replica has it as of the last applied entry. */
  readonly isReadable: (slot: number) => boolean;
}

/** Keys that are looked up at a time: a slot may be as large as a bucket, and of large records few fit into one part. */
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
      // Another replica has the record that is damaged here.
      if (some === undefined) return records.length === 0 ? undefined : { records, nextToken: token };
      for (const record of some.records) leftBytes -= sizeOfChange(record);
      records.push(...some.records);
      token = some.nextToken;
    }
  }
  return { records, nextToken: firstTokenOfSlot(slot) };
}

/** Reads the records of some keys. Keys of equal token are never separated. Returns undefined when one is damaged. */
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
