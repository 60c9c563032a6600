/**
 * Writes the file of a backup or an export.
 *
 * Invariants:
 * - The file gets its name only when it is complete and durable. Until then it is called `FILE.part`.
 * - It is readable by its owner alone.
 * - A symbolic link is written through, and never replaced.
 */
import type { Stats } from 'node:fs';
import { open, readlink, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { asError, QuoinError } from '../base/errors.js';
import { retryWhileBusyInBackground } from '../env/real/platform/busy-files.js';
import { syncDirectory } from '../env/real/platform/sync-directory.js';
import { findSystemError } from '../env/system-errors.js';

export const OWNER_ONLY_MODE = 0o600;

interface PartialFile {
  readonly partialPath: string;
  readonly signal: AbortSignal;
  write(bytes: Buffer): Promise<void>;
}

export function toFileError(file: string, error: unknown): QuoinError {
  if (error instanceof QuoinError) return error;
  const cause: NodeJS.ErrnoException = asError(error);
  if (cause.code === 'EPIPE')
    return new QuoinError('DISK_FAILED', `${file}: the pipe was closed before the output was complete`, {
      cause,
      remedy: 'Check the program that reads the pipe.',
    });
  const remedy = 'Choose a file in a directory that exists, is writable and has free space.';
  return new QuoinError(findSystemError(cause)?.code ?? 'DISK_FAILED', `${file}: ${cause.message}`, {
    cause,
    remedy,
  });
}

export const isSameFile = (left: Stats, right: Stats): boolean =>
  left.dev === right.dev && left.ino === right.ino;

/** Follows the symbolic links at the end of a path, even if the last one points to a file that does not exist yet. */
export async function followLinks(path: string): Promise<string> {
  const target = await readlink(path).catch(() => undefined);
  return target === undefined ? path : await followLinks(resolve(await realpath(dirname(path)), target));
}

/** The caller has checked that `file` is missing or a regular file. */
export async function replaceFileWhenComplete<Result>(
  file: string,
  signal: AbortSignal,
  produce: (partial: PartialFile) => Promise<Result>,
): Promise<Result> {
  const path = await followLinks(file);
  const partialPath = `${path}.part`;
  // A leftover is not reused, because it may be a link or have wider permissions.
  await retryWhileBusyInBackground(() => rm(partialPath, { force: true }));
  const handle = await open(partialPath, 'wx', OWNER_ONLY_MODE);
  const ownsPartialFile = async (): Promise<boolean> => {
    const found = await stat(partialPath).catch(() => undefined);
    return found !== undefined && isSameFile(found, await handle.stat());
  };
  try {
    const write = async (bytes: Buffer): Promise<void> => {
      signal.throwIfAborted();
      await handle.appendFile(bytes);
    };
    const result = await produce({ partialPath, signal, write });
    await handle.sync();
    if (!(await ownsPartialFile())) throw new Error('another process is writing the same file');
    await retryWhileBusyInBackground(() => rename(partialPath, path));
    await syncDirectory(dirname(path));
    return result;
  } finally {
    if (await ownsPartialFile()) await retryWhileBusyInBackground(() => rm(partialPath, { force: true }));
    await handle.close();
  }
}
