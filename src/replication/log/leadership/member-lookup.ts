/**
 * Asks other members who belongs to a group. This information is in the group's log and state, so a member that has lost its state
 * may not have it (`replication/log/replica/recovery.ts`). Usually the leader's snapshot brings it back. But if most members have
 * lost their states, the group can neither elect a leader nor commit the entry that a snapshot needs. So a member that gets no
 * snapshot asks the others, and a member that has its state, or has already received a response, replies.
 * A response names its entry, so it is also used after its request has ended.
 *
 * Invariant: a response reflects the entry at which the requester's log begins, or a later one. All changes since then are
 * in the remaining log.
 */
import { buffer, type Codec, decode, encode, mapped, record, varint } from '../../../base/encoding/codec.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import { PeerRequests } from '../../../peers/peer-requests.js';
import { decodeConfiguration, encodeConfiguration } from '../../../protocol/configuration-codec.js';
import type { KnownMembers, LastEntry, LogCore, NodeId } from '../../../protocol/log-core.js';
import type { GroupLog } from '../../../wal/types.js';
import type { Driven } from '../../driver.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { MemberId } from './member-ids.js';
import { explainQuorumLoss } from './quorum-loss.js';

const REQUEST_INTERVAL_MS = 1000;
/** After this number of election time-outs without a snapshot, there may never be one. */
const SNAPSHOT_WAIT_ELECTION_TIMEOUTS = 4;
/** A group without a leader for this long may never have one again. */
const QUORUM_LOSS_MS = 10_000;

/** The entry before the beginning of the sender's log. */
const membersRequest: Codec<LastEntry> = record({ index: varint, term: varint });

const membersReply: Codec<KnownMembers> = record({
  index: varint,
  changeEndsAt: varint,
  configuration: mapped(buffer, encodeConfiguration, decodeConfiguration),
});

/** A replica that may have lost its state, and with it the list of members. */
export interface MemberLookupReplica extends Driven {
  readonly host: ReplicaHost;
  readonly logNumber: number;
  readonly core: LogCore;
  readonly groupLog: Pick<GroupLog, 'firstIndex'>;
  readonly member: MemberId;
  /** The members in the cluster map. */
  readonly members: readonly NodeId[];
  readonly stateMissing: boolean;
  readonly failed: boolean;
  getTerm(index: number): number;
  guard(work: () => void): void;
}

export class MemberLookup {
  readonly #replica: MemberLookupReplica;
  readonly #host: ReplicaHost;
  /** When a leader that could answer was last known. */
  #ledUntilMs: number;
  #postponedUntilMs: number;
  /** At most one request is open, under the number of the log. Any node may respond. */
  readonly #requests: PeerRequests<LastEntry>;
  /** Times at which other members last asked. */
  readonly #requestedMs = new Map<NodeId, number>();
  /** Nodes whose last request this member could not answer. */
  readonly #unservedNodes = new Set<NodeId>();

  constructor(replica: MemberLookupReplica) {
    this.#replica = replica;
    this.#host = replica.host;
    this.#ledUntilMs = this.#host.env.clock.monotonicMs();
    this.#postponedUntilMs = this.#snapshotDeadlineMs;
    this.#requests = new PeerRequests({
      clock: this.#host.env.clock,
      nextId: () => replica.logNumber,
      send: (_logNumber, logBase) => {
        const body = encode(membersRequest, logBase);
        for (const node of this.#host.peers.linkedIds()) this.#send(node, MESSAGE.membersRequest, body);
        return true;
      },
    });
  }

  get #snapshotDeadlineMs(): number {
    const { env, timing } = this.#host;
    return env.clock.monotonicMs() + SNAPSHOT_WAIT_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
  }

  /** Delays the next request, because the leader's snapshot will name the members. */
  postpone(): void {
    this.#requests.take(this.#replica.logNumber);
    this.#postponedUntilMs = this.#snapshotDeadlineMs;
  }

  /** Records that the group has a leader that can answer. */
  noteLeader(nowMs: number): void {
    this.#ledUntilMs = nowMs;
  }

  /** Whether this member has lost the list of members together with its state (`lostState` in `replication/log/replica/recovery.ts`). */
  get hasLostMembers(): boolean {
    return this.#replica.stateMissing && this.areMembersUnknown;
  }

  /** The list stays unknown until the snapshot that brings it is durable. */
  get areMembersUnknown(): boolean {
    const { core, member } = this.#replica;
    const { voters, learners } = core.status().configuration;
    return voters.length === 0 && learners.includes(member);
  }

  /** The last entry of the dropped part of the log. */
  get #logBase(): LastEntry {
    const index = this.#replica.groupLog.firstIndex() - 1;
    return { index, term: this.#replica.getTerm(index) };
  }

  /**
   * Asks all linked nodes at intervals while this member has no state, unless `postpone` is called. It asks also when its log names the
   * members, because the request tells the others that its state is missing (`quorumLoss`).
   */
  tick(nowMs: number): void {
    this.#requests.tick(nowMs);
    if (this.#requests.size === 0 && nowMs >= this.#postponedUntilMs)
      this.#requests.start(this.#logBase, REQUEST_INTERVAL_MS);
  }

  /** Answers the request of another member, which has lost its state. */
  handleRequest(from: NodeId, body: Buffer): void {
    this.#requestedMs.set(from, this.#host.env.clock.monotonicMs());
    const { failed, core } = this.#replica;
    const known = failed ? undefined : core.membersSince(decode(membersRequest, body));
    if (known === undefined) {
      this.#unservedNodes.add(from);
      return;
    }
    this.#unservedNodes.delete(from);
    this.#send(from, MESSAGE.membersReply, encode(membersReply, known));
  }

  /**
   * Handles a response that names the members. This member can then take part in the group without its state, because its log has
   * all its votes and acknowledged entries.
   */
  handleResponse(from: NodeId, body: Buffer): void {
    const replica = this.#replica;
    const known = decode(membersReply, body);
    if (replica.failed || !this.hasLostMembers || known.index < this.#logBase.index) return;
    const { memberIds, env, driver } = this.#host;
    replica.guard(() =>
      replica.core.foundMembers(known, memberIds.getMemberId(from), env.clock.monotonicMs()),
    );
    driver.markDirty(replica);
  }

  /** Returns whether the node has asked for the members recently, which means that it still lacks its state. */
  #hasRecentRequestFrom(node: NodeId): boolean {
    const requestedMs = this.#requestedMs.get(node) ?? Number.NEGATIVE_INFINITY;
    return this.#host.env.clock.monotonicMs() - requestedMs < 3 * REQUEST_INTERVAL_MS;
  }

  /**
   * The nodes that have the group's log, if its leader cannot return because a voter has lost its data directory. Undefined if
   * the group has a leader, or its leader may return.
   */
  get successors(): readonly NodeId[] | undefined {
    const { memberIds } = this.#host;
    const { leader, configuration } = this.#replica.core.status();
    if (leader !== undefined && memberIds.getNodeId(leader) !== undefined) return undefined;
    const nodes = configuration.voters.map((voter) => memberIds.getNodeId(voter));
    return nodes.includes(undefined) ? nodes.filter((node) => node !== undefined) : undefined;
  }

  /** Explains why a group that has had no leader for some time cannot have one again by itself, and what the operator can do. */
  get quorumLoss(): string | undefined {
    const { env, memberIds, peers, self } = this.#host;
    if (env.clock.monotonicMs() - this.#ledUntilMs < QUORUM_LOSS_MS) return undefined;
    const { core, members, stateMissing } = this.#replica;
    const others = members.filter((node) => node !== self);
    return explainQuorumLoss({
      configuration: core.status().configuration,
      memberIds,
      lacksState: stateMissing,
      othersLackState: others.every((node) => this.#hasRecentRequestFrom(node)),
      isBehindOthers: others.length > 0 && others.every((node) => this.#unservedNodes.has(node)),
      away: others.filter((node) => !peers.connected(node)),
    });
  }

  #send(to: NodeId, kind: MessageKind, body: Buffer): void {
    const { peers, driver } = this.#host;
    peers.sendMessage(to, kind, this.#replica.logNumber, body);
    driver.schedule();
  }
}
