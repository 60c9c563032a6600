/** Writes the lengths, strings and compact lists of Redis's dumps (RDB); `dump-reader.ts` reads them. */
import { ByteWriter } from '../../base/encoding/bytes.js';
import { backLengthBytes, LISTPACK_HEADER_BYTES, UNKNOWN_COUNT } from './compact-lists.js';

export function writeLength(writer: ByteWriter, length: number): void {
  if (length < 0x40) writer.u8(length);
  else if (length < 0x4000) {
    writer.u8(0x40 | (length >> 8));
    writer.u8(length & 0xff);
  } else {
    const bytes = Buffer.alloc(5, 0x80);
    bytes.writeUInt32BE(length, 1);
    writer.raw(bytes);
  }
}

/** A number of 64 bits in the form of a length. A negative one is written in two's complement. */
export function writeLong(writer: ByteWriter, value: bigint): void {
  const bytes = Buffer.alloc(9, 0x81);
  bytes.writeBigUInt64BE(BigInt.asUintN(64, value), 1);
  writer.raw(bytes);
}

/** Eight bytes, the lowest first. */
export function writeInt64(writer: ByteWriter, value: bigint): void {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64LE(BigInt.asIntN(64, value));
  writer.raw(bytes);
}

export function writeStrings(writer: ByteWriter, strings: Iterable<Buffer>): void {
  for (const string of strings) {
    writeLength(writer, string.length);
    writer.raw(string);
  }
}

function writeListpackItem(writer: ByteWriter, item: Buffer | bigint): void {
  if (typeof item !== 'bigint') {
    if (item.length < 0x40) writer.u8(0x80 | item.length);
    else {
      writer.u8(0xf0);
      writer.u32(item.length);
    }
    writer.raw(item);
  } else if (item >= 0n && item < 0x80n) writer.u8(Number(item));
  else {
    writer.u8(0xf4);
    writeInt64(writer, item);
  }
}

export function encodeListpack(items: readonly (Buffer | bigint)[]): Buffer {
  const writer = new ByteWriter(1024);
  writer.raw(Buffer.alloc(LISTPACK_HEADER_BYTES));
  for (const item of items) {
    const start = writer.lengthBytes;
    writeListpackItem(writer, item);
    const length = writer.lengthBytes - start;
    // The length is read backwards: every 7-bit group but the highest has a flag that says that another one precedes it.
    const groups = backLengthBytes(length);
    for (let group = groups - 1; group >= 0; group--)
      writer.u8(((length >>> (7 * group)) & 0x7f) | (group === groups - 1 ? 0 : 0x80));
  }
  writer.u8(0xff);
  const listpack = writer.take();
  listpack.writeUInt32LE(listpack.length);
  listpack.writeUInt16LE(Math.min(items.length, UNKNOWN_COUNT), 4);
  return listpack;
}
