/**
 * Long replies to other nodes, as a list of parts: long strings are not copied, and a string that the reply has several times
 * (MGET of one key) is sent once and referred to afterwards. So a reply takes no more space between nodes than in the store, and
 * one that is too large is detected before it is sent.
 */
import type { ByteWriter } from '../base/encoding/bytes.js';
import { LIMITS } from '../base/limits.js';
import { ErrorReply, getReplyMembers, PackedReply, type Reply } from './reply.js';

/** Strings of at least this length are numbered, so that they can be referred to. Part of the format: see `reply-codec.ts`. */
export const LONG_STRING_BYTES = 4096;

/** Sent instead of a reply that exceeds `LIMITS.maxForwardedResponseBytes`. */
export const ANSWER_TOO_LARGE = ErrorReply.of(
  'ANSWER_TOO_LARGE',
  `the answer has more than ${LIMITS.maxForwardedResponseBytes / 2 ** 20} MiB and would have to come from another node`,
);

interface KnownString {
  readonly offset: number;
  readonly lengthBytes: number;
  readonly number: number;
}

export class ReplyParts {
  readonly #maxBytes: number;
  readonly #mayRepeat: boolean;
  readonly #parts: Buffer[] = [];
  #partsBytes = 0;
  #strings = 0;
  /** The latest string in each buffer: a long value has a buffer of its own. */
  readonly #known = new Map<ArrayBufferLike, KnownString>();

  /** `mayRepeat` means that the receiver understands references to earlier strings. */
  constructor(maxBytes: number, mayRepeat: boolean) {
    this.#maxBytes = maxBytes;
    this.#mayRepeat = mayRepeat;
  }

  /** Returns whether the parts and the content of the writer together exceed the limit. */
  isFull(writer: ByteWriter): boolean {
    return this.#partsBytes + writer.lengthBytes > this.#maxBytes;
  }

  /** Returns the number of a long string that has already been appended, or -1 if it must be sent in full. */
  find(bytes: Buffer): number {
    const known = this.#known.get(bytes.buffer);
    const isSame = known?.offset === bytes.byteOffset && known.lengthBytes === bytes.length;
    return isSame && this.#mayRepeat ? known.number : -1;
  }

  /** Takes the content of the writer, then a long string, which must not change any more. */
  append(writer: ByteWriter, bytes: Buffer): void {
    this.#known.set(bytes.buffer, {
      offset: bytes.byteOffset,
      lengthBytes: bytes.length,
      number: this.#strings++,
    });
    this.appendEncoded(writer, bytes);
  }

  /** Like `append`, for bytes that get no number. */
  appendEncoded(writer: ByteWriter, bytes: Buffer): void {
    if (writer.lengthBytes > 0) this.#take(writer.take());
    this.#take(bytes);
  }

  /** Returns all parts, with the content of the writer as the last one, or undefined if the limit is exceeded. */
  end(writer: ByteWriter): readonly Buffer[] | undefined {
    if (this.isFull(writer)) return undefined;
    this.#take(writer.take());
    return this.#parts;
  }

  #take(part: Buffer): void {
    this.#parts.push(part);
    this.#partsBytes += part.length;
  }
}

/** Returns whether the strings of a reply total more than `sizeBytes`. A packed part counts with its tags and lengths. */
export function isLongerThan(reply: Reply, sizeBytes: number): boolean {
  return Buffer.isBuffer(reply) ? reply.length > sizeBytes : stringBytes(reply, sizeBytes) > sizeBytes;
}

/** Stops counting at `enoughBytes`. */
function stringBytes(reply: Reply, enoughBytes: number): number {
  if (Buffer.isBuffer(reply)) return reply.length;
  if (reply instanceof PackedReply) return reply.chunks.reduce((sum, { length }) => sum + length, 0);
  let sumBytes = 0;
  for (const member of getReplyMembers(reply) ?? []) {
    sumBytes += stringBytes(member, enoughBytes - sumBytes);
    if (sumBytes > enoughBytes) break;
  }
  return sumBytes;
}
