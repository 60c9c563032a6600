/**
 * Converts between packed replies and replies that consist of objects. An object costs some hundred bytes of heap, which is many
 * times the size of a typical element.
 *
 * Invariant: both forms have the same encoding and the same estimated size, so replicas need not agree on the form.
 */
import { ByteReader, ByteWriter } from '../base/encoding/bytes.js';
import { copyUnpooled, detachBytes } from '../base/memory/retained-bytes.js';
import {
  createAggregate,
  hasPairs,
  PackedReply,
  type Reply,
  type ReplyShape,
  splitAggregate,
} from './reply.js';
import { readCompactReply, readReply, writeReply } from './reply-codec.js';
import {
  countReplyValues,
  estimateMemberBytes,
  estimateReplyBytes,
  hasPackedPart,
  isWorthPacking,
} from './reply-size.js';

const CHUNK_BYTES = 64 * 1024;

/** Encodes members into chunks. A member of a map, or of pairs, is an array of two replies. */
export class ReplyPacker {
  readonly #shape: ReplyShape;
  readonly #writer = new ByteWriter();
  readonly #chunks: Buffer[] = [];
  readonly #size = { count: 0, valueCount: 1, estimatedBytes: 0 };

  constructor(shape: ReplyShape, members: readonly Reply[]) {
    this.#shape = shape;
    for (const member of members) this.add(member);
  }

  add(member: Reply, estimatedBytes = estimateMemberBytes(member)): void {
    if (this.#writer.lengthBytes >= CHUNK_BYTES) this.#closeChunk();
    if (hasPairs(this.#shape)) for (const half of member as readonly Reply[]) writeReply(this.#writer, half);
    else writeReply(this.#writer, member);
    this.#size.count++;
    this.#size.valueCount += countReplyValues(member);
    this.#size.estimatedBytes += estimatedBytes;
  }

  #closeChunk(): void {
    this.#chunks.push(copyUnpooled(this.#writer.view()));
    this.#writer.reset();
  }

  finish(): PackedReply {
    this.#closeChunk();
    return new PackedReply(this.#shape, this.#chunks, this.#size);
  }
}

/** Packs a reply that has many small values, and returns any other as it is. */
export function packReply(reply: Reply): Reply {
  const aggregate = splitAggregate(reply);
  if (aggregate === undefined || hasPackedPart(reply)) return reply;
  if (!isWorthPacking(countReplyValues(reply), estimateReplyBytes(reply))) return reply;
  return new ReplyPacker(aggregate.shape, aggregate.members).finish();
}

/** Decodes one member at a time. By default, members that are long themselves stay packed. */
export function* readPackedMembers(
  { shape, chunks }: PackedReply,
  read = readCompactReply,
): Generator<Reply, undefined> {
  const isPaired = hasPairs(shape);
  for (const chunk of chunks)
    for (const reader = new ByteReader(chunk); reader.remainingBytes > 0; )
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
