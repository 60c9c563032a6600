/**
 * The reply of `quoin.read-index`: entries of a table's index with their rows and the table's catalog, all from one instant.
 *
 *   page   = catalog: record, next: bytes (empty at the end of the range), then for each entry key: bytes, entry: record, row: record
 *   record = version: f64 (0 absent, -1 omitted), and after a positive one expiresAtMs: f64, value: bytes
 */
import { ByteReader, ByteWriter, DecodeError } from './bytes.js';

export interface IndexPageRecord {
  readonly value: Buffer;
  readonly version: number;
  readonly expiresAtMs: number;
}

export interface FollowedEntry {
  readonly key: Buffer;
  readonly entry: IndexPageRecord;
  /** The client reads an omitted row by itself. */
  readonly row: IndexPageRecord | 'omitted' | undefined;
}

export interface IndexPage {
  readonly catalog: IndexPageRecord | undefined;
  /** The next page begins at this key. */
  readonly next: Buffer | undefined;
  readonly entries: readonly FollowedEntry[];
}

const ABSENT = 0;
const OMITTED = -1;

function writeRecord(writer: ByteWriter, record: FollowedEntry['row']): void {
  if (typeof record === 'object') {
    writer.f64(record.version);
    writer.f64(record.expiresAtMs);
    writer.bytes(record.value);
  } else writer.f64(record === undefined ? ABSENT : OMITTED);
}

function readRecord(reader: ByteReader, aheadMs: number): FollowedEntry['row'] {
  const version = reader.f64();
  if (version === ABSENT) return undefined;
  if (version === OMITTED) return 'omitted';
  const expiresAtMs = reader.f64();
  return { version, expiresAtMs: expiresAtMs === 0 ? 0 : expiresAtMs - aheadMs, value: reader.bytes() };
}

export function encodeIndexPage({ catalog, next, entries }: IndexPage): Buffer {
  const writer = new ByteWriter();
  writeRecord(writer, catalog);
  writer.bytes(next ?? new Uint8Array());
  for (const { key, entry, row } of entries) {
    writer.bytes(key);
    writeRecord(writer, entry);
    writeRecord(writer, row);
  }
  return writer.view();
}

/** The clock of the page's expiry times is `aheadMs` ahead of the caller's. Throws `DecodeError`. */
export function decodeIndexPage(bytes: Buffer, aheadMs: number): IndexPage {
  const reader = new ByteReader(bytes);
  const catalog = readRecord(reader, aheadMs);
  if (catalog === 'omitted') throw new DecodeError('a page of an index lacks its catalog');
  const next = reader.bytes();
  const entries: FollowedEntry[] = [];
  while (reader.remainingBytes > 0) {
    const key = reader.bytes();
    const entry = readRecord(reader, aheadMs);
    if (typeof entry !== 'object') throw new DecodeError('a page of an index lacks an entry');
    entries.push({ key, entry, row: readRecord(reader, aheadMs) });
  }
  return { catalog, next: next.length === 0 ? undefined : next, entries };
}
