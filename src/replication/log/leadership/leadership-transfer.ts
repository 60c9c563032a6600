/** Decides when a leader transfers leadership, and to which member (Ongaro's thesis, 3.10). */
import type { LogCore, NodeId } from '../../../protocol/log-core.js';
import { preferUpToDate } from '../../../protocol/successors.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { MemberId } from './member-ids.js';
import type { MemberLag } from './member-lag.js';

/** How often a leader checks whether a more suitable member could take over. */
const CHECK_INTERVAL_MS = 2000;
/**
 * During a handover no entries are accepted until the successor has the whole log. With more entries in flight, writes would wait
 * too long.
 */
const MOST_UNCOMMITTED_BYTES = 4 * 1024 * 1024;

/** A handover that fails has blocked writes for an election timeout, so each failure adds to the pause, up to this many. */
const MAX_COUNTED_ATTEMPTS = 4;

/** A node that stops spends up to one election timeout on handovers, and closes its links soon afterwards. */
const STOP_ELECTION_TIMEOUTS = 2;

/** The view of a replica that leadership transfer uses. */
export interface LeadingReplica {
  readonly host: Pick<ReplicaHost, 'self' | 'env' | 'memberIds' | 'peers' | 'diskSpace' | 'timing'>;
  readonly core: Pick<LogCore, 'status' | 'transferLeadership' | 'uncommittedBytes'>;
  readonly policy: Pick<ReplicaPolicy, 'forceHandOver'>;
  readonly lag: Pick<MemberLag, 'isLagging' | 'declinesLead'>;
  /** Returns whether the member only keeps the log. */
  isReserve(member: MemberId): boolean;
  /** Returns whether a member is still receiving its state. */
  isSendingTo(node: NodeId): boolean;
}

export class LeadershipTransfer {
  readonly #replica: LeadingReplica;
  #nextCheckMs = 0;
  /** `toAny` has its own interval, because the checks for a dead preferred member would use up every turn. */
  #nextForcedMs = 0;
  /** The members that were last asked to take over, while this one still leads in the same term. */
  #attempts: { readonly term: number; readonly members: MemberId[]; readonly retryAtMs: number } | undefined;
  /** The members that `toBest` has chosen in a term, the latest one last. */
  #triedBest: { readonly term: number; readonly members: readonly MemberId[] } | undefined;
  /** The leader that last asked this member to take over, and the time until which it may be stopping. */
  #predecessor: { readonly member: MemberId; readonly untilMs: number } | undefined;

  constructor(replica: LeadingReplica) {
    this.#replica = replica;
  }

  /** Records a request to take over. A node that stops still looks healthy for a moment, and must not get the lead back then. */
  noteRequest(member: MemberId): void {
    const { env, timing } = this.#replica.host;
    const untilMs = env.clock.monotonicMs() + STOP_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
    this.#predecessor = { member, untilMs };
  }

  #mayBeStopping(member: MemberId, nowMs: number): boolean {
    return this.#predecessor?.member === member && nowMs < this.#predecessor.untilMs;
  }

  /** Hands over to the voter with data whose log is the most complete, if possible one that does not lag. Returns false when there is none. */
  toBest(nowMs: number): boolean {
    const { core, lag } = this.#replica;
    const successors = preferUpToDate(
      this.#listSuccessors(() => true),
      lag,
    );
    // A member may ignore the request, for example after a power loss, so the next attempt goes to another one.
    const { term } = core.status();
    const tried = this.#triedBest?.term === term ? this.#triedBest.members : [];
    const successor = [...successors]
      .sort((a, b) => tried.indexOf(a) - tried.indexOf(b))
      .find((member) => core.transferLeadership(member, nowMs));
    if (successor === undefined) return false;
    this.#triedBest = { term, members: [...tried.filter((member) => member !== successor), successor] };
    return true;
  }

  /**
   * Hands over to a member that has free disk space and does not lag, because this one has no space, is far behind or starves.
   * Unless it starves, a member that does is the last resort, since a slow leader is better than one that cannot serve.
   */
  toHealthy(nowMs: number, isStarving: boolean): void {
    if (nowMs < this.#nextCheckMs) return;
    const { host, lag } = this.#replica;
    const attempts = this.#listAttempts();
    // Below level 5, only a failed attempt shows that a member lags.
    const candidates = this.#listSuccessors((node) => host.diskSpace.hasFreeSpace(node))
      .filter((member) => !this.#mayBeStopping(member, nowMs))
      .sort((a, b) => attempts.lastIndexOf(a) - attempts.lastIndexOf(b));
    const successor =
      candidates.find((member) => !lag.isLagging(member)) ??
      candidates.find((member) => !isStarving && lag.declinesLead(member));
    if (successor === undefined) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    this.#attempt(successor, nowMs);
  }

  /** Returns the other active voters with data, those with the most complete log first. */
  #listSuccessors(isChosen: (node: NodeId) => boolean): MemberId[] {
    const { core, host } = this.#replica;
    const { matchIndexes, activePeers, configuration } = core.status();
    return [...matchIndexes]
      .sort(([, a], [, b]) => b - a)
      .map(([member]) => member)
      .filter((member) => {
        const isVoter = activePeers.has(member) && configuration.voters.includes(member);
        const node = host.memberIds.getNodeId(member);
        return isVoter && !this.#replica.isReserve(member) && node !== undefined && isChosen(node);
      });
  }

  /** Hands over to the first of these members, once it has caught up and no large entries are in flight. */
  toPreferred(members: readonly NodeId[], nowMs: number): void {
    const { core, host } = this.#replica;
    const preferred = members[0]!;
    if (nowMs < this.#nextCheckMs || preferred === host.self || !host.diskSpace.hasFreeSpace(preferred))
      return;
    const member = host.memberIds.getMemberId(preferred);
    if (this.#replica.lag.isLagging(member) || this.#mayBeStopping(member, nowMs)) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    const { activePeers, matchIndexes, commitIndex } = core.status();
    if (!activePeers.has(member) || !host.peers.connected(preferred)) return;
    if (this.#replica.isSendingTo(preferred)) return;
    if ((matchIndexes.get(member) ?? 0) < commitIndex) return;
    if (core.uncommittedBytes <= MOST_UNCOMMITTED_BYTES) this.#attempt(member, nowMs);
  }

  #attempt(member: MemberId, nowMs: number): void {
    const { core, host } = this.#replica;
    const { term } = core.status();
    const earlier = this.#listAttempts();
    if (earlier.includes(member) && nowMs < (this.#attempts?.retryAtMs ?? 0)) return;
    const members = [...earlier, member].slice(-MAX_COUNTED_ATTEMPTS);
    const pauseMs = core.transferLeadership(member, nowMs)
      ? 2 * members.length * host.timing.electionTimeoutMs
      : 0;
    this.#attempts = { term, members, retryAtMs: nowMs + pauseMs };
  }

  #listAttempts(): readonly MemberId[] {
    return this.#attempts?.term === this.#replica.core.status().term ? this.#attempts.members : [];
  }

  /**
   * Hands over to any member, because this node has no state. This also happens when operators appoint the primaries, because no
   * request could be served otherwise.
   */
  toAny(nowMs: number): void {
    const { core, host } = this.#replica;
    if (nowMs < this.#nextForcedMs) return;
    this.#nextForcedMs = nowMs + CHECK_INTERVAL_MS;
    this.#nextCheckMs = this.#nextForcedMs;
    const self = host.memberIds.getMemberId(host.self);
    const candidates = [...core.status().activePeers].filter(
      (member) => member !== self && !this.#replica.isReserve(member),
    );
    const others = preferUpToDate(candidates, this.#replica.lag);
    const successor = others[host.env.random.integer(Math.max(1, others.length))];
    if (successor !== undefined) this.#replica.policy.forceHandOver(successor, nowMs);
  }
}
