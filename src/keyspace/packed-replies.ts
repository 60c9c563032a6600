/**
 * Converts between packed replies and replies that consist of objects. An object costs some hundred bytes of heap, which is many
 * times the size of a typical element.
 *
 * Invariant: both forms have the same encoding and the same estimated size, so replicas need not agree on the form.
 */
import { ByteSpan } from '../base/encoding/byte-span.js';
import { ByteReader, ByteWriter } from '../base/encoding/bytes.js';
import { copyUnpooled, detachBytes } from '../base/memory/retained-bytes.js';
import {
  createAggregate,
  hasPairs,
  isMemberList,
  PackedReply,
  type Reply,
  type ReplyMember,
  type ReplyShape,
  splitAggregate,
} from './reply.js';
import { readCompactReply, readReply, writeArrayHeader, writeReply, writeSpanReply } from './reply-codec.js';
import {
  countReplyValues,
  estimateReplyBytes,
  hasPackedPart,
  isWorthPacking,
  type ReplySize,
} from './reply-size.js';

const CHUNK_BYTES = 64 * 1024;
/** Most packed replies fit into this. Each growth of the buffer costs as much as packing ten members. */
const FIRST_BUFFER_BYTES = 16 * 1024;

/** Encodes members into chunks. A member of a map, or of pairs, is an array of two replies. */
export class ReplyPacker {
  readonly #shape: ReplyShape;
  readonly #writer = new ByteWriter(FIRST_BUFFER_BYTES);
  readonly #chunks: Buffer[] = [];
  #count = 0;

  constructor(shape: ReplyShape, members: readonly ReplyMember[]) {
    this.#shape = shape;
    for (const member of members) this.add(member);
  }

  add(member: ReplyMember): void {
    if (this.#writer.lengthBytes >= CHUNK_BYTES) this.#closeChunk();
    if (hasPairs(this.#shape)) for (const half of member as readonly ReplyMember[]) this.#write(half);
    else this.#write(member);
    this.#count++;
  }

  #write(member: ReplyMember): void {
    if (member instanceof ByteSpan) writeSpanReply(this.#writer, member);
    else if (isMemberList(member)) {
      writeArrayHeader(this.#writer, member.length);
      for (const part of member) this.#write(part);
    } else writeReply(this.#writer, member);
  }

  #closeChunk(): void {
    this.#chunks.push(copyUnpooled(this.#writer.view()));
    this.#writer.reset();
  }

  /** `size` is that of the whole reply. */
  finish({ valueCount, estimatedBytes }: ReplySize): PackedReply {
    this.#chunks.push(this.#writer.take());
    return new PackedReply(this.#shape, this.#chunks, { count: this.#count, valueCount, estimatedBytes });
  }
}

/**
 * A packed reply that is encoded only when its chunks are needed. Until then its strings are spans of the records that were read,
 * from which the RESP writer and scripts copy directly.
 */
export class SpanReply extends PackedReply {
  readonly members: readonly ReplyMember[];

  constructor(shape: ReplyShape, members: readonly ReplyMember[], { valueCount, estimatedBytes }: ReplySize) {
    super(shape, [], { count: members.length, valueCount, estimatedBytes });
    this.members = members;
  }

  override get chunks(): readonly Buffer[] {
    if (this.encoded.length === 0)
      this.encoded = new ReplyPacker(this.shape, this.members).finish(this).chunks;
    return this.encoded;
  }
}

/** Replaces the spans of a member by buffers. */
export function toMemberReply(member: ReplyMember): Reply {
  if (member instanceof ByteSpan) return member.toBuffer();
  return isMemberList(member) ? member.map(toMemberReply) : member;
}

/** Packs a reply that has many small values, and returns any other as it is. */
export function packReply(reply: Reply): Reply {
  const aggregate = splitAggregate(reply);
  if (aggregate === undefined || hasPackedPart(reply)) return reply;
  const size = { valueCount: countReplyValues(reply), estimatedBytes: estimateReplyBytes(reply) };
  if (!isWorthPacking(size.valueCount, size.estimatedBytes)) return reply;
  return new ReplyPacker(aggregate.shape, aggregate.members).finish(size);
}

/** Decodes one member at a time. By default, members that are long themselves stay packed. */
export function* readPackedMembers(
  { shape, chunks }: PackedReply,
  read = readCompactReply,
): Generator<Reply, undefined> {
  const isPaired = hasPairs(shape);
  for (const chunk of chunks)
    for (const reader = new ByteReader(chunk); reader.remainingBytes > 0;)
      yield isPaired ? [read(reader), read(reader)] : read(reader);
}

/** Unpacks only the outermost aggregate, such as the list of a transaction's replies. */
export function unpackOutermost(reply: Reply): Reply {
  return reply instanceof PackedReply ? createAggregate(reply.shape, [...readPackedMembers(reply)]) : reply;
}

function mapMembers(reply: Reply, convert: (member: Reply) => Reply): Reply {
  const aggregate = splitAggregate(reply);
  return aggregate === undefined ? reply : createAggregate(aggregate.shape, aggregate.members.map(convert));
}

/** Returns the reply without any packed part. */
export function unpackReply(reply: Reply): Reply {
  if (reply instanceof SpanReply) return createAggregate(reply.shape, reply.members.map(toMemberReply));
  if (reply instanceof PackedReply)
    return createAggregate(reply.shape, [...readPackedMembers(reply, readReply)]);
  return hasPackedPart(reply) ? mapMembers(reply, unpackReply) : reply;
}

/** Returns an equal reply that keeps no other bytes alive, such as those of the entry or the pool that it came from. */
export function detachReply(reply: Reply): Reply {
  if (Buffer.isBuffer(reply)) return detachBytes(reply);
  if (reply instanceof PackedReply) return new PackedReply(reply.shape, reply.chunks.map(detachBytes), reply);
  return mapMembers(reply, detachReply);
}
