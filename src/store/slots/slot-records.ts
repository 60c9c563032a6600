/** Encodes the records of a slot for other replicas and groups: a count (u32), then the records. */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import type { MovedRecord } from '../../keyspace/types.js';

export type SlotRecordVisitor = (
  bucketId: number,
  key: Buffer,
  value: Buffer,
  version: number,
  expiresAtMs: number,
) => void;

export function writeSlotRecords(writer: ByteWriter, scan: (visitor: SlotRecordVisitor) => void): void {
  const countAt = writer.lengthBytes;
  writer.u32(0);
  let count = 0;
  scan((bucketId, key, value, version, expiresAtMs) => {
    count++;
    writer.varint(bucketId);
    writer.bytes(key);
    writer.bytes(value);
    writer.varint(version);
    writer.varint(expiresAtMs);
  });
  writer.patchU32(countAt, count);
}

export function readSlotRecords(reader: ByteReader): MovedRecord[] {
  const records: MovedRecord[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    records.push({
      bucketId: reader.varint(),
      key: reader.bytes(),
      value: reader.bytes(),
      version: reader.varint(),
      expiresAtMs: reader.varint(),
    });
  }
  return records;
}
