/** A node: everything in one process of a cluster except the servers for clients, which use this interface. */

import type { KnownUsers, UserDescription } from '../access/user.js';
import { asError, QuoinError } from '../base/errors.js';
import { placesOf } from '../base/key-places.js';
import { levelOf } from '../base/levels.js';
import type {
  BucketChanges,
  BucketSpecification,
  ClusterMap,
  NodeDescription,
  OwnedSlots,
  SlotMovement,
} from '../cluster/map.js';
import type { EngineKind } from '../engine/types.js';
import type { NodeId } from '../protocol/log-core.js';
import type { GroupStatus } from '../replication/log/group-status.js';
import type { Obstacle } from '../replication/obstacle.js';
import type { TurnParticipant } from '../replication/pump.js';
import type { EventualStatistics } from '../replication/quorum/statistics.js';
import type { Request, Route } from '../replication/request.js';
import { refusalAtLevel } from '../store/command-levels.js';
import { replicasAwaited } from '../store/replication/primary.js';
import type { ScriptNode } from '../store/scripts/script-node.js';
import type { HottestSlot } from '../store/slots/slot-loads.js';
import type { BucketDescription } from '../store/types.js';
import type { TopologyName } from '../topology/names.js';
import type { ShardDescription } from '../topology/static/shards.js';
import type { RingPlace } from '../topology/topology.js';
import type { BackupProgress, BackupRequest } from './backup/index.js';
import type { Channels } from './channels/channels.js';
import { untilClean } from './cleaning.js';
import type { NodeConfiguration } from './configuration/types.js';
import { requestRemoval } from './leave.js';
import type { LevelStatus } from './levels/cluster-level.js';
import { type NodeDependencies, NodeLife } from './life.js';
import type { NodeParts, NodeResources } from './parts.js';
import { RateHistory } from './rates/rate-history.js';
import type { Measure, MoveProgress, RebalancePlan } from './rebalancing/types.js';
import { notCoordinator, unavailable } from './refusals.js';
import type { Reports } from './reports.js';
import { ClientTraffic } from './traffic/client-traffic.js';
import type { DiskStatus, MemberStatus, NodeCounters, NodeServer } from './types.js';
import type { RunningWait } from './waits/wait.js';
import type { Watch } from './watches/watch.js';
import { keysWrittenSince, type LogPositions, positionsNow, type WrittenKeys } from './written-keys.js';

export class Node implements NodeServer {
  readonly id: NodeId;
  readonly version: string;
  readonly level: LevelStatus;
  readonly topology: TopologyName;
  readonly channels: Channels;
  readonly scriptNode: ScriptNode;
  readonly traffic: ClientTraffic;
  readonly reports: Reports;
  readonly rates: RateHistory;
  readonly #resources: NodeResources;
  readonly #checkEngine: (kind: EngineKind) => void;
  readonly #coordinates: boolean;
  readonly #life: NodeLife;
  readonly #parts: NodeParts;

  constructor(configuration: NodeConfiguration, dependencies: NodeDependencies, resources: NodeResources) {
    this.id = configuration.node.id;
    this.topology = configuration.cluster.topology;
    this.#resources = resources;
    this.traffic = dependencies.traffic ?? new ClientTraffic();
    this.#checkEngine = dependencies.checkEngine ?? (() => {});
    this.#coordinates = resources.self.roles.includes('coordinator');
    this.#life = new NodeLife(configuration, dependencies, resources);
    this.#parts = this.#life.parts;
    this.version = resources.level.release.version;
    this.level = this.#parts.clusterLevel;
    this.channels = this.#parts.channels;
    this.scriptNode = this.#parts.scriptNode;
    this.reports = this.#parts.reports;
    this.rates = new RateHistory(this);
    this.watchTicks(() => this.rates.tick());
  }

  /** See `NodeLife.open`. */
  open(): Promise<void> {
    return this.#life.open();
  }

  map(epoch?: number): ClusterMap | undefined {
    const { known } = this.#parts;
    return epoch === undefined ? known.current : known.at(epoch);
  }

  self(): NodeDescription {
    return this.#resources.self;
  }

  state(): ReturnType<NodeServer['state']> {
    const { phase, reason } = this.#life;
    return { phase, reason };
  }

  get isLeaving(): boolean {
    return this.#life.isLeaving;
  }

  disk(): DiskStatus {
    const { state, space } = this.#resources.roomWatch;
    return { state, ...space };
  }

  ringPlace(): RingPlace | undefined {
    return this.#parts.topology.ringPlace;
  }

  ready(): boolean {
    return this.#life.phase === 'serving' && this.obstacles().length === 0;
  }

  obstacles(): readonly Obstacle[] {
    return this.#life.obstacles();
  }

  submit(request: Request): void {
    const { router, level, waits } = this.#parts;
    this.#life.noteActivity();
    const ofBucket = this.traffic.ofBucket(request.bucket.id);
    if (request.definition.isWrite) {
      router.writes++;
      ofBucket.writes++;
    } else {
      router.reads++;
      ofBucket.reads++;
    }
    if (this.#life.phase !== 'serving') request.completion.complete(unavailable(this.#life));
    else if (!this.#coordinates) request.completion.complete(notCoordinator(this.self(), this.#life));
    else {
      try {
        const { definition, args, completion } = request;
        const refusal = level.isBelowRelease ? refusalAtLevel(definition, args, level.inUse) : undefined;
        if (refusal === undefined)
          router.submit(waits.comesBefore(request) ? { ...request, ordered: true } : request);
        else completion.complete(refusal);
      } catch (error) {
        this.#life.fail(asError(error));
      }
    }
  }

  wait(request: Request, route: Route = this): RunningWait | undefined {
    const { waits, level } = this.#parts;
    // `submit` rejects the request in these cases.
    if (this.#life.phase !== 'serving' || !this.#coordinates || levelOf(request.definition) > level.inUse) {
      this.submit(request);
      return undefined;
    }
    this.#life.noteActivity();
    return waits.open(request, route);
  }

  invite(participant: TurnParticipant): void {
    this.#parts.pump.invite(participant);
  }

  watchTicks(watcher: (lateMs: number) => void): void {
    this.#life.tickWatchers.push(watcher);
  }

  beginSubmitted(): void {
    this.#parts.pump.runScheduled();
  }

  bucketByName(name: string): BucketDescription | undefined {
    return this.#parts.known.bucketsByName.get(name);
  }

  bucketById(id: number): BucketDescription | undefined {
    return this.#parts.known.bucketsById.get(id);
  }

  locate(
    slot: number,
    bucket?: BucketDescription,
  ): { readonly group: number; readonly leader: NodeId | undefined } {
    const group = this.#parts.known.current?.slotOwners[slot] ?? 0;
    return { group, leader: this.#parts.logs.leaderOf(group, bucket) };
  }

  groupStatus(): GroupStatus[] {
    const map = this.#parts.known.current;
    if (map === undefined) return [];
    const groups = this.#parts.logs.status(map);
    if (this.#parts.logs.runtimes.length > 0) return groups;
    return groups.map((status) => ({ ...status, leader: this.#parts.logs.leaderOf(status.group) }));
  }

  counters(): NodeCounters {
    const log = this.#resources.log.statistics();
    const peers = this.#parts.peers.statistics();
    const bounds = this.eventualStatistics()?.bounds;
    let entriesApplied = 0;
    let expiredKeys = 0;
    let evictedKeys = bounds === undefined ? 0 : bounds.removed + bounds.obeyed;
    for (const replica of this.#parts.logs.allData()) {
      entriesApplied += replica.entriesApplied;
      expiredKeys += replica.machine.feed.expiredKeys;
      evictedKeys += replica.machine.feed.evictedKeys;
    }
    return {
      startedAtMs: this.#life.startedAtMs,
      commandsProcessed: this.#parts.router.requests,
      commandsForwarded: this.#parts.logs.requestsForwarded,
      reads: this.#parts.router.reads,
      writes: this.#parts.router.writes,
      entriesApplied,
      expiredKeys,
      evictedKeys,
      ...this.#parts.damage.counters(),
      scrubbedBytes: this.#parts.scrubber.scrubbedBytes,
      elections: this.#parts.leaders.elections,
      framesSent: peers.framesSent,
      framesReceived: this.#parts.peers.framesReceived,
      peerBytesSent: peers.bytesSent,
      peerBytesReceived: this.#parts.peers.bytesReceived,
      logBytes: log.sizeBytes,
      logWrittenBytes: log.bytesWritten,
      logSyncs: log.syncs,
      logSyncMs: log.syncMs,
      logTotalSyncMs: log.totalSyncMs,
      logCopies: this.#resources.mirror?.copies ?? 1,
      logRepairedPlaces: this.#resources.repairedPlaces,
      memoryBytes: this.#resources.engines.memoryBytes(),
      dataBytes: this.#resources.engines.dataBytes(),
    };
  }

  bucketBytes(): ReadonlyMap<number, number> {
    return this.#resources.engines.bucketBytes();
  }

  clusterTimeMs(): number {
    return this.#life.clusterTimeMs();
  }

  eventualStatistics(): EventualStatistics | undefined {
    return this.#parts.eventual.statistics();
  }

  members(): readonly MemberStatus[] {
    return this.#parts.membership.states();
  }

  peerConnected(node: NodeId): boolean {
    return node === this.id || this.#parts.peers.connected(node);
  }

  peerProblem(node: NodeId): string | undefined {
    return this.#parts.peers.problemOf(node);
  }

  digestOfSlot(slot: number): number {
    return this.#parts.logs.digestOf(slot, this.locate(slot).group);
  }

  eventualDigestOfSlot(slot: number): number {
    return this.#parts.eventual.digestOfSlot(slot);
  }

  hottestSlot(): HottestSlot | undefined {
    return this.#parts.loads.hottest();
  }

  removeNode(id: NodeId, givesUp?: boolean): Promise<NodeDescription> {
    return this.#parts.topology.nodes.remove(id, givesUp);
  }

  /** See `requestRemoval`. */
  leave(signal: AbortSignal): Promise<void> {
    return requestRemoval(this.#life, signal);
  }

  replaceNode(id: NodeId, by: NodeId, givesUp?: boolean): Promise<NodeDescription> {
    return this.#parts.topology.nodes.replace(id, by, givesUp);
  }

  moveSlots(owners: readonly OwnedSlots[], epoch?: number): Promise<readonly SlotMovement[]> {
    return this.#parts.topology.slots.plan(owners, epoch);
  }

  rebalance(by: Measure, isDryRun: boolean): Promise<RebalancePlan> {
    return this.#parts.rebalancer.rebalance(by, isDryRun);
  }

  moveProgress(): MoveProgress {
    return this.#parts.rebalancer.progress;
  }

  pauseMoves(paused: boolean): Promise<readonly SlotMovement[]> {
    return this.#parts.topology.slots.pause(paused);
  }

  keysWritten(bucket: BucketDescription, since?: LogPositions): WrittenKeys | undefined {
    const led = this.#parts.logs.ledFor(bucket.replication);
    return since === undefined
      ? { keys: [], positions: positionsNow(led) }
      : keysWrittenSince(led, bucket.id, since);
  }

  leadsKey(bucket: BucketDescription, key: Buffer): boolean {
    const slot = placesOf(bucket).slotOf(key);
    return this.#parts.logs.ledFor(bucket.replication).some(({ machine }) => machine.slotTable.isHeld(slot));
  }

  primaryOf(group: number): NodeId | undefined {
    return this.#parts.failovers.primaryOf(group);
  }

  failover(group: number, to?: NodeId): Promise<NodeId> {
    return this.#parts.failovers.order(group, to);
  }

  clean(): Promise<void> {
    return untilClean(this.#parts);
  }

  async reshard(shards: readonly ShardDescription[]): Promise<ClusterMap> {
    const { shards: administration } = this.#parts.topology;
    if (administration === undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        'this cluster has no shards: its slots move by themselves when nodes come',
        {
          remedy: 'Add nodes with `quoin cluster add` or `quoin start --join`.',
        },
      );
    return await administration.reshard(shards);
  }

  async createBucket(specification: BucketSpecification): Promise<BucketDescription> {
    this.#checkEngine(specification.engine);
    return await this.#parts.topology.buckets.create(specification);
  }

  updateBucket(name: string, changes: BucketChanges): Promise<BucketDescription> {
    return this.#parts.topology.buckets.update(name, changes);
  }

  dropBucket(name: string): Promise<void> {
    return this.#parts.topology.buckets.drop(name);
  }

  users(): KnownUsers {
    return this.#life.users();
  }

  setUser(user: UserDescription): Promise<UserDescription> {
    return this.#parts.topology.users.set(user);
  }

  removeUsers(names: readonly string[]): Promise<void> {
    return this.#parts.topology.users.remove(names);
  }

  watch(bucket: BucketDescription, prefix: Buffer, after: string | undefined, onEvents: () => void): Watch {
    const { phase, reason, failure } = this.#life;
    if (phase !== 'serving')
      throw failure ?? new QuoinError(phase === 'stopping' ? 'SHUTTING_DOWN' : 'STARTING', reason);
    return this.#parts.watches.open(bucket, prefix, after, onEvents);
  }

  backup(request: BackupRequest): AsyncGenerator<Buffer, void, undefined> {
    return this.#parts.backups.make(request);
  }

  backups(): readonly BackupProgress[] {
    return this.#parts.backups.running;
  }

  async waitForReplicas(
    slot: number,
    replicas: number,
    timeoutMs: number,
    bucket?: BucketDescription,
  ): Promise<number> {
    const { group } = this.locate(slot);
    const { members = [this.id], loggers = [] } =
      this.#parts.known.current?.groups.find(({ id }) => id === group) ?? {};
    // An acknowledged write is on a majority of the members, and only the leader knows of further copies. The majority may
    // include log replicas, which hold no data.
    const guaranteed =
      bucket?.primary === undefined
        ? Math.floor((members.length + loggers.length) / 2) - loggers.length
        : Math.min(replicasAwaited(bucket), members.length - 1);
    const copies = this.#parts.logs.copiesOfCommitted(this.#parts.logs.logOf(group, bucket?.replication));
    if (copies === undefined) return guaranteed;
    await this.#parts.conditions.until(() => (copies() ?? replicas) >= replicas, timeoutMs);
    return copies() ?? guaranteed;
  }

  stop(): Promise<void> {
    return this.#life.stop();
  }
}
