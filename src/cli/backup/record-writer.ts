/**
 * Writes to a cluster, many commands at a time: while one batch is in flight the next one is buffered.
 *
 * The commands of one `write` keep their order. Different writes of a batch take effect in any order, and may be repeated, so a
 * write that depends on another one must follow a call of `finish`.
 */

import type { CommandArgv } from '../../client/transport/resp-client.js';
import type { Commands } from '../clients/resp-commands.js';
import { BatchLimit, type BatchTiming, isSlowClusterError, retryWhileSlow } from './slow-cluster.js';

/** A pipeline takes no further write once it has this many commands. */
const PIPELINE_COMMANDS = 256;
/** A batch that exceeds the limit this many times is sent in parts. It was buffered before the cluster turned out to be slow. */
const MAX_BATCH_SHARE = 2;

/** The part of `Commands` with which a restore writes. */
export interface RestoreCommands {
  in(bucket: string): Pick<Commands, 'write' | 'writeIdempotent'>;
}

/** Runs before each batch for a bucket, and rejects if that bucket may no longer be written. */
export type BucketCheck = (bucket: string) => Promise<void>;

interface Pipeline {
  readonly bucket: string;
  readonly commands: CommandArgv[];
}

function measureCommand(argv: CommandArgv): number {
  let sizeBytes = 0;
  for (const arg of argv) sizeBytes += arg.length;
  return sizeBytes;
}

export class RecordWriter {
  readonly limit: BatchLimit;
  readonly #commands: RestoreCommands;
  readonly #checkBucket: BucketCheck | undefined;
  /** The pipelines of the next batch, by the name of their bucket. */
  #batch = new Map<string, CommandArgv[][]>();
  #batchCommands = 0;
  #batchBytes = 0;
  #writing: Promise<unknown> = Promise.resolve();
  /** Size of all commands so far. */
  sizeBytes = 0;

  constructor(commands: RestoreCommands, timing?: BatchTiming, checkBucket?: BucketCheck) {
    this.#checkBucket = checkBucket;
    this.limit = new BatchLimit(timing);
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
    for (const argv of commands) sizeBytes += measureCommand(argv);
    this.sizeBytes += sizeBytes;
    this.#batchBytes += sizeBytes;
    this.#batchCommands += commands.length;
    if (this.limit.computeShare(this.#batchCommands, this.#batchBytes) >= 1) await this.#send();
  }

  /** Resolves when all is written. */
  async finish(): Promise<void> {
    await this.#send();
    await this.#writing;
  }

  async #send(): Promise<void> {
    await this.#writing;
    if (this.#batchCommands === 0) return;
    if (this.#checkBucket !== undefined) await Promise.all([...this.#batch.keys()].map(this.#checkBucket));
    const pipelines = [...this.#batch].flatMap(([bucket, all]) =>
      all.map((commands) => ({ bucket, commands })),
    );
    const share = this.limit.computeShare(this.#batchCommands, this.#batchBytes);
    this.#batch = new Map();
    this.#batchCommands = 0;
    this.#batchBytes = 0;
    this.#writing =
      share > MAX_BATCH_SHARE ? this.#writeInParts(pipelines) : this.#writeAtOnce(pipelines, share);
    // The next call of `write` or `finish` reports a failure.
    this.#writing.catch(() => undefined);
  }

  async #writeAtOnce(pipelines: readonly Pipeline[], share: number): Promise<void> {
    const writes = pipelines.map(({ bucket, commands }) =>
      this.#commands.in(bucket).writeIdempotent(commands),
    );
    try {
      await this.limit.measure(share, () => Promise.all(writes));
    } catch (error) {
      if (!isSlowClusterError(error)) throw error;
      const outcomes = await Promise.allSettled(writes);
      await this.#writeInParts(pipelines.filter((_, index) => outcomes[index]!.status === 'rejected'));
    }
  }

  async #writeInParts(pipelines: readonly Pipeline[]): Promise<void> {
    for (const pipeline of pipelines)
      while (pipeline.commands.length > 0) await retryWhileSlow(() => this.#writeFirstPart(pipeline));
  }

  /** Writes as many commands as the limit allows, and removes them from the pipeline. */
  async #writeFirstPart({ bucket, commands }: Pipeline): Promise<void> {
    let count = 0;
    let sizeBytes = 0;
    while (count < commands.length && this.limit.computeShare(count, sizeBytes) < 1)
      sizeBytes += measureCommand(commands[count++]!);
    await this.limit.measure(this.limit.computeShare(count, sizeBytes), () =>
      this.#commands.in(bucket).writeIdempotent(commands.slice(0, count)),
    );
    commands.splice(0, count);
  }
}
