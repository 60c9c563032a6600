/**
 * The reads that a replica answers from its own state, without an entry: linearizable ones after a barrier (Raft thesis 6.4),
 * recent ones and stale ones. A read from a follower needs no barrier if the two confirm it (`protocol/raft/pair-reads.ts`).
 *
 * Invariants:
 * - only a complete state is read;
 * - expiry follows the time in the log. If a linearizable read meets a key that has expired by now (`log-time.ts`) but not as of
 *   the last entry, the read itself goes through the log.
 */

import { invariant } from '../../../../base/errors.js';
import { quoinGet } from '../../../../commands/internal/quoin-get.js';
import { quoinEvalRo } from '../../../../commands/internal/scripts/quoin-eval-ro.js';
import type { Clock } from '../../../../env/env.js';
import { ErrorReply, type Reply } from '../../../../keyspace/reply.js';
import type { NodeId } from '../../../../protocol/log-core.js';
import type { ReadMachine } from '../../../../store/machine/roles.js';
import { CLOCK_BEHIND } from '../../../../store/machine/roles.js';
import { isSlowRead } from '../../../abandoned-requests.js';
import { getReadPosition, type ReadPosition } from '../../../read-position.js';
import { readWithScripts } from '../../scripts/script-reads.js';
import { isMoved } from '../moved-slots.js';
import { type PendingRequest, TranslatedRequest } from '../pending.js';
import type { ReplicaView } from '../replica-view.js';
import type { Replies } from '../replies.js';
import type { ClientTimes } from '../time/client-times.js';
import type { LogTime } from '../time/log-time.js';
import type { WritePath } from '../writes/write-path.js';
import type { DiskWaits } from './disk-waits.js';
import type { LaterReads } from './pending-reads.js';
import type { SlowReads } from './slow-reads.js';

/** The replies of the scripts that share a watchdog are held until the last one has run. */
const MAX_BATCHED_SCRIPTS = 64;

type ReadReplica = Pick<
  ReplicaView<ReadMachine>,
  | 'host'
  | 'logNumber'
  | 'term'
  | 'policy'
  | 'machine'
  | 'failed'
  | 'isReady'
  | 'isStalled'
  | 'appliedIndex'
  | 'leading'
  | 'accepts'
  | 'markDirty'
>;

interface ReadParts {
  readonly time: Pick<LogTime, 'at' | 'onStep'>;
  readonly clientTimes: Pick<ClientTimes, 'translate' | 'aheadOfClusterMs'>;
  readonly slowReads: Pick<SlowReads, 'hasReads' | 'admit'>;
  readonly diskWaits: Pick<DiskWaits, 'isActive' | 'prepareRead' | 'deferRead' | 'admitStaleRead'>;
  readonly replies: Pick<Replies, 'respondToRead' | 'respondAsFollower'>;
  readonly writes: Pick<WritePath, 'buckets' | 'noteAccess' | 'addRead'>;
  readonly barriers: {
    register(reads: PendingRequest[], senders: readonly NodeId[], nowMs: number): void;
    registerConfirmed(read: PendingRequest, sender: NodeId, index: number): void;
  };
}

export class LocalReads {
  readonly #replica: ReadReplica;
  readonly #machine: ReadMachine;
  readonly #clock: Clock;
  readonly #parts: ReadParts;
  /** The reads of this loop iteration, which share one barrier. */
  #buffered: PendingRequest[] = [];
  /** The nodes that have forwarded some of them. */
  #senders: NodeId[] = [];
  /** The state at `index` contains every write that was acknowledged before the recorded time. */
  #confirmed = { index: 0, atMs: Number.NEGATIVE_INFINITY, atWallMs: 0 };

  constructor(replica: ReadReplica, parts: ReadParts) {
    this.#replica = replica;
    this.#machine = replica.machine;
    this.#clock = replica.host.env.clock;
    this.#parts = parts;
    const { revisions } = replica.host.env;
    // The application's thread counts the log's time by its own monotonic clock.
    if (revisions !== undefined) parts.time.onStep = () => revisions.endEpoch();
  }

  get bufferedCount(): number {
    return this.#buffered.length;
  }

  /** Adds a linearizable read whose times are already those of the log. */
  add(request: PendingRequest): void {
    invariant(!request.throughLog, 'a request with an order does not bypass the log');
    this.#parts.diskWaits.prepareRead(request);
    const { sender, followedTerm } = request;
    // A read stays behind the buffered ones of its node.
    if (sender !== undefined && !this.#senders.includes(sender)) {
      const { policy, host } = this.#replica;
      const index =
        followedTerm === undefined
          ? undefined
          : policy.pairReads.confirm(host.memberIds.getMemberId(sender), followedTerm);
      if (index !== undefined) {
        this.#parts.barriers.registerConfirmed(request, sender, index);
        return;
      }
      this.#senders.push(sender);
    }
    this.#buffered.push(request);
  }

  /** Requests one barrier for all buffered reads. */
  registerBuffered(nowMs: number): void {
    if (this.#buffered.length === 0) return;
    const [reads, senders] = [this.#buffered, this.#senders];
    this.#buffered = [];
    this.#senders = [];
    this.#parts.barriers.register(reads, senders, nowMs);
  }

  rejectBuffered(): void {
    this.#senders = [];
    for (const read of this.#buffered.splice(0)) read.refuse('not-leader');
  }

  /** Returns the term with which a read that this node forwards to the leader confirms itself, if there is one. */
  getFollowedTerm(leader: NodeId): number | undefined {
    const { policy, host, failed } = this.#replica;
    // A replica that has stopped learns of no later term, and its successor on this node may vote.
    return failed ? undefined : policy.pairReads.getFollowedTerm(host.memberIds.getMemberId(leader));
  }

  /** Serves a linearizable read from this replica, whether it leads or not. */
  enqueueFollowerRead(request: PendingRequest): void {
    if (!this.#replica.isReady || this.#replica.isStalled) {
      request.refuse('not-leader');
      return;
    }
    this.#parts.diskWaits.prepareRead(request);
    this.#buffered.push(this.#parts.clientTimes.translate(request));
    this.#replica.markDirty();
  }

  /**
   * Answers from this replica's state if it shows everything that was acknowledged `maxStalenessMs` ago. Only this node's clock
   * matters, because a state that has reached the leader's commit index is at least as recent as the request for that index.
   */
  readRecent(request: PendingRequest, maxStalenessMs: number): void {
    const { diskWaits } = this.#parts;
    if (diskWaits.isActive)
      diskWaits.admitStaleRead(request, () => this.#readRecent(request, maxStalenessMs));
    else this.#readRecent(request, maxStalenessMs);
  }

  #readRecent(original: PendingRequest, maxStalenessMs: number): void {
    const clock = this.#clock;
    const [nowMs, wallMs] = [clock.monotonicMs(), clock.wallMs()];
    const { index, atMs, atWallMs } = this.#confirmed;
    // Monotonic time may stop while the machine is suspended.
    const isRecent = Math.max(nowMs - atMs, Math.abs(wallMs - atWallMs)) <= maxStalenessMs;
    const isReady = this.#replica.isReady && this.#machine.buckets.has(original.bucketId);
    // A replaced state may be older than the confirmed one.
    if (isReady && isRecent && this.#replica.appliedIndex >= index) {
      const request = this.#parts.clientTimes.translate(original);
      this.#admitStale(request, () => this.#serveCurrent(request));
      return;
    }
    const { definition, args } = original;
    const restore = (reply: Reply): Reply => {
      if (nowMs > this.#confirmed.atMs)
        this.#confirmed = { index: this.#replica.appliedIndex, atMs: nowMs, atWallMs: wallMs };
      return reply;
    };
    this.enqueueFollowerRead(new TranslatedRequest(original, { definition, args, restore }));
  }

  /** Answers from the current state of this replica, regardless of its age. */
  readStale(request: PendingRequest): void {
    const { diskWaits } = this.#parts;
    if (diskWaits.isActive) diskWaits.admitStaleRead(request, () => this.#readStale(request));
    else this.#readStale(request);
  }

  #readStale(original: PendingRequest): void {
    if (!this.#replica.isReady || !this.#machine.buckets.has(original.bucketId)) {
      original.refuse('not-leader');
      return;
    }
    const request = this.#parts.clientTimes.translate(original);
    this.#admitStale(request, () => this.#serveStale(request));
  }

  /** Stale and recent reads wait for no entry, so a stream of them must not hold entries up. */
  #admitStale(request: PendingRequest, serve: () => void): void {
    const { slowReads } = this.#parts;
    if (!slowReads.hasReads && !isSlowRead(request.definition)) serve();
    else slowReads.admit(request, true, serve);
  }

  #serveStale(request: PendingRequest): void {
    const reply = this.#read(request, this.#machine.logTimeMs);
    if (reply === CLOCK_BEHIND || isMoved(this.#machine, request, reply)) request.refuse('not-leader');
    else request.respond(reply);
  }

  /** Returns `CLOCK_BEHIND` when the read has to go through the log. */
  #read(request: PendingRequest, nowMs: number): Reply | typeof CLOCK_BEHIND {
    invariant(this.#replica.isReady, 'only a complete state is read');
    const { definition, bucketId, args } = request;
    if (!this.#isTimedScript(request)) return this.#machine.read(definition, bucketId, args, nowMs);
    return readWithScripts(this.#machine, this.#replica.host.scriptWatch, [request], nowMs)[0] ?? null;
  }

  #isTimedScript({ definition }: PendingRequest): boolean {
    return definition === quoinEvalRo;
  }

  #isBatchable(request: PendingRequest): boolean {
    return (
      this.#isTimedScript(request) && request.done !== true && this.#machine.buckets.has(request.bucketId)
    );
  }

  /** Answers a read whose barrier has passed. A script takes the scripts along that directly follow it. */
  serve(request: PendingRequest, later?: LaterReads<PendingRequest>): void {
    if (!this.#parts.diskWaits.isActive || !this.#waitForDisk(request)) this.#serveLoaded(request, later);
  }

  #waitForDisk(request: PendingRequest): boolean {
    return this.#parts.diskWaits.deferRead(request, () => this.#serveLoaded(request));
  }

  #serveLoaded(request: PendingRequest, later?: LaterReads<PendingRequest>): void {
    if (later !== undefined && this.#isBatchable(request)) this.#serveScripts(request, later);
    else if (!isSlowRead(request.definition)) this.#serveCurrent(request);
    else this.#parts.slowReads.admit(request, false, () => this.#serveCurrent(request));
  }

  #serveScripts(first: PendingRequest, later: LaterReads<PendingRequest>): void {
    invariant(this.#replica.isReady, 'only a complete state is read');
    const scripts = [first];
    for (const request of later.reads.slice(later.next, later.next + MAX_BATCHED_SCRIPTS - 1)) {
      if (!this.#isBatchable(request)) break;
      scripts.push(request);
    }
    this.#parts.writes.noteAccess();
    const nowMs = this.#parts.time.at(this.#clock.monotonicMs());
    const replies = readWithScripts(this.#machine, this.#replica.host.scriptWatch, scripts, nowMs);
    later.next += replies.length - 1;
    for (const [index, reply] of replies.entries())
      this.#respondOrLog(scripts[index]!, reply, getReadPosition(this.#replica));
  }

  #serveCurrent(request: PendingRequest): void {
    if (request.done === true) return;
    const { bucketId } = request;
    if (!this.#machine.buckets.has(bucketId)) {
      if (this.#parts.writes.buckets.isDropped(bucketId))
        request.respond(ErrorReply.of('UNKNOWN_BUCKET', 'the bucket was dropped'));
      else request.refuse('behind');
      return;
    }
    this.#parts.writes.noteAccess();
    const nowMs = this.#parts.time.at(this.#clock.monotonicMs());
    const reply = this.#read(request, nowMs);
    const position = getReadPosition(this.#replica);
    const hasRevisions = position !== undefined && this.#replica.host.env.revisions !== undefined;
    this.#respondOrLog(request, reply, hasRevisions ? this.#addValidity(position, request, nowMs) : position);
  }

  /** Must directly follow the read. */
  #addValidity(position: ReadPosition, { bucketId, args }: PendingRequest, timeMs: number): ReadPosition {
    const nextExpiryMs = this.#machine.getNextExpiryMs(bucketId);
    if (nextExpiryMs === undefined) return position;
    const behindMs = this.#replica.host.clientClock?.behindClusterMs(quoinGet, args) ?? 0;
    const validity = { timeMs, nextExpiryMs, aheadMs: behindMs + this.#parts.clientTimes.aheadOfClusterMs };
    const { logNumber, term, index, offset } = position;
    return { logNumber, term, index, offset, validity };
  }

  #respondOrLog(
    request: PendingRequest,
    reply: Reply | typeof CLOCK_BEHIND,
    position: ReadPosition | undefined,
  ): void {
    if (reply !== CLOCK_BEHIND) {
      if (isMoved(this.#machine, request, reply)) request.refuse('moved');
      else if (this.#replica.leading) this.#parts.replies.respondToRead(request, reply, position);
      else this.#parts.replies.respondAsFollower(request, reply, this.#replica.appliedIndex, position);
      return;
    }
    if (!this.#replica.accepts) {
      request.refuse('not-leader');
      return;
    }
    this.#parts.writes.addRead(request);
    this.#replica.markDirty();
  }
}
