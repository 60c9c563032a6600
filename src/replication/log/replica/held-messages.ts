/**
 * Messages with large entries wait here until they are admitted to the log (`WriteAheadLog.admitLargeEntry`). Votes and heartbeats
 * overtake them.
 *
 * Invariants:
 * - messages of one sender that must arrive in order do so;
 * - the size of the waiting messages is limited. Further ones are dropped, which the protocols tolerate.
 */

import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { LogMessage, NodeId } from '../../../protocol/log-core.js';
import type { WriteAheadLog } from '../../../wal/types.js';
import type { LogProtocol } from '../log-protocol.js';

/** Size of a message without its entries. */
const MESSAGE_BYTES = 256;

interface HeldMessage {
  readonly message: LogMessage;
  readonly sizeBytes: number;
}

export interface HeldMessagesOptions {
  readonly log: Pick<WriteAheadLog, 'admitLargeEntry'>;
  readonly protocol: Pick<LogProtocol, 'isOrdered' | 'isHeartbeat'>;
  /** Called when the message is admitted. */
  readonly step: (from: NodeId, message: LogMessage) => void;
}

const isLarge = (sizeBytes: number): boolean => sizeBytes > LIMITS.maxEntryBytes;

export class HeldMessages {
  readonly #options: HeldMessagesOptions;
  /** Held messages by sender. */
  readonly #held = new Map<NodeId, HeldMessage[]>();
  #heldBytes = 0;

  constructor(options: HeldMessagesOptions) {
    this.#options = options;
  }

  /** Returns true if the message was queued or dropped, and false if the caller should process it now. */
  takes(from: NodeId, message: LogMessage, sizeBytes: number): boolean {
    const { log, protocol } = this.#options;
    const held = this.#held.get(from);
    if (
      !isLarge(sizeBytes) &&
      (held === undefined || protocol.isHeartbeat(message) || !protocol.isOrdered(message))
    )
      return false;
    if (this.#heldBytes > LIMITS.maxUncommittedBytes) return true;
    this.#heldBytes += sizeBytes + MESSAGE_BYTES;
    if (held !== undefined) held.push({ message, sizeBytes });
    else {
      this.#held.set(from, [{ message, sizeBytes }]);
      log.admitLargeEntry(() => this.#admit(from));
    }
    return true;
  }

  /** Passes on the first message of a sender, and all following ones up to the next large one. */
  #admit(from: NodeId): void {
    const held = this.#held.get(from) ?? [];
    invariant(held.length > 0 && isLarge(held[0]!.sizeBytes), 'messages are held only behind a large one');
    do {
      const { message, sizeBytes } = held.shift()!;
      this.#heldBytes -= sizeBytes + MESSAGE_BYTES;
      this.#options.step(from, message);
    } while (held.length > 0 && !isLarge(held[0]!.sizeBytes));
    if (held.length === 0) this.#held.delete(from);
    else this.#options.log.admitLargeEntry(() => this.#admit(from));
  }
}
