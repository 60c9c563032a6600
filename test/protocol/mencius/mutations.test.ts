/** Bugs planted in Mencius are found by the checks of its simulated groups, within a few seeds. */
import { describe, expect, it } from 'vitest';
import { MENCIUS_MUTATIONS } from '../../../sim/mutations/mencius.js';
import { patchMethod } from '../../../sim/patch.js';
import { MenciusCore } from '../../../src/protocol/mencius/core.js';
import { Instances } from '../../../src/protocol/mencius/instances.js';
import { runSwarm, type SwarmOptions } from './swarm.js';

const MAX_SEEDS = 60;
/** A timeout does not prove a safety violation. */
const LIVENESS = /^it did not come to pass/;

/** Returns the violation found by the first seed that finds one. */
function violation(faults: Pick<SwarmOptions, 'damages' | 'losesStates'>): string {
  for (let seed = 1; seed <= MAX_SEEDS; seed++)
    try {
      runSwarm({ seed, steps: 100, ...faults });
    } catch (error) {
      const found = error instanceof Error ? error.message : String(error);
      if (!LIVENESS.test(found)) return found;
    }
  return '';
}

describe('the checks of a group with Mencius catch', () => {
  it.each(MENCIUS_MUTATIONS.map((mutation) => [mutation.name, mutation.sentence, mutation] as const))(
    '%s: %s',
    (_name, _sentence, mutation) => {
      const undo = mutation.apply();
      try {
        expect(violation({ damages: (mutation.focus?.rotEveryMs ?? 0) > 0 })).not.toBe('');
      } finally {
        undo();
      }
    },
  );

  it('a member without its state that forgets what it has accepted when it is told who belongs to its group', () => {
    const undo = patchMethod(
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
    try {
      expect(violation({ losesStates: true })).not.toBe('');
    } finally {
      undo();
    }
  });
});
