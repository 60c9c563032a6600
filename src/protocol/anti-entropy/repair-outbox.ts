/**
 * Gathers the effects of anti-entropy between two `takeEffects`, and its counters. Messages are encoded here, once, so that the
 * counted bytes are the ones that are sent.
 */
import { encode } from '../../base/encoding/codec.js';
import type { MutationBatch, NodeId } from '../quorum/types.js';
import { repairMessage } from './codec.js';
import type { RepairMessage } from './messages.js';
import type { AntiEntropyEffects, AntiEntropyStatistics, OutgoingRepair } from './types.js';

const NO_BATCHES: readonly MutationBatch[] = [];
const NO_MESSAGES: readonly OutgoingRepair[] = [];
const NOTHING: AntiEntropyEffects = {
  journal: NO_BATCHES,
  messages: NO_MESSAGES,
  messagesAfterPersist: NO_MESSAGES,
};

/** `AntiEntropyStatistics` with writable counters. */
export type RepairCounters = { -readonly [name in keyof AntiEntropyStatistics]: number };

export class RepairOutbox {
  #journal: MutationBatch[] = [];
  #messages: OutgoingRepair[] = [];
  #afterPersist: OutgoingRepair[] = [];
  readonly counters: RepairCounters = {
    sessions: 0,
    abandoned: 0,
    equal: 0,
    rounds: 0,
    bytesCompared: 0,
    bytesMoved: 0,
    keysMoved: 0,
    keysMended: 0,
    purged: 0,
    refusedPurged: 0,
  };

  get isEmpty(): boolean {
    return this.#journal.length === 0 && this.#messages.length === 0 && this.#afterPersist.length === 0;
  }

  /** Returns the size of the encoded message. */
  send(to: NodeId, message: RepairMessage): number {
    const body = encode(repairMessage, message);
    this.#messages.push({ to, body });
    return body.length;
  }

  /** Sends a message that states which records this node holds. It is held back until everything merged so far is durable. */
  sendAfterPersist(to: NodeId, message: RepairMessage): void {
    this.#afterPersist.push({ to, body: encode(repairMessage, message) });
  }

  journal(batch: MutationBatch): void {
    this.#journal.push(batch);
  }

  take(): AntiEntropyEffects {
    if (this.isEmpty) return NOTHING;
    const effects = {
      journal: this.#journal,
      messages: this.#messages,
      messagesAfterPersist: this.#afterPersist,
    };
    this.#journal = [];
    this.#messages = [];
    this.#afterPersist = [];
    return effects;
  }
}
