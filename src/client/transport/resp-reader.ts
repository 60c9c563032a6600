/**
 * Parses RESP2 replies, and RESP3 pub/sub messages, from a stream of chunks. Bytes are parsed once and in place; only a line that
 * is split across chunks is joined first.
 *
 * Invariants: nothing is read past the end of a reply; emitted values are copies, so the chunk may be reused, and a small value
 * that an application keeps does not hold a large chunk in memory; malformed input throws PROTOCOL_ERROR and leaves the reader
 * unusable.
 */
import { QuoinError } from '../../base/errors.js';

/**
 * An error reply (`-...`); the message includes the error prefix. It is emitted as a value, so that one reply among many can be
 * an error.
 */
export class RespError extends Error {
  override readonly name = 'RespError';
}

/** Bulk strings are Buffers, simple strings are strings. */
export type RespValue = null | number | bigint | string | Buffer | RespError | RespValue[];

/** A message that answers no request. */
export class RespPush extends Array<RespValue> {}

const CR = 0x0d;
const LF = 0x0a;
const PLUS = 0x2b;
const MINUS = 0x2d;
const ZERO = 0x30;
const COLON = 0x3a;
const DOLLAR = 0x24;
const ASTERISK = 0x2a;
const GREATER = 0x3e;
const PERCENT = 0x25;
const MAX_LINE_BYTES = 64 * 1024;
const MAX_BULK_BYTES = 512 * 1024 * 1024;
const MAX_ARRAY_LENGTH = 1024 * 1024 * 16;
const MAX_DEPTH = 32;
/** A number with this many digits is always exact. */
const EXACT_DIGITS = 15;
const MAX_DIGITS = 19;
/** Up to this size a plain loop is faster than a native copy. */
const LOOP_BYTES = 24;
const EMPTY = Buffer.alloc(0);

interface OpenArray {
  readonly items: RespValue[];
  missing: number;
}

function protocolError(reason: string): QuoinError {
  return new QuoinError('PROTOCOL_ERROR', `the server's answer is not valid RESP: ${reason}`);
}

export class RespReader {
  readonly #onReply: (value: RespValue) => void;
  /** The part of a line that earlier chunks held. */
  #line: Buffer = EMPTY;
  /** The bulk string being read, how many of its bytes have arrived, and how much of its CRLF is missing. */
  #bulk: Buffer | undefined;
  #bulkFilled = 0;
  #trailerMissing = 0;
  readonly #arrays: OpenArray[] = [];
  /** The read position in the current input. */
  #position = 0;

  constructor(onReply: (value: RespValue) => void) {
    this.#onReply = onReply;
  }

  /** Parses the next chunk. The caller may reuse it afterwards. */
  push(chunk: Buffer): void {
    this.#position = 0;
    if (this.#line.length > 0) {
      // Join only up to the end of the line, since what follows may be large.
      const end = chunk.indexOf(LF) + 1;
      const line = Buffer.concat([this.#line, end > 0 ? chunk.subarray(0, end) : chunk]);
      this.#line = EMPTY;
      if (!this.#readLine(line)) {
        this.#keep(line);
        return;
      }
      this.#position = end;
    }
    while (this.#position < chunk.length) {
      if (this.#bulk !== undefined) this.#fillBulk(this.#bulk, chunk);
      else if (!this.#readLine(chunk)) {
        this.#keep(chunk.subarray(this.#position));
        return;
      }
    }
  }

  #keep(line: Buffer): void {
    if (line.length > MAX_LINE_BYTES) throw protocolError('a line without end');
    this.#line = Buffer.from(line);
  }

  /** Reads a line, and as much of the following bulk string as has arrived. Returns false if the line is incomplete. */
  #readLine(input: Buffer): boolean {
    const start = this.#position;
    switch (input[start]) {
      case DOLLAR: {
        const length = this.#readNumber(input);
        if (length === undefined) return false;
        if (length < -1 || length > MAX_BULK_BYTES) throw protocolError(`length ${length}`);
        if (length < 0) this.#emit(null);
        else this.#readBulk(input, Number(length));
        return true;
      }
      case COLON: {
        const value = this.#readNumber(input);
        if (value === undefined) return false;
        this.#emit(value);
        return true;
      }
      case ASTERISK:
      case GREATER:
      case PERCENT: {
        const count = this.#readNumber(input);
        if (count === undefined) return false;
        // A map has two values in each entry.
        const length = input[start] === PERCENT ? Number(count) * 2 : count;
        if (length < -1 || length > MAX_ARRAY_LENGTH) throw protocolError(`length ${length}`);
        if (length < 0) this.#emit(null);
        else if (length === 0) this.#emit([]);
        else {
          if (this.#arrays.length >= MAX_DEPTH) throw protocolError('arrays nested too deep');
          const items = input[start] === GREATER ? new RespPush() : [];
          this.#arrays.push({ items, missing: Number(length) });
        }
        return true;
      }
      case PLUS:
      case MINUS: {
        const end = input.indexOf(LF, start);
        if (end < 0) return false;
        if (input[end - 1] !== CR) throw protocolError('a line without CRLF');
        const text = input.toString('utf8', start + 1, end - 1);
        this.#position = end + 1;
        this.#emit(input[start] === PLUS ? text : new RespError(text));
        return true;
      }
      default:
        throw protocolError(`unknown type '${String.fromCharCode(input[start] ?? 0)}'`);
    }
  }

  /** Reads the number after a line's type byte. Returns undefined if the line is incomplete. */
  #readNumber(input: Buffer): number | bigint | undefined {
    let at = this.#position + 1;
    const sign = input[at];
    if (sign === MINUS || sign === PLUS) at++;
    const first = at;
    let value = 0;
    for (; at < input.length; at++) {
      const digit = input[at]! - ZERO;
      if (digit < 0 || digit > 9) break;
      value = value * 10 + digit;
    }
    const digits = at - first;
    if (digits > MAX_DIGITS) throw protocolError('a number of too many digits');
    if (at >= input.length) return undefined;
    if (input[at] !== CR || digits === 0) throw protocolError('a line that is not an integer');
    if (at + 1 >= input.length) return undefined;
    if (input[at + 1] !== LF) throw protocolError('a line without CRLF');
    this.#position = at + 2;
    if (digits > EXACT_DIGITS) {
      const exact = BigInt(input.toString('latin1', first, at));
      const signed = sign === MINUS ? -exact : exact;
      const number = Number(signed);
      return Number.isSafeInteger(number) ? number : signed;
    }
    return sign === MINUS && value !== 0 ? -value : value;
  }

  #readBulk(input: Buffer, length: number): void {
    const start = this.#position;
    const end = start + length;
    const bulk = Buffer.allocUnsafe(length);
    if (input.length < end + 2) {
      this.#bulk = bulk;
      this.#bulkFilled = 0;
      this.#trailerMissing = 2;
      return;
    }
    if (input[end] !== CR || input[end + 1] !== LF) throw protocolError('a bulk string without CRLF');
    if (length <= LOOP_BYTES) for (let i = 0; i < length; i++) bulk[i] = input[start + i]!;
    else input.copy(bulk, 0, start, end);
    this.#position = end + 2;
    this.#emit(bulk);
  }

  #fillBulk(bulk: Buffer, input: Buffer): void {
    const wanted = bulk.length - this.#bulkFilled;
    if (wanted > 0) {
      const end = Math.min(input.length, this.#position + wanted);
      this.#bulkFilled += input.copy(bulk, this.#bulkFilled, this.#position, end);
      this.#position = end;
      return;
    }
    const expected = this.#trailerMissing === 2 ? CR : LF;
    if (input[this.#position] !== expected) throw protocolError('a bulk string without CRLF');
    this.#position++;
    this.#trailerMissing--;
    if (this.#trailerMissing > 0) return;
    this.#bulk = undefined;
    this.#emit(bulk);
  }

  #emit(value: RespValue): void {
    let whole = value;
    for (;;) {
      const open = this.#arrays.at(-1);
      if (open === undefined) break;
      open.items.push(whole);
      open.missing--;
      if (open.missing > 0) return;
      this.#arrays.pop();
      whole = open.items;
    }
    this.#onReply(whole);
  }
}
