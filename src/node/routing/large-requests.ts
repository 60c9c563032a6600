/**
 * Throttles large requests for linearizable buckets, so that the small requests of other clients never wait behind much data: in
 * the route, on a link or in the log. Clients with large requests are served round-robin, and the longest writes are sent in
 * chunks (`chunked-write.ts`).
 *
 * Invariants:
 * - a large request or a chunk is sent only while less than `LIMITS.maxLargeBytesInFlight` of them are in flight in its group;
 * - the requests of one client are sent in order. Those behind a chunked write wait until it has completed;
 * - for requests without a client identity, the same holds for the writes with the same first key;
 * - a write is cancelled if this node's stalls have outlasted its timeout, unless its client's gate decides that.
 */
import { LIMITS } from '../../base/limits.js';
import { findFirstKey } from '../../commands/command-keys.js';
import type { Clock, Random } from '../../env/env.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { CANCELLED, type Request, sizeOfArguments } from '../../replication/request.js';
import { ChunkedWrite, needsChunking, STOPPING, TOO_SLOW } from './chunked-write.js';

const TOO_MANY = ErrorReply.of('OVERLOADED', 'too many large requests are waiting');

/** Sends requests to their route, bypassing the queues. */
export interface Sender {
  send(request: Request, slot: number): void;
  getGroup(slot: number): number;
}

export interface LargeRequestParts {
  readonly clock: Pick<Clock, 'defer' | 'monotonicMs' | 'running'>;
  readonly env: { readonly random: Pick<Random, 'hex'> };
}

interface HeldRequest {
  readonly request: Request;
  readonly slot: number;
  readonly sizeBytes: number;
  readonly isLarge: boolean;
  readonly sinceMs: number;
  /** The node's total of stalled time when the request arrived. */
  readonly stalledBeforeMs: number;
  write: ChunkedWrite | undefined;
  next: HeldRequest | undefined;
}

/** The queue of one client's held requests. */
interface WaitQueue {
  first: HeldRequest | undefined;
  last: HeldRequest;
}

/** The large requests and chunks that are in flight to one group. */
interface Window {
  sizeBytes: number;
  /** When one of them last timed out. */
  stalledAtMs: number;
}

function getQueueKey({ client, bucket, definition, args }: Request): object | string {
  return client ?? `${bucket.id} ${findFirstKey(definition, args)?.toString('latin1')}`;
}

function isTimeout(reply: Reply): boolean {
  return reply instanceof ErrorReply && ['TIMEOUT', 'NO_LEADER', 'OUTCOME_UNKNOWN'].includes(reply.code);
}

export class LargeRequests {
  readonly #parts: LargeRequestParts;
  readonly #sender: Sender;
  /** The clients' queues, in round-robin order. */
  readonly #queues = new Map<object | string, WaitQueue>();
  readonly #windows = new Map<number, Window>();
  /** Counted separately, so that small requests are not rejected because of large ones. */
  readonly #heldBytes = { large: 0, small: 0 };
  #isScheduled = false;

  constructor(parts: LargeRequestParts, sender: Sender) {
    this.#parts = parts;
    this.#sender = sender;
  }

  /** Returns false when the request need not wait, and the caller sends it. */
  holds(request: Request, slot: number): boolean {
    const sizeBytes = sizeOfArguments(request.args);
    const isLarge = sizeBytes > LIMITS.maxSmallRequestBytes;
    if (!isLarge && this.#queues.size === 0) return false;
    if (!getReplication(request.bucket).linearizable) return false;
    if (!isLarge && request.client === undefined && !request.definition.isWrite) return false;
    const name = getQueueKey(request);
    const queue = this.#queues.get(name);
    if (!isLarge && queue === undefined) return false;
    const kind = isLarge ? 'large' : 'small';
    if (this.#heldBytes[kind] + sizeBytes > LIMITS.maxWaitingRequestBytes) {
      request.completion.complete(TOO_MANY);
      return true;
    }
    this.#heldBytes[kind] += sizeBytes;
    const sinceMs = this.#parts.clock.monotonicMs();
    const held: HeldRequest = {
      request,
      slot,
      sizeBytes,
      isLarge,
      sinceMs,
      stalledBeforeMs: this.#measureStalls(),
      write: undefined,
      next: undefined,
    };
    if (queue === undefined) this.#queues.set(name, { first: held, last: held });
    else {
      if (queue.first === undefined) queue.first = held;
      else queue.last.next = held;
      queue.last = held;
    }
    this.#schedule();
    return true;
  }

  /** Responses arrive in the middle of a route's work, so the next requests are sent later in the loop iteration. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#parts.clock.defer(() => {
      this.#isScheduled = false;
      while (this.#serveQueues());
    });
  }

  /** Serves each queue once. Returns whether any of them made progress. */
  #serveQueues(): boolean {
    let hasMoved = false;
    for (const [name, queue] of [...this.#queues]) {
      if (queue.first === undefined || !this.#advance(queue, queue.first)) continue;
      hasMoved = true;
      while (this.#advanceSmall(queue));
      this.#queues.delete(name);
      if (queue.first as HeldRequest | undefined) this.#queues.set(name, queue);
    }
    return hasMoved;
  }

  #advanceSmall(queue: WaitQueue): boolean {
    return queue.first?.isLarge === false && this.#advance(queue, queue.first);
  }

  /** Sends the first request of a queue, or its next chunk. Returns false when it has to wait. */
  #advance(queue: WaitQueue, held: HeldRequest): boolean {
    const { request, slot, write } = held;
    if (this.#isLate(held)) {
      if (write === undefined) {
        this.#release(queue, held);
        request.completion.complete(CANCELLED);
        return true;
      }
      write.stop(CANCELLED);
    }
    if (!held.isLarge || write?.isOver === true) {
      this.#release(queue, held);
      const next = write === undefined ? request : write.cleanUp();
      if (next !== undefined) this.#sender.send(next, slot);
      return true;
    }
    const window = this.#getWindow(slot);
    // Fail fast: otherwise each waiting request would have to time out on its own to learn that the group is unresponsive.
    if (write === undefined && window.stalledAtMs - held.sinceMs > LIMITS.requestTimeoutMs / 2) {
      this.#release(queue, held);
      request.completion.complete(TOO_SLOW);
      return true;
    }
    if (window.sizeBytes >= LIMITS.maxLargeBytesInFlight) return false;
    if (write === undefined && !needsChunking(request)) {
      this.#release(queue, held);
      this.#sendWithin(window, request, slot);
      return true;
    }
    held.write ??= new ChunkedWrite(request, this.#parts.env.random);
    const next = held.write.next();
    if (next !== undefined) this.#sendWithin(window, next, slot);
    return next !== undefined || held.write.isOver;
  }

  #measureStalls(): number {
    const { clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    return nowMs - clock.running.at(nowMs);
  }

  /** A route's timeout begins only when it gets the request, by when the client may have made newer writes at another node. */
  #isLate({ request: { definition, client, caller }, stalledBeforeMs }: HeldRequest): boolean {
    if (!definition.isWrite || (client ?? caller)?.gate?.stopsLateWrites === true) return false;
    return this.#measureStalls() - stalledBeforeMs >= LIMITS.requestTimeoutMs;
  }

  #release(queue: WaitQueue, held: HeldRequest): void {
    queue.first = held.next;
    this.#heldBytes[held.isLarge ? 'large' : 'small'] -= held.sizeBytes;
  }

  #getWindow(slot: number): Window {
    const group = this.#sender.getGroup(slot);
    const window = this.#windows.get(group) ?? { sizeBytes: 0, stalledAtMs: Number.NEGATIVE_INFINITY };
    this.#windows.set(group, window);
    return window;
  }

  #sendWithin(window: Window, request: Request, slot: number): void {
    const sizeBytes = sizeOfArguments(request.args);
    window.sizeBytes += sizeBytes;
    const complete = (reply: Reply): void => {
      window.sizeBytes -= sizeBytes;
      if (isTimeout(reply)) window.stalledAtMs = this.#parts.clock.monotonicMs();
      if (this.#queues.size > 0) this.#schedule();
      request.completion.complete(reply);
    };
    this.#sender.send({ ...request, completion: { complete } }, slot);
  }

  /** Fails all held requests. No new ones may follow. */
  stop(): void {
    const queues = [...this.#queues.values()];
    this.#queues.clear();
    for (const queue of queues) {
      for (let held = queue.first; held !== undefined; held = held.next) {
        if (held.write === undefined) held.request.completion.complete(STOPPING);
        else held.write.stop(STOPPING);
      }
      queue.first = undefined;
    }
  }
}
