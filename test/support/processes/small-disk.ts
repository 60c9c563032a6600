/**
 * A disk that fills up: a file system of a few megabytes where this process may mount one, else a limit on the size of each
 * file, which stands in for the first where there are no such rights.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';

const execute = promisify(execFile);

export interface SmallDisk {
  readonly directory: string;
  /** Runs a command under the limit; empty where the file system itself is small. */
  readonly wrapper: readonly string[];
  /** Leaves no free space. Without the right to mount, only the file size limit applies. */
  fill(): void;
  /** Frees space for the running process with this id. */
  grow(pid: number): Promise<void>;
  remove(): Promise<void>;
}

/** Takes back a limit on the size of each file that `prlimit` has set for a process. */
export async function letFilesGrow(pid: number): Promise<void> {
  await execute('prlimit', ['--pid', String(pid), '--fsize=unlimited:unlimited']);
}

export async function makeSmallDisk(sizeMegabytes: number): Promise<SmallDisk> {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-small-'));
  const removeDirectory = (): void => rmSync(directory, { recursive: true, force: true });
  try {
    await execute('mount', ['-t', 'tmpfs', '-o', `size=${sizeMegabytes}m`, 'tmpfs', directory]);
  } catch {
    return {
      directory,
      wrapper: ['prlimit', `--fsize=${sizeMegabytes * 1024 * 1024}:unlimited`],
      fill: () => {},
      grow: letFilesGrow,
      remove: async () => removeDirectory(),
    };
  }
  return {
    directory,
    wrapper: [],
    fill: () => {
      expect(() => writeFileSync(join(directory, 'filler'), Buffer.alloc(sizeMegabytes * 2 ** 20))).toThrow(
        /ENOSPC/,
      );
    },
    grow: async () => {
      await execute('mount', ['-o', `remount,size=${sizeMegabytes * 16}m`, directory]);
    },
    remove: async () => {
      await execute('umount', [directory]);
      removeDirectory();
    },
  };
}
