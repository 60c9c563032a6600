/**
 * Writes to a cluster, many commands at a time: while one batch is in flight the next one is buffered.
 *
 * The commands of one `write` share a pipeline. Different writes of a batch take effect in any order, and may be repeated, so a
 * write that depends on another one must follow a call of `finish`.
 */

import type { CommandArgv } from '../../client/transport/resp-transport.js';
import type { Commands } from '../clients/resp-commands.js';

/** Small enough that a slow cluster can write a whole batch within the timeout of one call. */
const BATCH_COMMANDS = 4096;
const BATCH_BYTES = 8 * 1024 * 1024;
/** A pipeline takes no further write once it has this many commands. */
const PIPELINE_COMMANDS = 256;

/** The part of `Commands` with which a restore writes. */
export interface RestoreCommands {
  in(bucket: string): Pick<Commands, 'write' | 'writeIdempotent'>;
}

export class RecordWriter {
  readonly #commands: RestoreCommands;
  /** The pipelines of the next batch, by the name of their bucket. */
  #batch = new Map<string, CommandArgv[][]>();
  #batchCommands = 0;
  #batchBytes = 0;
  #writing: Promise<unknown> = Promise.resolve();
  /** Size of all commands so far. */
  sizeBytes = 0;

  constructor(commands: RestoreCommands) {
    this.#commands = commands;
  }

  /** Resolves when there is capacity for more. Rejects when an earlier write has failed. */
  async write(bucket: string, commands: readonly CommandArgv[]): Promise<void> {
    const pipelines = this.#batch.get(bucket) ?? [];
    this.#batch.set(bucket, pipelines);
    const last = pipelines.at(-1);
    if (last !== undefined && last.length < PIPELINE_COMMANDS) last.push(...commands);
    else pipelines.push([...commands]);
    let sizeBytes = 0;
    for (const argv of commands) for (const arg of argv) sizeBytes += arg.length;
    this.sizeBytes += sizeBytes;
    this.#batchBytes += sizeBytes;
    this.#batchCommands += commands.length;
    if (this.#batchCommands >= BATCH_COMMANDS || this.#batchBytes >= BATCH_BYTES) await this.#send();
  }

  /** Resolves when all is written. */
  async finish(): Promise<void> {
    await this.#send();
    await this.#writing;
  }

  async #send(): Promise<void> {
    await this.#writing;
    const batch = this.#batch;
    this.#batch = new Map();
    this.#batchCommands = 0;
    this.#batchBytes = 0;
    this.#writing = Promise.all(
      [...batch].flatMap(([bucket, pipelines]) =>
        pipelines.map((commands) => this.#commands.in(bucket).writeIdempotent(commands)),
      ),
    );
    // The next call of `write` or `finish` reports a failure.
    this.#writing.catch(() => undefined);
  }
}
