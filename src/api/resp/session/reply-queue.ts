/**
 * The pending requests of a connection, in order. Decides whether another request may be read.
 *
 * Three things are bounded: the number of unanswered requests, the bytes of their arguments, and the bytes of unsent replies. The
 * size of a reply is unknown before it arrives, so the size of recent large replies is assumed for requests in flight; otherwise a
 * client could ask for a large value thousands of times. A new connection starts with few requests in flight, as TCP starts with
 * few segments. If a client changes from small values to large ones with many requests in flight, reads whose replies exceed the
 * limit get OVERLOADED. While the node is short of memory, a connection is back at its first window.
 */

import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { ErrorReply, isArrayReply, PushReply, type Reply } from '../../../keyspace/reply.js';
import { estimateReplyBytes } from '../../../keyspace/reply-size.js';
import { mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import { MonitorLine } from '../info/monitors.js';
import type { ServerState } from '../server-state.js';
import { REPLY_STEP_BYTES, type ReplyWriter } from '../wire/writer.js';
import { chooseCertainReplies, chooseLastReplies, type LastReplies } from './last-replies.js';
import { type PendingReply, StoreRequest } from './pending.js';

/** Approximate memory that a line for a monitor takes in the queue, besides its text. */
const LINE_BYTES = 128;
/** Each smaller reply reduces the expected size by this fraction. */
const FADE = 8;
/** Limit of requests in flight before the first reply. Each reply doubles it up to `maxConnectionInflight`. */
const FIRST_WINDOW = 16;
/** The share of a replica's unsynced journal that the requests of one connection may fill. */
const JOURNAL_SHARE = 1 / 8;
/** A queued message takes several objects for each receiver, so this many are written before the loop iteration ends. */
const BURST_MESSAGES = 64;

const BUFFER_FULL = ErrorReply.of(
  'OVERLOADED',
  'too many bytes of replies are buffered for this connection; pipeline fewer requests',
);

/** Approximate size of a reply, for the limits. */
function replyBytes(reply: Reply): number {
  if (Buffer.isBuffer(reply)) return reply.length;
  if (reply instanceof PushReply)
    return reply.messages.reduce((sum, message) => sum + estimateReplyBytes(message), 0);
  return estimateReplyBytes(reply) + (reply instanceof MonitorLine ? LINE_BYTES : 0);
}

/** Adds codes to errors (CLIENT ERRORS CODES), except to redirections, which clients parse to the end. */
function withErrorCodes(reply: Reply): Reply {
  if (isArrayReply(reply)) return reply.map(withErrorCodes);
  if (!(reply instanceof ErrorReply) || reply.text.startsWith('MOVED ')) return reply;
  return new ErrorReply(reply.code, `${reply.text} [${reply.code}]`);
}

export class ReplyQueue {
  #head: PendingReply | undefined;
  #tail: PendingReply | undefined;
  #length = 0;
  #requestBytes = 0;
  /** Number of requests that wait for the store. */
  #waiting = 0;
  /** Bytes of replies that have not been written. */
  #bufferedBytes = 0;
  #expectedReplyBytes = 0;
  #window = FIRST_WINDOW;
  /** The remaining steps of the first reply, if it is long and partly written. */
  #steps: Iterator<void> | undefined;
  /** Set while the connection is abandoned, or may soon be. */
  #last: LastReplies | undefined;

  /** Number of requests whose reply has not been written. */
  get length(): number {
    return this.#length;
  }

  /** Bytes of replies that have not been written. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** Bytes of the arguments of the requests in the queue. */
  get requestBytes(): number {
    return this.#requestBytes;
  }

  /** Whether no request is waiting for the store. */
  get idle(): boolean {
    return this.#waiting === 0;
  }

  /** Whether a write is in flight, or its reply has not been written. */
  get hasWrites(): boolean {
    for (let pending = this.#head; pending !== undefined; pending = pending.next)
      if (pending.isWrite) return true;
    return false;
  }

  /** Whether the oldest request has a reply that may be written. */
  get ready(): boolean {
    return this.#head?.done === true && this.#head !== this.#last?.firstWithheld;
  }

  /** Whether an abandoned connection has written its last reply. */
  get isFinished(): boolean {
    return this.#last?.mayChange === false && this.#head === this.#last.firstWithheld;
  }

  /** Whether any reply may change which ones can be written. */
  get isWithholding(): boolean {
    return this.#last !== undefined;
  }

  /** A reply that is partly written is always completed. */
  get #firstUnwritten(): PendingReply | undefined {
    return this.#steps === undefined ? this.#head : this.#head?.next;
  }

  /** Decides which replies an abandoned connection writes next. */
  chooseLast(isCutOff: boolean): void {
    this.#last = chooseLastReplies(this.#firstUnwritten, isCutOff);
  }

  /** Decides which replies an open connection writes next. */
  chooseNext(mayBeAbandoned: boolean): void {
    this.#last = mayBeAbandoned ? chooseCertainReplies(this.#firstUnwritten) : undefined;
  }

  /** Whether many messages can be written. No request may be among them, since it could be in the middle of its completion. */
  get hasMessageBurst(): boolean {
    return this.#length >= BURST_MESSAGES && this.#requestBytes === 0 && this.#steps === undefined;
  }

  /** Returns whether another request may be read. `unsentBytes` are encoded and wait for the client. */
  hasCapacity(unsentBytes: number): boolean {
    const { isShort } = MEMORY_GUARD;
    const maxOutputBytes = isShort ? REPLY_STEP_BYTES : LIMITS.maxConnectionOutputBytes;
    if (this.#length === 0) return unsentBytes < maxOutputBytes;
    return (
      this.#length < (isShort ? FIRST_WINDOW : this.#window) &&
      this.#requestBytes < LIMITS.maxConnectionInputBytes &&
      unsentBytes + this.#bufferedBytes + this.#length * this.#expectedReplyBytes < maxOutputBytes &&
      this.#mayFollow(this.#tail)
    );
  }

  /** Scripts and eventual buckets have lower limits. */
  #mayFollow(last: PendingReply | undefined): boolean {
    if (!(last instanceof StoreRequest)) return true;
    if (last.bucket.quorum === undefined)
      return this.#waiting < LIMITS.maxConnectionScripts || !mayRunScript(last.definition, last.args);
    return (
      this.#waiting < LIMITS.maxConnectionQuorumRequests &&
      this.#requestBytes < JOURNAL_SHARE * LIMITS.maxUnsyncedJournalBytes
    );
  }

  /** Returns whether the socket takes more replies before it has drained. */
  mayWrite(unsentBytes: number): boolean {
    return unsentBytes < (this.#steps === undefined ? LIMITS.maxConnectionOutputBytes : REPLY_STEP_BYTES);
  }

  append(pending: PendingReply): void {
    if (this.#tail === undefined) this.#head = pending;
    else this.#tail.next = pending;
    this.#tail = pending;
    this.#length++;
    this.#requestBytes += pending.sizeBytes;
    if (pending instanceof StoreRequest) this.#waiting++;
  }

  /** Called when the store has replied. */
  storeReplied(): void {
    this.#waiting--;
  }

  /** Accounts for a completed reply. Returns whether it is first in the queue, and so can be written. */
  hold(pending: PendingReply): boolean {
    let size = replyBytes(pending.reply);
    const isTooMuch = this.#bufferedBytes + size > LIMITS.maxConnectionHeldBytes && this.#bufferedBytes > 0;
    // A write behind the read may already have destroyed what it has read.
    if (
      isTooMuch &&
      !pending.isWrite &&
      pending.owner.pendingWrites === 0 &&
      !(pending.reply instanceof PushReply)
    ) {
      pending.reply = BUFFER_FULL;
      size = 0;
    }
    if (this.#window < LIMITS.maxConnectionInflight)
      this.#window = Math.min(this.#window * 2, LIMITS.maxConnectionInflight);
    pending.replyBytes = size;
    this.#bufferedBytes += size;
    const faded = this.#expectedReplyBytes - Math.ceil(this.#expectedReplyBytes / FADE);
    this.#expectedReplyBytes = size > faded ? size : faded;
    return pending === this.#head;
  }

  /** Writes replies up to the first missing one or the limit on unsent bytes. Returns the last written one. */
  write(writer: ReplyWriter, server: ServerState, nowMs: number): PendingReply | undefined {
    let pending = this.#head;
    let last: PendingReply | undefined;
    const firstWithheld = this.#last?.firstWithheld;
    while (pending?.done === true && pending !== firstWithheld) {
      if (this.#steps === undefined) {
        server.account(pending, nowMs);
        if (!pending.silent) this.#beginReply(writer, pending);
      }
      if (this.#steps?.next().done === false) break;
      this.#steps = undefined;
      this.#bufferedBytes -= pending.replyBytes;
      this.#length--;
      this.#requestBytes -= pending.sizeBytes;
      last = pending;
      pending = pending.next;
      // One dead request in the old generation would keep all later ones alive until a full garbage collection.
      last.next = undefined;
      if (last.closes || writer.pendingBytes > LIMITS.maxConnectionOutputBytes) break;
    }
    this.#head = pending;
    if (pending === undefined) this.#tail = undefined;
    return last;
  }

  #beginReply(writer: ReplyWriter, pending: PendingReply): void {
    const reply = pending.owner.session.showsErrorCodes ? withErrorCodes(pending.reply) : pending.reply;
    if (pending.replyBytes <= REPLY_STEP_BYTES) writer.write(reply, pending.protocol);
    else this.#steps = writer.writeInSteps(reply, pending.protocol)[Symbol.iterator]();
  }

  /** Drops all requests, after the client has disconnected. */
  clear(): void {
    // A request that the store still has would keep all later ones alive.
    while (this.#head !== undefined) {
      const pending = this.#head;
      this.#head = pending.next;
      pending.next = undefined;
    }
    this.#steps = undefined;
    this.#tail = undefined;
    this.#length = 0;
  }
}
