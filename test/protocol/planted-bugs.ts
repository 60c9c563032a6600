/** Tests that the simulated network of a core finds bugs that are planted in it. */
import { expect, it, vi } from 'vitest';

/** Each must be found within this number of seeds. */
const MAX_SEEDS = 400;
/** A timeout does not prove a safety violation. */
const LIVENESS = /it did not come to pass|no progress after healing/;

type Property = 'safety' | 'liveness';

/** `plant` sets mocks, or returns a function that undoes its patch. The search starts at the seed that last found it. */
export type PlantedBug = readonly [
  name: string,
  firstSeed: number,
  plant: () => (() => void) | undefined,
  violates?: Property,
];

function findViolatingSeed(firstSeed: number, violates: Property, runSeed: (seed: number) => void): number {
  for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS; seed++)
    try {
      runSeed(seed);
    } catch (error) {
      // A patch that no longer fits the code proves nothing about the checks.
      if (error instanceof TypeError) throw error;
      if (violates === (LIVENESS.test(String(error)) ? 'liveness' : 'safety')) return seed;
    }
  return expect.fail('no seed finds the bug');
}

export function itCatches(bugs: readonly PlantedBug[], runSeed: (seed: number) => void): void {
  for (const [name, firstSeed, plant, violates = 'safety'] of bugs)
    it(`are caught: ${name} (from seed ${firstSeed})`, () => {
      const undo = plant();
      let seed: number;
      try {
        seed = findViolatingSeed(firstSeed, violates, runSeed);
      } finally {
        undo?.();
        vi.restoreAllMocks();
      }
      // Without this control run, a real fault on the same seed would count as the planted one.
      runSeed(seed);
    });
}
