/** A test node's files, in memory. Every write survives a kill, as it does in the cache of an operating system. */
import { QuoinError } from '../../base/errors.js';
import type { Clock, DirectoryLock, Disk, DiskFile, DiskSpace } from '../../env/env.js';

type Done = (error: Error | undefined) => void;

interface Content {
  /** Distinguishes a file from an earlier one with the same path. */
  readonly inode: number;
  /** The file's content. All bytes from `sizeBytes` on are zero. */
  bytes: Buffer;
  sizeBytes: number;
}

/** The disk state that survives a killed process. */
export class DiskImage {
  readonly files = new Map<string, Content>();
  readonly directories = new Set<string>();
  nextInode = 1;

  /** The next process gets a copy, which leftover promises of the killed one cannot reach. */
  copy(): DiskImage {
    const copy = new DiskImage();
    for (const [path, file] of this.files) copy.files.set(path, { ...file, bytes: Buffer.from(file.bytes) });
    for (const path of this.directories) copy.directories.add(path);
    copy.nextInode = this.nextInode;
    return copy;
  }
}

class MemoryFile implements DiskFile {
  readonly path: string;
  readonly #content: Content;
  readonly #clock: Clock;

  constructor(path: string, content: Content, clock: Clock) {
    this.path = path;
    this.#content = content;
    this.#clock = clock;
  }

  sizeBytes(): number {
    return this.#content.sizeBytes;
  }

  readAt(position: number, lengthBytes: number): Buffer {
    const { bytes, sizeBytes } = this.#content;
    return Buffer.from(bytes.subarray(position, Math.min(position + lengthBytes, sizeBytes)));
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.truncate(Math.max(this.sizeBytes(), position + bytes.length));
    this.#content.bytes.set(bytes, position);
  }

  writeInBackground(position: number, parts: readonly Uint8Array[], callback: Done): void {
    let at = position;
    for (const part of parts) {
      this.writeAt(at, part);
      at += part.length;
    }
    this.sync(callback);
  }

  syncBlocking(): void {}

  sync(callback: Done): void {
    this.#clock.defer(() => callback(undefined));
  }

  truncate(sizeBytes: number): void {
    const content = this.#content;
    if (sizeBytes < content.sizeBytes) content.bytes.fill(0, sizeBytes, content.sizeBytes);
    else if (sizeBytes > content.bytes.length) {
      const grown = Buffer.alloc(Math.max(sizeBytes, 2 * content.bytes.length));
      content.bytes.copy(grown, 0, 0, content.sizeBytes);
      content.bytes = grown;
    }
    content.sizeBytes = sizeBytes;
  }

  close(): void {}
}

export class MemoryDisk implements Disk {
  readonly #image: DiskImage;
  readonly #clock: Clock;

  constructor(image: DiskImage, clock: Clock) {
    this.#image = image;
    this.#clock = clock;
  }

  makeDirectory(path: string): void {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      this.#image.directories.add(path.slice(0, end));
  }

  list(path: string): string[] {
    return this.#pathsBelow(path)
      .map((below) => below.slice(path.length + 1))
      .filter((name) => !name.includes('/'))
      .sort();
  }

  exists(path: string): boolean {
    return this.#image.files.has(path) || this.#image.directories.has(path);
  }

  open(path: string, { create }: { create: boolean }): DiskFile {
    if (create && !this.exists(path)) this.replace(path, Buffer.alloc(0));
    return new MemoryFile(path, this.#find(path), this.#clock);
  }

  read(path: string): Buffer {
    const { bytes, sizeBytes } = this.#find(path);
    return Buffer.from(bytes.subarray(0, sizeBytes));
  }

  replace(path: string, bytes: Uint8Array): void {
    const inode = this.#image.nextInode++;
    this.#image.files.set(path, { inode, bytes: Buffer.from(bytes), sizeBytes: bytes.length });
  }

  replaceInBackground(path: string, bytes: Uint8Array, callback: Done): void {
    this.replace(path, bytes);
    this.#clock.defer(() => callback(undefined));
  }

  remove(path: string): void {
    this.#image.files.delete(path);
  }

  move(from: string, to: string): void {
    const content = this.#find(from);
    this.remove(from);
    this.#image.files.set(to, content);
  }

  removeInBackground(path: string, callback: Done): void {
    this.remove(path);
    this.#clock.defer(() => callback(undefined));
  }

  removeDirectory(path: string): void {
    for (const removed of [path, ...this.#pathsBelow(path)]) {
      this.remove(removed);
      this.#image.directories.delete(removed);
    }
  }

  readFileIdentity(path: string): readonly string[] {
    return [`born ${this.#find(path).inode}`];
  }

  bootId(): string {
    return 'test';
  }

  syncDirectory(): void {}

  syncDirectoryInBackground(_path: string, callback: Done): void {
    this.#clock.defer(() => callback(undefined));
  }

  measureSpace(_path: string, callback: (space: DiskSpace | undefined) => void): void {
    this.#clock.defer(() => callback(undefined));
  }

  /** No other process can reach these files. */
  lock(): DirectoryLock {
    return { release: () => {} };
  }

  #find(path: string): Content {
    const content = this.#image.files.get(path);
    if (content === undefined) throw new QuoinError('DISK_FAILED', `cannot open ${path}: no such file`);
    return content;
  }

  #pathsBelow(directory: string): string[] {
    const { files, directories } = this.#image;
    return [...files.keys(), ...directories].filter((path) => path.startsWith(`${directory}/`));
  }
}
