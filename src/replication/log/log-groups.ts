/**
 * One log protocol on a node: a replica of its log in each group of which the node is a member, and a route for requests to every
 * group with keys. Groups and slot owners come from the cluster map, and are the same for all protocols.
 */

import { ByteReader } from '../../base/encoding/bytes.js';
import { decode } from '../../base/encoding/codec.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { getFoundingSlots, getLogFounders, getMapReplication, keepsLogsFor } from '../../cluster/logs.js';
import {
  type ClusterMap,
  type GroupDescription,
  getVoters,
  hasManualFailover,
  listPossibleVoters,
} from '../../cluster/map.js';
import type { ArrivedSlots, MigrationReport } from '../../cluster/map-change.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { ReplicationName } from '../../keyspace/replication-kinds/index.js';
import { replicasAwaited } from '../../keyspace/replication-kinds/primary.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { Membership } from '../../peers/membership.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { StoredHistories } from '../../store/feed/stored-histories.js';
import type { RecordCopies } from '../../store/machine/record-copies.js';
import { createStateMachine } from '../../store/machine/state-machine.js';
import type { ScriptNode } from '../../store/scripts/script-node.js';
import type { RecentReplies } from '../../store/sessions/recent-replies.js';
import { LocalSlots } from '../../store/slots/local-slots.js';
import type { SlotLoads } from '../../store/slots/slot-loads.js';
import type { Checkpointer } from '../checkpointer.js';
import type { ClientClock } from '../client-clock.js';
import { groupNoteName } from '../group-note.js';
import type { ReplicationRuntime } from '../runtime.js';
import type { DataReplicaHost } from './data-replica-host.js';
import type { Leaders } from './leadership/leaders.js';
import type { MemberId, MemberIds } from './leadership/member-ids.js';
import { type MemberStep, nextMemberStep } from './leadership/member-steps.js';
import { type LogProtocol, toGroupId, toLogNumber } from './log-protocol.js';
import { MigrationOrder } from './migration/migration-order.js';
import type { SlotMigratorHost } from './migration/types.js';
import { DataReplica } from './replica/data-replica.js';
import { LogReplica } from './replica/log-replica.js';
import { recoverGroup } from './replica/recovery.js';
import type { Replica } from './replica/replica.js';
import type { ReplicaHost, ReplicaStart } from './replica/replica-host.js';
import { SLOT_MESSAGE_KINDS } from './replica/replica-slots.js';
import { STATE_REPORT, StateReports } from './replica/state-reports.js';
import { ContactQueries } from './routing/contact-queries.js';
import { ForwardGate } from './routing/forward-gate.js';
import { decodeForwardedReply, RemoteRequest, type RemoteRequestHost } from './routing/forwarding.js';
import { LogRoute } from './routing/log-route.js';
import { ReplicaReads } from './routing/replica-reads.js';
import { PeerRoutes } from './routing/route-session.js';
import { SilentSenders } from './routing/silent-senders.js';
import { respondToLogRequest } from './transfer/log-exchange.js';
import { ReplicaSource } from './transfer/replica-source.js';

/** How often a leader checks whether its group has the members that the map names. */
const RECONCILE_INTERVAL_MS = 200;

/** Restores a group's state from the data on this node, and returns where its log continues. */
export type RecoverGroup = (restoreMetadata: (metadata: Buffer) => void) => ReplicaStart;

/** The part of the topology (`src/topology/topology.ts`) that decides the cluster map, as far as the groups' logs use it. */
export interface MapDecisions {
  /**
   * Opens the replica of group 0, which decides the cluster map. `recover` restores its stored state, and returns where its log
   * continues.
   */
  openMapReplica(host: ReplicaHost, recover: RecoverGroup): Replica<never>;
  /** Reports that the logs of a group have exactly the members that the map of this epoch names. */
  settleGroup(group: number, epoch: number): void;
  readonly slots: {
    /** Reports that these slots have arrived in their new group, in the logs of these replication protocols. */
    moved(slots: readonly ArrivedSlots[], replications: readonly string[]): Promise<void>;
    report?(report: MigrationReport): Promise<void>;
    mayMigrate?(map: ClusterMap, source: number, target: number): boolean;
  };
}

/** State that the logs of all protocols share. */
export interface LogsHost
  extends Omit<
      DataReplicaHost,
      'slots' | 'protocol' | 'memberIds' | 'countLogs' | 'onLeadership' | 'known' | 'checkpointer'
    >,
    Pick<SlotMigratorHost, 'throttle' | 'rounds'> {
  readonly logger: Logger;
  readonly known: KnownMap;
  readonly checkpointer: Checkpointer;
  readonly engines: EngineHost;
  readonly loads: SlotLoads;
  /** Absent where replicas run without a whole node. */
  readonly scriptNode?: ScriptNode;
  readonly histories: StoredHistories;
  readonly recentReplies: RecentReplies;
  readonly skippedCommands: ReadonlySet<string> | undefined;
  readonly leaders: Leaders;
  readonly clientClock: ClientClock;
  readonly membership: Pick<Membership, 'reachable'>;
  readonly topology: MapDecisions;
  /** Records an activity that later ticks may have to continue. */
  noteActivity(): void;
}

/** What the logs of all protocols on a node share (`ReplicatedLogs`). */
interface SharedLogState {
  readonly copies: RecordCopies;
  readonly memberIds: MemberIds;
  /** Returns this node's replica of a group's log, if its state is complete. */
  findReadyReplica(replication: string, group: number): DataReplica | undefined;
  /** Reports that one log of a group has the members that the map of this epoch names. */
  settled(group: GroupDescription, epoch: number): void;
}

export class LogGroups implements ReplicationRuntime {
  readonly replication: ReplicationName;
  /** Replicas by group. */
  readonly replicas = new Map<number, DataReplica | Replica<never>>();
  readonly routes = new Map<number, LogRoute>();
  readonly replicaReads: ReplicaReads;
  readonly contacts: ContactQueries;
  readonly host: LogsHost & DataReplicaHost;
  /** Number of requests that were sent to other nodes since the start. */
  requestsForwarded = 0;
  /** Number of replicas that were created since the start. */
  replicasCreated = 0;
  readonly #logs: SharedLogState;
  readonly #localSlots = new LocalSlots();
  readonly #silentSenders: SilentSenders;
  readonly #remoteRequests: RemoteRequestHost;
  #map: ClusterMap | undefined;
  #nextReconcileMs = 0;
  readonly #stateReports: StateReports;
  readonly #source = new ReplicaSource((group) => this.replicas.get(group));

  constructor(host: LogsHost, logs: SharedLogState, protocol: LogProtocol) {
    this.replication = protocol.replication;
    this.#logs = logs;
    this.host = {
      ...host,
      protocol,
      memberIds: logs.memberIds,
      countLogs: () => this.replicas.size,
      onLeadership: (logNumber, leader, term) => this.#noteLeadership(logNumber, leader, term),
      onStepDown: (logNumber, term, stepDown) =>
        host.leaders.transfers.noteStepDown(logNumber, term, stepDown, host.env.clock.wallMs()),
      slots: {
        throttle: host.throttle,
        rounds: host.rounds,
        order: new MigrationOrder(
          protocol.replication,
          (replication, group) => logs.findReadyReplica(replication, group)?.slots.view,
        ),
        map: () => this.#map,
        mayMigrate: (map, source, target) => host.topology.slots.mayMigrate?.(map, source, target) ?? true,
        getLogNumber: (group) => this.getLogNumber(group),
        findLocalReplica: (group) => this.data(group)?.slots.view,
        slotsChanged: () => {
          for (const replica of this.allData()) replica.slots.follow();
        },
        toLeader: (group, kind, body) => {
          const leader = this.routes.get(group)?.leader;
          if (leader !== undefined) this.#send(leader, group, kind, body);
        },
        toNode: (node, group, kind, body) => this.#send(node, group, kind, body),
        report: (slots, replications) => {
          // The group's leader repeats the report until it is in the map.
          host.topology.slots.moved(slots, replications).catch((error: unknown) => {
            host.logger.debug(
              { error: String(error) },
              'the cluster map has not noted slots that have moved',
            );
          });
        },
      },
    };
    this.#stateReports = new StateReports(this.host);
    this.#silentSenders = new SilentSenders(host);
    this.contacts = new ContactQueries(host, this.#silentSenders);
    this.#remoteRequests = {
      peers: host.peers,
      replyKind: MESSAGE.forwardReplies,
      gate: new ForwardGate(),
      routes: new PeerRoutes(),
    };
    this.replicaReads = new ReplicaReads(this);
  }

  #noteLeadership(logNumber: number, leader: NodeId | undefined, term: number): void {
    const group = toGroupId(logNumber);
    // A log replica does not propose client requests.
    this.routes.get(group)?.noteAcceptance(this.data(group)?.acceptsAlways === true);
    this.host.noteActivity();
    this.host.leaders.note(logNumber, leader, term);
    this.host.leaders.transfers.noteLeader(logNumber, leader, term, this.host.env.clock.wallMs());
  }

  /** Returns this node's replica of a group, if the node is a member of the group. */
  member(group: number): DataReplica | undefined {
    const replica = this.data(group);
    return replica?.isMember === true ? replica : undefined;
  }

  /** Returns the route to the group that owns the slot in the current map. */
  routeOfSlot(slot: number): LogRoute | undefined {
    return this.routes.get(this.#map?.slotOwners[slot] ?? 0);
  }

  /**
   * Recovers this node's replicas, both of groups that started with it and of groups that it has joined since. A node that has
   * lost its votes and acknowledged entries has no replicas at first, because it must not contradict them.
   */
  open(map: ClusterMap): void {
    this.follow(map);
  }

  get #member(): MemberId {
    return this.host.memberIds.getMemberId(this.host.self);
  }

  #openReplica(map: ClusterMap, group: number): DataReplica | Replica<never> {
    const recover: RecoverGroup = (restoreMetadata) => this.#recover(map, group, restoreMetadata);
    const replica =
      group === 0
        ? this.host.topology.openMapReplica(this.host, recover)
        : this.host.memberIds.isLogNode(this.host.self)
          ? new LogReplica(
              this.host,
              recover(() => {}),
            )
          : this.#openDataReplica(map, group, recover);
    this.replicas.set(group, replica);
    this.replicasCreated++;
    this.host.leaders.replicas.set(replica.logNumber, replica);
    return replica;
  }

  /** Returns whether this protocol replicates a log of the group. */
  #keepsLogForGroup(map: ClusterMap, group: number): boolean {
    return group === 0 ? getMapReplication(map) === this.replication : keepsLogsFor(map, this.replication);
  }

  #listGroups(map: ClusterMap): readonly GroupDescription[] {
    return map.groups.filter(({ id }) => this.#keepsLogForGroup(map, id));
  }

  /** Creates a replica, because the leader of a group has made this node a member. */
  #openOnAdmission(from: NodeId, group: number, body: Buffer): DataReplica | Replica<never> | undefined {
    const map = this.#map;
    const { protocol } = this.host;
    // A sender with an older map may be addressing the member that this node was before it lost its disk.
    if (map === undefined || this.host.peers.getEpoch(from) < map.epoch) return undefined;
    const isKnown = this.#listGroups(map).some(({ id }) => id === group);
    if (!isKnown || !protocol.isFromLeader(protocol.decode(new ByteReader(body)))) return undefined;
    return this.#openReplica(map, group);
  }

  /** Returns whether this node belongs to the group. It may have a replica of a group that it has left. */
  isMember(group: number): boolean {
    return this.replicas.get(group)?.isMember ?? false;
  }

  data(group: number): DataReplica | undefined {
    const replica = this.replicas.get(group);
    return replica instanceof DataReplica ? replica : undefined;
  }

  *allData(): Iterable<DataReplica> {
    for (const replica of this.replicas.values()) if (replica instanceof DataReplica) yield replica;
  }

  tick(nowMs: number): void {
    this.host.recentReplies.expire(nowMs);
    if (this.replicas.size > 0) this.#silentSenders.tick(nowMs);
    for (const replica of this.replicas.values()) replica.tick(nowMs);
    this.#reconcileMembers(nowMs);
    this.#stateReports.tick(this.allData(), nowMs);
    this.replicaReads.tick(nowMs);
    for (const route of this.routes.values()) route.tick(nowMs);
  }

  /** Drives heartbeats and elections. */
  beat(nowMs: number): void {
    if (this.replicas.size > 0) this.#silentSenders.tick(nowMs);
    for (const replica of this.replicas.values()) replica.beat(nowMs);
  }

  isIdle(): boolean {
    for (const replica of this.replicas.values()) if (!replica.isIdle) return false;
    for (const route of this.routes.values()) if (!route.isIdle) return false;
    return this.replicaReads.isIdle;
  }

  /** Returns when a replica needs the next tick if nothing happens before. */
  nextDueMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const replica of this.replicas.values()) nextMs = Math.min(nextMs, replica.nextDueMs);
    return nextMs;
  }

  /** Changes the members of the groups that this node leads by one step towards those that the map names. */
  #reconcileMembers(nowMs: number): void {
    const map = this.#map;
    if (map === undefined || nowMs < this.#nextReconcileMs) return;
    this.#nextReconcileMs = nowMs + RECONCILE_INTERVAL_MS;
    const { peers } = this.host;
    // With an older map this node would revert a change that a newer map has started.
    if (peers.linkedIds().some((peer) => peers.getEpoch(peer) > map.epoch)) return;
    for (const group of this.#listGroups(map)) {
      const replica = this.replicas.get(group.id);
      if (replica === undefined || !replica.leading || replica.failed || replica instanceof LogReplica)
        continue;
      if (group.departing === undefined && this.#hasWantedMembers(group, replica)) continue;
      replica.confirmMembers();
      const step = this.#nextStep(group, replica);
      if (typeof step === 'object') {
        if (this.data(group.id)?.slots.view.olderCopies.mayKeepOnly(step.voters) !== false)
          replica.changeMembers(step);
      } else if (step === 'settled' && group.departing !== undefined) this.#logs.settled(group, map.epoch);
    }
  }

  #hasWantedMembers(group: GroupDescription, replica: Replica<never> | DataReplica): boolean {
    const { voters, outgoing, learners } = replica.status().configuration;
    const wanted = this.#wantedMembers(group);
    return (
      outgoing.length + learners.length === 0 &&
      voters.length === wanted.length &&
      wanted.every((member) => voters.includes(member))
    );
  }

  /** Returns the members that the map names, with and without data. */
  #wantedMembers(group: GroupDescription): readonly MemberId[] {
    return getVoters(group).map((node) => this.host.memberIds.getMemberId(node));
  }

  #nextStep(group: GroupDescription, replica: Replica<never> | DataReplica): MemberStep {
    const { memberIds } = this.host;
    return nextMemberStep(
      this.#wantedMembers(group),
      replica.status(),
      (member) => memberIds.getNodeId(member) === undefined,
      (member) => group.id !== 0 && memberIds.isLogMember(member),
    );
  }

  /** Returns whether this group's log has exactly the members that the map names. The result is false when this node does not know. */
  isSettled(group: GroupDescription): boolean {
    if (this.#map === undefined || !this.#keepsLogForGroup(this.#map, group.id)) return true;
    const replica = this.replicas.get(group.id);
    return replica?.isMember === true && !replica.failed && this.#nextStep(group, replica) === 'settled';
  }

  follow(map: ClusterMap): void {
    // Leaders read the map themselves, and put changes of buckets into their logs.
    const hasMovedSlots = map.slotOwners !== this.#map?.slotOwners;
    this.#map = map;
    this.replicaReads.follow(map.groups);
    this.host.memberIds.follow(map);
    const groups = this.#listGroups(map);
    for (const group of groups) {
      if (group.id !== 0 && !this.routes.has(group.id))
        this.routes.set(group.id, new LogRoute(this.getLogNumber(group.id), this));
      const replica = this.replicas.get(group.id);
      if (replica !== undefined) replica.members = group.members;
      else if (this.#isWanted(group) && this.#hasJoined(map, group)) this.#openReplica(map, group.id);
    }
    for (const replica of this.replicas.values())
      if (!this.#isWanted(groups.find(({ id }) => id === replica.group))) this.#retire(replica);
    if (hasMovedSlots) for (const route of this.routes.values()) route.followSlots();
    const ids = new Set(map.groups.map(({ id }) => id));
    for (const [id, route] of this.routes) {
      if (ids.has(id)) continue;
      this.routes.delete(id);
      route.dissolve();
    }
  }

  /** Returns the number of this protocol's log for a group. */
  getLogNumber(group: number): number {
    return toLogNumber(this.host.protocol, group);
  }

  /** Returns whether this node has a log of the group. That proves its membership also when its store is lost. */
  hasLog(group: number): boolean {
    return this.host.log.group(this.getLogNumber(group)).lastIndex() > 0;
  }

  /** Returns whether this node is a founder of the group or has stored data of it. If not, the group's leader makes this node a member. */
  #hasJoined(map: ClusterMap, group: GroupDescription): boolean {
    return (
      getLogFounders(map, this.replication, group).includes(this.#member) ||
      this.host.engines.note(groupNoteName(this.getLogNumber(group.id))) !== undefined ||
      this.hasLog(group.id)
    );
  }

  /** Returns whether this node may belong to the group, according to the map. */
  #isWanted(group: GroupDescription | undefined): boolean {
    return group !== undefined && listPossibleVoters(group).includes(this.host.self);
  }

  #retire(replica: DataReplica | Replica<never>): void {
    if (replica instanceof DataReplica)
      for (const { machine } of this.allData()) replica.machine.incomingSlots.returnTo(machine.slotTable);
    replica.retire(() => {
      this.host.log.removeGroup(replica.logNumber);
      this.replicas.delete(replica.group);
      this.host.leaders.replicas.delete(replica.logNumber);
    });
  }

  /** Sends a message of any size, also to this node itself, which may lead both groups. */
  #send(to: NodeId, group: number, kind: MessageKind, body: Buffer): void {
    const { env, peers, self, driver } = this.host;
    const logNumber = this.getLogNumber(group);
    if (to === self) env.clock.defer(() => this.data(group)?.slots.receive(self, kind, body));
    else if (body.length > LIMITS.maxFrameBytes) peers.sendLarge(to, kind, logNumber, [body]);
    else peers.sendMessage(to, kind, logNumber, body);
    driver.schedule();
  }

  /** Handles a message about the log of this group. */
  receive(from: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    const replica = this.replicas.get(group);
    if (kind === MESSAGE.raft || kind === MESSAGE.heartbeat)
      (replica ?? this.#openOnAdmission(from, group, body))?.receive(from, body);
    else if (kind === MESSAGE.forwardRequests) this.#receiveRequest(from, group, body);
    else if (kind === MESSAGE.forwardReplies) this.#receiveReply(from, group, body);
    else if (kind === MESSAGE.contact)
      this.contacts.receive(from, this.getLogNumber(group), this.data(group), body);
    else if (kind === MESSAGE.replicaReads) this.replicaReads.serve(from, group, body);
    else if (kind === MESSAGE.replicaReplies) this.replicaReads.handleReply(body);
    else if (SLOT_MESSAGE_KINDS.has(kind)) this.data(group)?.slots.receive(from, kind, body);
    else if (kind === MESSAGE.stateDurable) this.#receiveStateReport(from, group, body);
    else if (kind === MESSAGE.logRequest)
      this.#send(from, group, MESSAGE.logReply, respondToLogRequest(this.#source, group, body));
    else if (kind === MESSAGE.membersRequest) replica?.memberLookup.handleRequest(from, body);
    else if (kind === MESSAGE.membersReply) replica?.memberLookup.handleResponse(from, body);
    else replica?.receiveSnapshot(from, kind, body);
  }

  #receiveStateReport(from: NodeId, group: number, body: Buffer): void {
    const { durableIndex, completeIndex = 0, appliedIndex } = decode(STATE_REPORT, body);
    if (appliedIndex !== undefined)
      this.replicas.get(group)?.lag.reported(this.host.memberIds.getMemberId(from), appliedIndex);
    this.replicas.get(group)?.keptLog.reported(from, durableIndex);
    this.data(group)?.slots.copies?.reported(from, completeIndex);
  }

  /** Handles a request that a peer forwards. */
  #receiveRequest(from: NodeId, group: number, body: Buffer): void {
    const request = new RemoteRequest(this.#remoteRequests, from, this.getLogNumber(group), body);
    const replica = this.data(group);
    const mayBeLate =
      request.definition.isWrite && !request.isRepeat && !this.#silentSenders.admitsWrite(from, group);
    if (replica === undefined || !request.isAdmitted || mayBeLate) request.refuse('not-leader');
    // With `moved` the sender holds back only the requests of this slot. A full disk rejects a whole pipeline without that delay.
    else if (request.isEarly) request.refuse(replica.findRejection(request) ?? 'moved');
    else {
      const { backlogBytes } = replica;
      if (backlogBytes >= LIMITS.maxEntryBytes) request.reportBacklog(backlogBytes);
      if (!request.isRepeat) replica.enqueue(request);
    }
    this.host.driver.schedule();
  }

  #receiveReply(from: NodeId, group: number, body: Buffer): void {
    const response = decodeForwardedReply(body, this.host.peers.boot);
    if (response === undefined) return;
    const { sequence, rejection, reply, position, backlogBytes } = response;
    const route = this.routes.get(group);
    if (backlogBytes === undefined) route?.replied(from, sequence, rejection, reply, position);
    else route?.waits(sequence, backlogBytes);
  }

  setReachable(peer: NodeId, isReachable: boolean): void {
    // Only these reads need the information. Everything else relies on links and time-outs of the protocol.
    this.replicaReads.setReachable(peer, isReachable);
  }

  /** Called when a link to this peer is new or has broken, so that messages may be lost. */
  peerReset(peer: NodeId): void {
    this.replicaReads.lost(peer);
    for (const route of this.routes.values()) route.peerReset(peer);
  }

  peerDown(peer: NodeId): void {
    // Other requests wait for the next link, or for another leader.
    this.replicaReads.lost(peer);
  }

  peerDead(peer: NodeId): void {
    this.host.busy.peerDead(peer);
    for (const replica of this.replicas.values()) replica.peerDead(peer);
    this.peerReset(peer);
  }

  stop(): void {
    this.replicaReads.stop();
    this.contacts.stop();
    for (const route of this.routes.values()) route.stop();
  }

  finish(): Promise<void> {
    // Acknowledged writes are already durable on a majority.
    return Promise.resolve();
  }

  #openDataReplica(map: ClusterMap, group: number, recover: RecoverGroup): DataReplica {
    const slots = getFoundingSlots(map, this.replication, group);
    const machine = createStateMachine({
      group,
      logNumber: this.getLogNumber(group),
      slots,
      engines: this.host.engines,
      listMapBuckets: () => this.host.known.bucketsByReplication(this.replication).values(),
      localSlots: this.#localSlots,
      loads: this.host.loads,
      copies: this.#logs.copies,
      histories: this.host.histories,
      nodeLevel: this.host.level,
      recentReplies: this.host.recentReplies,
      skippedCommands: this.host.skippedCommands,
    });
    machine.scripts.node = this.host.scriptNode;
    return new DataReplica(
      this.host,
      recover((metadata) => machine.restoreMetadata(metadata)),
      machine,
    );
  }

  #recover(map: ClusterMap, group: number, restoreMetadata: (metadata: Buffer) => void): ReplicaStart {
    const description = map.groups.find(({ id }) => id === group);
    invariant(description !== undefined, 'a replica is of a group of the map');
    const isByHand = hasManualFailover(description);
    const start = recoverGroup({
      self: this.#member,
      engines: this.host.engines,
      log: this.host.log,
      group,
      logNumber: this.getLogNumber(group),
      founders: getLogFounders(map, this.replication, description),
      members: description.members,
      wanted: this.#wantedMembers(description),
      standing: isByHand
        ? description.members.map((node) => this.host.memberIds.getMemberId(node))
        : undefined,
      restoreMetadata,
      // The snapshot metadata names the slots that the incomplete state was to have. Other groups must know them, because these
      // slots arrive with the next state.
      ...(group === 0 ? {} : { restoreInterrupted: restoreMetadata }),
    });
    return {
      ...start,
      isShard: description.name !== undefined,
      hasManualFailover: isByHand,
      awaitsReplicas: map.buckets.some((bucket) => replicasAwaited(bucket) > 0),
    };
  }
}
