/**
 * The part of HTTP/2 (RFC 9113) that one gRPC stream alone on its connection needs: frame headers, the few control frames, and
 * the opening bytes of either side. Header blocks are constants: every field is from the static table or a literal (RFC 7541, 6.1
 * and 6.2.2), so no compression state is kept.
 */

/** The header of each frame: length (3 bytes), type, flags, stream (4 bytes). */
export const FRAME_HEADER_BYTES = 9;
/** The one stream of a connection. */
export const STREAM = 1;

export const FRAME = {
  data: 0,
  headers: 1,
  resetStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  windowUpdate: 8,
} as const;

/** END_STREAM of DATA and HEADERS, ACK of SETTINGS and PING. */
export const END_STREAM = 0x1;
export const ACK = 0x1;
const END_HEADERS = 0x4;
export const PADDED = 0x8;

export const SETTING = { enablePush: 2, initialWindowSize: 4, maxFrameSize: 5 } as const;

/** Limits for either side until it knows the other's settings. */
export const DEFAULT_WINDOW_BYTES = 65_535;
export const DEFAULT_FRAME_BYTES = 16_384;
/** The protocol's maximum: only TCP holds a sender back. */
export const WIDEST_WINDOW_BYTES = 2 ** 31 - 1;
export const LARGEST_FRAME_BYTES = 2 ** 24 - 1;

/** Reset codes (RFC 9113, 7). */
export const RESET = { none: 0, internal: 2, cancel: 8 } as const;

export function writeFrameHeader(
  buffer: Buffer,
  lengthBytes: number,
  type: number,
  flags: number,
  stream: number,
): void {
  buffer.writeUIntBE(lengthBytes, 0, 3);
  buffer[3] = type;
  buffer[4] = flags;
  buffer.writeUInt32BE(stream, 5);
}

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length);
  writeFrameHeader(buffer, payload.length, type, flags, stream);
  buffer.set(payload, FRAME_HEADER_BYTES);
  return buffer;
}

function u32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

export const windowUpdate = (stream: number, bytes: number): Buffer =>
  frame(FRAME.windowUpdate, 0, stream, u32(bytes));

export const resetStream = (code: number): Buffer => frame(FRAME.resetStream, 0, STREAM, u32(code));

export const pingAck = (payload: Buffer): Buffer => frame(FRAME.ping, ACK, 0, payload);

export const PING = frame(FRAME.ping, 0, 0, Buffer.alloc(8));
export const SETTINGS_ACK = frame(FRAME.settings, ACK, 0, Buffer.alloc(0));
export const END_OF_DATA = frame(FRAME.data, END_STREAM, STREAM, Buffer.alloc(0));

/** Fields of the static table (RFC 7541, appendix A). */
const METHOD_POST = 0x83;
const SCHEME_HTTP = 0x86;
const STATUS_200 = 0x88;
const AUTHORITY = 1;
const PATH = 4;
const CONTENT_TYPE = 31;

/** A string without Huffman coding, shorter than 127 bytes. */
const text = (value: string): Buffer => Buffer.concat([Buffer.of(value.length), Buffer.from(value)]);

/** A literal that is not indexed, with a name from the static table. */
function named(index: number, value: string): Buffer {
  const name = index < 15 ? Buffer.of(index) : Buffer.of(15, index - 15);
  return Buffer.concat([name, text(value)]);
}

const literal = (name: string, value: string): Buffer =>
  Buffer.concat([Buffer.of(0), text(name), text(value)]);

const headers = (flags: number, fields: readonly Buffer[]): Buffer =>
  frame(FRAME.headers, END_HEADERS | flags, STREAM, Buffer.concat(fields));

function settings(values: readonly (readonly [setting: number, value: number])[]): Buffer {
  const payload = Buffer.concat(
    values.map(([setting, value]) => Buffer.concat([Buffer.of(0, setting), u32(value)])),
  );
  return frame(FRAME.settings, 0, 0, payload);
}

const WIDE = [
  [SETTING.initialWindowSize, WIDEST_WINDOW_BYTES],
  [SETTING.maxFrameSize, LARGEST_FRAME_BYTES],
] as const;
const WIDE_CONNECTION = windowUpdate(0, WIDEST_WINDOW_BYTES - DEFAULT_WINDOW_BYTES);
const GRPC = named(CONTENT_TYPE, 'application/grpc');

/** Everything that the dialling side sends before its first message; always the same, so that the other side recognizes a node by it. */
export const CLIENT_OPENING = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  settings([[SETTING.enablePush, 0], ...WIDE]),
  WIDE_CONNECTION,
  headers(0, [
    Buffer.of(METHOD_POST, SCHEME_HTTP),
    named(PATH, '/quoin.v1.Peer/Link'),
    named(AUTHORITY, 'quoin'),
    GRPC,
    literal('te', 'trailers'),
  ]),
]);

/** The accepting side's response, which accepts the stream. */
export const SERVER_OPENING = Buffer.concat([
  settings(WIDE),
  SETTINGS_ACK,
  WIDE_CONNECTION,
  headers(0, [Buffer.of(STATUS_200), GRPC]),
]);

/** The trailers with which the accepting side ends the stream: status OK. */
export const TRAILERS = headers(END_STREAM, [literal('grpc-status', '0')]);

/** Returns whether the response headers contain `:status: 200`. The status is the first field, and 200 is in the static table. */
export const isAccepted = (headerBlock: Buffer): boolean => headerBlock[0] === STATUS_200;
