/**
 * Writes the files of a node's data directory to two directories at the same time, usually on two disks. Durable data is durable
 * in both, or in the remaining one.
 *
 * Invariants:
 * - a sync has ended when both directories are synced, or when one is and the other has failed or takes too long. That one is
 *   then *lost*, and its content no longer counts;
 * - a lost directory is written again only when it has everything that the other one has (`catch-up.ts`);
 * - when both are lost, the caller receives the error.
 *
 * The store does not use this disk. The mirror has copies of it instead (`store-copy.ts`).
 */

import { asError } from '../../base/errors.js';
import { SET_ASIDE_FOLDER } from '../../base/set-aside-folder.js';
import type { Clock, DirectoryLock, Disk, DiskFile, DiskSpace, NameChangeOptions } from '../../env/env.js';

/** The data directory, and its mirror. */
export const SIDES = ['primary', 'mirror'] as const;
export type Side = (typeof SIDES)[number];

export const otherSide = (side: Side): Side => (side === 'primary' ? 'mirror' : 'primary');

/** How long a hanging disk may delay writes. This is longer than any sync of a working disk. */
export const DISK_TIMEOUT_MS = 5000;

type Callback = (error: Error | undefined) => void;

export interface MirroredDiskOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly directories: Readonly<Record<Side, string>>;
  /** Called with an error when a directory is no longer written, and without one when it is written again. */
  readonly onChange: (side: Side, error: Error | undefined) => void;
}

export class MirroredDisk implements Disk {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly directories: Readonly<Record<Side, string>>;
  readonly files = new Set<MirroredFile>();
  readonly #onChange: MirroredDiskOptions['onChange'];
  #lost: Side | undefined;
  /** Counts the operations on mirrored files, so that a copy can tell whether it is still complete. */
  changes = 0;
  #inFlight = 0;

  constructor({ disk, clock, directories, onChange }: MirroredDiskOptions) {
    this.disk = disk;
    this.clock = clock;
    this.directories = directories;
    this.#onChange = onChange;
  }

  /** The directory that is currently not being written. */
  get lost(): Side | undefined {
    return this.#lost;
  }

  /** Whether an operation in the background is in progress. */
  get isBusy(): boolean {
    return this.#inFlight > 0;
  }

  get sides(): readonly Side[] {
    return this.#lost === undefined ? SIDES : [otherSide(this.#lost)];
  }

  /** Marks a directory as lost. Throws the error when it was the last one. */
  lose(side: Side, error: Error): void {
    if (this.#lost === side) return;
    if (this.#lost !== undefined) throw error;
    this.#lost = side;
    for (const file of this.files) file.detach(side);
    this.#onChange(side, error);
  }

  /** Marks the lost directory as complete again. */
  regain(): void {
    const side = this.#lost;
    if (side === undefined) return;
    this.#lost = undefined;
    this.#onChange(side, undefined);
  }

  /** Returns the path of a file of the data directory on this side, or undefined when it is not mirrored. */
  pathOn(side: Side, path: string): string | undefined {
    const { primary } = this.directories;
    if (path !== primary && !path.startsWith(`${primary}/`)) return undefined;
    const rest = path.slice(primary.length);
    if (['/store', '/history', '/spool', `/${SET_ASIDE_FOLDER}`, '/LOCK'].some((own) => rest.startsWith(own)))
      return undefined;
    return `${this.directories[side]}${rest}`;
  }

  /** Runs the same operation on both sides. */
  #both(path: string, work: (path: string) => void): void {
    if (this.pathOn('mirror', path) === undefined) {
      work(path);
      return;
    }
    this.changes++;
    for (const side of this.sides) {
      try {
        work(this.pathOn(side, path) ?? path);
      } catch (error) {
        this.lose(side, asError(error));
      }
    }
  }

  /** Runs the same operation on both sides at the same time, and calls back when it is durable on the remaining sides. */
  bothInBackground(
    sides: readonly Side[],
    work: (side: Side, callback: Callback) => void,
    callback: Callback,
  ): void {
    this.changes++;
    this.#inFlight++;
    const waiting = new Set(sides);
    let isOver = false;
    const end = (error?: Error): void => {
      if (isOver) return;
      isOver = true;
      this.#inFlight--;
      timer?.cancel();
      callback(error);
    };
    let timer: ReturnType<Clock['setTimer']> | undefined;
    const giveUp = (side: Side, error: Error): void => {
      try {
        this.lose(side, error);
      } catch {
        end(error);
      }
    };
    for (const side of sides)
      work(side, (error) => {
        if (isOver || !waiting.delete(side)) return;
        if (error !== undefined) giveUp(side, error);
        if (waiting.size === 0) end(this.sides.some((left) => sides.includes(left)) ? undefined : error);
        else
          timer ??= this.clock.setTimer(DISK_TIMEOUT_MS, () => {
            for (const late of waiting)
              giveUp(late, new Error(`the disk has not answered for ${DISK_TIMEOUT_MS} ms`));
            waiting.clear();
            end();
          });
      });
  }

  /** Returns the path on the side that is used for reading. */
  #readable(path: string): string {
    return this.#lost === 'primary' ? (this.pathOn('mirror', path) ?? path) : path;
  }

  makeDirectory(path: string, options?: NameChangeOptions): void {
    this.#both(path, (one) => this.disk.makeDirectory(one, options));
  }

  list(path: string): string[] {
    return this.disk.list(this.#readable(path));
  }

  exists(path: string): boolean {
    return this.disk.exists(this.#readable(path));
  }

  read(path: string): Buffer {
    return this.disk.read(this.#readable(path));
  }

  open(path: string, options: { create: boolean }): DiskFile {
    if (this.pathOn('mirror', path) === undefined) return this.disk.open(path, options);
    const opened = new Map<Side, DiskFile>();
    for (const side of this.sides) {
      try {
        opened.set(side, this.disk.open(this.pathOn(side, path) ?? path, options));
      } catch (error) {
        this.lose(side, asError(error));
      }
    }
    return new MirroredFile(this, path, opened);
  }

  replace(path: string, bytes: Uint8Array): void {
    this.#both(path, (one) => this.disk.replace(one, bytes));
  }

  replaceInBackground(path: string, bytes: Uint8Array, callback: Callback): void {
    this.#inBackground(path, (one, done) => this.disk.replaceInBackground(one, bytes, done), callback);
  }

  remove(path: string): void {
    this.#both(path, (one) => this.disk.remove(one));
  }

  /** Only files of the store are moved, and these are not mirrored. */
  move(from: string, to: string, options?: NameChangeOptions): void {
    this.disk.move(from, to, options);
  }

  removeInBackground(path: string, callback: Callback): void {
    this.#inBackground(path, (one, done) => this.disk.removeInBackground(one, done), callback);
  }

  #inBackground(path: string, work: (path: string, callback: Callback) => void, callback: Callback): void {
    if (this.pathOn('mirror', path) === undefined) work(path, callback);
    else
      this.bothInBackground(
        this.sides,
        (side, done) => work(this.pathOn(side, path) ?? path, done),
        callback,
      );
  }

  removeDirectory(path: string): void {
    this.#both(path, (one) => this.disk.removeDirectory(one));
  }

  readFileIdentity(path: string): readonly string[] {
    return this.disk.readFileIdentity(this.#readable(path));
  }

  bootId(): string {
    return this.disk.bootId();
  }

  syncDirectory(path: string): void {
    this.#both(path, (one) => this.disk.syncDirectory(one));
  }

  syncDirectoryInBackground(path: string, callback: Callback): void {
    this.#inBackground(path, (one, done) => this.disk.syncDirectoryInBackground(one, done), callback);
  }

  measureSpace(path: string, callback: (space: DiskSpace | undefined) => void): void {
    this.disk.measureSpace(path, callback);
  }

  lock(path: string): DirectoryLock {
    return this.disk.lock(path);
  }
}

/** A file that exists in both directories. */
export class MirroredFile implements DiskFile {
  readonly path: string;
  readonly #disk: MirroredDisk;
  readonly #opened: Map<Side, DiskFile>;

  constructor(disk: MirroredDisk, path: string, opened: Map<Side, DiskFile>) {
    this.#disk = disk;
    this.path = path;
    this.#opened = opened;
    disk.files.add(this);
  }

  detach(side: Side): void {
    this.#opened.get(side)?.close();
    this.#opened.delete(side);
  }

  attach(side: Side, file: DiskFile): void {
    this.#opened.set(side, file);
  }

  get #readable(): DiskFile {
    const file = this.#opened.get('primary') ?? this.#opened.get('mirror');
    if (file === undefined) throw new Error(`${this.path} cannot be read on either side`);
    return file;
  }

  #both(work: (file: DiskFile) => void): void {
    this.#disk.changes++;
    for (const [side, file] of [...this.#opened]) {
      try {
        work(file);
      } catch (error) {
        this.#disk.lose(side, asError(error));
      }
    }
  }

  #inBackground(work: (file: DiskFile, callback: Callback) => void, callback: Callback): void {
    this.#disk.bothInBackground(
      [...this.#opened.keys()],
      (side, done) => {
        const file = this.#opened.get(side);
        if (file !== undefined) work(file, done);
      },
      callback,
    );
  }

  sizeBytes(): number {
    return this.#readable.sizeBytes();
  }

  readAt(position: number, lengthBytes: number): Buffer {
    return this.#readable.readAt(position, lengthBytes);
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.#both((file) => file.writeAt(position, bytes));
  }

  writeInBackground(position: number, parts: readonly Uint8Array[], callback: Callback): void {
    this.#inBackground((file, done) => file.writeInBackground(position, parts, done), callback);
  }

  syncBlocking(): void {
    this.#both((file) => file.syncBlocking());
  }

  sync(callback: Callback): void {
    this.#inBackground((file, done) => file.sync(done), callback);
  }

  truncate(sizeBytes: number): void {
    this.#both((file) => file.truncate(sizeBytes));
  }

  close(): void {
    for (const file of this.#opened.values()) file.close();
    this.#opened.clear();
    this.#disk.files.delete(this);
  }
}
