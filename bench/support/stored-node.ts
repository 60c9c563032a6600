/** A single node that keeps its data over restarts, and the checkpoints of a node as its files show them. */
import { join } from 'node:path';
import { dataFilePath, readMetaPage } from '../../src/engine/lmdb/data-file.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { freeBasePort, quoinPortOffsets } from './ports.js';
import type { RunningProcess } from './processes.js';
import { callOnce } from './redis-cli.js';
import { type SingleNodeOptions, startSingleNode, waitUntilServing } from './single-node.js';
import { type TemporaryDirectory, temporaryDirectory } from './temporary-directory.js';
import { waitFor } from './wait.js';

const CHECKPOINT_TIMEOUT_MS = 180_000;
const STOP_TIMEOUT_MS = 120_000;
const POLL_MS = 200;

/** The settings of a node that is being filled: `waitUntilStored` then takes seconds, not minutes. */
export const FILLING = { storage: { checkpointInterval: '2s' } } as const;

/** Returns a number that grows by one whenever a checkpoint completes, because each is one transaction of LMDB. */
export function countCheckpoints(dataDirectory: string): number {
  const file = new RealDisk().open(dataFilePath(join(dataDirectory, 'store')), { create: false });
  try {
    return readMetaPage(file)?.transaction ?? 0;
  } finally {
    file.close();
  }
}

/** Resolves when checkpoints have stored all earlier writes. The first one to complete may have begun before the last write. */
export async function waitUntilStored(port: number, dataDirectories: readonly string[]): Promise<void> {
  const wanted = dataDirectories.map((directory) => countCheckpoints(directory) + 2);
  const poll = async (): Promise<true | undefined> => {
    if (dataDirectories.every((directory, index) => countCheckpoints(directory) >= wanted[index]!))
      return true;
    // A checkpoint that changes nothing need not write to the file.
    await callOnce(port, 'INCR', 'checkpoint-probe');
    return undefined;
  };
  await waitFor('two checkpoints', CHECKPOINT_TIMEOUT_MS, poll, POLL_MS);
}

/** The node has the bucket `default`, as `quoin up` creates it. */
export class StoredNode {
  readonly port: number;
  readonly dataDirectory: string;
  readonly #directory: TemporaryDirectory;
  #process: RunningProcess | undefined;

  private constructor(port: number) {
    this.port = port;
    this.#directory = temporaryDirectory('quoin-bench-node-');
    this.dataDirectory = join(this.#directory.path, 'data');
  }

  /** The node is not started yet. */
  static async create(): Promise<StoredNode> {
    return new StoredNode(await freeBasePort(quoinPortOffsets(1)));
  }

  get pid(): number {
    if (this.#process === undefined) throw new Error('the node is not running');
    return this.#process.pid;
  }

  /** Resolves when the node answers a read, and rejects as soon as it ends instead. */
  async start(settings: Pick<SingleNodeOptions, 'storage' | 'memoryBytes'> = {}): Promise<void> {
    const { port, dataDirectory } = this;
    const buckets = [{ name: 'default', replication: 'raft', keys: 'together' }];
    const started = await startSingleNode({
      directory: this.#directory.path,
      dataDirectory,
      port,
      buckets,
      ...settings,
    });
    this.#process = started;
    await waitUntilServing(port, started);
  }

  waitUntilStored(): Promise<void> {
    return waitUntilStored(this.port, [this.dataDirectory]);
  }

  /** Resolves when the process has ended. A clean stop gets enough time for a large checkpoint. */
  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const running = this.#process;
    if (running === undefined) return;
    this.#process = undefined;
    running.kill(signal);
    const timer = setTimeout(() => running.kill('SIGKILL'), STOP_TIMEOUT_MS);
    const code = await running.exited;
    clearTimeout(timer);
    if (signal === 'SIGTERM' && code !== 0)
      throw new Error(`the node has not stopped cleanly: ${running.output()}`);
  }

  async remove(): Promise<void> {
    await this.stop('SIGKILL');
    await this.#directory.remove();
  }
}
