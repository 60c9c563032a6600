/**
 * Swarm testing (Groce et al., 2012): each seed enables or disables every fault and draws its rate, so that seeds differ in kind
 * and not only in chance. One run with all faults finds less than many runs with a few faults each.
 *
 * Invariant: everything in a run follows from (seed, nodes, steps) through `draws/` and the generators that it seeds.
 */

import type { BucketEngine } from '../src/engine/engines.js';
import type { ReplicationName } from '../src/keyspace/replication-kinds/index.js';
import type { EvictionPolicy } from '../src/keyspace/types.js';
import type { QuorumConfiguration } from '../src/replication/quorum/settings.js';
import type { TopologyName } from '../src/topology/names.js';
import type { SyncMode } from '../src/wal/types.js';
import type { PresetName } from './draws/shipped.js';
import type { DiskFaults } from './env/disk.js';
import type { NetworkFaults } from './env/network-faults.js';
import type { LimitChanges } from './limits.js';

/** The configuration of eventual buckets. */
export interface QuorumSwarm extends QuorumConfiguration {
  readonly engine: BucketEngine;
  readonly readRepair: boolean;
  readonly hintedHandoff: boolean;
  /** False: hints alone must make replicas equal, and only faults occur that hints can repair. */
  readonly antiEntropy: boolean;
}

/** The buckets beside `default` that have clients. In a preset, `default` itself may be one of the eventual ones. */
export interface BucketNames {
  /** A bucket whose quorums overlap. */
  readonly eventual: string;
  /** A bucket in which a single replica is enough. */
  readonly loose: string;
  /** A second linearizable bucket, which exists in some runs. */
  readonly second: string;
}

export type LastingFault = 'none' | 'hanging disk' | 'broken link' | 'full disk';

/** The faults and clients of a run. Names that end in `EveryMs` are mean intervals in virtual milliseconds; 0: never. */
export interface Swarm {
  /** Determines how the cluster map is decided. A ring (`chord`) has only eventual buckets, a `static` store only ones with a primary. */
  readonly topology: TopologyName;
  /** The preset whose nodes, buckets and settings the run has; '': the seed draws them. */
  readonly preset: PresetName | '';
  readonly buckets: BucketNames;
  /** An operator doubles or halves the shards. */
  readonly reshardEveryMs: number;
  /** Limits that are smaller than in production. */
  readonly limits: LimitChanges;
  readonly network: NetworkFaults;
  readonly disk: DiskFaults;
  readonly quorum: QuorumSwarm;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly checkpointIntervalMs: number;
  readonly syncStrategy: 'auto' | 'blocking' | 'background';
  /** When writes are acknowledged. */
  readonly sync: SyncMode;
  /** All machines lose power at once. Only in runs that acknowledge writes before they are synced. */
  readonly blackoutEveryMs: number;
  readonly leaseReads: boolean;
  /** Replication of the buckets whose reads see every acknowledged write. Writes to a bucket with a primary wait for one replica. */
  readonly replication: 'raft' | 'primary' | 'mencius';
  readonly engine: BucketEngine;
  /** Sets `acks: 1` in a static store, where a shard of two otherwise makes the primaries acknowledge alone. */
  readonly awaitsReplica: boolean;
  /** Gives a static store an unused bucket with `acks: 0`, so that no shard elects its primary. */
  readonly hasManualFailover: boolean;
  /** The keys of the bucket `default` live together. */
  readonly keysTogether: boolean;
  /** Replication of a second linearizable bucket, which has its own clients; '': there is none. */
  readonly secondReplication: ReplicationName | '';
  /** The engine of that bucket, unless it is that of `default`. */
  readonly secondEngine: BucketEngine | '';
  /** Whether a cluster that can have buckets with quorums has them. */
  readonly hasEventualBuckets: boolean;
  readonly crashEveryMs: number;
  /** One node or all are stopped cleanly. */
  readonly stopEveryMs: number;
  readonly downMeanMs: number;
  /** One node is away for longer than a restart takes, possibly longer than hints are kept. */
  readonly awayEveryMs: number;
  readonly awayMeanMs: number;
  /** Probability that a crash hits most nodes at once. */
  readonly massCrashRate: number;
  /** Probability that a machine loses power in a crash, together with its unsynced writes. */
  readonly powerLossRate: number;
  /** Probability that sectors survive individually in a power loss. */
  readonly tornWriteRate: number;
  readonly bitFlipRate: number;
  /** One disk or all disks stop finishing syncs for a while. The machine may lose power in the meantime. */
  readonly diskStallEveryMs: number;
  readonly diskStallMeanMs: number;
  /** One disk or most disks fill up for a while. */
  readonly fullDiskEveryMs: number;
  /** The share of the nodes that keep running short tasks, whether they lead or not. */
  readonly busyNodeRate: number;
  /** The share of the entries that take long to apply, outside the breaks after such entries. */
  readonly slowEntryRate: number;
  /** The mean time between bursts of long reads, and between the times in which machines get almost no CPU. 0: never. */
  readonly longReadsEveryMs: number;
  readonly starveEveryMs: number;
  readonly partitionEveryMs: number;
  readonly partitionMeanMs: number;
  readonly oneWayRate: number;
  readonly brokenLinkEveryMs: number;
  readonly pauseEveryMs: number;
  readonly pauseMeanMs: number;
  readonly isolatedPauseRate: number;
  /** A pause suspends the whole machine, including its monotonic clock. */
  readonly suspendsMachines: boolean;
  /** All machines sleep at once, with their clients. */
  readonly sleepEveryMs: number;
  readonly clockSkewMaxMs: number;
  readonly clockDriftMax: number;
  readonly clockJumpEveryMs: number;
  readonly clockJumpMaxMs: number;
  /** Some jumps also set the clock back by this much, on most machines or on one. */
  readonly clockStepBackMs: number;
  /** One machine's clock runs ahead by this much until the cluster is healed. */
  readonly wrongClockMs: number;
  readonly transferClients: number;
  readonly registerClients: number;
  readonly counterClients: number;
  readonly writeOnceClients: number;
  readonly expiryClients: number;
  readonly bucketClients: number;
  /** Clients that read from replicas with bounded staleness. */
  readonly recentReadClients: number;
  /** Clients that watch the changes of the default bucket. */
  readonly watchClients: number;
  /** Clients that write under locks. Only where `keysTogether`, and unless all machines lose power at once. */
  readonly lockClients: number;
  /** Clients that put members into sets and take them out. */
  readonly ticketClients: number;
  /** With longer members, these sets sooner exceed the inline size. */
  readonly minTicketBytes: number;
  /** The share of writes to the bucket `default` that are sent as scripts. */
  readonly scriptRate: number;
  /** Clients that put elements into queues, and wait for them. */
  readonly queueClients: number;
  /** Clients that write strings which are long enough to be chunked, if the limits are small. */
  readonly largeStringClients: number;
  /** Clients of Redis connections that send pipelines, transactions, scripts with several writes, and sizes near thresholds. */
  readonly pipelineClients: number;
  readonly transactionClients: number;
  readonly scriptClients: number;
  readonly sizeClients: number;
  /** Redis clients that give up a write when another leader is elected, and go on there. */
  readonly failoverClients: number;
  /** Redis clients that follow the Sentinels with the manual's options. */
  readonly sentinelClients: number;
  /** Callers of the real client, two in each instance of an application (`application/`). Only where `keysTogether`. */
  readonly transactionCallers: number;
  readonly tableCallers: number;
  readonly ledgerCallers: number;
  readonly jobCallers: number;
  readonly orderedJobCallers: number;
  readonly lockCallers: number;
  readonly scheduleCallers: number;
  /** The chance with which each tour of these applications runs on the healed cluster (`application/tours`). */
  readonly tourRate: number;
  /** The `timeoutMs` of their calls. */
  readonly applicationTimeoutMs: number;
  /** An instance of each application is killed, paused or cut off, or gets its replies late. */
  readonly instanceFaultEveryMs: number;
  /** The share of a producer's operations that add a job which crashes its worker. Unless it is 0, scheduled jobs crash too. */
  readonly crashLoopRate: number;
  /** 1: an operator makes backups and restores them. */
  readonly backupClients: number;
  /** Clients of a bucket with `maxMemory` and this `eviction`. */
  readonly cacheClients: number;
  readonly eviction: EvictionPolicy;
  /** Size of the history that the default bucket keeps on disk; 0: none. */
  readonly historyBytes: number;
  /** Half of the preloads wait for the disk, for this long on average. With 0 the stores are warm. */
  readonly coldReadMs: number;
  readonly eventualClients: number;
  readonly looseClients: number;
  /** 0: there is no bucket that evicts. */
  readonly evictingClients: number;
  /** Persistent clients repeat writes to eventual buckets with the version that they have assigned. */
  readonly repeatsEventualWrites: boolean;
  /** Fraction of requests to eventual buckets that read a key that is no longer written. */
  readonly pastReadRate: number;
  readonly thinkMeanMs: number;
  /** How long a client waits for a reply. */
  readonly clientTimeoutMs: number;
  /** Probability that a client always uses the same node. */
  readonly homeRate: number;
  /** Length of the longest value in the write-once workload. With longer values, snapshots and segments are sooner divided into parts. */
  readonly valueBytes: number;
  /** Probability that a fault hits a leader instead of any node. */
  readonly leaderBias: number;
  /** Probability that a node restarts at another address. */
  readonly moveRate: number;
  /** Within this time one disk is replaced by an empty one. The node is first admitted for eventual buckets only. */
  readonly wipeWithinMs: number;
  /** The same node loses its disk again after this mean time, possibly before it is refilled; 0: never. */
  readonly wipeAgainMeanMs: number;
  /** A fault that remains when all others are healed. Writes must continue (`lasting-fault.ts`). */
  readonly lastingFault: LastingFault;
  /** A node's disk is copied and later replaced by the copy, or its log is truncated. */
  readonly misplaceEveryMs: number;
  /** The logs of some nodes, or of all, are damaged. */
  readonly rotEveryMs: number;
  /** Members of groups are exchanged. */
  readonly exchangeEveryMs: number;
  /** Slots are moved between Raft groups. */
  readonly moveSlotsEveryMs: number;
  /** Probability that a primary is isolated at the moment at which it freezes or imports slots. */
  readonly migrationIsolationRate: number;
  /** Probability that a slot leaves a node and returns to it while one of its replicas is cut off. */
  readonly missedMigrationRate: number;
  /** Probability of a fault when a replica enters a stage of a snapshot, or freezes or imports slots. */
  readonly transferFaultRate: number;
  /** One such fault may replace the leader's disk by an empty one. No other fault may destroy data then. */
  readonly losesDiskInTransfer: boolean;
  /** Probability that the slots which a node fetches at such a moment take seconds to arrive. */
  readonly slowTransferRate: number;
  /** Engines lose slots of Raft groups. */
  readonly loseSlotsEveryMs: number;
  /** Disk stores are damaged. */
  readonly damageStoresEveryMs: number;
  /** Probability that a single node loses everything, instead of several nodes losing some data. */
  readonly lostStoreRate: number;
  /** Instead of other damage to stores, most members of a group lose theirs at once. */
  readonly losesMostStores: boolean;
  /** Keys of eventual buckets get other replicas. Buckets that replicate a log must then have no clients. */
  readonly replicaChangesEveryMs: number;
  /** Members of a ring leave, die and join. */
  readonly ringChangesEveryMs: number;
  /** Nodes are replaced by a spare, and return with the same ids. 0: there is no spare. */
  readonly replaceNodesEveryMs: number;
  /** Nodes are upgraded to a newer release and rolled back. 0: all run the same release. */
  readonly updateEveryMs: number;
  /** With updates, the nodes begin at this level below the lowest, and are then upgraded in one stop of all. 0: they do not. */
  readonly oldLevel: number;
  /** An operator orders failovers of primaries. */
  readonly failoverEveryMs: number;
  /** The number of nodes, counted from the last one, that only keep logs. */
  readonly logNodes: number;
  /** One node stays dead when the others are healed, so a majority must be enough. */
  readonly healOnlyMajority: boolean;
}

/** Parts of a swarm that are set instead of drawn, so that a planted bug has an effect. */
export type Focus = Partial<Omit<Swarm, 'limits' | 'network' | 'disk' | 'quorum'>> & {
  readonly limits?: LimitChanges;
  readonly network?: Partial<NetworkFaults>;
  readonly disk?: Partial<DiskFaults>;
  readonly quorum?: Partial<QuorumSwarm>;
};

/** The period over which nodes compare their clocks. */
export const MEASURED_FOR_MS = 10_000;

/**
 * Returns by how much a key's TTL may deviate, and by how much nodes may disagree on the time, regardless of wall clocks:
 * monotonic clocks drift, and reports between nodes arrive late.
 */
export function timeToleranceMs(
  swarm: Pick<Swarm, 'network' | 'clockDriftMax' | 'pauseEveryMs' | 'pauseMeanMs'>,
  lastingMs: number,
): number {
  const { network, clockDriftMax, pauseEveryMs, pauseMeanMs } = swarm;
  const lateMs =
    20 * network.meanExtraLatencyMs +
    (network.slowFrameRate > 0 ? network.slowFrameMs : 0) +
    (pauseEveryMs > 0 ? 4 * pauseMeanMs : 0);
  return 150 + lateMs + 2 * clockDriftMax * (lastingMs + MEASURED_FOR_MS);
}

export function isDefaultEventual({ topology, buckets }: Swarm): boolean {
  return topology === 'chord' || buckets.eventual === 'default';
}

/** Returns by how much one wall clock may be ahead of another at this time of a run. */
export function clockAheadMs(swarm: Swarm, nowMs: number): number {
  const jumpMs = swarm.clockJumpEveryMs > 0 ? swarm.clockJumpMaxMs : 0;
  return 2 * (swarm.clockSkewMaxMs + jumpMs + swarm.clockDriftMax * nowMs) + swarm.wrongClockMs;
}

/** Returns the enabled rates as a flat object, which is printed with the result. */
export function describeSwarm(swarm: Swarm): Record<string, number | string | boolean> {
  const flat: Record<string, number | string | boolean> = {};
  const add = (prefix: string, values: object): void => {
    for (const [name, value] of Object.entries(values) as [string, unknown][]) {
      if (typeof value === 'object' && value !== null) add(`${prefix}${name}.`, value);
      else if (typeof value === 'number')
        flat[prefix + name] = value === 0 ? 0 : Number(value.toPrecision(4));
      else if (typeof value === 'string' || typeof value === 'boolean') flat[prefix + name] = value;
    }
  };
  add('', swarm);
  return flat;
}
