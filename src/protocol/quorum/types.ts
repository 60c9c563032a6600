/**
 * The contract of the quorum cores: their inputs, their dependencies and their effects (Dynamo, SOSP 2007; Cassandra's names
 * where Dynamo has none).
 *
 * Nothing here does I/O. Records of a bucket merge by version: the newest write wins, a delete is a write like any other (a
 * record without value that expired long ago), and an expired record hides older ones until it is purged.
 *
 * Invariants of all parts:
 * - merging is commutative, associative and idempotent, so replicas that have seen the same writes are equal, in whatever order
 *   and however often they saw them;
 * - no key gets a version twice: a version consists of hybrid logical time and the node that assigned it
 *   (`../time/hybrid-clock.ts`);
 * - a replica refuses records whose version is further ahead of its own clock than the allowed drift.
 */

import type { NodeId } from '../log-core.js';

export type { NodeId } from '../log-core.js';

/** `expiresAtMs` of a deleted key: expired since the first millisecond of 1970. */
export const DELETED_MS = 1;

/** The record that a replica holds under a key, dead or alive. */
export interface QuorumRecord {
  readonly value: Buffer;
  /** Hybrid logical time and the node that assigned it; see `../time/hybrid-clock.ts`. At most 2^53 - 1. */
  readonly version: number;
  /** Wall-clock milliseconds; 0: never; `DELETED_MS`: deleted. A record is dead from then on. */
  readonly expiresAtMs: number;
}

export interface Mutation extends QuorumRecord {
  readonly bucketId: number;
  readonly key: Buffer;
}

/** True when readers must not see the record any more; it still hides older ones. */
export function isDead(record: { readonly expiresAtMs: number }, nowMs: number): boolean {
  return record.expiresAtMs !== 0 && record.expiresAtMs <= nowMs;
}

/** Returned in place of a record that may exist but cannot be read here. This replica cannot serve the key. */
export const UNREADABLE: unique symbol = Symbol('unreadable');

/** The result of a merge. With `older` and `equal`, nothing has changed. */
export type MergeResult = 'applied' | 'equal' | 'older' | 'refused';

/**
 * A node's records of all quorum buckets, from the point of view of the cores: in memory, synchronous. Implemented by
 * `src/store/eventual/quorum-store.ts`.
 */
export interface VersionedRecords {
  /**
   * Prefetches from main memory the records for `keyHashes[from]` up to, but not including, `keyHashes[to]`. It is only a hint, and
   * changes nothing.
   */
  prefetch(bucketId: number, keyHashes: Float64Array, from: number, to: number): void;
  /** Returns the stored record, dead or alive. Here and below, `keyHash` is the key's hash (`computeKeyHash`), if the caller knows it. */
  read(bucketId: number, key: Buffer, keyHash?: number): QuorumRecord | typeof UNREADABLE | undefined;
  /** The stored version of a key, 0 when there is none. */
  readVersion(bucketId: number, key: Buffer, keyHash?: number): number;
  /**
   * For a key that `read` does not find, returns the version below which another replica's record may have been replaced by one
   * that was removed here without a tombstone. Returns 0 if there is no such version.
   */
  hiddenBelow(bucketId: number, key: Buffer, keyHash?: number): number;
  /**
   * Returns whether the key is absent although this replica has learned, through comparisons, of every write acknowledged up to
   * this version. If so, the record was removed, or replaced by one that was, and a late hint must not bring it back.
   */
  isSuperseded(bucketId: number, key: Buffer, version: number, keyHash?: number): boolean;
  /**
   * Puts the record when it is newer than the stored one (of equal versions the one with the greater checksum wins, so that all
   * replicas choose alike). `refused`: the bucket is gone, was flushed after this version, has no memory left, or the key was
   * purged, or may have been removed, after this version. After the call `previousVersion` and `previousLive` describe the record
   * that was there. When a record is refused because all versions up to some bound were flushed, purged or removed,
   * `previousVersion` is that bound (not below `version`): the writer assigns a higher version. When it is refused for good (no
   * memory, no bucket), `previousVersion` is below `version`.
   */
  merge(
    bucketId: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    nowMs: number,
    keyHash?: number,
  ): MergeResult;
  /** The version that was stored before the last merge, 0 when there was none. */
  readonly previousVersion: number;
  /** Whether there was a live record before the last merge. */
  readonly previousLive: boolean;
}

/** The replicas of a slot in one bucket; one object for each distinct set, so that batches can compare by identity. */
export interface ReplicaSet {
  /** In order of preference, at least one. */
  readonly members: readonly NodeId[];
  /** True when this node is one of them. */
  readonly includesSelf: boolean;
  /** The other members. */
  readonly others: readonly NodeId[];
  /** Present while the replicas change: each part needs its own quorum (`replica-parts.ts`). */
  readonly parts?: readonly ReplicaPart[];
}

/** The replicas before a change, or after it. */
export interface ReplicaPart {
  /** The members as a bit mask (`replica-parts.ts`). */
  readonly members: number;
  readonly size: number;
  /** The quorums of this part. If undefined, the request's quorums apply. */
  readonly r: number | undefined;
  readonly w: number | undefined;
}

/** The outcome of a write. */
export type WriteOutcome =
  /** `w` replicas have the write. `version` is the assigned version, and `existed` is true if one of them had a live record before. */
  | { readonly ok: true; readonly version: number; readonly existed: boolean }
  /** With `moved`, `existed` tells what this attempt has found, because the next one finds this one's record. */
  | { readonly ok: false; readonly reason: QuorumFailure; readonly existed?: boolean }
  /** The write has a client-supplied version, and a replica holds a newer one. Some replicas may have accepted it nevertheless. */
  | { readonly ok: false; readonly reason: 'overtaken'; readonly newerVersion: number };

/**
 * `unreachable`: fewer than w (or r) replicas can be reached, nothing was done. `timeout`: too few answered in time; a write may
 * have happened. `refused`: replicas refused it (out of memory), nothing was acknowledged. `overloaded`: too many writes in
 * flight, nothing was done. `clock`: this node's clock runs too far ahead of the others'. `moved`: the key may have other
 * replicas now; try again (some of the old ones may have the write). `damaged`: replicas cannot read the record, and too few
 * others are left.
 */
export type QuorumFailure =
  'unreachable' | 'timeout' | 'refused' | 'overloaded' | 'clock' | 'moved' | 'damaged';

export interface QuorumWrite {
  readonly kind: 'write';
  readonly bucketId: number;
  /** Key and value must not change until `written` is called. */
  readonly key: Buffer;
  readonly value: Buffer;
  readonly expiresAtMs: number;
  readonly replicas: ReplicaSet;
  /** Replicas that must have it before it is acknowledged, 1 to `replicas.members.length`. */
  readonly w: number;
  /** If true, only replicas that have synced the write acknowledge it. If false, having it in memory is enough. */
  readonly durable: boolean;
  /** Keep writes that an unreachable replica misses, to hand them over later. */
  readonly hinted: boolean;
  /**
   * The version supplied by a client that may retry the write. It is the same on every attempt, so a retry changes nothing, and
   * the coordinator never changes it. If undefined, the coordinator assigns the version.
   */
  readonly version?: number | undefined;
  /** Called once, possibly from within `submit`. */
  written(outcome: WriteOutcome): void;
}

export interface QuorumRead {
  readonly kind: 'read';
  readonly bucketId: number;
  readonly key: Buffer;
  readonly replicas: ReplicaSet;
  /** Replicas that must have answered, 1 to `replicas.members.length`. */
  readonly r: number;
  /** Ask all replicas, and end with the first that has a record, including the record of a deletion. */
  readonly firstFound?: boolean;
  /** Repair stale replicas. */
  readonly repair: boolean;
  /** Called once, possibly from within `submit`, with the newest record, even a dead one, or with undefined if no replica has any. */
  found(record: QuorumRecord | undefined): void;
  failed(reason: QuorumFailure): void;
}

export type QuorumRequest = QuorumRead | QuorumWrite;

/** Returns whether the request needs only this node's memory, so that it completes before any message for it is sent. */
export function needsMemoryAlone(request: QuorumRequest): boolean {
  if (!request.replicas.includesSelf || request.replicas.parts !== undefined) return false;
  return request.kind === 'read'
    ? request.r === 1 && request.firstFound !== true
    : request.w === 1 && !request.durable;
}

/** The purpose of a batch of mutations. */
export type MutationPurpose = 'write' | 'repair' | 'hint' | 'anti-entropy';

/** Encoded mutations, one after the other (`codec.ts`). Messages, the journal and hints share the same bytes, so they are encoded once. */
export interface MutationBatch {
  readonly count: number;
  readonly bytes: Buffer;
}

export type QuorumMessage =
  | {
      readonly kind: 'mutate';
      /** Identifies the batch in the acknowledgement; grows with each message of one process to one peer. */
      readonly id: number;
      readonly purpose: MutationPurpose;
      /** Acknowledge after the sync (true) or at once. */
      readonly durable: boolean;
      readonly batch: MutationBatch;
    }
  | {
      readonly kind: 'mutated';
      readonly id: number;
      /** Exceptions only, by index in the batch. All other mutations were applied and replaced no live record. */
      readonly notes: readonly MutationNote[];
    }
  | { readonly kind: 'read'; readonly id: number; readonly queries: readonly ReadQuery[] }
  | { readonly kind: 'records'; readonly id: number; readonly responses: readonly ReadResponse[] };

export interface MutationNote {
  readonly position: number;
  /**
   * `newer` means that there was a newer record, with `version`. `lived` means that a live record was replaced. `ahead` means
   * that the mutation's version is too far ahead.
   */
  readonly what: 'newer' | 'lived' | 'refused' | 'ahead';
  readonly version: number;
}

export interface ReadQuery {
  readonly bucketId: number;
  readonly key: Buffer;
  /**
   * The version that the coordinator holds; the record is sent only if it is newer. 0 means that it holds none, and -1 requests
   * only the version.
   */
  readonly knownVersion: number;
}

/**
 * A replica's response to one query:
 * - `removed`: there is no record here, and another replica's record below this version may have been replaced by one that was
 *   removed here without a tombstone;
 * - `same`: the replica has the version that the coordinator holds;
 * - `version`: it has another version, sent without the record;
 * - `filling`: it has lost its disk and cannot serve reads before it is filled (`../anti-entropy/filling.ts`);
 * - `damaged`: it cannot read the record.
 */
export type ReadResponse =
  | { readonly what: 'none' }
  | { readonly what: 'removed'; readonly version: number }
  | { readonly what: 'same' }
  | { readonly what: 'version'; readonly version: number; readonly expiresAtMs: number }
  | { readonly what: 'record'; readonly record: QuorumRecord }
  | { readonly what: 'unknown-bucket' }
  | { readonly what: 'filling' }
  | { readonly what: 'damaged' };

export interface OutgoingQuorumMessage {
  readonly to: NodeId;
  readonly message: QuorumMessage;
}

/** The effects of a core, to be carried out in this order. */
export interface QuorumEffects {
  /** Batches to append to the journal. They are already merged into the store. */
  readonly journal: readonly MutationBatch[];
  /** Messages that may be sent before the journal is synced. */
  readonly messages: readonly OutgoingQuorumMessage[];
  /** Messages to send only once the journal, with the batches above, is synced. */
  readonly messagesAfterPersist: readonly OutgoingQuorumMessage[];
  /** Writes that peers missed: to be kept durably for them. */
  readonly hints: readonly { readonly target: NodeId; readonly batch: MutationBatch }[];
  /** Unless it is 0, pass this to `persisted` once the journal, with the batches above, is synced. */
  readonly persistId: number;
}

export interface QuorumTiming {
  /** A request that has not reached its quorum within this time fails. */
  readonly timeoutMs: number;
  /** A version further ahead of this node's time is refused. */
  readonly maxClockDriftMs: number;
  /**
   * One more replica is queried when a response takes longer than this quantile of the recent ones (0.99), and at least
   * `minSpeculationMs`.
   */
  readonly speculationQuantile: number;
  readonly minSpeculationMs: number;
  /** Share of reads, 0 to 1, after which the replicas beyond r are checked too. */
  readonly readRepairChance: number;
}

export interface QuorumCoreOptions {
  readonly self: NodeId;
  /** This node's number in the cluster map, below 512: the tie-break of versions. */
  readonly ordinal: number;
  readonly store: VersionedRecords;
  readonly random: () => number;
  readonly timing: QuorumTiming;
  /** Highest version known to have been assigned or stored; the clock continues above it. */
  readonly lastVersion: number;
  /** Set if this node has lost its disk. Until it is filled, its records are not used for reads. */
  readonly filling?: FillingState | undefined;
  /** Bytes of writes in flight (sent, not acknowledged by all) above which new ones are refused as `overloaded`. */
  readonly maxUnackedBytes: number;
  /** Returns false if this peer's disk is full, so that it accepts only deletions. */
  readonly hasFreeSpace?: (peer: NodeId) => boolean;
}

/** Counters since the start, for metrics and tests. */
export interface QuorumStatistics {
  readonly writes: number;
  readonly reads: number;
  readonly localReads: number;
  readonly readRepairs: number;
  readonly speculativeReads: number;
  readonly restamped: number;
  readonly hinted: number;
  readonly timeouts: number;
  readonly unackedBytes: number;
  /** The recent latency of each peer: moving average and 99th percentile, in milliseconds. */
  readonly latencies: Readonly<Record<NodeId, { readonly meanMs: number; readonly p99Ms: number }>>;
}

/**
 * The core (`core.ts`): coordinates this node's reads and writes and serves other coordinators. `nowMs` is the node's running time,
 * `timeMs` cluster time.
 */
export interface QuorumCoreContract {
  /** Starts reads and writes, in their order. */
  submit(requests: readonly QuorumRequest[], nowMs: number, timeMs: number): void;
  step(from: NodeId, message: QuorumMessage, nowMs: number, timeMs: number): void;
  /** Handles time-outs and speculation. Called every 10 to 25 ms, and at `nextDeadlineMs`. */
  tick(nowMs: number, timeMs: number): void;
  /** When `tick` has something to do earlier than usual; Infinity: never. */
  nextDeadlineMs(): number;
  /** Notes whether this peer can be reached, according to links and gossip. Unknown peers cannot. */
  setReachable(peer: NodeId, reachable: boolean): void;
  /** The link to this peer broke or the peer restarted: unacknowledged messages may be lost. */
  peerReset(peer: NodeId): void;
  persisted(persistId: number): void;
  /**
   * Ends all requests in flight as `moved`, because some keys have other replicas now. Replicas that learned of the change
   * earlier have been rejecting this node's requests, for any key.
   */
  replicasChanged(): void;
  hasEffects(): boolean;
  takeEffects(): QuorumEffects;
  /** Fails all requests in flight. */
  stop(): void;
  statistics(): QuorumStatistics;
}

/** The part of the state that the other cores use. */
export interface FillingState {
  /** True while this node's records are incomplete: they must not answer any read. */
  isFilling(): boolean;
}
