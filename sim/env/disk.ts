/**
 * A simulated disk: files with an operating system's cache (see `inode.ts`) and a directory tree whose changes are
 * durable only after `syncDirectory`. At a crash each directory keeps some first part of its unsynced changes, in
 * order, as a journalling file system does.
 *
 * The machine (`SimulatedDisk`) outlives the process; a process reaches it through a `DiskView` that dies with it.
 *
 * Departure from a real disk: of several unsynced writes to one sector only the last can survive, not one between.
 */
import { asError, QuoinError } from '../../src/base/errors.js';
import type { Disk, DiskFile, DiskSpace, NameChangeOptions } from '../../src/env/env.js';
import { type CrashMode, Inode } from './inode.js';
import type { SeededRandom } from './random.js';
import type { Scheduler, SimulatedProcess } from './scheduler.js';

/** The fault rates and the latency of a disk. */
export interface DiskFaults {
  readonly syncFailureRate: number;
  readonly syncMeanMs: number;
  /** Probability that a sync takes twenty times as long. */
  readonly slowSyncRate: number;
}

/** A change of one directory that is not durable yet; `undefined` is a removal. */
interface NameChange {
  readonly names: ReadonlyMap<string, Inode | undefined>;
}

/** The whole content of a disk at one moment. */
export interface DiskImage {
  readonly files: readonly { readonly path: string; readonly number: number; readonly bytes: Buffer }[];
  readonly directories: readonly string[];
}

export interface DiskCounters {
  syncs: number;
  syncFailures: number;
  crashes: number;
  tornCrashes: number;
  bitFlips: number;
  /** Number of writes that were refused because the disk was full. */
  refusedWrites: number;
}

const SIZE_BYTES = 2 ** 40;
const SLOW_SYNC_FACTOR = 20;
/** A large write into the cache takes this fraction of a sync's duration. */
const CACHE_WRITE_SHARE = 0.1;

function getParentPath(path: string): string {
  const cut = path.lastIndexOf('/');
  return cut <= 0 ? '/' : path.slice(0, cut);
}

export class SimulatedDisk {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly counters: DiskCounters = {
    syncs: 0,
    syncFailures: 0,
    crashes: 0,
    tornCrashes: 0,
    bitFlips: 0,
    refusedWrites: 0,
  };
  faults: DiskFaults;
  /** Called when a sync is about to fail. It succeeds after all if this returns false. */
  admitSyncFailure = (): boolean => true;
  /** Called for each sync on the event loop. */
  onBlockingSync: ((path: string) => void) | undefined;
  #files = new Map<string, Inode>();
  #durableFiles = new Map<string, Inode>();
  readonly #directories = new Set<string>(['/']);
  readonly #changes = new Map<string, NameChange[]>();
  /** Number for the next file, which is unique even after the disk was replaced. */
  nextInode = 1;
  /** Number of starts of the machine. */
  boots = 1;
  /** Number of bytes until the disk is full. */
  freeBytes = SIZE_BYTES;
  #stalledUntilMs = 0;
  #slowSyncUntilMs = 0;
  #freedAtMs = Number.NEGATIVE_INFINITY;
  /** Operations that have ended since the disk began to hang; undefined: it does not hang. */
  #held: (() => void)[] | undefined;
  readonly #locks = new Map<string, SimulatedProcess>();

  constructor(scheduler: Scheduler, random: SeededRandom, faults: DiskFaults) {
    this.scheduler = scheduler;
    this.random = random;
    this.faults = faults;
  }

  drawSyncFailure(): boolean {
    return this.random.chance(this.faults.syncFailureRate) && this.admitSyncFailure();
  }

  /** The disk as one process sees it. */
  view(process: SimulatedProcess): DiskView {
    return new DiskView(this, process);
  }

  /** The machine loses power. Unsynced content and names are kept, lost or torn. */
  crash(mode: CrashMode): void {
    this.counters.crashes++;
    if (mode === 'tear') this.counters.tornCrashes++;
    if (mode !== 'keep') this.boots++;
    for (const changes of this.#changes.values()) {
      const kept =
        mode === 'keep' ? changes.length : mode === 'lose' ? 0 : this.random.integer(changes.length + 1);
      for (const change of changes.slice(0, kept)) applyChange(this.#durableFiles, change);
    }
    this.#changes.clear();
    const seen = new Set<Inode>();
    for (const inode of this.#durableFiles.values()) {
      if (seen.has(inode)) continue;
      seen.add(inode);
      inode.crash(mode, this.random);
    }
    this.#files = new Map(this.#durableFiles);
  }

  /** Replaces the disk by an empty one. */
  wipe(): void {
    this.#files.clear();
    this.#durableFiles.clear();
    this.#changes.clear();
    this.#directories.clear();
    this.#directories.add('/');
  }

  /** Returns all files as a process would read them now. */
  image(): DiskImage {
    const files = [...this.#files].map(([path, inode]) => ({
      path,
      number: inode.number,
      bytes: inode.read(0, inode.sizeBytes),
    }));
    return { files, directories: [...this.#directories] };
  }

  /**
   * Replaces the whole content durably by an image. With `copied`, the files are new ones with the same content, as after
   * restoring a backup. Otherwise they are the same files, as in a snapshot of the whole volume.
   */
  putBack(image: DiskImage, { copied }: { readonly copied: boolean }): void {
    this.wipe();
    for (const directory of image.directories) this.#directories.add(directory);
    for (const { path, number, bytes } of image.files) {
      const inode = new Inode(copied ? this.nextInode++ : number);
      inode.writeDurably(bytes);
      this.#files.set(path, inode);
      this.#durableFiles.set(path, inode);
    }
  }

  /** Replaces the second half of a file's content by zeros. */
  halve(path: string): void {
    const inode = this.#durableFiles.get(path);
    if (inode === undefined) return;
    const bytes = inode.read(0, inode.sizeBytes);
    let length = bytes.length;
    while (length > 0 && bytes[length - 1] === 0) length--;
    const half = new Inode(inode.number);
    half.writeDurably(bytes.subarray(0, length / 2));
    this.#files.set(path, half);
    this.#durableFiles.set(path, half);
  }

  /** Flips one old durable bit in a file whose path matches. Returns a function that reverses it. */
  flipBit(
    matches: (path: string) => boolean,
  ): { readonly path: string; readonly undo: () => void } | undefined {
    const paths = [...this.#durableFiles.keys()].filter(matches).sort();
    if (paths.length === 0) return undefined;
    const path = this.random.pick(paths);
    const inode = this.#durableFiles.get(path)!;
    const at = inode.flipBit(this.random);
    if (at === undefined) return undefined;
    this.counters.bitFlips++;
    return { path, undo: () => inode.flip(at) };
  }

  /** Delays the end of all syncs until this time, as when the disk is busy or its controller resets. */
  stallUntil(timeMs: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, timeMs);
  }

  /** From now on no operation in the background ends, until `resume`. */
  hang(): void {
    this.#held ??= [];
  }

  resume(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const end of held) end();
  }

  /** Finishes an operation after this delay, unless the disk hangs by then. */
  finishLater(delayMs: number, process: SimulatedProcess, end: () => void): void {
    this.scheduler.schedule(delayMs, process, () => {
      if (this.#held === undefined) end();
      else this.#held.push(() => this.finishLater(0, process, end));
    });
  }

  /** Resets the free space to that of a new disk. */
  empty(): void {
    this.#freedAtMs = Math.min(this.lowOnSpaceUntilMs, this.scheduler.nowMs);
    this.freeBytes = SIZE_BYTES;
  }

  /** Allocates space for these bytes, or as much as is free. Returns the number of bytes that fit. */
  allocateSpace(sizeBytes: number): number {
    const takenBytes = Math.min(sizeBytes, this.freeBytes);
    this.freeBytes -= takenBytes;
    if (takenBytes < sizeBytes) this.counters.refusedWrites++;
    return takenBytes;
  }

  /** The end of the latest stall or slow sync. Infinity while the disk hangs. */
  get slowUntilMs(): number {
    return this.#held === undefined
      ? Math.max(this.#stalledUntilMs, this.#slowSyncUntilMs)
      : Number.POSITIVE_INFINITY;
  }

  /** When space was last freed on a disk that had been filled. Infinity while it is filled. */
  get lowOnSpaceUntilMs(): number {
    return this.freeBytes < SIZE_BYTES / 2 ? Number.POSITIVE_INFINITY : this.#freedAtMs;
  }

  get space(): DiskSpace {
    return { freeBytes: this.freeBytes, totalBytes: SIZE_BYTES };
  }

  syncDelayMs(): number {
    const meanMs = this.faults.syncMeanMs;
    const delayMs = meanMs * 0.3 + this.random.exponential(meanMs * 0.7);
    const slowMs = this.random.chance(this.faults.slowSyncRate) ? delayMs * SLOW_SYNC_FACTOR : delayMs;
    if (slowMs > delayMs)
      this.#slowSyncUntilMs = Math.max(this.#slowSyncUntilMs, this.scheduler.nowMs + slowMs);
    return slowMs + this.stallMs;
  }

  get meanSyncDelayMs(): number {
    return this.faults.syncMeanMs + this.stallMs;
  }

  /** The time until the current stall ends. */
  get stallMs(): number {
    return Math.max(0, this.#stalledUntilMs - this.scheduler.nowMs);
  }

  makeDirectory(path: string): void {
    let at = path;
    while (at !== '/' && !this.#directories.has(at)) {
      this.#directories.add(at);
      at = getParentPath(at);
    }
  }

  hasDirectory(path: string): boolean {
    return this.#directories.has(path);
  }

  list(path: string): string[] {
    const prefix = path === '/' ? '/' : `${path}/`;
    const names = new Set<string>();
    for (const collection of [this.#files.keys(), this.#directories]) {
      for (const candidate of collection) {
        if (!candidate.startsWith(prefix) || candidate.length === prefix.length) continue;
        const rest = candidate.slice(prefix.length);
        if (!rest.includes('/')) names.add(rest);
      }
    }
    return [...names].sort();
  }

  lookup(path: string): Inode | undefined {
    return this.#files.get(path);
  }

  /** Changes names in the cache at once. They become durable with `syncDirectory`. */
  change(entries: ReadonlyMap<string, Inode | undefined>): void {
    const change: NameChange = { names: entries };
    applyChange(this.#files, change);
    for (const parent of new Set([...entries.keys()].map(getParentPath))) {
      const changes = this.#changes.get(parent);
      if (changes === undefined) this.#changes.set(parent, [change]);
      else changes.push(change);
    }
  }

  removeDirectory(path: string): void {
    const prefix = `${path}/`;
    const gone = new Map<string, Inode | undefined>();
    for (const name of this.#files.keys()) if (name.startsWith(prefix)) gone.set(name, undefined);
    if (gone.size > 0) this.change(gone);
    for (const directory of [...this.#directories])
      if (directory === path || directory.startsWith(prefix)) this.#directories.delete(directory);
  }

  /** A lock dies with the process that holds it. */
  lock(path: string, process: SimulatedProcess): void {
    const holder = this.#locks.get(path);
    if (holder?.alive) throw new QuoinError('DIRECTORY_IN_USE', `${path} is in use by another process`);
    this.#locks.set(path, process);
  }

  unlock(path: string, process: SimulatedProcess): void {
    if (this.#locks.get(path) === process) this.#locks.delete(path);
  }

  syncDirectory(path: string): void {
    for (const change of this.#changes.get(path) ?? []) applyChange(this.#durableFiles, change);
    this.#changes.delete(path);
  }
}

function applyChange(files: Map<string, Inode>, change: NameChange): void {
  for (const [path, inode] of change.names) {
    if (inode === undefined) files.delete(path);
    else files.set(path, inode);
  }
}

/** The `Disk` of one process. */
export class DiskView implements Disk {
  readonly machine: SimulatedDisk;
  readonly process: SimulatedProcess;

  constructor(machine: SimulatedDisk, process: SimulatedProcess) {
    this.machine = machine;
    this.process = process;
  }

  /** A killed process can no longer change anything, even if its continuations still run. */
  guard(): void {
    if (!this.process.alive) throw new QuoinError('DISK_FAILED', 'the process has been killed');
  }

  /** Blocks the event loop for a sync of this path. */
  block(path: string, delayMs = this.machine.meanSyncDelayMs): void {
    const { machine, process } = this;
    machine.onBlockingSync?.(path);
    const { nowMs } = machine.scheduler;
    // The delay includes the rest of a stall, which several syncs in one step wait for only once.
    const { stallMs } = machine;
    process.busyUntilMs = Math.max(nowMs + stallMs, process.busyUntilMs) + (delayMs - stallMs);
  }

  makeDirectory(path: string, options?: NameChangeOptions): void {
    this.guard();
    if (options?.sync !== false && !this.exists(path)) this.block(path);
    this.machine.makeDirectory(path);
  }

  list(path: string): string[] {
    return this.machine.list(path);
  }

  exists(path: string): boolean {
    return this.machine.lookup(path) !== undefined || this.machine.hasDirectory(path);
  }

  open(path: string, options: { create: boolean }): DiskFile {
    this.guard();
    let inode = this.machine.lookup(path);
    if (inode === undefined) {
      if (!options.create || !this.machine.hasDirectory(getParentPath(path)))
        throw new QuoinError('DISK_FAILED', `no such file: ${path}`);
      inode = new Inode(this.machine.nextInode++);
      this.machine.change(new Map([[path, inode]]));
    }
    return new SimulatedFile(this, path, inode);
  }

  read(path: string): Buffer {
    const inode = this.machine.lookup(path);
    if (inode === undefined) throw new QuoinError('DISK_FAILED', `no such file: ${path}`);
    return inode.read(0, inode.sizeBytes);
  }

  replace(path: string, bytes: Uint8Array): void {
    this.guard();
    this.block(path);
    this.#replace(path, bytes);
  }

  #replace(path: string, bytes: Uint8Array): void {
    if (!this.machine.hasDirectory(getParentPath(path)))
      throw new QuoinError('DISK_FAILED', `no such directory: ${getParentPath(path)}`);
    const takenBytes = this.machine.allocateSpace(bytes.length);
    if (takenBytes < bytes.length) {
      this.machine.freeBytes += takenBytes;
      throw new QuoinError('DISK_FULL', `no space for ${path}`);
    }
    this.machine.freeBytes += this.machine.lookup(path)?.sizeBytes ?? 0;
    const inode = new Inode(this.machine.nextInode++);
    inode.writeDurably(bytes);
    this.machine.scheduler.trace.addBytes(bytes);
    this.machine.change(new Map([[path, inode]]));
    this.machine.syncDirectory(getParentPath(path));
  }

  replaceInBackground(path: string, bytes: Uint8Array, callback: (error: Error | undefined) => void): void {
    const { machine, process } = this;
    // Callers expect errors only in the callback, which a killed process never gets.
    if (!process.alive) return;
    machine.finishLater(machine.syncDelayMs(), process, () => {
      machine.counters.syncs++;
      if (machine.drawSyncFailure()) {
        machine.counters.syncFailures++;
        callback(new QuoinError('SYNC_FAILED', `sync of ${path} failed`));
        return;
      }
      try {
        this.#replace(path, bytes);
      } catch (error) {
        callback(asError(error));
        return;
      }
      callback(undefined);
    });
  }

  removeInBackground(path: string, callback: (error: Error | undefined) => void): void {
    const { machine, process } = this;
    if (!process.alive) return;
    this.remove(path);
    machine.finishLater(machine.syncDelayMs(), process, () => {
      machine.syncDirectory(getParentPath(path));
      callback(undefined);
    });
  }

  remove(path: string): void {
    this.guard();
    const inode = this.machine.lookup(path);
    if (inode === undefined) throw new QuoinError('DISK_FAILED', `no such file: ${path}`);
    this.machine.freeBytes += inode.sizeBytes;
    this.machine.change(new Map([[path, undefined]]));
  }

  move(from: string, to: string, options?: NameChangeOptions): void {
    this.guard();
    if (this.machine.hasDirectory(from)) {
      this.machine.makeDirectory(to);
      for (const name of this.list(from)) this.move(`${from}/${name}`, `${to}/${name}`, options);
      this.machine.removeDirectory(from);
      return;
    }
    const inode = this.machine.lookup(from);
    if (inode === undefined) throw new QuoinError('DISK_FAILED', `no such file: ${from}`);
    this.machine.change(
      new Map([
        [from, undefined],
        [to, inode],
      ]),
    );
    if (options?.sync !== false) this.syncDirectory(getParentPath(to));
  }

  readFileIdentity(path: string): readonly string[] {
    const inode = this.machine.lookup(path);
    if (inode === undefined) throw new QuoinError('DISK_FAILED', `no such file: ${path}`);
    return [`inode ${inode.number}`];
  }

  bootId(): string {
    return String(this.machine.boots);
  }

  removeDirectory(path: string): void {
    this.guard();
    this.machine.removeDirectory(path);
  }

  syncDirectory(path: string): void {
    this.guard();
    this.block(path);
    this.machine.syncDirectory(path);
  }

  syncDirectoryInBackground(path: string, callback: (error: Error | undefined) => void): void {
    const { machine, process } = this;
    machine.finishLater(machine.syncDelayMs(), process, () => {
      machine.syncDirectory(path);
      callback(undefined);
    });
  }

  measureSpace(_path: string, callback: (space: DiskSpace | undefined) => void): void {
    this.machine.scheduler.schedule(0, this.process, () => callback(this.machine.space));
  }

  lock(path: string): { release(): void } {
    this.guard();
    this.machine.lock(path, this.process);
    return { release: () => this.machine.unlock(path, this.process) };
  }
}

class SimulatedFile implements DiskFile {
  readonly path: string;
  readonly #view: DiskView;
  readonly #inode: Inode;

  constructor(view: DiskView, path: string, inode: Inode) {
    this.#view = view;
    this.path = path;
    this.#inode = inode;
  }

  sizeBytes(): number {
    return this.#inode.sizeBytes;
  }

  readAt(position: number, lengthBytes: number): Buffer {
    return this.#inode.read(position, lengthBytes);
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.#view.guard();
    const { machine } = this.#view;
    machine.scheduler.trace.addBytes(bytes);
    const growthBytes = Math.max(0, position + bytes.length - this.#inode.sizeBytes);
    const missingBytes = growthBytes - machine.allocateSpace(growthBytes);
    this.#inode.write(position, bytes.subarray(0, bytes.length - missingBytes));
    if (missingBytes > 0)
      throw new QuoinError('DISK_FULL', `no space for ${missingBytes} bytes of ${this.path}`);
  }

  writeInBackground(
    position: number,
    parts: readonly Uint8Array[],
    callback: (error: Error | undefined) => void,
  ): void {
    const { machine, process } = this.#view;
    let at = position;
    const next = (left: readonly Uint8Array[]): void => {
      const [part, ...rest] = left;
      if (part === undefined) {
        callback(undefined);
        return;
      }
      try {
        this.writeAt(at, part);
      } catch (error) {
        callback(asError(error));
        return;
      }
      at += part.length;
      machine.finishLater(machine.syncDelayMs() * CACHE_WRITE_SHARE, process, () => next(rest));
    };
    machine.scheduler.schedule(0, process, () => next(parts));
  }

  truncate(sizeBytes: number): void {
    this.#view.guard();
    this.#inode.truncate(sizeBytes);
  }

  syncBlocking(): void {
    this.#view.guard();
    const { machine } = this.#view;
    machine.counters.syncs++;
    this.#view.block(this.path, machine.syncDelayMs());
    const pending = this.#inode.beginSync();
    if (machine.drawSyncFailure()) {
      machine.counters.syncFailures++;
      this.#inode.failSync(pending, machine.random);
      throw new QuoinError('SYNC_FAILED', `sync of ${this.path} failed`);
    }
    this.#inode.finishSync(pending);
  }

  sync(callback: (error: Error | undefined) => void): void {
    this.#view.guard();
    const { machine, process } = this.#view;
    machine.counters.syncs++;
    const pending = this.#inode.beginSync();
    const failed = machine.drawSyncFailure();
    machine.finishLater(machine.syncDelayMs(), process, () => {
      if (failed) {
        machine.counters.syncFailures++;
        this.#inode.failSync(pending, machine.random);
        callback(new QuoinError('SYNC_FAILED', `sync of ${this.path} failed`));
        return;
      }
      this.#inode.finishSync(pending);
      callback(undefined);
    });
  }

  close(): void {
    // Closing promises nothing about durability.
  }
}
