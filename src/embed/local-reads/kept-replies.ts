/**
 * The replies that the application's thread keeps, within one budget for all buckets. Each bucket has two generations. When the young
 * ones are full, the old ones are dropped, so a reply stays if it is used once in a generation.
 *
 * Invariant: bytes are kept as latin-1 strings. These take far less memory than buffers, and no caller can change them.
 */
import type { CallResult } from '../packet.js';

type FrozenReply = string | number | null | readonly FrozenReply[];

/** What a reply depends on. */
export interface Dependencies {
  /** The reply holds while none of these cells has a later revision than `revision`. */
  readonly cells: readonly number[];
  revision: number;
  /** The first expiry of its records by the log's clock, or 0 if none expires. */
  readonly nextExpiryMs: number;
}

export interface ReplyName {
  /** What the reply is found by: the id of a key, or the hash of another request. */
  readonly handle: string | number;
  /** A key's id is its bytes as latin-1. It must not be a caller's string, which may be a slice that keeps a far larger one in memory. */
  readonly id: string;
}

export interface KeptReply extends Dependencies {
  readonly name: ReplyName;
  readonly reply: FrozenReply;
  readonly sizeBytes: number;
}

/** A larger reply would displace many others, and its message costs little beside its bytes. */
export const MAX_KEPT_REPLY_BYTES = 64 * 1024;
/** These estimate what V8 needs for an entry, for a cell, and for a part of a reply. */
const [ENTRY_BYTES, CELL_BYTES, PART_BYTES] = [240, 8, 32];

function measureReply(reply: CallResult): number {
  if (reply === null || typeof reply !== 'object') return PART_BYTES;
  if (Buffer.isBuffer(reply)) return PART_BYTES + reply.length;
  let sizeBytes = 2 * PART_BYTES;
  for (const part of reply) sizeBytes += measureReply(part);
  return sizeBytes;
}

function freezeReply(reply: CallResult): FrozenReply {
  if (reply === null || typeof reply === 'number') return reply;
  return Buffer.isBuffer(reply) ? reply.toString('latin1') : reply.map(freezeReply);
}

/** Returns a copy that belongs to the caller. */
export function thawReply(reply: FrozenReply): CallResult {
  if (reply === null || typeof reply === 'number') return reply;
  return typeof reply === 'string' ? Buffer.from(reply, 'latin1') : reply.map(thawReply);
}

export class ReplyBudget {
  maxBytes = 0;
  readonly #buckets = new Set<KeptReplies>();
  readonly #report: (sizeBytes: number) => void;
  #youngBytes = 0;
  #oldBytes = 0;

  constructor(report: (sizeBytes: number) => void) {
    this.#report = report;
  }

  openBucket(): KeptReplies {
    const replies = new KeptReplies(this);
    this.#buckets.add(replies);
    return replies;
  }

  /** Makes space for a reply in the young generation. */
  reserve(sizeBytes: number): void {
    if (this.#youngBytes + sizeBytes > this.maxBytes / 2) {
      for (const replies of this.#buckets) replies.age();
      this.#oldBytes = this.#youngBytes;
      this.#youngBytes = 0;
    }
    this.#youngBytes += sizeBytes;
    this.#report(this.#youngBytes + this.#oldBytes);
  }

  /** Forgets all buckets, which must not be used any more. */
  clear(): void {
    this.#buckets.clear();
    this.#youngBytes = 0;
    this.#oldBytes = 0;
    this.#report(0);
  }
}

/** The replies of one bucket, by their handles. */
export class KeptReplies {
  readonly #budget: ReplyBudget;
  #young = new Map<ReplyName['handle'], KeptReply>();
  #old = new Map<ReplyName['handle'], KeptReply>();

  constructor(budget: ReplyBudget) {
    this.#budget = budget;
  }

  find(handle: ReplyName['handle']): KeptReply | undefined {
    const young = this.#young.get(handle);
    if (young !== undefined || this.#old.size === 0) return young;
    const old = this.#old.get(handle);
    if (old !== undefined) this.#add(old);
    return old;
  }

  keep(name: ReplyName, reply: CallResult, { cells, revision, nextExpiryMs }: Dependencies): void {
    const sizeBytes = ENTRY_BYTES + 2 * name.id.length + CELL_BYTES * cells.length + measureReply(reply);
    if (sizeBytes > MAX_KEPT_REPLY_BYTES) return;
    this.#add({ name, reply: freezeReply(reply), cells, revision, nextExpiryMs, sizeBytes });
  }

  age(): void {
    this.#old = this.#young;
    this.#young = new Map();
  }

  clear(): void {
    this.#young.clear();
    this.#old.clear();
  }

  #add(kept: KeptReply): void {
    this.#budget.reserve(kept.sizeBytes);
    this.#young.set(kept.name.handle, kept);
  }
}
