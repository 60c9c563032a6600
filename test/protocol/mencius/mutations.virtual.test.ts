/** Bugs planted in Mencius are found by the checks of its simulated groups. */
import { describe } from 'vitest';
import { MENCIUS_MUTATIONS } from '../../../sim/mutations/mencius.js';
import { patchMethod } from '../../../sim/patch.js';
import { MenciusCore } from '../../../src/protocol/mencius/core.js';
import { Instances } from '../../../src/protocol/mencius/instances.js';
import { itCatches } from '../planted-bugs.js';
import { runSwarm } from './swarm.js';

/** The seeds that find the bugs which seed 1 misses. */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'one-vote-decides': 4,
  'promises-bind-nobody': 7,
  'displaced-writes-are-not-told': 7,
  'dropped-entries-count-as-no-ops': 2,
  'damaged-logs-vote': 25,
  'accepted-counts-as-decided': 3,
};

function forgetAccepted(): () => void {
  return patchMethod(
    MenciusCore.prototype,
    'foundMembers',
    (original) =>
      function (this: MenciusCore, ...told) {
        const remember = patchMethod(Instances.prototype, 'recover', () => () => {});
        try {
          original.call(this, ...told);
        } finally {
          remember();
        }
      },
  );
}

describe('planted bugs', () => {
  for (const mutation of MENCIUS_MUTATIONS)
    itCatches([[mutation.name, FIRST_SEEDS[mutation.name] ?? 1, () => mutation.apply()]], (seed) => {
      runSwarm({ seed, steps: 100, damages: (mutation.focus?.rotEveryMs ?? 0) > 0 });
    });

  itCatches([['a member without its state forgets what it has accepted', 1, forgetAccepted]], (seed) => {
    runSwarm({ seed, steps: 100, losesStates: true });
  });
});
