/** Planted bugs in how a node treats Redis clients when it or a part of the cluster fails (see `index.ts`). */
import { Announcer } from '../../../src/api/resp/sentinel/announcer.js';
import { WriteDrain } from '../../../src/api/resp/sentinel/drain.js';
import { WriteHolds } from '../../../src/api/resp/sentinel/write-holds.js';
import { LateWrites } from '../../../src/node/failover/late-writes.js';
import { IsolationMonitor } from '../../../src/node/isolation.js';
import { MemberLag } from '../../../src/replication/log/leadership/member-lag.js';
import { Starvation } from '../../../src/replication/starvation.js';
import { ForgottenSessions } from '../../../src/store/sessions/forgotten-sessions.js';
import { patchGetter, patchMethod, undoAll } from '../../patch.js';
import type { Scenario } from '../../scenario.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { findLeader, pickThree, reach, restartEach, runFor, wait } from '../scenarios.js';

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

/** With slow syncs, an election outlasts a client's pause before its look-up, and a write outlasts its wait before it leaves. */
const restartSlowMaster: Scenario = async (cluster, until) => {
  for (const { machine } of cluster.nodes) machine.disk.faults = { ...machine.disk.faults, syncMeanMs: 80 };
  await wait(until, 500);
  cluster.stops.restart(findLeader(cluster, 'key'), 'keep', 500);
  await wait(until, 4500);
};

/** The slot of `default` moves to another group while the master needs six seconds to take each write. */
const moveFromOverloadedMaster: Scenario = async (cluster, until) => {
  await wait(until, 500);
  const master = findLeader(cluster, 'key');
  const { admin, data, status } = master.server!;
  const submit = data.submit.bind(data);
  data.submit = (request) => void cluster.later(6000, () => cluster.within(master.id, () => submit(request)));
  const slot = cluster.slotOfKey('key');
  const { id: group } = status.map()!.groups.find(({ members }) => members[0] !== master.id)!;
  cluster.within(master.id, () => void admin.slots.plan([{ first: slot, last: slot, group }]));
  await reach(until, 'another master', () => findLeader(cluster, 'key') !== master);
  data.submit = submit;
  await wait(until, 8000);
};

const skipDrains = () => patchMethod(WriteDrain.prototype, 'poll', () => () => true);

const RAFT_AS_SHIPPED = { ...IDLE, keysTogether: true, replication: 'raft' } as const;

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
    name: 'long-reads-count-as-lag',
    sentence: 'A leader hands over because entries wait for long reads, which then follow the lead.',
    checker: 'steady master',
    focus: { ...RAFT_AS_SHIPPED, sentinelClients: 3, longReadsEveryMs: 100 },
    nodes: 3,
    scenario: runFor(12_000),
    apply: () => patchMethod(MemberLag.prototype, 'excuse', () => () => {}),
  },
  {
    name: 'switch-without-drain',
    sentence: 'A Sentinel announces a planned switch while the former master still forwards writes.',
    checker: 'repeated writes',
    focus: { ...RAFT_AS_SHIPPED, sentinelClients: 6, thinkMeanMs: 5 },
    nodes: 3,
    scenario: restartSlowMaster,
    apply: skipDrains,
  },
  {
    name: 'drain-gives-up',
    sentence:
      'A Sentinel announces a planned switch after three seconds, while the former master still works on writes.',
    checker: 'repeated writes',
    focus: { ...RAFT_AS_SHIPPED, sentinelClients: 6, thinkMeanMs: 5 },
    nodes: 3,
    scenario: moveFromOverloadedMaster,
    apply: () =>
      patchMethod(
        WriteHolds.prototype,
        'hold',
        (hold) =>
          function (this: WriteHolds, ...args) {
            return { ...hold.apply(this, args), isProgressing: false };
          },
      ),
  },
  {
    name: 'forgotten-session-starts-anew',
    sentence: 'A group that has forgotten a session runs its retries again.',
    checker: 'exactly once',
    focus: {
      ...RAFT_AS_SHIPPED,
      counterClients: 8,
      limits: { maxSessionsPerGroup: 2 },
      network: { ...IDLE.network, duplicateRate: 0.2 },
    },
    nodes: 3,
    scenario: restartEach(100, 200),
    apply: () => patchMethod(ForgottenSessions.prototype, 'getEnd', () => () => 0),
  },
  {
    name: 'switch-during-lookups',
    sentence: 'A Sentinel announces a switch while the clients of a stopped master look up the next.',
    checker: 'ended client',
    focus: { ...RAFT_AS_SHIPPED, sentinelClients: 6, thinkMeanMs: 5 },
    nodes: 3,
    scenario: restartSlowMaster,
    apply: () =>
      undoAll([
        skipDrains(),
        patchMethod(
          Announcer.prototype,
          'add',
          (add) =>
            function (this: Announcer, change) {
              add.call(this, { ...change, dismissedAtMs: -Infinity });
            },
        ),
      ]),
  },
  {
    name: 'starved-leader-stays',
    sentence: 'A leader that gets almost no CPU time goes on leading.',
    checker: 'starved leader',
    focus: { ...RAFT_AS_SHIPPED, starveEveryMs: 100 },
    nodes: 3,
    scenario: runFor(7000),
    apply: () => patchGetter(Starvation.prototype, 'shouldHandOver', () => false),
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
