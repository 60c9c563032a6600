/**
 * Keeps the log moving: asks for missing values, and revokes the instances of members that are silent or hold up the others.
 *
 * The leader revokes a range of instances at a time, including some in advance, so that such a member delays the log
 * only once. Other members do it when that takes too long. Revoking a member that is alive is safe: its proposals keep their
 * instances, or are proposed again.
 */
import type { NodeId } from '../log-core.js';
import type { InstanceRange } from './instance-range.js';
import type { Instances } from './instances.js';
import type { MemberLiveness } from './member-liveness.js';

/** Number of rounds for which instances of a silent or blocking member are revoked in advance. */
const ROUNDS_AHEAD = 32;
/** The maximum number of instances requested at a time. */
const MAX_REQUESTED_INSTANCES = 512;
/** After this number of election timeouts every member has tried several rounds. */
const STALLED_TIMEOUTS = 8;

export interface StallDetectorHost {
  readonly id: NodeId;
  readonly instances: () => Instances;
  readonly liveness: MemberLiveness;
  readonly decided: () => number;
  /** Instances after this index may later belong to other members. */
  readonly horizon: () => number;
  /** This member may have used its instances up to here before it started. */
  readonly formerThrough: () => number;
  readonly nextInstance: () => number;
  readonly random: () => number;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
}

export class StallDetector {
  readonly #host: StallDetectorHost;
  /** The time since which the first undecided instance has not changed. */
  #stuckSinceMs: number;
  #requestAtMs = 0;
  /** The last instance at which each member has held up the log for an election timeout, while it was far behind. */
  readonly #blockedAt = new Map<NodeId, number>();

  constructor(host: StallDetectorHost, nowMs: number) {
    this.#host = host;
    this.#stuckSinceMs = nowMs;
  }

  progressed(nowMs: number): void {
    this.#stuckSinceMs = nowMs;
  }

  isStalled(nowMs: number): boolean {
    return nowMs - this.#stuckSinceMs >= STALLED_TIMEOUTS * this.#host.electionTimeoutMs;
  }

  /** `awaited` is the last index that a caller waits for. */
  tick(awaited: number, nowMs: number): void {
    const { id, instances, decided, nextInstance, heartbeatIntervalMs } = this.#host;
    const { order } = instances();
    if (order.size === 0) return;
    const target = Math.max(awaited, ...order.members.map((member) => instances().getDoneIndex(member)));
    this.#revokeFormerInstances(nowMs);
    // This member may have skipped up to the horizon for the recovery of another one, which has left the group since.
    if (decided() >= target && order.members.includes(id)) this.#approach(nextInstance());
    if (decided() >= target) this.#stuckSinceMs = nowMs;
    else if (nowMs - this.#stuckSinceMs >= 2 * heartbeatIntervalMs)
      this.requestMissing(this.#pickInformedMember(), nowMs);
    this.#revokeMissed(target, nowMs);
  }

  /** Revokes the instances that this member reserved before it restarted. No other member knows that it has forgotten them. */
  #revokeFormerInstances(nowMs: number): void {
    const { id, instances, liveness, decided, horizon, formerThrough } = this.#host;
    const isVoter = instances().order.members.includes(id);
    if (!isVoter || formerThrough() <= decided() || !liveness.hearsMajority) return;
    const range = this.#findUndecidedRange(id, Math.min(formerThrough(), horizon()));
    if (range !== undefined) instances().revoke(range, nowMs);
    this.#approach(instances().order.nextInstance(id, formerThrough()));
  }

  /**
   * Every start reserves further instances, so after several starts in an idle group the first free one is beyond the horizon.
   * This member cannot propose then, and the others skip their instances only for one that is awaited. So it awaits its last
   * instance within the horizon, which moves the log and the horizon on.
   */
  #approach(freeInstance: number): void {
    const { id, instances, decided, horizon } = this.#host;
    const { order } = instances();
    if (freeInstance <= horizon()) return;
    const range = order.findOwnedRange(id, decided(), horizon());
    if (range !== undefined) instances().noteHighest(range.through);
  }

  #findUndecidedRange(member: NodeId, through: number): InstanceRange | undefined {
    const { instances, decided } = this.#host;
    const { order } = instances();
    let from = order.nextInstance(member, decided());
    while (from <= through && instances().isDecided(from)) from += order.size;
    return order.findOwnedRange(member, from - 1, through);
  }

  #revokeMissed(target: number, nowMs: number): void {
    const { id, instances, liveness, decided, horizon, electionTimeoutMs } = this.#host;
    const { order } = instances();
    const stuckMs = nowMs - this.#stuckSinceMs;
    if (!order.members.includes(id) || !liveness.hearsMajority) return;
    const isStuck = decided() < target && stuckMs >= electionTimeoutMs;
    const blocker = isStuck ? order.getOwner(decided() + 1) : undefined;
    if (blocker !== undefined && blocker !== id) this.#noteBlocker(blocker);
    if (!liveness.isLeader && stuckMs < 2 * electionTimeoutMs) return;
    for (const member of order.members) {
      const isAbsent = liveness.isMissed(member) || this.#isBehind(member);
      if (!isAbsent && member !== blocker) continue;
      const ahead = isAbsent ? ROUNDS_AHEAD * order.size : 0;
      const range = this.#findUndecidedRange(member, Math.min(target + ahead, horizon()));
      if (range !== undefined && range.from <= target + ahead / 2) instances().revoke(range, nowMs);
    }
  }

  /** A member that is merely distant can hold up the log as long. It keeps its later instances, because it still uses them. */
  #noteBlocker(member: NodeId): void {
    const { instances, decided } = this.#host;
    const lag = decided() - instances().getDoneIndex(member);
    if (lag > ROUNDS_AHEAD * instances().order.size) this.#blockedAt.set(member, decided() + 1);
  }

  /**
   * Returns whether the member has not passed the instance at which it held up the log. It may be heard from, but it would hold up
   * its later instances too, for example while it waits for a snapshot. None of its proposals can be applied there before that.
   */
  #isBehind(member: NodeId): boolean {
    return this.#host.instances().getDoneIndex(member) < (this.#blockedAt.get(member) ?? 0);
  }

  /** A member that may know the outcome of the first undecided instance. */
  #pickInformedMember(): NodeId | undefined {
    const { id, instances, liveness, decided, random } = this.#host;
    const { order } = instances();
    const alive = order.members.filter((member) => member !== id && liveness.isAlive(member));
    const ahead = alive.filter((member) => instances().getDoneIndex(member) > decided());
    const owner = order.getOwner(decided() + 1);
    if (ahead.length === 0 && alive.includes(owner)) return owner;
    const candidates = ahead.length > 0 ? ahead : alive;
    return candidates[Math.floor(random() * candidates.length)];
  }

  /** Asks a member for the instances after the last decided one, unless that was asked a moment ago. */
  requestMissing(member: NodeId | undefined, nowMs: number): void {
    const { instances, decided, horizon, heartbeatIntervalMs } = this.#host;
    if (member === undefined || nowMs < this.#requestAtMs) return;
    this.#requestAtMs = nowMs + heartbeatIntervalMs;
    const from = decided() + 1;
    const known = Math.min(instances().getDoneIndex(member), decided() + MAX_REQUESTED_INSTANCES, horizon());
    // A member that is not ahead may alone know a long run of its own instances, if the news of its skips was lost.
    const { order } = instances();
    const owned =
      known < from && order.size > 0 && order.getOwner(from) === member
        ? order.findOwnedRange(member, decided(), horizon())
        : undefined;
    instances().requestValues(member, owned ?? { from, through: Math.max(from, known), step: 1 });
  }

  /** Requests further instances from a member that has just responded, if it has more. */
  requestMore(member: NodeId, nowMs: number): void {
    const { instances, decided } = this.#host;
    if (instances().getDoneIndex(member) <= decided()) return;
    this.#requestAtMs = 0;
    this.requestMissing(member, nowMs);
  }
}
