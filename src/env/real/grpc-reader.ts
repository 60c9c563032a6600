/**
 * Splits the bytes of a socket into HTTP/2 frames, and the content of DATA frames into gRPC messages.
 *
 * Invariants: a run of bytes that arrives whole is passed on as a view, one that arrives in parts is gathered once, in a buffer
 * of its own size; nothing larger than the limits below is gathered. Any other kind of stream causes a `DecodeError`.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { borrowFrameBuffer } from '../../base/encoding/frame-buffers.js';
import { LIMITS } from '../../base/limits.js';
import { FRAME, FRAME_HEADER_BYTES, PADDED, STREAM } from './http2-wire.js';

/** The header of each gRPC message: compressed (0 or 1), length (4 bytes). */
export const MESSAGE_HEADER_BYTES = 5;
/** Settings, pings and headers of a peer are never larger. */
const LARGEST_CONTROL_BYTES = 16_384;

export interface GrpcReaderEvents {
  onMessage(message: Buffer): void;
  /** DATA of this length has been received; with `isLast` it was the last of the stream. */
  onData(lengthBytes: number, isLast: boolean): void;
  /** Any other frame. */
  onControl(type: number, flags: number, stream: number, payload: Buffer): void;
}

interface Cursor {
  readonly bytes: Buffer;
  at: number;
  readonly end: number;
}

/** Gathers runs of a known length that may arrive in parts. */
class ByteAccumulator {
  #parts: Buffer | undefined;
  #filled = 0;

  /** Undefined until the run is complete. */
  take(from: Cursor, sizeBytes: number): Buffer | undefined {
    const available = from.end - from.at;
    if (this.#parts === undefined) {
      if (available >= sizeBytes) {
        from.at += sizeBytes;
        return from.bytes.subarray(from.at - sizeBytes, from.at);
      }
      if (available === 0) return undefined;
      this.#parts = borrowFrameBuffer(sizeBytes);
      this.#filled = 0;
    }
    const count = Math.min(available, sizeBytes - this.#filled);
    from.bytes.copy(this.#parts, this.#filled, from.at, from.at + count);
    from.at += count;
    this.#filled += count;
    if (this.#filled < sizeBytes) return undefined;
    const whole = this.#parts;
    this.#parts = undefined;
    return whole;
  }
}

export class GrpcReader {
  readonly #events: GrpcReaderEvents;
  readonly #frameHeader = new ByteAccumulator();
  readonly #control = new ByteAccumulator();
  readonly #messageHeader = new ByteAccumulator();
  readonly #message = new ByteAccumulator();
  /** Type of the frame being read; -1: a frame header comes next. */
  #type = -1;
  #flags = 0;
  #stream = 0;
  #lengthBytes = 0;
  /** Bytes of the current DATA frame that have not been read yet. */
  #dataLeftBytes = 0;
  /** Length of the message being read; -1: a message header comes next. */
  #messageBytes = -1;

  constructor(events: GrpcReaderEvents) {
    this.#events = events;
  }

  read(bytes: Buffer): void {
    const cursor: Cursor = { bytes, at: 0, end: bytes.length };
    while (this.#type >= 0 || this.#readHeader(cursor)) {
      if (this.#type === FRAME.data) {
        this.#readData(cursor);
        if (this.#dataLeftBytes > 0) return;
        this.#type = -1;
        this.#events.onData(this.#lengthBytes, (this.#flags & 1) !== 0);
      } else {
        const payload = this.#control.take(cursor, this.#lengthBytes);
        if (payload === undefined) return;
        const type = this.#type;
        this.#type = -1;
        this.#events.onControl(type, this.#flags, this.#stream, payload);
      }
    }
  }

  #readHeader(cursor: Cursor): boolean {
    const header = this.#frameHeader.take(cursor, FRAME_HEADER_BYTES);
    if (header === undefined) return false;
    this.#lengthBytes = header.readUIntBE(0, 3);
    this.#type = header[3]!;
    this.#flags = header[4]!;
    this.#stream = header.readUInt32BE(5) % 2 ** 31;
    if (this.#type !== FRAME.data) {
      if (this.#lengthBytes > LARGEST_CONTROL_BYTES)
        throw new DecodeError(`frame of type ${this.#type} with ${this.#lengthBytes} bytes`);
      return true;
    }
    if (this.#stream !== STREAM || (this.#flags & PADDED) !== 0)
      throw new DecodeError('data that is padded or of another stream');
    this.#dataLeftBytes = this.#lengthBytes;
    return true;
  }

  #readData(cursor: Cursor): void {
    const end = Math.min(cursor.end, cursor.at + this.#dataLeftBytes);
    const data: Cursor = { bytes: cursor.bytes, at: cursor.at, end };
    while (this.#messageBytes >= 0 || this.#readMessageHeader(data)) {
      const message = this.#message.take(data, this.#messageBytes);
      if (message === undefined) break;
      this.#messageBytes = -1;
      this.#events.onMessage(message);
    }
    this.#dataLeftBytes -= end - cursor.at;
    cursor.at = end;
  }

  #readMessageHeader(data: Cursor): boolean {
    const header = this.#messageHeader.take(data, MESSAGE_HEADER_BYTES);
    if (header === undefined) return false;
    const lengthBytes = header.readUInt32BE(1);
    if (header[0] !== 0 || lengthBytes > LIMITS.maxPeerMessageBytes)
      throw new DecodeError(`message that is compressed or too large: ${lengthBytes} bytes`);
    this.#messageBytes = lengthBytes;
    return true;
  }
}
