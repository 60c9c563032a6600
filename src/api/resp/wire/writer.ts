/**
 * Replies as bytes, in RESP2 or RESP3.
 *
 * One writer serves all connections of a server in turn: it collects replies in its buffer, and `sendTo` gives them to one socket in one
 * write. Usually the kernel takes the bytes at once, and the buffer is reused from its start; otherwise these bytes stay untouched until
 * the socket has sent them. Large strings are not copied into the buffer, but sent in the same gathered write.
 *
 * RESP2 lacks maps, sets, doubles, booleans and verbatim strings; they are converted as in Redis.
 */

import { ByteSpan } from '../../../base/encoding/byte-span.js';
import { ByteReader } from '../../../base/encoding/bytes.js';
import { SpanCopier } from '../../../base/encoding/span-copier.js';
import { readPackedMembers, SpanReply } from '../../../keyspace/packed-replies.js';
import {
  BigNumberReply,
  DoubleReply,
  ErrorReply,
  FormattedReply,
  hasPairs,
  isArrayReply,
  isMemberList,
  NullArray,
  PackedReply,
  PushReply,
  type Reply,
  type ReplyMember,
  type ReplyShape,
  SimpleString,
  splitAggregate,
  VerbatimReply,
} from '../../../keyspace/reply.js';
import { type ReplyVisitor, visitReplies } from '../../../keyspace/reply-codec.js';
import type { ClientSocket } from '../../client-socket.js';

export type ProtocolVersion = 2 | 3;

/** A longer reply is encoded as its client reads it. The size is above a socket's high-water mark, so `drain` follows. */
export const REPLY_STEP_BYTES = 256 * 1024;
const BUFFER_BYTES = 64 * 1024;
/** Strings from this size on are sent without copying. For shorter ones a copy is cheaper than another segment. */
const LARGE_BYTES = 16 * 1024;
/** A buffer that a socket is still reading from is replaced when it has less free space than this. */
const MIN_FREE_BYTES = 4 * 1024;

const NO_BYTES = Buffer.alloc(0);

const CR = 0x0d;
const LF = 0x0a;
const ZERO = 0x30;
const MINUS = 0x2d;

const TYPE = {
  simple: 0x2b,
  error: 0x2d,
  integer: 0x3a,
  bulk: 0x24,
  array: 0x2a,
  map: 0x25,
  set: 0x7e,
  double: 0x2c,
  boolean: 0x23,
  verbatim: 0x3d,
  bigNumber: 0x28,
  null: 0x5f,
  push: 0x3e,
} as const;

const OK_LINE = Buffer.from('+OK\r\n', 'latin1');
const NULL_BULK = Buffer.from('$-1\r\n', 'latin1');
const NULL_ARRAY_LINE = Buffer.from('*-1\r\n', 'latin1');

/** A float as Redis prints it: shortest form that reads back the same; `inf`, `-inf`, `nan`. */
function formatDouble(value: number): string {
  if (Number.isNaN(value)) return 'nan';
  if (value === Number.POSITIVE_INFINITY) return 'inf';
  if (value === Number.NEGATIVE_INFINITY) return '-inf';
  return Object.is(value, -0) ? '-0' : String(value);
}

function* flattenPairs(pairs: Iterable<Reply>): Generator<Reply> {
  for (const pair of pairs as Iterable<readonly [Reply, Reply]>) {
    yield pair[0];
    yield pair[1];
  }
}

export class ReplyWriter {
  #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
  #copier = new SpanCopier(this.#buffer);
  /** The last view of the buffer, reused when the next output has the same length. */
  #view = NO_BYTES;
  /** Start of the current segment. */
  #start = 0;
  #length = 0;
  /** True when a socket still reads from the buffer: its bytes must not be overwritten. */
  #pinned = false;
  /** Finished segments of the current output. */
  #segments: Buffer[] = [];
  #segmentBytes = 0;
  /** The part of a packed reply that is being written. One visitor serves all replies, so that V8 can inline it. */
  #chunk: Buffer = NO_BYTES;
  #protocol: ProtocolVersion = 2;
  readonly #visitor: ReplyVisitor = {
    visitBytes: (start, end) => this.#bulk(this.#chunk, TYPE.bulk, start, end),
    visitArray: (count) => this.#line(TYPE.array, count),
    visitOther: (member) => this.write(member, this.#protocol),
  };

  /** Bytes written since the last `sendTo` or `take`. */
  get pendingBytes(): number {
    return this.#segmentBytes + this.#length - this.#start;
  }

  /** Sends all pending bytes to the socket in one write. */
  sendTo(socket: Pick<ClientSocket, 'write' | 'cork' | 'uncork' | 'writableLength'>): void {
    const size = this.#length - this.#start;
    if (this.#segments.length === 0) {
      if (size === 0) return;
      socket.write(this.#pendingView());
    } else {
      const segments = this.#takeSegments();
      socket.cork();
      for (const segment of segments) socket.write(segment);
      socket.uncork();
    }
    this.#recycle(socket.writableLength === 0);
  }

  /** Appends all pending bytes to a queue, which may keep them. */
  moveTo(queue: { push(chunk: Buffer): void }): void {
    for (const segment of this.#takeSegments()) queue.push(segment);
    this.#recycle(false);
  }

  #pendingView(): Buffer {
    if (this.#start > 0) return this.#buffer.subarray(this.#start, this.#length);
    if (this.#view.length !== this.#length) this.#view = this.#buffer.subarray(0, this.#length);
    return this.#view;
  }

  /** Returns all pending bytes as a new Buffer. */
  take(): Buffer {
    const bytes = Buffer.concat(this.#takeSegments());
    this.#recycle(true);
    return bytes;
  }

  /** Drops all pending bytes. */
  discard(): void {
    this.#segments = [];
    this.#segmentBytes = 0;
    this.#length = this.#start;
  }

  #takeSegments(): Buffer[] {
    const segments = this.#segments;
    if (this.#length > this.#start) segments.push(this.#buffer.subarray(this.#start, this.#length));
    this.#segments = [];
    this.#segmentBytes = 0;
    return segments;
  }

  #recycle(sent: boolean): void {
    if (!sent) this.#pinned = true;
    if (!this.#pinned) {
      this.#start = 0;
      this.#length = 0;
      return;
    }
    this.#start = this.#length;
    if (this.#buffer.length - this.#length < MIN_FREE_BYTES) this.#renew(BUFFER_BYTES);
  }

  #renew(sizeBytes: number): void {
    this.#buffer = Buffer.allocUnsafeSlow(sizeBytes);
    this.#copier = new SpanCopier(this.#buffer);
    this.#view = NO_BYTES;
    this.#pinned = false;
    this.#start = 0;
    this.#length = 0;
  }

  /** Ends the current segment. */
  #closeSegment(): void {
    if (this.#length > this.#start) {
      const segment = this.#buffer.subarray(this.#start, this.#length);
      this.#segments.push(segment);
      this.#segmentBytes += segment.length;
    }
    this.#start = this.#length;
  }

  #reserve(sizeBytes: number): void {
    if (this.#buffer.length - this.#length >= sizeBytes) return;
    this.#closeSegment();
    this.#renew(Math.max(BUFFER_BYTES, sizeBytes));
  }

  /** Writes one reply. */
  write(reply: Reply, protocol: ProtocolVersion): void {
    if (Buffer.isBuffer(reply)) this.#bulk(reply, TYPE.bulk);
    else if (reply === null) this.#null(protocol, NULL_BULK);
    else if (typeof reply === 'number') this.#line(TYPE.integer, reply);
    else if (reply instanceof SimpleString) this.#simple(reply.text);
    else if (reply instanceof ErrorReply) this.#text(TYPE.error, reply.text);
    else if (isArrayReply(reply)) this.#writeArray(reply, protocol);
    else if (reply instanceof SpanReply) this.#writeSpans(reply, protocol);
    else if (reply instanceof PackedReply) this.#writePacked(reply, protocol);
    else this.#writeRare(reply, protocol);
  }

  #writeArray(members: readonly ReplyMember[], protocol: ProtocolVersion): void {
    this.#line(TYPE.array, members.length);
    this.#writeMembers(members, protocol);
  }

  #writeSpans({ shape, members }: SpanReply, protocol: ProtocolVersion): void {
    if (this.#writeHeader(shape, members.length, protocol))
      for (const pair of members) this.#writeMembers(pair as readonly ReplyMember[], protocol);
    else this.#writeMembers(members, protocol);
    this.#copier.release();
  }

  #writeMembers(members: readonly ReplyMember[], protocol: ProtocolVersion): void {
    for (const member of members) {
      if (member instanceof ByteSpan) this.#bulk(member.bytes, TYPE.bulk, member.start, member.end);
      else if (isMemberList(member)) this.#writeArray(member, protocol);
      else this.write(member, protocol);
    }
  }

  /** Copies the strings of a packed reply straight into the buffer. */
  #writePacked({ shape, count, chunks }: PackedReply, protocol: ProtocolVersion): void {
    const isFlattened = this.#writeHeader(shape, count, protocol);
    const isPaired = hasPairs(shape);
    // A member may be packed too.
    const outer = this.#chunk;
    this.#protocol = protocol;
    for (const chunk of chunks) {
      this.#chunk = chunk;
      for (const reader = new ByteReader(chunk); reader.remainingBytes > 0;) {
        if (isPaired && !isFlattened) this.#line(TYPE.array, 2);
        visitReplies(reader, isPaired ? 2 : 1, this.#visitor);
      }
    }
    this.#chunk = outer;
    this.#copier.release();
  }

  #writeRare(reply: Reply, protocol: ProtocolVersion): void {
    if (reply instanceof DoubleReply) {
      this.#double(reply.value, protocol);
    } else if (typeof reply === 'bigint') {
      this.#text(TYPE.integer, reply.toString());
    } else if (typeof reply === 'boolean') {
      if (protocol === 3) this.#text(TYPE.boolean, reply ? 't' : 'f');
      else this.#line(TYPE.integer, reply ? 1 : 0);
    } else if (reply instanceof NullArray) {
      this.#null(protocol, NULL_ARRAY_LINE);
    } else if (reply instanceof VerbatimReply) {
      if (protocol === 3) this.#bulk(Buffer.from(`txt:${reply.text}`, 'utf8'), TYPE.verbatim);
      else this.#bulk(Buffer.from(reply.text, 'utf8'), TYPE.bulk);
    } else if (reply instanceof FormattedReply) {
      if (protocol === 2) this.#bulk(reply.bytes, TYPE.bulk);
      else this.#bulk(Buffer.concat([Buffer.from(`${reply.format}:`, 'latin1'), reply.bytes]), TYPE.verbatim);
    } else if (reply instanceof BigNumberReply) {
      if (protocol === 3) this.#text(TYPE.bigNumber, reply.digits);
      else this.#bulk(Buffer.from(reply.digits, 'utf8'), TYPE.bulk);
    } else if (reply instanceof PushReply) {
      for (const message of reply.messages) {
        this.#line(protocol === 3 ? TYPE.push : TYPE.array, message.length);
        for (const item of message) this.write(item, protocol);
      }
    } else this.#writeAggregate(reply, protocol);
  }

  #writeAggregate(reply: Reply, protocol: ProtocolVersion): void {
    for (const item of this.#openAggregate(reply, protocol) ?? []) this.write(item, protocol);
  }

  /** Like `write`, but pauses whenever `REPLY_STEP_BYTES` are pending. The writer may serve other connections meanwhile. */
  *writeInSteps(reply: Reply, protocol: ProtocolVersion): Iterable<void> {
    const items = this.#openAggregate(reply, protocol);
    if (items === undefined) this.write(reply, protocol);
    for (const item of items ?? []) {
      if (this.pendingBytes >= REPLY_STEP_BYTES) yield;
      if (Buffer.isBuffer(item)) this.#bulk(item, TYPE.bulk);
      else yield* this.writeInSteps(item, protocol);
    }
  }

  /** Writes the header of an aggregate, and returns the replies that follow it. Returns undefined for any other reply. */
  #openAggregate(reply: Reply, protocol: ProtocolVersion): Iterable<Reply> | undefined {
    if (reply instanceof PackedReply)
      return this.#open(reply.shape, reply.count, readPackedMembers(reply), protocol);
    const aggregate = splitAggregate(reply);
    return aggregate && this.#open(aggregate.shape, aggregate.members.length, aggregate.members, protocol);
  }

  #open(
    shape: ReplyShape,
    count: number,
    members: Iterable<Reply>,
    protocol: ProtocolVersion,
  ): Iterable<Reply> {
    return this.#writeHeader(shape, count, protocol) ? flattenPairs(members) : members;
  }

  /** Returns whether the halves of each pair follow as replies of their own. */
  #writeHeader(shape: ReplyShape, count: number, protocol: ProtocolVersion): boolean {
    const isFlattened = shape === 'map' || shape === (protocol === 3 ? 'nestedMap' : 'pairs');
    if (protocol === 2) this.#line(TYPE.array, isFlattened ? 2 * count : count);
    else if (isFlattened) this.#line(TYPE.map, count);
    else this.#line(shape === 'set' ? TYPE.set : TYPE.array, count);
    return isFlattened;
  }

  #double(value: number, protocol: ProtocolVersion): void {
    const text = formatDouble(value);
    if (protocol === 2) this.#line(TYPE.bulk, text.length);
    this.#reserve(text.length + 3);
    if (protocol === 3) this.#buffer[this.#length++] = TYPE.double;
    for (let i = 0; i < text.length; i++) this.#buffer[this.#length++] = text.charCodeAt(i);
    this.#lineEnd();
  }

  #null(protocol: ProtocolVersion, lowered: Buffer): void {
    if (protocol === 3) {
      this.#reserve(3);
      this.#buffer[this.#length++] = TYPE.null;
      this.#lineEnd();
    } else {
      this.#raw(lowered);
    }
  }

  #simple(text: string): void {
    if (text === 'OK') this.#raw(OK_LINE);
    else this.#text(TYPE.simple, text);
  }

  /** A line of text. Line ends in it become spaces. */
  #text(type: number, text: string): void {
    const safe = /[\r\n]/.test(text) ? text.replace(/[\r\n]/g, ' ') : text;
    const size = Buffer.byteLength(safe, 'utf8');
    this.#reserve(size + 3);
    this.#buffer[this.#length++] = type;
    this.#length += this.#buffer.write(safe, this.#length, size, 'utf8');
    this.#lineEnd();
  }

  #raw(bytes: Buffer): void {
    const size = bytes.length;
    this.#reserve(size);
    for (let i = 0; i < size; i++) this.#buffer[this.#length + i] = bytes[i]!;
    this.#length += size;
  }

  /** `<type><number>\r\n`. */
  #line(type: number, value: number): void {
    this.#reserve(24);
    const buffer = this.#buffer;
    buffer[this.#length++] = type;
    if (value >= 0 && value < 100) {
      if (value >= 10) buffer[this.#length++] = ZERO + ((value / 10) | 0);
      buffer[this.#length++] = ZERO + (value % 10);
    } else if (value >= 0 && value < 1_000_000_000) {
      let digits = 1;
      for (let power = 10; power <= value; power *= 10) digits++;
      let rest = value;
      for (let at = this.#length + digits - 1; at >= this.#length; at--) {
        const shorter = (rest / 10) | 0;
        buffer[at] = ZERO + rest - shorter * 10;
        rest = shorter;
      }
      this.#length += digits;
    } else if (value === -1) {
      buffer[this.#length++] = MINUS;
      buffer[this.#length++] = ZERO + 1;
    } else {
      this.#length += buffer.write(String(value), this.#length, 'latin1');
    }
    this.#lineEnd();
  }

  #lineEnd(): void {
    this.#buffer[this.#length++] = CR;
    this.#buffer[this.#length++] = LF;
  }

  #bulk(bytes: Buffer, type: number, start = 0, end = bytes.length): void {
    const size = end - start;
    this.#line(type, size);
    if (size >= LARGE_BYTES) {
      this.#closeSegment();
      this.#segments.push(size === bytes.length ? bytes : bytes.subarray(start, end));
      this.#segmentBytes += size;
      this.#reserve(2);
    } else {
      this.#reserve(size + 2);
      this.#copier.copy(bytes, start, end, this.#length);
      this.#length += size;
    }
    this.#lineEnd();
  }
}
