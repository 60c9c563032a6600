/** Chooses the replica that gets an attempt of a request, on this node or the leader's, and sends it there. */
import { PartsWriter } from '../../../base/encoding/parts-writer.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { isBounded } from '../../../store/expiry/retention.js';
import { mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import type { LocalGroups } from '../local-groups.js';
import { toGroupId } from '../log-protocol.js';
import { encodeForwardedRequest, type ForwardedRequest } from './forwarding.js';
import type { RequestWindow } from './request-window.js';
import type { RoutedRequest } from './routed-request.js';

export class RequestSender {
  /** Whether this node's replica proposes requests even while another member leads. */
  isAcceptedHere = false;
  /** Whether requests go to the leader even though this replica could propose them, because scripts were used recently. */
  #isViaLeader = false;
  readonly #logNumber: number;
  readonly #group: number;
  readonly #window: RequestWindow;
  readonly #groups: LocalGroups;
  readonly #host: LocalGroups['host'];

  constructor(logNumber: number, window: RequestWindow, groups: LocalGroups) {
    this.#logNumber = logNumber;
    this.#group = toGroupId(logNumber);
    this.#window = window;
    this.#groups = groups;
    this.#host = groups.host;
  }

  /** A read that may be older than the leader's state needs no leader, and need not wait for earlier requests that do. */
  isServedHere(routed: RoutedRequest): boolean {
    return (
      routed.request.consistency !== 'linearizable' &&
      !routed.throughLog &&
      this.#groups.member(this.#group) !== undefined
    );
  }

  /** Returns false if the request has to wait. */
  send(routed: RoutedRequest, knownLeader: NodeId | undefined, nowMs: number): boolean {
    const { self } = this.#host;
    const { request } = routed;
    if (request.consistency !== 'linearizable' && !routed.triedLocally && !routed.throughLog) {
      const replica = this.#groups.member(this.#group);
      routed.triedLocally = true;
      if (replica !== undefined) {
        routed.sentTo = self;
        if (request.consistency === 'stale') replica.reads.readStale(routed);
        else if (request.consistency === 'follower') replica.reads.enqueueFollowerRead(routed);
        else replica.reads.readRecent(routed, request.consistency.maxStalenessMs);
        return true;
      }
    }
    if (this.isAcceptedHere && !this.#chooseProposer(routed, nowMs)) return false;
    // Only the leader sees every use of a bucket with limits, and can decide which keys to remove.
    const isProposedHere = this.isAcceptedHere && !this.#isViaLeader && !isBounded(request.bucket.retention);
    const leader = isProposedHere ? self : knownLeader;
    if (leader === self) {
      const replica = this.#groups.member(this.#group);
      if (replica !== undefined) {
        routed.sentTo = self;
        routed.waitsBehind(replica.backlogBytes);
        replica.enqueue(routed);
        return true;
      }
    } else if (leader !== undefined && nowMs >= routed.retryAtMs && this.#forward(routed, leader)) {
      routed.sentTo = leader;
      routed.lastSentTo = leader;
      this.#groups.requestsForwarded++;
      this.#host.driver.schedule();
      return true;
    }
    return false;
  }

  /**
   * Where all members propose, the leader takes all requests while scripts are in use, because the entries of others would
   * invalidate its trials. Returns false when the request must wait, because it could overtake an earlier one that went to the
   * other proposer.
   */
  #chooseProposer(routed: RoutedRequest, nowMs: number): boolean {
    const replica = this.#groups.member(this.#group);
    if (mayRunScript(routed.definition, routed.args)) replica?.noteScript(nowMs);
    const isViaLeader = replica?.hasRecentScripts(nowMs) === true;
    if (isViaLeader === this.#isViaLeader) return true;
    for (const earlier of this.#window) {
      if (earlier === routed) break;
      if (earlier.sentTo !== undefined && !earlier.isHandedOver) return false;
    }
    this.#isViaLeader = isViaLeader;
    return true;
  }

  /** Returns false if there is no link to the leader right now, or if the link's queue is full. */
  #forward(routed: RoutedRequest, leader: NodeId): boolean {
    const { peers } = this.#host;
    const { request } = routed;
    const predecessor = routed.predecessor === 0 ? undefined : this.#window.skipFinishedPredecessors(routed);
    // The leader must not wait for the retry of a request that has followed its slot, but its group must remember the outcome.
    const { retiredBelow } = this.#window;
    const isSessionImplied = routed.requestId === routed && retiredBelow === routed.acknowledgedBelow;
    const forwarded: ForwardedRequest = {
      sequence: routed.sequence,
      acknowledgedBelow: retiredBelow,
      clientBehindMs: routed.clientBehindMs,
      throughLog: routed.throughLog,
      session: isSessionImplied ? undefined : routed.requestId,
      slotsTag: request.slotsTag,
      predecessor: predecessor?.sentTo === leader ? predecessor.sequence : 0,
      followedTerm: routed.throughLog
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
