/**
 * The figures of published evaluations of replicated key-value stores, for Quoin: throughput by what is written to disk, latency by
 * the number of clients (as for stores on Mencius), and the rate of a sharded store by its concurrency. The nodes and clients run
 * on the machines of `--on`, or on this one.
 */
import type { Part, Run } from '../compare/part.js';
import {
  type MachineCluster,
  type MachinesLoad,
  NO_SLOTS,
  type PlannedNode,
  type Settings,
} from '../load/machine-cluster.js';
import { formatUrls } from '../load/machines.js';
import { withCluster } from '../support/local-machine.js';
import { type LineLoads, linesPlot, linesTable, measureLines, type Point } from './lines.js';

const MEMBERS = 3;
const MAP_NODES = 3;
const SHARDS = 4;
const MANY_CLIENTS = 256;
const CLIENTS = [1, 4, 16, 64, 256] as const;
const SHARD_ENGINES = ['lmdb', 'rocksdb'] as const;

const BUCKETS: Settings[string] = [
  { name: 'raft', replication: 'raft', engine: 'lmdb' },
  { name: 'mencius', replication: 'mencius', engine: 'lmdb' },
];

const DISK_WRITES: Readonly<Record<string, Settings[string]>> = {
  '1 group, nothing synced': { sync: 'never', checkpointInterval: '24h' },
  '1 group, checkpoints synced': { sync: 'never', checkpointInterval: '10s' },
  '1 group, log synced': { checkpointInterval: '10s' },
};

/**
 * One group of three members, and three nodes that decide the cluster map. Where there are several machines, the members are on
 * different ones, and the last machine is for the map alone.
 */
function planGroup(machines: number, storage: Settings[string]): readonly PlannedNode[] {
  const forData = Math.max(1, machines - 1);
  const members = Array.from({ length: MEMBERS }, (_, index) => ({
    machine: index % forData,
    settings: () => ({
      node: { weight: index === 0 ? 1 : NO_SLOTS },
      storage,
      buckets: BUCKETS,
    }),
  }));
  const mapNodes = Array.from({ length: MAP_NODES }, () => ({
    machine: machines - 1,
    settings: () => ({ node: { roles: ['map'] }, buckets: BUCKETS }),
  }));
  return [...members, ...mapNodes];
}

function planShards(machines: number, storage: Record<string, string>): readonly PlannedNode[] {
  return Array.from({ length: SHARDS }, (_, index) => ({
    machine: index % machines,
    settings: (nodes) => ({
      cluster: {
        topology: 'static',
        shards: nodes.map(({ id, http }) => ({ name: id, address: http, replicas: [] })),
      },
      storage,
      buckets: SHARD_ENGINES.map((engine) => ({ name: engine, replication: 'primary', engine })),
    }),
  }));
}

function createLoad(
  cluster: MachineCluster,
  clients: number,
  options: MachinesLoad['options'],
): LineLoads[string] {
  return { clients, options: { url: formatUrls(cluster.nodes), 'read-ratio': 0, ...options } };
}

/** Returns write loads for both buckets. Writes to `mencius` go to every member of a group. */
const createWriteLoads = (cluster: MachineCluster, clients: number): LineLoads => ({
  raft: createLoad(cluster, clients, { bucket: 'raft', route: 'leaders' }),
  mencius: createLoad(cluster, clients, { bucket: 'mencius', route: 'members' }),
});

const createReadWriteLoads = (cluster: MachineCluster, clients: number): LineLoads =>
  Object.fromEntries(
    SHARD_ENGINES.flatMap((bucket) => [
      [`${bucket} writes`, createLoad(cluster, clients, { bucket })],
      [`${bucket} reads`, createLoad(cluster, clients, { bucket, 'read-ratio': 1 })],
    ]),
  );

const formatClientCount = (clients: number): string => (clients === 1 ? '1 client' : `${clients} clients`);

/** Measures points on one cluster. */
function measureOn(
  { options: { machines, rounds, loadMs: durationMs }, say }: Run,
  plan: (machines: number) => readonly PlannedNode[],
  loads: (cluster: MachineCluster) => Readonly<Record<string, LineLoads>>,
): Promise<Point[]> {
  return withCluster({ machines, plan, say }, async (cluster) => {
    const points: Point[] = [];
    for (const [x, lines] of Object.entries(loads(cluster))) {
      say(`  ${x}`);
      points.push({ x, lines: await measureLines(cluster, lines, { rounds, durationMs }) });
    }
    return points;
  });
}

export const disk: Part<Point[]> = {
  name: 'disk',
  measure: async (run) => {
    const points: Point[] = [];
    for (const [title, storage] of Object.entries(DISK_WRITES))
      points.push(
        ...(await measureOn(
          run,
          (machines) => planGroup(machines, storage),
          (cluster) => ({ [title]: createWriteLoads(cluster, MANY_CLIENTS) }),
        )),
      );
    return points;
  },
  tables: (points) => [
    linesTable(`Writes by ${MANY_CLIENTS} clients, by what is synced`, points, ['rate', 'processor']),
  ],
  plots: (points) => ({
    'bench-disk': linesPlot('Writes a second by what is synced', 'what is synced to disk', points, 'rate'),
  }),
};

export const latency: Part<Point[]> = {
  name: 'latency',
  measure: (run) =>
    measureOn(
      run,
      (machines) => planGroup(machines, {}),
      (cluster) =>
        Object.fromEntries(
          CLIENTS.map((clients) => [formatClientCount(clients), createWriteLoads(cluster, clients)]),
        ),
    ),
  tables: (points) => [
    linesTable('Mean latency of a write to one group of three, by the number of clients', points, [
      'latency',
    ]),
  ],
  plots: (points) => ({
    'bench-latency': linesPlot('Mean latency of a write, ms', 'clients', points, 'latency'),
  }),
};

const measureShards = (run: Run, storage: Record<string, string>): Promise<Point[]> =>
  measureOn(
    run,
    (machines) => planShards(machines, storage),
    (cluster) =>
      Object.fromEntries(
        CLIENTS.map((clients) => [formatClientCount(clients), createReadWriteLoads(cluster, clients)]),
      ),
  );

export const shards: Part<Point[]> = {
  name: 'shards',
  measure: (run) => measureShards(run, {}),
  tables: (points) => [
    linesTable(`Requests to a store of ${SHARDS} shards, by the number of clients`, points, ['rate']),
  ],
  plots: (points) => ({
    'bench-shards': linesPlot('Requests a second of a store of four shards', 'clients', points, 'rate'),
  }),
};

export const unsyncedShards: Part<Point[]> = {
  name: 'shards-unsynced',
  measure: (run) => measureShards(run, { sync: 'never' }),
  tables: (points) => [
    linesTable(`Requests to ${SHARDS} shards that do not sync their logs`, points, ['rate']),
  ],
};

export const EVALUATION = [disk, latency, shards, unsyncedShards] as const;
