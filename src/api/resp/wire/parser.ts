/**
 * Incremental parser of requests: arrays of bulk strings, and inline commands.
 *
 * It reads without copying where it can. An argument within one socket chunk is a view of that chunk. An argument that spans
 * chunks is assembled in one buffer. A long argument gets its full-size buffer only after its first mebibyte has arrived, so that
 * a length header alone takes no memory. The name of the command is not made a Buffer: the command table looks it up in the
 * chunk.
 *
 * Invariants:
 * - the caller calls `next` until it returns `INCOMPLETE` before it feeds the next chunk; unread bytes are never lost;
 * - after `MALFORMED` the position in the stream is unknown: the connection must be closed, as in Redis;
 * - after `REFUSED` the whole request has been skipped, and the next one can be read;
 * - the memory of an incomplete request is bounded by `maxRequestBytes` and one line of `MAX_LINE_BYTES`; the budget bounds it
 *   over all connections.
 */

import { BufferViews } from '../../../base/encoding/buffer-views.js';
import { allocateWithHeadroom, offerHeadroom } from '../../../base/encoding/headroom.js';
import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD, rejectInput } from '../../../base/memory/guard.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { splitInline } from './inline.js';
import { type InputBudget, SMALL_BYTES } from './input-budget.js';

/** Outcomes of `next`. */
export const INCOMPLETE = 0;
export const COMMAND = 1;
/** A request was skipped because it exceeds a limit; `error` says which. */
export const REFUSED = 2;
/** The bytes violate the protocol; `error` says how. */
export const MALFORMED = 3;

export type ParseOutcome = typeof INCOMPLETE | typeof COMMAND | typeof REFUSED | typeof MALFORMED;

export interface ParserLimits {
  readonly maxValueBytes: number;
  readonly maxRequestBytes: number;
  readonly maxArguments: number;
}

/** Longest bulk string that the protocol allows (Redis's proto-max-bulk-len); a greater length is taken for garbage. */
export const MAX_BULK_BYTES = 512 * 1024 * 1024;
/** Longest line: an inline request, or the length in front of a bulk string. */
export const MAX_LINE_BYTES = 64 * 1024;
/** The initial buffer size for an argument that spans chunks. */
const FIRST_ASSEMBLY_BYTES = 1024 * 1024;

const CR = 0x0d;
const LF = 0x0a;
const DOLLAR = 0x24;
const ASTERISK = 0x2a;
const ZERO = 0x30;

const TOO_MANY_LARGE = ErrorReply.of('OVERLOADED', 'too many large requests are being read');
const EMPTY = Buffer.alloc(0);

/** An empty inline request, which is ignored. */
const EMPTY_LINE = -1;

/** Results of `#readNumber` that are not counts. */
const NUMBER_INCOMPLETE = -1;
const NUMBER_INVALID = -2;
const NUMBER_NEGATIVE = -3;
const NUMBER_TOO_LONG = -4;

export class RequestParser {
  readonly #limits: ParserLimits;
  readonly #budget: InputBudget | undefined;
  /** Bytes of the budget that this request uses. */
  #reservedBytes = 0;
  #chunk: Buffer = EMPTY;
  #views: BufferViews | undefined;
  #position = 0;
  #end = 0;
  /** Bytes to skip: the line end after a bulk string, or a refused bulk string. */
  #skipBytes = 0;
  /** True while a request is incomplete. */
  #inRequest = false;
  /** The number of arguments of the current request that are still to be read. */
  #argsLeft = 0;
  /** True until the command name has been read. */
  #expectsName = false;
  /** Length of the current bulk string; -1 before its header. */
  #bulkLength = -1;
  /** The buffer for an argument that spans chunks; `#assembledBytes` counts the bytes received so far. */
  #assembly: Buffer | undefined;
  #assembledBytes = 0;
  /** The budget reserved for `#assembly`, which doubles as bytes arrive. */
  #assemblyBudgetBytes = 0;
  #rejection: ErrorReply | undefined;

  /** The name of the command is [nameStart, nameEnd) of `nameBytes`. */
  nameBytes: Buffer = EMPTY;
  nameStart = 0;
  nameEnd = 0;
  /** The arguments after the name. Each command gets a new array. */
  args: Buffer[] = [];
  /** The total size of the current command's name and arguments. */
  requestBytes = 0;
  /** The error of the last `next` that returned `REFUSED` or `MALFORMED`. */
  error: ErrorReply | undefined;
  /** False until the client has logged in. Until then it may send only as much as a login needs. */
  isTrusted = true;
  /** If set, a larger request is skipped with this error and is no protocol error, because its client may not need a login. */
  untrustedRejection: ErrorReply | undefined;
  maxUntrustedArguments: number = LIMITS.maxUnauthenticatedArguments;

  constructor(limits: ParserLimits = LIMITS, budget?: InputBudget) {
    this.#limits = limits;
    this.#budget = budget;
  }

  /** Takes the next bytes of the stream, which must not change afterwards. */
  feed(chunk: Buffer): void {
    if (this.#position < this.#end) {
      // Joins a line that spans chunks, so that lines are always read from one chunk. It is short (`MAX_LINE_BYTES`).
      this.#chunk = Buffer.concat([this.#chunk.subarray(this.#position, this.#end), chunk]);
    } else {
      this.#chunk = chunk;
    }
    this.#views = undefined;
    this.#position = 0;
    this.#end = this.#chunk.length;
  }

  /** Reads the next request. */
  next(): ParseOutcome {
    for (;;) {
      if (this.#skipBytes > 0) {
        const size = Math.min(this.#skipBytes, this.#end - this.#position);
        this.#position += size;
        this.#skipBytes -= size;
        if (this.#skipBytes > 0) return this.#needMoreInput();
      }
      if (!this.#inRequest) {
        if (this.#position >= this.#end) return this.#needMoreInput();
        if (this.#chunk[this.#position] !== ASTERISK) {
          const outcome = this.#readInline();
          if (outcome === EMPTY_LINE) continue;
          return outcome;
        }
        const count = this.#readNumber();
        if (count < 0) {
          if (count === NUMBER_INCOMPLETE) return INCOMPLETE;
          if (count === NUMBER_NEGATIVE) continue;
          if (count === NUMBER_TOO_LONG) return this.#fail('too big mbulk count string');
          return this.#fail('invalid multibulk length');
        }
        if (count > this.#limits.maxArguments) return this.#fail('invalid multibulk length');
        const isTooLong = !this.isTrusted && count > this.maxUntrustedArguments;
        if (isTooLong && this.untrustedRejection === undefined)
          return this.#fail('unauthenticated multibulk length');
        if (count === 0) continue;
        this.#inRequest = true;
        this.#argsLeft = count;
        this.#expectsName = true;
        this.#bulkLength = -1;
        this.#rejection = isTooLong ? this.untrustedRejection : undefined;
        this.args = [];
        this.requestBytes = 0;
      }
      const outcome = this.#readArgs();
      if (outcome !== COMMAND) return outcome;
      if (this.#skipBytes > 0) continue;
      this.#inRequest = false;
      return this.#finish();
    }
  }

  /** Bytes that were fed and not read yet. */
  get unreadBytes(): number {
    return this.#end - this.#position;
  }

  /** The memory of an incomplete request. */
  get partialBytes(): number {
    if (!this.#inRequest || this.#rejection !== undefined) return 0;
    return this.requestBytes - Math.max(0, this.#bulkLength) + (this.#assembly?.length ?? 0);
  }

  /** True while a request is incomplete. */
  get midRequest(): boolean {
    return this.#inRequest || this.#position < this.#end;
  }

  /** Reads arguments until the request is complete or the input runs out. */
  #readArgs(): ParseOutcome {
    while (this.#argsLeft > 0) {
      if (this.#skipBytes > 0) {
        const size = Math.min(this.#skipBytes, this.#end - this.#position);
        this.#position += size;
        this.#skipBytes -= size;
        if (this.#skipBytes > 0) return this.#needMoreInput();
      }
      if (this.#bulkLength < 0) {
        if (this.#position >= this.#end) return this.#needMoreInput();
        const first = this.#chunk[this.#position]!;
        if (first !== DOLLAR) return this.#fail(`expected '$', got '${String.fromCharCode(first)}'`);
        const length = this.#readNumber();
        if (length < 0) {
          if (length === NUMBER_INCOMPLETE) return INCOMPLETE;
          if (length === NUMBER_TOO_LONG) return this.#fail('too big bulk count string');
          return this.#fail('invalid bulk length');
        }
        if (length > MAX_BULK_BYTES) return this.#fail('invalid bulk length');
        if (!this.isTrusted && length > LIMITS.maxUnauthenticatedBytes) {
          this.#rejection ??= this.untrustedRejection;
          if (this.#rejection === undefined) return this.#fail('unauthenticated bulk length');
        }
        this.requestBytes += length;
        if (length > this.#limits.maxValueBytes || this.requestBytes > this.#limits.maxRequestBytes) {
          this.#refuse(length);
        }
        if (this.#rejection !== undefined) {
          this.#skipBytes = length + 2;
          this.#argsLeft--;
          continue;
        }
        this.#bulkLength = length;
      }
      if (!this.#readBody()) return this.#needMoreInput();
    }
    return COMMAND;
  }

  /** Reads one bulk string. Returns false if more bytes are needed. */
  #readBody(): boolean {
    const length = this.#bulkLength;
    const available = this.#end - this.#position;
    if (this.#assembly === undefined) {
      if (available >= length) {
        const start = this.#position;
        this.#takeArg(this.#chunk, start, start + length);
        this.#position = start + length;
        this.#skipLineEnd();
        return true;
      }
      const firstBytes = Math.min(length, FIRST_ASSEMBLY_BYTES);
      if (
        this.requestBytes >= SMALL_BYTES &&
        !MEMORY_GUARD.mayKeep(Math.max(firstBytes, SMALL_BYTES), this.requestBytes - length)
      )
        return this.#dropArg(length, ErrorReply.from(rejectInput(this.requestBytes)));
      if (!this.#reserve(firstBytes)) return this.#dropArg(length);
      this.#assembly = Buffer.allocUnsafe(firstBytes);
      this.#assembledBytes = 0;
      this.#assemblyBudgetBytes = firstBytes;
    }
    const size = Math.min(available, length - this.#assembledBytes);
    const needed = this.#assembledBytes + size;
    if (needed > this.#assemblyBudgetBytes) {
      const budgetBytes = Math.min(length, Math.max(needed, this.#assemblyBudgetBytes * 2));
      if (!this.#reserve(budgetBytes - this.#assemblyBudgetBytes)) {
        return this.#dropArg(length - this.#assembledBytes);
      }
      this.#assemblyBudgetBytes = budgetBytes;
    }
    if (needed > this.#assembly.length) {
      if (!MEMORY_GUARD.admits({ bufferBytes: length }))
        return this.#dropArg(length - this.#assembledBytes, ErrorReply.from(rejectInput(this.requestBytes)));
      const whole = allocateWithHeadroom(length);
      this.#assembly.copy(whole, 0, 0, this.#assembledBytes);
      this.#assembly = whole;
    }
    this.#chunk.copy(this.#assembly, this.#assembledBytes, this.#position, this.#position + size);
    this.#position += size;
    this.#assembledBytes = needed;
    if (needed < length) return false;
    const arg = this.#assembly;
    this.#assembly = undefined;
    if (length > FIRST_ASSEMBLY_BYTES) offerHeadroom(arg);
    this.#takeArg(arg, 0, length);
    this.#skipLineEnd();
    return true;
  }

  #reserve(sizeBytes: number): boolean {
    if (sizeBytes < SMALL_BYTES || this.#budget === undefined) return true;
    if (!this.#budget.reserve(sizeBytes)) return false;
    this.#reservedBytes += sizeBytes;
    return true;
  }

  /** Releases the request's share of the budget. */
  release(): void {
    if (this.#reservedBytes === 0) return;
    this.#budget?.release(this.#reservedBytes);
    this.#reservedBytes = 0;
  }

  /** Rejects the request because the budget is exhausted, and skips the rest of the argument. */
  #dropArg(restBytes: number, rejection = TOO_MANY_LARGE): boolean {
    this.#rejection = rejection;
    this.#discardRequest();
    this.#skipBytes = restBytes + 2;
    this.#bulkLength = -1;
    this.#argsLeft--;
    return true;
  }

  #discardRequest(): void {
    this.args = [];
    this.nameBytes = EMPTY;
    this.nameStart = 0;
    this.nameEnd = 0;
    this.#expectsName = false;
    this.#assembly = undefined;
    this.release();
  }

  #takeArg(bytes: Buffer, start: number, end: number): void {
    if (this.#expectsName) {
      this.#expectsName = false;
      this.nameBytes = bytes;
      this.nameStart = start;
      this.nameEnd = end;
    } else if (bytes === this.#chunk) {
      this.#views ??= new BufferViews(bytes);
      this.#addArg(this.#views.create(start, end));
    } else {
      this.#addArg(bytes.subarray(start, end));
    }
    this.#bulkLength = -1;
    this.#argsLeft--;
  }

  /** The first `push` would make space for 17 arguments, and most commands have one or two. */
  #addArg(arg: Buffer): void {
    if (this.args.length === 0) this.args = [arg];
    else if (this.args.length === 1) this.args = [this.args[0]!, arg];
    else this.args.push(arg);
  }

  /** Skips the two bytes after a bulk string without checking them, as Redis does. */
  #skipLineEnd(): void {
    const available = this.#end - this.#position;
    if (available >= 2) {
      this.#position += 2;
    } else {
      this.#position = this.#end;
      this.#skipBytes = 2 - available;
    }
  }

  /** Completes a request whose arguments have all been read or skipped. */
  #finish(): ParseOutcome {
    this.release();
    const rejection = this.#rejection;
    if (rejection === undefined) return COMMAND;
    this.#rejection = undefined;
    this.error = rejection;
    return REFUSED;
  }

  /** Rejects an oversized request: drops the arguments read so far, and skips the rest. */
  #refuse(length: number): void {
    if (this.#rejection !== undefined) return;
    const { maxValueBytes, maxRequestBytes } = this.#limits;
    this.#rejection =
      length > maxValueBytes
        ? ErrorReply.of(
            'VALUE_TOO_LARGE',
            `argument of ${length} bytes is over the limit of ${maxValueBytes}`,
          )
        : ErrorReply.of('REQUEST_TOO_LARGE', `request is over the limit of ${maxRequestBytes} bytes`);
    this.#discardRequest();
  }

  /**
   * Reads `<type byte><decimal>\r ` and advances past it.
   */
  #readNumber(): number {
    const chunk = this.#chunk;
    const end = this.#end;
    const start = this.#position + 1;
    let at = start;
    let value = 0;
    // Ten digits exceed every limit and are still exact.
    const longest = Math.min(end, start + 11);
    while (at < longest) {
      const digit = chunk[at]! - ZERO;
      if (digit < 0 || digit > 9) break;
      value = value * 10 + digit;
      at++;
    }
    if (at < end && chunk[at] === CR && at > start && (at === start + 1 || chunk[start] !== ZERO)) {
      if (at + 2 > end) return NUMBER_INCOMPLETE;
      this.#position = at + 2;
      return value;
    }
    return this.#readOddNumber(start);
  }

  /** The slow path: an incomplete line, a negative number or garbage. */
  #readOddNumber(start: number): number {
    const lineEnd = this.#chunk.indexOf(CR, start);
    if (lineEnd < 0 || lineEnd >= this.#end) {
      return this.#end - this.#position > MAX_LINE_BYTES ? NUMBER_TOO_LONG : NUMBER_INCOMPLETE;
    }
    if (lineEnd + 2 > this.#end) return NUMBER_INCOMPLETE;
    const text = this.#chunk.toString('latin1', start, Math.min(lineEnd, start + 32));
    if (!/^-[1-9][0-9]{0,17}$/.test(text)) return NUMBER_INVALID;
    this.#position = lineEnd + 2;
    return NUMBER_NEGATIVE;
  }

  /** Reads one inline command. */
  #readInline(): ParseOutcome | typeof EMPTY_LINE {
    const start = this.#position;
    const lineEnd = this.#chunk.indexOf(LF, start);
    if (lineEnd < 0 || lineEnd >= this.#end) {
      return this.#end - start > MAX_LINE_BYTES ? this.#fail('too big inline request') : INCOMPLETE;
    }
    const textEnd = lineEnd > start && this.#chunk[lineEnd - 1] === CR ? lineEnd - 1 : lineEnd;
    this.#position = lineEnd + 1;
    const argv = splitInline(this.#chunk.subarray(start, textEnd));
    if (argv === undefined) return this.#fail('unbalanced quotes in request');
    const name = argv.shift();
    if (name === undefined) return EMPTY_LINE;
    this.nameBytes = name;
    this.nameStart = 0;
    this.nameEnd = name.length;
    this.args = argv;
    this.requestBytes = textEnd - start;
    return COMMAND;
  }

  #fail(text: string): ParseOutcome {
    this.error = ErrorReply.of('PROTOCOL_ERROR', `Protocol error: ${text}`);
    this.#discardRequest();
    return MALFORMED;
  }

  /** Releases the chunk and the last request, so that an idle connection uses no memory. */
  #needMoreInput(): ParseOutcome {
    if (!this.#inRequest) this.#discardRequest();
    if (this.#position >= this.#end) {
      this.#chunk = EMPTY;
      this.#views = undefined;
      this.#position = 0;
      this.#end = 0;
    }
    return INCOMPLETE;
  }
}
