/** Encodes changes for messages between nodes and for histories on disk. */
import { buffer, type Codec, oneOf, record, varint } from '../../base/encoding/codec.js';
import { CHANGE_TYPES, type KeyChangeRecord } from '../../keyspace/change.js';
import { omitValue } from './change-history.js';
import type { SlotImportEntry } from './types.js';

/** Copies the bytes when decoding, because a change may wait for a watcher longer than its message is kept. */
const copiedBuffer: Codec<Buffer> = { ...buffer, read: (reader) => Buffer.from(reader.bytes()) };

export const change: Codec<KeyChangeRecord> = record<Omit<KeyChangeRecord, 'isValueOmitted'>>({
  type: oneOf(CHANGE_TYPES),
  keyHash: varint,
  key: copiedBuffer,
  value: copiedBuffer,
  version: varint,
  expiresAtMs: varint,
  commandId: varint,
});

export const slotImport: Codec<SlotImportEntry> = record({
  version: varint,
  source: varint,
  sourceVersion: varint,
});

/** Returns the indexes of the changes whose values are omitted, or undefined if there are none. */
export function listOmitted(changes: readonly KeyChangeRecord[]): readonly number[] | undefined {
  if (!changes.some(({ isValueOmitted }) => isValueOmitted)) return undefined;
  return changes.flatMap(({ isValueOmitted }, index) => (isValueOmitted === true ? [index] : []));
}

export function markOmitted(
  changes: readonly KeyChangeRecord[],
  indexes: readonly number[] | undefined,
): readonly KeyChangeRecord[] {
  if (indexes === undefined) return changes;
  const marked = new Set(indexes);
  return changes.map((each, index) => (marked.has(index) ? omitValue(each) : each));
}
