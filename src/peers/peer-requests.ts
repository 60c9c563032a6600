/**
 * The requests of one kind that this node has sent to other nodes: their ids, deadlines and resends, and their end when a link
 * breaks or the node stops. The owner encodes the messages, and looks up the request of each response here.
 *
 * Invariants:
 * - a request ends once: its owner takes it, or it fails. Responses that arrive later find nothing;
 * - a request is removed before its failure is reported, so the callback may start or end other requests.
 */
import { invariant } from '../base/errors.js';
import { deriveRequestIdBase } from '../base/request-ids.js';
import type { Clock, Timer } from '../env/env.js';
import type { NodeId } from '../protocol/log-core.js';

/** Deadlines that are closer together than this share one pass over the requests. */
const MIN_TIMER_MS = 20;

/** `unsent`: the peer has certainly not seen the request. After the other failures it may have. */
export type PeerRequestFailure = 'unsent' | 'timeout' | 'reset' | 'stopped';

export interface PeerRequestsOptions<Request, Id> {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** The source of a timer for deadlines and resends. Without it the owner calls `tick`. */
  readonly timers?: Pick<Clock, 'setTimer'>;
  /** The interval at which a request is sent again, with the same id. By default it is sent once. */
  readonly resendMs?: number;
  /** Messages without an id are keyed by what they do name, such as their log or their first entry. */
  nextId(request: Request): Id;
  /** Returns false if nothing was sent, which fails a request that is not sent again. */
  send(id: Id, request: Request): boolean;
  onFailure?(request: Request, failure: PeerRequestFailure): void;
}

interface OpenRequest<Request> {
  readonly request: Request;
  readonly to: NodeId | undefined;
  deadlineMs: number;
  resendAtMs: number;
}

/** Returns a source of consecutive ids. `first` must be random, unless responses name the process that they are meant for. */
export function countIdsFrom(first: number): () => number {
  let next = first;
  return () => next++;
}

/** Returns a source of ids that differ from those of this node's earlier processes. */
export function createProcessIds(boot: string): () => number {
  return countIdsFrom(deriveRequestIdBase(boot) + 1);
}

export class PeerRequests<Request, Id = number> {
  readonly #options: PeerRequestsOptions<Request, Id>;
  readonly #resendMs: number;
  readonly #open = new Map<Id, OpenRequest<Request>>();
  /** No deadline and no resend is due before this time. */
  #dueMs = Number.POSITIVE_INFINITY;
  #timer: Timer | undefined;

  constructor(options: PeerRequestsOptions<Request, Id>) {
    this.#options = options;
    this.#resendMs = options.resendMs ?? Number.POSITIVE_INFINITY;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Sends a request and returns its id. `to` is the only node that may respond; without it any node may. */
  start(request: Request, timeoutMs: number, to?: NodeId): Id {
    const options = this.#options;
    const id = options.nextId(request);
    invariant(!this.#open.has(id), 'no two open requests have the same id');
    const nowMs = options.clock.monotonicMs();
    // The request is recorded first, because this node itself may respond at once.
    this.#open.set(id, { request, to, deadlineMs: nowMs + timeoutMs, resendAtMs: nowMs + this.#resendMs });
    if (options.send(id, request) || options.resendMs !== undefined)
      this.#wakeAt(nowMs + Math.min(timeoutMs, this.#resendMs));
    else if (this.#open.delete(id)) options.onFailure?.(request, 'unsent');
    return id;
  }

  /** Returns an open request, unless it was sent to another node than `from`. It stays open for further responses. */
  find(id: Id, from?: NodeId): Request | undefined {
    const open = this.#open.get(id);
    return from === undefined || open?.to === undefined || open.to === from ? open?.request : undefined;
  }

  /** Ends the request that `find` returns. */
  take(id: Id, from?: NodeId): Request | undefined {
    const request = this.find(id, from);
    if (request !== undefined) this.#open.delete(id);
    return request;
  }

  extendDeadline(id: Id, byMs: number): void {
    const open = this.#open.get(id);
    if (open !== undefined) open.deadlineMs += byMs;
  }

  /** Makes an open request time out within this time, unless its deadline is earlier. */
  shortenDeadline(id: Id, withinMs: number): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    open.deadlineMs = Math.min(open.deadlineMs, this.#options.clock.monotonicMs() + withinMs);
    this.#wakeAt(open.deadlineMs);
  }

  /** Fails the chosen requests, the oldest first. */
  fail(failure: PeerRequestFailure, isChosen: (request: Request) => boolean): void {
    this.#fail(failure, ({ request }) => isChosen(request));
  }

  /** Fails the requests to this peer, because they or their responses may be lost. */
  peerReset(peer: NodeId): void {
    this.#fail('reset', ({ to }) => to === peer);
  }

  stop(): void {
    this.#cancelWake();
    this.#fail('stopped', () => true);
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#dueMs) this.#runDue(nowMs);
  }

  #runDue(nowMs: number): void {
    this.#cancelWake();
    this.#fail('timeout', ({ deadlineMs }) => deadlineMs <= nowMs);
    let dueMs = Number.POSITIVE_INFINITY;
    for (const [id, open] of this.#open) {
      if (open.resendAtMs <= nowMs) {
        open.resendAtMs = nowMs + this.#resendMs;
        this.#options.send(id, open.request);
      }
      dueMs = Math.min(dueMs, open.deadlineMs, open.resendAtMs);
    }
    this.#wakeAt(dueMs);
  }

  #fail(failure: PeerRequestFailure, isChosen: (open: OpenRequest<Request>) => boolean): void {
    const failed: Request[] = [];
    for (const [id, open] of this.#open) {
      if (!isChosen(open)) continue;
      this.#open.delete(id);
      failed.push(open.request);
    }
    for (const request of failed) this.#options.onFailure?.(request, failure);
  }

  #wakeAt(dueMs: number): void {
    if (dueMs >= this.#dueMs) return;
    this.#dueMs = dueMs;
    const { clock, timers } = this.#options;
    this.#timer?.cancel();
    this.#timer = timers?.setTimer(Math.max(MIN_TIMER_MS, dueMs - clock.monotonicMs()), () =>
      this.#runDue(clock.monotonicMs()),
    );
  }

  #cancelWake(): void {
    this.#timer?.cancel();
    this.#dueMs = Number.POSITIVE_INFINITY;
  }
}
