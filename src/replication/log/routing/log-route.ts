/**
 * Sends this node's requests to one log of a group: to its leader, wherever that is, across elections, within a deadline.
 *
 * Invariants:
 * - requests are sent in the order of their sequence numbers, and sent again in that order after a change of leader or a broken
 *   link, so that a client's pipelined writes to one group take effect in order;
 * - every request contains (session, sequence), so that the group's session table makes retries harmless. Sequence numbers
 *   below `acknowledgedBelow` are answered here and will never be sent again;
 * - a request is completed exactly once: with its reply, or after the deadline with an error that says whether it may have
 *   happened;
 * - the timeout of a request begins again whenever the log answers an earlier one, so a queue that moves fails no request;
 * - a request whose slot moves to another group waits for the map that names the new owner, and is sent there with the same
 *   session and sequence number, before all later requests for that slot and without delaying those for other slots;
 * - a cancelled write is not sent again. If it may have run, a denial with its session and sequence number takes its place, which
 *   either gets the write's reply or keeps every copy of it from running;
 * - a script is not sent to a third leader after two have stopped responding while they had it, because it may be the cause.
 */

import { PartsWriter } from '../../../base/encoding/parts-writer.js';
import { invariant } from '../../../base/errors.js';
import { getKeyMapping } from '../../../base/key-mapping.js';
import { LIMITS } from '../../../base/limits.js';
import { keyHashToSlot, SLOT_COUNT } from '../../../base/slots.js';
import { computeCommandSlot, findFirstKey } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { isDenialReply, quoinDeny } from '../../../commands/internal/buckets/quoin-deny.js';
import { mayUseReserve } from '../../../commands/internal/scripts/implicit-read.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { admitReply } from '../../../keyspace/reply-admission.js';
import { isLongerThan } from '../../../keyspace/reply-parts.js';
import type { RequestId } from '../../../keyspace/types.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { isBounded } from '../../../store/expiry/retention.js';
import { SLOT_MOVED } from '../../../store/machine/roles.js';
import { needsEstimate } from '../../../store/machine/work-estimate.js';
import { EFFECTS_LEVEL, mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import type { ReadPosition } from '../../read-position.js';
import { CANCELLED, completeRequest, type Request, UNANSWERED } from '../../request.js';
import type { LocalGroups } from '../local-groups.js';
import { toGroupId } from '../log-protocol.js';
import type { PendingRequest, Rejection } from '../replica/pending.js';
import { encodeForwardedRequest, type ForwardedRequest, READ_POSITION_LEVEL } from './forwarding.js';
import { Predecessors } from './predecessors.js';
import type { ReplicaReads } from './replica-reads.js';
import { routeSession } from './route-session.js';

/** From this level on, a forwarded request names its predecessor. */
const PREDECESSOR_LEVEL = 3;
/** From this level on, a forwarded read has the term of this node's replica. */
const FOLLOWED_TERM_LEVEL = 3;
/** A forwarded request without a reply is sent again after this time, if nothing is queued on the link. */
const RESEND_MS = 2000;
/**
 * The maximum number of retries that extend a request's deadline by its transfer time. The limit ensures that the request ends,
 * even if leaders change constantly.
 */
const MAX_RETRIES = 4;
/** Interval at which requests whose slots are moving are tried again. */
const MOVING_RETRY_MS = 200;
/** The maximum by which a leader's busy notices extend the deadline of one request. The limit ensures that the request ends. */
const MAX_POSTPONED_MS = 2 * LIMITS.maxScriptTimeoutMs;
/** A leader that had been silent for this long when it was replaced is assumed to have failed, not to have transferred leadership. */
const SILENT_MS = 100;
const MAX_SILENT_LEADERS = 2;
const SILENCED_LEADERS = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'two leaders fell silent while they had this script; it may have run',
);

function isUnanswered(reply: Reply): boolean {
  return reply instanceof ErrorReply && ['TIMEOUT', 'NO_LEADER', 'OUTCOME_UNKNOWN'].includes(reply.code);
}

function sumArgumentBytes(args: readonly Buffer[]): number {
  let sizeBytes = 0;
  for (const argument of args) sizeBytes += argument.length;
  return sizeBytes;
}

/** The parts of the protocol's logs that a route uses. */
export interface RouteGroups extends LocalGroups {
  /** Returns the route to the group that owns the slot in the current map. */
  routeOfSlot(slot: number): LogRoute | undefined;
  readonly replicaReads: Pick<ReplicaReads, 'trySend'>;
}

/** Returns the slot that a request concerns. */
function getRequestSlot({ bucket, definition, args }: Request): number {
  if (definition.cursorKeyHash !== undefined)
    return Math.min(SLOT_COUNT - 1, keyHashToSlot(definition.cursorKeyHash(args)));
  return computeCommandSlot(getKeyMapping(bucket), definition, args);
}

class RoutedRequest implements PendingRequest, RequestId {
  readonly request: Request;
  /** The command that is sent, which is a denial once the write is cancelled. */
  definition: CommandDefinition;
  args: readonly Buffer[];
  /** The request's id in the session of the first route that had it, unless the client has its own. */
  requestId: RequestId;
  readonly sequence: number;
  readonly deadlineMs: number;
  readonly session: string;
  /** Size of the request's arguments. */
  readonly sizeBytes: number;
  /**
   * Extra time on top of the deadline, while the group has a leader, for transferring the data queued ahead of this request. Each
   * retransmission adds this time again.
   */
  transferMs = 0;
  /** The time for which the leader was busy with announced work while the request waited. */
  postponedMs = 0;
  /** The deadline that the request had in the queue of the group from which its slot has moved, or 0. */
  minDeadlineMs = 0;
  /** The number of leaders that were replaced because they stopped responding while they had the request. */
  silentLeaders = 0;
  /** The value of the route's `#transfers` counter when the request was first sent. */
  firstTransfer = 0;
  acknowledgedBelow = 0;
  /** The sequence number of the request that the leader must take first, or 0. */
  predecessor = 0;
  readonly #route: LogRoute;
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
  /**
   * The request's slot is moving to another group, or is missing at the leader. The request waits until the map shows that the
   * slot has arrived, or for a limited time.
   */
  isHeld = false;
  /** The route of another group is responsible for the request now. */
  isHandedOver = false;
  done = false;

  constructor(route: LogRoute, request: Request, sequence: number, session: string, deadlineMs: number) {
    this.#route = route;
    this.request = request;
    this.definition = request.definition;
    this.args = request.args;
    this.requestId = request.session ?? this;
    this.sequence = sequence;
    this.session = session;
    this.deadlineMs = deadlineMs;
    this.sizeBytes = sumArgumentBytes(request.args);
  }

  get isDenied(): boolean {
    return this.definition !== this.request.definition;
  }

  deny(): void {
    const { definition, args, session } = this.request;
    invariant(session === undefined, 'a denial would also answer the retry of a client with its own session');
    const key = findFirstKey(definition, args);
    this.definition = quoinDeny;
    this.args = key === undefined ? [] : [key];
  }

  get submittedAtMs(): number {
    return this.deadlineMs - LIMITS.requestTimeoutMs;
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
    completeRequest(this.request, this.isDenied && isDenialReply(reply) ? CANCELLED : reply, position);
  }

  refuse(rejection: Rejection): void {
    if (!this.done) this.#route.refused(this, rejection);
  }
}

export class LogRoute {
  readonly #logNumber: number;
  readonly #group: number;
  readonly #groups: RouteGroups;
  readonly #host: RouteGroups['host'];
  readonly #session: string;
  #leader: NodeId | undefined;
  /** When a leader was last known. */
  #ledAtMs = Number.NEGATIVE_INFINITY;
  #term = 0;
  /** How often the transfer of the requests in flight has begun: once for each leader, and again whenever the link to it broke. */
  #transfers = 0;
  /** Whether this node's replica proposes requests even while another member leads. */
  #isAcceptedHere = false;
  /** Whether requests go to the leader even though this replica could propose them, because scripts were used recently. */
  #isViaLeader = false;
  #tickedAtMs = 0;
  /** When the log last answered a request that has left the window, and for how long its leader has been busy since. */
  #advancedAtMs = 0;
  #busySinceAdvanceMs = 0;
  /** Requests in sequence order, starting at index `#head`. Finished ones stay until all earlier ones are finished. */
  #window: RoutedRequest[] = [];
  #head = 0;
  /** Size of the arguments of the requests in the window. */
  #windowBytes = 0;
  #nextSequence = 1;
  #inferredIndex = 0;
  readonly #predecessors = new Predecessors();
  /** Whether some request in the window is not sent. All later ones wait behind it. */
  #waiting = false;
  #redispatching = false;
  /** Slots whose requests wait until another group has them. */
  readonly #movingSlots = new Set<number>();
  /** When the requests for `#movingSlots` are retried on this group, unless the map changes first. */
  #nextTryMs = 0;

  constructor(logNumber: number, groups: RouteGroups) {
    this.#logNumber = logNumber;
    this.#group = toGroupId(logNumber);
    this.#groups = groups;
    this.#host = groups.host;
    this.#session = routeSession(groups.host.peers.boot, logNumber);
  }

  get leader(): NodeId | undefined {
    return this.#leader;
  }

  get tickedAtMs(): number {
    return this.#tickedAtMs;
  }

  /** Additional time for the requests in flight because of their size. */
  get #transferMs(): number {
    return Math.floor(this.#windowBytes / LIMITS.slowestBytesPerMs);
  }

  get inflight(): number {
    return this.#window.length - this.#head;
  }

  clientBehindMs({ definition, args }: RoutedRequest): number {
    return this.#host.clientClock.behindClusterMs(definition, args);
  }

  submit(request: Request): void {
    if (request.consistency !== 'linearizable' && this.#groups.replicaReads.trySend(this.#group, request))
      return;
    if (
      this.inflight >= LIMITS.maxInflightRequestsPerGroup ||
      this.#windowBytes >= LIMITS.maxInflightRequestBytesPerGroup
    ) {
      request.completion.complete(ErrorReply.of('OVERLOADED', 'too many requests are waiting for one group'));
      return;
    }
    const nowMs = this.#host.env.clock.monotonicMs();
    this.#submit(request, nowMs, nowMs + LIMITS.requestTimeoutMs, false);
  }

  #submit(
    request: Request,
    nowMs: number,
    deadlineMs: number,
    mayHaveHappened: boolean,
    minDeadlineMs = 0,
    requestId?: RequestId,
  ): void {
    const routed = new RoutedRequest(this, request, this.#nextSequence++, this.#session, deadlineMs);
    routed.mayHaveHappened = mayHaveHappened;
    routed.minDeadlineMs = minDeadlineMs;
    if (requestId !== undefined) routed.requestId = requestId;
    invariant(
      this.inflight === 0 || this.#window[this.#head]!.sequence + this.inflight === routed.sequence,
      'the window has consecutive sequence numbers',
    );
    this.#window.push(routed);
    this.#windowBytes += routed.sizeBytes;
    routed.predecessor = this.#findPredecessor(routed);
    routed.transferMs = this.#transferMs;
    if (this.#leader !== undefined) routed.waitsBehind(this.#host.peers.queuedBytes(this.#leader));
    routed.firstTransfer = this.#leader === undefined ? this.#transfers + 1 : this.#transfers;
    if (this.#movingSlots.size > 0 && this.#movingSlots.has(getRequestSlot(request))) {
      routed.isHeld = true;
      return;
    }
    if (this.#waiting && !this.#isServedHere(routed)) return;
    this.#dispatch(routed, nowMs);
  }

  #findPredecessor({ request, sequence, throughLog, slotsTag }: RoutedRequest): number {
    if (request.client === undefined || !throughLog || slotsTag !== undefined) return 0;
    const slot = getRequestSlot(request);
    if (slot < 0) return 0;
    return this.#predecessors.add(request.client, slot, sequence, this.#window[this.#head]!.sequence);
  }

  /** Called when slots have new owners. Requests for slots of other groups are sent there, in their order. */
  followSlots(): void {
    this.#movingSlots.clear();
    for (let i = this.#head; i < this.#window.length; i++) {
      const routed = this.#window[i]!;
      if (routed.done || routed.isHandedOver || routed.slotsTag !== undefined) continue;
      const slot = getRequestSlot(routed.request);
      const route = slot < 0 ? undefined : this.#groups.routeOfSlot(slot);
      if (route !== undefined && route !== this) this.#handOver(routed, route);
      else if (routed.isHeld) {
        // The group may have received the slot again, or its rejection was wrong.
        routed.isHeld = false;
        this.#waiting = true;
      }
    }
    this.#redispatch();
  }

  #handOver(routed: RoutedRequest, route: LogRoute): void {
    const { session, sequence, requestId, outcomeUnknown, deadlineMs, postponedMs } = routed;
    // The target group takes over the source group's session table, so the same `acknowledgedBelow` applies to it.
    const acknowledgedBelow = this.#window[this.#head]!.sequence;
    invariant(
      !routed.isHandedOver && acknowledgedBelow <= sequence,
      'an open request changes its route once',
    );
    routed.isHandedOver = true;
    routed.sentTo = this.#host.self;
    route.#submit(
      {
        ...routed.request,
        completion: { complete: (reply, position) => routed.respond(reply, position) },
      },
      this.#host.env.clock.monotonicMs(),
      deadlineMs + postponedMs,
      outcomeUnknown,
      this.#computeQueueDeadline(routed),
      requestId === routed ? { session, sequence, acknowledgedBelow } : requestId,
    );
  }

  /** Records the group's leader as of a term, or undefined if it has none. */
  noteLeader(leader: NodeId | undefined, term: number): void {
    if (term === this.#term && leader === this.#leader) return;
    if (this.#leader !== undefined && leader !== this.#leader) this.#noteSilence(this.#leader);
    this.#term = term;
    this.#leader = leader;
    if (leader !== undefined) this.#transfers++;
    this.#sendAgain();
  }

  #noteSilence(leader: NodeId): void {
    const { self, peers } = this.#host;
    if (
      leader === self ||
      this.inflight === 0 ||
      (peers.connected(leader) && peers.silentMs(leader) < SILENT_MS)
    )
      return;
    for (const routed of this.#window.slice(this.#head))
      if (routed.lastSentTo === leader && mayRunScript(routed.definition, routed.args))
        routed.silentLeaders++;
  }

  /** Records whether this node's replica proposes requests even while another member leads. */
  noteAcceptance(isAcceptedHere: boolean): void {
    if (isAcceptedHere === this.#isAcceptedHere) return;
    this.#isAcceptedHere = isAcceptedHere;
    this.#sendAgain();
  }

  #sendAgain(): void {
    for (let i = this.#head; i < this.#window.length; i++) {
      const routed = this.#window[i]!;
      routed.retryAtMs = 0;
      // The new leader has either not seen the request, or will recognize it.
      if (routed.sentTo !== undefined && routed.sentTo !== this.#host.self) this.#unsend(routed);
    }
    this.#redispatch();
  }

  /** Called when messages to this peer may be lost, because its link broke or is new. */
  peerReset(node: NodeId): void {
    let isLost = false;
    for (let i = this.#head; i < this.#window.length; i++) {
      const routed = this.#window[i]!;
      if (routed.sentTo !== node || routed.done) continue;
      this.#unsend(routed);
      isLost = true;
    }
    if (isLost) this.#transfers++;
    this.#redispatch();
  }

  /** Handles a peer's reply to, or rejection of, a request that was sent to it. */
  replied(
    from: NodeId,
    sequence: number,
    rejection: Rejection | undefined,
    reply: Reply,
    position?: ReadPosition,
  ): void {
    const routed = this.#find(sequence);
    if (routed === undefined || routed.done) return;
    if (rejection === undefined)
      routed.respond(
        admitReply(reply, routed.definition.isWrite, mayUseReserve(routed.definition, routed.args)),
        position ?? this.#inferPosition(from, routed, reply),
      );
    // A former leader rejects requests that may already be on their way to the next one.
    else if (routed.sentTo === from || !routed.isLarge) routed.refuse(rejection);
  }

  /**
   * Below level 4 a reply has no position. One link delivers short replies in the order in which the leader has read, so their
   * arrival stands in for it. The negative term keeps such positions apart from real ones.
   */
  #inferPosition(from: NodeId, routed: RoutedRequest, reply: Reply): ReadPosition | undefined {
    if (routed.definition.isWrite || this.#host.level.inUse >= READ_POSITION_LEVEL) return undefined;
    if (from !== this.#leader || routed.isRepeat || isLongerThan(reply, LIMITS.maxFrameBytes / 2))
      return undefined;
    return { logNumber: this.#logNumber, term: -this.#transfers, index: ++this.#inferredIndex, offset: 0 };
  }

  /** Called when the leader has the request, but the reply waits for this number of bytes to be written or sent. */
  waits(sequence: number, backlogBytes: number): void {
    this.#find(sequence)?.waitsBehind(backlogBytes);
  }

  tick(nowMs: number): void {
    if (this.#movingSlots.size > 0 && nowMs >= this.#nextTryMs) this.followSlots();
    if (this.#leader !== undefined) this.#ledAtMs = nowMs;
    const { busy, leaders, self } = this.#host;
    // `#leader` outlasts the contact with it, and no work explains the wait for a log without a leader.
    const leader = leaders.of(this.#logNumber);
    if (leader !== undefined && (busy.delaysRequests(leader, nowMs) || busy.delaysRequests(self, nowMs)))
      this.#postpone(nowMs);
    this.#tickedAtMs = nowMs;
    // Under a steady load the window is never empty, and would keep finished requests with their values.
    this.#window.splice(0, this.#head);
    this.#head = 0;
    this.#reportAbandoned(nowMs);
    while (this.#head < this.#window.length) {
      const routed = this.#window[this.#head]!;
      if (!routed.done && this.#computeDeadline(routed, nowMs) > nowMs) break;
      if (!routed.done) routed.respond(this.#expired(routed));
      else this.completed();
    }
    for (let i = this.#head; i < this.#window.length; i++) {
      const routed = this.#window[i]!;
      if (routed.done || routed.sentTo === undefined || routed.sentTo === this.#host.self) continue;
      const waitedMs = nowMs - Math.max(routed.sentAtMs, this.#waitingSinceMs);
      // A large request gets more time, because a second copy would need as much space again, on the link and in the log.
      if (waitedMs < RESEND_MS + Math.max(this.#transferMs, routed.transferMs)) break;
      if (this.#host.peers.queuedBytes(routed.sentTo) === 0) this.#unsend(routed);
    }
    this.#redispatch();
  }

  /** Reports possibly long requests that are past their deadline. For a client that has left, a busy leader does not extend it. */
  #reportAbandoned(nowMs: number): void {
    for (let i = this.#head; i < this.#window.length && this.#window[i]!.deadlineMs <= nowMs; i++) {
      const routed = this.#window[i]!;
      const { request, sentTo, definition, args } = routed;
      // A client with its own session may be retrying the request at another node.
      if (routed.done || sentTo === undefined || sentTo === routed.abandonedAt || routed.requestId !== routed)
        continue;
      const hasLeft = (request.client ?? request.caller)?.hasLeft === true;
      if (!hasLeft && this.#computeDeadline(routed, nowMs) > nowMs) continue;
      routed.abandonedAt = sentTo;
      if (needsEstimate(definition) || mayRunScript(definition, args))
        this.#host.busy.abandoned.report(sentTo, routed);
    }
  }

  /** Extends deadlines and resend timers by the time since the last tick. */
  #postpone(nowMs: number): void {
    this.#busySinceAdvanceMs = Math.min(
      MAX_POSTPONED_MS,
      this.#busySinceAdvanceMs + nowMs - this.#tickedAtMs,
    );
    for (let i = this.#head; i < this.#window.length; i++) {
      const routed = this.#window[i]!;
      const sinceMs = Math.max(this.#tickedAtMs, routed.sentAtMs);
      const delayMs = Math.min(nowMs - sinceMs, MAX_POSTPONED_MS - routed.postponedMs);
      routed.postponedMs += delayMs;
      routed.sentAtMs += delayMs;
    }
  }

  /** Since when the window has stood still without a reason. */
  get #waitingSinceMs(): number {
    return this.#advancedAtMs + this.#busySinceAdvanceMs;
  }

  #computeQueueDeadline({ minDeadlineMs }: RoutedRequest): number {
    return Math.max(minDeadlineMs, this.#waitingSinceMs + LIMITS.requestTimeoutMs);
  }

  /** Returns when an unanswered request fails. */
  #computeDeadline(routed: RoutedRequest, nowMs: number): number {
    const { transferMs, firstTransfer } = routed;
    const deadlineMs = Math.max(routed.deadlineMs + routed.postponedMs, this.#computeQueueDeadline(routed));
    // Votes wait for the same disks and links, so a group without a leader gets as much additional time.
    if (nowMs - this.#ledAtMs >= LIMITS.requestTimeoutMs + transferMs) return deadlineMs;
    const repeats = Math.min(Math.max(0, this.#transfers - firstTransfer), MAX_RETRIES);
    return deadlineMs + transferMs * (1 + repeats);
  }

  /** Whether no request is waiting. */
  get isIdle(): boolean {
    return this.#head >= this.#window.length && this.#movingSlots.size === 0;
  }

  /**
   * Called when the group has been removed. Requests for its slots move to other groups, and commands on all groups are repeated
   * for the remaining ones.
   */
  dissolve(): void {
    for (const routed of this.#window.slice(this.#head))
      if (!routed.isHandedOver)
        routed.respond(routed.slotsTag === undefined ? this.#expired(routed) : SLOT_MOVED);
  }

  /** Fails the requests that their clients' gates no longer admit, including those that wait for a reply. */
  recheck(nowMs: number): void {
    for (const routed of this.#window.slice(this.#head))
      if (!routed.done && !routed.isHandedOver) this.#passesGate(routed, nowMs);
  }

  /** Returns whether a request may be sent now. One that must never be sent is completed. */
  #passesGate(routed: RoutedRequest, nowMs: number): boolean {
    const { request, submittedAtMs } = routed;
    const gate = (request.client ?? request.caller)?.gate;
    const verdict = gate?.check(request, this.#logNumber, submittedAtMs, nowMs) ?? 'send';
    if (verdict === 'send') return true;
    if (verdict === 'cancel') return this.#cancel(routed);
    if (verdict === 'hold') this.#waiting = true;
    else routed.respond(routed.outcomeUnknown ? UNANSWERED : verdict);
    return false;
  }

  /** Returns whether a denial has to be sent. It could not overtake an attempt in flight, so that is awaited first. */
  #cancel(routed: RoutedRequest): boolean {
    if (routed.sentTo !== undefined) return false;
    if (!routed.mayHaveHappened) routed.respond(CANCELLED);
    else if (routed.request.session !== undefined) routed.respond(UNANSWERED);
    else routed.deny();
    return !routed.done;
  }

  /** Fails all requests in flight. No new ones may follow. */
  stop(): void {
    for (let i = this.#head; i < this.#window.length; i++) {
      const routed = this.#window[i]!;
      if (routed.done) continue;
      const error = routed.outcomeUnknown
        ? ErrorReply.of('OUTCOME_UNKNOWN', 'the node is stopping; the write may have happened')
        : ErrorReply.of('SHUTTING_DOWN', 'the node is stopping');
      routed.done = true;
      routed.request.completion.complete(error);
    }
    this.#window = [];
    this.#head = 0;
    this.#windowBytes = 0;
  }

  completed(): void {
    // The window must not change during the loop that sends its requests.
    if (this.#redispatching) return;
    const window = this.#window;
    let head = this.#head;
    while (head < window.length && window[head]!.done) {
      const { sizeBytes, answeredAtMs } = window[head++]!;
      this.#windowBytes -= sizeBytes;
      if (answeredAtMs <= this.#advancedAtMs) continue;
      this.#advancedAtMs = answeredAtMs;
      this.#busySinceAdvanceMs = 0;
    }
    if (head === window.length) {
      invariant(this.#windowBytes === 0, 'an empty window has no bytes');
      window.length = 0;
      head = 0;
    }
    this.#head = head;
  }

  #hold(routed: RoutedRequest): void {
    if (routed.slotsTag !== undefined) {
      // The router repeats a command on all groups.
      routed.respond(SLOT_MOVED);
      return;
    }
    routed.sentTo = undefined;
    routed.isHeld = true;
    if (this.#movingSlots.size === 0) this.#nextTryMs = this.#host.env.clock.monotonicMs() + MOVING_RETRY_MS;
    this.#movingSlots.add(getRequestSlot(routed.request));
  }

  refused(routed: RoutedRequest, rejection: Rejection): void {
    // The rejection belongs to an old attempt, before the slot moved.
    if (routed.isHandedOver) return;
    if (rejection === 'missing') routed.mayHaveHappened = true;
    if (rejection === 'moved' || rejection === 'missing') {
      this.#hold(routed);
      return;
    }
    if (rejection === 'leadership-lost' && routed.definition.isWrite) routed.mayHaveHappened = true;
    if (rejection === 'overloaded') {
      // The leader had no capacity for the retry. The previous attempt may be what occupies it, and may still be answered.
      const isRepeat = routed.isRepeat || routed.mayHaveHappened;
      if (isRepeat && routed.sentTo !== undefined && routed.sentTo !== this.#host.self) return;
      routed.respond(
        routed.mayHaveHappened
          ? ErrorReply.of('OUTCOME_UNKNOWN', 'the group is overloaded; an earlier attempt may have happened')
          : ErrorReply.of('OVERLOADED', 'the group has too many requests in progress'),
      );
      return;
    }
    if (rejection === 'no-room') {
      routed.respond(
        routed.mayHaveHappened
          ? ErrorReply.of('OUTCOME_UNKNOWN', 'the disks are full; an earlier attempt may have happened')
          : ErrorReply.of('NO_DISK_SPACE', 'the disks of too many nodes are full'),
      );
      return;
    }
    if (rejection === 'no-replicas') {
      routed.respond(
        routed.mayHaveHappened
          ? ErrorReply.of(
              'OUTCOME_UNKNOWN',
              'too few replicas can be reached; an earlier attempt may have happened',
            )
          : ErrorReply.of('TOO_FEW_REPLICAS', 'Not enough good replicas to write.'),
      );
      return;
    }
    routed.sentTo = undefined;
    this.#waiting = true;
    if (!routed.isLarge) return;
    // A leader that is transferring leadership accepts no requests for a while, and resending a large one at once would fill the
    // link.
    const nowMs = this.#host.env.clock.monotonicMs();
    routed.retryAtMs = nowMs + (nowMs - routed.sentAtMs);
  }

  #expired(routed: RoutedRequest): ErrorReply {
    if (routed.outcomeUnknown) return UNANSWERED;
    if (this.#leader === undefined)
      return ErrorReply.of('NO_LEADER', 'no leader for the slot within the time-out');
    return ErrorReply.of('TIMEOUT', 'no answer in time');
  }

  #dropped(routed: RoutedRequest): ErrorReply {
    const { name } = routed.request.bucket;
    return routed.mayHaveHappened
      ? ErrorReply.of('OUTCOME_UNKNOWN', `bucket '${name}' was dropped; the write may have happened before`)
      : ErrorReply.of('UNKNOWN_BUCKET', `bucket '${name}' was dropped`);
  }

  /** A read that may be older than the leader's state needs no leader, and need not wait for earlier requests that do. */
  #isServedHere(routed: RoutedRequest): boolean {
    return (
      routed.request.consistency !== 'linearizable' &&
      !routed.throughLog &&
      this.#groups.member(this.#group) !== undefined
    );
  }

  #find(sequence: number): RoutedRequest | undefined {
    const first = this.#window[this.#head];
    if (first === undefined) return undefined;
    return this.#window[this.#head + sequence - first.sequence];
  }

  #unsend(routed: RoutedRequest): void {
    if (routed.done) return;
    if (routed.definition.isWrite) routed.mayHaveHappened = true;
    routed.isRepeat = true;
    routed.sentTo = undefined;
    this.#waiting = true;
  }

  /** Sends all waiting requests in order, until one is rejected at once. */
  #redispatch(): void {
    if (!this.#waiting || this.#redispatching) return;
    this.#redispatching = true;
    this.#waiting = false;
    const nowMs = this.#host.env.clock.monotonicMs();
    // A rejected request sets `#waiting` again, and the remaining ones stay behind it.
    for (let i = this.#head; i < this.#window.length && !this.#waiting; i++) {
      const routed = this.#window[i]!;
      if (routed.done || routed.sentTo !== undefined || routed.isHeld) continue;
      // The request must not overtake an earlier one that waits for the same slot.
      if (this.#movingSlots.size > 0 && this.#movingSlots.has(getRequestSlot(routed.request)))
        routed.isHeld = true;
      else if (routed.silentLeaders >= MAX_SILENT_LEADERS) routed.respond(SILENCED_LEADERS);
      else if (this.#host.known.bucketsById.has(routed.bucketId)) this.#dispatch(routed, nowMs);
      else routed.respond(this.#dropped(routed));
    }
    this.#redispatching = false;
    this.completed();
  }

  #dispatch(routed: RoutedRequest, nowMs: number): void {
    const { self } = this.#host;
    const { request } = routed;
    invariant(
      !routed.done && !routed.isHeld && routed.sentTo === undefined,
      'only a waiting request is sent',
    );
    invariant(routed.silentLeaders < MAX_SILENT_LEADERS, 'a script does not reach a third leader');
    if (!this.#passesGate(routed, nowMs)) return;
    routed.sentAtMs = nowMs;
    routed.acknowledgedBelow = this.#window[this.#head]!.sequence;
    invariant(routed.acknowledgedBelow <= routed.sequence, 'an acknowledged request is never sent again');
    if (request.consistency !== 'linearizable' && !routed.triedLocally && !routed.throughLog) {
      const replica = this.#groups.member(this.#group);
      routed.triedLocally = true;
      if (replica !== undefined) {
        routed.sentTo = self;
        if (request.consistency === 'stale') replica.reads.readStale(routed);
        else if (request.consistency === 'follower') replica.reads.enqueueFollowerRead(routed);
        else replica.reads.readRecent(routed, request.consistency.maxStalenessMs);
        return;
      }
    }
    if (this.#isAcceptedHere && !this.#chooseProposer(routed, nowMs)) {
      this.#waiting = true;
      return;
    }
    // Only the leader sees every use of a bucket with limits, and can decide which keys to remove.
    const isProposedHere = this.#isAcceptedHere && !this.#isViaLeader && !isBounded(request.bucket.retention);
    const leader = isProposedHere ? self : this.#leader;
    if (leader === self) {
      const replica = this.#groups.member(this.#group);
      if (replica !== undefined) {
        routed.sentTo = self;
        routed.waitsBehind(replica.backlogBytes);
        replica.enqueue(routed);
        return;
      }
    } else if (leader !== undefined && nowMs >= routed.retryAtMs && this.#forward(routed, leader)) {
      routed.sentTo = leader;
      routed.lastSentTo = leader;
      this.#groups.requestsForwarded++;
      this.#host.driver.schedule();
      return;
    }
    // Later requests must not overtake this one.
    this.#waiting = true;
  }

  /**
   * Where all members propose, the leader takes all requests while scripts are in use, because the entries of others would
   * invalidate its trials. Returns false when the request must wait, because it could overtake an earlier one that went to the
   * other proposer.
   */
  #chooseProposer(routed: RoutedRequest, nowMs: number): boolean {
    const replica = this.#groups.member(this.#group);
    if (this.#host.level.inUse >= EFFECTS_LEVEL && mayRunScript(routed.definition, routed.args))
      replica?.noteScript(nowMs);
    const isViaLeader = replica?.hasRecentScripts(nowMs) === true;
    if (isViaLeader === this.#isViaLeader) return true;
    for (let i = this.#head; this.#window[i] !== routed; i++) {
      const { done, sentTo, isHandedOver } = this.#window[i]!;
      if (!done && sentTo !== undefined && !isHandedOver) return false;
    }
    this.#isViaLeader = isViaLeader;
    return true;
  }

  /** Returns false if there is no link to the leader right now, or if the link's queue is full. */
  #forward(routed: RoutedRequest, leader: NodeId): boolean {
    const { peers, level } = this.#host;
    const { request } = routed;
    const predecessor =
      routed.predecessor === 0 || level.inUse < PREDECESSOR_LEVEL
        ? undefined
        : this.#find(routed.predecessor);
    const forwarded: ForwardedRequest = {
      sequence: routed.sequence,
      acknowledgedBelow: routed.acknowledgedBelow,
      clientBehindMs: routed.clientBehindMs,
      throughLog: routed.throughLog,
      session: routed.requestId === routed ? undefined : routed.requestId,
      slotsTag: request.slotsTag,
      predecessor: predecessor?.sentTo === leader && !predecessor.done ? predecessor.sequence : 0,
      followedTerm:
        routed.throughLog || level.inUse < FOLLOWED_TERM_LEVEL
          ? undefined
          : this.#groups.member(this.#group)?.reads.getFollowedTerm(leader),
      bucketId: routed.bucketId,
      definition: routed.definition,
      args: routed.args,
    };
    if (routed.isLarge) {
      const parts = new PartsWriter();
      encodeForwardedRequest(parts, forwarded);
      return peers.sendLarge(leader, MESSAGE.forwardRequests, this.#logNumber, parts.takeParts());
    }
    const writer = peers.beginMessage(leader, MESSAGE.forwardRequests, this.#logNumber);
    if (writer === undefined) return false;
    encodeForwardedRequest(writer, forwarded);
    return peers.endMessage(leader);
  }
}
