/** Planted bugs in the replication of scripts by their effects. */

import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { BucketKeySpace } from '../../src/store/buckets/bucket-key-space.js';
import { EntryGuard } from '../../src/store/scripts/trial/entry-guard.js';
import { OverlayEngine } from '../../src/store/scripts/trial/overlay-engine.js';
import { Trial } from '../../src/store/scripts/trial/trial.js';
import { SessionTable } from '../../src/store/sessions/sessions.js';
import { patchMethod, undoAll } from '../patch.js';
import type { Focus } from '../swarm.js';
import { COLLECTIONS } from './collections.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';
import { runFor } from './scenarios.js';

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
