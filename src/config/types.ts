/**
 * The configuration of a node after parsing: every key has a value, durations are milliseconds and sizes are bytes. `schema.ts`
 * has the text form (YAML, `--set`) and its rules, and `docs/reference/configuration.md` explains each key.
 */

import { LIMITS } from '../base/limits.js';
import type { BucketSpecification, NodeRole } from '../cluster/map.js';
import { DEFAULT_ENGINE } from '../engine/engines.js';
import { FIRST_BUILT_IN_ID } from '../keyspace/types.js';
import type { PlacementName } from '../placement/index.js';
import type { QuorumConfiguration } from '../replication/quorum/settings.js';
import type { TlsConfiguration } from '../security/node-tls.js';
import type { FoundingRule, TopologyName } from '../topology/names.js';
import type { ShardDescription } from '../topology/static/shards.js';
import type { SyncMode } from '../wal/types.js';

/** `auto` means `background` on a node with peers; a single node measures its disk. The other two force how the log is synced. */
export type ConfiguredSyncStrategy = 'auto' | 'blocking' | 'background';

export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'silent';

/** The operation that a slash command runs. */
export type SlackVerb = 'get' | 'put' | 'del';

/** Grants members the use of slash commands. Each list may contain `*`, which means all. */
export interface SlackPermission {
  readonly users: readonly string[];
  readonly channels: readonly string[];
  /** Workspaces, or organizations of several workspaces. */
  readonly teams: readonly string[];
  readonly buckets: readonly string[];
  readonly allow: readonly SlackVerb[];
}

export interface SlackConfiguration {
  /** `host:port` of the server that Slack sends its requests to. */
  readonly listen: string;
  /** If undefined, it is read from the environment. */
  readonly signingSecret: string | undefined;
  /** If undefined, it is read from the environment. Slash commands work without it. */
  readonly botToken: string | undefined;
  /** Whether replies are visible only to the member who sent the command, or to the whole channel. */
  readonly responseType: 'ephemeral' | 'in_channel';
  /** The user of the cluster whose rights slash commands have. Absent: the default user, as long as it needs no password. */
  readonly user?: string;
  /** Anything that no permission allows is denied. */
  readonly permissions: readonly SlackPermission[];
}

/** A user as the file describes it. */
export interface ConfiguredUser {
  readonly name: string;
  readonly password?: string | undefined;
  readonly passwordHash?: string | undefined;
  readonly rules: string;
}

export interface SecurityConfiguration {
  /** Absent: connections are not encrypted. */
  readonly tls?: TlsConfiguration;
  /** The first users of a newly formed cluster. In the topology `static` they are the only users. */
  readonly users?: readonly ConfiguredUser[];
  /** Where administrative changes are recorded: `log`, or the path of a file. Absent: nowhere. */
  readonly audit?: string;
  /** Origins of web pages that may use the HTTP server, and host names by which browsers reach it. */
  readonly origins?: readonly string[];
  readonly hosts?: readonly string[];
  /** Whether the Redis port also serves the HTTP requests of Quoin's clients. Default: true. */
  readonly httpOnRespPort?: boolean;
  /** Whether clients and peers beyond loopback are served without a password or a proof. Default: false. */
  readonly trustedNetwork?: boolean;
}

export interface SentinelConfiguration {
  /** The name or names by which Sentinel clients request the master. */
  readonly masterName: string | readonly string[];
  /** The `host:port` at which Sentinel clients reach this node's Redis port. */
  readonly announce?: string | undefined;
  /** The port at which they reach `listen.sentinel`. */
  readonly announcePort?: number | undefined;
  /** Whether clients may use the Sentinel commands and events without a login. */
  readonly allowAnonymous: boolean;
}

export const DEFAULT_MASTER_NAME = 'mymaster';
export const DEFAULT_SENTINEL: SentinelConfiguration = {
  masterName: DEFAULT_MASTER_NAME,
  allowAnonymous: false,
};

export interface NodeConfiguration {
  readonly node: {
    readonly id: string;
    readonly dataDir: string;
    readonly roles: readonly NodeRole[];
    readonly zone: string;
    readonly weight: number;
    /** A spare stores nothing until it replaces another node. Absent: false. */
    readonly spare?: boolean;
    /** Placement `ring`: ranges of slots for each unit of weight. Absent: the placement decides. */
    readonly virtualNodes?: number;
    /** Placement `ring`: slots at which additional ranges of this node begin. Absent: none. */
    readonly positions?: readonly number[];
  };
  /** `host:port` of each server. After the start these are the addresses actually bound. */
  readonly listen: {
    readonly resp: string;
    readonly http: string;
    readonly grpc: string;
    readonly sentinel?: string;
  };
  /** Host under which clients and peers reach this node. The ports are those of `listen`. */
  readonly advertise: string;
  readonly cluster: {
    readonly name: string;
    readonly topology: TopologyName;
    /**
     * gRPC addresses of all first nodes, including this one; empty: a single node. A list without this node names members of a
     * running cluster, which this node joins.
     */
    readonly join: readonly string[];
    /** Which of the nodes in `join` it takes to form a cluster. */
    readonly founding: FoundingRule;
    /** The values of `cluster.secret`. This node proves the first, and accepts a proof of any. Absent: none. */
    readonly secrets?: readonly string[];
    /** Topology `static`: the members of the cluster. The other keys of this section that concern membership are derived from it. */
    readonly shards?: readonly ShardDescription[];
    /** The file that describes the shards, as messages name it. */
    readonly shardsFile?: string;
    /** The file contains only shards (`Shard:`), and accepts no other keys. */
    readonly hasShardsAlone?: boolean;
    /** Copies of each group's data. A cluster with fewer nodes has one copy on each. */
    readonly replicas: number;
    readonly placement: PlacementName;
    /** The cluster forms with this many numbered databases instead of the built-in buckets. `buckets` includes them. */
    readonly databases?: number;
    /** Answer linearizable reads under the leader's lease instead of asking the followers. */
    readonly leaseReads: boolean;
    readonly electionTimeoutMs: number;
    /**
     * Followers replace a leader that has been silent for this long, provided that its heartbeats came in time before. At most
     * `electionTimeoutMs`.
     */
    readonly leaderSilenceMs: number;
    readonly heartbeatIntervalMs: number;
    /** A spare replaces a node that has been silent for this long; 0: never. */
    readonly replaceAfterMs: number;
    /** In the topology `chord`: number of next nodes on the ring that this one keeps links to. */
    readonly successors?: number;
    /** How long this node runs before the level may rise by itself; infinite: only a person raises it. */
    readonly raiseLevelAfterMs: number;
    /** How often hot slots are automatically moved away from busy groups; 0: never. */
    readonly rebalanceEveryMs: number;
    /** The rate at which one node sends keys and values to other groups when slots move. */
    readonly moveBytesPerSecond: number;
  };
  readonly storage: {
    readonly sync: SyncMode;
    /** A second directory that the log is written to. */
    readonly mirrorDir?: string;
    readonly checkpointIntervalMs: number;
    /** How often everything stored is read, and the replicas of a group are compared; 0: never. */
    readonly scrubIntervalMs: number;
    readonly syncStrategy: ConfiguredSyncStrategy;
  };
  readonly quorum: QuorumConfiguration;
  /** The buckets with which a cluster forms. */
  readonly buckets: readonly BucketSpecification[];
  /** The names of those that the file lists. They also apply to a cluster that exists. Absent: none. */
  readonly listedBuckets?: readonly string[];
  readonly limits: {
    /** The node's memory budget. If absent, it follows from the memory of the container or machine. */
    readonly memoryBytes?: number;
    readonly maxKeyBytes: number;
    readonly maxValueBytes: number;
    readonly maxConnections: number;
    /** Limits of the Redis-protocol and HTTP servers: connections per address, and per user. If absent, there is no separate limit. */
    readonly maxConnectionsPerAddress?: number;
    readonly maxConnectionsPerUser?: number;
    /** Connections of the Redis protocol are closed after being idle for this long. Absent or 0: never. */
    readonly idleTimeoutMs?: number;
    /** A script is aborted after this time. */
    readonly scriptTimeoutMs: number;
  };
  readonly log: { readonly level: LogLevel; readonly format: 'json' | 'text' };
  readonly sentinel: SentinelConfiguration;
  /** Undefined: the node has no server for Slack. */
  readonly slack?: SlackConfiguration | undefined;
  readonly security?: SecurityConfiguration;
}

/** The delay allows rolling back a new version that fails at startup. */
export const DEFAULT_RAISE_LEVEL_AFTER_MS = 10_000;

/** The same rate as for anti-entropy repair: an eighth of a 1 Gbit/s link. */
export const DEFAULT_MOVE_BYTES_PER_SECOND = 16 * 1024 ** 2;

const DEFAULT_SCRUB_INTERVAL_MS = 24 * 3_600_000;

export const DEFAULT_ELECTION_TIMEOUT_MS = 1000;
/** The default when `electionTimeout` is not configured either. */
export const DEFAULT_LEADER_SILENCE_MS = 400;

/** The section `quorum` when a configuration does not set it. */
export const DEFAULT_QUORUM: QuorumConfiguration = {
  timeoutMs: 2000,
  maxClockDriftMs: 2000,
  readRepairChance: 0.1,
  tombstoneGraceMs: 3_600_000,
  maxHintAgeMs: 1_800_000,
  maxHintBytes: 256 * 1024 ** 2,
  hintBytesPerSecond: 16 * 1024 ** 2,
  repairIntervalMs: 10_000,
  repairBytesPerSecond: 16 * 1024 ** 2,
};

/**
 * The buckets that every cluster has from the start: `default`, and one for each replication, so that users can compare them at
 * once. A configuration may describe them differently. Their order gives their indexes: SELECT 0 means `default`. Later additions
 * are in `STANDING_BUCKETS`.
 */
export const FIRST_BUCKETS: readonly BucketSpecification[] = [
  { name: 'default', replication: 'raft', engine: DEFAULT_ENGINE, keys: 'together', ttlMs: 0 },
  { name: 'raft', replication: 'raft', engine: DEFAULT_ENGINE, ttlMs: 0 },
  { name: 'quorum', replication: 'quorum', engine: DEFAULT_ENGINE, ttlMs: 0 },
];

/** These buckets have fixed ids (`FIRST_BUILT_IN_ID`). A bucket of the same name in a configuration takes precedence. */
export const STANDING_BUCKETS: readonly BucketSpecification[] = [
  {
    id: FIRST_BUILT_IN_ID,
    name: 'primary',
    replication: 'primary',
    engine: DEFAULT_ENGINE,
    ttlMs: 0,
    primary: { acks: 1 },
  },
  {
    id: FIRST_BUILT_IN_ID + 1,
    name: 'mencius',
    replication: 'mencius',
    engine: DEFAULT_ENGINE,
    ttlMs: 0,
  },
];

/**
 * The bucket `default` of topologies that do not support the usual one.
 *
 * On a ring without a master, a write is acknowledged by the first replica that has it on its disk and reaches the others in the
 * background, and a read ends with the first replica that has the key. In a sharded store the size of the shards decides how many
 * replicas a write waits for (`topology/static/shard-map.ts`).
 */
export const DEFAULT_BUCKETS: Readonly<Partial<Record<TopologyName, BucketSpecification>>> = {
  chord: {
    name: 'default',
    replication: 'quorum',
    engine: DEFAULT_ENGINE,
    ttlMs: 0,
    quorum: { r: 1, w: 1, firstFound: true, durable: true },
  },
  static: {
    name: 'default',
    replication: 'primary',
    engine: DEFAULT_ENGINE,
    ttlMs: 0,
  },
};

/** A single node on loopback that keeps its data in `.quoin/n1`. Callers override what they need. Each call returns new objects. */
export function defaultConfiguration(changes: Partial<NodeConfiguration> = {}): NodeConfiguration {
  return {
    node: { id: 'n1', dataDir: '.quoin/n1', roles: ['storage', 'coordinator'], zone: '', weight: 1 },
    listen: { resp: '127.0.0.1:7001', http: '127.0.0.1:8001', grpc: '127.0.0.1:9001' },
    advertise: '127.0.0.1',
    cluster: {
      name: 'quoin',
      topology: 'managed',
      join: [],
      founding: 'all',
      replicas: 3,
      placement: 'balanced',
      leaseReads: false,
      replaceAfterMs: 0,
      raiseLevelAfterMs: DEFAULT_RAISE_LEVEL_AFTER_MS,
      rebalanceEveryMs: 0,
      moveBytesPerSecond: DEFAULT_MOVE_BYTES_PER_SECOND,
      electionTimeoutMs: DEFAULT_ELECTION_TIMEOUT_MS,
      leaderSilenceMs: DEFAULT_LEADER_SILENCE_MS,
      heartbeatIntervalMs: 100,
    },
    storage: {
      sync: 'always',
      checkpointIntervalMs: 60_000,
      scrubIntervalMs: DEFAULT_SCRUB_INTERVAL_MS,
      syncStrategy: 'auto',
    },
    quorum: DEFAULT_QUORUM,
    buckets: [...FIRST_BUCKETS, ...STANDING_BUCKETS],
    limits: {
      maxKeyBytes: LIMITS.maxKeyBytes,
      scriptTimeoutMs: LIMITS.scriptTimeoutMs,
      maxValueBytes: LIMITS.maxValueBytes,
      maxConnections: LIMITS.maxConnections,
    },
    log: { level: 'info', format: 'text' },
    sentinel: DEFAULT_SENTINEL,
    ...changes,
  };
}

/** Returns the names of buckets that a configuration describes and a cluster lacks. Buckets that every cluster starts with are left out. */
export function missingBuckets(
  configured: readonly BucketSpecification[],
  existing: readonly Pick<BucketSpecification, 'name'>[],
): string[] {
  const known = new Set([...FIRST_BUCKETS, ...STANDING_BUCKETS, ...existing].map(({ name }) => name));
  return configured.map(({ name }) => name).filter((name) => !known.has(name));
}
