/**
 * Encodes consecutive Redis-protocol requests into one buffer, which is passed to the socket without copying. If the system
 * accepts the bytes immediately, as it usually does, the buffer is reused.
 */
import type { Socket } from 'node:net';

const FIRST_BYTES = 16 * 1024;
/** A buffer that has grown beyond this size for a large request is not reused. */
const KEPT_BYTES = 256 * 1024;
/** Up to this size a plain loop is faster than a native copy. */
const LOOP_BYTES = 24;
/** The maximum size of a header line: the type byte, a length and CRLF. */
const LINE_BYTES = 24;

const CR = 0x0d;
const LF = 0x0a;
const ZERO = 0x30;
const DOLLAR = 0x24;
const ASTERISK = 0x2a;

/** Encodes one argument as a bulk string, for arguments that are sent often. */
export function encodeBulkString(arg: string): Buffer {
  return Buffer.from(`$${Buffer.byteLength(arg)}\r\n${arg}\r\n`);
}

export class RequestWriter {
  #buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  #length = 0;

  get sizeBytes(): number {
    return this.#length;
  }

  /** Begins a request with this number of arguments, counting the command name. */
  begin(argCount: number): void {
    this.#reserve(LINE_BYTES);
    this.#line(ASTERISK, argCount);
  }

  arg(arg: string | Buffer): void {
    this.bytes(typeof arg === 'string' ? Buffer.from(arg) : arg);
  }

  bytes(arg: Buffer): void {
    this.#reserve(arg.length + LINE_BYTES + 2);
    this.#line(DOLLAR, arg.length);
    this.#copy(arg);
    this.#lineEnd();
  }

  /** Writes a non-negative integer as a bulk string. */
  number(value: number): void {
    this.#reserve(2 * LINE_BYTES);
    this.#line(DOLLAR, countDigits(value));
    this.#digits(value);
    this.#lineEnd();
  }

  /** Appends arguments that are already encoded. */
  encoded(args: Buffer): void {
    this.#reserve(args.length);
    this.#copy(args);
  }

  /** Gives all that was written to the socket. */
  sendTo(socket: Pick<Socket, 'write' | 'writableLength'>): void {
    if (this.#length === 0) return;
    socket.write(this.#buffer.subarray(0, this.#length));
    this.#length = 0;
    if (socket.writableLength > 0 || this.#buffer.length > KEPT_BYTES)
      this.#buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  }

  #reserve(sizeBytes: number): void {
    const needed = this.#length + sizeBytes;
    if (needed <= this.#buffer.length) return;
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.#buffer.length * 2));
    this.#buffer.copy(grown, 0, 0, this.#length);
    this.#buffer = grown;
  }

  #copy(bytes: Buffer): void {
    const buffer = this.#buffer;
    const { length } = bytes;
    if (length <= LOOP_BYTES) for (let i = 0; i < length; i++) buffer[this.#length + i] = bytes[i]!;
    else buffer.set(bytes, this.#length);
    this.#length += length;
  }

  #line(type: number, value: number): void {
    this.#buffer[this.#length++] = type;
    this.#digits(value);
    this.#lineEnd();
  }

  #digits(value: number): void {
    let rest = value;
    const end = this.#length + countDigits(value);
    for (let at = end - 1; at >= this.#length; at--) {
      const shorter = Math.floor(rest / 10);
      this.#buffer[at] = ZERO + (rest - shorter * 10);
      rest = shorter;
    }
    this.#length = end;
  }

  #lineEnd(): void {
    this.#buffer[this.#length++] = CR;
    this.#buffer[this.#length++] = LF;
  }
}

function countDigits(value: number): number {
  let digits = 1;
  for (let power = 10; power <= value; power *= 10) digits++;
  return digits;
}
