/**
 * A leader's knowledge of one other member (Raft section 5.3: nextIndex and matchIndex; thesis 10.2.1 for pipelining).
 *
 * - probe: the point up to which the logs agree is unknown; one append at a time.
 * - replicate: they agree; appends are sent optimistically, up to a window of unanswered ones, limited in number and in bytes.
 * - snapshot: the member needs entries that the log no longer has; nothing is appended until its snapshot has ended.
 *
 * Invariants: matchIndex < nextIndex; matchIndex never goes back within a term, except by `forgot`.
 */

import type { NodeId } from '../log-core.js';
import { NumberQueue } from './number-queue.js';

export type ProgressMode = 'probe' | 'replicate' | 'snapshot';

export class Progress {
  readonly id: NodeId;
  voter: boolean;
  mode: ProgressMode = 'probe';
  /** The highest index up to which the member's log is known to be durable and equal to this one. */
  matchIndex = 0;
  /** Next index to send. */
  nextIndex: number;
  /** In probe mode, whether an append is in flight. */
  probeSent = false;
  /** When to send an empty append to find out whether earlier ones have been lost. */
  retryAtMs = 0;
  lastHeardMs: number;
  lastSentMs: number;
  lastHeartbeatMs = Number.NEGATIVE_INFINITY;
  /** Highest commit index that the member has received and could use. */
  sentCommitIndex = 0;
  /** Highest read round it has acknowledged. */
  acknowledgedRound = 0;
  /** After a failed snapshot no other is requested before this time. */
  snapshotRetryAtMs = Number.NEGATIVE_INFINITY;
  /** Last index of each append in flight. */
  readonly #inflight = new NumberQueue();
  /** The payload size of each append in flight, and their total. */
  readonly #inflightSizes = new NumberQueue();
  #inflightBytes = 0;

  constructor(id: NodeId, voter: boolean, nextIndex: number, nowMs: number) {
    this.id = id;
    this.voter = voter;
    this.nextIndex = nextIndex;
    this.lastHeardMs = nowMs;
    this.lastSentMs = nowMs;
  }

  get inflightAppends(): number {
    return this.#inflight.size;
  }

  /** Whether an append was sent and is still awaiting its response. */
  get awaitsResponse(): boolean {
    return this.mode === 'probe' ? this.probeSent : this.#inflight.size > 0;
  }

  /** Returns whether another append with entries may be sent now. If nothing is in flight, one of any size may be sent. */
  canSend(maxInflightAppends: number, maxInflightBytes: number): boolean {
    if (this.mode === 'replicate')
      return this.#inflight.size < maxInflightAppends && this.#inflightBytes < maxInflightBytes;
    return this.mode === 'probe' && !this.probeSent;
  }

  /** Entries up to `lastIndex` were sent, with this payload. */
  sent(lastIndex: number, payloadBytes: number): void {
    if (this.mode === 'replicate') {
      this.#inflight.push(lastIndex);
      this.#inflightSizes.push(payloadBytes);
      this.#inflightBytes += payloadBytes;
      this.nextIndex = lastIndex + 1;
    } else this.probeSent = true;
  }

  /** Records that the member holds this log up to `index`. Returns false if that was already known. */
  acknowledge(index: number): boolean {
    const isNew = index > this.matchIndex;
    if (isNew) this.matchIndex = index;
    if (this.nextIndex <= this.matchIndex) this.nextIndex = this.matchIndex + 1;
    for (
      let first = this.#inflight.peek();
      first !== undefined && first <= index;
      first = this.#inflight.peek()
    ) {
      this.#inflight.shift();
      this.#inflightBytes -= this.#inflightSizes.shift()!;
    }
    // Even an old acknowledgement proves that the entries after matchIndex will be accepted.
    if (this.mode === 'probe' && index >= this.matchIndex) this.becomeReplicate();
    return isNew;
  }

  /**
   * Returns whether a rejection of `previousIndex` is new information, rather than the response to an append that has since been
   * corrected.
   */
  isGenuineRejection(previousIndex: number): boolean {
    if (this.mode === 'replicate') return previousIndex > this.matchIndex && previousIndex < this.nextIndex;
    return this.mode === 'probe' && previousIndex === this.nextIndex - 1;
  }

  /**
   * Resets the progress of a member that rejects entries which it had acknowledged: it acknowledged them before they were on
   * disk, and then lost power.
   */
  forgot(): void {
    this.matchIndex = 0;
    this.sentCommitIndex = 0;
  }

  becomeProbe(nextIndex: number): void {
    this.mode = 'probe';
    this.nextIndex = Math.max(nextIndex, this.matchIndex + 1);
    this.probeSent = false;
    this.#forgetInflight();
  }

  becomeReplicate(): void {
    this.mode = 'replicate';
    this.nextIndex = this.matchIndex + 1;
    this.probeSent = false;
    this.#forgetInflight();
  }

  becomeSnapshot(): void {
    this.mode = 'snapshot';
    this.probeSent = false;
    this.#forgetInflight();
  }

  #forgetInflight(): void {
    this.#inflight.clear();
    this.#inflightSizes.clear();
    this.#inflightBytes = 0;
  }
}
