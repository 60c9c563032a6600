/**
 * Messages from peers with a newer map than this node's. They may concern a bucket that is not known here yet, and would be
 * rejected. The first of them causes a request for the map (`onNewerEpoch`), which arrives within a round trip, so the messages
 * wait for it.
 *
 * Invariants:
 * - the size of waiting messages is limited. Beyond the limit, and after `TIMEOUT_MS`, messages are handled without the map;
 * - a map that did not arrive in time is not waited for again.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';

const TIMEOUT_MS = 500;

interface EarlyMessage {
  readonly epoch: number;
  readonly sizeBytes: number;
  readonly sinceMs: number;
  readonly take: () => void;
}

export class EarlyMessages {
  #messages: EarlyMessage[] = [];
  #waitingBytes = 0;
  /** Maps up to this epoch are no longer waited for. */
  #givenUp = 0;

  /** Keeps a message whose sender knows the map of `epoch`. Returns false when the message does not wait, and must be handled now. */
  keep(epoch: number, sizeBytes: number, nowMs: number, take: () => void): boolean {
    if (epoch <= this.#givenUp || this.#waitingBytes + sizeBytes > LIMITS.maxEarlyMessageBytes) return false;
    this.#messages.push({ epoch, sizeBytes, sinceMs: nowMs, take });
    this.#waitingBytes += sizeBytes;
    return true;
  }

  /** Handles the messages that have waited for this map. */
  arrived(epoch: number): void {
    this.#release((message) => message.epoch <= epoch);
  }

  tick(nowMs: number): void {
    const oldest = this.#messages[0];
    if (oldest === undefined || nowMs - oldest.sinceMs < TIMEOUT_MS) return;
    this.#givenUp = Math.max(this.#givenUp, oldest.epoch);
    this.#release((message) => message.epoch <= this.#givenUp);
  }

  #release(isDue: (message: EarlyMessage) => boolean): void {
    if (this.#messages.length === 0) return;
    const due = this.#messages.filter(isDue);
    this.#messages = this.#messages.filter((message) => !isDue(message));
    for (const message of due) {
      this.#waitingBytes -= message.sizeBytes;
      try {
        message.take();
      } catch (error) {
        // The link can no longer be closed because of this message, so an unreadable one is ignored.
        if (!(error instanceof DecodeError)) throw error;
      }
    }
  }
}
