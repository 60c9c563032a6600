/** A single node that keeps its data over restarts, and the checkpoints of a node. */
import { join } from 'node:path';
import type { BucketEngine } from '../../src/engine/engines.js';
import { freeBasePort, quoinPortOffsets } from './ports.js';
import type { RunningProcess } from './processes.js';
import { infoField } from './redis-cli.js';
import { type SingleNodeOptions, startSingleNode, waitUntilServing } from './single-node.js';
import { type TemporaryDirectory, temporaryDirectory } from './temporary-directory.js';
import { waitFor } from './wait.js';

const CHECKPOINT_TIMEOUT_MS = 180_000;
const STOP_TIMEOUT_MS = 120_000;
const POLL_MS = 200;

/** The settings of a node that is being filled: `waitUntilStored` then takes seconds, not minutes. */
export const FILLING = { storage: { checkpointInterval: '2s' } } as const;

/** Returns the number of checkpoints that a node has completed since its start. */
export async function countCheckpoints(port: number): Promise<number> {
  const count = await infoField(port, 'persistence', 'quoin_checkpoints');
  if (count === undefined) throw new Error(`the server on port ${port} does not count its checkpoints`);
  return Number(count);
}

/** Resolves when checkpoints have stored all earlier writes. The first one to complete may have begun before the last write. */
export async function waitUntilStored(ports: readonly number[]): Promise<void> {
  const countAll = (): Promise<number[]> => Promise.all(ports.map(countCheckpoints));
  const before = await countAll();
  const poll = async (): Promise<true | undefined> =>
    (await countAll()).every((count, index) => count >= before[index]! + 2) || undefined;
  await waitFor('two checkpoints', CHECKPOINT_TIMEOUT_MS, poll, POLL_MS);
}

interface StartSettings
  extends Pick<SingleNodeOptions, 'storage' | 'memoryBytes' | 'without' | 'script' | 'flags'> {
  readonly engine?: BucketEngine;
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

  get process(): RunningProcess {
    if (this.#process === undefined) throw new Error('the node is not running');
    return this.#process;
  }

  get pid(): number {
    return this.process.pid;
  }

  /** Resolves when the node answers a read, and rejects as soon as it ends instead. */
  async start({ engine, ...settings }: StartSettings = {}): Promise<void> {
    const { port, dataDirectory } = this;
    const buckets = [{ name: 'default', replication: 'raft', keys: 'together', engine }];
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
    return waitUntilStored([this.port]);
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
