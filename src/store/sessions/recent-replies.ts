/**
 * Keeps the replies that are too large for a session, for as long as their clients may retry the command. Every replica computes
 * the reply to a write, so the successor of a leader that dies just after a pop can still deliver the element.
 *
 * The replies are not replicated state: they are in no checkpoint or snapshot, and only the response to a retry depends on
 * them.
 * All groups of a node share them, because a retry follows its slot to another group.
 */

import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { packReply } from '../../keyspace/packed-replies.js';
import type { Reply } from '../../keyspace/reply.js';

interface RecentReply {
  readonly reply: Reply;
  readonly sizeBytes: number;
  /** Undefined until the next call of `expire` sets it. */
  expiresAtMs: number | undefined;
}

export class RecentReplies {
  /** The replies by session and sequence, oldest first. */
  readonly #replies = new Map<string, RecentReply>();
  #sizeBytes = 0;

  add(sessionKey: string, sequence: number, reply: Reply, sizeBytes: number): void {
    this.delete(sessionKey, sequence);
    this.#replies.set(sessionKey + sequence, { reply: packReply(reply), sizeBytes, expiresAtMs: undefined });
    this.#sizeBytes += sizeBytes;
    for (const name of this.#replies.keys()) {
      // A small budget has a share below the largest value, which must still survive its leader.
      const isOnlyValue =
        this.#replies.size === 1 && sizeBytes <= LIMITS.maxRequestBytes && !MEMORY_GUARD.isShort;
      if (this.#sizeBytes <= LIMITS.maxRecentReplyBytes || isOnlyValue) break;
      this.#delete(name);
    }
  }

  find(sessionKey: string, sequence: number): Reply | undefined {
    return this.#replies.get(sessionKey + sequence)?.reply;
  }

  delete(sessionKey: string, sequence: number): void {
    if (this.#replies.size > 0) this.#delete(sessionKey + sequence);
  }

  #delete(name: string): void {
    this.#sizeBytes -= this.#replies.get(name)?.sizeBytes ?? 0;
    this.#replies.delete(name);
  }

  /** Call this regularly: a client that falls silent never acknowledges its last reply. */
  expire(nowMs: number): void {
    for (const [name, recent] of this.#replies) {
      recent.expiresAtMs ??= nowMs + LIMITS.recentReplyMs + recent.sizeBytes / LIMITS.slowestBytesPerMs;
      if (recent.expiresAtMs <= nowMs) this.#delete(name);
    }
  }
}
