/**
 * Swarm testing (Groce et al., 2012): each seed enables or disables every fault and draws its rate, so that seeds differ in kind
 * and not only in chance. One run with all faults finds less than many runs with a few faults each.
 *
 * Invariant: everything in a run follows from (seed, nodes, steps) through this file and the generators that it seeds.
 */

import { LIMITS } from '../src/base/limits.js';
import { type BucketEngine, SIDE_ENGINES } from '../src/engine/engines.js';
import type { ReplicationName } from '../src/keyspace/replication-kinds/index.js';
import type { QuorumConfiguration } from '../src/replication/quorum/settings.js';
import type { TopologyName } from '../src/topology/names.js';
import type { SyncMode } from '../src/wal/types.js';
import type { DiskFaults } from './env/disk.js';
import type { SeededRandom } from './env/random.js';
import type { LimitChanges } from './limits.js';
import type { NetworkFaults } from './network-faults.js';

/** The configuration of eventual buckets. */
export interface QuorumSwarm extends QuorumConfiguration {
  readonly engine: BucketEngine;
  readonly readRepair: boolean;
  readonly hintedHandoff: boolean;
  /** False: hints alone must make replicas equal, and only faults occur that hints can repair. */
  readonly antiEntropy: boolean;
}

export type LastingFault = 'none' | 'hanging disk' | 'broken link';

/** The faults and clients of a run. Names that end in `EveryMs` are mean intervals in virtual milliseconds; 0: never. */
export interface Swarm {
  /** Determines how the cluster map is decided. A ring (`chord`) has only eventual buckets, a `static` store only ones with a primary. */
  readonly topology: TopologyName;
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
  /** The keys of the bucket `default` live together. */
  readonly keysTogether: boolean;
  /** Replication of a second linearizable bucket, which has its own clients; '': there is none. */
  readonly secondReplication: ReplicationName | '';
  readonly crashEveryMs: number;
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
  readonly partitionEveryMs: number;
  readonly partitionMeanMs: number;
  readonly oneWayRate: number;
  readonly brokenLinkEveryMs: number;
  readonly pauseEveryMs: number;
  readonly pauseMeanMs: number;
  readonly isolatedPauseRate: number;
  /** A pause suspends the whole machine, including its monotonic clock. */
  readonly suspendsMachines: boolean;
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
  /** The share of writes to the bucket `default` that are sent as scripts. */
  readonly scriptRate: number;
  /** Clients that put elements into queues, and wait for them. */
  readonly queueClients: number;
  /** Clients that write strings which are long enough to be chunked, if the limits are small. */
  readonly largeStringClients: number;
  /** Size of the history that the default bucket keeps on disk; 0: none. */
  readonly historyBytes: number;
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
  /** Slots are moved between Raft groups. Not with clients of eventual buckets, whose replicas do not move. */
  readonly moveSlotsEveryMs: number;
  /** Probability that a primary is isolated at the moment at which it freezes or imports slots. */
  readonly migrationIsolationRate: number;
  /** Engines lose slots of Raft groups. */
  readonly loseSlotsEveryMs: number;
  /** Disk stores are damaged. `withDamagedStores` lists the faults that do not occur at the same time. */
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

/** Returns the focus of a run that was given none: half of the runs that move slots do so under primaries that get isolated. */
export function drawFocus(swarm: Swarm, random: SeededRandom): Focus {
  if (swarm.moveSlotsEveryMs === 0 || random.chance(0.5)) return {};
  return { replication: 'primary', migrationIsolationRate: random.pick([0.3, 0.7]) };
}

export function focusSwarm(swarm: Swarm, focus: Focus): Swarm {
  // With other faults than the drawn ones, hints alone may not be enough.
  const isAimed = Object.keys(focus).length > 0;
  const antiEntropy = swarm.quorum.antiEntropy || isAimed;
  const { eventualClients, looseClients, evictingClients, moveSlotsEveryMs } = { ...swarm, ...focus };
  const focused = withDamagedStores(
    withLaterSync({
      ...swarm,
      ...(isAimed
        ? {
            sync: 'always',
            blackoutEveryMs: 0,
            fullDiskEveryMs: 0,
            damageStoresEveryMs: 0,
            scriptRate: 0,
            losesMostStores: false,
            watchClients: 0,
            historyBytes: 0,
          }
        : {}),
      ...focus,
      // The exchange of members does not support log replicas.
      ...(focus.logNodes === undefined ? {} : { exchangeEveryMs: 0 }),
      moveSlotsEveryMs: eventualClients + looseClients + evictingClients > 0 ? 0 : moveSlotsEveryMs,
      limits: { ...swarm.limits, ...focus.limits },
      network: { ...swarm.network, ...focus.network },
      disk: { ...swarm.disk, ...focus.disk },
      quorum: { ...swarm.quorum, antiEntropy, ...focus.quorum },
    }),
  );
  if (focused.topology === 'chord') return withoutLogs(focused);
  if (focused.topology === 'static') return withFixedShards(focused);
  return withReplacements({ ...focused, ringChangesEveryMs: 0 });
}

/**
 * In runs with replacements, groups need all their members, and the replicas of eventual buckets change, while their checkers
 * expect fixed ones.
 */
function withReplacements(swarm: Swarm): Swarm {
  if (swarm.replaceNodesEveryMs === 0) return swarm;
  return {
    ...swarm,
    eventualClients: 0,
    looseClients: 0,
    evictingClients: 0,
    wipeWithinMs: 0,
    misplaceEveryMs: 0,
    rotEveryMs: 0,
    bitFlipRate: 0,
    exchangeEveryMs: 0,
    moveSlotsEveryMs: 0,
    loseSlotsEveryMs: 0,
    damageStoresEveryMs: 0,
    replicaChangesEveryMs: 0,
    logNodes: 0,
    lastingFault: 'none',
    healOnlyMajority: false,
  };
}

/** A file fixes the nodes, their addresses and the buckets, and all buckets have primaries. */
function withFixedShards(swarm: Swarm): Swarm {
  return {
    ...swarm,
    replication: 'primary',
    secondReplication: '',
    keysTogether: false,
    bucketClients: 0,
    eventualClients: 0,
    looseClients: 0,
    evictingClients: 0,
    moveRate: 0,
    exchangeEveryMs: 0,
    moveSlotsEveryMs: 0,
    replicaChangesEveryMs: 0,
    ringChangesEveryMs: 0,
    replaceNodesEveryMs: 0,
    logNodes: 0,
  };
}

/** No bucket replicates a log, so faults and clients that concern logs are disabled. */
function withoutLogs(swarm: Swarm): Swarm {
  return {
    ...swarm,
    eventualClients: Math.max(2, swarm.eventualClients),
    transferClients: 0,
    registerClients: 0,
    counterClients: 0,
    writeOnceClients: 0,
    expiryClients: 0,
    bucketClients: 0,
    recentReadClients: 0,
    keysTogether: false,
    watchClients: 0,
    lockClients: 0,
    ticketClients: 0,
    queueClients: 0,
    largeStringClients: 0,
    secondReplication: '',
    misplaceEveryMs: 0,
    rotEveryMs: 0,
    exchangeEveryMs: 0,
    moveSlotsEveryMs: 0,
    loseSlotsEveryMs: 0,
    replicaChangesEveryMs: 0,
    replaceNodesEveryMs: 0,
    logNodes: 0,
    lastingFault: 'none',
    // One node at a time is lost together with its disk.
    ...(swarm.ringChangesEveryMs > 0 ? { wipeWithinMs: 0, healOnlyMajority: false } : {}),
  };
}

/** Disables faults that could remove the remaining copies, because data that is damaged on one node must exist on the others. */
function withDamagedStores(swarm: Swarm): Swarm {
  if (swarm.damageStoresEveryMs === 0) return swarm;
  return {
    ...swarm,
    sync: 'always',
    blackoutEveryMs: 0,
    disk: { ...swarm.disk, syncFailureRate: 0 },
    wipeWithinMs: 0,
    bitFlipRate: 0,
    misplaceEveryMs: 0,
    rotEveryMs: 0,
    exchangeEveryMs: 0,
    moveSlotsEveryMs: 0,
    replicaChangesEveryMs: 0,
    loseSlotsEveryMs: 0,
    fullDiskEveryMs: 0,
    // Records of eventual buckets may exist only in the lost stores.
    eventualClients: swarm.losesMostStores ? 0 : swarm.eventualClients,
    // A write that a single replica has acknowledged may exist on only one disk.
    looseClients: 0,
    evictingClients: 0,
    healOnlyMajority: false,
    lastingFault: 'none',
    // Nodes that all start at once may agree on the time of a wrong clock.
    wrongClockMs: 0,
    quorum: { ...swarm.quorum, antiEntropy: true },
  };
}

/** The period over which nodes compare their clocks. */
const MEASURED_FOR_MS = 10_000;

const KIB = 1024;
const MIB = 1024 * KIB;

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

/** Returns by how much one wall clock may be ahead of another at this time of a run. */
export function clockAheadMs(swarm: Swarm, nowMs: number): number {
  const jumpMs = swarm.clockJumpEveryMs > 0 ? swarm.clockJumpMaxMs : 0;
  return 2 * (swarm.clockSkewMaxMs + jumpMs + swarm.clockDriftMax * nowMs) + swarm.wrongClockMs;
}

/** Half of the engines are in memory. Of the others, some are outside of the home store. */
function drawEngine(random: SeededRandom): BucketEngine {
  const engine = random.pick(['memory', 'lmdb'] as const);
  const beside = random.fork('side store');
  return engine === 'lmdb' && beside.chance(0.4) ? beside.pick(SIDE_ENGINES) : engine;
}

/** Draws times that are short enough for a run of some virtual seconds. */
function drawQuorum(random: SeededRandom): QuorumSwarm {
  const maxHintAgeMs = random.pick([500, 3000, 20_000]);
  return {
    engine: drawEngine(random),
    readRepair: random.chance(0.7),
    hintedHandoff: random.chance(0.7),
    antiEntropy: true,
    timeoutMs: random.pick([200, 1000]),
    maxClockDriftMs: random.pick([100, 500, 2000, 10_000]),
    readRepairChance: random.pick([0, 0.1, 1]),
    tombstoneGraceMs: maxHintAgeMs * random.pick([1, 2]),
    maxHintAgeMs,
    maxHintBytes: random.pick([2 * KIB, 256 * KIB]),
    hintBytesPerSecond: random.pick([16 * KIB, 16 * MIB]),
    repairIntervalMs: random.pick([200, 1000, 3000]),
    repairBytesPerSecond: random.pick([64 * KIB, 16 * MIB]),
  };
}

/**
 * Hints alone make replicas equal only if none is lost. So they are kept long enough, the nodes that hold them do not crash
 * before hints are in the journal, and no clock is slow enough to refuse versions that others have accepted.
 */
function withHintsAlone(swarm: Swarm): Swarm {
  return {
    ...swarm,
    quorum: {
      ...swarm.quorum,
      hintedHandoff: true,
      antiEntropy: false,
      maxClockDriftMs: 20_000,
      maxHintAgeMs: 3_600_000,
      tombstoneGraceMs: 3_600_000,
      maxHintBytes: 16 * MIB,
    },
    disk: { ...swarm.disk, syncFailureRate: 0 },
    crashEveryMs: 0,
    awayEveryMs: 0,
    fullDiskEveryMs: 0,
    powerLossRate: 0,
    wipeWithinMs: 0,
    misplaceEveryMs: 0,
    rotEveryMs: 0,
    damageStoresEveryMs: 0,
    wrongClockMs: 0,
    clockDriftMax: 0,
    healOnlyMajority: false,
  };
}

export function drawSwarm(random: SeededRandom): Swarm {
  /** Returns 0 with probability 1 - `enabled`, else a value in [low, high) on a logarithmic scale. */
  const rate = (enabled: number, low: number, high: number): number =>
    random.chance(enabled) ? low * (high / low) ** random.float() : 0;
  const electionTimeoutMs = random.pick([150, 300, 600, 1000]);
  const logSegmentBytes = random.pick([64 * KIB, 256 * KIB, LIMITS.logSegmentBytes]);
  const small = (choices: readonly number[]): number => random.pick(choices);
  // These draws use separate generators, so that they do not affect later ones.
  const writingBack = random.fork('writing back');
  const eventual = random.fork('eventual');
  const entrySize = random.fork('entry size');
  const brokenLinks = random.fork('broken links');
  const fullDisks = random.fork('full disks');
  const laterSync = random.fork('sync mode');
  const limits = {
    logSegmentBytes,
    logFillBytes: Math.min(LIMITS.logFillBytes, logSegmentBytes / 8),
    logRelocationBytes: Math.min(LIMITS.logRelocationBytes, logSegmentBytes / 8),
    retainedLogEntries: small([0, 20, LIMITS.retainedLogEntries]),
    logCacheBytes: small([1 * KIB, 64 * KIB, LIMITS.logCacheBytes]),
    diskReserveBytes: 64 * KIB,
    smallDiskReserveBytes: 64 * KIB,
    maxFrameBytes: small([16 * KIB, LIMITS.maxFrameBytes]),
    maxAppendBytes: small([1 * KIB, LIMITS.maxAppendBytes]),
    maxInflightAppends: small([1, 4, LIMITS.maxInflightAppends]),
    journalWriteBackBytes: writingBack.pick([4 * KIB, 64 * KIB, LIMITS.journalWriteBackBytes]),
    journalWriteBackMs: writingBack.pick([500, 5000, LIMITS.journalWriteBackMs]),
  };
  // A payload above this limit is written to the log in the background. With small entries that are sent one by one, it would
  // never arrive.
  const maxEntryBytes =
    limits.maxAppendBytes > KIB ? entrySize.pick([KIB, LIMITS.maxEntryBytes]) : LIMITS.maxEntryBytes;
  const swarm: Swarm = {
    topology: 'managed',
    limits: { ...limits, maxEntryBytes },
    network: {
      minimumLatencyMs: random.between(0.05, 1),
      meanExtraLatencyMs: random.pick([0.1, 0.5, 2, 10]),
      slowFrameRate: rate(0.4, 0.0005, 0.02),
      slowFrameMs: random.pick([50, 300, 2000]),
      resetRate: rate(0.3, 0.00005, 0.002),
      dropRate: rate(0.35, 0.0005, 0.03),
      duplicateRate: rate(0.35, 0.0005, 0.03),
      reorderRate: rate(0.35, 0.0005, 0.05),
    },
    disk: {
      syncFailureRate: rate(0.25, 0.00002, 0.0005),
      syncMeanMs: random.pick([0.1, 0.4, 2, 8, 25]),
      slowSyncRate: rate(0.3, 0.001, 0.02),
    },
    quorum: drawQuorum(eventual),
    electionTimeoutMs,
    heartbeatIntervalMs: Math.floor(electionTimeoutMs / random.pick([3, 5, 10])),
    checkpointIntervalMs: random.pick([500, 2000, 10_000]),
    syncStrategy: random.pick(['auto', 'blocking', 'background']),
    sync: laterSync.pick(['always', 'always', 'always', 'always', 'interval', 'never']),
    blackoutEveryMs: laterSync.chance(0.3) ? laterSync.between(1000, 6000) : 0,
    leaseReads: random.chance(0.2),
    replication: 'raft',
    engine: drawEngine(random),
    keysTogether: false,
    secondReplication: '',
    crashEveryMs: rate(0.8, 200, 6_000),
    downMeanMs: random.pick([50, 500, 3000]),
    awayEveryMs: eventual.chance(0.4) ? eventual.pick([3000, 10_000]) : 0,
    awayMeanMs: eventual.pick([1500, 6000, 15_000]),
    massCrashRate: rate(0.5, 0.02, 0.3),
    powerLossRate: random.pick([0, 0.5, 1]),
    tornWriteRate: random.pick([0, 0.5, 1]),
    bitFlipRate: rate(0.2, 0.02, 0.2),
    diskStallEveryMs: rate(0.4, 500, 6_000),
    diskStallMeanMs: random.pick([50, 300, 1000]),
    fullDiskEveryMs: fullDisks.chance(0.3) ? fullDisks.between(2000, 10_000) : 0,
    partitionEveryMs: rate(0.7, 300, 6_000),
    partitionMeanMs: random.pick([300, 1500, 6000]),
    oneWayRate: random.pick([0, 0.3, 1]),
    brokenLinkEveryMs: brokenLinks.chance(0.3) ? brokenLinks.between(2000, 10_000) : 0,
    pauseEveryMs: rate(0.5, 300, 6_000),
    pauseMeanMs: random.pick([50, 400, 2500]),
    isolatedPauseRate: random.pick([0, 0.5]),
    // Times to live deviate by the duration of a suspension, as documented, so only runs that do not check them suspend machines.
    suspendsMachines: false,
    clockSkewMaxMs: random.pick([0, 50, 2000]),
    clockDriftMax: random.pick([0, 0.001, 0.04]),
    clockJumpEveryMs: rate(0.3, 500, 6_000),
    clockJumpMaxMs: random.pick([100, 2000]),
    clockStepBackMs: random.fork('steps back').pick([0, 60_000, 3_600_000]),
    wrongClockMs: eventual.chance(0.12) ? eventual.pick([3000, 10_000]) : 0,
    transferClients: random.integer(3),
    registerClients: 2 + random.integer(6),
    counterClients: random.integer(4),
    writeOnceClients: 1 + random.integer(2),
    expiryClients: random.integer(2),
    bucketClients: random.chance(0.3) ? 1 : 0,
    recentReadClients: 0,
    watchClients: random.fork('watches').pick([0, 0, 0, 3]),
    lockClients: 0,
    ticketClients: 0,
    queueClients: 0,
    largeStringClients: 0,
    historyBytes: random.fork('history').pick([0, 16 * KIB, 16 * MIB]),
    eventualClients: 2 + eventual.integer(4),
    looseClients: eventual.integer(3),
    evictingClients: 0,
    repeatsEventualWrites: random.fork('repeats').chance(0.3),
    pastReadRate: 0.15,
    thinkMeanMs: random.pick([1, 10, 50]),
    clientTimeoutMs: random.pick([300, 3000]),
    homeRate: random.pick([0, 0.7]),
    valueBytes: random.pick([0, 300, 3000]),
    leaderBias: random.pick([0, 0.5, 1]),
    moveRate: random.fork('moves').pick([0, 0, 0.2, 1]),
    wipeWithinMs: rate(0.2, 1000, 20_000),
    wipeAgainMeanMs: random.fork('wipe again').pick([0, 1000, 4000]),
    lastingFault: random.fork('lasting fault').pick(['none', 'hanging disk', 'broken link']),
    misplaceEveryMs: random.fork('misplace').pick([0, 0, 0, 0, 0, 800, 3000]),
    rotEveryMs: random.fork('rot').pick([0, 0, 0, 0, 1000, 4000]),
    exchangeEveryMs: 0,
    moveSlotsEveryMs: 0,
    migrationIsolationRate: 0,
    loseSlotsEveryMs: 0,
    damageStoresEveryMs: random.fork('damaged stores').pick([0, 0, 0, 0, 0, 0, 0, 0, 300, 1500]),
    lostStoreRate: 0.4,
    losesMostStores: random.fork('most stores').chance(0.25),
    replicaChangesEveryMs: 0,
    ringChangesEveryMs: random.fork('ring changes').pick([0, 500, 2000]),
    replaceNodesEveryMs: 0,
    updateEveryMs: 0,
    scriptRate: random.fork('scripts').pick([0, 0, 0, 0.1, 0.7]),
    logNodes: 0,
    healOnlyMajority: random.chance(0.4),
  };
  if (eventual.chance(0.06)) return withHintsAlone(swarm);
  const moving = random.fork('slot moves');
  return withClockDriftAllowance(
    moving.chance(0.12)
      ? withMovements(swarm, moving.pick([0, 50, 300, 1500]), moving.pick([0, 200, 1000]))
      : swarm,
  );
}

/** Either slots move between groups, or members change, or both. */
function withMovements(swarm: Swarm, moveSlotsEveryMs: number, exchangeEveryMs: number): Swarm {
  return {
    ...swarm,
    moveSlotsEveryMs,
    exchangeEveryMs,
    eventualClients: 0,
    looseClients: 0,
    evictingClients: 0,
  };
}

/** Nodes whose monotonic clocks run at very different rates always disagree by some time, which the configured drift must allow. */
function withClockDriftAllowance(swarm: Swarm): Swarm {
  const apartMs = 2 * swarm.clockDriftMax * MEASURED_FOR_MS;
  const maxClockDriftMs = Math.max(swarm.quorum.maxClockDriftMs, 1.25 * apartMs);
  return { ...swarm, quorum: { ...swarm.quorum, maxClockDriftMs } };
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

/** Longer than any run, so that a node waits for the others for as long as necessary. */
const POWER_LOSS_TIMEOUT_MS = 3_600_000;

/** Removes faults that would lose more than a power failure does (`power.ts`). */
function withLaterSync(swarm: Swarm): Swarm {
  if (swarm.sync === 'always') return { ...swarm, blackoutEveryMs: 0 };
  const kept = {
    ...swarm,
    limits: { ...swarm.limits, powerLossTimeoutMs: POWER_LOSS_TIMEOUT_MS },
    // A lost disk or a failed sync loses more than unsynced writes.
    disk: { ...swarm.disk, syncFailureRate: 0 },
    wipeWithinMs: 0,
    bitFlipRate: 0,
    misplaceEveryMs: 0,
    rotEveryMs: 0,
    healOnlyMajority: false,
  };
  if (swarm.blackoutEveryMs === 0) return kept;
  return {
    ...kept,
    disk: { ...kept.disk, slowSyncRate: 0 },
    diskStallEveryMs: 0,
    loseSlotsEveryMs: 0,
    // Nodes that all start at once may agree on the time of a wrong clock.
    wrongClockMs: 0,
    registerClients: 0,
    counterClients: 0,
    expiryClients: 0,
    bucketClients: 0,
    evictingClients: 0,
  };
}
