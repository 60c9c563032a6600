/**
 * Draws the settings that every run starts from. A plain run then draws its features and faults again (`plain.ts`), and an aimed run
 * applies its focus (`focus.ts`).
 *
 * The seeds of planted bugs depend on the order of these draws, so a new feature or fault is off here.
 */
import { LIMITS } from '../../src/base/limits.js';
import { type BucketEngine, SIDE_ENGINES } from '../../src/engine/engines.js';
import type { SeededRandom } from '../env/random.js';
import { EVENTUAL_BUCKET, LOOSE_BUCKET, SECOND_BUCKET } from '../node.js';
import { MEASURED_FOR_MS, type QuorumSwarm, type Swarm } from '../swarm.js';

const KIB = 1024;
const MIB = 1024 * KIB;

/** The settings under which no hint expires or is rejected. */
export const HINTS_ALONE: Partial<QuorumSwarm> = {
  hintedHandoff: true,
  antiEntropy: false,
  maxClockDriftMs: 20_000,
  maxHintAgeMs: 3_600_000,
  tombstoneGraceMs: 3_600_000,
  maxHintBytes: 16 * MIB,
};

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
    quorum: { ...swarm.quorum, ...HINTS_ALONE },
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
    preset: '',
    buckets: { eventual: EVENTUAL_BUCKET, loose: LOOSE_BUCKET, second: SECOND_BUCKET },
    reshardEveryMs: 0,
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
    awaitsReplica: false,
    hasManualFailover: false,
    secondReplication: '',
    secondEngine: '',
    hasEventualBuckets: true,
    stopEveryMs: 0,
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
    sleepEveryMs: 0,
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
    minTicketBytes: 0,
    queueClients: 0,
    largeStringClients: 0,
    pipelineClients: 0,
    busyNodeRate: 0,
    slowEntryRate: 0,
    longReadsEveryMs: 0,
    starveEveryMs: 0,
    transactionClients: 0,
    scriptClients: 0,
    sizeClients: 0,
    failoverClients: 0,
    sentinelClients: 0,
    transactionCallers: 0,
    tableCallers: 0,
    ledgerCallers: 0,
    jobCallers: 0,
    orderedJobCallers: 0,
    lockCallers: 0,
    scheduleCallers: 0,
    tourRate: 0.2,
    applicationTimeoutMs: random.fork('applications').pick([1000, 10_000]),
    instanceFaultEveryMs: 0,
    crashLoopRate: 0,
    backupClients: 0,
    cacheClients: 0,
    eviction: 'noeviction',
    coldReadMs: 0,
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
    missedMigrationRate: 0,
    transferFaultRate: 0,
    slowTransferRate: 0,
    losesDiskInTransfer: false,
    loseSlotsEveryMs: 0,
    damageStoresEveryMs: random.fork('damaged stores').pick([0, 0, 0, 0, 0, 0, 0, 0, 300, 1500]),
    lostStoreRate: 0.4,
    losesMostStores: random.fork('most stores').chance(0.25),
    replicaChangesEveryMs: 0,
    ringChangesEveryMs: random.fork('ring changes').pick([0, 500, 2000]),
    replaceNodesEveryMs: 0,
    updateEveryMs: 0,
    oldLevel: 0,
    failoverEveryMs: 0,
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
export function withClockDriftAllowance(swarm: Swarm): Swarm {
  const apartMs = 2 * swarm.clockDriftMax * MEASURED_FOR_MS;
  const maxClockDriftMs = Math.max(swarm.quorum.maxClockDriftMs, 1.25 * apartMs);
  return { ...swarm, quorum: { ...swarm.quorum, maxClockDriftMs } };
}
