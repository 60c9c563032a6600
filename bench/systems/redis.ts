/**
 * Redis 7 in two variants: a cluster of three masters (fast, but a dead machine loses its part), and one master with two replicas
 * and `appendfsync always` (synced, but answers do not wait for the replicas, so a dead master loses acknowledged writes).
 */
import { freeBasePort } from '../support/ports.js';
import { type RunningProcess, runProcess, startProcess } from '../support/processes.js';
import { redisBenchmark } from '../support/redis-benchmark.js';
import { infoField, redisCli, respondsToPing } from '../support/redis-cli.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';
import type { RunningSystem, System } from './system.js';

const SERVERS = 3;
const START_TIMEOUT_MS = 30_000;
/** Distance of the port for the cluster's gossip from the node's own port. */
const CLUSTER_BUS_OFFSET = 1000;

interface Servers {
  readonly ports: readonly number[];
  stop(): Promise<void>;
}

/** Starts three servers without data. `buildArgs` returns the arguments that differ between them. */
async function startServers(
  program: string,
  buildArgs: (index: number, basePort: number) => readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<Servers> {
  const offsets = [0, 1, 2].flatMap((index) => [index, CLUSTER_BUS_OFFSET + index]);
  const basePort = await freeBasePort(offsets);
  const directory = temporaryDirectory('quoin-bench-redis-');
  const processes: RunningProcess[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(processes.map((each) => each.stop()));
    await directory.remove();
  };
  const ports: number[] = [];
  try {
    for (let index = 0; index < SERVERS; index++) {
      const port = basePort + index;
      ports.push(port);
      processes.push(
        await startProcess(
          program,
          [
            ...['--port', String(port), '--bind', '127.0.0.1', '--dir', directory.path, '--save', ''],
            ...['--appenddirname', `aof-${index}`, '--dbfilename', `dump-${index}.rdb`],
            ...buildArgs(index, basePort),
          ],
          { directory: directory.path, environment },
        ),
      );
    }
    for (const port of ports)
      await waitFor(`${program} on port ${port} answers`, START_TIMEOUT_MS, async () =>
        (await respondsToPing(port)) ? true : undefined,
      );
  } catch (error) {
    await stop();
    throw error;
  }
  return { ports, stop };
}

/** Also returns the port for clients. */
export async function startRedisCluster(): Promise<RunningSystem & { readonly port: number }> {
  const servers = await startServers('redis-server', (index, basePort) => [
    ...['--cluster-enabled', 'yes', '--cluster-config-file', `nodes-${index}.conf`, '--appendonly', 'no'],
    ...['--cluster-port', String(basePort + CLUSTER_BUS_OFFSET + index)],
  ]);
  const port = servers.ports[0]!;
  try {
    const addresses = servers.ports.map((each) => `127.0.0.1:${each}`);
    await runProcess('redis-cli', ['--cluster', 'create', ...addresses, '--cluster-yes'], {
      timeoutMs: 60_000,
    });
    for (const each of servers.ports)
      await waitFor('the Redis cluster has formed', START_TIMEOUT_MS, async () =>
        (await redisCli(each, 'CLUSTER', 'INFO')).includes('cluster_state:ok') ? true : undefined,
      );
  } catch (error) {
    await servers.stop();
    throw error;
  }
  return {
    port,
    // A single node of a Redis Cluster does not forward requests, so it cannot serve all keys in plain mode.
    run: async (workload) => (workload.mode === 'plain' ? undefined : await redisBenchmark(port, workload)),
    stop: () => servers.stop(),
  };
}

/** Also returns the port of the master. `program` may be another server with the options of Redis. */
export async function startReplicated(
  program = 'redis-server',
  environment: Readonly<Record<string, string>> = {},
): Promise<RunningSystem & { readonly port: number }> {
  const servers = await startServers(
    program,
    (index, basePort) => [
      ...['--appendonly', 'yes', '--appendfsync', 'always'],
      // By default the master waits five seconds for more replicas before their first sync.
      ...['--repl-diskless-sync-delay', '0'],
      ...(index === 0 ? [] : ['--replicaof', `127.0.0.1 ${basePort}`]),
    ],
    environment,
  );
  const port = servers.ports[0]!;
  try {
    await waitFor('both Redis replicas follow', START_TIMEOUT_MS, async () => {
      for (const replica of servers.ports.slice(1))
        if ((await infoField(replica, 'replication', 'master_link_status')) !== 'up') return undefined;
      return true;
    });
  } catch (error) {
    await servers.stop();
    throw error;
  }
  return {
    port,
    // One master serves all keys, so routed and plain are the same.
    run: (workload) => redisBenchmark(port, { ...workload, mode: 'plain' }),
    stop: () => servers.stop(),
  };
}

/** Starts one server with an append-only file, and does not wait for it to answer. */
export function startSingleRedis(directory: string, port: number): Promise<RunningProcess> {
  return startProcess('redis-server', [
    ...['--port', String(port), '--bind', '127.0.0.1', '--dir', directory],
    ...['--save', '', '--appendonly', 'yes', '--appendfsync', 'always'],
  ]);
}

export const redisCluster: System = {
  name: 'redis-cluster',
  description: '3 masters, no replicas, no log: memory only',
  packages: ['redis-server', 'redis-tools'],
  start: startRedisCluster,
};

export const redisReplicated: System = {
  name: 'redis-replicated',
  description: '1 master and 2 replicas, appendfsync always; the answer does not wait for the replicas',
  packages: ['redis-server', 'redis-tools'],
  start: () => startReplicated(),
};
