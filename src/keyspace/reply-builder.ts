/**
 * Collects the members of a reply whose size depends on the data. Many small members are packed as they come, and a reply that
 * outgrows the node's memory is dropped.
 *
 * Invariant: a command runs to its end whether its reply is dropped or not, so its effects and its errors are the same everywhere.
 */
import { MEASURING_STEP_BYTES, MEMORY_GUARD } from '../base/memory/guard.js';
import { ReplyPacker } from './packed-replies.js';
import { createAggregate, DroppedReply, type Reply, type ReplyShape } from './reply.js';
import { countReplyValues, estimateMemberBytes, isWorthPacking } from './reply-size.js';

export interface ReplyDestination {
  /** Whether the reply goes to a client. A script acts on its replies, so they are neither packed nor dropped. */
  readonly repliesToClient?: boolean;
}

export class ReplyBuilder {
  readonly #shape: ReplyShape;
  readonly #isForClient: boolean;
  readonly #mayPack: boolean;
  #members: Reply[] | ReplyPacker | 'dropped' = [];
  #valueCount = 0;
  #estimatedBytes = 0;
  #checkedBytes = 0;

  /** Packing copies, so `mayPack` is false where a request can name one large value many times. */
  constructor({ repliesToClient = false }: ReplyDestination, shape: ReplyShape = 'array', mayPack = true) {
    this.#shape = shape;
    this.#isForClient = repliesToClient;
    this.#mayPack = mayPack && repliesToClient;
  }

  /** A member of a map, or of pairs, is an array of two replies. */
  add(member: Reply): void {
    const members = this.#members;
    const sizeBytes = estimateMemberBytes(member);
    this.#estimatedBytes += sizeBytes;
    if (members === 'dropped') return;
    if (members instanceof ReplyPacker) members.add(member, sizeBytes);
    else {
      members.push(member);
      this.#valueCount += countReplyValues(member);
      if (this.#mayPack && isWorthPacking(this.#valueCount, this.#estimatedBytes))
        this.#members = new ReplyPacker(this.#shape, members);
    }
    // One step is more than a session remembers, so a remembered reply is never dropped.
    if (!this.#isForClient || this.#estimatedBytes - this.#checkedBytes < MEASURING_STEP_BYTES) return;
    this.#checkedBytes = this.#estimatedBytes;
    if (!MEMORY_GUARD.admits({ heldBytes: this.#estimatedBytes, usesReserve: true }))
      this.#members = 'dropped';
  }

  /** Adds a member for each item, and returns the reply. */
  build<Item>(items: Iterable<Item> | undefined, toMember: (item: Item) => Reply): Reply {
    for (const item of items ?? []) this.add(toMember(item));
    return this.finish();
  }

  finish(): Reply {
    const members = this.#members;
    if (members === 'dropped') return new DroppedReply(this.#estimatedBytes);
    return members instanceof ReplyPacker ? members.finish() : createAggregate(this.#shape, members);
  }
}
