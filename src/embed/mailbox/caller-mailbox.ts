/**
 * The application's side of the mailbox (`mailbox.ts`). It recognizes a *sequence*: reads that closely follow the responses to
 * other reads. Only then does the node listen, so neither thread waits for writes or for sporadic calls.
 */
import { Backoff } from './backoff.js';
import {
  CALLED,
  CLOSED,
  IS_SEQUENCE,
  type Mailbox,
  MESSAGES_POSTED,
  MESSAGES_RECEIVED,
  OPEN,
  RESPONSES_RECEIVED,
  TAKEN,
} from './mailbox.js';

/** This is shorter than the node's wait, so that a steady trickle of reads wastes no waits. */
const MAX_GAP_MS = 0.5;
const NO_RESPONSES = Buffer.alloc(0);

export class CallerMailbox {
  readonly #mailbox: Mailbox;
  /** Sequences that end at once, or whose responses are late or large, only waste waits. */
  readonly #sequences = new Backoff();
  #followsReads = false;
  #isSequence = false;
  #respondedAtMs = Number.NEGATIVE_INFINITY;

  constructor(mailbox: Mailbox) {
    this.#mailbox = mailbox;
  }

  /**
   * Must be called for each packet of calls, with its frame if the application may wait for them. Returns undefined if the calls
   * must be posted. Otherwise returns the frame of the responses that came in time; the node posts the others.
   */
  exchange(reads: Uint8Array | undefined): Buffer<ArrayBuffer> | undefined {
    const mailbox = this.#mailbox;
    const wasSequence = this.#isSequence;
    this.#isSequence =
      reads !== undefined &&
      this.#followsReads &&
      mailbox.monotonicMs() - this.#respondedAtMs < MAX_GAP_MS &&
      this.#sequences.mayTry();
    this.#followsReads = reads !== undefined;
    mailbox.store(IS_SEQUENCE, Number(this.#isSequence));
    const responses = reads === undefined ? undefined : this.#call(reads);
    const isAnswered = responses !== undefined && responses.length > 0;
    if (wasSequence) this.#sequences.record(isAnswered);
    if (isAnswered) this.#respondedAtMs = mailbox.monotonicMs();
    return responses;
  }

  /** Must be called after each message to the node, which stops listening in order to receive it. */
  notePosted(): void {
    this.#mailbox.increment(MESSAGES_POSTED);
    this.#mailbox.signal(OPEN, CLOSED);
  }

  /** Must be called for each message with responses. */
  noteResponses(): void {
    this.#mailbox.increment(RESPONSES_RECEIVED);
    this.#respondedAtMs = this.#mailbox.monotonicMs();
  }

  #call(reads: Uint8Array): Buffer<ArrayBuffer> | undefined {
    const mailbox = this.#mailbox;
    if (mailbox.state !== OPEN) return undefined;
    if (mailbox.load(MESSAGES_RECEIVED) !== mailbox.load(MESSAGES_POSTED)) return undefined;
    mailbox.writeFrame(reads);
    if (!mailbox.signal(OPEN, CALLED)) return undefined;
    mailbox.waitWhile(CALLED, TAKEN);
    if (mailbox.change(CALLED, CLOSED)) return undefined;
    return mailbox.change(TAKEN, CLOSED) ? NO_RESPONSES : mailbox.readFrame();
  }
}
