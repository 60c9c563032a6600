/** The embedding API for one node: its options, which are the keys of the configuration file, and its start. */
import { QuoinError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { BucketEngine } from '../engine/engines.js';
import { checkConfiguration } from '../server/configuration/index.js';
import type { LogLevel, NodeConfiguration } from '../server/configuration/types.js';
import type { ReplicationName } from '../store/replication/index.js';
import { EmbeddedNode } from './embedded-node.js';
import { freePorts } from './ports.js';

/** A bucket to create when the cluster forms; with the keys of `buckets` in the configuration file. */
export interface BucketOptions {
  readonly name: string;
  /** Default: `raft`. */
  readonly replication?: ReplicationName;
  /** Default: `lmdb`. */
  readonly engine?: BucketEngine;
  /** `together`: all keys are in one group, and transactions may be about any of them. Default: `spread` over all groups, except for `default` with `raft`. */
  readonly keys?: 'spread' | 'together';
  /** Time to live for keys written without one, with its unit: `30m`. Default: none. */
  readonly ttl?: string;
  /** Replicas of each key of a `quorum` bucket, and how many must answer a read and have a write. Default: 3, a majority. */
  readonly n?: number;
  readonly r?: number;
  readonly w?: number;
  readonly readRepair?: boolean;
  readonly hintedHandoff?: boolean;
  readonly antiEntropy?: boolean;
  /** Replicas in addition to the primary that must have a write to a `primary` bucket before it is acknowledged. Default: 1. */
  readonly acks?: 0 | 1 | 'all';
  readonly firstFound?: boolean;
  readonly durable?: boolean;
  /** Engine `memory` only: keys that are not used for this time are removed, with its unit. Default: never. */
  readonly maxIdle?: string;
  /** Engine `memory` only: bytes, or a size such as `1gb`, that the bucket may use on each node. Default: no bound. */
  readonly maxMemory?: number | string;
  /** Which keys are removed when `maxMemory` is reached. Default: `noeviction`, and writes are refused. */
  readonly eviction?: 'noeviction' | 'lru' | 'lfu';
  /** Bytes, or a size such as `1gb`: latest changes that are kept on disk, so that a watcher can go on after a long time. */
  readonly history?: number | string;
}

/**
 * The keys, values and defaults of the configuration file (`docs/configuration.md`), and a logger. Durations need a unit
 * (`500ms`, `10s`), sizes may have one (`64kb`).
 */
export interface StartNodeOptions {
  readonly node?: {
    readonly id?: string;
    readonly dataDir?: string;
    /** Default: both. */
    readonly roles?: readonly ('storage' | 'coordinator')[];
    readonly zone?: string;
    readonly weight?: number;
    /** A spare joins a cluster but stores nothing until it replaces another node. */
    readonly spare?: boolean;
  };
  /** `host:port`; port 0 chooses a free one. */
  readonly listen?: { readonly resp?: string; readonly http?: string; readonly grpc?: string };
  readonly advertise?: string;
  readonly cluster?: {
    readonly name?: string;
    readonly join?: readonly string[];
    readonly replicas?: number;
    /** A new cluster gets this many numbered databases, as in Redis, instead of the built-in buckets. */
    readonly databases?: number;
    readonly leaseReads?: boolean;
    readonly electionTimeout?: string;
    readonly leaderSilence?: string;
    readonly heartbeatInterval?: string;
  };
  readonly storage?: {
    readonly sync?: 'always' | 'interval' | 'never';
    readonly syncStrategy?: 'auto' | 'blocking' | 'background';
    readonly mirrorDir?: string;
    readonly checkpointInterval?: string;
    readonly scrubInterval?: string;
  };
  readonly quorum?: {
    readonly timeout?: string;
    readonly maxClockDrift?: string;
    readonly readRepairChance?: number;
    readonly tombstoneGrace?: string;
    readonly maxHintAge?: string;
    readonly maxHintBytes?: number | string;
    readonly hintRate?: number | string;
    readonly repairInterval?: string;
    readonly repairRate?: number | string;
  };
  readonly buckets?: readonly BucketOptions[];
  readonly security?: {
    /** Files in PEM, with paths from the working directory. */
    readonly tls?: {
      readonly cert: string;
      readonly key?: string;
      readonly ca?: string;
      readonly optional?: boolean;
      readonly requireClientCertificate?: boolean;
    };
    /** The first users of a new cluster; `rules` as in `ACL SETUSER`. */
    readonly users?: readonly {
      readonly name: string;
      readonly password?: string;
      readonly passwordHash?: string;
      readonly rules?: string;
    }[];
    /** `log`, or the path of a file. */
    readonly audit?: string;
    readonly origins?: readonly string[];
    readonly hosts?: readonly string[];
  };
  readonly limits?: {
    readonly maxKeyBytes?: number | string;
    readonly maxValueBytes?: number | string;
    readonly maxConnections?: number;
    readonly maxConnectionsPerAddress?: number;
    readonly maxConnectionsPerUser?: number;
    readonly idleTimeout?: string;
  };
  /** `level`: the lines that reach `logger`. */
  readonly log?: { readonly level?: LogLevel };
  /** Gets the node's log lines; pino and similar loggers fit. Default: they are dropped. */
  readonly logger?: Logger;
}

/** Checks options by the rules of the configuration file. Throws CONFIG_INVALID, naming each wrong key. */
export function configurationOf(options: StartNodeOptions, origin: string): NodeConfiguration {
  const { logger: _, ...keys } = options;
  let plain: unknown;
  try {
    // Converts the options to the content of a file: members that are undefined are left out.
    plain = JSON.parse(JSON.stringify(keys));
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuoinError('CONFIG_INVALID', `${origin}: the options are not plain data: ${reason}`, { cause });
  }
  return checkConfiguration(plain, origin);
}

/** Replaces ports 0 by free ones before the start, because the other nodes and cluster clients need the numbers. */
async function withPorts(configuration: NodeConfiguration): Promise<NodeConfiguration> {
  const { listen } = configuration;
  const ports = await freePorts(Object.values(listen).filter((address) => address.endsWith(':0')).length);
  const bound = (address: string): string =>
    address.endsWith(':0') ? `${address.slice(0, -1)}${ports.pop() ?? 0}` : address;
  return {
    ...configuration,
    listen: { resp: bound(listen.resp), http: bound(listen.http), grpc: bound(listen.grpc) },
  };
}

/**
 * Starts a node on a thread of its own. Resolves when its servers are open; `node.ready()` waits for its cluster. Rejects with
 * `QuoinError` (CONFIG_INVALID, ADDRESS_IN_USE, DIRECTORY_IN_USE, ...); then nothing of it keeps running.
 */
export async function startNode(options: StartNodeOptions = {}): Promise<EmbeddedNode> {
  const configuration = configurationOf(options, 'startNode');
  const node = new EmbeddedNode(await withPorts(configuration), { logger: options.logger });
  try {
    await node.started();
    return node;
  } catch (error) {
    await node.stop();
    throw error;
  }
}
