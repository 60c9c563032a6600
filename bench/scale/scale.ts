/** Measures memory and processor time for each of many connections and buckets on a node, and for each node in the simulator. */
import type { Table } from '../compare/table.js';
import { encodeRequest, LoadConnection } from '../load/connection.js';
import { QUOIN } from '../support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import { startProcess } from '../support/processes.js';
import {
  processorSeconds,
  readPrivateBytes,
  startSingleNode,
  waitUntilServing,
} from '../support/single-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';

const DEFAULT_BUCKET = { name: 'default', replication: 'raft', engine: 'memory', keys: 'spread' };
const PING = encodeRequest(['PING']);
const SAMPLE_MS = 100;

export interface ScaleOptions {
  readonly connections: number;
  readonly buckets: number;
  /** Sizes of the simulator's clusters: a small and a large one. */
  readonly simulatedNodes: readonly [number, number];
  readonly simulatedSteps: number;
  /** How long an idle node is observed. */
  readonly idleMs: number;
}

export interface ScaleFigures {
  readonly what: string;
  readonly count: number;
  readonly bytesEach: number;
  /** Processor time to create one. */
  readonly microsecondsEach: number;
  /** Fraction of a processor that all of them together use while idle. */
  readonly idleShare: number | undefined;
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

async function idleShare(pid: number, idleMs: number): Promise<number> {
  const before = processorSeconds(pid);
  await pause(idleMs);
  return (processorSeconds(pid) - before) / (idleMs / 1000);
}

/** Opens connections one after the other. Each sends one request. */
async function openConnections(port: number, count: number): Promise<LoadConnection[]> {
  const connections: LoadConnection[] = [];
  for (let i = 0; i < count; i++)
    await new Promise<void>((resolve, reject) => {
      LoadConnection.open('127.0.0.1', port, {
        onReply: (_tag, isError) => (isError ? reject(new Error('a connection was refused')) : resolve()),
        onClose: (_pending, reason) => reject(new Error(reason)),
      }).then((connection) => {
        connections.push(connection);
        connection.send(PING, [i]);
      }, reject);
    });
  return connections;
}

async function measureConnections({ connections: count, idleMs }: ScaleOptions): Promise<ScaleFigures> {
  const directory = temporaryDirectory('quoin-scale-');
  const port = await freeBasePort(quoinPortOffsets(1));
  const node = await startSingleNode({ directory: directory.path, port, buckets: [DEFAULT_BUCKET] });
  let connections: LoadConnection[] = [];
  try {
    await waitUntilServing(port);
    const idleBefore = await idleShare(node.pid, idleMs);
    const [bytes, seconds] = [readPrivateBytes(node.pid), processorSeconds(node.pid)];
    connections = await openConnections(port, count);
    const usedSeconds = processorSeconds(node.pid) - seconds;
    const idleAfter = await idleShare(node.pid, idleMs);
    return {
      what: 'client connection',
      count,
      bytesEach: (readPrivateBytes(node.pid) - bytes) / count,
      microsecondsEach: (usedSeconds * 1e6) / count,
      idleShare: idleAfter - idleBefore,
    };
  } finally {
    for (const connection of connections) connection.close();
    await node.stop();
    await directory.remove();
  }
}

async function measureNodeWith(
  buckets: number,
  idleMs: number,
): Promise<{ readonly bytes: number; readonly seconds: number; readonly idle: number }> {
  const directory = temporaryDirectory('quoin-scale-');
  const port = await freeBasePort(quoinPortOffsets(1));
  const further = Array.from({ length: buckets }, (_, i) => ({ ...DEFAULT_BUCKET, name: `bucket-${i}` }));
  const node = await startSingleNode({
    directory: directory.path,
    port,
    buckets: [DEFAULT_BUCKET, ...further],
  });
  try {
    await waitUntilServing(port);
    // The node becomes idle when all buckets have been opened.
    await waitFor('a node at rest', 120_000, async () =>
      (await idleShare(node.pid, 1000)) < 0.2 ? true : undefined,
    );
    const seconds = processorSeconds(node.pid);
    return { idle: await idleShare(node.pid, idleMs), bytes: readPrivateBytes(node.pid), seconds };
  } finally {
    await node.stop();
    await directory.remove();
  }
}

async function measureBuckets({ buckets: count, idleMs }: ScaleOptions): Promise<ScaleFigures> {
  const few = await measureNodeWith(0, idleMs);
  const many = await measureNodeWith(count, idleMs);
  return {
    what: 'bucket',
    count,
    bytesEach: (many.bytes - few.bytes) / count,
    microsecondsEach: ((many.seconds - few.seconds) * 1e6) / count,
    idleShare: many.idle - few.idle,
  };
}

/** Runs the simulator to its end. Returns the last known memory and processor time of the process. */
async function simulate(nodes: number, steps: number): Promise<{ bytes: number; seconds: number }> {
  const simulator = await startProcess(process.execPath, [
    ...[QUOIN, 'sim', '--json', '--seed', '1'],
    ...['--nodes', String(nodes), '--steps', String(steps)],
  ]);
  let isRunning = true;
  const seen = { bytes: 0, seconds: 0 };
  const ended = simulator.exited.then((code) => {
    isRunning = false;
    if (code !== 0) throw new Error(`the simulator ended with ${code ?? 'a signal'}: ${simulator.output()}`);
  });
  while (isRunning) {
    try {
      seen.seconds = processorSeconds(simulator.pid);
      const bytes = readPrivateBytes(simulator.pid);
      // An ending process no longer reports any memory.
      if (bytes > seen.bytes) seen.bytes = bytes;
    } catch {
      // The process has just ended.
    }
    await Promise.race([pause(SAMPLE_MS), ended]);
  }
  await ended;
  return seen;
}

async function measureSimulator({ simulatedNodes, simulatedSteps }: ScaleOptions): Promise<ScaleFigures> {
  const [few, many] = simulatedNodes;
  const small = await simulate(few, simulatedSteps);
  const large = await simulate(many, simulatedSteps);
  return {
    what: `simulated node, ${simulatedSteps} steps`,
    count: many,
    bytesEach: (large.bytes - small.bytes) / (many - few),
    microsecondsEach: ((large.seconds - small.seconds) * 1e6) / (many - few),
    idleShare: undefined,
  };
}

/** Adds each result to `into` at once, so that none is lost when a later measurement fails. */
export async function measureScale(
  options: ScaleOptions,
  say: (what: string) => void,
  into: ScaleFigures[],
): Promise<void> {
  say(`${options.connections} connections`);
  into.push(await measureConnections(options));
  say(`${options.buckets} buckets`);
  into.push(await measureBuckets(options));
  say(`${options.simulatedNodes[1]} simulated nodes`);
  into.push(await measureSimulator(options));
}

export function scaleTable(figures: readonly ScaleFigures[]): Table[] {
  if (figures.length === 0) return [];
  return [
    {
      title: 'What many of them cost, each',
      rows: [
        ['', 'count', 'memory, KB', 'processor, µs', 'all of them idle, % of a processor'],
        ...figures.map(({ what, count, bytesEach, microsecondsEach, idleShare: idle }) => [
          what,
          String(count),
          (bytesEach / 1000).toFixed(1),
          microsecondsEach.toFixed(0),
          idle === undefined ? '–' : (100 * idle).toFixed(1),
        ]),
      ],
    },
  ];
}
