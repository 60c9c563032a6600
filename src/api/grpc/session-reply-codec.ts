/**
 * Writes `SessionReply` of `proto/quoin/v1/kv.proto` directly, with the same bytes as the general codec (`schema.ts`). A session
 * gets thousands of results at a time, and the general codec makes a dozen objects for each.
 */
import { ByteWriter, varintBytes } from '../../base/encoding/bytes.js';
import type { ErrorMessage, GetReply, Result, SessionReply } from './messages.js';
import { countValueBytes } from './replies.js';

/** The most that a result other than an error takes, besides its value. */
const RESULT_BYTES = 40;

/** One-byte protobuf tags: the field number and the wire type (varint or length-delimited). */
const integer = (field: number): number => field << 3;
const delimited = (field: number): number => (field << 3) | 2;

const integerBytes = (value: number): number => 1 + varintBytes(value);
const delimitedBytes = (length: number): number => 1 + varintBytes(length) + length;

function writeInteger(writer: ByteWriter, field: number, value: number): void {
  writer.u8(integer(field));
  writer.varint(value);
}

function writeText(writer: ByteWriter, field: number, text: string): void {
  writer.u8(delimited(field));
  writer.string(text);
}

/** Begins a `Result` whose only field is a message of this length. */
function beginResult(writer: ByteWriter, field: number, length: number): void {
  writer.u8(delimited(2));
  writer.varint(delimitedBytes(length));
  writer.u8(delimited(field));
  writer.varint(length);
}

function writeGet(writer: ByteWriter, { value, version, expiresAtMs }: GetReply): void {
  const expiryBytes = expiresAtMs === undefined ? 0 : integerBytes(expiresAtMs);
  beginResult(writer, 1, delimitedBytes(value.length) + integerBytes(version) + expiryBytes);
  writer.u8(delimited(1));
  writer.bytes(value);
  writeInteger(writer, 2, version);
  if (expiresAtMs !== undefined) writeInteger(writer, 3, expiresAtMs);
}

function writeError(writer: ByteWriter, { status, code, message, remedy }: ErrorMessage): void {
  const error = new ByteWriter(256);
  writeInteger(error, 1, status);
  writeText(error, 2, code);
  writeText(error, 3, message);
  writeText(error, 4, remedy);
  beginResult(writer, 4, error.lengthBytes);
  writer.raw(error.view());
}

function writeResult(writer: ByteWriter, result: Result): void {
  if ('get' in result) writeGet(writer, result.get);
  else if ('insert' in result) {
    const { version } = result.insert;
    beginResult(writer, 2, integerBytes(version));
    writeInteger(writer, 1, version);
  } else if ('delete' in result) beginResult(writer, 3, 0);
  else writeError(writer, result.error);
}

export function encodeSessionReply({ firstSequence, results }: SessionReply): Buffer {
  const writer = new ByteWriter(4096 + RESULT_BYTES * results.length + countValueBytes(results));
  writeInteger(writer, 1, firstSequence);
  for (const result of results) writeResult(writer, result);
  return writer.view();
}
