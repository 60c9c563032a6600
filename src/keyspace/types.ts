/** The plain types of the store: buckets and their policies, sessions, and the providers of engines. */

import type { KEY_MAPPINGS } from '../base/key-mapping.js';
import type { HostedBucket } from '../engine/engine-host.js';
import type { Engine, EngineKind } from '../engine/types.js';
import type { ReplicationName } from './replication-kinds/names.js';

/**
 * Which keys are removed when a bucket has reached its `maxMemoryBytes`: none (writes are refused), the least recently used, the
 * least frequently used.
 */
export type EvictionPolicy = 'noeviction' | 'lru' | 'lfu';

/** Bounds on idle time and memory, in addition to the time to live of keys. */
export interface RetentionPolicy {
  /** A key that was neither read nor written for this time is removed; 0 = never. */
  readonly maxIdleMs: number;
  /** Memory that the bucket may take on each node; 0 = no bound. */
  readonly maxMemoryBytes: number;
  readonly eviction: EvictionPolicy;
}

/** How an eventual bucket replicates. */
export interface QuorumPolicy {
  /** Replicas of each key: the first n members of its group. */
  readonly n: number;
  /** Replicas that must respond to a read (`r`) and acknowledge a write (`w`), unless the request says otherwise; at most n. */
  readonly r: number;
  readonly w: number;
  readonly readRepair: boolean;
  readonly hintedHandoff: boolean;
  readonly antiEntropy: boolean;
  /** If true, a read asks all replicas and returns the first record found. Otherwise r replicas are compared. */
  readonly firstFound?: boolean;
  /** If true, a write with w = 1 is acknowledged once a replica has it on disk, instead of in memory. */
  readonly durable?: boolean;
  /** Records up to this version were flushed; 0: none were. */
  readonly flushedThrough: number;
  /** Whether n was configured explicitly. Otherwise it follows the size of the groups, up to 3. */
  readonly keepsN?: boolean;
  /** The configured r and w: the effective ones are lower while n is. Absent: a majority of n, which follows n. */
  readonly chosenR?: number;
  readonly chosenW?: number;
}

/** How a bucket with a primary replicates. */
export interface PrimaryPolicy {
  /** Replicas in addition to the primary that must have a write before it is acknowledged. */
  readonly acks: 0 | 1 | 'all';
}

/** Built-in buckets are numbered from here on, except for the first three: so the numbers of users' buckets do not change. */
export const FIRST_BUILT_IN_ID = 60_001;
/** Ids from here on are chosen at random. They are for buckets created in a masterless ring while it may be partitioned. */
export const FIRST_RANDOM_ID = 2 ** 30;

/** A bucket's policy as in the cluster map. */
export interface BucketDescription {
  /** Never reused. 0 is `default`. */
  readonly id: number;
  readonly name: string;
  readonly replication: ReplicationName;
  readonly engine: EngineKind;
  /** Time to live for keys that are written without one; 0 = none. */
  readonly ttlMs: number;
  /** The slot of all keys, if the bucket keeps them together. Absent if they are spread over all slots (`base/key-mapping.ts`). */
  readonly slot?: number;
  /** The size of the change history that each replica keeps on disk for watchers, over all groups. Absent if there is none. */
  readonly historyBytes?: number;
  /** Absent: no bounds. */
  readonly retention?: RetentionPolicy;
  /** Present exactly when `replication` is `quorum`. */
  readonly quorum?: QuorumPolicy;
  /** Present exactly when `replication` is `primary`. */
  readonly primary?: PrimaryPolicy;
}

/**
 * A bucket that has been merged into another one, because both sides of a partitioned masterless ring created a bucket with this
 * name. Its records are moved to the other bucket, to which its id now refers.
 */
export interface JoinedBucket {
  readonly bucket: BucketDescription;
  readonly into: number;
}

/** The requested properties of a bucket; the map adds its id and defaults for its replication. */
export type BucketSpecification = Omit<BucketDescription, 'id' | 'quorum' | 'slot'> & {
  /** Absent: `spread`. The default for what users write is applied when it is parsed (`config/buckets.ts`). */
  readonly keys?: (typeof KEY_MAPPINGS)[number];
  /** Whether the user has left `keys` out, so that an existing bucket of either kind matches. It is never stored. */
  readonly acceptsAnyKeys?: true;
  /** Only for built-in buckets (`FIRST_BUILT_IN_ID`). */
  readonly id?: number;
  readonly quorum?: Partial<QuorumPolicy>;
};

/** The properties of a bucket that can be changed while it has data; absent ones stay. */
export interface BucketChanges {
  readonly ttlMs?: number;
  readonly maxIdleMs?: number;
  readonly maxMemoryBytes?: number;
  readonly eviction?: EvictionPolicy;
  /** 0 turns the history off. */
  readonly historyBytes?: number;
  /** From here to `antiEntropy`: only for buckets with quorum replication. */
  readonly n?: number;
  readonly r?: number;
  readonly w?: number;
  readonly readRepair?: boolean;
  readonly hintedHandoff?: boolean;
  readonly antiEntropy?: boolean;
  /** Only for buckets with primary replication. */
  readonly acks?: PrimaryPolicy['acks'];
  readonly firstFound?: boolean;
  readonly durable?: boolean;
}

/** Identifies a command by its session and its number in it, so that a repeat is recognized. */
export interface RequestId {
  /** 16 lower-case hex digits. */
  readonly session: string;
  readonly sequence: number;
  /** Every sequence below this one has been answered and will not be repeated. */
  readonly acknowledgedBelow: number;
  /** The version of the write in an eventual bucket, which has no sessions; absent: the coordinator assigns it. */
  readonly version?: number | undefined;
}

/** A record that moves from group to group. */
export interface MovedRecord {
  readonly bucketId: number;
  readonly key: Buffer;
  readonly value: Buffer;
  readonly version: number;
  readonly expiresAtMs: number;
}

/** Opens engines for buckets; one per node. The groups of a node share a bucket's engine, each with slots of its own. */
export interface EngineProvider {
  open(bucket: HostedBucket): Engine;
  drop(bucket: HostedBucket): void;
}

/** `EngineProvider` for state machines. */
export interface LogEngineProvider extends EngineProvider {
  /** Whether `Engine.preload` is worth calling. */
  readonly isCold?: boolean;
  /** See `FileCacheState`. */
  noteCommand?(): void;
  /** Returns whether the bucket has an engine, either open or on disk. */
  has(bucket: HostedBucket): boolean;
  /**
   * Opens the staging table for a slot that arrives in parts through the log with this number. It is stored on disk, however
   * large it grows.
   */
  openStage(logNumber: number): Engine;
}
