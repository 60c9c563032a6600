/**
 * The commands of a client since MULTI, and its watched keys. Queued commands stay in the session until EXEC (`execution-plan.ts`).
 *
 * Invariants: after a refused command EXEC is refused too (EXECABORT); queued commands are bounded in number and bytes.
 */

import { getKeyMapping } from '../../../base/key-mapping.js';
import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { copyUnpooled } from '../../../base/memory/retained-bytes.js';
import { computeCommandSlot, NO_KEYS, SEVERAL_SLOTS } from '../../../commands/command-keys.js';
import type { WatchedKey } from '../../../commands/internal/transaction.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { checkWriteBytes, MEMORY_SHORT } from '../../../keyspace/reply-admission.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { CROSS_SLOT } from '../wire/messages.js';

/** Combines the slots of two sets of keys. Each argument, and the result, is a slot, `NO_KEYS` or `SEVERAL_SLOTS`. */
export function commonSlot(one: number, other: number): number {
  if (one === NO_KEYS) return other;
  return other === NO_KEYS || other === one ? one : SEVERAL_SLOTS;
}

/** Converts the store's reply to the reply for the client. A returned Promise never rejects. */
export interface ReplyTransform {
  transform(reply: Reply): Reply | Promise<Reply>;
}

export interface QueuedCall {
  readonly entry: CommandEntry;
  readonly args: readonly Buffer[];
}

export class ClientTransaction {
  readonly queued: QueuedCall[] = [];
  #failed = false;
  #sizeBytes = 0;
  /** The slot of all keys so far, `NO_KEYS` or `SEVERAL_SLOTS`. */
  #slot = NO_KEYS;

  /** A command was refused: EXEC will answer EXECABORT. */
  get failed(): boolean {
    return this.#failed;
  }

  get slot(): number {
    return this.#slot;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  fail(): void {
    this.#failed = true;
  }

  /** Queues a command on this bucket for EXEC, or returns the error. */
  add(
    bucket: BucketDescription,
    entry: CommandEntry,
    args: readonly Buffer[],
    sizeBytes: number,
  ): ErrorReply | undefined {
    if (entry.data !== undefined || entry.movesKeys) {
      const slot = computeCommandSlot(getKeyMapping(bucket), entry.getKeyShape(args), args);
      if (slot === SEVERAL_SLOTS) return CROSS_SLOT;
      this.#slot = commonSlot(this.#slot, slot);
    }
    if (
      this.queued.length >= LIMITS.maxTransactionCommands ||
      this.#sizeBytes + sizeBytes > LIMITS.maxRequestBytes
    ) {
      return ErrorReply.of(
        'REQUEST_TOO_LARGE',
        `a transaction holds at most ${LIMITS.maxTransactionCommands} commands and ${LIMITS.maxRequestBytes} bytes`,
      );
    }
    const tooLarge = checkWriteBytes(this.#sizeBytes + sizeBytes);
    if (tooLarge !== undefined) return tooLarge;
    if (this.#sizeBytes > LIMITS.maxSmallRequestBytes && !MEMORY_GUARD.mayKeep(sizeBytes, 0))
      return MEMORY_SHORT;
    this.#sizeBytes += sizeBytes;
    this.queued.push({ entry, args });
    return undefined;
  }
}

/** The watched keys of a client, each with its bucket and version. */
export class WatchList {
  readonly #keys = new Map<string, WatchedKey>();
  #slot = NO_KEYS;

  get size(): number {
    return this.#keys.size;
  }

  /** The slot of all keys, `NO_KEYS` or `SEVERAL_SLOTS`. */
  get slot(): number {
    return this.#slot;
  }

  has(bucketId: number, key: Buffer): boolean {
    return this.#keys.has(`${bucketId}:${key.toString('latin1')}`);
  }

  add(bucket: BucketDescription, watched: Omit<WatchedKey, 'bucketId'>): void {
    const { id } = bucket;
    this.#keys.set(`${id}:${watched.key.toString('latin1')}`, {
      bucketId: id,
      ...watched,
      key: copyUnpooled(watched.key),
    });
    this.#slot = commonSlot(this.#slot, getKeyMapping(bucket).computeSlot(watched.key));
  }

  clear(): void {
    this.#keys.clear();
    this.#slot = NO_KEYS;
  }

  all(): WatchedKey[] {
    return [...this.#keys.values()];
  }
}
