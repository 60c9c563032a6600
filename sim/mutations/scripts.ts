/** Planted bugs in the replication of scripts by their effects. */

import { Pulses } from '../../src/peers/pulses.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { BucketKeySpace } from '../../src/store/buckets/bucket-key-space.js';
import { EntryGuard } from '../../src/store/scripts/trial/entry-guard.js';
import { OverlayEngine } from '../../src/store/scripts/trial/overlay-engine.js';
import { Trial } from '../../src/store/scripts/trial/trial.js';
import { SessionTable } from '../../src/store/sessions/sessions.js';
import { patchMethod, undoAll } from '../patch.js';
import { toScriptArguments } from '../scripts.js';
import type { Focus } from '../swarm.js';
import { COLLECTIONS } from './collections.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';
import { findLeader, isolate, reach, runFor, wait } from './scenarios.js';

/** Half of the writes are scripts, on keys that plain commands change too, while slots move and are lost and nodes crash. */
export const SCRIPTS: Focus = {
  ...COLLECTIONS,
  scriptRate: 0.5,
  ticketClients: 3,
  counterClients: 6,
  transferClients: 2,
};

/** The watch checker supports only strings. */
export const WATCHED_SCRIPTS: Focus = { ...SCRIPTS, ticketClients: 0, watchClients: 2 };

/** Lets members keep proposing while the leader runs scripts. That is safe, but makes many trials outdated. */
function keepProposing(): () => void {
  return patchMethod(
    DataReplica.prototype,
    'hasRecentScripts',
    () =>
      function (this: DataReplica) {
        return this.host.env.random.float() < 0.5;
      },
  );
}

export const SCRIPT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'notice-holds-without-pulses',
    sentence: 'Followers wait out the announced work of a leader whose pulses have ended.',
    checker: 'availability',
    // Every script that writes is announced for half a minute.
    focus: { ...IDLE, limits: { largeScriptRecords: 0 } },
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 1000);
      const leader = findLeader(cluster, 'long');
      const source = Buffer.from("for i = 1, 550 do redis.call(unpack(ARGV)) redis.call('DEL', ARGV[2]) end");
      const args = toScriptArguments(source, 'incr', [Buffer.from('long')]);
      cluster.attemptAt(
        leader,
        {
          command: 'quoin.eval',
          bucket: 'default',
          args,
          consistency: 'linearizable',
          session: undefined,
          home: undefined,
        },
        () => {},
      );
      await reach(
        until,
        'the leader runs the script',
        () => (leader.machine.process?.busyUntilMs ?? 0) > cluster.nowMs + 1000,
      );
      isolate(cluster, leader);
    },
    apply: () => patchMethod(Pulses.prototype, 'reaches', () => () => false),
  },
  {
    name: 'guard-ignored',
    sentence: 'The effects of a script are applied although another entry has come before them.',
    checker: 'exactly once',
    focus: withoutSlowFaults({ ...SCRIPTS, replication: 'mencius' }),
    apply: () => undoAll([keepProposing(), patchMethod(EntryGuard.prototype, 'admits', () => () => true)]),
  },
  {
    name: 'trial-skips-plain-writes',
    sentence: 'A script does not see the plain writes before it in its entry.',
    checker: 'exactly once',
    focus: withoutSlowFaults(SCRIPTS),
    apply: () => patchMethod(Trial.prototype, 'runPlain', () => () => true),
  },
  {
    name: 'repeat-runs-in-trial',
    sentence: 'A trial runs a repeated command, and the scripts that have seen it are applied.',
    checker: 'exactly once',
    focus: {
      ...IDLE,
      scriptRate: 0.5,
      counterClients: 10,
      thinkMeanMs: 10,
      network: { ...IDLE.network, duplicateRate: 0.3 },
    },
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      undoAll([
        patchMethod(SessionTable.prototype, 'hasOutcome', () => () => false),
        patchMethod(EntryGuard.prototype, 'noteRejected', () => () => {}),
      ]),
  },
  {
    name: 'effects-hidden-from-watchers',
    sentence: 'The effects of a script carry no events.',
    checker: 'watches',
    focus: withoutSlowFaults(WATCHED_SCRIPTS),
    apply: () => patchMethod(OverlayEngine.prototype, 'noteChange', () => () => {}),
  },
  {
    name: 'effects-keep-removed-records',
    sentence: 'Applying effects writes records, but removes none.',
    checker: 'tickets',
    focus: { ...IDLE, scriptRate: 0.5, ticketClients: 8, thinkMeanMs: 10, limits: { ...COLLECTIONS.limits } },
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchMethod(
        BucketKeySpace.prototype,
        'applyEffect',
        (apply) =>
          function (this: BucketKeySpace, effect) {
            if (effect.record !== undefined) apply.call(this, effect);
          },
      ),
  },
];
