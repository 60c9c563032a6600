/** Reads the state of a node and of its cluster from the node's parts. */

import type { KnownUsers } from '../access/user.js';
import { describeRestoring, RESTORE_MARK_KEY, RESTORE_RUNS_LEVEL } from '../base/restore-mark.js';
import type { ClusterMap, NodeDescription } from '../cluster/map.js';
import type { NodeConfiguration } from '../config/types.js';
import { getReplication } from '../keyspace/replication-kinds/index.js';
import type { NodeId } from '../protocol/log-core.js';
import type { GroupStatus } from '../replication/log/group-status.js';
import { hasUnfinishedRestore } from '../replication/log/replica/writes/restore-fence.js';
import type { RingPosition } from '../topology/topology.js';
import { LateWrites } from './failover/late-writes.js';
import { IsolationMonitor } from './isolation.js';
import type { NodeLifecycle } from './lifecycle.js';
import type { NodeParts, NodeResources } from './parts.js';
import type { ClientTraffic } from './statistics/client-traffic.js';
import { measureQueues, type QueueReport } from './statistics/queue-statistics.js';
import { RateHistory } from './statistics/rate-history.js';
import type { DiskStatus, NodeCounters, NodeState, StatusApi } from './types.js';

export class StatusService implements StatusApi {
  readonly lifecycle: StatusApi['lifecycle'];
  readonly level: StatusApi['level'];
  readonly membership: StatusApi['membership'];
  readonly peers: StatusApi['peers'];
  readonly renewals: StatusApi['renewals'];
  readonly eventual: StatusApi['eventual'];
  readonly engines: StatusApi['engines'];
  readonly loads: StatusApi['loads'];
  readonly reports: StatusApi['reports'];
  readonly transfers: StatusApi['transfers'];
  readonly traffic: ClientTraffic;
  readonly rates: RateHistory;
  readonly isolation: IsolationMonitor;
  readonly lateWrites: LateWrites;
  readonly #lifecycle: NodeLifecycle;
  readonly #parts: NodeParts;
  readonly #configuration: NodeConfiguration;
  readonly #resources: NodeResources;

  constructor(
    lifecycle: NodeLifecycle,
    configuration: NodeConfiguration,
    resources: NodeResources,
    traffic: ClientTraffic,
  ) {
    const { parts } = lifecycle;
    this.#lifecycle = lifecycle;
    this.#parts = parts;
    this.#configuration = configuration;
    this.#resources = resources;
    this.lifecycle = lifecycle;
    this.level = parts.clusterLevel;
    this.membership = parts.membership;
    this.peers = parts.peers;
    this.renewals = parts.topology.renewals;
    this.eventual = parts.eventual;
    this.engines = parts.engines;
    this.loads = parts.loads;
    this.reports = parts.reports;
    this.transfers = parts.leaders.transfers;
    this.traffic = traffic;
    this.rates = new RateHistory(this);
    lifecycle.watchTicks(() => this.rates.tick());
    lifecycle.watchTicks((_lateMs, nowMs) => traffic.keys.tick(nowMs));
    this.isolation = new IsolationMonitor(parts, configuration.cluster.electionTimeoutMs);
    this.lateWrites = new LateWrites(parts, this.isolation, configuration.cluster);
    lifecycle.watchTicks((lateMs, nowMs) => {
      if (lifecycle.phase === 'serving') this.isolation.tick(lateMs, nowMs);
      if (lifecycle.phase !== 'starting') this.lateWrites.tick(nowMs);
    });
  }

  state(): NodeState {
    const { phase, reason } = this.#lifecycle;
    return { phase, reason };
  }

  ready(): boolean {
    return this.#lifecycle.phase === 'serving' && this.#lifecycle.readinessReasons().length === 0;
  }

  self(): NodeDescription {
    return this.#resources.self;
  }

  map(epoch?: number): ClusterMap | undefined {
    const { known } = this.#parts;
    return epoch === undefined ? known.current : known.at(epoch);
  }

  users(): KnownUsers {
    const { known, topology } = this.#parts;
    // Revoked rights must not wait for a disk that hangs.
    const map = known.latest ?? this.#lifecycle.storedMap;
    if (map !== undefined) return this.#lifecycle.entries.holdsClients ? 'unknown' : map.users;
    if (!topology.isFirst) return 'unknown';
    const { users } = this.#resources;
    const { join, topology: name } = this.#configuration.cluster;
    if (users.length > 0 && (name === 'static' || join.length <= 1)) return users;
    // The configuration may be older than the users of the cluster, and this directory may be new, so the other nodes have to be asked.
    return join.length === 0 ? 'none yet' : 'unknown';
  }

  clusterTimeMs(): number {
    return this.#parts.time.at(this.#parts.clock.monotonicMs());
  }

  disk(): DiskStatus {
    const { state, space } = this.#resources.diskSpaceMonitor;
    return { state, ...space };
  }

  listSetAsideFiles(): string[] {
    return this.#parts.setAside.list();
  }

  describeUnfinishedRestores(): string[] {
    const { known, logs, eventual } = this.#parts;
    if (this.#lifecycle.phase !== 'serving') return [];
    // A follower may still have the mark of a restore that has just ended.
    return [...known.bucketsById.values()]
      .filter(
        ({ id, replication }) =>
          logs.ledFor(replication).some(({ machine }) => hasUnfinishedRestore(machine, id)) ||
          eventual.holdsKey(id, Buffer.from(RESTORE_MARK_KEY)),
      )
      .map((bucket) =>
        describeRestoring(
          bucket.name,
          this.level.inUse >= RESTORE_RUNS_LEVEL && getReplication(bucket).linearizable,
        ),
      );
  }

  measureQueues(): QueueReport {
    const { known, logs, clock } = this.#parts;
    const buckets = [...known.bucketsById.values()].flatMap((bucket) => {
      const group = bucket.slot === undefined ? undefined : known.current?.slotOwners[bucket.slot];
      if (group === undefined || this.#lifecycle.phase !== 'serving') return [];
      const replica = logs.data(logs.getLogNumber(group, bucket.replication));
      // A replica that is cut off would report jobs that have long been completed.
      return replica?.isReady === true && !this.isolation.isCutOff(bucket)
        ? [{ bucket, machine: replica.machine }]
        : [];
    });
    return measureQueues(buckets, clock.wallMs(), this.clusterTimeMs());
  }

  ringPosition(): RingPosition | undefined {
    return this.#parts.topology.ringPosition;
  }

  groupStatus(): GroupStatus[] {
    const map = this.#parts.known.current;
    if (map === undefined) return [];
    const groups = this.#parts.logs.status(map);
    if (this.#parts.logs.runtimes.length > 0) return groups;
    return groups.map((status) => ({ ...status, leader: this.#parts.logs.getLeader(status.group) }));
  }

  counters(): NodeCounters {
    const log = this.#resources.log.statistics();
    const peers = this.#parts.peers.statistics();
    const bounds = this.eventual.statistics()?.bounds;
    let entriesApplied = 0;
    let expiredKeys = 0;
    let evictedKeys = bounds === undefined ? 0 : bounds.removed + bounds.obeyed;
    for (const replica of this.#parts.logs.allData()) {
      entriesApplied += replica.entriesApplied;
      expiredKeys += replica.machine.feed.expiredKeys;
      evictedKeys += replica.machine.feed.evictedKeys;
    }
    return {
      startedAtMs: this.#lifecycle.startedAtMs,
      commandsProcessed: this.#parts.router.requests + this.traffic.localReads,
      commandsForwarded: this.#parts.logs.requestsForwarded,
      reads: this.#parts.router.reads + this.traffic.localReads,
      writes: this.#parts.router.writes,
      entriesApplied,
      expiredKeys,
      evictedKeys,
      ...this.#parts.damage.counters(),
      scrubbedBytes: this.#parts.scrubber.scrubbedBytes,
      elections: this.#parts.leaders.elections,
      discardedWrites: this.#parts.damageLog.discardedWrites,
      framesSent: peers.framesSent,
      framesReceived: this.#parts.peers.framesReceived,
      peerBytesSent: peers.bytesSent,
      peerBytesReceived: this.#parts.peers.bytesReceived,
      checkpoints: this.#parts.checkpointer.completedCount,
      logBytes: log.sizeBytes,
      logWrittenBytes: log.bytesWritten,
      logSyncs: log.syncs,
      logSyncMs: log.syncMs,
      logTotalSyncMs: log.totalSyncMs,
      logCopies: this.#resources.mirror?.copies ?? 1,
      logRepairedPlaces: this.#resources.repairedLocations,
      memoryBytes: this.#resources.engines.memoryBytes(),
      dataBytes: this.#resources.engines.dataBytes(),
    };
  }

  peerConnected(node: NodeId): boolean {
    return node === this.#parts.self || this.#parts.peers.connected(node);
  }

  getPeerStart({ id, incarnation }: NodeDescription): number | undefined {
    return this.#resources.starts.seen(id, incarnation)?.number;
  }

  digestOfSlot(slot: number): number {
    const { logs, known } = this.#parts;
    return logs.computeDigest(slot, known.current?.slotOwners[slot] ?? 0);
  }
}
