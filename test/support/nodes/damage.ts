/** Damages the files of simulated machines whose nodes do not run. */
import type { SimulatedDisk } from '../../../sim/env/disk.js';
import {
  BATCH_HEADER_BYTES,
  decodeSegmentHeader,
  RECORD_PREFIX_BYTES,
  type RecordKind,
  readBatchHeader,
  readU64,
  SEGMENT_HEADER_BYTES,
} from '../../../src/wal/format.js';

export const segmentsOf = (disk: SimulatedDisk): string[] =>
  disk
    .image()
    .files.flatMap(({ path }) => (path.endsWith('.log') ? [path] : []))
    .sort();

/** Changes a file from outside, durably. */
export function tamper(disk: SimulatedDisk, path: string, change: (bytes: Buffer) => void): void {
  const { directories, files } = disk.image();
  disk.putBack(
    {
      directories,
      files: files.map((file) => {
        if (file.path !== path) return file;
        const bytes = Buffer.from(file.bytes);
        change(bytes);
        return { ...file, bytes };
      }),
    },
    { copied: false },
  );
}

export function spoil(disk: SimulatedDisk, path: string, at: number): void {
  tamper(disk, path, (bytes) => {
    bytes[at]! ^= 0x10;
  });
}

export const tailOf = (disk: SimulatedDisk, path: string): number =>
  (disk
    .image()
    .files.find((file) => file.path === path)
    ?.bytes.findLastIndex((byte) => byte !== 0) ?? 0) + 1;

interface LogRecord {
  readonly log: number;
  readonly kind: (typeof RecordKind)[keyof typeof RecordKind];
  /** The index, if the record is an entry. */
  readonly index: number;
  readonly bytes: Buffer;
}

/** Changes the last byte of these records, and returns which they were. */
export function spoilRecords(disk: SimulatedDisk, isChosen: (record: LogRecord) => boolean): LogRecord[] {
  const spoilt: LogRecord[] = [];
  for (const path of segmentsOf(disk))
    tamper(disk, path, (bytes) => {
      const salt = decodeSegmentHeader(bytes)!.salt;
      let at = SEGMENT_HEADER_BYTES;
      for (;;) {
        const batch = readBatchHeader(bytes, at, salt);
        if (batch === undefined) return;
        at += BATCH_HEADER_BYTES;
        for (const end = at + batch.lengthBytes; at < end;) {
          const next = at + RECORD_PREFIX_BYTES + bytes.readUInt32LE(at);
          const record = {
            log: bytes.readUInt32LE(at + 8),
            kind: bytes[at + 12] as LogRecord['kind'],
            index: next - at >= 21 ? readU64(bytes, at + 13) : 0,
            bytes: Buffer.from(bytes.subarray(at, next)),
          };
          if (isChosen(record)) {
            bytes[next - 1]! ^= 0x10;
            spoilt.push(record);
          }
          at = next;
        }
      }
    });
  return spoilt;
}
