/**
 * etcd from Debian, with three members. Its clients may talk to all members (which forward to the leader) or only to the leader,
 * over few or many connections. Each run begins with short trials, and the setup with the best result for etcd is measured.
 */
import { runProcess } from '../support/processes.js';
import { buildEtcdLoad, EtcdCluster } from './etcd-cluster.js';
import type { Sample, System, Workload } from './system.js';

interface ClientSetup {
  readonly endpoints: string;
  readonly connections: number;
}

const TRIAL_REQUESTS = 20_000;

async function load(program: string, setup: ClientSetup, workload: Workload): Promise<Sample> {
  const output = await runProcess(program, [
    ...['-endpoints', setup.endpoints, '-connections', String(setup.connections)],
    ...['-operation', workload.operation === 'set' ? 'put' : 'get', '-clients', String(workload.clients)],
    ...['-requests', String(workload.requests), '-keys', String(workload.keys)],
    ...['-value-bytes', String(workload.valueBytes)],
  ]);
  const result = JSON.parse(output) as Sample & { readonly failures: number };
  if (result.failures > 0) throw new Error(`etcd refused ${result.failures} requests`);
  return result;
}

export const etcd: System = {
  name: 'etcd',
  description:
    '3 members, linearizable, a majority has synced before the answer; loaded by its own Go client',
  packages: ['etcd-server', 'golang-go', 'golang-etcd-server-dev'],
  start: async () => {
    const program = await buildEtcdLoad();
    const cluster = await EtcdCluster.start();
    const leader = cluster.endpoints[await cluster.leader()]!;
    const setups: ClientSetup[] = [leader, cluster.endpoints.join(',')].flatMap((endpoints) =>
      [6, 24, 96].map((connections) => ({ endpoints, connections })),
    );
    const best = new Map<Workload['operation'], ClientSetup>();
    return {
      run: async (workload) => {
        // The API of etcd has no pipelines of single requests, and its clients always know all members.
        if (workload.pipeline > 1 || workload.mode === 'plain') return undefined;
        let setup = best.get(workload.operation);
        if (setup === undefined) {
          let bestRate = 0;
          for (const candidate of setups) {
            const requests = Math.min(TRIAL_REQUESTS, workload.requests);
            const { ratePerSecond } = await load(program, candidate, { ...workload, requests });
            if (ratePerSecond <= bestRate) continue;
            bestRate = ratePerSecond;
            setup = candidate;
          }
          best.set(workload.operation, setup!);
        }
        return await load(program, setup!, workload);
      },
      stop: () => cluster.stop(),
    };
  },
};
