/**
 * Collects effects between two calls of `takeEffects`. Empty parts are shared constants, so that an idle loop iteration allocates
 * nothing.
 */
import type { MutationBatch, NodeId, OutgoingQuorumMessage, QuorumEffects, QuorumMessage } from './types.js';

interface Hint {
  readonly target: NodeId;
  readonly batch: MutationBatch;
}

const NO_BATCHES: readonly MutationBatch[] = [];
const NO_MESSAGES: readonly OutgoingQuorumMessage[] = [];
const NO_HINTS: readonly Hint[] = [];

const NOTHING: QuorumEffects = {
  journal: NO_BATCHES,
  messages: NO_MESSAGES,
  messagesAfterPersist: NO_MESSAGES,
  hints: NO_HINTS,
  persistId: 0,
};

export class QuorumOutbox {
  #journal: MutationBatch[] = [];
  #messages: OutgoingQuorumMessage[] = [];
  #afterPersist: OutgoingQuorumMessage[] = [];
  #hints: Hint[] = [];
  #persistId = 0;
  #awaited = false;

  get isEmpty(): boolean {
    return (
      this.#journal.length === 0 &&
      this.#messages.length === 0 &&
      this.#afterPersist.length === 0 &&
      this.#hints.length === 0
    );
  }

  send(to: NodeId, message: QuorumMessage): void {
    this.#messages.push({ to, message });
  }

  /** Sends a message that promises durability. It leaves only once everything handed out with it is synced. */
  sendAfterPersist(to: NodeId, message: QuorumMessage): void {
    this.#afterPersist.push({ to, message });
  }

  /** Journals a batch that the store has already merged. */
  journal(batch: MutationBatch): void {
    this.#journal.push(batch);
  }

  /** `journal` for a batch whose sync the core waits for. Returns the id for `persisted`. */
  journalAwaited(batch: MutationBatch): number {
    this.#journal.push(batch);
    this.#awaited = true;
    return this.#persistId + 1;
  }

  hint(target: NodeId, batch: MutationBatch): void {
    this.#hints.push({ target, batch });
  }

  take(): QuorumEffects {
    if (this.isEmpty) return NOTHING;
    let persistId = 0;
    if (this.#awaited) {
      persistId = ++this.#persistId;
      this.#awaited = false;
    }
    const effects = {
      journal: this.#journal.length > 0 ? this.#journal : NO_BATCHES,
      messages: this.#messages.length > 0 ? this.#messages : NO_MESSAGES,
      messagesAfterPersist: this.#afterPersist.length > 0 ? this.#afterPersist : NO_MESSAGES,
      hints: this.#hints.length > 0 ? this.#hints : NO_HINTS,
      persistId,
    };
    if (this.#journal.length > 0) this.#journal = [];
    if (this.#messages.length > 0) this.#messages = [];
    if (this.#afterPersist.length > 0) this.#afterPersist = [];
    if (this.#hints.length > 0) this.#hints = [];
    return effects;
  }
}
