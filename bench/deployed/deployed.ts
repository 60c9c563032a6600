/**
 * The part `deployed`: the latency of one client when nodes are as far apart, and disks as slow, as they are in a data center. With a
 * far longer delay between the nodes, the same requests show how many round trips they wait for.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { splitAddress } from '../../src/base/network/address.js';
import type { Part, Run } from '../compare/part.js';
import { formatMedian, type Load, measureInRounds, type Samples } from '../compare/rounds.js';
import type { ClusterNode, MachineCluster } from '../load/machine-cluster.js';
import { listenBehindProxy, PROXIED_HOST } from '../optimizations/clusters.js';
import { ROOT } from '../support/checkout.js';
import { fillTo, VALUE } from '../support/elements.js';
import { withCluster } from '../support/local-machine.js';
import { parsePort } from '../support/quoin-cluster.js';
import { redisBenchmark } from '../support/redis-benchmark.js';
import { clusterSlots } from '../support/redis-cli.js';
import { waitFor } from '../support/wait.js';
import type { Sample } from '../systems/system.js';
import { DelayLine } from './delay-line.js';

const DEPLOYED = { roundTripMs: 1, syncMs: 1.5, longRoundTripMs: 30 } as const;
const KEYS = 1000;
const MIN_REQUESTS = 10;
const LEADER_TIMEOUT_MS = 30_000;
const ENVIRONMENT = {
  NODE_OPTIONS: `--import=${pathToFileURL(join(ROOT, 'dist', 'bench', 'slow-sync.js')).href}`,
  QUOIN_BENCH_SYNC_MS: String(DEPLOYED.syncMs),
};

interface Latencies {
  /** The measured time of an echo through a proxy like those between the nodes. */
  readonly roundTripMs: number;
  readonly loads: Samples<Sample>[string];
}

export interface DeployedFigures {
  /** The mean time of a sync during the loads of `near`, as the nodes have measured it. */
  readonly syncMs: number;
  readonly near: Latencies;
  readonly far: Latencies;
}

type Role = 'the leader' | 'a follower';

async function findPort({ nodes }: MachineCluster, role: Role): Promise<number> {
  const leader = await waitFor(
    'a leader of the bucket default',
    LEADER_TIMEOUT_MS,
    async () => (await clusterSlots(nodes[0]!.resp.port))[0]?.leader,
  );
  return nodes.find(({ resp }) => (resp.port === parsePort(leader)) === (role === 'the leader'))!.resp.port;
}

function createLoad(
  cluster: MachineCluster,
  operation: 'get' | 'set',
  role: Role,
  clients = 1,
): Load<Sample> {
  let ratePerSecond = 0;
  return {
    name: `${operation.toUpperCase()} at ${role}`,
    run: async (seconds) => {
      const sample = await redisBenchmark(await findPort(cluster, role), {
        ...{ operation, mode: 'plain', clients, pipeline: 1, keys: KEYS, valueBytes: VALUE.length },
        requests: Math.max(MIN_REQUESTS * clients, Math.ceil(ratePerSecond * seconds)),
      });
      ({ ratePerSecond } = sample);
      return sample;
    },
  };
}

const createLoads = (cluster: MachineCluster, clients: number): Load<Sample>[] =>
  (['get', 'set'] as const).flatMap((operation) =>
    (['the leader', 'a follower'] as const).map((role) => createLoad(cluster, operation, role, clients)),
  );

async function measureLoads(
  run: Run,
  loads: readonly Load<Sample>[],
  seconds: number,
): Promise<Latencies['loads']> {
  const start = () => Promise.resolve({ loads, stop: () => Promise.resolve() });
  const samples = await measureInRounds(run, [{ name: 'quoin', seconds, warmUpSeconds: 2 * seconds, start }]);
  return samples.quoin ?? {};
}

/** Returns the number and the total time of the syncs of all nodes so far. */
async function fetchSyncs(
  cluster: MachineCluster,
): Promise<{ readonly count: number; readonly totalMs: number }> {
  return {
    count: await cluster.sumMetric('quoin_log_syncs_total'),
    totalMs: 1000 * (await cluster.sumMetric('quoin_log_sync_seconds_total')),
  };
}

async function measureCluster(run: Run, cluster: MachineCluster, line: DelayLine): Promise<DeployedFigures> {
  const { seconds } = run.options;
  const port = await findPort(cluster, 'the leader');
  await fillTo(port, 'string', 'key', KEYS);
  // One client behind these delays sends too few requests for V8 to compile their code.
  for (const load of createLoads(cluster, 8)) for (const _step of [1, 2, 3]) await load.run(seconds / 3);
  const measureAt = async (wantedMs: number, loadSeconds: number): Promise<Latencies> => ({
    roundTripMs: await line.setRoundTrip(wantedMs),
    loads: await measureLoads(run, createLoads(cluster, 1), loadSeconds),
  });
  const before = await fetchSyncs(cluster);
  const near = await measureAt(DEPLOYED.roundTripMs, seconds / 2);
  const after = await fetchSyncs(cluster);
  const far = await measureAt(DEPLOYED.longRoundTripMs, seconds / 6);
  return { syncMs: (after.totalMs - before.totalMs) / (after.count - before.count), near, far };
}

export const deployed: Part<DeployedFigures> = {
  name: 'deployed',
  packages: () => ['redis-tools'],
  measure(run) {
    const line = new DelayLine();
    const plan = () =>
      [0, 1, 2].map((index) => ({
        machine: 0,
        settings: (all: readonly ClusterNode[]) => listenBehindProxy(all[index]!),
      }));
    const prepare = async (nodes: readonly ClusterNode[]): Promise<void> => {
      for (const listen of nodes.map(({ grpc }) => splitAddress(grpc)))
        await line.forward(listen, { host: PROXIED_HOST, port: listen.port });
    };
    return withCluster({ plan, prepare, environment: ENVIRONMENT, say: run.say }, (cluster) =>
      measureCluster(run, cluster, line),
    ).finally(() => line.close());
  },
  tables: ({ syncMs, near, far }) => [
    {
      title: `Latency of one client, with round trips of ${near.roundTripMs.toFixed(2)} ms between nodes and syncs of ${syncMs.toFixed(2)} ms: medians`,
      rows: [
        ['', 'p50, ms', 'p99, ms', `round trips, when each takes ${far.roundTripMs.toFixed(0)} ms`],
        ...Object.entries(near.loads).map(([name, samples]) => [
          name,
          formatMedian(samples, ({ p50Ms }) => p50Ms, 2),
          formatMedian(samples, ({ p99Ms }) => p99Ms, 2),
          formatMedian(far.loads[name], ({ p50Ms }) => p50Ms / far.roundTripMs, 1),
        ]),
      ],
    },
  ],
};
