/**
 * The contract of anti-entropy (Dynamo, SOSP 2007, section 4.7): its inputs and its effects.
 *
 * `ReplicaContents` is the set of a node's records in all eventual buckets, in memory and synchronous. The digest of a slot
 * depends only on its set of (key, value, version, expiry), dead records included.
 */

import type { MergeResult, MutationBatch, NodeId, QuorumRecord } from '../quorum/types.js';
import type { Filling } from './filling.js';
import type { Refill } from './refill.js';
import type { RepairedBucket } from './repair-groups.js';

/**
 * `purged` means a dead record that this replica has already purged, so its sender may purge it too. `replaced` means that the
 * record may have been replaced by one that was removed here without a tombstone (`removal-knowledge.ts`).
 */
export type RepairMergeResult = MergeResult | 'purged' | 'replaced';

/** Return false to stop. */
export type RepairVersionVisitor = (
  keyHash: number,
  key: Buffer,
  version: number,
  expiresAtMs: number,
  /** The record's contribution to the digest of its slot. */
  digest: number,
) => boolean;

/** Return false to stop. The visitor may keep the record's buffers. */
export type RepairRecordVisitor = (keyHash: number, key: Buffer, record: QuorumRecord) => boolean;

/** A node's records from the point of view of anti-entropy. A dropped bucket counts as empty. */
export interface ReplicaContents {
  /** The open eventual buckets, by id. */
  buckets(): readonly RepairedBucket[];
  /** Returns the slot's digest, or 0 if the slot is empty. It is maintained incrementally, so the call is cheap. */
  digestOfSlot(bucketId: number, slot: number): number;
  /** Number of records in a slot, including dead ones; the call is cheap. */
  keyCountInSlot(bucketId: number, slot: number): number;
  /** Visits in key hash order without reading the values. The key may be a view that is valid only during the call. */
  scanVersions(bucketId: number, fromKeyHash: number, toKeyHash: number, visitor: RepairVersionVisitor): void;
  /** Visits whole records in key hash order. */
  scanRange(bucketId: number, fromKeyHash: number, toKeyHash: number, visitor: RepairRecordVisitor): void;
  /**
   * Merges a record of another replica, as `QuorumStore.merge` does, except for records of absent keys in a slot that has been
   * purged: a dead one that the purge covers (`max(version's time, expiry) <= purgedThroughMs`) is `purged`, a live one is taken.
   * A live one can be missing here because it was evicted or lost; it cannot be older than a purged tombstone, because every
   * replica held that tombstone when it was purged. The record's holder has seen everything that was here at `seenMs`, so it was
   * not replaced by any removed record that was last used before then.
   */
  mergeRepaired(
    bucketId: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    seenMs: number,
  ): RepairMergeResult;
  /** Returns whether the slot may hold dead records. The call is cheap; it may return a false positive, but not forever. */
  deadInSlot(bucketId: number, slot: number): boolean;
  /** Scans the slot and returns whether it holds a record that `purge` with this time would drop. */
  deadBefore(bucketId: number, slot: number, throughMs: number): boolean;
  /**
   * Drops the slot's dead records with `max(version's time, expiry) <= throughMs` and remembers that time, which never decreases.
   * If `digest` is given, the slot's digest must equal it. Returns the number of dropped records, or -1 if the digest differs.
   */
  purge(bucketId: number, slot: number, digest: number | undefined, throughMs: number): number;
  /** The time up to which the slot has been purged; 0: never. */
  purgedThroughMs(bucketId: number, slot: number): number;
}

/** A bucket that removes records without a tombstone, or has done so. */
export interface RemovingBucket {
  readonly bucketId: number;
  readonly n: number;
  readonly w: number;
}

/** What replicas know of each other's records of such a bucket. Times are of this process's monotonic clock. */
export interface ReplicaKnowledge {
  /** All other replicas have seen everything that this node had at this time. */
  readonly seenByAllMs: number;
  /** Every write acknowledged up to this version is here, or was removed. */
  readonly learnedVersion: number;
  /** Another replica is comparing the records here. */
  readonly isBeingCompared: boolean;
}

/** The store's interface for knowledge about records removed without a tombstone. */
export interface RemovalContents {
  removingBuckets(): readonly RemovingBucket[];
  highestVersion(bucketId: number): number;
  /** Returns when the records removed from a slot were last used, or 0 if that was in an earlier process. */
  removedUsedMs(bucketId: number, slot: number): number;
  /** When a record was last accepted long after it was written, other than by a comparison. */
  takenLateMs(bucketId: number): number;
  noteKnowledge(bucketId: number, knowledge: ReplicaKnowledge): void;
  /** Removes a record that is not newer than `version`, unless it marks a deletion. */
  dropRecord(bucketId: number, key: Buffer, version: number): void;
}

/** One encoded message (`codec.ts`) to one peer. */
export interface OutgoingRepair {
  readonly to: NodeId;
  readonly body: Buffer;
}

/** The effects of the core, to be carried out in this order. */
export interface AntiEntropyEffects {
  /** Batches to append to the journal. They are already merged into the contents. */
  readonly journal: readonly MutationBatch[];
  /** Messages to send at once. */
  readonly messages: readonly OutgoingRepair[];
  /**
   * Messages that state which records this node holds. Tombstones are purged on their strength, so they must be sent only after
   * the journal is synced, including everything that any component has merged so far.
   */
  readonly messagesAfterPersist: readonly OutgoingRepair[];
}

export interface AntiEntropyOptions {
  readonly self: NodeId;
  readonly contents: ReplicaContents;
  /** Access to the removal state of the same records. Absent where no bucket evicts. */
  readonly removals?: RemovalContents;
  readonly random: () => number;
  /** Returns false when further scans must wait for a later tick. If it is absent, only counts and bytes limit them. */
  readonly hasTime?: () => boolean;
  /** Returns false when the disk of that node, which may be this one, is full. If it is absent, no disk ever is. */
  readonly hasFreeSpace?: (node: NodeId) => boolean;
  /** Time between two comparisons of one pair of replicas, and between two searches for records to purge. */
  readonly intervalMs: number;
  /** The rate limit for the sessions that this node starts, counting both sent and received bytes. */
  readonly maxBytesPerSecond: number;
  /** A session ends when a request has been unanswered for this time. */
  readonly responseTimeoutMs: number;
  /** Dead records are kept for at least this time. It exceeds the maximum age of hints and the timeout of any request. */
  readonly graceMs: number;
  /** Calls back once this replica's old records no longer depend on its journal. Default: at once. */
  readonly whenWrittenBack?: (callback: () => void) => void;
  /** A version further ahead of this node's time is refused. */
  readonly maxClockDriftMs: number;
  /**
   * Set if this node has lost its disk, and informed of every comparison. Until it is filled, this node promptly initiates
   * comparisons with all other replicas, in all buckets, even those that are not otherwise compared.
   */
  readonly filling?: Filling | undefined;
  /** Informed of every comparison while replicas change. */
  readonly refill?: Refill | undefined;
}

/** Counters since the start, for metrics and tests. */
export interface AntiEntropyStatistics {
  /** Sessions begun by this node, sessions that ended early, and sessions that found no difference. */
  readonly sessions: number;
  readonly abandoned: number;
  readonly equal: number;
  /** Requests sent in these sessions. */
  readonly rounds: number;
  /** Encoded bytes of digests and lists of versions, sent and received in own sessions. */
  readonly bytesCompared: number;
  /** Encoded bytes of all messages, sent and received in own sessions, including the bytes above. */
  readonly bytesMoved: number;
  /** Records sent and received in own sessions. */
  readonly keysMoved: number;
  /** Records that this replica accepted from others, in sessions started by either side. */
  readonly keysMended: number;
  /** Dead records dropped for good. */
  readonly purged: number;
  /** Received dead records that had already been purged here. */
  readonly refusedPurged: number;
}
