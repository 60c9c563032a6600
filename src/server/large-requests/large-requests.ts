/**
 * Throttles large requests for linearizable buckets, so that the small requests of other clients never wait behind much data: in
 * the route, on a link or in the log. Clients with large requests are served round-robin, and the longest writes are sent in
 * chunks (`pieced-write.ts`).
 *
 * Invariants:
 * - a large request or a chunk is sent only while less than `LIMITS.maxLargeBytesInFlight` of them are in flight in its group;
 * - the requests of one client are sent in order. Those behind a chunked write wait until it has completed;
 * - for requests without a client identity, the same holds for the writes with the same first key.
 */
import { LIMITS } from '../../base/limits.js';
import type { Clock, Random } from '../../env/env.js';
import { type Request, sizeOfArguments } from '../../replication/request.js';
import { firstKeyIn } from '../../store/command-keys.js';
import { replicationOf } from '../../store/replication/index.js';
import { ErrorReply, type Reply } from '../../store/reply.js';
import { goesInPieces, PiecedWrite, STOPPING, TOO_SLOW } from './pieced-write.js';

const TOO_MANY = ErrorReply.of('OVERLOADED', 'too many large requests are waiting');

/** Sends requests to their route, bypassing the queues. */
export interface Sender {
  send(request: Request, slot: number): void;
  groupOf(slot: number): number;
}

export interface LargeRequestParts {
  readonly clock: Pick<Clock, 'defer' | 'monotonicMs'>;
  readonly env: { readonly random: Pick<Random, 'hex'> };
}

interface HeldRequest {
  readonly request: Request;
  readonly slot: number;
  readonly sizeBytes: number;
  readonly isLarge: boolean;
  readonly sinceMs: number;
  write: PiecedWrite | undefined;
  next: HeldRequest | undefined;
}

/** The queue of one client's held requests. */
interface Line {
  first: HeldRequest | undefined;
  last: HeldRequest;
}

/** The large requests and chunks that are in flight to one group. */
interface Window {
  sizeBytes: number;
  /** When one of them last timed out. */
  stalledAtMs: number;
}

function lineNameOf({ client, bucket, definition, args }: Request): object | string {
  return client ?? `${bucket.id} ${firstKeyIn(definition, args)?.toString('latin1')}`;
}

function isUnanswered(reply: Reply): boolean {
  return reply instanceof ErrorReply && ['TIMEOUT', 'NO_LEADER', 'OUTCOME_UNKNOWN'].includes(reply.code);
}

export class LargeRequests {
  readonly #parts: LargeRequestParts;
  readonly #sender: Sender;
  /** The clients' queues, in round-robin order. */
  readonly #lines = new Map<object | string, Line>();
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
    if (!isLarge && this.#lines.size === 0) return false;
    if (!replicationOf(request.bucket).linearizable) return false;
    if (!isLarge && request.client === undefined && !request.definition.isWrite) return false;
    const name = lineNameOf(request);
    const line = this.#lines.get(name);
    if (!isLarge && line === undefined) return false;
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
      write: undefined,
      next: undefined,
    };
    if (line === undefined) this.#lines.set(name, { first: held, last: held });
    else {
      if (line.first === undefined) line.first = held;
      else line.last.next = held;
      line.last = held;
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
      while (this.#takeTurns());
    });
  }

  /** Serves each queue once. Returns whether any of them made progress. */
  #takeTurns(): boolean {
    let hasMoved = false;
    for (const [name, line] of [...this.#lines]) {
      if (line.first === undefined || !this.#advance(line, line.first)) continue;
      hasMoved = true;
      while (this.#advanceSmall(line));
      this.#lines.delete(name);
      if (line.first as HeldRequest | undefined) this.#lines.set(name, line);
    }
    return hasMoved;
  }

  #advanceSmall(line: Line): boolean {
    return line.first?.isLarge === false && this.#advance(line, line.first);
  }

  /** Sends the first request of a queue, or its next chunk. Returns false when it has to wait. */
  #advance(line: Line, held: HeldRequest): boolean {
    const { request, slot, write } = held;
    if (!held.isLarge || write?.isOver === true) {
      this.#release(line, held);
      const next = write === undefined ? request : write.cleanUp();
      if (next !== undefined) this.#sender.send(next, slot);
      return true;
    }
    const window = this.#windowOf(slot);
    // Fail fast: otherwise each waiting request would have to time out on its own to learn that the group is unresponsive.
    if (write === undefined && window.stalledAtMs - held.sinceMs > LIMITS.requestTimeoutMs / 2) {
      this.#release(line, held);
      request.completion.complete(TOO_SLOW);
      return true;
    }
    if (window.sizeBytes >= LIMITS.maxLargeBytesInFlight) return false;
    if (write === undefined && !goesInPieces(request)) {
      this.#release(line, held);
      this.#sendWithin(window, request, slot);
      return true;
    }
    held.write ??= new PiecedWrite(request, this.#parts.env.random);
    const next = held.write.next();
    if (next !== undefined) this.#sendWithin(window, next, slot);
    return next !== undefined;
  }

  #release(line: Line, held: HeldRequest): void {
    line.first = held.next;
    this.#heldBytes[held.isLarge ? 'large' : 'small'] -= held.sizeBytes;
  }

  #windowOf(slot: number): Window {
    const group = this.#sender.groupOf(slot);
    const window = this.#windows.get(group) ?? { sizeBytes: 0, stalledAtMs: Number.NEGATIVE_INFINITY };
    this.#windows.set(group, window);
    return window;
  }

  #sendWithin(window: Window, request: Request, slot: number): void {
    const sizeBytes = sizeOfArguments(request.args);
    window.sizeBytes += sizeBytes;
    const complete = (reply: Reply): void => {
      window.sizeBytes -= sizeBytes;
      if (isUnanswered(reply)) window.stalledAtMs = this.#parts.clock.monotonicMs();
      if (this.#lines.size > 0) this.#schedule();
      request.completion.complete(reply);
    };
    this.#sender.send({ ...request, completion: { complete } }, slot);
  }

  /** Fails all held requests. No new ones may follow. */
  stop(): void {
    const lines = [...this.#lines.values()];
    this.#lines.clear();
    for (const line of lines) {
      for (let held = line.first; held !== undefined; held = held.next) {
        if (held.write === undefined) held.request.completion.complete(STOPPING);
        else held.write.stop();
      }
      line.first = undefined;
    }
  }
}
