/** Starts one real node (`src/node/node.ts`) in a simulated environment, with disk engines that outlive its process as a disk does. */

import type { Release } from '../src/base/levels.js';
import { SILENT_LOGGER } from '../src/base/logger.js';
import { splitAddress } from '../src/base/network/address.js';
import { fitLeaderSilenceMs } from '../src/config/parse.js';
import { defaultConfiguration, type NodeConfiguration } from '../src/config/types.js';
import type { Env } from '../src/env/env.js';
import { createNode } from '../src/node/create-node.js';
import type { BucketSpecification, NodeServer } from '../src/node/types.js';
import type { ShardDescription } from '../src/topology/static/shards.js';
import type { StartOverrides } from './cluster-node.js';
import { isCoordinatorOnly, readPresetConfiguration } from './draws/shipped.js';
import type { SimulatedProcess } from './env/scheduler.js';
import type { NodeStorage } from './env/storage.js';
import { isDefaultEventual, type Swarm } from './swarm.js';
import { WITH_TWIN } from './twin.js';
import { CACHE_MAX_MEMORY_BYTES } from './workloads/cache.js';

export interface NodeStart {
  readonly id: string;
  readonly index: number;
  readonly env: Env;
  readonly process: SimulatedProcess;
  /** Peer addresses of all nodes. */
  readonly addresses: readonly string[];
  /** The `cluster.join` of a node that has founded the cluster. */
  readonly firstAddresses: readonly string[];
  readonly shards: readonly ShardDescription[];
  /** Whether the node joins later instead of forming the cluster. */
  readonly joins: boolean;
  readonly weight?: number | undefined;
  readonly overrides?: StartOverrides | undefined;
  readonly release: Release;
  readonly swarm: Swarm;
  readonly storage: NodeStorage;
  readonly onFailed: (error: Error) => void;
}

export const DATA_DIRECTORY = '/data';

/** Buckets with quorum replication: in one the quorums overlap, in the other a single replica is enough. */
export const EVENTUAL_BUCKET = 'eventual';
export const LOOSE_BUCKET = 'loose';
/** A bucket that removes unused keys. It exists in some runs. */
export const EVICTING_BUCKET = 'evicting';
/** A second linearizable bucket, which exists in some runs. */
export const SECOND_BUCKET = 'second';
/** A linearizable bucket with `maxMemory`, which exists in some runs. */
export const CACHE_BUCKET = 'cache';
/** The buckets that backups are restored into. */
export const RESTORED_BUCKETS = ['restored-1', 'restored-2', 'restored-3'];
const EVICTING_MAX_IDLE_MS = 400;
const EVENTUAL_REPLICAS = 3;

/** Number of replicas of each key in an eventual bucket. */
export function eventualReplicas(nodes: number, { logNodes }: Swarm): number {
  return Math.min(EVENTUAL_REPLICAS, nodes - logNodes);
}

function eventualBucket({ addresses, swarm }: NodeStart, name: string, quorum: number): BucketSpecification {
  const { engine, readRepair, hintedHandoff, antiEntropy } = swarm.quorum;
  const n = eventualReplicas(addresses.length, swarm);
  const count = Math.min(quorum, n);
  // The settings that `default` has on a ring.
  const isFast = swarm.topology === 'chord' && quorum === 1;
  return {
    name,
    replication: 'quorum',
    engine,
    ttlMs: 0,
    quorum: {
      ...{ n, r: count, w: count, readRepair, hintedHandoff, antiEntropy },
      ...(isFast ? { firstFound: true, durable: true } : {}),
    },
  };
}

function evictingBucket(start: NodeStart): BucketSpecification {
  return {
    ...eventualBucket(start, EVICTING_BUCKET, 2),
    engine: 'memory',
    retention: { maxIdleMs: EVICTING_MAX_IDLE_MS, maxMemoryBytes: 0, eviction: 'noeviction' },
  };
}

/** Returns a bucket like `default`. */
function linearizableBucket({ swarm }: NodeStart, name: string): BucketSpecification {
  return {
    name,
    replication: swarm.replication,
    engine: swarm.engine,
    ttlMs: 0,
    keys: swarm.keysTogether ? 'together' : 'spread',
    ...(swarm.awaitsReplica ? { primary: { acks: 1 } } : {}),
  };
}

function cacheBucket(start: NodeStart): BucketSpecification {
  return {
    ...linearizableBucket(start, CACHE_BUCKET),
    engine: 'memory',
    retention: { maxIdleMs: 0, maxMemoryBytes: CACHE_MAX_MEMORY_BYTES, eviction: start.swarm.eviction },
  };
}

function restoredBucket(start: NodeStart, name: string): BucketSpecification {
  return isDefaultEventual(start.swarm) ? eventualBucket(start, name, 2) : linearizableBucket(start, name);
}

/** A node that joins a large cluster is given only some of its addresses. */
const MAX_CONTACTS = 12;

const RAISE_LEVEL_AFTER_MS = 200;

/** Applies to runs in which engines lose slots. */
const SCRUB_INTERVAL_MS = 3000;

export function buildConfiguration(start: NodeStart): NodeConfiguration {
  const { id, addresses, swarm } = start;
  const address = addresses[start.index] ?? '';
  const host = splitAddress(address).host;
  const defaults = defaultConfiguration();
  return {
    ...defaults,
    node: {
      ...defaults.node,
      id,
      dataDir: DATA_DIRECTORY,
      weight: start.weight ?? defaults.node.weight,
      roles: start.index < addresses.length - swarm.logNodes ? defaults.node.roles : ['log', 'coordinator'],
      ...(start.joins && swarm.replaceNodesEveryMs > 0 && swarm.topology === 'managed'
        ? { spare: true }
        : {}),
    },
    listen: { resp: `${host}:7001`, http: `${host}:8001`, grpc: address },
    advertise: host,
    cluster: {
      ...defaults.cluster,
      topology: swarm.topology,
      ...(swarm.topology === 'static' ? { shards: start.shards } : {}),
      join: start.joins
        ? addresses.filter((other) => other !== address).slice(0, MAX_CONTACTS)
        : start.firstAddresses,
      // The presets cover the default. A majority also runs the votes of the founding.
      founding: 'majority',
      raiseLevelAfterMs: RAISE_LEVEL_AFTER_MS,
      leaseReads: swarm.leaseReads,
      electionTimeoutMs: swarm.electionTimeoutMs,
      heartbeatIntervalMs: swarm.heartbeatIntervalMs,
      leaderSilenceMs: fitLeaderSilenceMs(swarm.heartbeatIntervalMs, swarm.electionTimeoutMs),
    },
    storage: {
      ...defaults.storage,
      checkpointIntervalMs: swarm.checkpointIntervalMs,
      ...(swarm.loseSlotsEveryMs + swarm.damageStoresEveryMs > 0
        ? { scrubIntervalMs: SCRUB_INTERVAL_MS }
        : {}),
      sync: swarm.sync,
      syncStrategy: swarm.syncStrategy,
    },
    quorum: swarm.quorum,
    buckets: [
      swarm.topology === 'chord'
        ? eventualBucket(start, 'default', 1)
        : { ...linearizableBucket(start, 'default'), historyBytes: swarm.historyBytes },
      ...(swarm.topology === 'static' || !swarm.hasEventualBuckets
        ? []
        : [eventualBucket(start, EVENTUAL_BUCKET, 2), eventualBucket(start, LOOSE_BUCKET, 1)]),
      ...(swarm.hasManualFailover
        ? [{ ...linearizableBucket(start, 'alone'), primary: { acks: 0 as const } }]
        : []),
      ...(swarm.evictingClients > 0 ? [evictingBucket(start)] : []),
      ...(swarm.cacheClients > 0 ? [cacheBucket(start)] : []),
      ...(swarm.backupClients > 0 ? RESTORED_BUCKETS.map((name) => restoredBucket(start, name)) : []),
      ...(swarm.secondReplication === ''
        ? []
        : [
            {
              name: SECOND_BUCKET,
              replication: swarm.secondReplication,
              engine: swarm.secondEngine || swarm.engine,
              ttlMs: 0,
            },
          ]),
    ],
  };
}

/** A preset's node differs from a real one in its addresses, the buckets for restores, and two timers that would outlast the run. */
function withPreset(drawn: NodeConfiguration, { swarm: { preset }, index }: NodeStart): NodeConfiguration {
  if (preset === '') return drawn;
  const shipped = readPresetConfiguration(preset);
  const {
    node,
    listen,
    advertise,
    cluster: { join, shards, raiseLevelAfterMs },
    storage: { scrubIntervalMs },
  } = drawn;
  return {
    ...shipped,
    node: isCoordinatorOnly(preset, index) ? { ...node, roles: ['coordinator'] } : node,
    listen,
    advertise,
    cluster: { ...shipped.cluster, join, raiseLevelAfterMs, ...(shards && { shards }) },
    storage: { ...shipped.storage, scrubIntervalMs },
    buckets: [...shipped.buckets, ...drawn.buckets.filter(({ name }) => RESTORED_BUCKETS.includes(name))],
  };
}

const CLUSTER_SECRET = 'the secret of a simulated cluster';

export async function startNode(start: NodeStart): Promise<NodeServer> {
  const drawn = withPreset(buildConfiguration(start), start);
  const edited = start.overrides?.configure(drawn) ?? drawn;
  const configuration = { ...edited, cluster: { secrets: [CLUSTER_SECRET], ...edited.cluster } };
  return createNode(configuration, {
    env: start.overrides?.adaptEnv?.(start.env) ?? start.env,
    logger: SILENT_LOGGER,
    release: start.release,
    logProtocols: WITH_TWIN,
    onFailed: start.onFailed,
    openDiskStore: () => start.storage.open(start.env.clock, start.process),
    rebuildDiskStore: () => start.storage.rebuild(start.env.clock, start.process),
    removeDiskStore: () => start.storage.wipe(),
    ...start.overrides?.dependencies,
  });
}
