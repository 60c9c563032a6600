/** Collects the facts about followers for the rules of `transfer-plan.ts`, begins transfers, keeps their pauses, and remembers their reasons. */
import { LIMITS } from '../../../base/limits.js';
import type { TransferReason } from '../../../protocol/leader-transfer.js';
import type { LogCore, NodeId } from '../../../protocol/log-core.js';
import {
  chooseSuccessors,
  type FollowerFacts,
  findTransferReasons,
  type LeaderFacts,
  type PlannedReason,
} from '../../../protocol/transfer-plan.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { MemberId } from './member-ids.js';
import type { MemberLag } from './member-lag.js';
import type { StepDown } from './transfer-history.js';

/** How often a leader checks whether a more suitable member could take over. */
const CHECK_INTERVAL_MS = 2000;

/** A handover that fails has blocked writes for an election timeout, so each failure adds to the pause, up to this many. */
const MAX_COUNTED_ATTEMPTS = 4;

/** A node that stops spends up to `computeStopHandOverMs` on handovers, and closes its links soon afterwards. */
const STOP_ELECTION_TIMEOUTS = 2;

/** A successor that hangs looks healthy for an election timeout, so a leader that stops divides its time among this many. */
const STOP_ATTEMPTS = 3;

/** A transfer takes up to one election timeout, and the successor's campaign up to another. */
const OUTCOME_ELECTION_TIMEOUTS = 2;

/** Returns how long a leader that stops waits for a successor. */
export function computeStopHandOverMs(electionTimeoutMs: number): number {
  return Math.min(electionTimeoutMs, LIMITS.stopHandOverMs);
}

interface BegunTransfer {
  readonly reason: TransferReason;
  readonly successor: MemberId;
  readonly atMs: number;
}

/** The view of a replica that leadership transfer uses. */
export interface LeadingReplica {
  readonly host: Pick<ReplicaHost, 'self' | 'env' | 'memberIds' | 'peers' | 'diskSpace' | 'timing'>;
  readonly core: Pick<LogCore, 'status' | 'transferLeadership'>;
  readonly policy: Pick<ReplicaPolicy, 'forceHandOver' | 'handsOverOnStop'>;
  readonly lag: Pick<MemberLag, 'isLagging' | 'declinesLead'>;
  /** Returns whether the member only keeps the log. */
  isReserve(member: MemberId): boolean;
  /** Returns whether a member is still receiving its state. */
  isSendingTo(node: NodeId): boolean;
  /** Has the driver run the replica in its next loop iteration. */
  wake(): void;
}

export class LeadershipTransfer {
  readonly #replica: LeadingReplica;
  #nextCheckMs = 0;
  /** Forced transfers have their own interval, because the checks for a dead preferred member would use up the other one. */
  #nextForcedMs = 0;
  /** The members that were last asked to take over, while this one still leads in the same term. */
  #attempts: { readonly term: number; readonly members: MemberId[]; readonly retryAtMs: number } | undefined;
  /** The members that `#transferAtOnce` has asked in a term, the latest one last. */
  #triedAtOnce: { readonly term: number; readonly members: readonly MemberId[] } | undefined;
  /** When a leader that stops gives up its successor for the next one. */
  #nextSuccessorMs: number | undefined;
  /** The leader that last asked this member to take over, and the time until which it may be stopping. */
  #predecessor: { readonly member: MemberId; readonly untilMs: number } | undefined;
  /** The latest transfer that has begun since this member started to lead. */
  #begun: BegunTransfer | undefined;

  constructor(replica: LeadingReplica) {
    this.#replica = replica;
  }

  /** Records a request to take over. A node that stops still looks healthy for a moment, and must not get the lead back then. */
  noteRequest(member: MemberId): void {
    const { env, timing } = this.#replica.host;
    const untilMs = env.clock.monotonicMs() + STOP_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
    this.#predecessor = { member, untilMs };
  }

  /** Begins a transfer if these facts call for one, and an attempt is due. */
  consider(leader: LeaderFacts, nowMs: number): void {
    for (const { reason, pause } of findTransferReasons(leader))
      if (pause === 'none') this.#transferAtOnce(reason, leader, nowMs);
      else if (pause === 'fixed') this.#force(reason, leader, nowMs);
      else this.#offer(reason, leader, nowMs);
  }

  /** Records a transfer that the core has accepted. One that is in progress keeps its first reason. */
  noteBegun(reason: TransferReason, successor: MemberId): void {
    if (this.#findBegun(1)?.successor === successor) return;
    this.#begun = { reason, successor, atMs: this.#replica.host.env.clock.monotonicMs() };
  }

  /** Called when this member no longer leads in this term. Returns why. */
  endLeadership(ledTerm: number): StepDown {
    const { core, host, policy } = this.#replica;
    const { term, leader, configuration } = core.status();
    const begun = this.#findBegun(OUTCOME_ELECTION_TIMEOUTS);
    this.#begun = undefined;
    const isRemoved = !configuration.voters.includes(host.memberIds.getMemberId(host.self));
    // A removed leader steps down before its successor opens the next term.
    if (begun !== undefined && (term > ledTerm || isRemoved)) {
      const { reason, successor } = begun;
      return { reason, to: host.memberIds.getNodeId(successor) ?? successor };
    }
    if (isRemoved) return { reason: 'removed' };
    // A primary that operators appoint needs no quorum.
    const isReplaced = term > ledTerm || leader !== undefined || !policy.handsOverOnStop;
    return { reason: isReplaced ? 'deposed' : 'quorum-lost' };
  }

  #findBegun(withinElectionTimeouts: number): BegunTransfer | undefined {
    const { env, timing } = this.#replica.host;
    const sinceMs = env.clock.monotonicMs() - withinElectionTimeouts * timing.electionTimeoutMs;
    return this.#begun !== undefined && this.#begun.atMs > sinceMs ? this.#begun : undefined;
  }

  #transferAtOnce(reason: PlannedReason, leader: LeaderFacts, nowMs: number): void {
    const { core } = this.#replica;
    const { term } = core.status();
    const tried = this.#triedAtOnce?.term === term ? this.#triedAtOnce.members : [];
    const successors = this.#choose(reason, leader, tried, nowMs);
    const replaces = reason === 'shutdown' && this.#isNextSuccessorDue(nowMs);
    const successor = successors?.find((member) => core.transferLeadership(member, nowMs, replaces));
    if (successor === undefined) return;
    this.noteBegun(reason, successor);
    this.#triedAtOnce = { term, members: [...tried.filter((member) => member !== successor), successor] };
    this.#replica.wake();
  }

  #isNextSuccessorDue(nowMs: number): boolean {
    const dueMs = this.#nextSuccessorMs;
    if (dueMs !== undefined && nowMs < dueMs) return false;
    const { electionTimeoutMs } = this.#replica.host.timing;
    this.#nextSuccessorMs = nowMs + computeStopHandOverMs(electionTimeoutMs) / STOP_ATTEMPTS;
    return dueMs !== undefined;
  }

  /** Transfers even where operators appoint the primaries, because no request could be served otherwise. */
  #force(reason: PlannedReason, leader: LeaderFacts, nowMs: number): void {
    if (nowMs < this.#nextForcedMs) return;
    const successor = this.#choose(reason, leader, [], nowMs)?.[0];
    if (successor === undefined) return;
    this.#nextForcedMs = nowMs + CHECK_INTERVAL_MS;
    this.#nextCheckMs = this.#nextForcedMs;
    if (this.#replica.policy.forceHandOver(successor, nowMs)) this.noteBegun(reason, successor);
  }

  /** The leader can still serve, so it pauses after failed attempts, which have blocked its writes. */
  #offer(reason: PlannedReason, leader: LeaderFacts, nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    const successors = this.#choose(reason, leader, this.#listAttempts(), nowMs);
    if (successors === undefined) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    if (successors[0] !== undefined) this.#attempt(reason, successors[0], nowMs);
  }

  #attempt(reason: TransferReason, member: MemberId, nowMs: number): void {
    const { core, host } = this.#replica;
    const { term } = core.status();
    const earlier = this.#listAttempts();
    if (earlier.includes(member) && nowMs < (this.#attempts?.retryAtMs ?? 0)) return;
    const members = [...earlier, member].slice(-MAX_COUNTED_ATTEMPTS);
    const hasBegun = core.transferLeadership(member, nowMs);
    if (hasBegun) this.noteBegun(reason, member);
    const pauseMs = hasBegun ? 2 * members.length * host.timing.electionTimeoutMs : 0;
    this.#attempts = { term, members, retryAtMs: nowMs + pauseMs };
  }

  #listAttempts(): readonly MemberId[] {
    return this.#attempts?.term === this.#replica.core.status().term ? this.#attempts.members : [];
  }

  #choose(
    reason: PlannedReason,
    leader: LeaderFacts,
    tried: readonly MemberId[],
    nowMs: number,
  ): MemberId[] | undefined {
    const followers = this.#describeFollowers(leader.preferred, nowMs);
    const random = (): number => this.#replica.host.env.random.float();
    return chooseSuccessors(reason, { leader, followers, tried, random });
  }

  #describeFollowers(preferred: MemberId | undefined, nowMs: number): FollowerFacts[] {
    const replica = this.#replica;
    const { core, host, lag } = replica;
    const { activePeers, matchIndexes, commitIndex, configuration } = core.status();
    const members = new Set(activePeers);
    if (preferred !== undefined) members.add(preferred);
    members.delete(host.memberIds.getMemberId(host.self));
    return [...members].map((id) => {
      const node = host.memberIds.getNodeId(id);
      const isInMap = node !== undefined;
      const matchIndex = matchIndexes.get(id) ?? 0;
      return {
        id,
        matchIndex,
        isActive: activePeers.has(id),
        // Mencius reports no match indexes while its voters change.
        isVoter: isInMap && matchIndexes.has(id) && configuration.voters.includes(id),
        isLearner: configuration.learners.includes(id),
        isLogReplica: replica.isReserve(id),
        isLagging: lag.isLagging(id),
        declinesLead: lag.declinesLead(id),
        isDiskFull: isInMap && !host.diskSpace.hasFreeSpace(node),
        mayBeStopping: this.#predecessor?.member === id && nowMs < this.#predecessor.untilMs,
        isCaughtUp:
          isInMap && host.peers.connected(node) && !replica.isSendingTo(node) && matchIndex >= commitIndex,
      };
    });
  }
}
