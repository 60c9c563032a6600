/** Three machines of Quoin, and three of Valkey with a Sentinel each, as an application finds them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LEADER_SILENCE_MS } from '../failover/failover.js';
import { freeBasePort } from '../support/ports.js';
import { type RunningProcess, startProcess } from '../support/processes.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { infoField } from '../support/redis-cli.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';
import { startReplicated } from '../systems/redis.js';

const START_TIMEOUT_MS = 30_000;
const MACHINES = [0, 1, 2];

export interface SentinelDeployment {
  readonly sentinelPorts: readonly number[];
  /** The process ids on each machine. The leader's machine comes first. */
  readonly machines: readonly (readonly number[])[];
  stop(): Promise<void>;
}

type Environment = Readonly<Record<string, string>>;

export async function deployQuoin(environment: Environment): Promise<SentinelDeployment> {
  const cluster = await QuoinCluster.start({ environment });
  const sentinelPorts = cluster.respPorts();
  const leader = sentinelPorts.indexOf(await cluster.findLeaderPort());
  const machines = MACHINES.map((index) => [cluster.nodes[(leader + index) % MACHINES.length]!.pid]);
  return { sentinelPorts, machines, stop: () => cluster.stop() };
}

export async function deployValkey(environment: Environment): Promise<SentinelDeployment> {
  const servers = await startReplicated('valkey-server', environment);
  const directory = temporaryDirectory('quoin-bench-sentinel-');
  const sentinels: RunningProcess[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all([servers, ...sentinels].map((each) => each.stop()));
    await directory.remove();
  };
  try {
    const basePort = await freeBasePort(MACHINES);
    const sentinelPorts = MACHINES.map((index) => basePort + index);
    const machines: number[][] = [];
    for (const [index, port] of sentinelPorts.entries()) {
      const path = join(directory.path, `${port}.conf`);
      const lines = [
        ...[`port ${port}`, 'bind 127.0.0.1', `sentinel monitor mymaster 127.0.0.1 ${servers.port} 2`],
        `sentinel down-after-milliseconds mymaster ${LEADER_SILENCE_MS}`,
      ];
      writeFileSync(path, `${lines.join('\n')}\n`);
      const sentinel = await startProcess('valkey-server', [path, '--sentinel'], { environment });
      sentinels.push(sentinel);
      machines.push([Number(await infoField(servers.port + index, 'server', 'process_id')), sentinel.pid]);
    }
    for (const port of sentinelPorts)
      await waitFor('the Sentinels know each other', START_TIMEOUT_MS, async () =>
        (await infoField(port, 'sentinel', 'master0'))?.includes('slaves=2,sentinels=3') === true
          ? true
          : undefined,
      );
    return { sentinelPorts, machines, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
