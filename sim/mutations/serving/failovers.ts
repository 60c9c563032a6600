/** Planted bugs in how a node treats Redis clients when it or a part of the cluster fails (see `index.ts`). */
import { LateWrites } from '../../../src/node/failover/late-writes.js';
import { IsolationMonitor } from '../../../src/node/isolation.js';
import { patchMethod } from '../../patch.js';
import type { Scenario } from '../../scenario.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { findLeader, pickThree, wait } from '../scenarios.js';

/** The pause is long enough for an election, but too short to count as a stall. */
const pauseMaster: Scenario = async (cluster, until) => {
  await wait(until, 500);
  findLeader(cluster, 'key').machine.process?.pauseUntil(cluster.nowMs + 1300);
  await wait(until, 1600);
};

const killFirstShard: Scenario = async (cluster, until) => {
  await wait(until, 200);
  for (const node of pickThree(cluster)) cluster.kill(node, 'keep');
  await wait(until, 3500);
};

export const FAILOVER_MUTATIONS: readonly Mutation[] = [
  {
    name: 'former-master-forwards-writes',
    sentence: 'A master that returns forwards the writes that its clients have repeated at its successor.',
    checker: 'late writes',
    focus: { ...IDLE, failoverClients: 12, thinkMeanMs: 5, keysTogether: true, replication: 'raft' },
    nodes: 3,
    scenario: pauseMaster,
    apply: () => patchMethod(LateWrites.prototype, 'isOutdated', () => () => false),
  },
  {
    name: 'dead-shard-closes-all-clients',
    sentence: 'A node that has lost one shard closes the connections that need only its own.',
    checker: 'served clients',
    focus: { ...IDLE, topology: 'static', failoverClients: 3, keysTogether: false },
    scenario: killFirstShard,
    apply: () =>
      patchMethod(
        IsolationMonitor.prototype,
        'isCutOff',
        () =>
          function (this: IsolationMonitor) {
            return this.hasLostLogs;
          },
      ),
  },
];
