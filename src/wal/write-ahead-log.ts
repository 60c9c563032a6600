/**
 * The write-ahead log of one node, for all its groups (group commit).
 *
 * Queued records are encoded at once into the batch being gathered, and can be read at once. A commit writes the batch with one
 * write and syncs once; meanwhile the next batch is gathered. `docs/internals/formats/log.md` has the bytes, `recovery.ts` the rule that
 * tells a torn tail from damage.
 *
 * Invariants:
 * - a batch is written only after the previous one has been synced, and a callback without error means: everything queued before
 *   its `commit` is durable. Where the log is synced later (`deferred-sync.ts`), that holds for records that demand a sync;
 * - a segment is begun only when the previous one is durable as a whole;
 * - after a failed write or sync nothing more is written and nothing is reported durable (fsyncgate);
 * - when a segment with batches is missing, the next start notices it (`manifest.ts`), and so it does for a batch that was reported
 *   durable (`end-marker.ts`);
 * - a segment is deleted only when no group needs anything in it, and that has become durable: small records still needed (hard
 *   states, marks, the whole log of a group with little in it) are copied into the newest segment first.
 *
 * Work that may take long on a busy disk happens in the background: creating and deleting segments, and writing batches with
 * large payloads.
 *
 * A blocking sync begins when the caller has returned: the messages that it sends to its peers in this loop iteration leave
 * first, and their disks work at the same time as this one (Ongaro's thesis, 10.2.1). It does not wait for the next loop
 * iteration: new input would then delay the sync, and so would responses to peers.
 *
 * Zero-filling: a segment grows by 256 KiB of zeros at a time, so that most syncs write data only and no metadata. Measured with
 * 8 KiB batches on ext4: 0.13 ms a sync with it, 0.26 ms without; larger steps gained nothing.
 */
import { InvariantViolation, invariant, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Clock, Disk } from '../env/env.js';
import type { HardState, LogEntry } from '../protocol/log-core.js';
import { BatchWriter } from './batch-writer.js';
import { compactPayloads } from './compact-payloads.js';
import { DeferredSync } from './deferred-sync.js';
import { EndMarker } from './end-marker.js';
import { EntryCache } from './entry-cache.js';
import type { SegmentPosition } from './entry-table.js';
import { ownerTag, SEGMENT_HEADER_BYTES } from './format.js';
import { GroupState } from './group-state.js';
import { LargeEntryQueue } from './large-entry-queue.js';
import { LogManifest } from './manifest.js';
import { recover } from './recovery.js';
import { type Retirement, relocate, retire } from './retirement.js';
import { Segments } from './segments.js';
import { SyncChooser } from './sync-chooser.js';
import type { GroupLog, LogStatistics, SyncMode, SyncStrategy, WriteAheadLog } from './types.js';

export interface LogOptions {
  /** When commits are acknowledged; default: `always`. */
  readonly sync?: SyncMode;
  /** How a sync runs; 'auto' (the default) measures both ways while the node has no peers. */
  readonly syncStrategy?: 'auto' | SyncStrategy;
  /** Size at which a segment is closed. */
  readonly segmentBytes?: number;
  /** Number of zeros by which a segment grows at a time; 0: none. */
  readonly fillBytes?: number;
  /** Size of the cache for entries. */
  readonly cacheBytes?: number;
  /** A group with fewer bytes is copied forward rather than pinning old segments. */
  readonly relocationBytes?: number;
  /** A file outside the log's directory that records the newest segment (`manifest.ts`), so that missing files are noticed. */
  readonly manifestPath?: string;
  /** A file outside the log's directory that records the exact end (`end-marker.ts`). */
  readonly endPath?: string;
  /** Identifies the log's owner: a random text that no other node has. */
  readonly owner?: string;
  /** The syncs of opening run in the background. A power failure meanwhile may leave a log that counts as damaged. */
  readonly opensInBackground?: boolean;
}

/** Opens the log in `directory`, which is created when missing. Throws LOG_DAMAGED, LOG_TOO_NEW or FOREIGN_DIRECTORY. */
export function openLog(
  disk: Disk,
  clock: Clock,
  directory: string,
  options: LogOptions = {},
): WriteAheadLog {
  return new SegmentedLog(disk, clock, directory, options);
}

/** A smaller segment is not ended early, since the next one would begin with nearly as many zeros. */
const MIN_ENDED_BYTES = 512 * 1024;
const DESCRIPTOR_RETRY_MS = 250;

type OnDurable = (error: Error | undefined) => void;

/** idle: nothing in flight; scheduled: a flush is deferred; working: a batch or a new segment is being written or synced. */
type Phase = 'idle' | 'scheduled' | 'working';

class SegmentedLog implements WriteAheadLog {
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #segmentBytes: number;
  readonly #fillBytes: number;
  readonly #relocationBytes: number;
  readonly #chooser: SyncChooser;
  readonly #writer = new BatchWriter();
  readonly #cache: EntryCache;
  readonly #groups: Map<number, GroupState>;
  /** Groups that recovery found and that have not been removed. */
  readonly #recovered: Set<number>;
  readonly #segments: Segments;
  readonly #endMarker: EndMarker | undefined;
  readonly #largeEntryQueue: LargeEntryQueue;
  /** Set if commits are acknowledged before they are synced. */
  readonly #deferredSync: DeferredSync | undefined;
  /** The batch being gathered has a record that must be synced before its commit is acknowledged. */
  #demandsSync = false;

  /** The sequence of the batch being gathered, and the position where it will be written. */
  #sequence: number;
  #batchSegment = 0;
  #batchStart = 0;
  /** Everything before this position has been written to its segment. */
  #written: SegmentPosition;

  #phase: Phase = 'idle';
  /** Size of the batch that is being written or synced. */
  #bytesInFlight = 0;
  #waiting: OnDurable[] = [];
  #failure: Error | undefined;
  #closed = false;
  #holds = 0;
  #ending: Promise<void> | undefined;
  #onEnd: () => void = () => {};
  /** Set when the next batch should check whether segments can be deleted. */
  #retirementDue = false;
  /** Segments below this number may be deleted once the batch being gathered is durable. */
  #deleteBelow = 0;
  /** The last segment that `shrink` has ended. */
  #endedSegment: number | undefined;
  /** The size from which `shrink` ends the current segment. Copies of small groups do not count, or they would be copied forever. */
  #shrinkFromBytes = MIN_ENDED_BYTES;

  #syncs = 0;
  #totalSyncMs = 0;
  #bytesWritten = 0;

  readonly #runFlush = (): void => this.#flush();

  constructor(disk: Disk, clock: Clock, directory: string, options: LogOptions) {
    this.#clock = clock;
    this.#largeEntryQueue = new LargeEntryQueue(
      clock,
      () => this.#bytesInFlight + (this.#writer.isEmpty ? 0 : this.#writer.lengthBytes),
    );
    this.#directory = directory;
    this.#segmentBytes = options.segmentBytes ?? LIMITS.logSegmentBytes;
    this.#fillBytes = Math.min(options.fillBytes ?? LIMITS.logFillBytes, LIMITS.logFillBytes);
    this.#cache = new EntryCache(options.cacheBytes);
    this.#relocationBytes =
      options.relocationBytes ?? Math.min(LIMITS.logRelocationBytes, this.#segmentBytes / 8);
    this.#chooser = new SyncChooser(options.syncStrategy ?? 'auto');
    const manifest =
      options.manifestPath === undefined ? undefined : new LogManifest(disk, options.manifestPath);
    const { endPath, sync = 'always' } = options;
    const mayBeMissing = manifest?.isOld ?? true;
    this.#endMarker =
      endPath === undefined
        ? undefined
        : new EndMarker(disk, endPath, { mayBeMissing, syncsLater: sync !== 'always' });
    const owner = ownerTag(options.owner ?? '');
    const segments = new Segments({
      disk,
      clock,
      directory,
      owner,
      manifest,
      onFailure: (error) => this.#fail(error, 'write', []),
      onDeleted: () => this.#endIfClosed(),
    });
    this.#segments = segments;
    const opening = { sync: options.opensInBackground !== true };
    disk.makeDirectory(directory, opening);
    const recovered = recover({
      disk,
      directory,
      use: this.#cache.use,
      find: (number) => segments.find(number),
      owner,
      manifest,
      endMarker: this.#endMarker,
    });
    const last = recovered.segments.at(-1);
    if (opening.sync) {
      // The last process may have been killed before it synced a segment or its name.
      disk.syncDirectory(directory);
      last?.file.syncBlocking();
    }
    // The end marker must exist before `manifest.ts` records that there is one.
    this.#endMarker?.begin(
      {
        segment: last?.number ?? 0,
        salt: last?.salt ?? 0,
        sequence: recovered.nextSequence - 1,
      },
      opening,
    );
    segments.open(recovered.segments, recovered.nextSequence, opening);
    this.#groups = recovered.groups;
    this.#recovered = new Set(recovered.groups.keys());
    this.#sequence = recovered.nextSequence;
    this.#written = this.#end;
    this.#locate();
    this.#deferredSync = sync === 'always' ? undefined : this.#createDeferredSync(sync);
    if (opening.sync) return;
    segments.active.file.sync(this.hold());
    this.#endMarker?.sync(this.hold());
    for (const path of [directory, directory.slice(0, directory.lastIndexOf('/'))])
      disk.syncDirectoryInBackground(path, this.hold());
  }

  #createDeferredSync(mode: Exclude<SyncMode, 'always'>): DeferredSync {
    const options = {
      clock: this.#clock,
      mode,
      file: () => this.#segments.active.file,
      synced: (sequence: number, tookMs: number) => {
        this.#noteSync('background', tookMs, 0);
        this.#syncs++;
        try {
          this.#noteEnd(sequence);
        } catch (error) {
          this.#fail(error, 'write', []);
        }
      },
      failed: (error: unknown) => {
        this.#fail(error, 'sync', []);
        this.#endIfClosed();
      },
    };
    return new DeferredSync(options, this.#sequence - 1);
  }

  get syncsLater(): boolean {
    return this.#deferredSync !== undefined;
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  group(group: number): GroupLog {
    return this.#state(group);
  }

  groups(): number[] {
    return [...this.#recovered].sort((a, b) => a - b);
  }

  append(group: number, entries: readonly LogEntry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    this.#checkOpen();
    const state = this.#state(group);
    const { table } = state;
    invariant(first.index > table.base && first.index <= table.last + 1, 'appended entries leave a gap');
    if (first.index <= table.last) table.cutFrom(first.index);
    for (const entry of compactPayloads(entries)) {
      const offset = this.#batchStart + this.#writer.entry(group, entry);
      const index = table.push(entry.term, entry.payload.length, this.#batchSegment, offset, entry);
      invariant(entry.index === index, 'appended entries are not consecutive');
    }
    this.#cache.keepFewRead(state, this.#written);
    this.#cache.keepInBounds(this.#groups.values(), this.#written);
    this.#forgetIfFailed();
  }

  saveHardState(group: number, state: HardState): void {
    this.#checkOpen();
    const kept = this.#state(group);
    kept.hardState = { term: state.term, votedFor: state.votedFor };
    kept.hardStateSegment = this.#batchSegment;
    this.#writer.hardState(group, state.term, state.votedFor);
    this.#demandsSync = true;
    this.#forgetIfFailed();
  }

  resetTo(group: number, index: number, term: number): void {
    this.#checkOpen();
    const state = this.#state(group);
    state.table.reset(index, term);
    state.markSegment = this.#batchSegment;
    this.#writer.reset(group, index, term);
    this.#demandsSync = true;
    this.#retirementDue = true;
    this.#forgetIfFailed();
  }

  compact(group: number, index: number): void {
    this.#checkOpen();
    const state = this.#state(group);
    if (index <= state.table.base) return;
    invariant(index <= state.table.last, 'entries that do not exist are compacted');
    state.table.dropThrough(index);
    state.markSegment = this.#batchSegment;
    this.#writer.compaction(group, index, state.table.baseTerm);
    this.#retirementDue = true;
    this.#forgetIfFailed();
  }

  startOfLast(group: number, index: number, maxEntries: number, maxBytes: number): number {
    return this.#state(group).table.startOfLast(index, maxEntries, maxBytes);
  }

  findLastStale(group: number): number {
    const { table } = this.#state(group);
    if (table.retainedBytes <= this.#relocationBytes) return 0;
    const firstFresh = this.#batchSegment - LIMITS.retainedLogAgeBytes / this.#segmentBytes;
    let index = table.base;
    while (index < table.last && table.segment(index + 1) < firstFresh) index++;
    return index === table.base ? 0 : index;
  }

  uncache(group: number, index: number): void {
    const { table, neededAfter } = this.#state(group);
    table.evict(table.cachedBytes, this.#written, { lastIndex: Math.min(index, table.last), neededAfter });
  }

  removeGroup(group: number): void {
    this.#checkOpen();
    this.#state(group).clear();
    this.#recovered.delete(group);
    this.#writer.removeGroup(group);
    this.#demandsSync = true;
    this.#retirementDue = true;
    this.#forgetIfFailed();
  }

  shrink(minBytes: number): void {
    const { number, tail } = this.#segments.active;
    if (tail < Math.max(minBytes, this.#shrinkFromBytes) || this.#endedSegment === number) return;
    this.#endedSegment = number;
    // The batch being gathered already has its position, so only the one after it begins a segment.
    this.#forceBatch(() => this.#forceBatch(() => {}));
  }

  /** Writes a batch even if nothing is queued, by repeating a group's mark. Without any mark, no entry has been dropped. */
  #forceBatch(onDurable: OnDurable): void {
    const state = [...this.#groups.values()].find(({ markSegment }) => markSegment !== 0);
    if (state === undefined || this.#closed || this.#failure !== undefined) return;
    state.markSegment = this.#batchSegment;
    this.#writer.compaction(state.number, state.table.base, state.table.baseTerm);
    this.commit(onDurable);
  }

  setHasPeers(hasPeers: boolean): void {
    this.#chooser.hasPeers = hasPeers;
  }

  demandSync(): void {
    this.#demandsSync = true;
  }

  get isHeld(): boolean {
    return this.#holds > 0;
  }

  hold(): (error?: Error) => void {
    this.#holds++;
    return (error) => {
      invariant(this.#holds > 0, 'a hold of the log is released once');
      if (error === undefined) this.#holds--;
      if (this.#closed || this.#failure !== undefined) return;
      if (error !== undefined) this.#fail(error, 'write', []);
      else if (this.#phase === 'idle' && this.#waiting.length > 0) this.#start();
    };
  }

  admitLargeEntry(begin: () => void): void {
    if (this.#failure === undefined && !this.#closed) this.#largeEntryQueue.add(begin);
  }

  commit(onDurable: OnDurable): void {
    if (this.#failure !== undefined || this.#closed) {
      const error = this.#failure ?? closedError(this.#directory);
      this.#clock.defer(() => onDurable(error));
      return;
    }
    this.#waiting.push(onDurable);
    if (this.#phase === 'idle') this.#start();
  }

  statistics(): LogStatistics {
    return {
      segments: this.#segments.count,
      sizeBytes: this.#segments.sizeBytes,
      syncs: this.#syncs,
      syncStrategy: this.#chooser.preferred,
      syncMs: this.#chooser.averageMs,
      totalSyncMs: this.#totalSyncMs,
      bytesWritten: this.#bytesWritten,
    };
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#largeEntryQueue.end();
    this.#segments.stopDeleting();
    const error = closedError(this.#directory);
    this.#release(this.#waiting, error);
    this.#waiting = [];
    for (const callback of this.#deferredSync?.takeWaiting() ?? []) this.#clock.defer(() => callback(error));
    this.#ending ??= new Promise((resolve) => {
      this.#onEnd = resolve;
    });
    this.#endIfClosed();
    return this.#ending;
  }

  /** Releases a closed log's files once no work is in flight. */
  #endIfClosed(): void {
    if (!this.#closed || this.#phase === 'working' || this.#segments.isDeleting) return;
    if (this.#deferredSync?.isSettled === false) {
      this.#deferredSync.whenSettled(() => this.#endIfClosed());
      return;
    }
    this.#segments.close();
    this.#endMarker?.close();
    this.#onEnd();
  }

  #state(group: number): GroupState {
    let state = this.#groups.get(group);
    if (state === undefined) {
      state = new GroupState(group, this.#cache.use, (number) => this.#segments.find(number));
      this.#groups.set(group, state);
    }
    return state;
  }

  /** The end of the last written batch. */
  get #end(): SegmentPosition {
    const { number, tail } = this.#segments.active;
    return { segment: number, offset: tail };
  }

  /** Determines the position of the batch being gathered, so that entries know their position from the start. */
  #locate(): void {
    const { active } = this.#segments;
    const isFull = active.tail >= this.#segmentBytes || active.number === this.#endedSegment;
    this.#batchSegment = isFull ? active.number + 1 : active.number;
    this.#batchStart = isFull ? SEGMENT_HEADER_BYTES : active.tail;
  }

  #start(): void {
    // If commits are acknowledged as soon as they are written, the flush is deferred so that the callback does not run within
    // `commit`.
    if (
      this.#deferredSync === undefined &&
      !this.#writer.isEmpty &&
      this.#chooser.choose(this.#writer.lengthBytes) === 'background'
    ) {
      this.#flush();
      return;
    }
    this.#phase = 'scheduled';
    this.#clock.soon(this.#runFlush);
  }

  #flush(): void {
    if (this.#closed) return;
    invariant(this.#phase !== 'working', 'the log writes one batch at a time');
    this.#phase = 'idle';
    if (this.isHeld) return;
    if (!this.#writer.isEmpty && this.#batchSegment !== this.#segments.active.number) {
      this.#phase = 'working';
      if (this.#deferredSync === undefined) this.#makeSegment();
      else this.#deferredSync.whenSettled(() => this.#makeSegment());
      return;
    }
    const callbacks = this.#waiting;
    this.#waiting = [];
    if (this.#writer.isEmpty) {
      if (this.#deferredSync !== undefined)
        this.#acknowledgeBeforeSync(this.#deferredSync, this.#takeDemand(), callbacks);
      // Otherwise everything before has already been synced.
      else this.#release(callbacks, undefined, false);
      return;
    }
    try {
      if (this.#segments.active.tryOpen()) this.#write(callbacks);
      else this.#waitForDescriptor(callbacks);
    } catch (error) {
      if (error instanceof InvariantViolation) throw error;
      this.#fail(error, 'write', callbacks);
    }
  }

  #waitForDescriptor(callbacks: OnDurable[]): void {
    this.#waiting = callbacks;
    this.#phase = 'scheduled';
    this.#clock.setTimer(DESCRIPTOR_RETRY_MS, this.#runFlush);
  }

  #sync(sizeBytes: number, callbacks: OnDurable[]): void {
    const deleteBelow = this.#deleteBelow;
    const strategy = this.#chooser.choose(sizeBytes);
    const { file } = this.#segments.active;
    const startMs = this.#clock.monotonicMs();
    if (strategy === 'background') {
      this.#phase = 'working';
      file.sync((error) => {
        this.#phase = 'idle';
        if (error === undefined) {
          this.#noteSync(strategy, this.#clock.monotonicMs() - startMs, sizeBytes);
          this.#synced(callbacks, deleteBelow);
        } else this.#fail(error, 'sync', callbacks);
        this.#endIfClosed();
      });
      return;
    }
    try {
      file.syncBlocking();
    } catch (error) {
      this.#fail(error, 'sync', callbacks);
      return;
    }
    this.#noteSync(strategy, this.#clock.monotonicMs() - startMs, sizeBytes);
    this.#synced(callbacks, deleteBelow);
  }

  /** Creates the next segment in the background, then continues with the flush. */
  #makeSegment(): void {
    if (this.#failure !== undefined || this.#closed) {
      this.#phase = 'idle';
      this.#endIfClosed();
      return;
    }
    this.#segments.makeNext(this.#sequence, (error) => {
      this.#phase = 'idle';
      this.#shrinkFromBytes = MIN_ENDED_BYTES;
      this.#retirementDue = true;
      if (error !== undefined) this.#fail(error, 'write', []);
      else if (!this.#closed) this.#flush();
      this.#endIfClosed();
    });
  }

  /** Writes the gathered batch, begins the next and syncs. */
  #write(callbacks: OnDurable[]): void {
    const retirement = this.#retirementDue ? this.#planRetirement() : undefined;
    const { active } = this.#segments;
    const { isInParts, lengthBytes } = this.#writer;
    const batch = this.#writer.seal(this.#sequence, active.salt);
    this.#bytesInFlight = lengthBytes;
    const demandsSync = this.#takeDemand() || (retirement?.keepFrom ?? 0) > this.#segments.oldest;
    const writeLater = active.write(batch, this.#fillBytes, isInParts);
    if (writeLater !== undefined) {
      this.#phase = 'working';
      writeLater((error) => {
        this.#phase = 'idle';
        if (error === undefined) this.#syncWritten(retirement, lengthBytes, demandsSync, callbacks);
        else this.#fail(error, 'write', callbacks);
        this.#endIfClosed();
      });
    }
    this.#sequence++;
    this.#writer.begin();
    this.#locate();
    if (writeLater === undefined) this.#syncWritten(retirement, lengthBytes, demandsSync, callbacks);
  }

  #takeDemand(): boolean {
    const demandsSync = this.#demandsSync;
    this.#demandsSync = false;
    return demandsSync;
  }

  /** Syncs the last batch, which is in its segment. */
  #syncWritten(
    retirement: Retirement | undefined,
    sizeBytes: number,
    demandsSync: boolean,
    callbacks: OnDurable[],
  ): void {
    this.#written = this.#end;
    this.#bytesWritten += sizeBytes;
    if (retirement !== undefined) {
      this.#deleteBelow = retirement.keepFrom;
      for (const copy of retirement.copied) relocate(copy, this.#written.segment);
    }
    if (this.#deferredSync === undefined) this.#sync(sizeBytes, callbacks);
    else this.#acknowledgeBeforeSync(this.#deferredSync, demandsSync, callbacks);
  }

  /** Hands the commits of the batch just written to `deferredSync`. The next batch may be written before a sync. */
  #acknowledgeBeforeSync(deferredSync: DeferredSync, demandsSync: boolean, callbacks: OnDurable[]): void {
    const deleteBelow = this.#deleteBelow;
    this.#bytesInFlight = 0;
    this.#largeEntryQueue.next();
    if (this.#waiting.length > 0 && !this.#closed) this.#start();
    deferredSync.written(this.#sequence - 1, demandsSync, (error) => {
      if (error === undefined) this.#segments.deleteBelow(deleteBelow);
      this.#release(callbacks, error, false);
    });
  }

  /** Notes that the log is durable up to this batch. */
  #noteEnd(sequence: number): void {
    const { number, salt } = this.#segments.active;
    this.#endMarker?.write({ segment: number, salt, sequence });
  }

  #noteSync(strategy: SyncStrategy, tookMs: number, sizeBytes: number): void {
    this.#totalSyncMs += tookMs;
    this.#chooser.record(strategy, tookMs, sizeBytes);
  }

  #synced(callbacks: OnDurable[], deleteBelow: number): void {
    try {
      this.#noteEnd(this.#sequence - 1);
    } catch (error) {
      this.#fail(error, 'write', callbacks);
      return;
    }
    this.#syncs++;
    this.#segments.deleteBelow(deleteBelow);
    this.#bytesInFlight = 0;
    this.#largeEntryQueue.next();
    if (this.#waiting.length > 0 && !this.#closed) this.#start();
    this.#release(callbacks, undefined, false);
  }

  /** Calls back; deferred when this runs within a call of the log's owner. */
  #release(callbacks: OnDurable[], error: Error | undefined, deferred = true): void {
    if (callbacks.length === 0) return;
    if (deferred) this.#clock.defer(() => this.#release(callbacks, error, false));
    else for (const callback of callbacks) callback(error);
  }

  #fail(cause: unknown, action: 'write' | 'sync', callbacks: OnDurable[]): void {
    this.#failure = toLogFailure(cause, action, this.#segments.active.path);
    this.#largeEntryQueue.end();
    this.#segments.stopDeleting();
    const all = callbacks.concat(this.#waiting);
    this.#waiting = [];
    this.#phase = 'idle';
    this.#writer.begin();
    this.#release(all, this.#failure);
    for (const callback of this.#deferredSync?.takeWaiting() ?? [])
      this.#clock.defer(() => callback(this.#failure));
    this.#deferredSync?.fail();
  }

  /** A failed log writes nothing more, so it must not gather any further records. */
  #forgetIfFailed(): void {
    if (this.#failure !== undefined) this.#writer.begin();
  }

  /** Copies the small records that are still needed from old segments into the batch that is about to be written. */
  #planRetirement(): Retirement | undefined {
    this.#retirementDue = false;
    const { oldest } = this.#segments;
    if (oldest === this.#batchSegment) return undefined;
    const queuedBytes = this.#writer.lengthBytes;
    const retirement = retire(this.#groups.values(), {
      writer: this.#writer,
      oldest,
      batchSegment: this.#batchSegment,
      batchStart: this.#batchStart,
      relocationBytes: this.#relocationBytes,
      isUrgent: this.#endedSegment === this.#batchSegment - 1,
    });
    this.#shrinkFromBytes += this.#writer.lengthBytes - queuedBytes;
    return retirement;
  }

  #checkOpen(): void {
    invariant(!this.#closed, 'a closed log is written to');
  }
}

function closedError(directory: string): QuoinError {
  return new QuoinError('SHUTTING_DOWN', `the log in ${directory} was closed before the commit was durable`);
}

function toLogFailure(cause: unknown, action: 'write' | 'sync', path: string): Error {
  if (!(cause instanceof Error)) return new QuoinError('DISK_FAILED', `cannot write ${path}`, { cause });
  if (cause instanceof QuoinError && action === 'write') return cause;
  if (action === 'write')
    return new QuoinError('DISK_FAILED', `cannot write ${path}: ${cause.message}`, { cause });
  // This includes a full disk: the system may have dropped the unwritten pages, so free space alone makes no restart safe.
  return new QuoinError('SYNC_FAILED', `cannot make ${path} durable: ${cause.message}`, { cause });
}
