/**
 * Collects the members of a reply whose size depends on the data. Many small members are packed as they come, and a reply that
 * outgrows the node's memory is dropped.
 *
 * Invariant: a command runs to its end whether its reply is dropped or not, so its effects and its errors are the same everywhere.
 */
import { ByteSpan } from '../base/encoding/byte-span.js';
import { MEASURING_STEP_BYTES, MEMORY_GUARD } from '../base/memory/guard.js';
import { ReplyPacker } from './packed-replies.js';
import {
  createAggregate,
  DroppedReply,
  isMemberList,
  type Reply,
  type ReplyMember,
  type ReplyShape,
} from './reply.js';
import { addMemberSize, isWorthPacking, type ReplySize } from './reply-size.js';

export interface ReplyDestination {
  /** Whether the reply goes to a client. A script acts on its replies, so they are neither packed nor dropped. */
  readonly repliesToClient?: boolean;
}

export class ReplyBuilder {
  readonly #shape: ReplyShape;
  readonly #isForClient: boolean;
  readonly #mayPack: boolean;
  #members: ReplyMember[] | ReplyPacker | 'dropped' = [];
  readonly #size: ReplySize = { valueCount: 1, estimatedBytes: 0 };
  #checkedBytes = 0;

  /** Packing copies, so `mayPack` is false where a request can name one large value many times. */
  constructor({ repliesToClient = false }: ReplyDestination, shape: ReplyShape = 'array', mayPack = true) {
    this.#shape = shape;
    this.#isForClient = repliesToClient;
    this.#mayPack = mayPack && repliesToClient;
  }

  /** A member of a map, or of pairs, is an array of two replies. */
  add(member: ReplyMember): void {
    const members = this.#members;
    addMemberSize(this.#size, member);
    const { valueCount, estimatedBytes } = this.#size;
    if (members === 'dropped') return;
    if (members instanceof ReplyPacker) members.add(member);
    else {
      members.push(member);
      if (this.#mayPack && isWorthPacking(valueCount, estimatedBytes))
        this.#members = new ReplyPacker(this.#shape, members);
    }
    // One step is more than a session remembers, so a remembered reply is never dropped.
    if (!this.#isForClient || estimatedBytes - this.#checkedBytes < MEASURING_STEP_BYTES) return;
    this.#checkedBytes = estimatedBytes;
    if (!MEMORY_GUARD.admits({ heldBytes: estimatedBytes, usesReserve: true })) this.#members = 'dropped';
  }

  /** Adds a member for each item, and returns the reply. */
  build<Item>(items: Iterable<Item> | undefined, toMember: (item: Item) => ReplyMember): Reply {
    for (const item of items ?? []) this.add(toMember(item));
    return this.finish();
  }

  finish(): Reply {
    const members = this.#members;
    if (members === 'dropped') return new DroppedReply(this.#size.estimatedBytes);
    if (members instanceof ReplyPacker) return members.finish(this.#size);
    return createAggregate(this.#shape, members.map(toMemberReply));
  }
}

function toMemberReply(member: ReplyMember): Reply {
  if (member instanceof ByteSpan) return member.toBuffer();
  return isMemberList(member) ? member.map(toMemberReply) : member;
}
