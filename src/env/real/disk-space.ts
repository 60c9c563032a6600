/**
 * Measures the space of a file system. The system counts it in blocks of the size `frsize`, not `bsize`: on mounts such as
 * virtiofs `bsize` is a hundred times as large. Only recent versions of Node.js report `frsize`. With older ones the command `stat`
 * (coreutils, BusyBox) reports it on Linux, once for each path; on other systems the two are equal, which is also assumed where
 * there is no such command.
 */
import { execFile } from 'node:child_process';
import type { StatsFs } from 'node:fs';
import type { DiskSpace } from '../env.js';
import type { BackgroundFiles } from './background/background-files.js';

/** Ends the command when a file server does not answer, so that no processes pile up. */
const TIMEOUT_MS = 10_000;

/** The types of ext4, XFS, Btrfs and tmpfs, where the two sizes are equal. They need no command, whose fork slows the whole process. */
const TYPES_WITH_ONE_SIZE: ReadonlySet<number> = new Set([0xef53, 0x58465342, 0x9123683e, 0x01021994]);

export class DiskSpaceMeter {
  /** Block size by path. */
  readonly #blockBytes = new Map<string, number>();
  readonly #files: BackgroundFiles;

  constructor(files: BackgroundFiles) {
    this.#files = files;
  }

  /** Calls back with undefined if the system does not report the space. */
  measure(path: string, callback: (space: DiskSpace | undefined) => void): void {
    this.#files.statfs(path, (error, found) => {
      if (error !== null) {
        callback(undefined);
        return;
      }
      this.#withBlockBytes(path, found, (blockBytes) =>
        callback({ freeBytes: found.bavail * blockBytes, totalBytes: found.blocks * blockBytes }),
      );
    });
  }

  #withBlockBytes(path: string, found: StatsFs, callback: (blockBytes: number) => void): void {
    const reported = 'frsize' in found && typeof found.frsize === 'number' ? found.frsize : undefined;
    const known = reported ?? this.#blockBytes.get(path);
    if (known !== undefined || process.platform !== 'linux' || TYPES_WITH_ONE_SIZE.has(found.type)) {
      callback(known ?? found.bsize);
      return;
    }
    execFile('stat', ['-f', '-c', '%S', path], { timeout: TIMEOUT_MS }, (_error, output) => {
      const blockBytes = Number(output) || found.bsize;
      this.#blockBytes.set(path, blockBytes);
      callback(blockBytes);
    });
  }
}
