/** Decides when a leader transfers leadership, and to which member (Ongaro's thesis, 3.10). */
import type { LogCore, NodeId } from '../../../protocol/log-core.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { MemberId } from './member-ids.js';

/** How often a leader checks whether a more suitable member could take over. */
const CHECK_INTERVAL_MS = 2000;
/**
 * During a handover no entries are accepted until the successor has the whole log. With more entries in flight, writes would wait
 * too long.
 */
const MOST_UNCOMMITTED_BYTES = 4 * 1024 * 1024;

/** The view of a replica that leadership transfer uses. */
export interface LeadingReplica {
  readonly host: Pick<ReplicaHost, 'self' | 'env' | 'memberIds' | 'peers' | 'diskSpace'>;
  readonly core: Pick<LogCore, 'status' | 'transferLeadership' | 'uncommittedBytes'>;
  readonly policy: Pick<ReplicaPolicy, 'forceHandOver'>;
  /** Returns whether the member only keeps the log. */
  isReserve(member: MemberId): boolean;
  /** Returns whether a member is still receiving its state. */
  isSendingTo(node: NodeId): boolean;
}

export class LeadershipTransfer {
  readonly #replica: LeadingReplica;
  #nextCheckMs = 0;

  constructor(replica: LeadingReplica) {
    this.#replica = replica;
  }

  /** Hands over to the voter with data whose log is the most complete. Returns false when there is none. */
  toBest(nowMs: number, isChosen: (node: NodeId) => boolean = () => true): boolean {
    const { core, host } = this.#replica;
    const { matchIndexes, activePeers, configuration } = core.status();
    let successor: MemberId | undefined;
    for (const [member, index] of matchIndexes) {
      const isVoter = activePeers.has(member) && configuration.voters.includes(member);
      if (!isVoter || this.#replica.isReserve(member)) continue;
      const node = host.memberIds.getNodeId(member);
      if (node === undefined || !isChosen(node)) continue;
      if (successor === undefined || index > (matchIndexes.get(successor) ?? 0)) successor = member;
    }
    return successor !== undefined && core.transferLeadership(successor, nowMs);
  }

  /** Hands over to a member with free disk space, because this node has none. */
  toMemberWithSpace(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    const { diskSpace } = this.#replica.host;
    this.toBest(nowMs, (node) => diskSpace.hasFreeSpace(node));
  }

  /** Hands over to the first of these members, once it has caught up and no large entries are in flight. */
  toPreferred(members: readonly NodeId[], nowMs: number): void {
    const { core, host } = this.#replica;
    const preferred = members[0]!;
    if (nowMs < this.#nextCheckMs || preferred === host.self || !host.diskSpace.hasFreeSpace(preferred))
      return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    const member = host.memberIds.getMemberId(preferred);
    const { activePeers, matchIndexes, commitIndex } = core.status();
    if (!activePeers.has(member) || !host.peers.connected(preferred)) return;
    if (this.#replica.isSendingTo(preferred)) return;
    if ((matchIndexes.get(member) ?? 0) < commitIndex) return;
    if (core.uncommittedBytes <= MOST_UNCOMMITTED_BYTES) core.transferLeadership(member, nowMs);
  }

  /**
   * Hands over to any member, because this node has no state. This also happens when operators appoint the primaries, because no
   * request could be served otherwise.
   */
  toAny(nowMs: number): void {
    const { core, host } = this.#replica;
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    const self = host.memberIds.getMemberId(host.self);
    const others = [...core.status().activePeers].filter(
      (member) => member !== self && !this.#replica.isReserve(member),
    );
    const successor = others[host.env.random.integer(Math.max(1, others.length))];
    if (successor !== undefined) this.#replica.policy.forceHandOver(successor, nowMs);
  }
}
