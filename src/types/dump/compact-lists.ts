/**
 * Decodes the lists that Redis packs into one string: listpacks (from 7.0 on), ziplists (up to 6.2), zipmaps (up to 2.4) and intsets.
 * Integers are returned as decimal text. The checks are those of Redis's `sanitize-dump-payload yes`; `isStrict` is that of `DumpReader`.
 */
import { ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import { encodeInteger, toInteger } from '../../keyspace/arguments.js';

export const LISTPACK_HEADER_BYTES = 6;
/** The count in the header of a listpack or ziplist that has too many entries to count there. */
export const UNKNOWN_COUNT = 0xffff;
const END = 0xff;
/** In ziplists and zipmaps, a length of four bytes follows this byte. */
const LONG_LENGTH = 0xfe;
/** The sizes of the integers of a ziplist, by their first byte. */
const ZIPLIST_INTEGER_BYTES: ReadonlyMap<number, number> = new Map([
  [0xfe, 1],
  [0xc0, 2],
  [0xf0, 3],
  [0xd0, 4],
  [0xe0, 8],
]);

/** Returns the decimal text of a signed little-endian integer. */
export function readIntegerText(bytes: Buffer): Buffer {
  return encodeInteger(
    bytes.length === 8 ? toInteger(bytes.readBigInt64LE()) : bytes.readIntLE(0, bytes.length),
  );
}

/**
 * Returns the number of 7-bit groups in the length that follows each listpack entry. From the third group on, Redis adds a group
 * one length earlier than necessary.
 */
export function backLengthBytes(length: number): number {
  if (length < 2 ** 7) return 1;
  if (length < 2 ** 14 - 1) return 2;
  if (length < 2 ** 21 - 1) return 3;
  return length < 2 ** 28 - 1 ? 4 : 5;
}

export function decodeListpack(bytes: Buffer, isStrict: boolean): Buffer[] {
  const reader = new ByteReader(bytes);
  const [sizeBytes, count] = [reader.u32(), reader.u16()];
  const strings: Buffer[] = [];
  for (let first = reader.u8(); first !== END; first = reader.u8()) {
    const start = reader.position - 1;
    strings.push(readListpackEntry(reader, first));
    const length = reader.position - start;
    if (isStrict) checkBackLength(reader, length);
    else reader.skip(backLengthBytes(length));
  }
  reader.end();
  if (isStrict && (sizeBytes !== bytes.length || (count !== UNKNOWN_COUNT && count !== strings.length)))
    throw new DecodeError('the header of a listpack does not match its entries');
  return strings;
}

function checkBackLength(reader: ByteReader, length: number): void {
  let stored = reader.u8();
  let isValid = stored < 0x80;
  for (let left = backLengthBytes(length) - 1; left > 0 && stored < length; left--) {
    const byte = reader.u8();
    isValid &&= byte >= 0x80;
    stored = stored * 128 + (byte & 0x7f);
  }
  if (!isValid || stored !== length) throw new DecodeError('an entry of a listpack has the wrong length');
}

function readListpackEntry(reader: ByteReader, first: number): Buffer {
  if (first < 0x80) return encodeInteger(first);
  if (first < 0xc0) return reader.raw(first & 0x3f);
  if (first < 0xe0) {
    const value = (first & 0x1f) * 256 + reader.u8();
    return encodeInteger(value < 4096 ? value : value - 8192);
  }
  if (first < 0xf0) return reader.raw((first & 0x0f) * 256 + reader.u8());
  if (first === 0xf0) return reader.raw(reader.u32());
  const sizeBytes = [2, 3, 4, 8][first - 0xf1];
  if (sizeBytes === undefined) throw new DecodeError('an entry of a listpack has an unknown encoding');
  return readIntegerText(reader.raw(sizeBytes));
}

export function decodeZiplist(bytes: Buffer): Buffer[] {
  const reader = new ByteReader(bytes);
  const [sizeBytes, lastAt, count] = [reader.u32(), reader.u32(), reader.u16()];
  const strings: Buffer[] = [];
  let previousAt = reader.position;
  for (let first = reader.u8(); first !== END; first = reader.u8()) {
    const at = reader.position - 1;
    // Each entry begins with the length of the one before it.
    if ((first === LONG_LENGTH ? reader.u32() : first) !== at - previousAt)
      throw new DecodeError('an entry of a ziplist has the wrong length');
    strings.push(readZiplistEntry(reader));
    previousAt = at;
  }
  reader.end();
  if (
    sizeBytes !== bytes.length ||
    lastAt !== previousAt ||
    (count !== UNKNOWN_COUNT && count !== strings.length)
  )
    throw new DecodeError('the header of a ziplist does not match its entries');
  return strings;
}

function readZiplistEntry(reader: ByteReader): Buffer {
  const first = reader.u8();
  if (first < 0x40) return reader.raw(first);
  if (first < 0x80) return reader.raw((first & 0x3f) * 256 + reader.u8());
  if (first < 0xc0) return reader.raw(reader.raw(4).readUInt32BE());
  if (first >= 0xf1 && first <= 0xfd) return encodeInteger(first - 0xf1);
  const sizeBytes = ZIPLIST_INTEGER_BYTES.get(first);
  if (sizeBytes === undefined) throw new DecodeError('an entry of a ziplist has an unknown encoding');
  return readIntegerText(reader.raw(sizeBytes));
}

/** Returns fields and values, alternating. */
export function decodeZipmap(bytes: Buffer): Buffer[] {
  const reader = new ByteReader(bytes);
  const count = reader.u8();
  const readLength = (first: number): number => (first === LONG_LENGTH ? reader.u32() : first);
  const strings: Buffer[] = [];
  for (let first = reader.u8(); first !== END; first = reader.u8()) {
    strings.push(reader.raw(readLength(first)));
    const [valueBytes, paddingBytes] = [readLength(reader.u8()), reader.u8()];
    strings.push(reader.raw(valueBytes));
    reader.skip(paddingBytes);
  }
  reader.end();
  if (count < LONG_LENGTH && 2 * count !== strings.length)
    throw new DecodeError('the header of a zipmap does not match its entries');
  return strings;
}

export function decodeIntset(bytes: Buffer, isStrict: boolean): Buffer[] {
  const reader = new ByteReader(bytes);
  const [sizeBytes, count] = [reader.u32(), reader.u32()];
  if (![2, 4, 8].includes(sizeBytes) || reader.remainingBytes !== sizeBytes * count)
    throw new DecodeError('the header of an intset does not match its entries');
  let previous: number | bigint = Number.NEGATIVE_INFINITY;
  return Array.from({ length: count }, () => {
    const entry = reader.raw(sizeBytes);
    const value = sizeBytes === 8 ? toInteger(entry.readBigInt64LE()) : entry.readIntLE(0, sizeBytes);
    if (isStrict && value <= previous) throw new DecodeError('an intset is not in ascending order');
    previous = value;
    return encodeInteger(value);
  });
}
