/**
 * The parts of a node, and the order in which they run. A part holds references to the parts that it uses, so it is created after
 * them. `life.ts` decides when the parts start, run and stop.
 */

import type { UserDescription } from '../access/user.js';
import { asError, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Logger } from '../base/logger.js';
import type { NodeLevel } from '../base/node-level.js';
import { KnownMap } from '../cluster/known-map.js';
import type { ClusterMap, NodeDescription } from '../cluster/map.js';
import type { EngineHost } from '../engine/engine-host.js';
import { bucketOfTable } from '../engine/table-names.js';
import type { Clock, Env } from '../env/env.js';
import type { WriteAheadLog } from '../log/types.js';
import { Membership } from '../peers/membership.js';
import { PeerHub } from '../peers/peer-hub.js';
import { HeartbeatPace, REST_FACTOR } from '../protocol/heartbeat-pace.js';
import type { NodeId } from '../protocol/log-core.js';
import { ClusterTime } from '../protocol/time/cluster-time.js';
import { BusyNotices } from '../replication/busy-notices.js';
import { Checkpointer } from '../replication/checkpointer.js';
import { ClientClock } from '../replication/client-clock.js';
import { Conditions } from '../replication/conditions.js';
import { DiskWatch } from '../replication/disk-watch.js';
import { Failovers } from '../replication/log/failovers.js';
import { Leaders } from '../replication/log/leaders.js';
import { groupOfLog, type LogProtocol } from '../replication/log/log-protocol.js';
import type { LogTiming } from '../replication/log/replica-host.js';
import { ReplicatedLogs } from '../replication/log/replicated-logs.js';
import { MovePace } from '../replication/log/slot-moves/move-pace.js';
import { MoveRounds } from '../replication/log/slot-moves/move-rounds.js';
import { Pump } from '../replication/pump.js';
import { EventualBuckets } from '../replication/quorum/eventual-buckets.js';
import type { ReplicationRuntime } from '../replication/runtime.js';
import { ScriptWatch } from '../replication/script-watch.js';
import { StoredHistories } from '../store/feed/stored-histories.js';
import { RecentReplies } from '../store/recent-replies.js';
import type { ScriptNode } from '../store/scripts/script-node.js';
import { SlotLoads } from '../store/slots/slot-loads.js';
import { createTopology } from '../topology/index.js';
import type { Topology } from '../topology/topology.js';
import { Backups } from './backup/index.js';
import { Channels } from './channels/channels.js';
import { hasGivenAll } from './cleaning.js';
import { CollectionScrubber } from './collection-scrubber.js';
import type { NodeConfiguration } from './configuration/types.js';
import { Continuity } from './continuity.js';
import { DamageLog } from './damage-log.js';
import { DamageWatch } from './damage-watch.js';
import { ClusterRoom } from './disk-room/cluster-room.js';
import type { RoomWatch } from './disk-room/room-watch.js';
import { ClusterLevel } from './levels/cluster-level.js';
import type { LifeControl } from './life-control.js';
import { Links } from './links.js';
import { LoadMeter } from './load-meter.js';
import type { Mirror } from './mirror/mirror.js';
import { PeerListener } from './peer-listener.js';
import { PeerMessages } from './peer-messages.js';
import { PeriodicBalance } from './rebalancing/periodic-balance.js';
import { Rebalancer } from './rebalancing/rebalancer.js';
import { Reports } from './reports.js';
import { Router } from './router.js';
import { Scrubber } from './scrubber.js';
import type { Starts } from './starts.js';
import { Waits } from './waits/waits.js';
import { Watches } from './watches/index.js';

/** How often an idle node ticks the parts that store and replicate data. */
const UPKEEP_MS = 1000;

/** Resources that were opened before the node was created. The node closes them. */
export interface NodeResources {
  readonly self: NodeDescription;
  readonly log: WriteAheadLog;
  readonly mirror: Mirror | undefined;
  readonly roomWatch: RoomWatch;
  /** Number of damaged regions of the log that were repaired at startup. */
  readonly repairedPlaces: number;
  readonly starts: Starts;
  readonly level: NodeLevel;
  readonly engines: EngineHost;
  /** The users in the configuration. */
  readonly users: readonly UserDescription[];
  readonly skippedCommands: ReadonlySet<string> | undefined;
  readonly releaseDirectory: () => void;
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
  readonly known: KnownMap;
  readonly level: NodeLevel;
  readonly conditions: Conditions;
  readonly peers: PeerHub;
  readonly room: ClusterRoom;
  readonly time: ClusterTime;
  readonly pump: Pump;
  readonly busy: BusyNotices;
  readonly membership: Membership;
  readonly checkpointer: Checkpointer;
  readonly leaders: Leaders;
  readonly topology: Topology;
  readonly links: Links;
  readonly logs: ReplicatedLogs;
  readonly eventual: EventualBuckets;
  readonly runtimes: readonly ReplicationRuntime[];
  readonly failovers: Failovers;
  readonly router: Router;
  readonly scrubber: Scrubber;
  readonly damage: DamageWatch;
  readonly rebalancer: Rebalancer;
  readonly backups: Backups;
  readonly channels: Channels;
  readonly scriptNode: ScriptNode;
  readonly reports: Reports;
  readonly clusterLevel: ClusterLevel;
  readonly watches: Watches;
  readonly waits: Waits;
  readonly continuity: Continuity;
  readonly messages: PeerMessages;
  readonly #timing: LogTiming;
  readonly #heartbeats: HeartbeatPace;
  /** The parts, in the order in which they are ticked. */
  readonly #ticked: readonly TickedPart[];
  /** The parts among them that an idle node ticks only once a second. */
  readonly #upkeep: ReadonlySet<TickedPart>;
  /** The parts in the order in which they receive a newer map. */
  readonly #following: readonly { follow(map: ClusterMap): void }[];
  /** Parts with requests in flight, in the order in which the requests fail when the node stops. */
  readonly #requested: readonly { stop(): void }[];
  #nextUpkeepMs = 0;

  constructor(
    configuration: NodeConfiguration,
    env: Env,
    logger: Logger,
    {
      self,
      log,
      starts,
      level,
      engines,
      mirror,
      roomWatch,
      logProtocols,
      users,
      skippedCommands,
    }: NodeResources,
    life: LifeControl,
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
    this.conditions = new Conditions(clock, () => life.noteActivity());
    // Link events concern parts that are created later, so the listener looks them up on this object.
    const listener = new PeerListener(this, life, { self, clusterName: cluster.name, starts, logger });
    this.peers = new PeerHub(env, self.id, self.incarnation, listener);
    this.level = level;
    this.peers.levelRises(level.inUse);
    level.addFollower(this.peers);
    this.room = new ClusterRoom({ self: self.id, clock, peers: this.peers, watch: roomWatch });
    this.time = new ClusterTime(self.id, this.peers.boot, clock.wallMs(), clock.monotonicMs());
    this.#heartbeats = new HeartbeatPace(cluster.heartbeatIntervalMs, this.time);
    this.pump = new Pump(clock, log, this.peers, (error) => life.fail(error));
    this.pump.invite({ beginTurn: () => starts.record(), endTurn: () => {} });
    this.busy = new BusyNotices({ self: self.id, clock, peers: this.peers, pump: this.pump });
    this.membership = new Membership({
      env,
      self: self.id,
      peers: this.peers,
      isAtRest: () => this.#heartbeats.isAtRest,
    });
    this.checkpointer = new Checkpointer({
      clock,
      engines,
      log,
      mirror,
      intervalMs: storage.checkpointIntervalMs,
      onFailure: (error) => life.fail(error),
    });
    roomWatch.serve({ engines, checkpointer: this.checkpointer });
    const disk = new DiskWatch(this.pump, this.checkpointer, cluster.electionTimeoutMs, logger);
    const damageLog = new DamageLog(logger, this.known);
    const shared = {
      env,
      logger,
      self: self.id,
      peers: this.peers,
      pump: this.pump,
      time: this.time,
      known: this.known,
      conditions: this.conditions,
      membership: this.membership,
      checkpointer: this.checkpointer,
    };
    this.leaders = new Leaders({ ...shared, clock });
    this.topology = createTopology(cluster.topology, {
      ...shared,
      self,
      directory: this.directory,
      isFirstStart: starts.line.number === 1,
      cluster,
      buckets: configuration.buckets,
      users,
      // The map is decided by a log whose replica belongs to the topology, so the logs are created after it.
      mapLeader: () => this.logs.leaderOf(0),
      hasGivenAll: (group) => hasGivenAll(this.logs, group),
      notServing: () => life.notServing,
      onMap: (map) => life.adoptMap(map),
      onFailure: (error) => life.fail(error),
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
      room: this.room,
      topology: this.topology,
      leaders: this.leaders,
      isInDoubt: starts.isInDoubt,
      onRecordLost: (bucketId: number, key: string) => damageLog.recordLost(bucketId, key),
    };
    this.logs = new ReplicatedLogs(
      {
        ...replicated,
        disk,
        histories: this.histories,
        busy: this.busy,
        scriptWatch: new ScriptWatch(env, logger, configuration.limits.scriptTimeoutMs),
        recentReplies: new RecentReplies(),
        skippedCommands,
        heartbeats: this.#heartbeats,
        timing: this.#timing,
        pace: new MovePace(cluster.moveBytesPerSecond),
        rounds: new MoveRounds(() => this.#reachesAll()),
        compareIntervalMs: storage.scrubIntervalMs,
        divergence: damageLog,
        noteActivity: () => life.noteActivity(),
        onFatal: (logNumber, error) => life.fail(failureOfGroup(groupOfLog(logNumber), error)),
      },
      logProtocols,
    );
    this.eventual = new EventualBuckets({
      ...replicated,
      settings: configuration.quorum,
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
    this.reports = new Reports(this);
    this.clusterLevel = new ClusterLevel(this, life, cluster);
    this.watches = new Watches(this);
    this.waits = new Waits(this);
    this.scrubber = new Scrubber({
      clock,
      engines,
      intervalMs: storage.scrubIntervalMs,
      collections: new CollectionScrubber(this),
      onDamaged: (table, slot, error, isLost) => {
        logger.error({ table, slot, error: error.message }, 'a slot is damaged on the disk');
        const bucketId = bucketOfTable(table);
        if (isLost && bucketId !== undefined) this.logs.repairSlot(bucketId, slot);
      },
    });
    this.damage = new DamageWatch(this);
    this.continuity = new Continuity({
      ...this,
      self,
      starts,
      electionTimeoutMs: cluster.electionTimeoutMs,
    });
    this.messages = new PeerMessages(this, life);
    const loadMeter = new LoadMeter(this, clock.monotonicMs());

    const replicating = [this.pump, disk, this.room, ...this.runtimes];
    const storing = [
      this.checkpointer,
      this.scrubber,
      this.damage,
      this.histories,
      ...(mirror === undefined ? [] : [mirror]),
    ];
    this.#ticked = [
      this.peers,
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
      this.rebalancer,
      new PeriodicBalance({ ...this, everyMs: cluster.rebalanceEveryMs }, this.rebalancer),
      this.leaders,
      this.conditions,
    ];
    this.#upkeep = new Set<TickedPart>([...replicating, ...storing]);
    this.#following = [this.links, this.histories, ...this.runtimes, this.leaders, this.channels, this.waits];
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

  /** Returns whether this node can reach all other nodes of the map. */
  #reachesAll(): boolean {
    return this.known.current?.nodes.every(({ id }) => this.membership.reachable(id)) === true;
  }

  /** Returns whether no operation is in flight that needs every tick. */
  isAtRest(): boolean {
    return (
      !this.continuity.isHeld &&
      !this.pump.isSyncing &&
      !this.checkpointer.isRunning &&
      this.conditions.isEmpty &&
      this.watches.isAtRest &&
      this.runtimes.every((runtime) => runtime.isAtRest())
    );
  }

  /** Returns when the next tick is needed if nothing happens before. */
  nextDueMs(isAtRest: boolean): number {
    const { heartbeatIntervalMs, leaderSilenceMs = Number.POSITIVE_INFINITY } = this.#timing;
    // The heartbeat interval is lengthened only if one heartbeat may then be late without triggering an election.
    this.#heartbeats.isAtRest = isAtRest && 2 * REST_FACTOR * heartbeatIntervalMs <= leaderSilenceMs;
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
  }

  /** `lateMs` is the delay of this tick. `isResting` means that nothing has happened since the previous one. */
  tick(lateMs: number, isResting: boolean): void {
    const nowMs = this.clock.monotonicMs();
    if (this.continuity.isHeld) {
      this.continuity.tick(nowMs);
      return;
    }
    this.continuity.settle();
    const isUpkeepDue = !isResting || nowMs >= this.#upkeepDueMs;
    if (isUpkeepDue) this.#nextUpkeepMs = nowMs + UPKEEP_MS;
    for (const part of this.#ticked)
      if (isUpkeepDue || !this.#upkeep.has(part)) part.tick(nowMs, lateMs);
      else part.beat?.(nowMs);
    this.pump.schedule();
  }

  /** When an idle node next has to do more than send heartbeats. */
  get #upkeepDueMs(): number {
    return Math.min(this.#nextUpkeepMs, this.logs.nextDueMs(), this.scrubber.nextDueMs);
  }

  /** Passes a newer map to all parts. Also called when the node starts to serve. */
  follow(map: ClusterMap): void {
    for (const part of this.#following) part.follow(map);
    this.pump.schedule();
  }

  /** Fails all requests in flight. No new ones may follow. */
  endRequests(): void {
    for (const part of this.#requested) part.stop();
  }
}

function failureOfGroup(group: number, error: unknown): Error {
  const message = `group ${group}: ${asError(error).message}`;
  if (!(error instanceof QuoinError)) return new Error(message, { cause: error });
  return new QuoinError(error.code, message, { cause: error, remedy: error.remedy });
}
