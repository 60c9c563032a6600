/**
 * Quoin in four variants. Two have a bucket of raft replication on disk, where a majority syncs each write before the answer (unless
 * `--sync` says otherwise): its keys are spread over all groups, or live together as they do by default. Two have an eventual bucket in
 * memory with three copies, where either one or two replicas take part in each read and write.
 */
import { computeSlot } from '../../src/base/slots.js';
import type { SyncMode } from '../../src/wal/types.js';
import { CHECKPOINT_ENVIRONMENT, requestClusterCheckpoint } from '../support/checkpoint-request.js';
import { HOT_KEY } from '../support/limiter-script.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import { type ClusterOptions, parsePort, QuoinCluster, SPREAD_KEYS } from '../support/quoin-cluster.js';
import { redisBenchmark } from '../support/redis-benchmark.js';
import type { RunningSystem, System, Workload } from './system.js';

/** The preset `memory` has a proxy, just below the HTTP ports of its nodes. */
const PROXY_PORT_OFFSET = 999;

/** The clients of a single key know which node leads it. */
async function portFor(cluster: QuoinCluster, { keys }: Workload): Promise<number> {
  const leader = keys === 1 ? await cluster.leaderOfSlot(computeSlot(Buffer.from(HOT_KEY))) : undefined;
  return leader === undefined ? cluster.basePort : parsePort(leader.resp);
}

function running(cluster: QuoinCluster): RunningSystem {
  return {
    run: async (workload) => await redisBenchmark(await portFor(cluster, workload), workload),
    stop: () => cluster.stop(),
  };
}

export const quoin: System = {
  name: 'quoin',
  description: '3 nodes, keys spread over all, linearizable, a majority has synced before the answer',
  packages: ['redis-tools'],
  start: async (sync) =>
    running(await QuoinCluster.start({ args: [...SPREAD_KEYS, '--set', `storage.sync=${sync}`] })),
};

export const quoinDefault: System = {
  name: 'quoin-default',
  description:
    '3 nodes, the bucket default with its keys together, linearizable, a majority has synced before the answer',
  packages: ['redis-tools'],
  start: async (sync) => {
    const cluster = await QuoinCluster.start({
      args: ['--set', `storage.sync=${sync}`],
      environment: CHECKPOINT_ENVIRONMENT,
    });
    return {
      // One leader serves all keys, so clients that know the cluster connect to it alone.
      run: async (workload) =>
        await redisBenchmark(await cluster.findLeaderPort(), { ...workload, mode: 'plain' }),
      checkpoint: () => requestClusterCheckpoint(cluster),
      stop: () => cluster.stop(),
    };
  },
};

/** The default bucket of the preset `memory`, with its r and w changed. */
export async function startEventual(
  replicas: number,
  sync: SyncMode,
  options: Pick<ClusterOptions, 'environment'> = {},
): Promise<QuoinCluster> {
  const cluster = await QuoinCluster.start({
    ...options,
    basePort: await freeBasePort([...quoinPortOffsets(3), PROXY_PORT_OFFSET]),
    args: ['--preset', 'memory', '--coordinators', '0', '--set', `storage.sync=${sync}`],
  });
  try {
    await cluster.changeBucket('default', { r: replicas, w: replicas });
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

export const eventualOne: System = {
  name: 'eventual-r1w1',
  description: '3 nodes, n = 3 in memory, eventual: one replica answers a read and has a write',
  packages: ['redis-tools'],
  start: (sync) => startEventual(1, sync).then(running),
};

export const eventualTwo: System = {
  name: 'eventual-r2w2',
  description: '3 nodes, n = 3 in memory, eventual: two replicas answer a read and have synced a write',
  packages: ['redis-tools'],
  start: (sync) => startEventual(2, sync).then(running),
};
