/**
 * Creates the output of `quoin backup` and `quoin export`.
 *
 * Invariants:
 * - A pipe or a device is written through, and never replaced.
 * - A write that fails, also because the reader of a pipe is gone, fails the command.
 */
import { fstatSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { Writable } from 'node:stream';
import type { QuoinError } from '../../base/errors.js';
import {
  isSameFile,
  OWNER_ONLY_MODE,
  replaceFileWhenComplete,
  toFileError,
} from '../../embed/replace-file.js';
import type { CliIo, Output } from '../io.js';

const STDOUT_DESCRIPTOR = 1;

export interface OutputSink {
  /** The incomplete file, for a writer that has to seek. A pipe or device has none. */
  readonly partialPath?: string;
  /** Aborted when the process is asked to stop. Without a file to remove, the signal ends the process instead. */
  readonly signal?: AbortSignal;
  write(bytes: Buffer): Promise<void>;
}

type Produce<Result> = (sink: OutputSink) => Promise<Result>;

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
  readonly path: string;
  readonly #io: CliIo;

  /** `-` is standard output, and so is any other name for it, such as `/dev/stdout`. */
  constructor(path: string, io: CliIo) {
    this.path = path;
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
      const handle = await open(this.path, 'w', OWNER_ONLY_MODE);
      return await produce({ write: (bytes) => handle.appendFile(bytes) }).finally(() => handle.close());
    } catch (error) {
      throw toFileError(this.kind === 'stdout' ? 'standard output' : this.path, error);
    }
  }

  async #replaceFile<Result>(stopped: QuoinError, produce: Produce<Result>): Promise<Result> {
    const stop = new AbortController();
    const forgetSignals = this.#io.onStop(() => stop.abort(stopped));
    return await replaceFileWhenComplete(this.path, stop.signal, produce).finally(forgetSignals);
  }
}
