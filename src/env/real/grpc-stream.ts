/**
 * One gRPC stream alone on its HTTP/2 connection, straight on a socket: `Peer.Link` (`proto/quoin/v1/peer.proto`) between two
 * nodes. Why by hand: docs/internals/decisions/platform/peer-streams.md.
 *
 * Invariants:
 * - a frame leaves with one write, and a large one is not copied;
 * - nothing is sent beyond the other side's windows; this side's windows are so wide that only TCP holds a sender back;
 * - `onEnd` comes once, after the last frame;
 * - a connection that stays silent for 15 s or more in spite of pings is given up. The silence is counted in ticks, not in time:
 *   a process that was itself stopped does not blame its peer.
 * Departures from HTTP/2: a second stream is refused, priorities and unknown frames are skipped. The status at the end of a
 * stream is not read: after an open stream any end is `closed`.
 */
import type { Socket } from 'node:net';
import { DecodeError } from '../../base/encoding/bytes.js';
import type { LinkCloseReason } from '../env.js';
import { decodeFrame, encodeFrame, encodeFrameStart } from './frame-codec.js';
import type { FrameStream } from './grpc-link.js';
import { GrpcReader, type GrpcReaderEvents, MESSAGE_HEADER_BYTES } from './grpc-reader.js';
import {
  ACK,
  CLIENT_OPENING,
  DEFAULT_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  END_OF_DATA,
  END_STREAM,
  FRAME,
  FRAME_HEADER_BYTES,
  isAccepted,
  LARGEST_FRAME_BYTES,
  PING,
  pingAck,
  RESET,
  resetStream,
  SERVER_OPENING,
  SETTING,
  SETTINGS_ACK,
  STREAM,
  TRAILERS,
  WIDEST_WINDOW_BYTES,
  windowUpdate,
  writeFrameHeader,
} from './http2-wire.js';

const HEADERS_BYTES = FRAME_HEADER_BYTES + MESSAGE_HEADER_BYTES;
/** Copying fewer bytes than this costs less than a second buffer in the write. */
const UNCOPIED_FROM_BYTES = 32 * 1024;
const TICK_MS = 5_000;
/** Silent ticks after which the other side is pinged, and after which the connection is given up. */
const PING_AT_TICK = 2;
const TIMEOUT_AT_TICK = 4;
/** How long frames sent before `end()` may take to leave. */
const LINGER_MS = 1_000;
/** Bytes received before this side opens its windows again. */
const REOPENED_AFTER_BYTES = 2 ** 30;

export interface GrpcStreamEvents {
  /** The accepting side has sent its headers (dialling side only). */
  onOpen(): void;
  onFrame(frame: Buffer): void;
  onEnd(reason: LinkCloseReason): void;
}

/** A message that is queued because the other side's flow control windows are exhausted. */
interface HeldMessage {
  rest: Buffer;
  readonly written: () => void;
}

export class GrpcStream implements FrameStream, GrpcReaderEvents {
  readonly #socket: Socket;
  readonly #dials: boolean;
  readonly #events: GrpcStreamEvents;
  readonly #reader = new GrpcReader(this);
  readonly #ticker: NodeJS.Timeout;
  #silentTicks = 0;
  #opened = false;
  /** `end()` has been called, or the other side has ended. */
  #ending = false;
  /** This side's last frame has been sent. */
  #sentLast = false;
  #over = false;
  #failure: LinkCloseReason = 'reset';
  /** What the other side accepts: bytes in one frame, on the connection, on the stream, and on a new stream. */
  #frameBytes: number;
  #connectionWindow: number;
  #streamWindow: number;
  #initialWindow: number;
  #held: HeldMessage[] = [];
  #takenBytes = 0;

  /**
   * `dials`: this side opens the stream. Otherwise the other side's opening has already been read from the socket. The socket's
   * owner passes on the bytes that it reads (`read`).
   */
  constructor(socket: Socket, dials: boolean, events: GrpcStreamEvents) {
    this.#socket = socket;
    this.#dials = dials;
    this.#events = events;
    // The opening of a dialling node is constant, so its settings are known; the settings of a server are not known yet.
    this.#frameBytes = dials ? DEFAULT_FRAME_BYTES : LARGEST_FRAME_BYTES;
    this.#initialWindow = dials ? DEFAULT_WINDOW_BYTES : WIDEST_WINDOW_BYTES;
    this.#connectionWindow = this.#initialWindow;
    this.#streamWindow = this.#initialWindow;
    this.#ticker = setInterval(() => this.#tick(), TICK_MS).unref();
    socket.setNoDelay(true);
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#failure = toCloseReason(error);
    });
    socket.on('close', () => this.#finish(this.#failure));
    socket.write(dials ? CLIENT_OPENING : SERVER_OPENING);
  }

  write(frame: Uint8Array, written: () => void): void {
    if (frame.length >= UNCOPIED_FROM_BYTES && this.#writeUncopied(frame, written)) return;
    const buffer = encodeFrame(frame, HEADERS_BYTES);
    const lengthBytes = buffer.length - FRAME_HEADER_BYTES;
    writeMessageHeader(buffer, buffer.length - HEADERS_BYTES);
    if (this.#held.length === 0 && lengthBytes <= this.#sendableBytes()) {
      this.#spend(lengthBytes);
      writeFrameHeader(buffer, lengthBytes, FRAME.data, 0, STREAM);
      this.#socket.write(buffer, written);
      return;
    }
    this.#held.push({ rest: buffer.subarray(FRAME_HEADER_BYTES), written });
    this.#sendHeld();
  }

  /**
   * Writes headers and frame in one write without copying them into one buffer. Returns false if the other side cannot accept the
   * frame now.
   */
  #writeUncopied(frame: Uint8Array, written: () => void): boolean {
    const start = encodeFrameStart(frame.length, HEADERS_BYTES);
    const lengthBytes = start.length - FRAME_HEADER_BYTES + frame.length;
    if (this.#held.length > 0 || lengthBytes > this.#sendableBytes()) return false;
    this.#spend(lengthBytes);
    writeMessageHeader(start, lengthBytes - MESSAGE_HEADER_BYTES);
    writeFrameHeader(start, lengthBytes, FRAME.data, 0, STREAM);
    this.#socket.cork();
    this.#socket.write(start);
    this.#socket.write(frame, written);
    this.#socket.uncork();
    return true;
  }

  end(): void {
    if (this.#ending) return;
    this.#ending = true;
    this.#linger();
    this.#sendHeld();
  }

  /** Ends the connection at once, with this reason. */
  abort(reason: LinkCloseReason): void {
    this.#failure = reason;
    this.#socket.destroy();
  }

  /** Returns how many payload bytes fit into the next frame. */
  #sendableBytes(): number {
    return Math.min(this.#frameBytes, this.#connectionWindow, this.#streamWindow);
  }

  /** Sends a control frame, unless this side of the socket has ended. */
  #sendControl(frame: Buffer): void {
    if (!this.#socket.writableEnded) this.#socket.write(frame);
  }

  #spend(lengthBytes: number): void {
    this.#connectionWindow -= lengthBytes;
    this.#streamWindow -= lengthBytes;
  }

  /** Sends queued frames as far as the flow control windows allow, and then the end of the stream if it is due. */
  #sendHeld(): void {
    for (let first = this.#held[0]; first !== undefined; first = this.#held[0]) {
      const lengthBytes = Math.min(first.rest.length, this.#sendableBytes());
      if (lengthBytes <= 0) return;
      const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
      writeFrameHeader(header, lengthBytes, FRAME.data, 0, STREAM);
      this.#spend(lengthBytes);
      this.#socket.write(header);
      if (lengthBytes === first.rest.length) {
        this.#socket.write(first.rest, first.written);
        this.#held.shift();
      } else {
        this.#socket.write(first.rest.subarray(0, lengthBytes));
        first.rest = first.rest.subarray(lengthBytes);
      }
    }
    if (!this.#ending || this.#sentLast) return;
    this.#sentLast = true;
    this.#socket.write(this.#dials ? END_OF_DATA : TRAILERS);
    // The accepting side ends the connection.
    if (!this.#dials || this.#over) this.#socket.end();
  }

  /** Handles the next bytes that the socket has read. */
  read(bytes: Buffer): void {
    this.#silentTicks = 0;
    if (this.#over) return;
    try {
      this.#reader.read(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#refuse();
    }
  }

  onMessage(message: Buffer): void {
    if (!this.#over) this.#events.onFrame(decodeFrame(message));
  }

  onData(lengthBytes: number, isLast: boolean): void {
    this.#takenBytes += lengthBytes;
    if (this.#takenBytes >= REOPENED_AFTER_BYTES) {
      this.#sendControl(windowUpdate(0, this.#takenBytes));
      this.#sendControl(windowUpdate(STREAM, this.#takenBytes));
      this.#takenBytes = 0;
    }
    if (isLast) this.#endOfPeer('closed');
  }

  onControl(type: number, flags: number, stream: number, payload: Buffer): void {
    if (this.#over) return;
    switch (type) {
      case FRAME.headers:
        if (!this.#opened && this.#dials && (flags & END_STREAM) === 0 && isAccepted(payload)) {
          this.#opened = true;
          this.#events.onOpen();
        } else if (this.#opened && (flags & END_STREAM) !== 0) this.#endOfPeer('closed');
        else this.#refuse();
        return;
      case FRAME.settings:
        if ((flags & ACK) !== 0) return;
        this.#applySettings(payload);
        this.#sendControl(SETTINGS_ACK);
        this.#sendHeld();
        return;
      case FRAME.windowUpdate:
        if (payload.length !== 4) throw new DecodeError('a window update must have 4 bytes');
        if (stream === 0) this.#connectionWindow += payload.readUInt32BE();
        else this.#streamWindow += payload.readUInt32BE();
        this.#sendHeld();
        return;
      case FRAME.ping:
        if ((flags & ACK) === 0) this.#sendControl(pingAck(payload));
        return;
      case FRAME.resetStream: {
        const code = payload.length === 4 ? payload.readUInt32BE() : RESET.internal;
        this.#endOfPeer(code === RESET.none || code === RESET.cancel ? 'reset' : 'rejected');
        return;
      }
      case FRAME.pushPromise:
        this.#refuse();
    }
  }

  /** Applies the other side's settings. */
  #applySettings(payload: Buffer): void {
    if (payload.length % 6 !== 0) throw new DecodeError('a setting must have 6 bytes');
    for (let at = 0; at < payload.length; at += 6) {
      const value = payload.readUInt32BE(at + 2);
      switch (payload.readUInt16BE(at)) {
        case SETTING.initialWindowSize:
          this.#streamWindow += value - this.#initialWindow;
          this.#initialWindow = value;
          break;
        case SETTING.maxFrameSize:
          this.#frameBytes = value;
      }
    }
  }

  /** The other side has ended its direction: this side ends too. */
  #endOfPeer(reason: LinkCloseReason): void {
    this.#finish(reason);
    this.#held = [];
    this.#ending = true;
    if (this.#sentLast) this.#socket.end();
    else this.#sendHeld();
  }

  /** Rejects input that is malformed or too large. Further bytes are read and dropped, so that the reset reaches the other side. */
  #refuse(): void {
    this.#finish('rejected');
    this.#socket.end(resetStream(RESET.internal));
  }

  #tick(): void {
    this.#silentTicks++;
    if (this.#silentTicks >= TIMEOUT_AT_TICK) this.abort('unreachable');
    else if (this.#silentTicks >= PING_AT_TICK) this.#sendControl(PING);
  }

  /** Destroys the socket soon, whether or not the other side closes it. */
  #linger(): void {
    setTimeout(() => this.#socket.destroy(), LINGER_MS).unref();
  }

  #finish(reason: LinkCloseReason): void {
    if (this.#over) return;
    this.#over = true;
    clearInterval(this.#ticker);
    this.#linger();
    this.#events.onEnd(reason);
  }
}

/** Writes the gRPC header of a message: not compressed, its length. */
function writeMessageHeader(buffer: Buffer, lengthBytes: number): void {
  buffer[FRAME_HEADER_BYTES] = 0;
  buffer.writeUInt32BE(lengthBytes, FRAME_HEADER_BYTES + 1);
}

/** The close reason for an error of a socket. */
function toCloseReason(error: NodeJS.ErrnoException): LinkCloseReason {
  if (error.code === 'ECONNREFUSED') return 'refused';
  if (error.code === 'ENOTFOUND' || error.code === 'EAI_AGAIN') return 'unresolved';
  // OpenSSL's names for certificate errors: CERT_HAS_EXPIRED, UNABLE_TO_GET_ISSUER_CERT_LOCALLY, INVALID_PURPOSE, ...
  if (/CERT|ISSUER|SIGNATURE|PURPOSE/.test(error.code ?? '')) return 'untrusted';
  return /ETIMEDOUT|EHOSTUNREACH|ENETUNREACH/.test(error.code ?? '') ? 'unreachable' : 'reset';
}
