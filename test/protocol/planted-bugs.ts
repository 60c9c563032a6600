/** Tests that the simulated network of a core finds bugs that are planted in it. */
import { expect, it, vi } from 'vitest';

/** Each must be found within this number of seeds. */
const MAX_SEEDS = 400;

/** A bug is planted with mocks. The search starts at the seed that last found it. */
export type PlantedBug = readonly [name: string, firstSeed: number, plant: () => void];

export function itCatches(bugs: readonly PlantedBug[], runSeed: (seed: number) => void): void {
  it.each(bugs)('are caught: %s (from seed %i)', (_name, firstSeed, plant) => {
    let caught = '';
    plant();
    try {
      for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS && caught === ''; seed++)
        try {
          runSeed(seed);
        } catch (error) {
          caught = `seed ${seed}: ${String(error)}`;
        }
    } finally {
      vi.restoreAllMocks();
    }
    expect(caught).not.toBe('');
  });
}
