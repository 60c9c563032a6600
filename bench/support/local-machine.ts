/** Clusters of benchmarks: on machines with supervisors, or on this one, where a supervisor is started for them. */
import { parseAddress } from '../../src/base/network/address.js';
import { ANONYMOUS_LOGIN } from '../../src/client/transport/login.js';
import {
  type ClusterNode,
  MachineCluster,
  type Machines,
  type PlannedNode,
} from '../load/machine-cluster.js';
import { QUOIN } from './checkout.js';
import { freeBasePort, quoinPortOffsets } from './ports.js';
import { startProcess } from './processes.js';
import { temporaryDirectory } from './temporary-directory.js';

const START_TIMEOUT_MS = 30_000;

interface LocalMachine extends Machines {
  stop(): Promise<void>;
}

/** Starts a supervisor with free ports for this number of nodes. The nodes inherit `environment`. */
async function startLocalMachine(
  nodes: number,
  environment: Readonly<Record<string, string>>,
): Promise<LocalMachine> {
  const basePort = await freeBasePort(quoinPortOffsets(nodes));
  const directory = temporaryDirectory('quoin-bench-machine-');
  const args = [QUOIN, 'supervisor', '--listen', '127.0.0.1:0', '--dir', directory.path, '--json'];
  const supervisor = await startProcess(process.execPath, args, { environment });
  const stop = async (): Promise<void> => {
    await supervisor.stop();
    await directory.remove();
  };
  try {
    const line = await supervisor.line((text) => text.startsWith('{"ready":true'), START_TIMEOUT_MS);
    const { grpc } = JSON.parse(line) as { readonly grpc: string };
    return { supervisors: [parseAddress(grpc)!], login: ANONYMOUS_LOGIN, basePort, isPrivate: true, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

export interface ClusterOptions {
  /** Absent: this machine. */
  readonly machines?: Machines | undefined;
  /** Plans the nodes for the given number of machines. */
  readonly plan: (machines: number) => readonly PlannedNode[];
  /** For nodes on this machine. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Runs when the addresses of the nodes are known, before they start. */
  readonly prepare?: (nodes: readonly ClusterNode[]) => Promise<void>;
  readonly say: (line: string) => void;
}

/** Starts a cluster for `work`, and removes it. */
export async function withCluster<T>(
  { machines: given, plan, environment = {}, prepare, say }: ClusterOptions,
  work: (cluster: MachineCluster) => Promise<T>,
): Promise<T> {
  const local = given === undefined ? await startLocalMachine(plan(1).length, environment) : undefined;
  const machines = given ?? local!;
  const cluster = new MachineCluster(machines, plan(machines.supervisors.length), say);
  try {
    await prepare?.(cluster.nodes);
    await cluster.start();
    return await work(cluster);
  } finally {
    await cluster.stop();
    await local?.stop();
  }
}
