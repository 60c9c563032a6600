/**
 * Measures the cost of a bucket's engine. For each engine one node is filled and restarted, so that reads come from the place
 * where the engine stores its records. Then clients write and read with one request at a time each, and measure the latency.
 * Writes are measured with a sync before the answer (`storage.sync: always`) and with a later one (`interval`).
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { ENGINES } from '../../src/engine/engines.js';
import { type Table, thousands } from '../compare/table.js';
import { QUOIN } from '../support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import { type RunningProcess, startProcess } from '../support/processes.js';
import { infoField } from '../support/redis-cli.js';
import { percentile } from '../support/statistics.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';

const CLIENTS = [1, 4] as const;
/** Number of operations of each client. */
const OPERATIONS = 1000;
const VALUE_BYTES = 256;
const FILLED_AT_ONCE = 256;
const CHECKPOINT_INTERVAL_MS = 1000;
const TIMEOUT_MS = 120_000;

/** The node restarts when a workload needs another `storage.sync`. */
const WORKLOADS = [
  { title: 'read', sync: 'always', writes: false },
  { title: 'write, synced', sync: 'always', writes: true },
  { title: 'write, unsynced', sync: 'interval', writes: true },
] as const;
type Workload = (typeof WORKLOADS)[number];

export interface EngineSample {
  readonly title: string;
  readonly clients: number;
  readonly ratePerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface EngineFigures {
  readonly engine: string;
  readonly keys: number;
  /** Time until the node serves again with all its records. */
  readonly startMs: number;
  /** Resident memory after the start, before the first request. */
  readonly memoryBytes: number;
  /** Disk space of the engine's files. */
  readonly fileBytes: number;
  readonly samples: readonly EngineSample[];
}

class EngineNode {
  readonly #configurationPath: string;
  readonly #configuration: Readonly<Record<string, unknown>>;
  readonly #http: string;
  readonly port: number;
  readonly storeDirectory: string;
  #process: RunningProcess | undefined;

  private constructor(directory: string, engine: string, base: number) {
    const dataDir = join(directory, 'n1');
    this.port = base;
    this.#http = `127.0.0.1:${base + 1000}`;
    this.storeDirectory = join(dataDir, 'store');
    this.#configurationPath = join(directory, 'n1.yaml');
    this.#configuration = {
      node: { id: 'n1', dataDir },
      listen: { resp: `127.0.0.1:${base}`, http: this.#http, grpc: `127.0.0.1:${base + 2000}` },
      buckets: [{ name: 'default', replication: 'raft', engine, keys: 'spread' }],
    };
  }

  static async prepare(directory: string, engine: string): Promise<EngineNode> {
    return new EngineNode(directory, engine, await freeBasePort(quoinPortOffsets(1)));
  }

  /** Starts the node. Resolves with the time that it took until the node serves. */
  async start(sync: Workload['sync']): Promise<number> {
    const storage = { sync, checkpointInterval: `${CHECKPOINT_INTERVAL_MS}ms` };
    writeFileSync(this.#configurationPath, stringify({ ...this.#configuration, storage }));
    const startedAtMs = performance.now();
    this.#process = await startProcess(process.execPath, [
      QUOIN,
      'start',
      '--config',
      this.#configurationPath,
    ]);
    await this.#process.line((line) => line.includes(' ready'), TIMEOUT_MS);
    await waitFor('the node to serve', TIMEOUT_MS, async () => {
      const response = await fetch(`http://${this.#http}/readyz`);
      await response.arrayBuffer();
      return response.status === 200 ? true : undefined;
    });
    return performance.now() - startedAtMs;
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
  }

  connect(): Promise<RespClient> {
    return RespClient.connect({ host: '127.0.0.1', port: this.port, timeoutMs: TIMEOUT_MS });
  }

  /** Returns the disk space of the engines' files, without sparse parts. */
  fileBytes(): number {
    let bytes = 0;
    for (const name of readdirSync(this.storeDirectory, { recursive: true, encoding: 'utf8' }))
      bytes += statSync(join(this.storeDirectory, name)).blocks * 512;
    return bytes;
  }
}

const formatKey = (number: number): string => `key:${String(number).padStart(12, '0')}`;
/** Half of the bits are random, as in text. */
const newValue = (): string => randomBytes(VALUE_BYTES / 2).toString('hex');

async function fill(node: EngineNode, keys: number): Promise<void> {
  const client = await node.connect();
  for (let from = 0; from < keys; from += FILLED_AT_ONCE) {
    const numbers = Array.from({ length: Math.min(FILLED_AT_ONCE, keys - from) }, (_, i) => from + i);
    await Promise.all(numbers.map((number) => client.command('SET', formatKey(number), newValue())));
  }
  client.close();
  // Everything has been written back when the files have not changed during several checkpoints.
  let before = -1;
  let same = 0;
  await waitFor(
    'the last checkpoint',
    TIMEOUT_MS,
    () => {
      const bytes = node.fileBytes();
      same = bytes === before ? same + 1 : 0;
      before = bytes;
      return same >= 3 ? true : undefined;
    },
    2 * CHECKPOINT_INTERVAL_MS,
  );
}

async function measure(
  node: EngineNode,
  { title, writes }: Workload,
  clients: number,
  keys: number,
): Promise<EngineSample> {
  const latencies: number[] = [];
  const connected = await Promise.all(Array.from({ length: clients }, () => node.connect()));
  const startedAtMs = performance.now();
  await Promise.all(
    connected.map(async (client) => {
      for (let i = 0; i < OPERATIONS; i++) {
        const key = formatKey(Math.floor(Math.random() * keys));
        const sent = performance.now();
        await (writes ? client.command('SET', key, newValue()) : client.command('GET', key));
        latencies.push(performance.now() - sent);
      }
    }),
  );
  const seconds = (performance.now() - startedAtMs) / 1000;
  for (const client of connected) client.close();
  return {
    title,
    clients,
    ratePerSecond: latencies.length / seconds,
    p50Ms: percentile(latencies, 0.5),
    p99Ms: percentile(latencies, 0.99),
  };
}

async function measureEngine(engine: string, keys: number): Promise<EngineFigures> {
  const directory = temporaryDirectory('quoin-engines-');
  const node = await EngineNode.prepare(directory.path, engine);
  try {
    await node.start('always');
    await fill(node, keys);
    await node.stop();
    let sync: Workload['sync'] = 'always';
    const startMs = await node.start(sync);
    const memoryBytes = Number(await infoField(node.port, 'memory', 'used_memory_rss'));
    const fileBytes = node.fileBytes();
    const samples: EngineSample[] = [];
    for (const workload of WORKLOADS) {
      if (workload.sync !== sync) {
        sync = workload.sync;
        await node.stop();
        await node.start(sync);
      }
      for (const clients of CLIENTS) {
        // The first run is not counted, because Node.js compiles frequently used code during it.
        await measure(node, workload, clients, keys);
        samples.push(await measure(node, workload, clients, keys));
      }
    }
    return { engine, keys, startMs, memoryBytes, fileBytes, samples };
  } finally {
    await node.stop();
    await directory.remove();
  }
}

/** `keys` is the number of keys on each node. */
export async function measureEngines(
  keys: number,
  onEngine: (engine: string) => void,
): Promise<EngineFigures[]> {
  const all: EngineFigures[] = [];
  for (const engine of ENGINES) {
    onEngine(engine);
    all.push(await measureEngine(engine, keys));
  }
  return all;
}

export function enginesTable(engines: readonly EngineFigures[]): Table[] {
  const first = engines?.[0];
  if (engines === undefined || first === undefined) return [];
  const megabytes = (bytes: number): string => `${Math.round(bytes / 1e6)} MB`;
  const row = (title: string, cell: (figures: EngineFigures) => string): string[] => [
    title,
    ...engines.map(cell),
  ];
  return [
    {
      title: `Engines, one node with ${thousands(first.keys)} keys of ${VALUE_BYTES}-byte values: operations a second, and latency p50 / p99 in ms`,
      rows: [
        ['', ...engines.map(({ engine }) => engine)],
        ...first.samples.map(({ title, clients }, index) =>
          row(`${title}, ${clients} ${clients === 1 ? 'client' : 'clients'}`, ({ samples }) => {
            const { ratePerSecond, p50Ms, p99Ms } = samples[index]!;
            const rate = ratePerSecond < 10_000 ? Math.round(ratePerSecond) : thousands(ratePerSecond);
            return `${rate}, ${p50Ms.toFixed(2)} / ${p99Ms.toFixed(1)}`;
          }),
        ),
        row('memory of the process after its start', ({ memoryBytes }) => megabytes(memoryBytes)),
        row('files', ({ fileBytes }) => megabytes(fileBytes)),
        row('start', ({ startMs }) => `${(startMs / 1000).toFixed(1)} s`),
      ],
    },
  ];
}
