/**
 * Shared memory through which an application that makes one read after the other reaches its node without messages. It holds one
 * frame of `packet.ts`, and a state that says which thread may touch it:
 *
 *   CLOSED → OPEN            the node has answered a read of a sequence, and listens for the next one
 *   OPEN   → CLOSED          no read has come in time, or the application has posted a message
 *   OPEN   → CALLED          the application has written calls, and waits
 *   CALLED → TAKEN           the node runs them
 *   TAKEN  → OPEN, CLOSED    the node has written the responses, or an empty frame if it will post them
 *   CALLED → CLOSED          the application gives up, and posts the calls
 *   TAKEN  → CLOSED          the application gives up, and the node posts the responses
 *
 * Invariants:
 * - each call and each response is delivered once, because every transition is a compare-and-swap that only one thread wins;
 * - a frame overtakes no message: a thread writes one only when the other has received all its messages;
 * - no message overtakes a frame: the application does nothing else until its calls are taken or withdrawn, and it reads the
 *   responses before its next message;
 * - one wait asks for at most `MAX_WAIT_MS`, spinning included, and each thread waits once in a loop iteration.
 */
import { availableParallelism } from 'node:os';
import { performance as realPerformance } from 'node:perf_hooks';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { Backoff } from './backoff.js';

export const [CLOSED, OPEN, CALLED, TAKEN] = [0, 1, 2, 3];

/** The positions of the shared words. The counts wrap around. */
const [STATE, FRAME_LENGTH] = [0, 1];
export const [MESSAGES_POSTED, MESSAGES_RECEIVED, RESPONSES_RECEIVED] = [2, 3, 4];
/** This word is 1 if the application's latest calls belong to a sequence. */
export const IS_SEQUENCE = 5;
const HEADER_BYTES = 64;

const MAX_WAIT_MS = 1;
/** This must exceed the time in which a sleeping thread wakes up, or the two threads would never both spin. */
const SPIN_MS = 0.1;
/** This ends a spin even if fake timers have stopped the clock. */
const MAX_SPINS = 10_000;

/** What a mailbox takes from its thread. Tests supply their own, to step both sides in one thread. */
export interface MailboxThread {
  load(words: Int32Array, index: number): number;
  store(words: Int32Array, index: number, value: number): unknown;
  compareExchange(words: Int32Array, index: number, expected: number, value: number): number;
  wait(words: Int32Array, index: number, value: number, timeoutMs: number): 'ok' | 'not-equal' | 'timed-out';
  notify(words: Int32Array, index: number): unknown;
  monotonicMs(): number;
  /** With one core, a spinning thread only delays the other. */
  readonly maySpin: boolean;
}

function createRealThread(): MailboxThread {
  const { load, store, compareExchange, wait, notify } = Atomics;
  // Fake timers replace the global `performance`, and leave this one alone.
  const monotonicMs = (): number => realPerformance.now();
  return { load, store, compareExchange, wait, notify, monotonicMs, maySpin: availableParallelism() > 1 };
}

/** Returns undefined if this thread is not allowed to wait. */
export function createMailboxMemory(): SharedArrayBuffer | undefined {
  try {
    const memory = new SharedArrayBuffer(HEADER_BYTES + LIMITS.maxMailboxBytes);
    Atomics.wait(new Int32Array(memory), STATE, OPEN, 0);
    return memory;
  } catch {
    return undefined;
  }
}

/** One thread's access to the memory. */
export class Mailbox {
  readonly #thread: MailboxThread;
  readonly #words: Int32Array;
  readonly #frame: Uint8Array;
  /** Spinning pays only while the other thread has a core and is quick. */
  readonly #spins = new Backoff();

  constructor(memory: SharedArrayBuffer, thread = createRealThread()) {
    this.#thread = thread;
    this.#words = new Int32Array(memory, 0, HEADER_BYTES / Int32Array.BYTES_PER_ELEMENT);
    this.#frame = new Uint8Array(memory, HEADER_BYTES);
  }

  get state(): number {
    return this.load(STATE);
  }

  monotonicMs(): number {
    return this.#thread.monotonicMs();
  }

  load(word: number): number {
    return this.#thread.load(this.#words, word);
  }

  store(word: number, value: number): void {
    this.#thread.store(this.#words, word, value);
  }

  /** Each count has a single writer. */
  increment(word: number): void {
    this.store(word, this.load(word) + 1);
  }

  /** Returns whether the state was `from`, and so has changed. */
  change(from: number, to: number): boolean {
    return this.#thread.compareExchange(this.#words, STATE, from, to) === from;
  }

  /** Like `change`, and wakes the other thread. */
  signal(from: number, to: number): boolean {
    if (!this.change(from, to)) return false;
    this.#thread.notify(this.#words, STATE);
    return true;
  }

  writeFrame(frame: Uint8Array): void {
    invariant(frame.length <= this.#frame.length, 'a frame is larger than the mailbox');
    this.#frame.set(frame);
    this.store(FRAME_LENGTH, frame.length);
  }

  /** Returns a copy, since the arguments of calls are views into their frame. */
  readFrame(): Buffer<ArrayBuffer> {
    const frame = Buffer.allocUnsafe(this.load(FRAME_LENGTH));
    frame.set(this.#frame.subarray(0, frame.length));
    return frame;
  }

  /** Blocks while the state is one of the two, for at most `MAX_WAIT_MS`. */
  waitWhile(first: number, second = first): void {
    const isPending = (state: number): boolean => state === first || state === second;
    if (!isPending(this.state)) return;
    const startMs = this.monotonicMs();
    if (this.#thread.maySpin && this.#spins.mayTry()) this.#spin(isPending, startMs + SPIN_MS);
    // A wake-up may be the late notification of an earlier change.
    for (let state = this.state; isPending(state); state = this.state) {
      const leftMs = MAX_WAIT_MS - (this.monotonicMs() - startMs);
      if (leftMs <= 0 || this.#thread.wait(this.#words, STATE, state, leftMs) === 'timed-out') return;
    }
  }

  #spin(isPending: (state: number) => boolean, endMs: number): void {
    let spins = 0;
    while (isPending(this.state) && spins++ < MAX_SPINS && this.monotonicMs() < endMs);
    this.#spins.record(!isPending(this.state));
  }
}
