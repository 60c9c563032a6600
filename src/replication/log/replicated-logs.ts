/**
 * All replicated logs of a node. Every protocol has its own log in each group (`log-groups.ts`), and tasks that concern the whole
 * node are done here for all of them. The rest of the node identifies a log by its number (`toLogNumber`).
 */

import { toOwnerBucketId } from '../../base/key-mapping.js';
import { isLogNode } from '../../cluster/log-replicas.js';
import { getFirstReplication, getMapReplication, loggedReplications } from '../../cluster/logs.js';
import { type ClusterMap, type GroupDescription, getVoters, isNeeded } from '../../cluster/map.js';
import type { MigrationReport } from '../../cluster/map-change.js';
import type { ReplicationName } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { NodeId } from '../../protocol/log-core.js';
import { RecordCopies } from '../../store/machine/record-copies.js';
import type { Checkpointed, CheckpointParticipant } from '../checkpointer.js';
import type { ReadinessReason } from '../readiness-reason.js';
import type { MessageReceiver } from '../runtime.js';
import { type GroupStatus, getLocalStatus, type LogView } from './group-status.js';
import { explainBlockingDamage } from './leadership/blocking-damage.js';
import { MemberIds } from './leadership/member-ids.js';
import { LogGroups, type LogsHost } from './log-groups.js';
import { type LogProtocol, toGroupId, toLogNumber, toProtocolNumber } from './log-protocol.js';
import { EmptySlots } from './migration/empty-slots.js';
import { SlotConfirmations } from './migration/slot-confirmations.js';
import { SLOT_MIGRATION_KINDS } from './migration/slot-migrator.js';
import { RAFT } from './raft-protocol.js';
import type { DataReplica } from './replica/data-replica.js';
import type { Replica } from './replica/replica.js';
import { SNAPSHOT_KINDS } from './transfer/snapshot-codec.js';

/** How often a leaving node checks whether other nodes have taken over its leadership. */
const HAND_OVER_POLL_MS = 20;

/** Returns whether the member's vote counts in every majority. In a joint configuration the former voters need one of their own. */
function isAdmitted(replica: DataReplica | Replica<never>): boolean {
  const { outgoing } = replica.status().configuration;
  return replica.isVoter && (outgoing.length === 0 || outgoing.includes(replica.member));
}

export class ReplicatedLogs implements MessageReceiver, CheckpointParticipant {
  readonly messageKinds = [
    MESSAGE.raft,
    MESSAGE.heartbeat,
    MESSAGE.forwardRequests,
    MESSAGE.forwardReplies,
    MESSAGE.contact,
    MESSAGE.replicaReads,
    MESSAGE.replicaReplies,
    ...SNAPSHOT_KINDS,
    ...SLOT_MIGRATION_KINDS,
    MESSAGE.slotRequest,
    MESSAGE.slotChunk,
    MESSAGE.slotProgress,
    MESSAGE.stateDurable,
    MESSAGE.slotsDurable,
    MESSAGE.slotDigests,
    MESSAGE.logRequest,
    MESSAGE.recordsRequest,
    MESSAGE.recordsReply,
    MESSAGE.membersRequest,
    MESSAGE.membersReply,
  ];
  /** The logs of each protocol. */
  readonly runtimes: readonly LogGroups[];
  readonly copies = new RecordCopies();
  readonly memberIds = new MemberIds();
  readonly #host: LogsHost;
  readonly #byProtocol: ReadonlyMap<number, LogGroups>;
  readonly #confirmations: SlotConfirmations;
  readonly #emptySlots: EmptySlots;

  constructor(host: LogsHost, protocols: readonly LogProtocol[]) {
    this.#host = host;
    this.#byProtocol = new Map(
      protocols.map((protocol) => [protocol.number, new LogGroups(host, this, protocol)]),
    );
    this.runtimes = [...this.#byProtocol.values()];
    const map = (): ClusterMap | undefined => host.known.current;
    this.#confirmations = new SlotConfirmations({
      map,
      memberIds: this.memberIds,
      checkpointer: host.checkpointer,
      findReplica: (replication, group) => this.findReadyReplica(replication, group)?.slots.view,
      toLeader: (group, body) => this.#sendDurableSlots(group, body),
      confirm: (slots) => this.#report({ change: 'slots-confirmed', slots }),
    });
    this.#emptySlots = new EmptySlots({
      map,
      leads: (group) =>
        this.#findServingNode(this.getLogNumber(group)) === host.self &&
        this.data(this.getLogNumber(group)) !== undefined,
      measureSlots: () => host.engines.slotBytes(() => true),
      report: (report) => this.#report(report),
    });
    host.checkpointer.include(this);
    // From then on requests go to the new leader.
    host.leaders.onChange((logNumber, leader, term) =>
      this.#findLogGroups(logNumber)?.routes.get(toGroupId(logNumber))?.noteLeader(leader, term),
    );
  }

  /** Does the work that concerns several logs together: that of migrations, and of snapshots of tables. */
  tick(nowMs: number): void {
    this.#confirmations.tick(nowMs);
    this.#emptySlots.tick(nowMs);
    this.copies.snapshots.tick(nowMs);
  }

  #sendDurableSlots(group: number, body: Buffer): void {
    const { self, leaders, peers, driver } = this.#host;
    const logNumber = this.getLogNumber(group);
    const leader = leaders.of(logNumber);
    if (leader === self) this.#confirmations.receive(self, group, body);
    else if (leader !== undefined) peers.sendLarge(leader, MESSAGE.slotsDurable, logNumber, [body]);
    driver.schedule();
  }

  /** A report is repeated until the map has it. */
  async #report(report: MigrationReport): Promise<void> {
    try {
      await this.#host.topology.slots.report?.(report);
    } catch (error) {
      this.#host.logger.debug({ error: String(error) }, 'the cluster map has not noted a report about slots');
    }
  }

  #logsFor(replication: string | undefined): LogGroups | undefined {
    return this.runtimes.find((candidate) => candidate.replication === replication);
  }

  /** Returns this node's replica of a group's log, if its state is complete. */
  findReadyReplica(replication: string, group: number): DataReplica | undefined {
    const logs = this.#logsFor(replication);
    const replica = logs?.data(group);
    return replica?.isMember === true && replica.isReady ? replica : undefined;
  }

  /**
   * Called when one log of a group has the members that the map of this epoch names. Its other logs may still need the members
   * that leave.
   */
  settled(group: GroupDescription, epoch: number): void {
    if (this.runtimes.every((logs) => logs.isSettled(group)))
      this.#host.topology.settleGroup(group.id, epoch);
  }

  /**
   * Returns the node that answers for a group, or for its keys in this bucket. If this node's replica proposes even while another
   * member leads, it is this node. In groups without logs it is the first member that can be reached.
   */
  getLeader(group: number, bucket?: BucketDescription): NodeId | undefined {
    const { self, known, leaders, membership } = this.#host;
    if (this.runtimes.length === 0) {
      const members = known.current?.groups.find(({ id }) => id === group)?.members;
      return members?.find((member) => membership.reachable(member));
    }
    const logNumber = this.getLogNumber(group, bucket?.replication);
    return this.data(logNumber)?.acceptsAlways === true ? self : leaders.of(logNumber);
  }

  /** Number of requests that were sent to other nodes since the start. */
  get requestsForwarded(): number {
    return this.runtimes.reduce((sum, { requestsForwarded }) => sum + requestsForwarded, 0);
  }

  /** Number of replicas that were created since the start. */
  get replicasCreated(): number {
    return this.runtimes.reduce((sum, { replicasCreated }) => sum + replicasCreated, 0);
  }

  /**
   * Returns the number of a group's log for buckets of this replication kind, or else of the log that represents the group as a
   * whole.
   */
  getLogNumber(group: number, replication?: string): number {
    const map = this.#host.known.current;
    const wanted = group === 0 ? getMapReplication(map) : replication;
    const logs = this.#logsFor(wanted) ?? this.#logsFor(getFirstReplication(map));
    return logs?.getLogNumber(group) ?? toLogNumber(RAFT, group);
  }

  /** Returns the log-based replication kinds, other than the first, that some bucket uses. */
  #furtherReplications(map: ClusterMap): string[] {
    return loggedReplications(map)
      .slice(1)
      .filter((replication) => map.buckets.some((bucket) => bucket.replication === replication));
  }

  /** Returns the node that answers for a log, as far as this node knows. A leader that waits for its state does not. */
  #findServingNode(logNumber: number): NodeId | undefined {
    const replica = this.#findLogGroups(logNumber)?.replicas.get(toGroupId(logNumber));
    return replica?.leading === true && replica.stateMissing ? undefined : this.#host.leaders.of(logNumber);
  }

  /** Returns the reasons why this node is not ready, for the logs that requests need. */
  readinessReasons(map: ClusterMap): ReadinessReason[] {
    const further = this.#furtherReplications(map);
    const reasons: ReadinessReason[] = [];
    for (const group of map.groups)
      for (const replication of group.id === 0 ? [undefined] : [undefined, ...further]) {
        const reason = this.#findReadinessReason(map, group, this.getLogNumber(group.id, replication));
        if (reason !== undefined && isNeeded(map, group.id)) reasons.push(reason);
      }
    return reasons;
  }

  #findReadinessReason(
    map: ClusterMap,
    group: GroupDescription,
    logNumber: number,
  ): ReadinessReason | undefined {
    const logs = this.#findLogGroups(logNumber);
    const replica = logs?.replicas.get(group.id);
    const replication = logs?.replication;
    const damage = replica?.core.shared?.blockingDamage;
    const advice = damage && explainBlockingDamage(damage);
    if (this.#findServingNode(logNumber) === undefined)
      return {
        group: group.id,
        replication,
        isLeaderless: true,
        text: 'no leader known',
        advice:
          replica?.core.primary?.appointment?.status.role === 'replaced'
            ? `this node was replaced as the primary: start its successor, or give up that one's writes with \`quoin cluster failover ${group.name ?? group.id} --to ${this.#host.self} --force\``
            : (replica?.memberLookup.quorumLoss ?? advice),
      };
    if (advice !== undefined)
      return { group: group.id, replication, text: 'cannot continue the log', advice };
    if (!getVoters(group).includes(this.#host.self)) return undefined;
    // A voter that has lost its state may not know that it is one.
    const mayBeVoter = replica !== undefined && (replica.isVoter || replica.memberLookup.areMembersUnknown);
    const shortfall = mayBeVoter ? replica.shortfall : undefined;
    if (shortfall !== undefined)
      return { group: group.id, replication, text: shortfall, advice: replica?.advice, isCovered: false };
    const text = this.#vacancy(map, group);
    if (text === undefined || (replica !== undefined && isAdmitted(replica))) return undefined;
    return { group: group.id, replication, text, isCovered: true };
  }

  /**
   * Returns the reason to report while the group still has to admit this node. There is none while a departing member still
   * serves in its stead.
   */
  #vacancy({ nodes }: ClusterMap, { id, departing = [] }: GroupDescription): string | undefined {
    const { self, peers, known } = this.#host;
    const own = nodes.find((node) => node.id === self);
    // Only the groups that have grown by this node's arrival count: more `cluster.replicas` must not make all nodes unready at once.
    // A log node may get its vote long after its arrival, with that of the second storage node.
    const first = known.first.groups.find((group) => group.id === id);
    const hasGrown =
      own !== undefined &&
      first !== undefined &&
      departing.length === 0 &&
      (isLogNode(own) || (own.joined === true && getVoters(first).includes(self)));
    const isMissed = own?.forgot === true || hasGrown || departing.some((node) => !peers.connected(node));
    return isMissed ? 'waits to become a member' : undefined;
  }

  #findLogGroups(logNumber: number): LogGroups | undefined {
    return this.#byProtocol.get(toProtocolNumber(logNumber));
  }

  receive(from: NodeId, kind: MessageKind, logNumber: number, body: Buffer): void {
    if (kind === MESSAGE.slotsDurable) this.#confirmations.receive(from, toGroupId(logNumber), body);
    else this.#findLogGroups(logNumber)?.receive(from, kind, toGroupId(logNumber), body);
  }

  data(logNumber: number): DataReplica | undefined {
    return this.#findLogGroups(logNumber)?.data(toGroupId(logNumber));
  }

  *replicas(): Iterable<DataReplica | Replica<never>> {
    for (const { replicas } of this.runtimes) yield* replicas.values();
  }

  *allData(): Iterable<DataReplica> {
    for (const logs of this.runtimes) yield* logs.allData();
  }

  /** Returns the replicas on this node that lead the logs of a replication kind. */
  ledFor(replication: ReplicationName): DataReplica[] {
    const logs = this.runtimes.find((runtime) => runtime.replication === replication);
    return [...(logs?.allData() ?? [])].filter(({ leading }) => leading);
  }

  /** Returns a digest of a slot in this node's replicas, which is equal for equal content, and 0 for an empty slot. */
  computeDigest(slot: number, group: number): number {
    let digest = 0;
    for (const logs of this.runtimes) digest ^= logs.data(group)?.machine.contents.getDigest(slot) ?? 0;
    return digest >>> 0;
  }

  /** Returns when a replica needs the next tick if nothing happens before. */
  nextDueMs(): number {
    return Math.min(...this.runtimes.map((logs) => logs.nextDueMs()));
  }

  checkpointed(): Iterable<Checkpointed> {
    return this.replicas();
  }

  onMemoryFreed(): void {
    for (const replica of this.replicas()) if (replica.applyBacklog) this.#host.driver.markDirty(replica);
  }

  /** Requests a copy of the slot from other members, because its keys in this bucket are damaged here. */
  repairSlot(bucketId: number, slot: number): void {
    for (const replica of this.allData())
      if (replica.machine.buckets.has(toOwnerBucketId(bucketId)) && replica.machine.slotTable.isHeld(slot))
        replica.slots.repair([slot]);
  }

  /** Removes the engines of dropped buckets that no group on this node still has open. */
  checkpointDone(): void {
    const { droppedBuckets } = this.#host.known;
    for (const id of droppedBuckets) {
      let open = false;
      for (const replica of this.allData()) open ||= replica.machine.buckets.has(id);
      if (open) continue;
      droppedBuckets.delete(id);
      this.copies.dropped(id);
      this.#host.engines.drop({ id });
    }
  }

  /**
   * Returns a function that counts the members with everything that is committed now. Returns undefined if this node does not
   * lead the log, since it cannot know then.
   */
  copiesOfCommitted(logNumber: number): (() => number | undefined) | undefined {
    const replica = this.data(logNumber);
    if (replica === undefined || !replica.leading) return undefined;
    const target = replica.status().commitIndex;
    return () => {
      if (!replica.leading) return undefined;
      return [...replica.status().matchIndexes].filter(
        ([member, index]) => index >= target && !this.memberIds.isLogMember(member),
      ).length;
    };
  }

  /** Hands leadership over before the node leaves, and lets proposed requests finish, as long as that is useful. */
  async handOver(timeoutMs: number): Promise<void> {
    const { clock } = this.#host.env;
    const led = [...this.replicas()].filter((replica) => replica.leading);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    await new Promise<void>((resolve) => {
      const poll = (): void => {
        const now = clock.monotonicMs();
        // This is repeated each time, because a newly elected leader does not know a suitable successor yet.
        for (const replica of led) replica.handOver(now);
        for (const replica of this.replicas()) replica.tick(now);
        const busy = led.some((replica) => replica.leading && replica.mayHandOver);
        if (!busy || now >= deadlineMs) resolve();
        else clock.setTimer(HAND_OVER_POLL_MS, poll);
      };
      poll();
    });
  }

  status(map: ClusterMap): GroupStatus[] {
    const further = this.#furtherReplications(map);
    const view = (logNumber: number): LogView => {
      const replica = this.#findLogGroups(logNumber)?.replicas.get(toGroupId(logNumber));
      const local = replica?.isMember ? getLocalStatus(replica, this.memberIds) : undefined;
      return { leader: this.#findServingNode(logNumber), local };
    };
    return map.groups.map(({ id, members }) => {
      const status = { group: id, members, ...view(this.getLogNumber(id)) };
      if (id === 0 || further.length === 0) return status;
      const furtherLogs = further.map((replication) => ({
        replication,
        ...view(this.getLogNumber(id, replication)),
      }));
      return { ...status, furtherLogs };
    });
  }
}
