/**
 * Decides when the requests of a route time out, and when they are sent again.
 *
 * Invariants:
 * - the timeout of a request begins again whenever the log answers an earlier one, so a queue that moves fails no request;
 * - a stall of this node counts for no timeout and no resend, because the replies may be waiting in its sockets;
 * - a stall that is also this node's work delays a resend only once, so a node that keeps working still sends a lost request again;
 * - every other extension is bounded, so every request ends.
 */
import { LIMITS } from '../../../base/limits.js';
import { mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import { isSlowRead } from '../../abandoned-requests.js';
import type { LocalGroups } from '../local-groups.js';
import type { RequestWindow } from './request-window.js';
import type { RoutedRequest } from './routed-request.js';

/** A forwarded request without a reply is sent again after this time, if nothing is queued on the link. */
const RESEND_MS = 2000;
/**
 * The maximum number of retries that extend a request's deadline by its transfer time. The limit ensures that the request ends,
 * even if leaders change constantly.
 */
const MAX_RETRIES = 4;
/** The maximum by which a leader's busy notices extend the deadline of one request. The limit ensures that the request ends. */
const MAX_POSTPONED_MS = 2 * LIMITS.maxScriptTimeoutMs;

export class RouteDeadlines {
  tickedAtMs = 0;
  /** How often the transfer of the requests in flight has begun: once for each leader, and again whenever the link to it broke. */
  transfers = 0;
  readonly #logNumber: number;
  readonly #window: RequestWindow;
  readonly #host: LocalGroups['host'];
  /** When a leader was last known. */
  #ledAtMs = Number.NEGATIVE_INFINITY;
  /** For how long the leader has been busy since the window advanced at this time, and for how much of that this node was stalled. */
  #busy = { advancedAtMs: 0, forMs: 0, stalledMs: 0 };
  /** The node's total of stalled time at the last tick, and when the window last advanced. */
  #stalledBeforeTickMs = 0;
  #stalledBeforeAdvanceMs = 0;
  /** The request that a peer last rejected for a retry, and the last tick before that. */
  #rejected = { sequence: 0, atMs: 0 };

  constructor(logNumber: number, window: RequestWindow, host: LocalGroups['host']) {
    this.#logNumber = logNumber;
    this.#window = window;
    this.#host = host;
  }

  tick(nowMs: number, hasLeader: boolean): void {
    if (hasLeader) this.#ledAtMs = nowMs;
    const stalledBeforeMs = this.#stalledBeforeTickMs;
    if (this.#window.advancedAtMs === this.tickedAtMs) this.#stalledBeforeAdvanceMs = stalledBeforeMs;
    this.#stalledBeforeTickMs = this.measureStalls(nowMs);
    if (this.#window.length > 0) {
      const { busy, leaders, self } = this.#host;
      // A route's leader outlasts the contact with it, and no work explains the wait for a log without a leader.
      const leader = leaders.of(this.#logNumber);
      if (leader !== undefined && (busy.delaysRequests(leader, nowMs) || busy.delaysRequests(self, nowMs)))
        this.#postpone(nowMs, stalledBeforeMs);
      this.#reportAbandoned(nowMs);
    }
    this.tickedAtMs = nowMs;
  }

  /** Extends deadlines and resend timers by the time since the last tick. `isResendDue` already subtracts the stalls in that time. */
  #postpone(nowMs: number, stalledBeforeMs: number): void {
    const { advancedAtMs } = this.#window;
    const forMs = this.#waitingSinceMs - advancedAtMs + nowMs - this.tickedAtMs;
    const stalledMs = this.#stalledWhileBusyMs + this.#stalledBeforeTickMs - stalledBeforeMs;
    this.#busy = { advancedAtMs, forMs: Math.min(MAX_POSTPONED_MS, forMs), stalledMs };
    for (const routed of this.#window) {
      const sinceMs = Math.max(this.tickedAtMs, routed.sentAtMs);
      const delayMs = Math.min(nowMs - sinceMs, MAX_POSTPONED_MS - routed.postponedMs);
      routed.postponedMs += delayMs;
      const stallMs = this.#stalledBeforeTickMs - Math.max(stalledBeforeMs, routed.stalledBeforeSendMs);
      if (!this.#mayBeRejected(routed)) routed.sentAtMs += Math.max(0, delayMs - stallMs);
    }
  }

  /** Reports possibly long requests that are past their deadline. For a client that has left, a busy leader does not extend it. */
  #reportAbandoned(nowMs: number): void {
    for (const routed of this.#window) {
      if (routed.deadlineMs > nowMs) return;
      const { request, sentTo, definition, args } = routed;
      // A client with its own session may be retrying the request at another node.
      if (sentTo === undefined || sentTo === routed.abandonedAt || routed.requestId !== routed) continue;
      const hasLeft = (request.client ?? request.caller)?.hasLeft === true;
      if (!hasLeft && !this.hasTimedOut(routed, nowMs)) continue;
      routed.abandonedAt = sentTo;
      if (isSlowRead(definition) || mayRunScript(definition, args))
        this.#host.busy.abandoned.report(sentTo, routed);
    }
  }

  /** Since when the window has stood still without a reason. */
  get #waitingSinceMs(): number {
    const { advancedAtMs } = this.#window;
    return advancedAtMs + (advancedAtMs === this.#busy.advancedAtMs ? this.#busy.forMs : 0);
  }

  get #stalledWhileBusyMs(): number {
    return this.#window.advancedAtMs === this.#busy.advancedAtMs ? this.#busy.stalledMs : 0;
  }

  computeQueueDeadline({ minDeadlineMs }: RoutedRequest): number {
    return Math.max(minDeadlineMs, this.#waitingSinceMs + LIMITS.requestTimeoutMs);
  }

  /** Returns the total time for which this node has been stalled. */
  measureStalls(nowMs: number): number {
    return nowMs - this.#host.env.clock.running.at(nowMs);
  }

  /** A wait begins again when the window advances, so the stalls before that do not extend it. */
  #measureStallsSince(stalledBeforeMs: number, nowMs: number): number {
    return this.measureStalls(nowMs) - Math.max(stalledBeforeMs, this.#stalledBeforeAdvanceMs);
  }

  hasTimedOut(routed: RoutedRequest, nowMs: number): boolean {
    return this.isOverdue(routed, nowMs - this.#measureStallsSince(routed.stalledBeforeMs, nowMs));
  }

  /** Returns whether a request would have timed out if this node's stalls counted, as they do for its client. */
  isOverdue(routed: RoutedRequest, nowMs: number): boolean {
    if (nowMs < routed.deadlineMs) return false;
    const { transferMs, firstTransfer } = routed;
    const deadlineMs = Math.max(routed.deadlineMs + routed.postponedMs, this.computeQueueDeadline(routed));
    // Votes wait for the same disks and links, so a group without a leader gets as much additional time.
    if (nowMs - this.#ledAtMs >= LIMITS.requestTimeoutMs + transferMs) return nowMs >= deadlineMs;
    const repeats = Math.min(Math.max(0, this.transfers - firstTransfer), MAX_RETRIES);
    return nowMs >= deadlineMs + transferMs * (1 + repeats);
  }

  /**
   * Returns whether the write may be a retry whose session the group has forgotten. The timeout does not rule that out, because cluster
   * time can leap, and stalls of this node do not count.
   */
  hasOutlivedSession({ request, mayHaveHappened, beganAtMs }: RoutedRequest, nowMs: number): boolean {
    const mayBeRetry = request.definition.isWrite && (mayHaveHappened || request.session !== undefined);
    return mayBeRetry && this.#host.time.at(nowMs) - beganAtMs >= LIMITS.requestIdLifetimeMs;
  }

  noteRejected({ sequence }: RoutedRequest): void {
    this.#rejected = { sequence, atMs: this.tickedAtMs };
  }

  /**
   * A leader that rejects later requests may be waiting for this one, whose rejection was lost (`forward-gate.ts`). Neither its
   * replies to earlier requests nor its busy notices then show that the request is queued there.
   */
  #mayBeRejected(routed: RoutedRequest): boolean {
    const { sequence, atMs } = this.#rejected;
    return sequence > routed.sequence && atMs >= this.#window.advancedAtMs;
  }

  isResendDue(routed: RoutedRequest, nowMs: number): boolean {
    const stalledMs = this.#measureStallsSince(routed.stalledBeforeSendMs, nowMs);
    // The window stands still while its first write waits for later reads. Copies of those would keep the leader busy again.
    const previousAtMs = this.#window.find(routed.sequence - 1)?.answeredAtMs ?? 0;
    const stillSinceMs = Math.max(this.#window.advancedAtMs, this.#waitingSinceMs - this.#stalledWhileBusyMs);
    const sinceMs = this.#mayBeRejected(routed)
      ? routed.sentAtMs
      : Math.max(routed.sentAtMs, stillSinceMs, previousAtMs);
    const waitedMs = nowMs - stalledMs - sinceMs;
    // A large request gets more time, because a second copy would need as much space again, on the link and in the log.
    return waitedMs >= RESEND_MS + Math.max(this.#window.transferMs, routed.transferMs);
  }
}
