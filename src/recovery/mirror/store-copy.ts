/**
 * Copies of the store in the mirror, which the store itself makes while it is in use (`DiskStore.copyTo`). Together with the log
 * since then, a copy can rebuild everything.
 *
 * Invariants:
 * - two directories are used alternately, and the file `store-copy.json` names the one that is complete;
 * - while the mirror works, the log is kept from the state of the named copy on, so it can be replayed on that copy.
 */

import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { asError } from '../../base/errors.js';
import { makeDurableDirectory, replaceDurably, syncNames } from '../../env/background-syncs.js';
import type { Clock, Disk } from '../../env/env.js';
import { isAccessError } from '../../env/system-errors.js';

const NAME_FILE = 'store-copy.json';
/** The pause after a copy lasts this many times as long as the copy took, so that copying takes a small fraction of the time. */
const REST_FACTOR = 20;
/** The shortest time between two copies, unless a caller waits for the next one. */
const MIN_REST_MS = 600_000;

export interface StoreCopyOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly mirror: string;
  /** Writes a consistent copy of the store to an empty directory. */
  readonly copyTo: (directory: string) => Promise<void>;
  readonly onOutcome: (error: Error | undefined) => void;
}

/** Returns the two directories to which copies are written alternately. */
export function listCopyDirectories(mirror: string): readonly string[] {
  return [`${mirror}/store-1`, `${mirror}/store-2`];
}

/** Returns the directory of the newest complete copy, or undefined when there is none. */
export function newestCopy(disk: Disk, mirror: string): string | undefined {
  const path = `${mirror}/${NAME_FILE}`;
  if (!disk.exists(path)) return undefined;
  try {
    const name = unsealJson(path, disk.read(path), '')?.value.directory;
    return typeof name === 'string' ? `${mirror}/${name}` : undefined;
  } catch (error) {
    if (isAccessError(error)) throw error;
    return undefined;
  }
}

export class StoreCopy {
  readonly #options: StoreCopyOptions;
  /** For each log, the index that the last checkpoint reflected when the newest copy was started. */
  #kept: ReadonlyMap<number, number> | undefined = new Map();
  readonly #checkpointed = new Map<number, number>();
  #endedMs = Number.NEGATIVE_INFINITY;
  #tookMs = 0;
  #hasFailed = false;
  /** Whether the copies were forgotten since the last one began, so that the log may not fit that one either. */
  #isForgotten = false;
  #isStopped = false;
  readonly #waiting = new Set<() => void>();
  #running: Promise<void> | undefined;

  constructor(options: StoreCopyOptions) {
    this.#options = options;
  }

  /** Returns up to which index the log may be dropped, after a checkpoint that reflects it up to `index`. */
  limit(log: number, index: number, compactTo: number): number {
    this.#checkpointed.set(log, index);
    return this.#kept === undefined ? compactTo : Math.min(compactTo, this.#kept.get(log) ?? 0);
  }

  /** Forgets the copies, because the log no longer fits them and need not be kept for them. */
  async forget(): Promise<void> {
    const { disk, mirror } = this.#options;
    const path = `${mirror}/${NAME_FILE}`;
    if (disk.exists(path)) disk.remove(path);
    await syncNames(disk, mirror);
    this.#kept = undefined;
    this.#isForgotten = true;
    this.#endedMs = Number.NEGATIVE_INFINITY;
  }

  /** Calls back when a copy that begins after this call has ended, or at once if the store cannot be copied. */
  request(onEnded: () => void): void {
    if (this.#hasFailed) onEnded();
    else this.#waiting.add(onEnded);
  }

  /** Ends these waits, or all of them. */
  release(callbacks = [...this.#waiting]): void {
    for (const callback of callbacks) if (this.#waiting.delete(callback)) callback();
  }

  /** Prevents further copies, and resolves when none is in progress. */
  async ended(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Call this after checkpoints. */
  tick(nowMs: number): void {
    if (this.#running !== undefined || this.#isStopped || this.#checkpointed.size === 0) return;
    const waiting = [...this.#waiting];
    if (nowMs < this.#endedMs + Math.max(waiting.length > 0 ? 0 : MIN_REST_MS, REST_FACTOR * this.#tookMs))
      return;
    const { onOutcome, clock } = this.#options;
    this.#hasFailed = false;
    this.#isForgotten = false;
    this.#running = this.#copy(new Map(this.#checkpointed))
      .then(
        () => onOutcome(undefined),
        async (error: unknown) => {
          this.#hasFailed = true;
          await this.forget();
          onOutcome(asError(error));
        },
      )
      // The whole disk of the mirror has failed, so its log does not change either.
      .catch((error: unknown) => onOutcome(asError(error)))
      .finally(() => {
        this.#running = undefined;
        // The mirror has returned meanwhile, so the next copy begins at once.
        if (this.#isForgotten && !this.#hasFailed) return;
        this.#endedMs = clock.monotonicMs();
        this.#tookMs = this.#endedMs - nowMs;
        if (!this.#isStopped) this.release(waiting);
      });
  }

  async #copy(reflected: ReadonlyMap<number, number>): Promise<void> {
    const { disk, mirror, copyTo } = this.#options;
    this.#kept ??= reflected;
    const directory = newestCopy(disk, mirror)?.endsWith('store-1') === true ? 'store-2' : 'store-1';
    disk.removeDirectory(`${mirror}/${directory}`);
    await makeDurableDirectory(disk, `${mirror}/${directory}`);
    await copyTo(`${mirror}/${directory}`);
    await replaceDurably(disk, `${mirror}/${NAME_FILE}`, sealJson({ format: 1, directory }));
    this.#kept = reflected;
  }
}
