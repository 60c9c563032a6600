/**
 * The input of one connection that has been read and cannot run yet.
 *
 * A connection that cannot run requests pauses its socket. But many clients send a whole pipeline before they read, and both sides
 * would then wait forever. So while the output makes no progress, the input is read ahead without being run.
 *
 * If that input does not fit, the rest of the pipeline is rejected. Its requests are only counted, and each gets an error: a client
 * that misses a reply reports a broken connection instead of the reason.
 *
 * Invariants:
 * - a client that keeps reading is slowed down and never rejected, however much it sends;
 * - after a rejected request no later one runs, so a pipeline has no gap.
 */
import { LIMITS } from '../../../base/limits.js';
import { ByteQueue } from '../../../base/memory/byte-queue.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import type { ClientOutput } from './client-output.js';
import { INCOMPLETE, MALFORMED, type ParseOutcome, REFUSED, type RequestParser } from './parser.js';

/** The interval at which a connection checks its blocked output for progress. */
const CHECK_MS = 50;
/** The rejected input that is parsed in one loop iteration. */
const SKIP_STEP_BYTES = 1024 * 1024;
/** TLS and sockets cut a long pipeline into chunks of at least this size. */
const FULL_CHUNK_BYTES = 16 * 1024;

const ADVICE = 'this command was not run: send shorter pipelines, or read replies while sending';
const TOO_LONG = ErrorReply.of('REQUEST_TOO_LARGE', `the pipeline is too long for limits.memory; ${ADVICE}`);
const NO_MEMORY = ErrorReply.of(
  'OVERLOADED',
  `the node has too little free memory for this pipeline (limits.memory); ${ADVICE}`,
);

export class ClientInput {
  receivedBytes = 0;
  /** Whether the last chunk was so long that the client has probably sent more with it. */
  mayContinue = false;
  readonly #parser: RequestParser;
  readonly #output: ClientOutput;
  readonly #proceed: () => void;
  readonly #queue = new ByteQueue();
  #timer: NodeJS.Timeout | undefined;
  /** The progress of the output when it was last found stalled. */
  #stalledProgress = -1;
  /** For how long neither side has been able to send. */
  #deadlockMs = 0;
  #rejection: ErrorReply | undefined;
  /** The rejected requests that have not got their error yet. */
  #rejectedCount = 0;
  #isMalformed = false;

  /** `proceed` makes the connection read requests again, and decide again whether to pause. */
  constructor(parser: RequestParser, output: ClientOutput, proceed: () => void) {
    this.#parser = parser;
    this.#output = output;
    this.#proceed = proceed;
  }

  get unreadBytes(): number {
    return this.#queue.sizeBytes + this.#parser.unreadBytes;
  }

  /** Whether `next` may find another request. */
  get hasMore(): boolean {
    return this.unreadBytes > 0 || this.#rejectedCount > 0;
  }

  /** Whether the node has stopped reading ahead, so that the client may be unable to finish sending. */
  get isDeadlocked(): boolean {
    return this.#deadlockMs > 0;
  }

  get rejection(): ErrorReply | undefined {
    return this.#rejection;
  }

  get isRejected(): boolean {
    return this.#rejection !== undefined;
  }

  /** Whether rejected input has yet to be counted. */
  get isSkipping(): boolean {
    return this.isRejected && this.#timer !== undefined;
  }

  /** Whether all requests of a rejected pipeline have got their errors, and the client is reading them. */
  get isExhausted(): boolean {
    if (!this.isRejected || this.isSkipping || this.#rejectedCount > 0) return false;
    return !this.#output.isBlocked && (this.#isMalformed || !this.#parser.midRequest);
  }

  /** `isWaiting` says that the parser may still have requests of the last chunk. */
  add(chunk: Buffer, isWaiting: boolean): void {
    this.receivedBytes += chunk.length;
    this.mayContinue = chunk.length >= FULL_CHUNK_BYTES;
    if (!isWaiting && this.#queue.sizeBytes === 0 && !this.isRejected) {
      this.#parser.feed(chunk);
      return;
    }
    this.#queue.push(chunk);
    if (!this.isRejected) MEMORY_GUARD.noteBacklog(chunk.length);
    else if (!this.isSkipping) this.#skip();
  }

  /** Reads the next request into the parser. */
  next(): ParseOutcome {
    if (this.#rejection === undefined) return this.#parse(0);
    if (this.#rejectedCount === 0) return INCOMPLETE;
    this.#rejectedCount--;
    this.#parser.error = this.#rejection;
    return REFUSED;
  }

  /** Returns whether the socket is read although no request can run. If that may change, `proceed` is called later. */
  readsAhead(): boolean {
    if (this.isRejected) return !this.isSkipping;
    const { isBlocked, progress } = this.#output;
    if (!isBlocked || !this.#parser.isTrusted) return false;
    if (progress === this.#stalledProgress && !this.isFull) return true;
    if (this.#timer === undefined) this.#schedule(CHECK_MS, () => this.#check(progress));
    return false;
  }

  /** Rejects all requests that the parser has not returned yet. */
  reject(): void {
    this.#rejection = this.#queue.sizeBytes >= LIMITS.maxReadAheadBytes ? TOO_LONG : NO_MEMORY;
    this.#schedule(0, () => this.#skip());
  }

  clear(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#queue.clear();
  }

  get isFull(): boolean {
    const maxBytes = MEMORY_GUARD.isShort ? LIMITS.minProgressBytes : LIMITS.maxReadAheadBytes;
    return this.#queue.sizeBytes >= maxBytes;
  }

  /** Parses until a request is complete, or the queue is down to `restBytes`. */
  #parse(restBytes: number): ParseOutcome {
    for (;;) {
      const outcome = this.#parser.next();
      if (outcome !== INCOMPLETE || this.#queue.sizeBytes <= restBytes) return outcome;
      this.#parser.feed(this.#queue.shift());
    }
  }

  #check(earlierProgress: number): void {
    const isStalled = this.#output.progress === earlierProgress;
    if (isStalled) this.#stalledProgress = earlierProgress;
    this.#deadlockMs = isStalled && this.isFull ? this.#deadlockMs + CHECK_MS : 0;
    if (this.#deadlockMs >= LIMITS.pipelineDeadlockMs) this.reject();
  }

  #skip(): void {
    const restBytes = Math.max(0, this.#queue.sizeBytes - SKIP_STEP_BYTES);
    while (!this.#isMalformed) {
      const outcome = this.#parse(restBytes);
      if (outcome === INCOMPLETE) break;
      this.#rejectedCount++;
      this.#isMalformed = outcome === MALFORMED;
    }
    if (this.#isMalformed) this.#queue.clear();
    if (this.#queue.sizeBytes > 0) this.#schedule(0, () => this.#skip());
  }

  #schedule(delayMs: number, step: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      step();
      this.#proceed();
    }, delayMs);
  }
}
