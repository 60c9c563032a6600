/**
 * Tests that the simulator finds planted bugs. A campaign seeks all of them. `npm run test:full` seeks those that short runs find
 * from the first seed on, and one of each list at least.
 */
import { describe, expect, it } from 'vitest';
import type { Mutation } from '../../sim/mutations/mutation.js';
import { runSimulation } from '../../sim/run.js';
import { IS_CAMPAIGN } from '../support/effort.js';

/** Most bugs show in short runs. */
const STEPS = 8000;
/** Where they do not, runs are longer from some seed on. */
const SHORT_RUNS = 6;
const LONG_STEPS = 30_000;
/** A shorter timeout than usual, since a planted bug can block progress. Without bugs the same runs are quicker. */
export const DEADLINE_MS = 20_000;
export const TIMEOUT_MS = 600_000;
/** Seeds within which a bug must be found; most are found by the first or second. */
const MAX_SEEDS = 60;

function soughtNow(mutations: readonly Mutation[]): readonly Mutation[] {
  if (IS_CAMPAIGN) return mutations;
  const quick = mutations.filter(({ firstSeed, steps }) => firstSeed === undefined && steps === undefined);
  return quick.length > 0 ? quick : mutations.slice(0, 1);
}

export function describeCatching(mutations: readonly Mutation[]): void {
  describe('the simulator catches', () => {
    it.each(soughtNow(mutations).map((mutation) => [mutation.name, mutation.sentence, mutation] as const))(
      '%s: %s',
      async (_name, _sentence, mutation) => {
        const { focus, firstSeed = 1, steps = STEPS } = mutation;
        const restore = mutation.apply();
        try {
          for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS; seed++) {
            const result = await runSimulation({
              seed: String(seed),
              steps: seed < firstSeed + SHORT_RUNS ? steps : Math.max(steps, LONG_STEPS),
              nodes: 5,
              focus,
              timeoutMs: DEADLINE_MS,
            });
            if (!result.ok) return;
          }
        } finally {
          restore();
        }
        expect.fail(`not found within ${MAX_SEEDS} seeds`);
      },
      TIMEOUT_MS,
    );
  });
}
