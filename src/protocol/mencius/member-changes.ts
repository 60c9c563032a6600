/**
 * Changes the members of the group. The leader makes one change at a time, and must first know the current membership. Since
 * every member can propose, others may have changed it, so the leader checks with a majority regularly (`confirm`).
 *
 * Invariant: the previous members count as members until a majority of the new ones has everything up to the boundary of the
 * change.
 */
import { LIMITS } from '../../base/limits.js';
import type { ChangeRejection, GroupMembers, NodeId } from '../log-core.js';
import type { Instances } from './instances.js';
import type { MemberLiveness } from './member-liveness.js';

/** A member that has not confirmed the members for this time does not report them as settled. */
const MEMBERS_KNOWN_MS = 3000;

export interface MemberChangesHost {
  readonly liveness: MemberLiveness;
  readonly instances: () => Instances;
  /** The last instance up to which the member has finished everything, durably. */
  readonly getDoneIndex: (member: NodeId) => number;
  readonly accepts: () => boolean;
  readonly electionTimeoutMs: number;
  /** Starts a linearizable read of the log. When it completes, this member knows of all changes and calls `confirmed`. */
  readonly startRead: () => void;
}

export class MemberChanges {
  readonly #host: MemberChangesHost;
  /** The index of this member's undecided entry that changes the members, or 0 if there is none. */
  changing = 0;
  /**
   * What this member had done one or two election timeouts ago. A learner fetches and reports only after heartbeats, so under load it
   * never has all instances, and counts as caught up at this index.
   */
  learnersTarget = Number.POSITIVE_INFINITY;
  #nextTarget = { index: Number.POSITIVE_INFINITY, atMs: Number.NEGATIVE_INFINITY };
  #relieved: { readonly boundary: number; readonly voters: readonly NodeId[] } | undefined;
  #knownSinceMs = Number.NEGATIVE_INFINITY;
  #requestedMs = Number.NEGATIVE_INFINITY;

  constructor(host: MemberChangesHost) {
    this.#host = host;
  }

  noteDone(index: number, nowMs: number): void {
    if (nowMs - this.#nextTarget.atMs < this.#host.electionTimeoutMs) return;
    this.learnersTarget = this.#nextTarget.index;
    this.#nextTarget = { index, atMs: nowMs };
  }

  checkChange({ voters, learners }: GroupMembers): ChangeRejection | undefined {
    const { liveness, accepts } = this.#host;
    if (!liveness.isLeader || !accepts()) return 'not-leader';
    if (this.changing > 0 || this.formerVoters !== undefined) return 'changing';
    if (voters.length === 0) return 'no-voters';
    const all = [...voters, ...learners];
    if (new Set(all).size !== all.length || all.includes('') || all.length > LIMITS.maxReplicas)
      return 'invalid-members';
    const alive = voters.filter((member) => liveness.isAlive(member));
    return alive.length * 2 > voters.length ? undefined : 'voters-behind';
  }

  /** Records that new members have replaced these voters from `boundary` on. */
  relieve(voters: readonly NodeId[], boundary: number): void {
    this.#relieved = { boundary, voters };
  }

  /** The previous members, as long as they are needed. */
  get formerVoters(): readonly NodeId[] | undefined {
    if (this.#relieved === undefined) return undefined;
    const { boundary, voters } = this.#relieved;
    const { order } = this.#host.instances();
    const informed = order.members.filter((member) => this.#host.getDoneIndex(member) >= boundary);
    if (informed.length * 2 <= order.size) return voters;
    this.#relieved = undefined;
    return undefined;
  }

  confirm(nowMs: number): void {
    if (!this.#host.liveness.isLeader || nowMs - this.#requestedMs < MEMBERS_KNOWN_MS / 3) return;
    this.#requestedMs = nowMs;
    this.#host.startRead();
  }

  confirmed(): void {
    this.#knownSinceMs = this.#requestedMs;
  }

  areKnown(nowMs: number): boolean {
    return nowMs - this.#knownSinceMs < MEMBERS_KNOWN_MS;
  }
}
