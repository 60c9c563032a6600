/**
 * A request on its way to a log (`log-route.ts`).
 *
 * Invariants:
 * - it is completed exactly once: with its reply, or with an error that says whether it may have happened;
 * - a cancelled write is not sent again. If it may have run, a denial with its session and sequence number takes its place, which
 *   either gets the write's reply or keeps every copy of it from running.
 */
import { invariant } from '../../../base/errors.js';
import { getKeyMapping } from '../../../base/key-mapping.js';
import { LIMITS } from '../../../base/limits.js';
import { keyHashToSlot, SLOT_COUNT } from '../../../base/slots.js';
import { computeCommandSlot, findFirstKey } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { isDenialReply, quoinDeny } from '../../../commands/internal/buckets/quoin-deny.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import type { RequestId } from '../../../keyspace/types.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { ReadPosition } from '../../read-position.js';
import { CANCELLED, completeRequest, type Request, UNANSWERED } from '../../request.js';
import type { PendingRequest, Rejection } from '../replica/pending.js';

/** What a request needs of its route. */
interface RequestOwner {
  readonly tickedAtMs: number;
  clientBehindMs(request: RoutedRequest): number;
  completed(): void;
  refused(request: RoutedRequest, rejection: Rejection): void;
}

function isUnanswered(reply: Reply): boolean {
  return reply instanceof ErrorReply && ['TIMEOUT', 'NO_LEADER', 'OUTCOME_UNKNOWN'].includes(reply.code);
}

function sumArgumentBytes(args: readonly Buffer[]): number {
  let sizeBytes = 0;
  for (const argument of args) sizeBytes += argument.length;
  return sizeBytes;
}

export class RoutedRequest implements PendingRequest, RequestId {
  readonly request: Request;
  /** The command that is sent, which is a denial once the write is cancelled. */
  definition: CommandDefinition;
  args: readonly Buffer[];
  /** The request's id in the session of the first route that had it, unless the client has its own. */
  requestId: RequestId;
  readonly sequence: number;
  readonly submittedAtMs: number;
  readonly session: string;
  /** Size of the request's arguments. */
  readonly sizeBytes: number;
  /**
   * Extra time on top of the deadline, while the group has a leader, for transferring the data queued ahead of this request. Each
   * retransmission adds this time again.
   */
  transferMs = 0;
  /** The time for which the leader was busy while the request waited. */
  postponedMs = 0;
  /** The node's total of stalled time when the request was submitted, and when it was last sent. */
  stalledBeforeMs = 0;
  stalledBeforeSendMs = 0;
  /** The cluster time at which the request was submitted. */
  beganAtMs = 0;
  /** The deadline that the request had in the queue of the group from which its slot has moved, or 0. */
  minDeadlineMs = 0;
  /** The number of leaders that were replaced because they stopped responding while they had the request. */
  silentLeaders = 0;
  /** The value of the route's count of transfers when the request was first sent. */
  firstTransfer = 0;
  acknowledgedBelow = 0;
  /** The sequence number of the request that the leader must take first, or 0. */
  predecessor = 0;
  readonly #route: RequestOwner;
  /** The node that has the request; undefined if it still has to be sent. */
  sentTo: NodeId | undefined;
  /** The peer that got the latest attempt, also after its link has broken. */
  lastSentTo: NodeId | undefined;
  sentAtMs = 0;
  /** The last tick before the log answered the request, or 0. */
  answeredAtMs = 0;
  /** The node that was told that no client waits for the request. */
  abandonedAt: NodeId | undefined;
  /** For a large request that the leader rejected: it is not sent to the same leader again before this time. */
  retryAtMs = 0;
  /** An earlier attempt may have taken effect, although no reply arrived. */
  mayHaveHappened = false;
  /** The request was sent before, and the reply to that attempt may still arrive. */
  isRepeat = false;
  triedLocally = false;
  /** The write's client may have given up during a stall of this node. Replies to earlier requests do not change that. */
  isLate = false;
  /**
   * The request's slot is moving to another group, or is missing at the leader. The request waits until the map shows that the
   * slot has arrived, or for a limited time.
   */
  isHeld = false;
  /** The route of another group is responsible for the request now. */
  isHandedOver = false;
  done = false;

  constructor(
    route: RequestOwner,
    request: Request,
    sequence: number,
    session: string,
    submittedAtMs: number,
  ) {
    this.#route = route;
    this.request = request;
    this.definition = request.definition;
    this.args = request.args;
    this.requestId = request.session ?? this;
    this.sequence = sequence;
    this.session = session;
    this.submittedAtMs = submittedAtMs;
    this.sizeBytes = sumArgumentBytes(request.args);
  }

  get isDenied(): boolean {
    return this.definition !== this.request.definition;
  }

  /** Cancels a write, and returns whether a denial has to be sent. That could not overtake an attempt in flight, which is awaited first. */
  cancel(): boolean {
    if (this.sentTo !== undefined) return false;
    const { definition, args, session } = this.request;
    // Under a client's own session, a denial would also answer the client's retry.
    if (!this.mayHaveHappened || session !== undefined) {
      this.respond(this.mayHaveHappened ? UNANSWERED : CANCELLED);
      return false;
    }
    const key = findFirstKey(definition, args);
    this.definition = quoinDeny;
    this.args = key === undefined ? [] : [key];
    return true;
  }

  /** Records that the timeout has passed in real time. Without a gate, nothing else tells this node that the client has given up. */
  noteOverdue(): void {
    const { definition, client, caller } = this.request;
    this.isLate ||= definition.isWrite && (client ?? caller)?.gate?.stopsLateWrites !== true;
  }

  get deadlineMs(): number {
    return this.submittedAtMs + LIMITS.requestTimeoutMs;
  }

  /** The slot that the request concerns. It is negative for a command without a key. */
  get slot(): number {
    const { bucket, definition, args } = this.request;
    if (definition.cursorKeyHash !== undefined)
      return Math.min(SLOT_COUNT - 1, keyHashToSlot(definition.cursorKeyHash(args)));
    return computeCommandSlot(getKeyMapping(bucket), definition, args);
  }

  get bucketId(): number {
    return this.request.bucket.id;
  }

  get clientBehindMs(): number {
    return this.#route.clientBehindMs(this);
  }

  get slotsTag(): number | undefined {
    return this.request.slotsTag;
  }

  get throughLog(): boolean {
    return this.request.definition.isWrite || this.request.ordered;
  }

  /** Whether the request needs several frames. Sending it to a leader that rejects it takes long, and delays others. */
  get isLarge(): boolean {
    return this.sizeBytes > LIMITS.maxFrameBytes;
  }

  get outcomeUnknown(): boolean {
    return this.mayHaveHappened || (this.sentTo !== undefined && this.request.definition.isWrite);
  }

  /** Takes over from the same request in the group from which its slot has moved. */
  continueFrom(former: RoutedRequest, acknowledgedBelow: number, minDeadlineMs: number): void {
    const { session, sequence, requestId } = former;
    invariant(
      !former.isHandedOver && acknowledgedBelow <= sequence,
      'an open request changes its route once',
    );
    // The target group takes over the source group's session table, so the same `acknowledgedBelow` applies to it.
    this.requestId = requestId === former ? { session, sequence, acknowledgedBelow } : requestId;
    this.mayHaveHappened = former.outcomeUnknown;
    this.postponedMs = former.postponedMs;
    this.stalledBeforeMs = former.stalledBeforeMs;
    this.beganAtMs = former.beganAtMs;
    this.isLate = former.isLate;
    this.minDeadlineMs = minDeadlineMs;
    former.isHandedOver = true;
  }

  /** Extends the deadline, because this number of bytes has to be sent, written or applied first. */
  waitsBehind(backlogBytes: number): void {
    const transferMs = Math.floor((backlogBytes + this.sizeBytes) / LIMITS.slowestBytesPerMs);
    if (transferMs > this.transferMs) this.transferMs = transferMs;
  }

  respond(reply: Reply, position?: ReadPosition): void {
    if (this.done) return;
    if (this.sentTo !== undefined && !isUnanswered(reply)) this.answeredAtMs = this.#route.tickedAtMs;
    this.done = true;
    this.#route.completed();
    const isCancelled =
      (this.isDenied && isDenialReply(reply)) || (this.isLate && this.request.isPreparation === true);
    completeRequest(this.request, isCancelled ? CANCELLED : reply, position);
  }

  refuse(rejection: Rejection): void {
    if (!this.done) this.#route.refused(this, rejection);
  }
}
