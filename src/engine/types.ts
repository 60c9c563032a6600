/**
 * The contract of storage engines, which store the records of one bucket on one node. Exported conformance suite:
 * `test/engine/support/conformance.ts`.
 *
 * Invariants:
 * - iteration is by key hash, so a slot is one contiguous range and a key hash is a resumable cursor;
 * - reads see every earlier write at once, whether it is in memory, in a ledger or on disk;
 * - the digest of a slot depends only on its set of (key, value, version, expiry), not on the order of writes;
 * - returned buffers belong to the caller: later writes do not change them. Buffers passed in are copied before return.
 */
import type { ScratchBuffer } from '../base/encoding/scratch-buffer.js';
import type { KeyRange } from '../base/key-range.js';
import type { EngineKind } from './engines.js';
import type { EngineRecord, KeyHashRange } from './record.js';
import type { PackedRecords } from './record-ranges/packed-records.js';
import type { DamageTracker, RecordDamaged } from './repair/damage.js';

export type { EngineKind } from './engines.js';

/** `expiresAtMs` of a record that stands for a deleted key, in buckets whose records merge by version. */
export const DELETED_EXPIRY_MS = 1;

/** The properties of a stored record that a slot's statistics and a merge need. */
export interface RecordSummary {
  /** The record's contribution to its slot's digest. */
  readonly digest: number;
  /** Bytes of key and value. */
  readonly dataBytes: number;
  readonly version: number;
  readonly expiresAtMs: number;
  /** CRC-32 of key and value. */
  readonly checksum: number;
}

/** The outcome of a merge; `equal` and `older` change nothing. */
export type EngineMergeResult = 'applied' | 'equal' | 'older';

/** The content of a range of key hashes: the sum of its records' digests modulo 2^32, and their number. */
export interface RangeDigest {
  readonly digest: number;
  readonly count: number;
}

/** Return false to stop the scan; the key hash at which it stopped is not consumed. */
export type ScanVisitor = (keyHash: number, key: Buffer, record: EngineRecord) => boolean;

/** `ScanVisitor` for a scan without values; `digest` is the record's contribution to its slot's digest. */
export type VersionVisitor = (
  keyHash: number,
  key: Buffer,
  version: number,
  expiresAtMs: number,
  digest: number,
) => boolean;

export interface Engine {
  readonly kind: EngineKind;
  /**
   * The data that cannot be read from the disk. `get` throws `RecordDamaged` for it, scans skip it, `put` and `remove` repair it;
   * `merge` repairs it when the damaged record is known not to be newer.
   */
  readonly damage: DamageTracker;
  /**
   * Prefetches the records of `keyHashes[from]` up to but excluding `keyHashes[to]` into the CPU cache, so that the following calls do
   * not each wait for main memory. Changes nothing. Worthwhile for some tens to hundreds of keys.
   */
  prefetch(keyHashes: Float64Array, from: number, to: number): void;
  /**
   * Reads what a lookup of this key needs from the disk, off the event loop. Changes nothing. Returns false if there is nothing to wait
   * for. Otherwise `onLoaded` is called later, unless the store closes first. Urgent loads have a queue of their own.
   */
  preload?(keyHash: number, key: Buffer, onLoaded: () => void, isUrgent?: boolean): boolean;
  /** With `scratch` the value may lie there, and so does not belong to the caller. */
  get(keyHash: number, key: Buffer, scratch?: ScratchBuffer): EngineRecord | undefined;
  /**
   * Inserts or replaces a record. Here and in `merge` a value of more than a mebibyte may be kept without a copy: it must not
   * change afterwards.
   */
  put(keyHash: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void;
  /**
   * Puts the record when it is newer than the stored one. So engines that have seen the same records are equal, in whatever order
   * and however often they have seen them. Of two records with equal version one with `DELETED_EXPIRY_MS` wins over one without;
   * then the greater checksum wins (of key and value), then the later expiry. All versions are above 0. After the call
   * `previousVersion` and `previousExpiresAtMs` describe the record that was stored before.
   */
  merge(keyHash: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): EngineMergeResult;
  /** The version that was stored before the last merge, 0 when there was none. */
  readonly previousVersion: number;
  /** The expiry that was stored before the last merge, 0 when there was none. */
  readonly previousExpiresAtMs: number;
  /** The stored version of a key, without reading its value; 0 when the key is absent or damaged. */
  getVersion(keyHash: number, key: Buffer): number;
  /** Looks up a record without its value. Engines whose `scanVersions` is as cheap for a single key lack this method. */
  getHeader?(keyHash: number, key: Buffer): Omit<EngineRecord, 'value'> | undefined;
  /** Like `get` for a key that has changed since the last checkpoint began. It never reads the disk. Only engines on disk have it. */
  getRecent?(keyHash: number, key: Buffer): EngineRecord | undefined | 'checkpointed';
  /** Returns the record that a key had when the last checkpoint began. Present with `getRecent`. */
  getCheckpointed?(keyHash: number, key: Buffer): EngineRecord | undefined;
  /** The length of a key's value, or 0 when the key is absent. Only in engines where that is cheaper than `get`. */
  measureValue?(keyHash: number, key: Buffer): number;
  /** Removes a record. Returns whether it existed. */
  remove(keyHash: number, key: Buffer): boolean;
  /** Discards what is left of a damaged record, when no other replica has the key. */
  discardDamaged(keyHash: number, key: Buffer): void;
  /**
   * Visits entries in key hash order from `fromKeyHash` (inclusive) to `toKeyHash` (exclusive); keys with the same key hash are visited
   * in the order of their bytes. The visitor must not write to the engine.
   */
  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor): void;
  /** `scan` without values. */
  scanVersions(fromKeyHash: number, toKeyHash: number, visitor: VersionVisitor): void;
  /** Digest and number of the records from `fromKeyHash` (inclusive) to `toKeyHash` (exclusive), by a walk without values. */
  digestOfRange(fromKeyHash: number, toKeyHash: number): RangeDigest;
  /** Number of stored keys, including expired ones that are not removed yet. */
  keyCount(): number;
  keyCountInSlot(slot: number): number;
  /** Adds the bytes of keys and values of each slot to `sizes`. */
  addSlotBytes(sizes: Float64Array): void;
  /** Incrementally kept 32-bit digest of a slot; 0 when it is empty. */
  digestOfSlot(slot: number): number;
  /**
   * Returns whether the slot's key count and digest are inexact, because they still include damaged records. Absent: they never
   * are.
   */
  isCounting?(slot: number): boolean;
  clearSlot(slot: number): void;
  clear(): void;
  /**
   * Makes the next checkpoint write all records of the slot, because the records on the disk are damaged. Only in engines that
   * have them in memory.
   */
  rewriteSlot?(slot: number): void;
  /** Bytes of memory this engine holds (slabs, index, ledger). */
  memoryBytes(): number;
  /** Bytes of keys and values stored. */
  dataBytes(): number;
  /** When and how often keys were used; in engines that hold all records in memory. */
  readonly access?: AccessTracker;
  /** The keys in byte order, in engines that were opened with an ordered index. */
  readonly keyOrder?: OrderedKeys | undefined;
  /** A faster way to read neighbouring elements of a collection than `keyOrder` and `get`. */
  readonly ranges?: RecordRanges | undefined;
}

/** Asks for the first `limit` records from `from` up to, but excluding, `to`, or for the last ones. All belong to one collection. */
export interface SliceRequest {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly isReverse: boolean;
  readonly limit: number;
  /** Whether the records are known to have empty values and no expiry, like the members of a set. Then their keys say all. */
  readonly areEmpty: boolean;
  /** The number of records that the earlier slices of this read have returned. */
  readonly readCount: number;
}

/** The records [first, end) of a block, which may be none. */
export interface BlockSlice {
  readonly block: PackedRecords;
  readonly first: number;
  readonly end: number;
  /** The request for the records that follow. It is undefined if there are none. */
  readonly rest: SliceRequest | undefined;
}

export interface RecordRanges {
  /** Returns the next records of a range that is not empty. Returns undefined if the collection must be read key by key. */
  read(request: SliceRequest): BlockSlice | undefined;
}

/** Called for each key of an ordered walk. Returns false to stop. The visitor must not write to the engine. */
export type OrderVisitor = (key: Buffer) => boolean;

export interface OrderedKeys {
  /** Whether the order has all keys, so that a walk builds nothing. */
  readonly isBuilt?: boolean;
  /** Adds all keys that the order still lacks. It gives up if a page is lost meanwhile. */
  finishBuild?(): void;
  /**
   * Visits the keys of a range in order, or in reverse order with `isReverse`. They may include keys that the engine does not
   * have. Returns false if the index is not complete yet; the caller must then discard what was visited. Each such call builds
   * more of the index.
   */
  walk(range: KeyRange, isReverse: boolean, visitor: OrderVisitor): boolean;
  /** Returns how many keys the engine has in a range, or undefined while the order cannot prove it. With `prepares`, it computes more ranks. */
  countRange?(range: KeyRange, prepares: boolean): number | undefined;
  /** Rank queries. Present only if the order is always complete. */
  readonly ranks?: KeyRanks;
  /** Runs work that adds many keys and clears no slot. The keys are put in order together, which is faster. */
  batch?<Result>(work: () => Result): Result;
  /** Notes the key prefix of a collection that was just created. Until the running batch ends, its keys are not sought on disk. */
  noteNewCollection?(prefix: Buffer): void;
}

/** An order that is always complete and knows the rank of each key. Its engine has exactly these keys. */
export interface KeyRanks {
  /** With `scratch` a key may lie there, until the next one is visited. */
  walk(range: KeyRange, isReverse: boolean, visitor: OrderVisitor, scratch?: ScratchBuffer): void;
  /** Returns the number of keys before `key`, which need not exist. */
  findRank(key: Buffer): number;
  /** Returns the key with this zero-based rank. */
  keyAt(rank: number): Buffer | undefined;
}

/** Which keys an evicting bucket removes first: the least recently used, or the least frequently used. */
export type AccessPolicy = 'lru' | 'lfu';

/** Gets a record in the order of access. Returns false to stop. The visitor must not write to the engine. */
export type AccessVisitor = (
  key: Buffer,
  version: number,
  expiresAtMs: number,
  idleMs: number,
  /** Bytes of key and value. */
  dataBytes: number,
) => boolean;

/**
 * The order in which a memory engine's records were last used, and how often they were. It is kept from the first call of `track`
 * on; before that it costs nothing. Each process has its own: a record that was loaded from disk counts as used at the first
 * reading of the clock.
 */
export interface AccessTracker {
  readonly tracking: boolean;
  /**
   * Begins to keep the order; all stored keys count as used now. Takes time in proportion to the number of keys. Harmless when
   * the order is kept already.
   */
  track(): void;
  /** The monotonic clock reading that later accesses are stamped with. Set it once per batch; it never goes back. */
  timeMs: number;
  /** Gives these slots an order of their own, with this number. All other slots are in order 0. */
  separate(order: number, slots: Iterable<number>): void;
  /** Adds these slots to an order. Their keys count as used now. */
  join(order: number, slots: Iterable<number>): void;
  /** Number of keys in one order. */
  countInOrder(order: number): number;
  readonly count: number;
  /**
   * Records a read of this key; writes are recorded automatically. Returns false if the key is absent. The key's access counter
   * is raised to at least `minFrequency`, with which another replica that has seen more accesses reports its own counter.
   */
  touch(keyHash: number, key: Buffer, minFrequency?: number): boolean;
  /** Time since the key was last used; undefined when it is absent. */
  getIdleMs(keyHash: number, key: Buffer): number | undefined;
  /** Logarithmic count of uses, 0 to 255, which decays with time; undefined when the key is absent. */
  getFrequency(keyHash: number, key: Buffer): number | undefined;
  /** `touch` for the record that the engine's last `get` has found, without another look-up; to be called before any write. */
  touchFound(keyHash: number): void;
  getFoundIdleMs(): number;
  /** Keys that have not been used for `maxIdleMs`, the least recently used first. */
  findIdle(order: number, maxIdleMs: number, maxKeys: number, visitor: AccessVisitor): void;
  /**
   * Keys to evict, the coldest first, each once: a call continues where the last one for this order stopped, and starts again
   * with `restart` or after the hottest.
   */
  coldest(
    order: number,
    policy: AccessPolicy,
    maxKeys: number,
    restart: boolean,
    visitor: AccessVisitor,
  ): void;
  /** Memory taken for records, index and statistics, without the ledger: `maxMemory` limits it. */
  memoryBytes(): number;
  /** The part of `memoryBytes` that is free for new records. */
  freeBytes(): number;
  /** The part of `memoryBytes` that holds no records. Some 350 KiB of it remain when spread keys have been removed. */
  overheadBytes(): number;
  /**
   * Whether the engine is almost out of capacity for records, regardless of `maxMemory`. Writes must then be rejected before they
   * are logged.
   */
  readonly isFull: boolean;
  /** Approximate memory for a record with this many bytes of key and value. */
  recordBytes(dataBytes: number): number;
  /**
   * Relocates up to `maxRecords` records to free unused memory. Returns the number of moved records, or 0 if no more memory can
   * be freed. Every record's key hash must be derivable from its key.
   */
  compact(maxRecords: number): number;
}

/** One write of a write-back batch to a disk engine; `value` undefined removes the key. */
export interface DiskWrite {
  readonly keyHash: number;
  readonly key: Buffer;
  readonly value: Buffer | undefined;
  readonly version: number;
  readonly expiresAtMs: number;
  /** CRC-32 of key and value, computed when the record was written; the store computes it when absent. */
  readonly checksum?: number;
}

/**
 * A node's durable store of all buckets, below the ledgers. `commit` makes data and notes durable together, in one synced
 * transaction, or not at all.
 */
export interface DiskStore {
  readonly kind: EngineKind;
  /** Damage that the store has found by itself. Its writers check this from time to time. */
  readonly failure?: Error | undefined;
  /** The out-of-space error that is blocking the commit in flight, if any. */
  readonly blockingError?: Error | undefined;
  /** The data file of the home store. A store that only lives in memory has none. */
  readonly file?: StoreFile | undefined;
  /** Makes a commit without disk space fail instead of waiting from now on. */
  stopWaiting?(): void;
  /**
   * Completes work that a crash has interrupted. If present, it is called once, before the first read. With `defer`, the store may
   * leave the writes of its last commit to the caller.
   */
  recover?(defer?: (commit: InterruptedCommit) => void): Promise<void>;
  /** Names of the tables (one for each bucket) that exist. */
  tables(): string[];
  /** `kind`: the engine that the table is for, where the store has several. Default: `this.kind`. */
  openTable(name: string, kind?: EngineKind): DiskTable;
  /** Removes a table with the next commit, in its transaction; until then it can be read. It must not be written to any more. */
  dropTable(name: string): void;
  /** Returns a note: a named piece of durable metadata, such as a group's applied index or its sessions. */
  note(name: string): Buffer | undefined;
  /** Writes a copy to an empty directory, as of one moment, while the store is in use. Absent: the store cannot do that. */
  copyTo?(directory: string): Promise<void>;
  /** Commits one batch at a time: the next call must wait for `onDurable`. */
  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void;
  close(): Promise<void>;
}

/** A durable commit whose writes the tables may still lack. Its notes, drops and cleared ranges are in effect. */
export interface InterruptedCommit {
  readonly tables: DiskBatch['tables'];
  /** Applies the caller's copy of these writes. No other commit may begin before `onDurable`. */
  complete(
    batch: Pick<DiskBatch, 'tables' | 'throttle'>,
    onDurable: (error: Error | undefined) => void,
  ): void;
}

/** Keys and bytes of a table, by slot. */
export type StoredCounts = Pick<Engine, 'keyCountInSlot' | 'addSlotBytes'>;

export interface DiskBatch {
  /** Ranges to remove before the tables' writes: whole slots, or everything. */
  readonly cleared?: ReadonlyMap<string, readonly KeyHashRange[]>;
  /**
   * The writes of each table; read in slices while the commit is in flight, and possibly several times from the beginning.
   * Whenever they are read, they must be consistent with the notes.
   */
  readonly tables: ReadonlyMap<string, Iterable<DiskWrite>>;
  /** `undefined` removes the note. */
  readonly notes: ReadonlyMap<string, Buffer | undefined>;
  /** Approximate keys and bytes of some tables after this batch, from which the store estimates how much of their files is dead. */
  readonly counts?: ReadonlyMap<string, StoredCounts>;
  /** Rate limit for the writes. Absent: they are written as fast as possible. */
  readonly throttle?: BatchThrottle;
}

/** The rate limit of a commit that yields to other work. */
export interface WriteThrottle {
  /**
   * The share of the writes that should be done by now; 1 or more: all of them, because a caller is waiting. Called repeatedly,
   * with the share that is done if the caller knows it.
   */
  dueShare(doneShare?: number): number;
}

export interface BatchThrottle extends WriteThrottle {
  /** The number of writes in the tables, or slightly more. It is used to compute the fraction that is done. */
  readonly writeCount: number;
}

/** Gets a record that a scan skips. */
export type DamageVisitor = (damaged: RecordDamaged) => void;

/**
 * Receives a table's writes in the order in which they were made: later calls override earlier ones. Keys and values are views of
 * larger buffers. The buffer of a small block is reused (`sequential/part.ts`), so the sink must copy what it keeps.
 */
export interface RecordSink {
  put(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void;
  remove(keyHash: number, key: Buffer): void;
  /** Clears whole slots. */
  clear(fromKeyHash: number, toKeyHash: number): void;
  /** The record under this key is unknown. `version`: 0 when it is unknown too. */
  damaged(keyHash: number, key: Buffer, version: number): void;
  /** The content of this range is unknown. */
  unreadable(fromKeyHash: number, toKeyHash: number): void;
}

export interface FileCacheState {
  /** Whether lookups have recently waited for the disk. Nothing is preloaded otherwise. */
  readonly isCold: boolean;
  /** Counts a command whose keys are about to be preloaded, in any engine. */
  noteCommand?(): void;
}

/** `absent` is a hint that the table lacks the key. `ready` says only that the lookup should go ahead. */
export type PreloadOutcome = 'ready' | 'absent';

/** Checksums are verified on every read; a mismatch throws `RecordDamaged`, unless the caller of a scan gives a visitor for it. */
export interface DiskTable {
  /** The tables of the home store share this state. */
  readonly fileCache?: FileCacheState | undefined;
  /** Brings a record into the file cache. `onLoaded` is called only after `loading`, as in `Engine.preload`. */
  preload?(
    keyHash: number,
    key: Buffer,
    onLoaded: (outcome: PreloadOutcome) => void,
    isUrgent?: boolean,
  ): PreloadOutcome | 'loading';
  /** With `scratch` the value may lie there. */
  get(keyHash: number, key: Buffer, scratch?: ScratchBuffer): EngineRecord | undefined;
  /** The checksum of the record that `get` has just returned, if the table knows it. */
  readonly lastChecksum?: number | undefined;
  /**
   * Throws when `get` may have missed a key because it or an adjacent key is damaged. For tables whose key hashes are derived from
   * their keys. Absent: the store protects its keys itself.
   */
  checkAbsence?(keyHash: number, key: Buffer): void;
  /** The summary of a record without reading its value; checks the record's header only. */
  summary(keyHash: number, key: Buffer): RecordSummary | undefined;
  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void;
  /** `scan` without values; checks only the records' headers. */
  scanSummaries(
    fromKeyHash: number,
    toKeyHash: number,
    visitor: (keyHash: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void;
  /**
   * Reads the whole table faster than `scan`, and repeatedly yields the fraction that is done. A table that cannot do this lacks
   * the method or returns undefined.
   */
  load?(sink: RecordSink): Iterable<number> | undefined;
  /**
   * Reads the table's files once, in short steps between which it may be written, and returns the first damage of each slot. A table
   * whose `scan` costs no more than that lacks the method or returns undefined.
   */
  findDamage?(): Iterator<void, ReadonlyMap<number, Error>> | undefined;
}

/** The sizes of a data file after its last commit. Each is 0 if the file cannot be read. */
export interface StoreUsage {
  measureFileBytes(): number;
  /** Returns the size of the free pages, which later commits use before the file grows. */
  measureReusableBytes(): number;
  /** Returns by how much a compaction would shrink the file. */
  estimateReclaimableBytes(): number;
}

export interface CompactedSizes {
  readonly beforeBytes: number;
  readonly afterBytes: number;
}

/** A data file that keeps its size when records are removed. */
export interface StoreFile {
  /** Returns the tables in this file, without those of other engines. */
  listTables(): string[];
  readonly usage: StoreUsage;
  /** A checkpoint with more writes is split. The monitor of the disk sets this, because a transaction copies each page that it changes. */
  maxTransactionWrites: number;
  /** About how many writes of the last commit have shared a page. */
  writesPerPage?: number;
  /** Replaces the file by a dense copy while reads and commits go on, one call at a time. Rejects with DISK_FULL if that does not fit. */
  compact(): Promise<CompactedSizes>;
}
