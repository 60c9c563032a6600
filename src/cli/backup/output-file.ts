/**
 * Creates the output of `quoin backup` and `quoin export`.
 *
 * Invariants:
 * - A regular file gets its name only when it is complete and durable. Until then it is called `FILE.part`.
 * - A new file is readable by its owner alone.
 * - A symbolic link, a pipe or a device is written through, and never replaced.
 * - A write that fails, also because the reader of a pipe is gone, fails the command.
 */
import { fstatSync, type Stats, statSync } from 'node:fs';
import { open, readlink, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { Writable } from 'node:stream';
import { asError, QuoinError } from '../../base/errors.js';
import { syncDirectory } from '../../env/real/sync-directory.js';
import { findSystemError } from '../../env/system-errors.js';
import type { CliIo, Output } from '../io.js';

export const OWNER_ONLY_MODE = 0o600;
const STDOUT_DESCRIPTOR = 1;

export interface OutputSink {
  /** The incomplete file, for a writer that has to seek. A pipe or device has none. */
  readonly partialPath?: string;
  /** Aborted when the process is asked to stop. Without a file to remove, the signal ends the process instead. */
  readonly signal?: AbortSignal;
  write(bytes: Buffer): Promise<void>;
}

type Produce<Result> = (sink: OutputSink) => Promise<Result>;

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

const isSameFile = (left: Stats, right: Stats): boolean => left.dev === right.dev && left.ino === right.ino;

/** Follows the symbolic links at the end of a path, even if the last one points to a file that does not exist yet. */
async function followLinks(path: string): Promise<string> {
  const target = await readlink(path).catch(() => undefined);
  return target === undefined ? path : await followLinks(resolve(await realpath(dirname(path)), target));
}

function writeToOutput(output: Output, bytes: Buffer): Promise<void> {
  return new Promise((done, fail) => {
    if (output instanceof Writable) output.write(bytes, (error) => (error ? fail(error) : done()));
    else {
      output.write(bytes);
      done();
    }
  });
}

export class OutputFile {
  readonly kind: 'file' | 'pipe' | 'stdout';
  readonly #path: string;
  readonly #io: CliIo;

  /** `-` is standard output, and so is any other name for it, such as `/dev/stdout`. */
  constructor(path: string, io: CliIo) {
    this.#path = path;
    this.#io = io;
    try {
      // This also rejects a loop of symbolic links.
      const found = path === '-' ? undefined : statSync(path, { throwIfNoEntry: false });
      if (path === '-' || (found && isSameFile(found, fstatSync(STDOUT_DESCRIPTOR)))) this.kind = 'stdout';
      else this.kind = found === undefined || found.isFile() ? 'file' : 'pipe';
    } catch (error) {
      throw toFileError(path, error);
    }
  }

  /** Where the command prints its summary, so that it does not end up in the data. */
  get summaryOutput(): Output {
    return this.kind === 'stdout' ? this.#io.stderr : this.#io.stdout;
  }

  /** `stopped` is thrown if the process is asked to stop before the file is complete. */
  async create<Result>(stopped: QuoinError, produce: Produce<Result>): Promise<Result> {
    try {
      if (this.kind === 'file') return await this.#replaceFile(stopped, produce);
      if (this.kind === 'stdout')
        return await produce({ write: (bytes) => writeToOutput(this.#io.stdout, bytes) });
      const handle = await open(this.#path, 'w', OWNER_ONLY_MODE);
      return await produce({ write: (bytes) => handle.appendFile(bytes) }).finally(() => handle.close());
    } catch (error) {
      throw toFileError(this.kind === 'stdout' ? 'standard output' : this.#path, error);
    }
  }

  async #replaceFile<Result>(stopped: QuoinError, produce: Produce<Result>): Promise<Result> {
    const path = await followLinks(this.#path);
    const partialPath = `${path}.part`;
    // A leftover is not reused, because it may be a link or have wider permissions.
    await rm(partialPath, { force: true });
    const handle = await open(partialPath, 'wx', OWNER_ONLY_MODE);
    const ownsPartialFile = async (): Promise<boolean> => {
      const found = await stat(partialPath).catch(() => undefined);
      return found !== undefined && isSameFile(found, await handle.stat());
    };
    const stop = new AbortController();
    const forgetSignals = this.#io.onStop(() => stop.abort(stopped));
    try {
      const write = async (bytes: Buffer): Promise<void> => {
        stop.signal.throwIfAborted();
        await handle.appendFile(bytes);
      };
      const result = await produce({ partialPath, signal: stop.signal, write });
      await handle.sync();
      if (!(await ownsPartialFile())) throw new Error('another process is writing the same file');
      await rename(partialPath, path);
      await syncDirectory(dirname(path));
      return result;
    } finally {
      forgetSignals();
      if (await ownsPartialFile()) await rm(partialPath, { force: true });
      await handle.close();
    }
  }
}
