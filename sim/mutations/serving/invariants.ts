/** Planted bugs that `Replica.checkInvariants` finds in the step in which they act, although no client need ever notice them. */
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { LogVersions } from '../../../src/store/machine/log-versions.js';
import { patchMethod } from '../../patch.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { isolateEach, runFor } from '../scenarios.js';

export const INVARIANT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'former-leader-keeps-requests',
    sentence: 'A leader that steps down does not reject its requests, so they wait for their deadlines.',
    checker: 'invariants',
    focus: {
      ...IDLE,
      counterClients: 4,
      homeRate: 1,
      clientTimeoutMs: 100,
      thinkMeanMs: 20,
      electionTimeoutMs: 150,
      heartbeatIntervalMs: 50,
    },
    nodes: 3,
    scenario: isolateEach(600),
    apply: () => patchMethod(DataReplica.prototype, 'refusePending', () => () => {}),
  },
  {
    name: 'versions-go-back',
    sentence:
      'Every tenth entry takes its versions from its index, which is far below those of earlier entries.',
    checker: 'invariants',
    focus: { ...IDLE, counterClients: 2, thinkMeanMs: 10 },
    nodes: 1,
    scenario: runFor(300),
    apply: () =>
      patchMethod(
        LogVersions.prototype,
        'assignFirstVersion',
        (original) =>
          function (this: LogVersions, index, latest, logTimeMs) {
            return index % 10 === 0 ? index : original.call(this, index, latest, logTimeMs);
          },
      ),
  },
];
