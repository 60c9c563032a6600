/**
 * The parts of a node, and the order in which they run. A part holds references to the parts that it uses, so it is created after
 * them. `lifecycle.ts` decides when the parts start, run and stop.
 */

import type { UserDescription } from '../access/user.js';
import { asError, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Logger } from '../base/logger.js';
import type { NodeLevel } from '../base/node-level.js';
import { hash32 } from '../base/slots.js';
import { KnownMap } from '../cluster/known-map.js';
import type { ClusterMap, NodeDescription } from '../cluster/map.js';
import type { NodeConfiguration } from '../config/types.js';
import { parseBucketId } from '../engine/disk/table-names.js';
import type { EngineHost } from '../engine/engine-host.js';
import type { Clock, Env, LockGuard } from '../env/env.js';
import { Membership } from '../peers/membership.js';
import type { PeerAccess } from '../peers/peer-gate.js';
import { PeerHub } from '../peers/peer-hub.js';
import { HeartbeatSchedule, IDLE_FACTOR, IDLE_HEARTBEAT_LEVEL } from '../protocol/heartbeat-schedule.js';
import type { NodeId } from '../protocol/log-core.js';
import { ClusterTime } from '../protocol/time/cluster-time.js';
import { CollectionScrubber } from '../recovery/collection-scrubber.js';
import { DamageLog } from '../recovery/damage-log.js';
import { DamageMonitor } from '../recovery/damage-monitor.js';
import { ClusterDiskSpace } from '../recovery/disk-space/cluster-disk-space.js';
import { Compactor } from '../recovery/disk-space/compactor.js';
import type { DiskSpaceMonitor } from '../recovery/disk-space/disk-space-monitor.js';
import { Tidier } from '../recovery/disk-space/tidier.js';
import type { DirectoryMirror } from '../recovery/mirror/mirror.js';
import { Scrubber, type ScrubberOptions } from '../recovery/scrubber.js';
import { BusyNotices } from '../replication/busy-notices.js';
import { Checkpointer } from '../replication/checkpointer.js';
import { ClientClock } from '../replication/client-clock.js';
import { ConditionWaiter } from '../replication/condition-waiter.js';
import { DiskWatch } from '../replication/disk-watch.js';
import { Driver } from '../replication/driver.js';
import { Leaders } from '../replication/log/leadership/leaders.js';
import { type LogProtocol, toGroupId } from '../replication/log/log-protocol.js';
import { MigrationRounds } from '../replication/log/migration/migration-rounds.js';
import { MigrationThrottle } from '../replication/log/migration/migration-throttle.js';
import { Failovers } from '../replication/log/primary/failover/failovers.js';
import { ShardEpochs } from '../replication/log/primary/failover/shard-epochs.js';
import type { LogTiming } from '../replication/log/replica/replica-host.js';
import { ReplicatedLogs } from '../replication/log/replicated-logs.js';
import { SpoolDirectory } from '../replication/log/transfer/spool-directory.js';
import { EventualBuckets } from '../replication/quorum/eventual-buckets.js';
import type { ReplicationRuntime } from '../replication/runtime.js';
import { ScriptWatch } from '../replication/script-watch.js';
import { Starvation } from '../replication/starvation.js';
import { Backups } from '../services/backup/index.js';
import { SetAsideDirectory } from '../services/backup/set-aside-directory.js';
import { Waits } from '../services/blocking/waits.js';
import { ClusterLevel } from '../services/levels/cluster-level.js';
import { Channels } from '../services/pubsub/channels.js';
import { PeriodicBalance } from '../services/rebalance/periodic-balance.js';
import { Rebalancer } from '../services/rebalance/rebalancer.js';
import { Watches } from '../services/watch/index.js';
import { StoredHistories } from '../store/feed/stored-histories.js';
import type { ScriptNode } from '../store/scripts/script-node.js';
import { RecentReplies } from '../store/sessions/recent-replies.js';
import { SlotLoads } from '../store/slots/slot-loads.js';
import { createTopology } from '../topology/index.js';
import { holdsReplication } from '../topology/names.js';
import type { Topology } from '../topology/topology.js';
import type { WriteAheadLog } from '../wal/types.js';
import { hasHandedOverAll } from './cleaning.js';
import type { ClockFile } from './directory/clock-file.js';
import type { DirectoryFiles } from './directory/directory-files.js';
import { ReplicaSurveys } from './directory/replica-surveys.js';
import { RollbackCheck } from './directory/rollback-check.js';
import type { Starts } from './directory/starts.js';
import { LeaderGossip } from './leader-gossip.js';
import type { LifecycleControl } from './lifecycle-control.js';
import { Links } from './links.js';
import { readPeerCredentials } from './peer-access.js';
import { PeerListener } from './peer-listener.js';
import { PeerMessages } from './peer-messages.js';
import { Router } from './routing/router.js';
import { LoadMeter } from './statistics/load-meter.js';
import { Reports } from './statistics/reports.js';

/** How often an idle node ticks the parts that store and replicate data. */
const MAINTENANCE_MS = 1000;

/** Resources that were opened before the node was created. The node closes them. */
export interface NodeResources {
  readonly self: NodeDescription;
  readonly log: WriteAheadLog;
  readonly mirror: DirectoryMirror | undefined;
  readonly diskSpaceMonitor: DiskSpaceMonitor;
  /** Number of damaged regions of the log that were repaired at startup. */
  readonly repairedLocations: number;
  readonly starts: Starts;
  readonly clockFile: ClockFile;
  readonly files: DirectoryFiles;
  readonly level: NodeLevel;
  readonly engines: EngineHost;
  /** The users in the configuration. */
  readonly users: readonly UserDescription[];
  readonly skippedCommands: ReadonlySet<string> | undefined;
  readonly releaseDirectory: () => void;
  readonly lockGuard: LockGuard | undefined;
  readonly logProtocols: readonly LogProtocol[];
}

/** A part with periodic work. */
interface TickedPart {
  /** `lateMs` is the delay of this tick. */
  tick(nowMs: number, lateMs: number): void;
  /** The periodic work that continues while the node is idle. Default: none. */
  beat?(nowMs: number): void;
}

export class NodeParts {
  readonly env: Env;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly self: NodeId;
  /** The data directory. */
  readonly directory: string;
  readonly engines: EngineHost;
  readonly loads: SlotLoads;
  readonly histories: StoredHistories;
  readonly spools: SpoolDirectory;
  readonly setAside: SetAsideDirectory;
  readonly known: KnownMap;
  readonly level: NodeLevel;
  readonly conditions: ConditionWaiter;
  readonly peerAccess: PeerAccess;
  readonly peers: PeerHub;
  readonly diskSpace: ClusterDiskSpace;
  readonly time: ClusterTime;
  readonly driver: Driver;
  readonly busy: BusyNotices;
  readonly membership: Membership;
  readonly checkpointer: Checkpointer;
  readonly leaders: Leaders;
  readonly leaderGossip: LeaderGossip;
  readonly topology: Topology;
  readonly links: Links;
  readonly logs: ReplicatedLogs;
  readonly eventual: EventualBuckets;
  readonly runtimes: readonly ReplicationRuntime[];
  readonly failovers: Failovers;
  readonly epochs: ShardEpochs;
  readonly damageLog: DamageLog;
  readonly router: Router;
  readonly scrubber: Scrubber;
  readonly compactor: Compactor;
  readonly tidier: Tidier;
  readonly damage: DamageMonitor;
  readonly rebalancer: Rebalancer;
  readonly backups: Backups;
  readonly channels: Channels;
  readonly scriptNode: ScriptNode;
  readonly reports: Reports;
  readonly clusterLevel: ClusterLevel;
  readonly watches: Watches;
  readonly waits: Waits;
  readonly rollbackCheck: RollbackCheck;
  readonly messages: PeerMessages;
  readonly #clockFile: ClockFile;
  readonly #timing: LogTiming;
  readonly #heartbeats: HeartbeatSchedule;
  /** The parts, in the order in which they are ticked. */
  readonly #ticked: readonly TickedPart[];
  /** The parts among them that an idle node ticks only once a second. */
  readonly #maintenance: ReadonlySet<TickedPart>;
  /** The parts in the order in which they receive a newer map. */
  readonly #following: readonly { follow(map: ClusterMap): void }[];
  /** Parts with requests in flight, in the order in which the requests fail when the node stops. */
  readonly #requested: readonly { stop(): void }[];
  #nextMaintenanceMs = 0;

  constructor(
    configuration: NodeConfiguration,
    env: Env,
    logger: Logger,
    {
      self,
      log,
      starts,
      clockFile,
      level,
      engines,
      mirror,
      diskSpaceMonitor,
      logProtocols,
      users,
      skippedCommands,
    }: NodeResources,
    lifecycle: LifecycleControl,
  ) {
    const { clock } = env;
    const { cluster, storage } = configuration;
    this.env = env;
    this.clock = clock;
    this.logger = logger;
    this.self = self.id;
    this.directory = configuration.node.dataDir;
    this.engines = engines;
    this.loads = new SlotLoads(clock.monotonicMs());
    this.histories = new StoredHistories({
      disk: env.disk,
      clock,
      logger,
      directory: `${this.directory}/history`,
      owner: self.incarnation,
    });
    this.#timing = {
      electionTimeoutMs: cluster.electionTimeoutMs,
      leaderSilenceMs: cluster.leaderSilenceMs,
      heartbeatIntervalMs: cluster.heartbeatIntervalMs,
      leaseReads: cluster.leaseReads,
      maxAppendBytes: LIMITS.maxAppendBytes,
      maxInflightAppends: LIMITS.maxInflightAppends,
      maxInflightAppendBytes: LIMITS.maxInflightAppendBytes,
      maxUncommittedBytes: LIMITS.maxUncommittedBytes,
    };
    this.known = new KnownMap(env.disk, this.directory);
    this.conditions = new ConditionWaiter(clock, () => lifecycle.noteActivity());
    // Link events concern parts that are created later, so the listener looks them up on this object.
    const listener = new PeerListener(this, lifecycle, { self, clusterName: cluster.name, starts, logger });
    this.peerAccess = {
      credentials: readPeerCredentials(configuration),
      hasConfiguredUsers: users.length > 0,
      getMap: () => this.known.latest ?? lifecycle.storedMap,
    };
    this.peers = new PeerHub(env, self.id, self.incarnation, listener, this.peerAccess);
    this.level = level;
    this.peers.onLevelRaise(level.inUse);
    level.addListener(this.peers);
    this.diskSpace = new ClusterDiskSpace({
      self: self.id,
      clock,
      peers: this.peers,
      watch: diskSpaceMonitor,
    });
    this.spools = new SpoolDirectory({
      env,
      logger,
      engines,
      diskSpace: this.diskSpace,
      directory: `${this.directory}/spool`,
    });
    this.#clockFile = clockFile;
    const startMs = clockFile.computeStartMs(clock.wallMs());
    this.time = new ClusterTime(self.id, this.peers.boot, startMs, clock.monotonicMs());
    this.setAside = new SetAsideDirectory({
      self: self.id,
      env,
      logger,
      level,
      time: this.time,
      clusterName: cluster.name,
      dataDir: this.directory,
      getFreeBytes: () => diskSpaceMonitor.space?.freeBytes,
    });
    this.#heartbeats = new HeartbeatSchedule(cluster.heartbeatIntervalMs, this.time);
    this.driver = new Driver(clock, log, this.peers, (error) => lifecycle.fail(error));
    this.driver.addParticipant({ beginIteration: () => starts.record(), endIteration: () => {} });
    this.busy = new BusyNotices({
      self: self.id,
      clock,
      peers: this.peers,
      leaderSilenceMs: Math.min(cluster.leaderSilenceMs, cluster.electionTimeoutMs),
      hasLogs: () => this.logs.runtimes.length > 0,
    });
    this.membership = new Membership({
      env,
      self: self.id,
      peers: this.peers,
      // A pause that a leader survives must not fail the requests of eventual buckets either.
      timing: { minSuspicionMs: cluster.leaderSilenceMs },
      isIdle: () => this.isIdle,
      isBusy: (node) => this.busy.isBusy(node, clock.monotonicMs()),
    });
    this.checkpointer = new Checkpointer({
      clock,
      engines,
      log,
      mirror,
      intervalMs: storage.checkpointIntervalMs,
      phase: hash32(Buffer.from(self.id)) / 2 ** 32,
      onFailure: (error) => lifecycle.fail(error),
    });
    diskSpaceMonitor.serve({ engines, log, checkpointer: this.checkpointer });
    const disk = new DiskWatch(this, cluster.electionTimeoutMs);
    const starvation = new Starvation(this);
    const damageLog = new DamageLog(logger, this.known);
    this.damageLog = damageLog;
    this.epochs = new ShardEpochs({
      disk: env.disk,
      directory: this.directory,
      logger,
      known: this.known,
      onRaised: (epoch) => this.failovers.takeovers.spread(epoch),
      onFailure: (error) => lifecycle.fail(error),
    });
    const shared = {
      env,
      logger,
      self: self.id,
      peers: this.peers,
      driver: this.driver,
      time: this.time,
      known: this.known,
      conditions: this.conditions,
      membership: this.membership,
      checkpointer: this.checkpointer,
    };
    this.leaders = new Leaders({ ...shared, clock, isIdle: () => this.isIdle });
    this.reports = new Reports(this);
    this.topology = createTopology(cluster.topology, {
      ...shared,
      self,
      directory: this.directory,
      isFirstStart: starts.line.number === 1,
      wasCopied: starts.wasCopied,
      cluster,
      buckets: configuration.buckets,
      users,
      replicas: new ReplicaSurveys(this, logProtocols),
      // The map is decided by a log whose replica belongs to the topology, so the logs are created after it.
      mapLeader: () => this.logs.getLeader(0),
      hasMigratedAll: (group) => hasHandedOverAll(this.logs, group),
      notServing: () => lifecycle.notServing,
      onMap: (map) => lifecycle.applyMap(map),
      onFailure: (error) => lifecycle.fail(error),
    });
    this.links = new Links({ ...shared, clock, self, topology: this.topology });
    this.scriptNode = {
      limits: configuration.limits,
      subscriptions: () => this.channels.subscriptions,
      info: undefined,
    };
    const replicated = {
      ...shared,
      log,
      engines,
      level,
      loads: this.loads,
      scriptNode: this.scriptNode,
      clientClock: new ClientClock(clock, this.time),
      diskSpace: this.diskSpace,
      topology: this.topology,
      leaders: this.leaders,
      mayLackWrites: starts.mayLackWrites,
      onRecordLost: (bucketId: number, key: string) => damageLog.recordLost(bucketId, key),
    };
    this.logs = new ReplicatedLogs(
      {
        ...replicated,
        disk,
        starvation,
        histories: this.histories,
        spools: this.spools,
        setAside: this.setAside,
        busy: this.busy,
        scriptWatch: new ScriptWatch(env, logger, configuration.limits.scriptTimeoutMs),
        recentReplies: new RecentReplies(),
        skippedCommands,
        heartbeats: this.#heartbeats,
        timing: this.#timing,
        throttle: new MigrationThrottle(cluster.moveBytesPerSecond),
        rounds: new MigrationRounds(() => this.#canReachAllNodes()),
        compareIntervalMs: storage.scrubIntervalMs,
        divergence: damageLog,
        epochs: this.epochs,
        noteActivity: () => lifecycle.noteActivity(),
        onFatal: (logNumber, error) => lifecycle.fail(failureOfGroup(toGroupId(logNumber), error)),
      },
      logProtocols,
    );
    this.eventual = new EventualBuckets({
      ...replicated,
      settings: configuration.quorum,
      // A wait for records that cannot exist would keep the node from recording that its logs have caught up.
      mayLackWrites: starts.mayLackWrites && holdsReplication(cluster.topology, 'quorum'),
      lacksRecords: starts.lacksRecords,
    });
    this.runtimes = [...this.logs.runtimes, this.eventual];
    this.membership.onChange(({ node, state, reachable }) => {
      logger.debug({ peer: node, state, reachable }, 'member');
      for (const runtime of this.runtimes) runtime.setReachable(node, reachable);
    });
    this.router = new Router(this);
    this.failovers = new Failovers(this);
    this.rebalancer = new Rebalancer(this);
    this.backups = new Backups(this);
    this.channels = new Channels(this);
    this.clusterLevel = new ClusterLevel(this, lifecycle, cluster);
    this.leaderGossip = new LeaderGossip(this, cluster.topology === 'managed');
    this.watches = new Watches(this);
    this.waits = new Waits(this);
    const onDamaged: ScrubberOptions['onDamaged'] = (table, slot, error, isLost) => {
      logger.error(
        { table, slot, error: error.message },
        'a slot is damaged on the disk, and reads of it may fail until it is repaired: check the disk for faults',
      );
      const bucketId = parseBucketId(table);
      if (isLost && bucketId !== undefined) this.logs.repairSlot(bucketId, slot);
    };
    const collections = new CollectionScrubber(this);
    this.scrubber = new Scrubber({
      clock,
      engines,
      intervalMs: storage.scrubIntervalMs,
      collections,
      onDamaged,
    });
    this.compactor = new Compactor(this);
    this.tidier = new Tidier({ ...this, log, onDamaged, intervalMs: storage.checkpointIntervalMs });
    this.damage = new DamageMonitor(this);
    this.rollbackCheck = new RollbackCheck({
      ...this,
      self,
      starts,
      electionTimeoutMs: cluster.electionTimeoutMs,
    });
    this.messages = new PeerMessages(this, lifecycle);
    const loadMeter = new LoadMeter(this, clock.monotonicMs());

    const replicating = [this.driver, disk, this.diskSpace, ...this.runtimes];
    const storing = [
      this.checkpointer,
      this.scrubber,
      this.damage,
      this.histories,
      ...(mirror === undefined ? [] : [mirror]),
    ];
    this.#ticked = [
      this.peers,
      this.busy,
      starvation,
      ...replicating,
      loadMeter,
      this.membership,
      ...storing,
      this.backups,
      this.watches,
      this.waits,
      this.topology,
      this.clusterLevel,
      this.failovers,
      this.logs,
      this.rebalancer,
      new PeriodicBalance({ ...this, everyMs: cluster.rebalanceEveryMs }, this.rebalancer),
      this.leaders,
      this.leaderGossip,
      this.conditions,
    ];
    this.#maintenance = new Set<TickedPart>([...replicating, ...storing]);
    this.#following = [
      { follow: ({ nodes }) => log.setHasPeers(nodes.length > 1) },
      this.links,
      this.histories,
      ...this.runtimes,
      this.leaderGossip,
      this.leaders,
      this.channels,
      this.waits,
    ];
    this.#requested = [
      this.waits,
      this.router,
      ...this.runtimes,
      this.backups,
      this.channels,
      this.watches,
      this.conditions,
      this.topology,
    ];
  }

  /** Whether the node sends heartbeats and reports at the longer intervals of an idle one. */
  get isIdle(): boolean {
    return this.#heartbeats.isIdle;
  }

  /** Returns whether this node can reach all other nodes of the map. */
  #canReachAllNodes(): boolean {
    return this.known.current?.nodes.every(({ id }) => this.membership.reachable(id)) === true;
  }

  /** Returns whether no operation is in flight that needs every tick. */
  isAtRest(): boolean {
    return (
      !this.rollbackCheck.isHeld &&
      !this.driver.isSyncing &&
      this.known.latest === this.known.current &&
      !this.checkpointer.isRunning &&
      this.conditions.isEmpty &&
      !this.engines.isRecounting &&
      this.watches.isAtRest &&
      this.waits.isAtRest &&
      this.runtimes.every((runtime) => runtime.isIdle())
    );
  }

  /** Returns when the next tick is needed if nothing happens before. */
  nextDueMs(isAtRest: boolean): number {
    const { heartbeatIntervalMs, leaderSilenceMs = Number.POSITIVE_INFINITY } = this.#timing;
    // The heartbeat interval is lengthened only if one heartbeat may then be late without triggering an election.
    this.#heartbeats.isIdle = isAtRest && 2 * IDLE_FACTOR * heartbeatIntervalMs <= leaderSilenceMs;
    this.#heartbeats.mayAnnouncePause = this.level.inUse >= IDLE_HEARTBEAT_LEVEL;
    return Math.min(
      this.#heartbeats.nextMs,
      this.logs.nextDueMs(),
      this.membership.nextDueMs(),
      this.scrubber.nextDueMs,
    );
  }

  planTick(dueMs: number): void {
    this.#heartbeats.nextTickMs = dueMs;
    this.membership.planTick(dueMs);
    this.busy.planTick(dueMs);
  }

  /** `lateMs` is the delay of this tick. `isUnused` means that the node rests, and has had no recent request. */
  tick(lateMs: number, isUnused: boolean): void {
    const nowMs = this.clock.monotonicMs();
    this.storeClock();
    if (this.rollbackCheck.isHeld) {
      this.rollbackCheck.tick(nowMs);
      return;
    }
    this.rollbackCheck.settle();
    const isMaintenanceDue = !isUnused || nowMs >= this.#maintenanceDueMs;
    if (isMaintenanceDue) this.#nextMaintenanceMs = nowMs + MAINTENANCE_MS;
    for (const part of this.#ticked)
      if (isMaintenanceDue || !this.#maintenance.has(part)) part.tick(nowMs, lateMs);
      else part.beat?.(nowMs);
    this.driver.schedule();
  }

  /** Stores cluster time, and how far the wall clock is ahead of the time by which keys expire. */
  storeClock(): void {
    const nowMs = this.clock.monotonicMs();
    const wallMs = this.clock.wallMs();
    // A log is ahead after a start with a wall clock that was behind. The next start must catch up with it to count its downtime.
    let timeMs = this.time.at(nowMs);
    for (const replica of this.logs.allData()) timeMs = Math.max(timeMs, replica.getTimeMs(nowMs));
    this.#clockFile.update({ wallMs, timeMs }, nowMs, this.time.isShared ? this.time.at(nowMs) : undefined);
  }

  /** When an idle node next has to do more than send heartbeats. */
  get #maintenanceDueMs(): number {
    return Math.min(this.#nextMaintenanceMs, this.logs.nextDueMs(), this.scrubber.nextDueMs);
  }

  /** Passes a newer map to all parts. Also called when the node starts to serve. */
  follow(map: ClusterMap): void {
    this.env.revisions?.endEpoch();
    for (const part of this.#following) part.follow(map);
    this.driver.schedule();
  }

  /** Fails all requests in flight. No new ones may follow. */
  endRequests(): void {
    this.env.revisions?.endEpoch();
    for (const part of this.#requested) part.stop();
  }
}

function failureOfGroup(group: number, error: unknown): Error {
  const message = `group ${group}: ${asError(error).message}`;
  if (!(error instanceof QuoinError)) return new Error(message, { cause: error });
  return new QuoinError(error.code, message, { cause: error, remedy: error.remedy });
}
