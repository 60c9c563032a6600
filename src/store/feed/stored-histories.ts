/**
 * The change histories that a node keeps on disk: one for each group and each bucket that enables it (`buckets[].history`). Every
 * member of a group keeps its own, so a watcher can resume at any of them.
 */
import { QuoinError } from '../../base/errors.js';
import { FIRST_LEVEL } from '../../base/levels.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Disk } from '../../env/env.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { WriteAheadLog } from '../../wal/types.js';
import { openLog } from '../../wal/write-ahead-log.js';
import { StoredHistory } from './stored-history.js';

export interface StoredHistoriesOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly directory: string;
  /** Identifies the node's data directory. */
  readonly owner: string;
}

/** Delay after the start before unused histories are removed. By then the node has opened all that it needs. */
const CLEANUP_AFTER_MS = 60_000;
/** A history is split into at least this many files, because disk space is reclaimed one file at a time. */
const MIN_FILES = 8;
const MIN_FILE_BYTES = 1024 * 1024;
/** Recent changes are in memory anyway while a client watches. */
const CACHE_BYTES = 1024 * 1024;

interface OpenHistory {
  readonly log: WriteAheadLog;
  readonly history: StoredHistory;
}

export class StoredHistories {
  readonly #options: StoredHistoriesOptions;
  readonly #open = new Map<string, OpenHistory>();
  #groupCount = 1;
  #level = FIRST_LEVEL;
  #cleanupAtMs: number | undefined;

  constructor(options: StoredHistoriesOptions) {
    this.#options = options;
    this.#cleanupAtMs = options.clock.monotonicMs() + CLEANUP_AFTER_MS;
  }

  /** Reads from the cluster map the number of groups that share a bucket's history budget, and the level of the cluster. */
  follow(map: { readonly groups: readonly { readonly id: number }[]; readonly level?: number }): void {
    const { groups, level = FIRST_LEVEL } = map;
    this.#level = level;
    this.#groupCount = Math.max(1, groups.filter(({ id }) => id !== 0).length);
  }

  /**
   * Returns the history of a bucket in a log, including what remains from earlier runs. Returns undefined if it cannot be opened
   * on disk.
   */
  open(logNumber: number, { id, slot, historyBytes = 0 }: BucketDescription): StoredHistory | undefined {
    const maxBytes = slot === undefined ? historyBytes / this.#groupCount : historyBytes;
    const name = `${logNumber}-${id}`;
    let open = this.#open.get(name);
    if (open === undefined) {
      const log = this.#openLog(name, maxBytes);
      if (log === undefined) return undefined;
      open = { log, history: new StoredHistory(log, maxBytes, () => this.#level) };
      this.#open.set(name, open);
    }
    open.history.maxBytes = maxBytes;
    return open.history;
  }

  #openLog(name: string, maxBytes: number): WriteAheadLog | undefined {
    const { disk, clock, directory, owner } = this.#options;
    const path = `${directory}/${name}`;
    const endPath = `${path}.end`;
    const segmentBytes = Math.min(LIMITS.logSegmentBytes, Math.max(MIN_FILE_BYTES, maxBytes / MIN_FILES));
    for (const isSecondTry of [false, true])
      try {
        if (isSecondTry) {
          disk.removeDirectory(path);
          if (disk.exists(endPath)) disk.remove(endPath);
        }
        const options = {
          sync: 'never',
          opensInBackground: true,
          segmentBytes,
          fillBytes: 0,
          cacheBytes: CACHE_BYTES,
          endPath,
          owner,
        } as const;
        return openLog(disk, clock, path, options);
      } catch (error) {
        if (!(error instanceof QuoinError)) throw error;
        this.#options.logger.warn(
          { directory: path, reason: error.message },
          'a history of changes cannot be read, and begins again: watchers that resume from it are reset; no keys are lost',
        );
      }
    return undefined;
  }

  /** Removes the histories of buckets that were dropped, and of groups that the node has left. */
  tick(nowMs: number): void {
    if (this.#cleanupAtMs === undefined || nowMs < this.#cleanupAtMs) return;
    this.#cleanupAtMs = undefined;
    const { disk, directory } = this.#options;
    for (const name of disk.list(directory)) {
      const path = `${directory}/${name}`;
      if (this.#open.has(name.replace(/\.end$/, ''))) continue;
      if (name.endsWith('.end')) disk.remove(path);
      else this.#removeFiles(path, disk.list(path));
    }
  }

  /** Large files are removed in the background. */
  #removeFiles(path: string, names: readonly string[]): void {
    const { disk } = this.#options;
    const [name, ...others] = names;
    if (name === undefined) disk.removeDirectory(path);
    else disk.removeInBackground(`${path}/${name}`, () => this.#removeFiles(path, others));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#open.values()].map(({ log }) => log.close()));
  }
}
