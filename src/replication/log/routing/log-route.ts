/**
 * Sends this node's requests to one log of a group: to its leader, wherever that is, across elections, within a deadline.
 *
 * Invariants:
 * - requests are sent in the order of their sequence numbers, and sent again in that order after a change of leader or a broken
 *   link, so that a client's pipelined writes to one group take effect in order;
 * - every request contains (session, sequence), so that the group's session table makes retries harmless. Sequence numbers
 *   below `acknowledgedBelow` are answered here and will never be sent again;
 * - a request whose slot moves to another group waits for the map that names the new owner, and is sent there with the same
 *   session and sequence number, before all later requests for that slot and without delaying those for other slots;
 * - a script is not sent to a third leader after two have stopped responding while they had it, because it may be the cause.
 */

import { invariant } from '../../../base/errors.js';
import type { ClusterMap } from '../../../cluster/map.js';
import { mayUseReserve } from '../../../commands/internal/scripts/implicit-read.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { admitReply } from '../../../keyspace/reply-admission.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { SLOT_MOVED } from '../../../store/machine/roles.js';
import { mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import type { ReadPosition } from '../../read-position.js';
import { type Completion, type Request, UNANSWERED } from '../../request.js';
import type { LocalGroups } from '../local-groups.js';
import { toGroupId } from '../log-protocol.js';
import type { Rejection } from '../replica/pending.js';
import { Predecessors } from './predecessors.js';
import type { ReplicaReads } from './replica-reads.js';
import { RequestSender } from './request-sender.js';
import { RequestWindow } from './request-window.js';
import { RouteDeadlines } from './route-deadlines.js';
import {
  SILENCED_LEADERS,
  toDroppedBucketError,
  toRejectionError,
  toStoppingError,
  toTimeoutError,
  toUnroutableError,
} from './route-errors.js';
import { routeSession } from './route-session.js';
import { RoutedRequest } from './routed-request.js';

/** Interval at which requests whose slots are moving are tried again. */
const MOVING_RETRY_MS = 200;
/** A leader that had been silent for this long when it was replaced is assumed to have failed, not to have transferred leadership. */
const SILENT_MS = 100;
const MAX_SILENT_LEADERS = 2;

/** The parts of the protocol's logs that a route uses. */
export interface RouteGroups extends LocalGroups {
  /** Returns the route to the group that owns the slot in the current map. */
  routeOfSlot(slot: number): LogRoute | undefined;
  readonly replicaReads: Pick<ReplicaReads, 'trySend'>;
}

export class LogRoute {
  readonly #logNumber: number;
  readonly #group: number;
  readonly #groups: RouteGroups;
  readonly #host: RouteGroups['host'];
  readonly #session: string;
  readonly #window = new RequestWindow();
  readonly #deadlines: RouteDeadlines;
  readonly #sender: RequestSender;
  #leader: NodeId | undefined;
  #term = 0;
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
    this.#deadlines = new RouteDeadlines(logNumber, this.#window, groups.host);
    this.#sender = new RequestSender(logNumber, this.#window, groups);
  }

  get leader(): NodeId | undefined {
    return this.#leader;
  }

  get term(): number {
    return this.#term;
  }

  get tickedAtMs(): number {
    return this.#deadlines.tickedAtMs;
  }

  get inflight(): number {
    return this.#window.length;
  }

  clientBehindMs({ definition, args }: RoutedRequest): number {
    return this.#host.clientClock.behindClusterMs(definition, args);
  }

  submit(request: Request): void {
    if (request.consistency !== 'linearizable' && this.#groups.replicaReads.trySend(this.#group, request))
      return;
    if (this.#window.isFull) {
      request.completion.complete(ErrorReply.of('OVERLOADED', 'too many requests are waiting for one group'));
      return;
    }
    const nowMs = this.#host.env.clock.monotonicMs();
    const routed = this.#createRequest(request, nowMs);
    routed.stalledBeforeMs = this.#deadlines.measureStalls(nowMs);
    routed.beganAtMs = this.#host.time.at(nowMs);
    this.#submit(routed, nowMs);
  }

  #createRequest(request: Request, submittedAtMs: number): RoutedRequest {
    return new RoutedRequest(this, request, this.#window.nextSequence, this.#session, submittedAtMs);
  }

  #submit(routed: RoutedRequest, nowMs: number): void {
    this.#window.add(routed);
    routed.predecessor = this.#findPredecessor(routed);
    routed.transferMs = this.#window.transferMs;
    if (this.#leader !== undefined) routed.waitsBehind(this.#host.peers.queuedBytes(this.#leader));
    routed.firstTransfer = this.#deadlines.transfers + (this.#leader === undefined ? 1 : 0);
    if (this.#movingSlots.size > 0 && this.#movingSlots.has(routed.slot)) {
      routed.isHeld = true;
      return;
    }
    if (this.#waiting && !this.#sender.isServedHere(routed)) return;
    this.#dispatch(routed, nowMs);
  }

  #findPredecessor(routed: RoutedRequest): number {
    const { request, sequence, throughLog, slotsTag } = routed;
    if (request.client === undefined || !throughLog || slotsTag !== undefined) return 0;
    const { slot } = routed;
    if (slot < 0) return 0;
    return this.#predecessors.add(request.client, slot, sequence, this.#window.acknowledgedBelow);
  }

  /** Called when slots have new owners. Requests for slots of other groups are sent there, in their order. */
  followSlots(): void {
    this.#movingSlots.clear();
    for (const routed of this.#window) {
      if (routed.isHandedOver || routed.slotsTag !== undefined) continue;
      const { slot } = routed;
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
    const completion: Completion = { complete: (reply, position) => routed.respond(reply, position) };
    const next = route.#createRequest({ ...routed.request, completion }, routed.submittedAtMs);
    next.continueFrom(routed, this.#window.acknowledgedBelow, this.#deadlines.computeQueueDeadline(routed));
    routed.sentTo = this.#host.self;
    route.#submit(next, this.#host.env.clock.monotonicMs());
  }

  /** Records the group's leader as of a term, or undefined if it has none. */
  noteLeader(leader: NodeId | undefined, term: number): void {
    if (term === this.#term && leader === this.#leader) return;
    if (this.#leader !== undefined && leader !== this.#leader) this.#noteSilence(this.#leader);
    this.#term = term;
    this.#leader = leader;
    if (leader !== undefined) this.#deadlines.transfers++;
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
    for (const routed of this.#window)
      if (routed.lastSentTo === leader && mayRunScript(routed.definition, routed.args))
        routed.silentLeaders++;
  }

  /** Records whether this node's replica proposes requests even while another member leads. */
  noteAcceptance(isAcceptedHere: boolean): void {
    if (isAcceptedHere === this.#sender.isAcceptedHere) return;
    this.#sender.isAcceptedHere = isAcceptedHere;
    this.#sendAgain();
  }

  #sendAgain(): void {
    for (const routed of this.#window) {
      routed.retryAtMs = 0;
      // The new leader has either not seen the request, or will recognize it.
      if (routed.sentTo !== undefined && routed.sentTo !== this.#host.self) this.#unsend(routed);
    }
    this.#redispatch();
  }

  /** Called when messages to this peer may be lost, because its link broke or is new. */
  peerReset(node: NodeId): void {
    let isLost = false;
    for (const routed of this.#window) {
      if (routed.sentTo !== node) continue;
      this.#unsend(routed);
      isLost = true;
    }
    if (isLost) this.#deadlines.transfers++;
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
    const routed = this.#window.find(sequence);
    if (routed === undefined || routed.done) return;
    if (rejection === undefined)
      routed.respond(
        admitReply(reply, routed.definition.isWrite, mayUseReserve(routed.definition, routed.args)),
        position,
      );
    // A former leader rejects requests that may already be on their way to the next one.
    else if (routed.sentTo === from || !routed.isLarge) routed.refuse(rejection);
  }

  /** Called when the leader has the request, but the reply waits for this number of bytes to be written or sent. */
  waits(sequence: number, backlogBytes: number): void {
    this.#window.find(sequence)?.waitsBehind(backlogBytes);
  }

  tick(nowMs: number): void {
    const { blocked } = this.#host.known;
    if (blocked !== undefined) this.#rejectUnroutable(blocked);
    if (this.#movingSlots.size > 0 && nowMs >= this.#nextTryMs) this.followSlots();
    this.#deadlines.tick(nowMs, this.#leader !== undefined);
    this.#window.release();
    if (this.inflight > 0) this.#checkDeadlines(nowMs);
    this.#redispatch();
  }

  /** Fails the requests that wait for this map: it gives their slot to another group, or their group to members that are not heard here. */
  #rejectUnroutable({ slotOwners, groups }: ClusterMap): void {
    const { peers, known, leaders, self } = this.#host;
    const [before, after] = [known.current?.groups, groups].map((all) =>
      all?.find(({ id }) => id === this.#group)?.members.join(),
    );
    const leader = leaders.of(this.#logNumber);
    const isLost = before !== after && leader !== self && (leader === undefined || !peers.connected(leader));
    for (const routed of this.#window) {
      if (routed.sentTo !== undefined) continue;
      const { slot } = routed;
      if (isLost || (slot >= 0 && slotOwners[slot] !== this.#group))
        routed.respond(toUnroutableError(routed));
    }
  }

  #checkDeadlines(nowMs: number): void {
    for (const routed of this.#window) {
      if (!this.#deadlines.hasTimedOut(routed, nowMs)) break;
      routed.respond(toTimeoutError(routed, this.#leader !== undefined));
    }
    for (const routed of this.#window) {
      if (!this.#deadlines.isOverdue(routed, nowMs)) break;
      routed.noteOverdue();
    }
    for (const routed of this.#window) {
      if (routed.sentTo === undefined || routed.sentTo === this.#host.self) continue;
      if (!this.#deadlines.isResendDue(routed, nowMs)) break;
      if (this.#host.peers.queuedBytes(routed.sentTo) === 0) this.#unsend(routed);
    }
  }

  /** Whether no request is waiting. */
  get isIdle(): boolean {
    return this.inflight === 0 && this.#movingSlots.size === 0;
  }

  /**
   * Called when the group has been removed. Requests for its slots move to other groups, and commands on all groups are repeated
   * for the remaining ones.
   */
  dissolve(): void {
    for (const routed of this.#window)
      if (!routed.isHandedOver)
        routed.respond(
          routed.slotsTag === undefined ? toTimeoutError(routed, this.#leader !== undefined) : SLOT_MOVED,
        );
  }

  /** Fails the requests that their clients' gates no longer admit, including those that wait for a reply. */
  recheck(nowMs: number): void {
    for (const routed of this.#window) if (!routed.isHandedOver) this.#passesGate(routed, nowMs);
  }

  /** Returns whether a request may be sent now. One that must never be sent is completed. */
  #passesGate(routed: RoutedRequest, nowMs: number): boolean {
    const { request, submittedAtMs } = routed;
    const gate = (request.client ?? request.caller)?.gate;
    const verdict = gate?.check(request, this.#logNumber, submittedAtMs, nowMs) ?? 'send';
    if (verdict === 'send') {
      if (this.#deadlines.isOverdue(routed, nowMs)) routed.noteOverdue();
      return !routed.isLate || routed.cancel();
    }
    if (verdict === 'cancel') return routed.cancel();
    if (verdict === 'hold') this.#waiting = true;
    else routed.respond(routed.outcomeUnknown ? UNANSWERED : verdict);
    return false;
  }

  /** Fails all requests in flight. No new ones may follow. */
  stop(): void {
    for (const routed of this.#window) routed.respond(toStoppingError(routed));
  }

  completed(): void {
    this.#window.advance();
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
    this.#movingSlots.add(routed.slot);
    // The leader may have waited only for a predecessor that has failed since. Then the slot's other clients must not wait either.
    if (routed.predecessor !== 0 && this.#window.skipFinishedPredecessors(routed) === undefined)
      this.#nextTryMs = 0;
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
    // The leader had no capacity for a retry. The previous attempt may be what occupies it, and may still be answered.
    const isForwarded = routed.sentTo !== undefined && routed.sentTo !== this.#host.self;
    if (rejection === 'overloaded' && isForwarded && (routed.isRepeat || routed.mayHaveHappened)) return;
    if (rejection === 'not-leader' && isForwarded) this.#deadlines.noteRejected(routed);
    const error = toRejectionError(routed, rejection);
    if (error !== undefined) {
      routed.respond(error);
      return;
    }
    routed.sentTo = undefined;
    this.#waiting = true;
    if (!routed.isLarge) return;
    // A leader that is transferring leadership accepts no requests for a while, and resending a large one at once would fill the
    // link.
    const nowMs = this.#host.env.clock.monotonicMs();
    const stalledMs = this.#deadlines.measureStalls(nowMs) - routed.stalledBeforeSendMs;
    routed.retryAtMs = nowMs + Math.max(0, nowMs - stalledMs - routed.sentAtMs);
  }

  #unsend(routed: RoutedRequest): void {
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
    for (const routed of this.#window) {
      if (this.#waiting as boolean) break;
      if (routed.sentTo !== undefined || routed.isHeld) continue;
      // The request must not overtake an earlier one that waits for the same slot.
      if (this.#movingSlots.size > 0 && this.#movingSlots.has(routed.slot)) routed.isHeld = true;
      else if (routed.silentLeaders >= MAX_SILENT_LEADERS) routed.respond(SILENCED_LEADERS);
      else if (this.#host.known.bucketsById.has(routed.bucketId)) this.#dispatch(routed, nowMs);
      else routed.respond(toDroppedBucketError(routed));
    }
    this.#redispatching = false;
  }

  #dispatch(routed: RoutedRequest, nowMs: number): void {
    invariant(
      !routed.done && !routed.isHeld && routed.sentTo === undefined,
      'only a waiting request is sent',
    );
    invariant(routed.silentLeaders < MAX_SILENT_LEADERS, 'a script does not reach a third leader');
    if (this.#deadlines.hasOutlivedSession(routed, nowMs)) {
      routed.respond(UNANSWERED);
      return;
    }
    if (!this.#passesGate(routed, nowMs)) return;
    routed.sentAtMs = nowMs;
    routed.stalledBeforeSendMs = this.#deadlines.measureStalls(nowMs);
    routed.acknowledgedBelow = this.#window.acknowledgedBelow;
    invariant(routed.acknowledgedBelow <= routed.sequence, 'an acknowledged request is never sent again');
    // Later requests must not overtake this one.
    if (!this.#sender.send(routed, this.#leader, nowMs)) this.#waiting = true;
  }
}
