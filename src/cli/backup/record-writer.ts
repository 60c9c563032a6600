/**
 * Writes to a cluster, many commands at a time: while one batch is in flight the next one is buffered.
 *
 * The commands of one `write` keep their order. Different writes of a batch take effect in any order, and may be repeated, so a
 * write that depends on another one must follow a call of `finish`.
 */

import { QuoinError } from '../../base/errors.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import type { Commands } from '../clients/resp-commands.js';
import { BatchLimit, type BatchTiming, isSlowClusterError, retryWhileSlow } from './slow-cluster.js';

/** A pipeline takes no further write once it has this many commands. */
const PIPELINE_COMMANDS = 256;
/** A batch that exceeds the limit this many times is sent in parts. It was buffered before the cluster turned out to be slow. */
const MAX_BATCH_SHARE = 2;
/** A node cannot evict writes that are still in flight, so a batch takes at most this share of a bucket that evicts. */
const EVICTING_SHARE = 1 / 32;
/** About the memory that a record takes besides its key and value. */
const RECORD_BYTES = 64;

/** The part of `Commands` with which a restore writes. */
export interface RestoreCommands {
  in(bucket: string): Pick<Commands, 'write' | 'writeIdempotent'>;
}

/** Runs before each batch for a bucket, and rejects if that bucket may no longer be written. */
export type BucketCheck = (bucket: string) => Promise<void>;

export interface WrittenBuckets {
  readonly check?: BucketCheck | undefined;
  /** Returns the memory limit of a bucket that evicts. */
  readonly findEvictionLimit?: (bucket: string) => number | undefined;
  /** Runs when such a bucket cannot free enough memory for a command by itself. Returns whether the restore goes on without it. */
  readonly leaveOut?: (bucket: string, command: CommandArgv) => boolean;
  /** Runs after each full batch, with the last position that `reach` had been given before it was sent. */
  readonly onWritten?: (bucket: string, position: number) => Promise<void>;
}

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
  readonly #buckets: WrittenBuckets;
  /** The pipelines of the next batch, by the name of their bucket. */
  #batch = new Map<string, CommandArgv[][]>();
  #batchCommands = 0;
  #batchBytes = 0;
  /** The memory that the next batch takes in each bucket that evicts. */
  readonly #evictingBytes = new Map<string, number>();
  /** The positions that `onWritten` has not been given yet. */
  #positions = new Map<string, number>();
  #writing: Promise<unknown> = Promise.resolve();
  /** Size of all commands so far. */
  sizeBytes = 0;

  constructor(commands: RestoreCommands, timing?: BatchTiming, buckets: WrittenBuckets = {}) {
    this.#buckets = buckets;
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
    const fillsBucket = this.#addToEvicting(bucket, sizeBytes + RECORD_BYTES * commands.length);
    if (fillsBucket || this.limit.computeShare(this.#batchCommands, this.#batchBytes) >= 1)
      await this.#send(true);
  }

  /** Notes that all keys of the bucket before this position have been passed to `write`. */
  reach(bucket: string, position: number): void {
    this.#positions.set(bucket, position);
  }

  /** Returns whether the bucket evicts, and the batch has as much for it as it may. */
  #addToEvicting(bucket: string, memoryBytes: number): boolean {
    const limitBytes = this.#buckets.findEvictionLimit?.(bucket);
    if (limitBytes === undefined) return false;
    const total = (this.#evictingBytes.get(bucket) ?? 0) + memoryBytes;
    this.#evictingBytes.set(bucket, total);
    return total >= limitBytes * EVICTING_SHARE;
  }

  /** Resolves when all is written. */
  async finish(): Promise<void> {
    await this.#send(false);
    await this.#writing;
  }

  async #send(isFull: boolean): Promise<void> {
    await this.#writing;
    if (this.#batchCommands === 0) return;
    const { check } = this.#buckets;
    if (check !== undefined) await Promise.all([...this.#batch.keys()].map(check));
    const pipelines = [...this.#batch].flatMap(([bucket, all]) =>
      all.map((commands) => ({ bucket, commands })),
    );
    const share = this.limit.computeShare(this.#batchCommands, this.#batchBytes);
    this.#batch = new Map();
    this.#batchCommands = 0;
    this.#batchBytes = 0;
    this.#evictingBytes.clear();
    const written =
      share > MAX_BATCH_SHARE ? this.#writeInParts(pipelines) : this.#writeAtOnce(pipelines, share);
    this.#writing = isFull ? this.#reportPositions(written) : written;
    // The next call of `write` or `finish` reports a failure.
    this.#writing.catch(() => undefined);
  }

  async #reportPositions(written: Promise<void>): Promise<void> {
    const positions = this.#positions;
    this.#positions = new Map();
    await written;
    for (const [bucket, position] of positions) await this.#buckets.onWritten?.(bucket, position);
  }

  async #writePipeline(bucket: string, commands: readonly CommandArgv[]): Promise<void> {
    try {
      await this.#commands.in(bucket).writeIdempotent(commands);
    } catch (error) {
      const { findEvictionLimit, leaveOut } = this.#buckets;
      const isFull = error instanceof QuoinError && error.code === 'OUT_OF_MEMORY';
      if (!isFull || findEvictionLimit?.(bucket) === undefined) throw error;
      if (commands.length > 1) for (const command of commands) await this.#writePipeline(bucket, [command]);
      else if (leaveOut?.(bucket, commands[0]!) !== true) throw error;
    }
  }

  async #writeAtOnce(pipelines: readonly Pipeline[], share: number): Promise<void> {
    const writes = pipelines.map(({ bucket, commands }) => this.#writePipeline(bucket, commands));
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
      this.#writePipeline(bucket, commands.slice(0, count)),
    );
    commands.splice(0, count);
  }
}
