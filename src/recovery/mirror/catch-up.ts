/**
 * Resynchronizes a directory that could not be written for a while, while the node continues to write to the other one.
 *
 * Segments grow only at their ends. So most of the log is copied in the background. Then, within one event loop iteration, the
 * remaining changes are copied together with the small files. From then on everything is written to both directories.
 */
import type { Disk, DiskFile } from '../../env/env.js';
import { type MirroredDisk, type MirroredFile, otherSide, type Side } from './mirrored-disk.js';

const RETRY_MS = 10_000;
const CHUNK_BYTES = 1024 * 1024;
/**
 * Size of the tail that is copied synchronously: the end of the newest segment, which consists of zeros and the data written over
 * them.
 */
const END_BYTES = 2 * 1024 * 1024;

export class MirrorCatchUp {
  readonly #disk: MirroredDisk;
  /** Called when the log in the directory was replaced, so that it no longer fits an earlier copy of the store. */
  readonly #onReplaced: () => void;
  #nextMs = 0;
  #isRunning = false;
  #stopped = false;

  constructor(disk: MirroredDisk, onReplaced: () => void) {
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
    disk.makeDirectory(`${to}/log`);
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
      const isWriting = [...this.#disk.files].some(({ isBeingWritten }) => isBeingWritten);
      if (isClose && !isWriting) {
        this.#finish(side, from, to, copied);
        return;
      }
      await this.#pause();
    }
  }

  /** Copies the remaining changes within one event loop iteration. */
  #finish(side: Side, from: string, to: string, copied: ReadonlyMap<string, number>): void {
    const { disk, files } = this.#disk;
    this.#onReplaced();
    const segments = disk.list(`${from}/log`).filter((name) => name.endsWith('.log'));
    for (const name of disk.list(`${to}/log`)) if (!segments.includes(name)) disk.remove(`${to}/log/${name}`);
    for (const name of segments) {
      const source = disk.open(`${from}/log/${name}`, { create: false });
      const target = disk.open(`${to}/log/${name}`, { create: true });
      const at = copied.get(name) ?? 0;
      target.writeAt(at, source.readAt(at, Math.max(0, source.sizeBytes() - at)));
      target.truncate(source.sizeBytes());
      target.syncBlocking();
      source.close();
      target.close();
    }
    copySmallFiles(disk, from, to);
    const opened = new Map<MirroredFile, DiskFile>();
    for (const file of files) {
      const path = this.#disk.pathOn(side, file.path);
      if (path !== undefined && disk.exists(path)) opened.set(file, disk.open(path, { create: false }));
    }
    for (const [file, twin] of opened) file.attach(side, twin);
    disk.syncDirectory(`${to}/log`);
    this.#disk.regain();
  }

  async #copyPart(from: string, to: string, start: number, end: number): Promise<void> {
    const { disk } = this.#disk;
    const source = disk.open(from, { create: false });
    const target = disk.open(to, { create: true });
    try {
      for (let at = start; at < end && !this.#stopped; at += CHUNK_BYTES) {
        const bytes = source.readAt(at, Math.min(CHUNK_BYTES, end - at));
        await new Promise<void>((resolve, reject) =>
          target.writeInBackground(at, [bytes], (error) => (error === undefined ? resolve() : reject(error))),
        );
      }
      await new Promise<void>((resolve, reject) =>
        target.sync((error) => (error === undefined ? resolve() : reject(error))),
      );
    } finally {
      source.close();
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

/**
 * Copies the files of the directory itself: identity, maps and notes. `log.end` is overwritten in place, because it must stay the
 * same file.
 */
export function copySmallFiles(disk: Disk, from: string, to: string): void {
  for (const name of disk.list(from)) {
    if (!/\.(json|end)$/.test(name)) continue;
    const bytes = disk.read(`${from}/${name}`);
    if (name.endsWith('.json')) disk.replace(`${to}/${name}`, bytes);
    else {
      const file = disk.open(`${to}/${name}`, { create: true });
      file.writeAt(0, bytes);
      file.syncBlocking();
      file.close();
    }
  }
}
