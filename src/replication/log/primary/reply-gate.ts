/**
 * For logs whose leader commits alone (`LogCore.primary`), holds replies back until as many replicas as the bucket requires have
 * the data that the replies reveal. Entries are applied in the meantime, so buckets that wait for more replicas do not delay
 * others.
 *
 * Invariants:
 * - a write is answered when as many replicas as its bucket requires have it, and never earlier;
 * - after a stall, during which this node may have been deposed, an elected primary answers writes only once replicas have them,
 *   until they have one that was appended after the stall;
 * - a read is answered when the next leader is certain to have the data that it returns;
 * - requests that are still waiting when leadership ends are rejected, because the next leader may lack their entries.
 */

import { invariant } from '../../../base/errors.js';
import type { Reply } from '../../../keyspace/reply.js';
import type { LogStatus, PrimaryLog } from '../../../protocol/log-core.js';
import { countWitnesses } from '../../../protocol/primary/state.js';
import type { ReadPosition } from '../../read-position.js';
import type { PendingRequest } from '../replica/pending.js';
import type { Replies } from '../replica/replies.js';

interface ReplyGateOptions {
  readonly log: Pick<PrimaryLog, 'storedIndex' | 'isFollowerExcused'>;
  /** Returns the number of replicas for which a write to this bucket waits. */
  readonly replicasAwaited: (bucketId: number) => number;
  /** Number of replicas that must have the data that a read returns. */
  readonly replicasToRead: 0 | 1;
}

/** Once the required replicas have been unreachable for this long, new writes are rejected instead of waiting for them. */
const UNREACHABLE_TIMEOUT_MS = 2000;

interface HeldReply {
  readonly index: number;
  readonly request: PendingRequest;
  readonly reply: Reply;
  readonly position: ReadPosition | undefined;
}

export class ReplyGate implements Replies {
  readonly #options: ReplyGateOptions;
  /** Held replies, keyed by the number of replicas for which they wait. */
  readonly #held = new Map<number, HeldReply[]>();
  /** Entries up to this index are from before this node led. Any of them may have changed any bucket. */
  #inheritedIndex = 0;
  /** For each bucket, the last entry that changed it. */
  readonly #changed = new Map<number, number>();
  /** Element n is the time since which at most n replicas have been reachable, or undefined if more are reachable now. */
  #fewerSinceMs: (number | undefined)[] = [];
  #nowMs = 0;
  /** Replicas that store this entry show that this node still leads. It is 0 when they have done so. */
  #unconfirmedIndex = 0;

  constructor(options: ReplyGateOptions) {
    this.#options = options;
  }

  /** Called when this node starts to lead, with a log that ends at this index. */
  begin(lastIndex: number): void {
    invariant(this.#held.size === 0, 'no reply is held from an earlier leadership');
    this.#inheritedIndex = lastIndex;
    this.#unconfirmedIndex = 0;
    this.#fewerSinceMs = [];
    this.#changed.clear();
  }

  /** Updates the number of reachable replicas. */
  updateReachability({ configuration, activePeers, leader }: LogStatus, nowMs: number): void {
    this.#nowMs = nowMs;
    const others = configuration.voters.filter((voter) => voter !== leader);
    const active = others.filter(
      (voter) => activePeers.has(voter) || this.#options.log.isFollowerExcused(voter),
    ).length;
    const before = this.#fewerSinceMs;
    this.#fewerSinceMs = others.map((_, fewer) => (active > fewer ? undefined : (before[fewer] ?? nowMs)));
  }

  /** Returns whether a write to this bucket would wait for unreachable replicas. */
  lacksReplicas(bucketId: number): boolean {
    const { replicasAwaited, replicasToRead } = this.#options;
    const others = this.#fewerSinceMs.length;
    const wanted = replicasAwaited(bucketId);
    const least = Math.min(wanted, replicasToRead) === 0 ? 0 : countWitnesses(others + 1);
    const awaited = Math.min(Math.max(wanted, least), others);
    const sinceMs = awaited === 0 ? undefined : this.#fewerSinceMs[awaited - 1];
    return sinceMs !== undefined && this.#nowMs - sinceMs >= UNREACHABLE_TIMEOUT_MS;
  }

  /** Records that an entry has changed these buckets. */
  applied(index: number, bucketIds: Iterable<number>): void {
    for (const bucketId of bucketIds) this.#changed.set(bucketId, index);
  }

  /** Answers a request that was in the log, as soon as enough replicas have its entry. */
  respond(request: PendingRequest, reply: Reply, index: number, position?: ReadPosition): void {
    const awaited = this.#options.replicasAwaited(request.bucketId);
    this.#hold(
      request,
      reply,
      index,
      request.definition.isWrite
        ? Math.max(awaited, this.#mayBeDeposed() ? 1 : 0)
        : Math.min(awaited, this.#options.replicasToRead),
      position,
    );
  }

  noteStall(lastIndex: number): void {
    // An appointed primary leads without a majority.
    if (this.#options.replicasToRead > 0) this.#unconfirmedIndex = lastIndex + 1;
  }

  #mayBeDeposed(): boolean {
    const { log } = this.#options;
    if (this.#unconfirmedIndex > 0 && log.storedIndex(1) >= this.#unconfirmedIndex)
      this.#unconfirmedIndex = 0;
    return this.#unconfirmedIndex > 0;
  }

  /** Answers a read of the current state, as soon as enough replicas have that state. */
  respondToRead(request: PendingRequest, reply: Reply, position?: ReadPosition): void {
    const index = Math.max(this.#inheritedIndex, this.#changed.get(request.bucketId) ?? 0);
    const { replicasAwaited, replicasToRead } = this.#options;
    this.#hold(request, reply, index, Math.min(replicasAwaited(request.bucketId), replicasToRead), position);
  }

  /** Answers a read by a replica that does not lead. It may have led before, and then have entries that no other member has. */
  respondAsFollower(
    request: PendingRequest,
    reply: Reply,
    appliedIndex: number,
    position?: ReadPosition,
  ): void {
    const { replicasAwaited, log } = this.#options;
    if (replicasAwaited(request.bucketId) === 0 || log.storedIndex(1) >= appliedIndex)
      request.respond(reply, position);
    else request.refuse('not-leader');
  }

  #hold(
    request: PendingRequest,
    reply: Reply,
    index: number,
    replicas: number,
    position?: ReadPosition,
  ): void {
    const held = this.#held.get(replicas);
    if (replicas === 0 || (held === undefined && this.#options.log.storedIndex(replicas) >= index))
      request.respond(reply, position);
    else if (held === undefined) this.#held.set(replicas, [{ index, request, reply, position }]);
    else held.push({ index, request, reply, position });
  }

  /** Sends the replies whose data enough replicas have by now. */
  release(): void {
    for (const [replicas, held] of this.#held) {
      const storedIndex = this.#options.log.storedIndex(replicas);
      const waiting = held.filter(({ index }) => index > storedIndex);
      if (waiting.length === held.length) continue;
      if (waiting.length === 0) this.#held.delete(replicas);
      else this.#held.set(replicas, waiting);
      for (const { index, request, reply, position } of held)
        if (index <= storedIndex) request.respond(reply, position);
    }
  }

  rejectAll(): void {
    const held = [...this.#held.values()].flat();
    this.#held.clear();
    for (const { request } of held)
      request.refuse(request.definition.isWrite ? 'leadership-lost' : 'not-leader');
  }
}
