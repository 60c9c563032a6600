/** Planted bugs in Mencius. The clusters that must find them use it for the linearizable buckets and for the cluster map. */
import { MenciusCore } from '../../src/protocol/mencius/core.js';
import { MemberOrder } from '../../src/protocol/mencius/instance-range.js';
import { Instances } from '../../src/protocol/mencius/instances.js';
import { OwnInstances } from '../../src/protocol/mencius/own-instances.js';
import { Promises } from '../../src/protocol/mencius/promises.js';
import { NO_OP, Proposer } from '../../src/protocol/mencius/proposer.js';
import type { MenciusEffects } from '../../src/protocol/mencius/types.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';
import { isolateEach } from './scenarios.js';

const MENCIUS: Focus = {
  replication: 'mencius',
  registerClients: 8,
  counterClients: 8,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  wipeWithinMs: 0,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 2,
};

/** Members often crash and restart, and are suspected although they are running. */
const RESTLESS: Focus = {
  ...MENCIUS,
  crashEveryMs: 150,
  massCrashRate: 0.2,
  downMeanMs: 200,
  partitionEveryMs: 300,
  partitionMeanMs: 300,
};

const SNAPSHOTS: Focus = {
  ...MENCIUS,
  limits: { retainedLogEntries: 0 },
  crashEveryMs: 400,
  downMeanMs: 600,
  checkpointIntervalMs: 300,
};

function changeEffects(change: (effects: MenciusEffects) => MenciusEffects): () => void {
  return patchMethod(
    MenciusCore.prototype,
    'takeEffects',
    (original) =>
      function (this: MenciusCore) {
        return change(original.call(this));
      },
  );
}

export const MENCIUS_MUTATIONS: readonly Mutation[] = [
  {
    name: 'one-vote-decides',
    sentence: 'An instance is decided when one member has accepted it.',
    checker: 'log agreement',
    focus: { ...IDLE, replication: 'mencius', writeOnceClients: 6 },
    nodes: 3,
    scenario: isolateEach(600),
    apply: () => patchMethod(MemberOrder.prototype, 'isMajority', () => (votes) => votes > 0),
  },
  {
    name: 'revokes-whatever-was-accepted',
    sentence:
      'A member that revokes instances proposes no-ops, although others have reported accepted values.',
    checker: 'log agreement',
    focus: withoutSlowFaults(RESTLESS),
    apply: () =>
      patchMethod(
        Proposer.prototype,
        'promised',
        (original) =>
          function (this: Proposer, from, promise) {
            original.call(this, from, { ...promise, accepted: [] });
          },
      ),
  },
  {
    name: 'promises-bind-nobody',
    sentence: 'An acceptor accepts in ballots that are lower than it has promised.',
    checker: 'log agreement',
    focus: withoutSlowFaults(RESTLESS),
    apply: () => patchMethod(Promises.prototype, 'highestPromised', () => () => -1),
  },
  {
    name: 'reads-do-not-wait',
    sentence: 'A read is answered from what is applied, whatever others have said to be written.',
    checker: 'linearizability',
    focus: withoutSlowFaults(MENCIUS),
    apply: () =>
      changeEffects((effects) => ({
        ...effects,
        readsReady: effects.readsReady.map(({ id, index }) => ({ id, index: Math.min(index, 0) })),
      })),
  },
  {
    name: 'displaced-writes-are-not-told',
    sentence: 'Clients are not informed that a write was replaced by a no-op.',
    checker: 'replica',
    focus: { ...IDLE, replication: 'mencius', writeOnceClients: 6 },
    nodes: 3,
    scenario: isolateEach(600),
    apply: () => changeEffects((effects) => ({ ...effects, proposalsLost: false })),
  },
  {
    name: 'dropped-entries-count-as-no-ops',
    sentence: 'Asked for instances that are not in its log any more, a member says that they hold nothing.',
    checker: 'log agreement',
    focus: withoutSlowFaults(SNAPSHOTS),
    apply: () =>
      patchMethod(
        Instances.prototype,
        'status',
        (original) =>
          function (this: Instances, index) {
            const status = original.call(this, index);
            return status.kind === 'forgotten' ? { kind: 'decided', payload: NO_OP } : status;
          },
      ),
  },
  {
    name: 'turns-are-used-twice',
    sentence: 'A member proposes in an instance that it has already used.',
    checker: 'replica',
    focus: withoutSlowFaults(MENCIUS),
    apply: () =>
      patchMethod(
        OwnInstances.prototype,
        'use',
        () =>
          function (this: OwnInstances) {
            return this.isReady ? this.next : undefined;
          },
      ),
  },
  {
    name: 'damaged-logs-vote',
    sentence: 'A member whose log was damaged goes on as if it had never promised what it has forgotten.',
    checker: 'log agreement',
    focus: withoutSlowFaults({
      ...MENCIUS,
      rotEveryMs: 300,
      crashEveryMs: 500,
      downMeanMs: 200,
      sync: 'always',
    }),
    apply: () =>
      patchMethod(
        Promises.prototype,
        'bound',
        (original) =>
          function (this: Promises, forgotten) {
            original.call(this, { ...forgotten, through: 0 });
          },
      ),
  },
  {
    name: 'accepted-counts-as-decided',
    sentence: 'Asked how an instance has ended, a member tells what it has accepted.',
    checker: 'log agreement',
    focus: withoutSlowFaults(RESTLESS),
    apply: () =>
      patchMethod(
        Instances.prototype,
        'status',
        (original) =>
          function (this: Instances, index) {
            const payload = this.getContent(index);
            const status = original.call(this, index);
            return status.kind === 'pending' && payload.length > 0 ? { kind: 'decided', payload } : status;
          },
      ),
  },
];
