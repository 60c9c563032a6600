/** Planted bugs in buckets with a primary (see `index.ts`). Each breaks a guarantee to clients that wait for one replica. */
import type { LogEntry } from '../../src/protocol/log-core.js';
import { PrimaryCore } from '../../src/protocol/primary/core.js';
import { PrimaryState } from '../../src/protocol/primary/state.js';
import { ReplyGate } from '../../src/replication/log/primary/reply-gate.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { LocalReads } from '../../src/replication/log/replica/reads/local-reads.js';
import { readSlotImport } from '../../src/store/slots/slot-entries.js';
import { patchHidden, patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { campaignBehind } from './scenarios.js';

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

export const PRIMARY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'primary-answers-alone',
    sentence: 'A write is acknowledged before any replica has it.',
    checker: 'exactly once',
    focus: PRIMARIES,
    firstSeed: 2,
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
