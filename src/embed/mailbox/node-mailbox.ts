/**
 * The node's side of the mailbox (`mailbox.ts`).
 *
 * Invariant: while the mailbox is open or holds calls, `isListenDue` is true, so no call is left in it.
 */
import { invariant } from '../../base/errors.js';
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

const NO_RESPONSES = new Uint8Array(0);

export class NodeMailbox {
  readonly #mailbox: Mailbox;
  #isListenDue = false;
  /** Whether calls have been taken, and the application may still wait for their responses. */
  #isServing = false;
  #responsesPosted = 0;

  constructor(mailbox: Mailbox) {
    this.#mailbox = mailbox;
  }

  /** While this is true, `listen` must be called in the next loop iteration. */
  get isListenDue(): boolean {
    return this.#isListenDue;
  }

  /** Must be called for each message of the application. */
  noteReceived(): void {
    this.#mailbox.increment(MESSAGES_RECEIVED);
  }

  /**
   * Must be called for each packet of responses, with its frame if that fits. Returns false if the packet must be posted. An idle
   * node opens the mailbox for the next read of a sequence.
   */
  respond(frame: Uint8Array | undefined, isIdle: boolean): boolean {
    const mailbox = this.#mailbox;
    const opens = isIdle && mailbox.load(IS_SEQUENCE) === 1;
    if (opens) {
      // Later responses, such as those to watches, do not continue the sequence.
      mailbox.store(IS_SEQUENCE, 0);
      this.#isListenDue = true;
    }
    if (this.#isServing) {
      const isNext = frame !== undefined && mailbox.load(RESPONSES_RECEIVED) === this.#responsesPosted;
      if (this.#endCall(isNext ? frame : NO_RESPONSES, opens ? OPEN : CLOSED) && isNext) return true;
    } else if (opens) mailbox.change(CLOSED, OPEN);
    this.#responsesPosted = (this.#responsesPosted + 1) | 0;
    return false;
  }

  /** Returns the frame of the calls that are in the mailbox, or get there in time. `release` must follow. Otherwise closes it. */
  listen(mayWait: boolean): Buffer<ArrayBuffer> | undefined {
    invariant(this.#isListenDue && !this.#isServing, 'the node listens at a mailbox that it has not opened');
    const mailbox = this.#mailbox;
    this.#isListenDue = false;
    // A message that was posted before the mailbox opened has not closed it.
    if (mayWait && mailbox.load(MESSAGES_POSTED) === mailbox.load(MESSAGES_RECEIVED)) mailbox.waitWhile(OPEN);
    if (mailbox.change(OPEN, CLOSED) || !mailbox.change(CALLED, TAKEN)) return undefined;
    this.#isServing = true;
    return mailbox.readFrame();
  }

  /** Ends the application's wait if its calls have no responses yet. */
  release(): void {
    if (this.#isServing) this.#endCall(NO_RESPONSES, CLOSED);
  }

  /** Returns false if the application has given up. */
  #endCall(frame: Uint8Array, state: number): boolean {
    this.#isServing = false;
    this.#mailbox.writeFrame(frame);
    return this.#mailbox.signal(TAKEN, state);
  }
}
