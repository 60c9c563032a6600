/**
 * The changes that a group's log makes to watched buckets, for readers that continue from a position. The log has commands, and not
 * their effects, so the state machine notes each effect here. A bucket that is not watched has no history and costs nothing.
 *
 * A position is the term of an entry and a version: everything up to this version has been read. Replicas with the same term at a
 * version have the same changes up to it, also where a new primary lacks the end of the previous one's log: there the version
 * lies beyond the end of its term, and the reader must begin again. Source: KIP-101 of Apache Kafka (leader epochs).
 *
 * When slots are imported from another group, their changes continue here (`SlotImportEntry`). A reader of both groups first reads the
 * other one up to the named version.
 *
 * A replica that has just got its state does not know yet which buckets are watched, so for a while it keeps the changes of all of
 * them (`keepAll`). Members can therefore be restarted or replaced in quick succession.
 *
 * Invariants:
 * - a history has all changes above its `since`. A replica that skips a command, because the slot is missing here or already
 *   reflects it, restarts its histories;
 * - the histories in memory share `LIMITS.maxChangeHistoryBytes`, and exceed it only within the node's `HistoryBudget`.
 */

import { crc32 } from 'node:zlib';
import { isElementsBucket } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { decodeChunksMetadata } from '../../types/collections/stored-value.js';
import { ChangeHistory, type HistoryPart, omitValue, sizeOfChange } from './change-history.js';
import type { HistoryBudget } from './history-budget.js';
import { type FindValue, fillValues } from './large-values.js';
import type { StoredHistories } from './stored-histories.js';
import type { StoredHistory } from './stored-history.js';
import type { SlotImportEntry, Term } from './types.js';

export interface FeedPosition {
  readonly term: number;
  readonly version: number;
}

export interface ChangeFeedRead {
  /** Everything up to here has been read. All changes belong to this term. */
  readonly position: FeedPosition;
  readonly slotImports: readonly SlotImportEntry[];
  readonly changes: readonly KeyChangeRecord[];
}

/** `behind`: this replica has not applied the entry yet. `gone`: it does not have all changes after the position. */
export type Unreadable = 'behind' | 'gone';

interface ReadOptions {
  readonly findValue?: FindValue;
}

/** Where the histories of a log are on this node's disk. */
interface HistoryLocation {
  readonly histories: StoredHistories;
  readonly logNumber: number;
}

/** A listener that is told which keys change, without their values. It needs no history. */
export interface KeyListener {
  keyChanged(keyHash: number): void;
  /** Any key may have changed. */
  allChanged(): void;
}

const MAX_TERMS = 1024;
const MAX_SLOT_IMPORTS = 1024;
/** How many calls of `age` (one per second) `keepAll` lasts. Nodes with watchers contact all members several times within that time. */
const KEEP_ALL_SECONDS = 30;

function hasAllValues({ changes }: HistoryPart): boolean {
  return !changes.some(({ isValueOmitted }) => isValueOmitted);
}

export class ChangeFeed {
  expiredKeys = 0;
  evictedKeys = 0;
  /** Whether any history is kept. If not, changes need not be recorded. */
  isKept = false;
  listener: KeyListener | undefined;
  readonly #reached: () => number;
  /** The in-memory histories of watched buckets, by bucket id. */
  readonly #histories = new Map<number, ChangeHistory>();
  /** The on-disk histories of buckets that keep one, by bucket id. */
  readonly #stored = new Map<number, StoredHistory>();
  readonly #disk: HistoryLocation | undefined;
  #term = -1;
  #terms: Term[] = [];
  #slotImports: SlotImportEntry[] = [];
  /** `#slotImports` has all slot imports above this version. */
  #slotImportsSince = 0;
  /** Set while the changes of all buckets are kept (`keepAll`). A bucket without a history has had no change above `since`. */
  #all: { since: number; secondsLeft: number } | undefined;
  #budget: HistoryBudget | undefined;

  /** `reached` returns the version that the log has reached. All versions in later entries are above it. */
  constructor(reached: () => number, disk?: HistoryLocation) {
    this.#reached = reached;
    this.#disk = disk;
  }

  /** Called before each entry. */
  noteTerm(term: number): void {
    if (term === this.#term) return;
    this.#term = term;
    this.#terms.push({ term, from: this.#reached() });
    if (this.#terms.length > MAX_TERMS) this.#terms.shift();
  }

  get knowsTerm(): boolean {
    return this.#term >= 0;
  }

  /** Returns whether the changes of this bucket are noted. */
  keeps(bucketId: number): boolean {
    if (this.#all !== undefined) return !isElementsBucket(bucketId);
    return this.#histories.has(bucketId) || this.#stored.has(bucketId);
  }

  /** Takes ownership of a change. `readValue` returns the value of a put as watchers see it. */
  note(bucketId: number, change: KeyChangeRecord, readValue = () => change.value): void {
    const history = this.#findHistory(bucketId);
    const stored = this.#stored.get(bucketId);
    // Commands of earlier entries may be carried out late, in slots that were missing.
    const isWatched = history !== undefined && change.version > history.since;
    const isStored = stored !== undefined && change.version > stored.since;
    if (!isWatched && !isStored) return;
    const shown = this.#withValue(change, readValue, isStored || history?.usedAtMs !== undefined);
    if (isWatched) {
      history.add(shown);
      this.#budget?.noteGrowth(sizeOfChange(shown));
    }
    if (!isStored) return;
    if (shown.isValueOmitted !== true || stored.takesOmittedValues) stored.add(shown);
    else stored.restart(this.#reached());
  }

  #withValue(change: KeyChangeRecord, readValue: () => Buffer, isWanted: boolean): KeyChangeRecord {
    if (change.type !== 'put') return change;
    // Chunks are not joined for a bucket without a known watcher, nor while the request itself fills the memory.
    const chunks = decodeChunksMetadata(change.value);
    if (chunks !== undefined && !(isWanted && MEMORY_GUARD.admits({ bufferBytes: chunks.length })))
      return omitValue(change);
    try {
      return { ...change, value: readValue() };
    } catch (error) {
      // The outcome of a command must not depend on watchers, so a damaged chunk only costs them the value.
      if (error instanceof RecordDamaged) return omitValue(change);
      throw error;
    }
  }

  #findHistory(bucketId: number): ChangeHistory | undefined {
    const history = this.#histories.get(bucketId);
    if (history !== undefined || this.#all === undefined || isElementsBucket(bucketId)) return history;
    return this.#beginHistory(bucketId, this.#all.since);
  }

  #beginHistory(bucketId: number, since: number): ChangeHistory {
    const history = new ChangeHistory(since);
    this.#histories.set(bucketId, history);
    this.#shareMemory();
    return history;
  }

  #shareMemory(): void {
    for (const history of this.#histories.values())
      history.limitTo(LIMITS.maxChangeHistoryBytes / this.#histories.size);
    this.#noteKept();
  }

  get histories(): Iterable<ChangeHistory> {
    return this.#histories.values();
  }

  /** Counts the keys that expire or are evicted, whether or not changes are kept. */
  countChange(bucketId: number, type: KeyChangeRecord['type']): void {
    if (type === 'expire' && !isElementsBucket(bucketId)) this.expiredKeys++;
    else if (type === 'evict') this.evictedKeys++;
  }

  /** Called when many keys were removed at once. Readers must start over. */
  cleared(bucketId: number): void {
    this.listener?.allChanged();
    this.#stored.get(bucketId)?.restart(this.#reached());
    const history = this.#findHistory(bucketId);
    if (history === undefined) return;
    history.restart(this.#reached());
    history.clearedAt = this.#reached();
  }

  /** Returns whether the bucket was emptied after the position, so that no replica can continue from it. */
  isClearedAfter(bucketId: number, { version }: FeedPosition): boolean {
    return (this.#histories.get(bucketId)?.clearedAt ?? 0) > version;
  }

  /** Called when this replica has skipped all or part of a command. Restarts all histories. */
  missed(): void {
    if (!this.isKept) return;
    if (this.#all !== undefined) this.#all.since = this.#reached();
    for (const history of this.#histories.values()) history.restart(this.#reached());
    for (const history of this.#stored.values()) history.restart(this.#reached());
  }

  /**
   * Called before an entry that imports slots raises the version. `source` is undefined in logs of earlier
   * versions of Quoin.
   */
  slotsImported(source: number | undefined, sourceVersion: number): void {
    const version = this.#reached();
    this.listener?.allChanged();
    if (source === undefined) this.missed();
    else this.#slotImports.push({ version, source, sourceVersion });
    if (this.#slotImports.length > MAX_SLOT_IMPORTS)
      this.#slotImportsSince = this.#slotImports.shift()!.version;
  }

  /** Called when a snapshot has replaced the current state. */
  restart(): void {
    this.#term = -1;
    this.#terms = [];
    this.#slotImports = [];
    this.#slotImportsSince = this.#reached();
    this.listener?.allChanged();
    this.missed();
    this.keepAll();
  }

  /** Keeps the history of a bucket, and begins it if there is none. With a budget it may exceed its limit for recent changes. */
  keep(bucketId: number, nowMs: number, budget?: HistoryBudget): void {
    const history = this.#findHistory(bucketId) ?? this.#beginHistory(bucketId, this.#reached());
    history.usedAtMs = nowMs;
    if (budget === undefined) return;
    this.#budget = budget;
    history.retainAbove(this.#reached());
  }

  /** Keeps the changes of all buckets from now on, for a while. */
  keepAll(): void {
    this.#all = { since: this.#reached(), secondsLeft: KEEP_ALL_SECONDS };
    this.#noteKept();
  }

  /** Called every second. Drops the histories that have not been requested since `usedSinceMs`. */
  age(usedSinceMs: number): void {
    if (this.#all !== undefined && --this.#all.secondsLeft === 0) this.#all = undefined;
    for (const [bucketId, history] of this.#histories) {
      const isUsed = history.usedAtMs !== undefined && history.usedAtMs >= usedSinceMs;
      if (isUsed || this.#all !== undefined) history.age(this.#reached());
      else this.#histories.delete(bucketId);
    }
    this.#shareMemory();
  }

  #noteKept(): void {
    this.isKept = this.#all !== undefined || this.#histories.size + this.#stored.size > 0;
  }

  /** Keeps the history of a bucket on disk if its description says so. */
  store(bucket: BucketDescription): void {
    if (bucket.historyBytes === undefined) {
      this.dropStored(bucket.id);
      return;
    }
    const isNew = !this.#stored.has(bucket.id);
    const history = this.#disk?.histories.open(this.#disk.logNumber, bucket);
    if (history === undefined || !isNew) return;
    history.restart(this.#reached());
    this.#stored.set(bucket.id, history);
    this.#noteKept();
  }

  dropStored(bucketId: number): void {
    this.#stored.get(bucketId)?.end();
    this.#stored.delete(bucketId);
    this.#noteKept();
  }

  /** Called when this node no longer belongs to the group. Ends its histories on disk. */
  release(): void {
    for (const bucketId of [...this.#stored.keys()]) this.dropStored(bucketId);
  }

  /** Called when the current state is about to be stored. `metadata` is its snapshot metadata. */
  mark(metadata: Buffer): void {
    if (this.#stored.size === 0) return;
    const mark = {
      state: crc32(metadata),
      version: this.#reached(),
      terms: this.#terms,
      slotImports: this.#slotImports,
      slotImportsSince: this.#slotImportsSince,
    };
    for (const history of this.#stored.values()) history.mark(mark);
  }

  /** Called at startup, after the node has restored the state whose snapshot metadata is `metadata`. */
  resume(buckets: Iterable<BucketDescription>, metadata: Buffer): void {
    for (const bucket of buckets) {
      this.store(bucket);
      const mark = this.#stored.get(bucket.id)?.resume(crc32(metadata));
      if (mark === undefined) continue;
      this.#terms = [...mark.terms];
      this.#term = this.#terms.at(-1)?.term ?? -1;
      this.#slotImports = [...mark.slotImports];
      this.#slotImportsSince = mark.slotImportsSince;
    }
  }

  /** Returns the current end of the log, with the latest slot import from each group. */
  end(): ChangeFeedRead {
    const latest = new Map(this.#slotImports.map((slotImport) => [slotImport.source, slotImport]));
    return {
      position: { term: this.#term, version: this.#reached() },
      slotImports: [...latest.values()],
      changes: [],
    };
  }

  /** Returns whether `read` would return more than the position. */
  hasAfter(bucketId: number, { version }: FeedPosition): boolean {
    const history = this.#histories.get(bucketId);
    return (
      history === undefined ||
      version < history.since ||
      history.hasAfter(version) ||
      (this.#slotImports.at(-1)?.version ?? 0) > version
    );
  }

  /** Returns whether the log has advanced since the position, with or without changes. */
  hasMovedSince({ term, version }: FeedPosition): boolean {
    return this.#term > term || this.#reached() > version;
  }

  /** Returns the end of the position's term if the position lies beyond it: a new primary lacks the entries in between. */
  findDivergence({ term, version }: FeedPosition): FeedPosition | undefined {
    const at = this.#terms.findIndex((known) => known.term === term);
    const end = at < 0 ? undefined : this.#terms[at + 1]?.from;
    return end !== undefined && version > end ? { term, version: end } : undefined;
  }

  read(
    bucketId: number,
    { term, version }: FeedPosition,
    maxBytes: number,
    { findValue }: ReadOptions = {},
  ): ChangeFeedRead | Unreadable {
    const reached = this.#reached();
    let at = this.#terms.findIndex((known) => known.term === term);
    if (at < 0) return term > this.#term ? 'behind' : 'gone';
    const getTermEnd = (index: number): number => this.#terms[index + 1]?.from ?? reached;
    if (version > getTermEnd(at)) return at === this.#terms.length - 1 ? 'behind' : 'gone';
    const since = Math.max(this.#slotImportsSince, this.#terms[at]!.from);
    if (version < since) return 'gone';
    while (version === getTermEnd(at) && at < this.#terms.length - 1) at++;
    const inMemory = this.#histories.get(bucketId);
    if (this.#budget !== undefined && inMemory !== undefined && version >= inMemory.since)
      inMemory.retainAbove(version);
    let part: HistoryPart | undefined;
    // The disk may have a value that is no longer in memory.
    for (const history of [inMemory, this.#stored.get(bucketId)]) {
      if (history === undefined || version < history.since || (part !== undefined && hasAllValues(part)))
        continue;
      const found = history.between(version, getTermEnd(at), maxBytes);
      if (found !== undefined) part = fillValues(found, maxBytes, findValue);
    }
    if (part === undefined) return 'gone';
    const { changes, isAll } = part;
    const through = isAll ? getTermEnd(at) : changes.at(-1)!.version;
    return {
      position: { term: this.#terms[at]!.term, version: through },
      slotImports: this.#slotImports.filter(
        (slotImport) => slotImport.version > version && slotImport.version <= through,
      ),
      changes,
    };
  }
}
