/**
 * Collects the members of a reply whose size depends on the data. Many small members are packed as they come, and a reply that
 * outgrows the node's memory is dropped.
 *
 * Invariant: a command runs to its end whether its reply is dropped or not, so its effects and its errors are the same everywhere.
 */
import { MEASURING_STEP_BYTES, MEMORY_GUARD } from '../base/memory/guard.js';
import { ReplyPacker, SpanReply, toMemberReply } from './packed-replies.js';
import { createAggregate, DroppedReply, type Reply, type ReplyMember, type ReplyShape } from './reply.js';
import { addMemberSize, hasSmallValues, type ReplySize } from './reply-size.js';

/** In a reply with fewer values each string gets a buffer. */
export const MIN_SPAN_VALUES = 32;
/** A reply with more values is packed as it is built, because spans take more memory than most elements. */
export const MAX_SPAN_VALUES = 1024;

export interface ReplyDestination {
  /** Whether the reply goes to a client. A script acts on its replies, so they are neither packed nor dropped. */
  readonly repliesToClient?: boolean;
  /** Whether the reply goes to a script, which takes a `SpanReply` of any length. */
  readonly repliesToScript?: boolean;
}

export class ReplyBuilder {
  readonly #shape: ReplyShape;
  readonly #isForClient: boolean;
  readonly #mayPack: boolean;
  readonly #isForScript: boolean;
  #members: ReplyMember[] | ReplyPacker | 'dropped' = [];
  readonly #size: ReplySize = { valueCount: 1, estimatedBytes: 0 };
  #checkedBytes = 0;

  /** Packing copies, so `mayPack` is false where a request can name one large value many times. */
  constructor(
    { repliesToClient = false, repliesToScript = false }: ReplyDestination,
    shape: ReplyShape = 'array',
    mayPack = true,
  ) {
    this.#shape = shape;
    this.#isForClient = repliesToClient;
    this.#isForScript = repliesToScript;
    this.#mayPack = mayPack && repliesToClient;
  }

  /** A member of a map, or of pairs, is an array of two replies. A member has no packed part. */
  add(member: ReplyMember): void {
    const members = this.#members;
    addMemberSize(this.#size, member);
    const { valueCount, estimatedBytes } = this.#size;
    if (members === 'dropped') return;
    if (members instanceof ReplyPacker) members.add(member);
    else {
      members.push(member);
      if (this.#mayPack && valueCount > MAX_SPAN_VALUES && hasSmallValues(valueCount, estimatedBytes))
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
    const { valueCount, estimatedBytes } = this.#size;
    const keepsSpans = this.#isForScript || (this.#mayPack && hasSmallValues(valueCount, estimatedBytes));
    if (keepsSpans && valueCount >= MIN_SPAN_VALUES) return new SpanReply(this.#shape, members, this.#size);
    return createAggregate(this.#shape, members.map(toMemberReply));
  }
}
