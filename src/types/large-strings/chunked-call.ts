/**
 * A command whose large arguments were written to the log in chunks before it. It is encoded as the arguments of
 * `quoin.with-pieces`:
 *
 *   first    the command's first key, so that it is routed like the command
 *   second   command id varint | time ahead f64 | longest whole value varint | chunk bytes varint | packed u8 | key number varint *
 *   further  the command's arguments. When they are packed: the metadata of one chunked string, which has them as count varint |
 *   bytes *
 *
 * Each key number names a key of the command whose value is replaced by the metadata of its chunks. The time ahead is how far the
 * log's clock is ahead of the client's. The two sizes are in the entry because all replicas must split a string in the same way.
 */
import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { type ChunksMetadata, decodeChunksMetadata } from '../collections/stored-value.js';

/** How the strings that a command writes are stored. */
export interface ChunkingOptions {
  /** Longer strings are stored in chunks. */
  readonly maxWholeBytes: number;
  readonly chunkBytes: number;
}

export interface ChunkedCall extends ChunkingOptions {
  readonly commandId: number;
  readonly aheadMs: number;
  readonly isPacked: boolean;
  /** The keys whose values are chunked, as indexes among the command's keys. */
  readonly keyNumbers: readonly number[];
}

export function encodeChunkedCall(call: ChunkedCall): Buffer {
  const writer = new ByteWriter(32);
  writer.varint(call.commandId);
  writer.f64(call.aheadMs);
  writer.varint(call.maxWholeBytes);
  writer.varint(call.chunkBytes);
  writer.u8(call.isPacked ? 1 : 0);
  for (const number of call.keyNumbers) writer.varint(number);
  return writer.take();
}

/** Throws `DecodeError`. */
export function decodeChunkedCall(bytes: Buffer): ChunkedCall {
  const reader = new ByteReader(bytes);
  const call = {
    commandId: reader.varint(),
    aheadMs: reader.f64(),
    maxWholeBytes: reader.varint(),
    chunkBytes: reader.varint(),
    isPacked: reader.u8() === 1,
    keyNumbers: [] as number[],
  };
  if (call.chunkBytes === 0) throw new DecodeError('pieces have no size');
  while (reader.remainingBytes > 0) call.keyNumbers.push(reader.varint());
  return call;
}

/** Returns the chunk metadata in an argument. Throws `DecodeError` if the argument is anything else. */
export function decodeMetadataArgument(argument: Buffer | undefined): ChunksMetadata {
  const metadata = argument && decodeChunksMetadata(argument);
  if (metadata === undefined) throw new DecodeError('an argument is not the head of pieces');
  return metadata;
}

/** The maximum encoded size of a count or a length. */
const VARINT_BYTES = 5;

export function packArguments(args: readonly Buffer[]): Buffer {
  const writer = new ByteWriter(args.reduce((sum, { length }) => sum + VARINT_BYTES + length, VARINT_BYTES));
  writer.varint(args.length);
  for (const argument of args) writer.bytes(argument);
  return writer.take();
}

/** Throws `DecodeError`. */
export function unpackArguments(packed: Buffer): Buffer[] {
  const reader = new ByteReader(packed);
  const args: Buffer[] = [];
  for (let left = reader.varint(); left > 0; left--) args.push(reader.bytes());
  return args;
}
