/**
 * The contract of the write-ahead log: one per node for all replica groups, so that one sync covers every group's
 * batch of a loop iteration (group commit).
 */
import type { HardState, LogEntry, LogReader } from '../protocol/log-core.js';

/** One group's part of the log as recovery found it. */
export interface RecoveredGroup {
  readonly hardState: HardState;
  /** Index and term of the last dropped entry; 0 and 0 when nothing was dropped. */
  readonly compactedIndex: number;
  readonly compactedTerm: number;
  readonly lastIndex: number;
}

export interface GroupLog extends LogReader {
  readonly recovered: RecoveredGroup;
  /** Returns the total payload size of the entries after this index. */
  payloadBytesAfter(index: number): number;
  /** The index up to which no reader, here or on other nodes, is expected to need entries. Large entries after it stay in memory. */
  findEvictableIndex: (() => number) | undefined;
}

/**
 * When a commit is acknowledged. With `always`, once its batch is synced. Otherwise once the batch is written; the log is then
 * synced every `LIMITS.logSyncIntervalMs` (`interval`), or only when the operating system flushes it or the node requires a sync
 * (`never`).
 */
export type SyncMode = 'always' | 'interval' | 'never';

/** How a sync runs: blocking on the event loop, or on another thread. */
export type SyncStrategy = 'blocking' | 'background';

export interface LogStatistics {
  readonly segments: number;
  readonly sizeBytes: number;
  readonly syncs: number;
  readonly syncStrategy: SyncStrategy;
  /** Moving average of the time a sync takes. */
  readonly syncMs: number;
  /** Total time of all syncs. */
  readonly totalSyncMs: number;
  readonly bytesWritten: number;
}

export interface WriteAheadLog {
  /** Opens one group's log; the log of a new group is empty. */
  group(group: number): GroupLog;
  /** Groups that recovery found. */
  groups(): number[];
  /**
   * Queues entries; when the first index is not lastIndex + 1, the log is cut from that index on first. The entries can be read
   * at once.
   */
  append(group: number, entries: readonly LogEntry[]): void;
  saveHardState(group: number, state: HardState): void;
  /** Resets a group's log after a snapshot: everything is dropped, the next entry is index + 1. */
  resetTo(group: number, index: number, term: number): void;
  /** Entries up to and including `index` are no longer needed; segments that no group needs are deleted. */
  compact(group: number, index: number): void;
  /**
   * Returns the index just before the longest run of entries that ends at `index` and fits within `maxEntries` and `maxBytes` of
   * payload.
   */
  startOfLast(group: number, index: number, maxEntries: number, maxBytes: number): number;
  /**
   * Returns the last entry that keeps a segment alive although much has been written since, or 0. A group that is small enough to be
   * copied forward has none.
   */
  findLastStale(group: number): number;
  /** Entries up to and including `index` are unlikely to be read again, so they need not stay in memory. */
  uncache(group: number, index: number): void;
  /** Ends the current segment early if it has `minBytes`, since only whole segments can be deleted. It is meant for a disk with little space. */
  shrink(minBytes: number): void;
  /** Removes all data of a group that has left this node. */
  removeGroup(group: number): void;
  /**
   * Calls back, in a later loop iteration, when a large entry may be appended (`large-entry-queue.ts`). The caller need not append one.
   * Never calls back after the log has failed or was closed.
   */
  admitLargeEntry(begin: () => void): void;
  /**
   * Writes everything queued so far with one write, makes it durable with one sync, then calls back, never from within the call.
   * Calls during a sync are gathered into the next one. After an error the log stays failed: data that it could not sync is never
   * reported durable later (fsyncgate).
   *
   * Where the log is synced later (`syncsLater`) the callback comes when everything is written, unless something queued demands a
   * sync: hard states, resets, removals, and the caller's own demand (`demandSync`).
   */
  commit(onDurable: (error: Error | undefined) => void): void;
  /** Whether commits are acknowledged before they are synced. */
  readonly syncsLater: boolean;
  /** Makes the next commit wait until everything up to it is durable. */
  demandSync(): void;
  /** With peers, the strategy `auto` never blocks the event loop. */
  setHasPeers(hasPeers: boolean): void;
  /** Begins no write and no commit until the returned function is called. With an error, that fails the log and keeps it held. */
  hold(): (error?: Error) => void;
  readonly isHeld: boolean;
  /** Set once a write or sync has failed. */
  readonly failure: Error | undefined;
  statistics(): LogStatistics;
  /**
   * Closes the log. Uncommitted data is dropped, and waiting commits get an error; a write or sync in flight still finishes.
   * Resolves when the log's files are no longer in use.
   */
  close(): Promise<void>;
}
