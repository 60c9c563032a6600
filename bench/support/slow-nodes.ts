/**
 * Makes each local node a slow machine of its own (`bench/slow-node.ts`). Nodes start at full speed and are slowed down after
 * their warm-up: compiling their code takes about ten seconds of processor time, which is more than a minute on a slow node.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { MachineCluster } from '../load/machine-cluster.js';
import { ROOT } from './checkout.js';

/** The share of a core that a slow node gets. Twelve such nodes and their clients fit on two cores. */
export const SLOW_CORE_SHARE = 0.14;

/** The environment of nodes that `slowDownNodes` can slow down. Further preloads can be appended to `NODE_OPTIONS`. */
export const SLOW_NODE_ENVIRONMENT = {
  NODE_OPTIONS: `--import=${pathToFileURL(join(ROOT, 'dist', 'bench', 'slow-node.js')).href}`,
  QUOIN_BENCH_CORE_SHARE: String(SLOW_CORE_SHARE),
} as const;

/** Slows down all nodes until they stop, and returns their process ids. A node that was started without the environment ends instead. */
export async function slowDownNodes(cluster: MachineCluster): Promise<number[]> {
  const pids: number[] = [];
  for (const node of cluster.nodes) {
    const pid = await cluster.fetchPid(node);
    if (pid === undefined) throw new Error(`node ${node.id} is not running`);
    process.kill(pid, 'SIGUSR2');
    pids.push(pid);
  }
  return pids;
}
