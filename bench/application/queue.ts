/** The part `application`: Quoin's queue on three nodes, beside BullMQ on three such nodes and on Redis with two replicas. */
import type { Part } from '../compare/part.js';
import { tabulateRatios } from '../compare/rounds.js';
import { type ComparedRates, compareRates } from '../compare/totals.js';
import { QUOIN } from '../support/checkout.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { installPackages } from '../support/redis-packages.js';
import { startReplicated } from '../systems/redis.js';
import { startOnCluster, startWithStore, toContender } from './application-process.js';
import { CALLERS } from './loads.js';

const LOADS = { 'one at a time': 'jobs-1', [`${CALLERS} at a time`]: 'jobs-50' } as const;

const PEERS = {
  'BullMQ on Quoin': async () => {
    const cluster = await QuoinCluster.start();
    return await startWithStore('bullmq', String(await cluster.findLeaderPort()), () => cluster.stop());
  },
  'BullMQ on Redis': async () => {
    const servers = await startReplicated();
    return await startWithStore('bullmq', String(servers.port), () => servers.stop());
  },
};

export const application: Part<ComparedRates> = {
  name: 'application',
  peers: ['BullMQ', 'Redis'],
  packages: () => ['redis-server', 'redis-tools'],
  async measure(run) {
    await installPackages();
    const contenders = Object.entries({ queue: () => startOnCluster(QUOIN), ...PEERS }).map(([name, start]) =>
      toContender(name, 3 * run.options.seconds, start, LOADS),
    );
    return await compareRates(run, contenders);
  },
  tables: ({ rates, cpuMicros }) =>
    Object.keys(PEERS).flatMap((peer) =>
      tabulateRatios(`Jobs a second beside ${peer}`, rates, 'queue', peer, cpuMicros),
    ),
};
