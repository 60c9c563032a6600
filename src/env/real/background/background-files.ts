/** The calls of `node:fs` that a disk makes off the event loop, and their default: the thread pool of Node.js. */
import { fdatasync, read, type StatsFs, statfs, write } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';

export type FileCallback<Result = void> = (error: Error | null, result: Result) => void;

export interface BackgroundFile {
  writeFile(bytes: Uint8Array): Promise<void>;
  datasync(): Promise<void>;
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** As in `node:fs`, a read or a write may cover fewer bytes than it was given, and reports their number. */
export interface BackgroundFiles {
  read(descriptor: number, into: Uint8Array, position: number, callback: FileCallback<number>): void;
  write(descriptor: number, bytes: Uint8Array, position: number, callback: FileCallback<number>): void;
  fdatasync(descriptor: number, callback: FileCallback): void;
  statfs(path: string, callback: FileCallback<StatsFs>): void;
  open(path: string, flags: 'r' | 'w', mode?: number): Promise<BackgroundFile>;
  rename(from: string, to: string): Promise<void>;
  rm(path: string, options: { force: true }): Promise<void>;
}

export const POOL_FILES: BackgroundFiles = {
  read: (descriptor, into, position, callback) => read(descriptor, into, 0, into.length, position, callback),
  write: (descriptor, bytes, position, callback) =>
    write(descriptor, bytes, 0, bytes.length, position, callback),
  fdatasync: (descriptor, callback) => fdatasync(descriptor, callback),
  statfs: (path, callback) => statfs(path, callback),
  open: (path, flags, mode) => open(path, flags, mode),
  rename: (from, to) => rename(from, to),
  rm: (path, options) => rm(path, options),
};
