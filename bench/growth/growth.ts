/**
 * Measures how a node grows. One node for each engine, and one Redis with its append-only file, are filled in steps. For each
 * size the benchmark measures the cost of a new key and of an update, the memory of the process and the size of its directory
 * after everything has been written back, and the time that a killed process needs until it answers again.
 */
import { type BucketEngine, ENGINES } from '../../src/engine/engines.js';
import { type Table, thousands } from '../compare/table.js';
import { encodeRequest, LoadConnection } from '../load/connection.js';
import { sumFileBytes, waitUntilIdle } from '../support/idle.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import type { RunningProcess } from '../support/processes.js';
import {
  processorSeconds,
  readPrivateBytes,
  startSingleNode,
  waitUntilServing,
} from '../support/single-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { startSingleRedis } from '../systems/redis.js';

const KEY_BYTES = 16;
const VALUE = Buffer.alloc(64, 'x');
/** Number of requests in flight. */
const PIPELINE = 4096;
const SENT_AT_ONCE = 256;
/**
 * Number of random keys that are updated at each size. It is large enough that much of the data is written back in the meantime,
 * as in long operation.
 */
const UPDATES = 1_000_000;
const TIMEOUT_MS = 600_000;
const MAX_REFUSED_SHARE = 0.05;

export interface GrowthFigures {
  readonly system: string;
  readonly keys: number;
  /** Writes of new keys, since the previous size. */
  readonly inserts: WriteFigures;
  /** Writes to random existing keys. */
  readonly updates: WriteFigures;
  /** Total of both kinds. */
  readonly refusedWrites: number;
  /** Private memory of the process, and size of its directory. */
  readonly memoryBytes: number;
  readonly fileBytes: number;
  /** Time from the start of a process after a kill until its first answer. */
  readonly restartMs: number;
}

interface WriteFigures {
  readonly ratePerSecond: number;
  /** Processor time of the server for each write, in microseconds. */
  readonly microseconds: number;
}

export interface GrowthOptions {
  /** Numbers of keys in ascending order. */
  readonly sizes: readonly number[];
  /** Filling a node up to one size ends after this time. The results are then those of the keys written so far. */
  readonly fillLimitMs: number;
  /** Interval between checkpoints. */
  readonly checkpointMs: number;
  /** Interval of the checks whether a node is idle, which must be longer than half of that between checkpoints. */
  readonly restMs: number;
  /** Default: all engines, and Redis too. */
  readonly engines?: readonly BucketEngine[];
}

interface GrowingSystem {
  readonly name: string;
  start(directory: string, port: number): Promise<RunningProcess>;
}

function quoinWith(engine: string, checkpointMs: number): GrowingSystem {
  return {
    name: engine,
    start: (directory, port) =>
      startSingleNode({
        directory,
        port,
        storage: { checkpointInterval: `${checkpointMs}ms` },
        buckets: [{ name: 'default', replication: 'raft', engine, keys: 'spread' }],
      }),
  };
}

const REDIS: GrowingSystem = { name: 'redis, append-only file', start: startSingleRedis };

const formatKey = (number: number): string => `key:${String(number).padStart(KEY_BYTES - 4, '0')}`;

interface WriteCounts {
  readonly done: number;
  readonly refused: number;
}

/** Writes until everything is sent or the time is over. An overloaded server may refuse some writes. */
async function write(
  port: number,
  writes: number,
  keyAt: (index: number) => string,
  limitMs = TIMEOUT_MS,
): Promise<WriteCounts> {
  const endMs = performance.now() + limitMs;
  let wanted = writes;
  let sent = 0;
  let completed = 0;
  let refused = 0;
  await new Promise<void>((resolve, reject) => {
    let connected: LoadConnection | undefined;
    const send = (connection: LoadConnection): void => {
      if (performance.now() > endMs) wanted = sent;
      while (sent < wanted && sent - completed <= PIPELINE - SENT_AT_ONCE) {
        const end = Math.min(wanted, sent + SENT_AT_ONCE);
        const requests: Buffer[] = [];
        const tags: number[] = [];
        for (; sent < end; sent++) {
          requests.push(encodeRequest(['SET', keyAt(sent), VALUE]));
          tags.push(sent);
        }
        connection.send(Buffer.concat(requests), tags);
      }
    };
    void LoadConnection.open('127.0.0.1', port, {
      onReply: (_tag, isError) => {
        if (isError) refused++;
        completed++;
        if (connected === undefined) return;
        if (completed % SENT_AT_ONCE === 0) send(connected);
        if (completed === wanted) connected.close();
      },
      onClose: (pending, reason) => (pending === 0 ? resolve() : reject(new Error(reason))),
    }).then((connection) => {
      connected = connection;
      send(connection);
    }, reject);
  });
  if (refused > MAX_REFUSED_SHARE * completed)
    throw new Error(`${refused} of ${completed} writes were refused`);
  return { done: completed - refused, refused };
}

async function measureWrites(
  running: RunningProcess,
  writeAll: () => Promise<WriteCounts>,
): Promise<{ readonly counts: WriteCounts; readonly figures: WriteFigures }> {
  const usedSeconds = processorSeconds(running.pid);
  const startedAtMs = performance.now();
  const counts = await writeAll();
  const seconds = (performance.now() - startedAtMs) / 1000;
  const microseconds = ((processorSeconds(running.pid) - usedSeconds) * 1e6) / counts.done;
  return { counts, figures: { ratePerSecond: counts.done / seconds, microseconds } };
}

async function measureSystem(
  system: GrowingSystem,
  { sizes, restMs, fillLimitMs }: GrowthOptions,
  say: (what: string) => void,
  found: GrowthFigures[],
): Promise<void> {
  const directory = temporaryDirectory('quoin-growth-');
  const port = await freeBasePort(quoinPortOffsets(1));
  let running = await system.start(directory.path, port);
  try {
    let keys = 0;
    for (const size of sizes) {
      say(`${system.name}, up to ${thousands(size)} keys ...`);
      await waitUntilServing(port);
      const before = keys;
      const inserts = await measureWrites(running, () =>
        write(port, size - before, (index) => formatKey(before + index), fillLimitMs),
      );
      keys += inserts.counts.done;
      const scattered = (): string => formatKey(Math.floor(Math.random() * keys));
      const updates = await measureWrites(running, () => write(port, Math.min(keys, UPDATES), scattered));
      await waitUntilIdle(directory.path, running.pid, restMs);
      const memoryBytes = readPrivateBytes(running.pid);
      const fileBytes = sumFileBytes(directory.path);
      await running.stop('SIGKILL');
      const killed = performance.now();
      running = await system.start(directory.path, port);
      await waitUntilServing(port);
      found.push({
        ...{ system: system.name, keys, inserts: inserts.figures, updates: updates.figures },
        ...{ memoryBytes, fileBytes, restartMs: performance.now() - killed },
        refusedWrites: inserts.counts.refused + updates.counts.refused,
      });
      // Results are printed at once, so that an interrupted run has shown those so far.
      for (const { rows } of growthTable(found.slice(-1))) say(rows.at(-1)!.join(', '));
      if (keys < size * (1 - MAX_REFUSED_SHARE)) return;
    }
  } finally {
    await running.stop('SIGKILL');
    await directory.remove();
  }
}

/** Adds each result to `found` at once. If one system fails, the others are still measured. */
export async function measureGrowth(
  options: GrowthOptions,
  say: (what: string) => void,
  found: GrowthFigures[],
): Promise<void> {
  const { engines, checkpointMs } = options;
  const systems = (engines ?? ENGINES).map((engine) => quoinWith(engine, checkpointMs));
  const failures: string[] = [];
  for (const system of engines === undefined ? [...systems, REDIS] : systems) {
    try {
      await measureSystem(system, options, say, found);
    } catch (error) {
      failures.push(`${system.name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  if (failures.length > 0) throw new Error(failures.join('; '));
}

export function growthTable(figures: readonly GrowthFigures[]): Table[] {
  if (figures.length === 0) return [];
  const megabytes = (bytes: number): string => String(Math.round(bytes / 1e6));
  return [
    {
      title: `One node while it grows, keys of ${KEY_BYTES} bytes with ${VALUE.length}-byte values, written in a pipeline; µs: processor time of the server`,
      rows: [
        [
          ...['', 'keys', 'new keys a second', 'µs each', 'updates a second', 'µs each'],
          ...['refused', 'memory, MB', 'files, MB', 'file bytes a byte', 'restart, s'],
        ],
        ...figures.map(
          ({ system, keys, inserts, updates, refusedWrites, memoryBytes, fileBytes, restartMs }) => [
            system,
            thousands(keys),
            thousands(inserts.ratePerSecond),
            inserts.microseconds.toFixed(1),
            thousands(updates.ratePerSecond),
            updates.microseconds.toFixed(1),
            String(refusedWrites),
            megabytes(memoryBytes),
            megabytes(fileBytes),
            (fileBytes / (keys * (KEY_BYTES + VALUE.length))).toFixed(1),
            (restartMs / 1000).toFixed(1),
          ],
        ),
      ],
    },
  ];
}
