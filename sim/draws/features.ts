/** The features that a seed may use: how its buckets are made, and which clients work. */
import { LIMITS } from '../../src/base/limits.js';
import { defaultConfiguration } from '../../src/config/types.js';
import { DEFAULT_ENGINE, SIDE_ENGINES } from '../../src/engine/engines.js';
import type { Focus } from '../swarm.js';
import { HINTS_ALONE } from './base.js';
import { POWER_LOSS_TIMEOUT_MS } from './focus.js';
import { type NumericSetting, numericSwitch, type Switch } from './switch.js';

const KIB = 1024;

const { cluster, storage } = defaultConfiguration();
const SHIPPED_TIMERS: Focus = {
  electionTimeoutMs: cluster.electionTimeoutMs,
  heartbeatIntervalMs: cluster.heartbeatIntervalMs,
  checkpointIntervalMs: storage.checkpointIntervalMs,
  syncStrategy: storage.syncStrategy,
};

function clients(
  chance: number,
  setting: NumericSetting,
  [low, high]: readonly [number, number],
  ...counters: string[]
): Switch {
  return numericSwitch(chance, setting, (random) => low + random.integer(high - low + 1), counters);
}

export const FEATURES = {
  // This switch sets nothing. It conflicts with the next six, which change the bucket `default`.
  'default as shipped': { chance: 0.62, on: () => ({}) },
  'spread keys': { chance: 0.5, on: () => ({ keysTogether: false }), off: { keysTogether: true } },
  primary: { chance: 0.45, on: () => ({ replication: 'primary' }) },
  mencius: { chance: 0.3, on: () => ({ replication: 'mencius' }) },
  'memory engine': {
    chance: 0.45,
    on: () => ({ engine: 'memory', quorum: { engine: 'memory' } }),
    off: { engine: DEFAULT_ENGINE },
  },
  'side engine': {
    chance: 0.25,
    on: (random) => {
      const engine = random.pick(SIDE_ENGINES);
      return { engine, quorum: { engine } };
    },
  },
  'stored history': numericSwitch(
    0.5,
    'historyBytes',
    (random) => random.pick([16 * KIB, 16 * KIB * KIB]),
    [],
  ),
  'shipped timers': { chance: 0.5, on: () => SHIPPED_TIMERS },
  // All clients together call a few times a second, so the nodes rest in between.
  'rare calls': { chance: 0.1, on: () => ({ thinkMeanMs: 4000 }) },
  'memory bucket': { chance: 0.15, on: () => ({ secondReplication: 'raft', secondEngine: 'memory' }) },
  'cold stores': numericSwitch(0.15, 'coldReadMs', (random) => random.pick([0.5, 3]), []),
  'second log protocol': {
    chance: 0.12,
    on: (random) => ({ secondReplication: random.pick(['primary', 'mencius'] as const) }),
  },
  'log replicas': { chance: 0.08, on: (_random, nodes) => ({ logNodes: nodes - 2 }) },
  'lease reads': { chance: 0.2, on: () => ({ leaseReads: true }), off: { leaseReads: false } },
  'deferred sync': {
    chance: 0.18,
    on: (random) => ({
      sync: random.pick(['interval', 'never'] as const),
      limits: { powerLossTimeoutMs: POWER_LOSS_TIMEOUT_MS },
    }),
    off: { sync: 'always' },
  },
  registers: clients(0.7, 'registerClients', [2, 5]),
  counters: clients(0.6, 'counterClients', [1, 3]),
  'write-once keys': clients(0.6, 'writeOnceClients', [1, 2]),
  transfers: clients(0.4, 'transferClients', [1, 2]),
  expiry: clients(0.4, 'expiryClients', [1, 1]),
  'new buckets': clients(0.2, 'bucketClients', [1, 1]),
  'stale reads': clients(0.2, 'recentReadClients', [1, 3]),
  watches: clients(0.25, 'watchClients', [1, 3]),
  locks: clients(0.3, 'lockClients', [2, 4]),
  sets: {
    chance: 0.65,
    on: (random) => ({ ticketClients: 2 + random.integer(3), minTicketBytes: random.pick([0, 30, 30, 100]) }),
  },
  queues: clients(0.4, 'queueClients', [2, 4]),
  'small inline limit': {
    chance: 0.4,
    on: () => ({ limits: { maxInlineBytes: 96, maxInlineHashBytes: 96 } }),
  },
  'chunked strings': {
    chance: 0.2,
    on: (random) => ({
      largeStringClients: 1 + random.integer(3),
      limits: {
        maxSmallRequestBytes: 192,
        maxWholeValueBytes: 256,
        valueChunkBytes: 200,
        maxLargeBytesInFlight: 8 * KIB,
      },
    }),
  },
  'writes as scripts': numericSwitch(0.3, 'scriptRate', (random) => random.pick([0.1, 0.7]), []),
  pipelines: clients(0.5, 'pipelineClients', [1, 3], 'checkedPipelines'),
  MULTI: clients(0.35, 'transactionClients', [1, 2], 'checkedTransactions'),
  'multi-write scripts': clients(0.35, 'scriptClients', [1, 2], 'checkedScripts'),
  'threshold sizes': clients(0.35, 'sizeClients', [1, 1], 'checkedSizes'),
  'clients that fail over': clients(0.35, 'failoverClients', [2, 4], 'checkedMasters'),
  'Sentinel clients': clients(0.35, 'sentinelClients', [1, 3], 'sentinelWrites'),
  transactions: {
    chance: 0.6,
    on: (random) => ({
      transactionCallers: 2 + random.integer(3),
      limits: { maxReservationMs: random.pick([200, LIMITS.maxReservationMs]) },
    }),
    counters: ['checkedCommits'],
  },
  tables: clients(0.7, 'tableCallers', [3, 4], 'checkedRows'),
  'snapshots of tables': {
    chance: 0.4,
    on: (random) => ({
      ledgerCallers: 3 + random.integer(2),
      limits: { maxSnapshotPageRows: random.pick([2, 5]), minRankedKeys: 2 },
    }),
    counters: ['checkedSums'],
  },
  jobs: clients(0.7, 'jobCallers', [2, 4], 'checkedJobs'),
  'ordered jobs': clients(0.5, 'orderedJobCallers', [2, 4], 'checkedJobOrders'),
  'held locks': clients(0.6, 'lockCallers', [3, 4], 'checkedHolders'),
  'scheduled jobs': clients(0.3, 'scheduleCallers', [3, 3], 'checkedSchedules'),
  maxMemory: {
    chance: 0.25,
    on: (random) => ({ cacheClients: 2, eviction: random.pick(['noeviction', 'lru', 'lfu'] as const) }),
    counters: ['overflowedKeys'],
  },
  'backup and restore': clients(0.3, 'backupClients', [1, 1], 'checkedRestores'),
  'quorums of two': clients(0.45, 'eventualClients', [2, 5]),
  'quorums of one': clients(0.3, 'looseClients', [1, 2]),
  maxIdle: clients(0.15, 'evictingClients', [1, 3]),
  'hints alone': {
    chance: 0.04,
    on: () => ({ quorum: HINTS_ALONE }),
    off: { quorum: { antiEntropy: true } },
  },
} satisfies Record<string, Switch>;

export type FeatureName = keyof typeof FEATURES;
