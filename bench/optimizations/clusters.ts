/** Starts the clusters of an experiment on this machine, with fault proxies between their nodes where links have latency. */
import { join } from 'node:path';
import { formatAddress, splitAddress } from '../../src/base/network/address.js';
import { FaultProxy } from '../../src/cli/faults/fault-proxy.js';
import type { ClusterNode, MachineCluster, Settings } from '../load/machine-cluster.js';
import { fetchRoutedTargets } from '../load/routes.js';
import { withCluster } from '../support/local-machine.js';
import { WITHOUT_FLAG } from '../support/single-node.js';
import { SLOW_NODE_ENVIRONMENT } from '../support/slow-nodes.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';

export interface Setup {
  /** The settings of each node. */
  readonly nodes: readonly Settings[];
  /** How many of the first nodes lead a group. Absent: the loads do not depend on leaders. */
  readonly leaders?: number;
  /** A switch of `bench/without.ts`. */
  readonly without?: 'batching' | 'pipelining' | 'gossip' | 'checksums';
}

interface SetupOptions {
  readonly roundTripMs: number | undefined;
  readonly say: (line: string) => void;
}

/** The environment variable that gives a temporary directory to the settings of a node. */
export const MIRROR_VARIABLE = 'QUOIN_BENCH_MIRROR';

/** A node listens for its peers on this loopback address, and its proxy takes the same port on the advertised one. */
export const PROXIED_HOST = '127.0.0.2';
const LEADERS_TIMEOUT_MS = 60_000;

/** Clients still reach the node directly. */
export function listenBehindProxy({ resp, http, grpc }: ClusterNode): Settings {
  return {
    listen: {
      resp: formatAddress(resp.host, resp.port),
      http,
      grpc: formatAddress(PROXIED_HOST, splitAddress(grpc).port),
    },
  };
}

async function withSetup<T>(
  { nodes, without }: Setup,
  { roundTripMs, say }: SetupOptions,
  work: (cluster: MachineCluster) => Promise<T>,
): Promise<T> {
  const mirror = temporaryDirectory('quoin-bench-mirror-');
  const environment = {
    ...SLOW_NODE_ENVIRONMENT,
    NODE_OPTIONS: `${SLOW_NODE_ENVIRONMENT.NODE_OPTIONS} ${WITHOUT_FLAG}`,
    QUOIN_BENCH_WITHOUT: without ?? '',
    [MIRROR_VARIABLE]: join(mirror.path, 'log'),
  };
  const plan = () =>
    nodes.map((settings, index) => ({
      machine: 0,
      settings: (all: readonly ClusterNode[]) =>
        roundTripMs === undefined ? settings : { ...settings, ...listenBehindProxy(all[index]!) },
    }));
  const proxies: FaultProxy[] = [];
  const prepare = async (all: readonly ClusterNode[]): Promise<void> => {
    if (roundTripMs === undefined) return;
    for (const { grpc } of all) {
      const listen = splitAddress(grpc);
      const to = { host: PROXIED_HOST, port: listen.port };
      proxies.push(await FaultProxy.open({ listen, to, faults: { latencyMs: roundTripMs / 2 } }));
    }
  };
  try {
    return await withCluster({ plan, environment, prepare, say }, work);
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.close()));
    await mirror.remove();
  }
}

/** Starts a cluster for each setup, passes them to `work` in the same order, and removes them. */
export function withSetups<T>(
  [first, ...rest]: readonly Setup[],
  options: SetupOptions,
  work: (clusters: readonly MachineCluster[]) => Promise<T>,
): Promise<T> {
  if (first === undefined) return work([]);
  return withSetup(first, options, (cluster) =>
    withSetups(rest, options, (others) => work([cluster, ...others])),
  );
}

/** Resolves when exactly the planned nodes lead. The first election may have other winners, which then transfer their leadership. */
export async function waitForLeaders({ nodes }: MachineCluster, { leaders }: Setup): Promise<void> {
  if (leaders === undefined) return;
  const planned = nodes.slice(0, leaders).map(({ resp }) => resp.port);
  await waitFor('the planned nodes lead', LEADERS_TIMEOUT_MS, async () => {
    const found = await fetchRoutedTargets(nodes[0]!.resp, 'leaders');
    return found.length === leaders && found.every(({ port }) => planned.includes(port)) ? true : undefined;
  });
}
