/**
 * Resynchronizes a directory that could not be written for a while, while the node continues to write to the other one.
 *
 * Segments grow only at their ends. So most of the log is copied in the background. Then, while the log is held, the
 * remaining changes are copied together with the small files. From then on everything is written to both directories.
 */

import { makeDurableDirectory, replaceDurably, syncFile, syncNames } from '../../env/background-syncs.js';
import type { Disk, DiskFile } from '../../env/env.js';
import type { WriteAheadLog } from '../../wal/types.js';
import {
  DISK_TIMEOUT_MS,
  type MirroredDisk,
  type MirroredFile,
  otherSide,
  type Side,
} from './mirrored-disk.js';
import { checkMirrorPair } from './reconcile.js';

const RETRY_MS = 10_000;
const CHUNK_BYTES = 1024 * 1024;
/**
 * Size of the tail that is copied while the log is held: the end of the newest segment, which consists of zeros and the data written over
 * them.
 */
const END_BYTES = 2 * 1024 * 1024;

export class MirrorCatchUp {
  readonly #disk: MirroredDisk;
  /** Called when the log in the directory was replaced, so that it no longer fits an earlier copy of the store. */
  readonly #onReplaced: () => Promise<void>;
  readonly #log: Pick<WriteAheadLog, 'hold'>;
  #nextMs = 0;
  #isRunning = false;
  #stopped = false;

  constructor(disk: MirroredDisk, log: Pick<WriteAheadLog, 'hold'>, onReplaced: () => Promise<void>) {
    this.#log = log;
    this.#disk = disk;
    this.#onReplaced = onReplaced;
  }

  /** Call this regularly. */
  tick(nowMs: number): void {
    const { lost } = this.#disk;
    if (lost === undefined || this.#isRunning || this.#stopped) return;
    if (this.#nextMs === 0) this.#nextMs = nowMs + RETRY_MS;
    if (nowMs < this.#nextMs) return;
    this.#isRunning = true;
    this.#copy(lost)
      // The directory is not available yet.
      .catch(() => {})
      .finally(() => {
        this.#isRunning = false;
        this.#nextMs = 0;
      });
  }

  stop(): void {
    this.#stopped = true;
  }

  async #copy(side: Side): Promise<void> {
    const { disk, directories } = this.#disk;
    const from = directories[otherSide(side)];
    const to = directories[side];
    // Another volume may have been mounted in the place of the failed one.
    checkMirrorPair(disk, directories);
    await makeDurableDirectory(disk, `${to}/log`);
    const copied = new Map<string, number>();
    for (;;) {
      if (this.#stopped) return;
      const names = disk.list(`${from}/log`).filter((name) => name.endsWith('.log'));
      const newest = names.at(-1);
      let isClose = true;
      for (const name of names) {
        const sizeBytes = readFileSize(disk, `${from}/log/${name}`);
        const done = copied.get(name) ?? 0;
        const end = name === newest ? Math.max(0, sizeBytes - END_BYTES / 2) : sizeBytes;
        if (end > done) {
          await this.#copyPart(`${from}/log/${name}`, `${to}/log/${name}`, done, end);
          copied.set(name, end);
          isClose = false;
        }
      }
      if (isClose) break;
      await this.#pause();
    }
    await this.#onReplaced();
    await this.#whileLogIsHeld(async (onProgress) => {
      if (this.#disk.isBusy) return false;
      const { changes } = this.#disk;
      await this.#copyRest(from, to, copied, onProgress);
      if (this.#disk.changes !== changes || this.#stopped) return false;
      this.#attach(side);
      return true;
    });
  }

  /**
   * Holds the log, and repeats an attempt for a while until it succeeds. Each step may take as long as on an attached disk. A slower
   * one ends the hold, and the attempt then fails unless the node is idle.
   */
  async #whileLogIsHeld(attempt: (onProgress: () => void) => Promise<boolean>): Promise<void> {
    const releases = [this.#log.hold()];
    const release = (): void => releases.pop()?.();
    const { clock } = this.#disk;
    const retryUntilMs = clock.monotonicMs() + DISK_TIMEOUT_MS;
    let timer = clock.setTimer(DISK_TIMEOUT_MS, release);
    const onProgress = (): void => {
      timer.cancel();
      timer = clock.setTimer(DISK_TIMEOUT_MS, release);
    };
    try {
      while (clock.monotonicMs() < retryUntilMs && !this.#stopped && !(await attempt(onProgress)))
        await this.#pause();
    } finally {
      timer.cancel();
      release();
    }
  }

  /** The small files come last, because they say how far the log reaches. */
  async #copyRest(
    from: string,
    to: string,
    copied: ReadonlyMap<string, number>,
    onProgress: () => void,
  ): Promise<void> {
    const { disk } = this.#disk;
    const smallFiles = disk
      .list(from)
      .filter((name) => /\.(json|end)$/.test(name))
      .map((name) => ({ name, bytes: disk.read(`${from}/${name}`) }));
    const segments = disk.list(`${from}/log`).filter((name) => name.endsWith('.log'));
    for (const name of disk.list(`${to}/log`)) if (!segments.includes(name)) disk.remove(`${to}/log/${name}`);
    for (const name of segments) {
      const [source, target] = [`${from}/log/${name}`, `${to}/log/${name}`];
      const start = copied.get(name) ?? 0;
      const end = readFileSize(disk, source);
      if (start < end || readFileSize(disk, target) > end) await this.#copyPart(source, target, start, end);
      onProgress();
    }
    await syncNames(disk, `${to}/log`);
    for (const { name, bytes } of smallFiles) {
      const path = `${to}/${name}`;
      if (this.#stopped) return;
      onProgress();
      // `log.end` must stay the same file.
      if (name.endsWith('.end')) await overwriteFile(disk, path, bytes);
      else await replaceDurably(disk, path, bytes);
    }
  }

  #attach(side: Side): void {
    const { disk, files } = this.#disk;
    const opened = new Map<MirroredFile, DiskFile>();
    for (const file of files) {
      const path = this.#disk.pathOn(side, file.path);
      if (path !== undefined && disk.exists(path)) opened.set(file, disk.open(path, { create: false }));
    }
    for (const [file, twin] of opened) file.attach(side, twin);
    this.#disk.regain();
  }

  async #copyPart(from: string, to: string, start: number, end: number): Promise<void> {
    const { disk } = this.#disk;
    const source = disk.open(from, { create: false });
    try {
      // This fails at each retry on a read-only disk. A source that stayed open would keep its space after the log has dropped it.
      await this.#copyInto(source, disk.open(to, { create: true }), start, end);
    } finally {
      source.close();
    }
  }

  /** Closes the target. */
  async #copyInto(source: DiskFile, target: DiskFile, start: number, end: number): Promise<void> {
    try {
      for (let at = start; at < end && !this.#stopped; at += CHUNK_BYTES) {
        const bytes = source.readAt(at, Math.min(CHUNK_BYTES, end - at));
        await new Promise<void>((resolve, reject) =>
          target.writeInBackground(at, [bytes], (error) => (error === undefined ? resolve() : reject(error))),
        );
      }
      if (target.sizeBytes() > source.sizeBytes()) target.truncate(source.sizeBytes());
      await syncFile(target);
    } finally {
      target.close();
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#disk.clock.setTimer(1, resolve));
  }
}

function readFileSize(disk: Disk, path: string): number {
  const file = disk.open(path, { create: false });
  try {
    return file.sizeBytes();
  } finally {
    file.close();
  }
}

async function overwriteFile(disk: Disk, path: string, bytes: Buffer): Promise<void> {
  const file = disk.open(path, { create: true });
  try {
    file.writeAt(0, bytes);
    await syncFile(file);
  } finally {
    file.close();
  }
}
