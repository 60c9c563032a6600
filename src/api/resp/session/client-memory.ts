/** The memory that one Redis connection holds (`base/memory/holders.ts`), and the limits on its unread messages. */
import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import type { MemoryHolder } from '../../../base/memory/holders.js';
import type { ClientInput } from '../wire/client-input.js';
import type { ClientOutput } from '../wire/client-output.js';
import type { RequestParser } from '../wire/parser.js';
import type { ReplyQueue } from './reply-queue.js';
import type { ClientSession } from './session.js';

/** The objects of a reply or message that is not encoded yet. */
const PENDING_BYTES = 256;

interface ConnectionParts {
  readonly session: ClientSession;
  readonly parser: RequestParser;
  readonly input: ClientInput;
  readonly replies: ReplyQueue;
  readonly output: ClientOutput;
  readonly isWaiting: () => boolean;
  readonly closeSocket: () => void;
}

export class ClientMemoryHolder implements MemoryHolder {
  readonly server = 'resp';
  readonly #parts: ConnectionParts;
  #isEvicted = false;
  /** What an evicted connection keeps until its socket has closed. */
  #keptBytes = 0;
  #hasMessages = false;
  /** When the unread messages rose above the soft limit, or undefined while they are below. */
  #behindSinceMs: number | undefined;

  constructor(parts: ConnectionParts) {
    this.#parts = parts;
  }

  /** The input that has arrived and has not run. */
  get inputBytes(): number {
    return this.#parts.input.unreadBytes + this.#parts.parser.partialBytes;
  }

  get heldBytes(): number {
    return this.#unfinishedBytes + this.#parts.replies.requestBytes + this.#outputBytes;
  }

  get #unfinishedBytes(): number {
    return this.inputBytes + (this.#parts.session.transaction?.sizeBytes ?? 0);
  }

  get #outputBytes(): number {
    const { session, replies } = this.#parts;
    return session.link.unsentBytes + replies.length * PENDING_BYTES;
  }

  get releasingBytes(): number {
    const { input } = this.#parts;
    return input.isSkipping ? input.unreadBytes : this.#keptBytes;
  }

  get backlogBytes(): number {
    return this.#hasMessages && !this.#isEvicted ? this.#outputBytes : 0;
  }

  get encryptedBytes(): number {
    return this.#parts.output.encryptedBytes;
  }

  get progress(): number | undefined {
    const { input, output, isWaiting } = this.#parts;
    const awaitsInput = !isWaiting() && this.#unfinishedBytes >= LIMITS.minProgressBytes;
    if (this.#isEvicted || input.isSkipping || !(output.isBlocked || awaitsInput)) return undefined;
    return output.progress + Math.floor(input.receivedBytes / LIMITS.minProgressBytes);
  }

  /** Accounts for a message to a subscriber, a monitor or a cache. Returns false if the client is too far behind. */
  admitsMessage(): boolean {
    this.#hasMessages = true;
    MEMORY_GUARD.noteBacklog(PENDING_BYTES);
    const { link, isSubscriber } = this.#parts.session;
    const { unsentBytes } = link;
    if (unsentBytes <= LIMITS.maxLastingSubscriberBacklogBytes || !isSubscriber)
      this.#behindSinceMs = undefined;
    else this.#behindSinceMs ??= performance.now();
    const behindMs = this.#behindSinceMs === undefined ? 0 : performance.now() - this.#behindSinceMs;
    if (unsentBytes <= LIMITS.maxSubscriberBacklogBytes && behindMs <= LIMITS.subscriberBacklogMs)
      return true;
    MEMORY_GUARD.holders.report(this, 'the client has more unread messages than a connection may have');
    return false;
  }

  describe(): Record<string, string> {
    const { link, name, account, lastCommand } = this.#parts.session;
    return {
      client: link.remoteAddress,
      clientName: name,
      user: account.name,
      command: lastCommand?.name ?? '',
    };
  }

  evict(): void {
    const { input, output, replies, closeSocket } = this.#parts;
    // A client that is still sending its pipeline will read afterwards, and can then learn the reason.
    // If it stalls again instead, the next eviction closes it.
    const mayBeSending = input.isDeadlocked || input.unreadBytes > this.#outputBytes;
    if (!input.isRejected && output.isBlocked && mayBeSending) {
      input.reject();
      return;
    }
    this.#isEvicted = true;
    input.clear();
    output.clear();
    replies.clear();
    this.#keptBytes = this.#unfinishedBytes + output.pinnedBytes;
    closeSocket();
  }
}
