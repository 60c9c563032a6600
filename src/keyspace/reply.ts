/**
 * The reply of a command, independent of the wire format. The shapes follow RESP3; the RESP2 writer converts them as Redis does.
 * Buffers are bulk strings.
 */
import type { ByteSpan } from '../base/encoding/byte-span.js';
import { ERRORS, type ErrorCode, QuoinError } from '../base/errors.js';

/** A status line such as `OK`. */
export class SimpleString {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** An error for the client; `text` starts with Redis's error prefix (`ERR`, `WRONGTYPE`, ...). */
export class ErrorReply {
  readonly code: ErrorCode;
  readonly text: string;
  constructor(code: ErrorCode, text: string) {
    this.code = code;
    this.text = text;
  }
  /** Prefixes the message with the RESP error prefix that the registry has for its code. */
  static of(code: ErrorCode, message: string): ErrorReply {
    return new ErrorReply(code, `${ERRORS[code].resp} ${message}`);
  }
  static from(error: unknown): ErrorReply {
    if (error instanceof QuoinError) return ErrorReply.of(error.code, error.message);
    return ErrorReply.of('INTERNAL', error instanceof Error ? error.message : String(error));
  }
}

/** Key-value pairs; a flat array in RESP2. */
export class MapReply {
  readonly entries: readonly (readonly [Reply, Reply])[];
  constructor(entries: readonly (readonly [Reply, Reply])[]) {
    this.entries = entries;
  }
}

/** A map that is an array of pairs in RESP2: the streams of XREAD. */
export class NestedMapReply extends MapReply {}

/** Pairs in their order, such as members with their scores; a flat array in RESP2. */
export class PairsReply {
  readonly pairs: readonly (readonly [Reply, Reply])[];
  constructor(pairs: readonly (readonly [Reply, Reply])[]) {
    this.pairs = pairs;
  }
}

/** A set; an array in RESP2. */
export class SetReply {
  readonly members: readonly Reply[];
  constructor(members: readonly Reply[]) {
    this.members = members;
  }
}

/** A float; a bulk string in RESP2. */
export class DoubleReply {
  readonly value: number;
  constructor(value: number) {
    this.value = value;
  }
}

/** Human-readable text; a bulk string in RESP2. */
export class VerbatimReply {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** A verbatim string that a script returns: any bytes, with a format of three characters; a bulk string in RESP2. */
export class FormattedReply {
  readonly format: string;
  readonly bytes: Buffer;
  constructor(format: string, bytes: Buffer) {
    this.format = format;
    this.bytes = bytes;
  }
}

/** An integer of any length that a script returns, as text; a bulk string in RESP2. */
export class BigNumberReply {
  readonly digits: string;
  constructor(digits: string) {
    this.digits = digits;
  }
}

/** Messages of channels, and replies to SUBSCRIBE and the like, which may be several: pushes in RESP3, arrays in RESP2. */
export class PushReply {
  readonly messages: readonly (readonly Reply[])[];
  constructor(messages: readonly (readonly Reply[])[]) {
    this.messages = messages;
  }
}

/** The null array (`*-1` in RESP2), as returned by an aborted EXEC. */
export class NullArray {
  // A separate class, to distinguish it from the null bulk string.
  readonly kind = 'null-array';
}

export type ReplyShape = 'array' | 'set' | 'map' | 'nestedMap' | 'pairs';

/**
 * An aggregate whose members are encoded as in `reply-codec.ts`, without the tag `again`. Each chunk holds whole members. Only a
 * request with `takesPackedReply` gets one.
 */
export class PackedReply {
  readonly shape: ReplyShape;
  protected encoded: readonly Buffer[];
  /** The number of members. A pair counts once. */
  readonly count: number;
  /** What `reply-size.ts` computes for the unpacked reply. */
  readonly valueCount: number;
  readonly estimatedBytes: number;
  constructor(shape: ReplyShape, chunks: readonly Buffer[], size: Omit<PackedReply, 'shape' | 'chunks'>) {
    this.shape = shape;
    this.encoded = chunks;
    this.count = size.count;
    this.valueCount = size.valueCount;
    this.estimatedBytes = size.estimatedBytes;
  }
  get chunks(): readonly Buffer[] {
    return this.encoded;
  }
}

/** Replaces a reply for which this node has no memory. It keeps that reply's size, by which sessions decide what to remember. */
export class DroppedReply extends ErrorReply {
  readonly estimatedBytes: number;
  constructor(estimatedBytes: number) {
    super(
      'ANSWER_TOO_LARGE',
      'ERR the command was carried out, but the node has too little memory for its reply (limits.memory)',
    );
    this.estimatedBytes = estimatedBytes;
  }
}

/**
 * `null` is the null bulk string; numbers are integers (safe ones); booleans are 1 and 0 in RESP2; bigint is for 64-bit integers
 * beyond 2^53.
 */
export type Reply =
  | null
  | number
  | bigint
  | boolean
  | Buffer
  | SimpleString
  | ErrorReply
  | MapReply
  | PairsReply
  | SetReply
  | DoubleReply
  | VerbatimReply
  | FormattedReply
  | BigNumberReply
  | PushReply
  | NullArray
  | PackedReply
  | readonly Reply[];

/** A member of a reply that is being built. Its strings may be spans. */
export type ReplyMember = Reply | ByteSpan | readonly ReplyMember[];

export const OK = new SimpleString('OK');
export const QUEUED = new SimpleString('QUEUED');
export const NULL_ARRAY = new NullArray();

/** Like `Array.isArray`, but keeps the members' type. */
export function isArrayReply(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

/** Like `isArrayReply`. */
export function isMemberList(member: ReplyMember): member is readonly ReplyMember[] {
  return Array.isArray(member);
}

/** Returns whether each member of this shape is an array of two replies. */
export function hasPairs(shape: ReplyShape): boolean {
  return shape !== 'array' && shape !== 'set';
}

/** Returns the members of an aggregate that is not packed, or undefined for any other reply. */
export function getReplyMembers(reply: Reply): readonly Reply[] | undefined {
  if (isArrayReply(reply)) return reply;
  if (typeof reply !== 'object' || reply === OK || Buffer.isBuffer(reply)) return undefined;
  if (reply instanceof SetReply) return reply.members;
  if (reply instanceof MapReply) return reply.entries;
  return reply instanceof PairsReply ? reply.pairs : undefined;
}

/** The inverse of `createAggregate`. */
export function splitAggregate(
  reply: Reply,
): { readonly shape: ReplyShape; readonly members: readonly Reply[] } | undefined {
  const members = getReplyMembers(reply);
  if (members === undefined) return undefined;
  if (reply instanceof MapReply)
    return { shape: reply instanceof NestedMapReply ? 'nestedMap' : 'map', members };
  if (reply instanceof PairsReply) return { shape: 'pairs', members };
  return { shape: reply instanceof SetReply ? 'set' : 'array', members };
}

export function createAggregate(shape: ReplyShape, members: readonly Reply[]): Reply {
  if (shape === 'array') return members;
  if (shape === 'set') return new SetReply(members);
  const pairs = members as PairsReply['pairs'];
  if (shape === 'pairs') return new PairsReply(pairs);
  return shape === 'map' ? new MapReply(pairs) : new NestedMapReply(pairs);
}
