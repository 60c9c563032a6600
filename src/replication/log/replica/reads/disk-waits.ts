/**
 * While the store is cold, reads and entries wait here until their keys are in the file cache, so that they do not block the event loop.
 *
 * Invariants:
 * - no entry is applied while a linearizable read waits. It sees the state that it would have seen at once, so other reads may
 *   overtake it. Entries do not starve, because reads that arrive after a commit wait for that entry;
 * - stale and recent reads never wait for entries, so they must not hold them up. They keep their order among themselves instead.
 *
 * The limits on requests in flight bound the queues.
 */
import { invariant } from '../../../../base/errors.js';
import type { Clock } from '../../../../env/env.js';
import type { LogEntry } from '../../../../protocol/log-core.js';
import type { ReadMachine } from '../../../../store/machine/roles.js';
import type { PendingRequest } from '../pending.js';
import type { ReplicaView } from '../replica-view.js';
import { READING_MS_PER_ITERATION } from './pending-reads.js';

/** A disk that has loaded the keys of no read for this long is slow or hangs. */
const MAX_LOAD_GAP_MS = 250;

type WaitingReplica = Pick<ReplicaView<ReadMachine>, 'host' | 'machine' | 'isReady' | 'markDirty'>;

interface ColdRead {
  readonly request: PendingRequest;
  readonly serve: () => void;
}

interface ColdStaleRead extends ColdRead {
  isLoading: boolean;
}

export class DiskWaits {
  readonly #replica: WaitingReplica;
  readonly #clock: Clock;
  readonly #preloader: ReadMachine['preloader'];
  /** A linearizable read moves from the first of these to the second. */
  readonly #loading = new Set<ColdRead>();
  readonly #loaded: ColdRead[] = [];
  readonly #stale: ColdStaleRead[] = [];
  /** An entry is preloaded only once, so it is applied even if its keys do not stay in the cache. */
  #entry = { index: 0, isLoading: false };
  #loadedAtMs = Number.NEGATIVE_INFINITY;

  constructor(replica: WaitingReplica) {
    this.#replica = replica;
    this.#clock = replica.host.env.clock;
    this.#preloader = replica.machine.preloader;
  }

  /** Whether reads have to pass through here. */
  get isActive(): boolean {
    return this.#preloader.isCold || this.#stale.length > 0;
  }

  get #holdsEntries(): boolean {
    return this.#loading.size > 0 || this.#loaded.length > 0;
  }

  /** Whether entries wait for reads because these are many, and not because one of them hangs. */
  get isProgressing(): boolean {
    return this.#holdsEntries && this.#clock.monotonicMs() - this.#loadedAtMs < MAX_LOAD_GAP_MS;
  }

  get hasReads(): boolean {
    return this.#holdsEntries || this.#stale.length > 0;
  }

  /** Begins to load the keys of a read that has yet to pass its barrier, so that reads of different barriers overlap. */
  prepareRead(request: PendingRequest): void {
    if (this.#preloader.isCold) this.#preloader.preloadCommands([request], () => {});
  }

  /** Returns false if a read whose barrier has passed need not wait. Otherwise calls `serve` later, or rejects the read. */
  deferRead(request: PendingRequest, serve: () => void): boolean {
    if (request.done === true) return false;
    const read = { request, serve };
    const isLoading = this.#preloader.preloadCommands([request], () => {
      if (!this.#loading.delete(read)) return;
      this.#loaded.push(read);
      this.#loadedAtMs = this.#clock.monotonicMs();
      this.#replica.markDirty();
    });
    if (isLoading) this.#loading.add(read);
    return isLoading;
  }

  /** Calls `serve` for a stale or recent read, now or later, or rejects the read. */
  admitStaleRead(request: PendingRequest, serve: () => void): void {
    const read: ColdStaleRead = { request, serve, isLoading: false };
    read.isLoading = this.#preloader.preloadCommands([request], () => {
      read.isLoading = false;
      this.#replica.markDirty();
    });
    if (read.isLoading || this.#stale.length > 0) this.#stale.push(read);
    else serve();
  }

  serveLoaded(): void {
    if (!this.#replica.isReady) this.rejectReads();
    const untilMs = this.#clock.monotonicMs() + READING_MS_PER_ITERATION;
    do {
      const read =
        this.#loaded.shift() ?? (this.#stale[0]?.isLoading === false ? this.#stale.shift() : undefined);
      if (read === undefined) return;
      read.serve();
    } while (this.#clock.monotonicMs() < untilMs);
    this.#replica.markDirty();
  }

  /** Rejects the waiting reads, so that they are retried. */
  rejectReads({ keepsStale = false } = {}): void {
    if (!this.hasReads) return;
    const reads = [...this.#loaded.splice(0), ...this.#loading, ...(keepsStale ? [] : this.#stale.splice(0))];
    this.#loading.clear();
    for (const { request } of reads) request.refuse('not-leader');
    // An entry may have waited for them.
    this.#replica.markDirty();
  }

  /** Returns whether the next entry may be applied now. If not, the replica is scheduled when that may have changed. */
  mayApply(entry: LogEntry, includesReads: boolean): boolean {
    if (this.#preloader.isCold && this.#entry.index !== entry.index) this.#preloadEntry(entry, includesReads);
    return !this.#entry.isLoading && !this.#holdsEntries;
  }

  #preloadEntry({ index, payload }: LogEntry, includesReads: boolean): void {
    const entry = { index, isLoading: false };
    const beganMs = this.#clock.monotonicMs();
    this.#entry = entry;
    entry.isLoading = this.#preloader.preloadEntry(payload, includesReads, () => {
      invariant(entry.isLoading, 'a load ends once, and after it has begun');
      entry.isLoading = false;
      // A replay would wait as long, and checkpoints bound its duration.
      this.#replica.host.checkpointer.noteApplied(this.#clock.monotonicMs() - beganMs);
      this.#replica.markDirty();
    });
  }
}
