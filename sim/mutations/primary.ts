/** Planted bugs in buckets with a primary (see `index.ts`). */
import type { LogEntry } from '../../src/protocol/log-core.js';
import { PrimaryCore } from '../../src/protocol/primary/core.js';
import { PrimaryState } from '../../src/protocol/primary/state.js';
import { ReplyGate } from '../../src/replication/log/primary/reply-gate.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { LocalReads } from '../../src/replication/log/replica/reads/local-reads.js';
import { LogTime } from '../../src/replication/log/replica/time/log-time.js';
import { readSlotImport } from '../../src/store/slots/slot-entries.js';
import { SalvagedGroup } from '../../src/wal/salvaged-group.js';
import { patchGetter, patchHidden, patchMethod } from '../patch.js';
import { sendProbe } from '../probes.js';
import type { Scenario } from '../scenario.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { campaignBehind, findLeader, isolate, reach, restartAll, wait } from './scenarios.js';

/** Primaries are isolated and crash while clients wait for only one replica. */
const PRIMARIES: Focus = {
  replication: 'primary',
  registerClients: 8,
  counterClients: 4,
  writeOnceClients: 2,
  recentReadClients: 4,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  partitionEveryMs: 400,
  partitionMeanMs: 500,
  crashEveryMs: 600,
  downMeanMs: 200,
  leaderBias: 1,
  homeRate: 1,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 2,
};

/** Slots migrate constantly, and primaries are isolated while they hold the only copy of a migration step. */
const MIGRATING_PRIMARIES: Focus = {
  ...PRIMARIES,
  counterClients: 8,
  recentReadClients: 0,
  moveSlotsEveryMs: 100,
  migrationIsolationRate: 0.8,
  thinkMeanMs: 10,
  writeOnceClients: 0,
  exchangeEveryMs: 0,
  wipeWithinMs: 0,
  partitionEveryMs: 0,
  crashEveryMs: 0,
};

export const UNCHECKPOINTED_SHARD: Focus = { ...IDLE, topology: 'static', checkpointIntervalMs: 10_000 };

/** All nodes crash, and some entries are damaged that only the primary has. */
export const damageUnreplicatedEntries: Scenario = async (cluster, until) => {
  const primary = findLeader(cluster, 'key');
  const write = async (): Promise<void> => {
    sendProbe(cluster, { node: primary, bucket: 'default', key: 'key' }, 'set', () => {});
    await wait(until, 15);
  };
  await write();
  await wait(until, 300);
  isolate(cluster, primary);
  for (let i = 0; i < 9; i++) await write();
  for (const node of cluster.nodes) cluster.kill(node, 'keep');
  cluster.rot(primary, undefined);
  cluster.fabric.healAll();
  // The replicas must not elect one of themselves, which would drop those entries anyway.
  const replicas = cluster.nodes.filter((node) => node !== primary);
  for (const from of replicas) for (const to of replicas) cluster.fabric.block(from.index, to.index);
  for (const node of cluster.nodes) cluster.start(node);
  await reach(until, 'the primary has started', () => primary.state === 'running');
};

export const EXPIRING_SHARD: Focus = { ...IDLE, topology: 'static', expiryClients: 6, thinkMeanMs: 50 };

/** A shard is down for a while, and its primary serves before the replica returns. */
export const restartPrimaryAlone: Scenario = async (cluster, until) => {
  const primary = findLeader(cluster, 'key');
  await restartAll('keep', 1000)(cluster, until);
  await wait(until, 5000);
  cluster.start(primary);
  await wait(until, 4000);
  for (const node of cluster.nodes) if (node !== primary) cluster.start(node);
  await wait(until, 1000);
};

export const PRIMARY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'repair-leaves-a-hole',
    sentence: 'A repair replaces a damaged entry by an empty one, and replays the later entries.',
    checker: 'log agreement',
    nodes: 2,
    focus: UNCHECKPOINTED_SHARD,
    scenario: damageUnreplicatedEntries,
    apply: () =>
      patchMethod(
        SalvagedGroup.prototype,
        'find',
        (original) =>
          function (this: SalvagedGroup, index, term) {
            const hole = { index, term, segment: 0, offset: 0, payloadBytes: 0, isReadable: true };
            return original.call(this, index, term) ?? hole;
          },
      ),
  },
  {
    name: 'lone-primary-skips-downtime',
    sentence: 'A primary that starts alone continues from the last timestamp in its log.',
    checker: 'expiry',
    nodes: 2,
    focus: EXPIRING_SHARD,
    scenario: restartPrimaryAlone,
    apply: () => patchGetter(LogTime.prototype, 'isUnknown', () => false),
  },
  {
    name: 'primary-answers-alone',
    sentence: 'A write is acknowledged before any replica has it.',
    checker: 'exactly once',
    focus: PRIMARIES,
    firstSeed: 10,
    steps: 30_000,
    apply: () =>
      patchMethod(
        ReplyGate.prototype,
        'respond',
        () =>
          function (this: ReplyGate, request, reply) {
            request.respond(reply);
          },
      ),
  },
  {
    name: 'primary-acknowledges-when-replaced',
    sentence: 'A primary that is replaced acknowledges what still waited for replicas.',
    checker: 'exactly once',
    focus: PRIMARIES,
    steps: 30_000,
    apply: () =>
      patchMethod(
        ReplyGate.prototype,
        'respond',
        (original) =>
          function (this: ReplyGate, request, reply, index) {
            const { definition, bucketId, args, requestId, throughLog } = request;
            const respond = (): void => request.respond(reply);
            const held = { definition, bucketId, args, requestId, throughLog, respond, refuse: respond };
            original.call(this, held, reply, index);
          },
      ),
  },
  {
    name: 'primary-elected-by-anyone',
    sentence: 'The first response elects a primary, whatever it says.',
    checker: 'acknowledged writes',
    nodes: 3,
    focus: { ...IDLE, replication: 'primary', writeOnceClients: 4 },
    scenario: campaignBehind(800),
    apply: () => patchMethod(PrimaryState.prototype, 'isElectedBy', () => () => true),
  },
  {
    name: 'primary-answers-one-entry-early',
    sentence: 'A write is acknowledged when replicas have the entry before it.',
    checker: 'exactly once',
    focus: PRIMARIES,
    firstSeed: 18,
    steps: 30_000,
    apply: () =>
      patchMethod(
        ReplyGate.prototype,
        'respond',
        (original) =>
          function (this: ReplyGate, request, reply, index) {
            original.call(this, request, reply, index - 1);
          },
      ),
  },
  {
    name: 'primary-takes-all-for-stored',
    sentence: 'A primary assumes that its replicas have stored all of its entries.',
    checker: 'exactly once',
    focus: PRIMARIES,
    steps: 30_000,
    apply: () =>
      patchMethod(
        PrimaryCore.prototype,
        'storedIndex',
        () =>
          function (this: PrimaryCore) {
            return this.status().commitIndex;
          },
      ),
  },
  {
    name: 'adoption-trusts-lost-freeze',
    sentence:
      'A group imports the records that a deposed primary on the same node has frozen in its own log only.',
    checker: 'adopted slots',
    focus: MIGRATING_PRIMARIES,
    firstSeed: 3,
    steps: 16_000,
    apply: () =>
      patchHidden(DataReplica.prototype, 'mayApply', (replica, args, next) => {
        const { slotTable, incomingSlots } = (replica as DataReplica).machine;
        for (const moved of readSlotImport((args[0] as LogEntry).payload)?.slots ?? [])
          if (slotTable.mayImport(moved) && slotTable.isFrozenOnNode(moved.slot, moved.move))
            incomingSlots.takeOver(moved);
        return next(args);
      }),
  },
  {
    name: 'replica-is-always-recent',
    sentence: 'A replica answers reads with a bound by itself, however long ago it heard its leader.',
    checker: 'recent reads',
    focus: PRIMARIES,
    steps: 30_000,
    apply: () =>
      patchMethod(
        LocalReads.prototype,
        'readRecent',
        () =>
          function (this: LocalReads, request) {
            this.readStale(request);
          },
      ),
  },
];
