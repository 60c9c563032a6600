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
import { type LineLoads, linesPlot, linesTable, measurePoints, type Point, poolPoints } from './lines.js';
import { attemptTwice } from './repeat.js';

const MEMBERS = 3;
const MAP_NODES = 3;
const SHARDS = 4;
const MANY_CLIENTS = 256;
const LATENCY_CLIENTS = [1, 4, 16, 64];
const SHARD_CLIENTS = [1, 4, 64];
/** The paper of the sharded store makes this many writes. The warm-up writes all keys, so reads find them. */
const SHARD_KEYS = 1000;
const SHARD_ENGINES = ['lmdb', 'rocksdb'] as const;

const BUCKETS: Settings[string] = [
  { name: 'raft', replication: 'raft', engine: 'lmdb' },
  { name: 'mencius', replication: 'mencius', engine: 'lmdb' },
];

const DISK_WRITES: Readonly<Record<string, Settings[string]>> = {
  'nothing synced': { sync: 'never', checkpointInterval: '24h' },
  'checkpoints synced': { sync: 'never', checkpointInterval: '10s' },
  'log synced': { checkpointInterval: '10s' },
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
  return { cluster, clients, options: { url: formatUrls(cluster.nodes), 'read-ratio': 0, ...options } };
}

/** Returns write loads for both buckets. Writes to `mencius` go to every member of a group. */
const createWriteLoads = (cluster: MachineCluster, clients: number): LineLoads => ({
  raft: createLoad(cluster, clients, { bucket: 'raft', route: 'leaders' }),
  mencius: createLoad(cluster, clients, { bucket: 'mencius', route: 'members' }),
});

const createShardLoads = (synced: MachineCluster, unsynced: MachineCluster, clients: number): LineLoads =>
  Object.fromEntries(
    SHARD_ENGINES.flatMap((bucket) => [
      [`${bucket} writes`, createLoad(synced, clients, { bucket, keys: SHARD_KEYS })],
      [`${bucket} writes, no fsync`, createLoad(unsynced, clients, { bucket, keys: SHARD_KEYS })],
      [`${bucket} reads`, createLoad(synced, clients, { bucket, keys: SHARD_KEYS, 'read-ratio': 1 })],
    ]),
  );

function measureByClients(
  run: Run,
  counts: readonly number[],
  createLoads: (clients: number) => LineLoads,
): Promise<Point[]> {
  return measurePoints(
    run,
    Object.fromEntries(
      counts.map((count) => [count === 1 ? '1 client' : `${count} clients`, createLoads(count)]),
    ),
  );
}

function withGroup<T>(
  { options: { machines }, say }: Run,
  storage: Settings[string],
  work: (cluster: MachineCluster) => Promise<T>,
): Promise<T> {
  return withCluster({ machines, plan: (count) => planGroup(count, storage), say }, work);
}

export const disk: Part<Point[]> = {
  name: 'disk',
  measure: async (run) => {
    const setups = Object.entries(DISK_WRITES);
    const half = { ...run, options: { ...run.options, rounds: Math.ceil(run.options.rounds / 2) } };
    const points: Point[] = [];
    // The clusters run one after the other, because the checkpoints of one would slow down the loads of another. A second pass in the
    // opposite order puts the machine's drift into the intervals.
    for (const [title, storage] of [...setups, ...setups.toReversed()])
      await attemptTwice(run, title, async () => {
        const measured = await withGroup(run, storage, (cluster) =>
          measurePoints(half, { [title]: createWriteLoads(cluster, MANY_CLIENTS) }),
        );
        points.push(...measured);
      });
    return poolPoints(points);
  },
  tables: (points) => [
    linesTable(`Writes by ${MANY_CLIENTS} clients to one group of three`, points, ['rate', 'processor']),
  ],
  plots: (points) => ({
    'bench-disk': linesPlot('Writes a second by what is synced', 'what is synced to disk', points, 'rate'),
  }),
};

export const latency: Part<Point[]> = {
  name: 'latency',
  measure: (run) =>
    withGroup(run, {}, (cluster) =>
      measureByClients(run, LATENCY_CLIENTS, (clients) => createWriteLoads(cluster, clients)),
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

export const shards: Part<Point[]> = {
  name: 'shards',
  measure: (run) => {
    const { machines } = run.options;
    const toSetup = (sync: string, portOffset: number) => ({
      machines: machines && { ...machines, basePort: machines.basePort + portOffset },
      plan: (count: number) => planShards(count, { sync }),
      say: run.say,
    });
    return withCluster(toSetup('always', 0), (synced) =>
      withCluster(toSetup('never', SHARDS), (unsynced) =>
        measureByClients(run, SHARD_CLIENTS, (clients) => createShardLoads(synced, unsynced, clients)),
      ),
    );
  },
  tables: (points) => [
    linesTable(`Requests to a store of ${SHARDS} shards, by the number of clients`, points, ['rate']),
  ],
};

export const EVALUATION = [disk, latency, shards] as const;
